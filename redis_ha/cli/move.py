"""The parts of `up` and `down` for a move from a running server: login, question and result."""

import os
import select
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

from redis_ha.cli import existing, output
from redis_ha.cli.output import ERR, note, progress
from redis_ha.errors import RedisHaError, Unreachable, WrongPassword
from redis_ha.move import checks, replication
from redis_ha.move.source import NAME as SOURCE
from redis_ha.move.source import Source, SourceAddress
from redis_ha.nodes import unfinished_move
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.unfinished_move import MoveRecord, Phase
from redis_ha.operations import move_in
from redis_ha.operations.lifecycle import Display
from redis_ha.places import CMD
from redis_ha.provision.scripts import ScriptRun

VARIABLE = "REDIS_HA_REDIS_PASSWORD"
ANSWER_POLL_S = 0.2


def move(
    run: ScriptRun, url: str, display: Display, *, password_file: str, ca: str, yes: bool
) -> list[str]:
    """Move in from a server, unless that is already done; return the operator's next steps."""
    environment, address = run.environment, SourceAddress.parse(url)
    if run.request.data_from:
        raise RedisHaError("use only one of `--from` and `--data-from`")
    if ca and not address.has_tls:
        raise RedisHaError(
            "--ca is only for a source with TLS, whose address begins with rediss://"
        )
    wanted = MoveRecord(str(address), _absolute(password_file), _absolute(ca))
    # The variable would otherwise also become the set's own password, and so reach its files.
    variable = "" if password_file else os.environ.pop(VARIABLE, "")
    record = unfinished_move.read(environment.folder) or wanted
    if record.is_promoted and record.url != wanted.url:
        raise RedisHaError(f"`--from` is for new nodes, and these have the data of {record.url}")
    if not (yes or record.is_promoted or sys.stdin.isatty()):
        raise RedisHaError(
            "a move must ask before it stops writes on the source, but there is no terminal",
            fix="add `--yes` to switch as soon as the nodes have the data",
        )
    if record.phase is not Phase.DONE:
        source = _log_in(environment, wanted, variable, may_be_down=record.is_promoted)
        move_in.move_in(run, source, wanted, partial(_ask, yes=yes), display)
    return _next_steps(unfinished_move.read(environment.folder) or record, bool(variable))


def _absolute(path: str) -> str:
    return str(Path(path).expanduser().absolute()) if path else ""


def _log_in(
    environment: Environment, record: MoveRecord, variable: str, *, may_be_down: bool = False
) -> Source:
    """Return the source with the password that it accepts; ask for one if there is none."""
    from redis_ha.providers.hosts import HostsProvider  # slow to import

    address = SourceAddress.parse(record.url)
    tls = existing.tls_context({"tls": address.has_tls, "ca": record.ca, "cert": "", "key": ""})
    checks.require_node_address(environment, address)
    if isinstance(environment.provider, HostsProvider):
        environment.provider.log_in()
        environment.provider.reach_through(replication.first_node(environment).name, address.host)
    file = record.password_file
    passwords = [pair["redis"] for pair in existing.read_passwords(file)] if file else [variable]
    try:
        return _with_password([Source(address, password, tls) for password in passwords])
    except Unreachable:
        if may_be_down:
            return Source(address, passwords[0], tls)
        raise


def _with_password(candidates: list[Source]) -> Source:
    for source in candidates:
        if source.accepts_login():
            return source
    address, tls = source.address, source.tls
    if not source.password:
        source = Source(address, existing.ask_password(SOURCE, address.user, VARIABLE), tls)
        if source.accepts_login():
            return source
    raise WrongPassword(f"{SOURCE} rejects the password of the user {address.user or 'default'}")


def _ask(facts: str, keep_up: Callable[[], object], *, yes: bool) -> bool:
    """Ask whether to switch. The wait for the answer may take hours, so it must not block."""
    ERR.print(output.wrapped(facts, ERR))
    if yes:
        return True
    note(f"To prepare them, run `{CMD} connect env` or `{CMD} typo3.settings` in another shell.")
    ERR.print("Switch now? [y/N] ", end="")
    while not select.select([sys.stdin], [], [], ANSWER_POLL_S)[0]:
        keep_up()
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def _next_steps(record: MoveRecord, has_variable: bool) -> list[str]:
    address = SourceAddress.parse(record.url)
    steps = [
        "Switch the applications to the set. The source rejects their writes.",
        f"Stop and disable the old server at {address.endpoint}: after a restart, it would take "
        "writes again.",
    ]
    if has_variable:
        steps.append(f"Unset {VARIABLE}: other commands would use it as the set's password.")
    return [
        "\nTo finish the move:",
        *(f"{number}. {step}" for number, step in enumerate(steps, 1)),
        "Going back loses all writes since the switch. This command opens the old server again:",
        f"  `{address.reopen_command(record.min_replicas)}`",
    ]


def keep_copy(run: ScriptRun, display: Display) -> None:
    """End an unfinished move without its source, as `up --data-from` asks."""
    if record := unfinished_move.find(run.environment.folder):
        move_in.keep_copy(run, record, display)


def before_down(environment: Environment) -> None:
    """Leave the source of an unfinished move as it was, or say how to do that."""
    if not (record := unfinished_move.find(environment.folder)):
        return
    variable = os.environ.get(VARIABLE, "")
    move_in.interrupt(environment, partial(_log_in, environment, record, variable), progress)
    if record.is_promoted:
        command = SourceAddress.parse(record.url).reopen_command(record.min_replicas)
        note(f"the source stays closed, because the set may have newer data; `{command}` opens it")
