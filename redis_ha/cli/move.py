"""What `up`, `down` and `status` ask and say about a move from a running server."""

import os
import re
import select
import sys
import termios
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from functools import partial
from pathlib import Path

from redis_ha.cli import output, streams
from redis_ha.cli.output import ERR, note, progress
from redis_ha.cli.source_login import VARIABLE, log_in, password_input
from redis_ha.errors import RedisHaError, Unreachable
from redis_ha.move import switch
from redis_ha.move.settings import Comparison
from redis_ha.move.source import Source, SourceAddress
from redis_ha.nodes import unfinished_move
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.unfinished_move import PURGE, MoveRecord, Phase
from redis_ha.operations import move_in
from redis_ha.operations.lifecycle import Display
from redis_ha.places import CMD
from redis_ha.provision import machines
from redis_ha.provision.scripts import ScriptRun

ANSWER_POLL_S = 0.2
WITHOUT_SCHEME = re.compile(r"[^/]+:\d+(/\d*)?|([^/]*@)?(\d+(\.\d+){3}|localhost)")
Summary = Callable[[], list[str]]
"""Checks the source once more, and returns the last lines of `up`."""


def is_server(origin: str) -> bool:
    """Return True if the value of `--from` names a running server, and not a backup."""
    if WITHOUT_SCHEME.fullmatch(origin.strip()) and not Path(origin).exists():
        raise RedisHaError("--from: the address of a server begins with redis:// or rediss://")
    return "://" in origin


def move(
    run: ScriptRun, url: str, display: Display, *, password_file: str, ca: str, yes: bool
) -> Summary:
    """Move in from a server. If that is already done, check that it has stayed closed."""
    environment, address = run.environment, SourceAddress.parse(url)
    # The variable would otherwise also become the set's own password, and so reach its files.
    variable = "" if password_file else os.environ.pop(VARIABLE, "")
    record = unfinished_move.read(environment.folder) or MoveRecord(str(address))
    _require_possible(run, record, address, yes=yes)
    if record.phase is Phase.DONE and move_in.has_replaced_source(environment, record):
        return lambda: [f"\nNothing was copied: {address.endpoint} now belongs to the set."]
    wanted = replace(
        record, url=str(address), password_file=_absolute(password_file), ca=_absolute(ca)
    )
    source = log_in(environment, wanted, variable)
    wanted = replace(wanted, password_input=password_input(source, wanted.password_file))
    move_in.move_in(run, source, wanted, partial(_ask, yes=yes), display)
    repeated = (
        ["Nothing was copied: the switch had already happened."] if record.is_promoted else []
    )
    return lambda: ["", *repeated, *_next_steps(environment, source, has_variable=bool(variable))]


def _require_possible(
    run: ScriptRun, record: MoveRecord, address: SourceAddress, *, yes: bool
) -> None:
    """Run the checks that need no login to the source."""
    if record.phase is not Phase.COPYING and record.url != str(address):
        raise RedisHaError(
            f"`--from` is for new nodes, and these have the data of {record.url}",
            fix=f"use that address, or first remove the set with {PURGE}",
        )
    if not record.inventory:
        machines.require_no_other_redis(run.environment)
    if not (yes or record.is_promoted or sys.stdin.isatty()):
        raise RedisHaError(
            "a move must ask before it stops writes on the source, but there is no terminal",
            fix="add `--yes` to switch as soon as the nodes have the data",
        )


def _absolute(path: str) -> str:
    return str(Path(path).expanduser().absolute()) if path else ""


def _ask(facts: str, keep_up: Callable[[], object], *, yes: bool) -> bool:
    """Ask whether to switch. The wait for the answer may take hours, so it must not block."""
    ERR.print(output.wrapped(facts, ERR))
    if yes:
        return True
    commands = f"`{CMD} connect env --site NAME` or `{CMD} typo3.settings`"
    note(f"To prepare them, run {commands} in another shell.")
    with suppress(termios.error):  # discard type-ahead
        termios.tcflush(sys.stdin, termios.TCIFLUSH)
    if not streams.show_question("Switch now? [y/N] "):
        return False
    while not select.select([sys.stdin], [], [], ANSWER_POLL_S)[0]:
        keep_up()
    return sys.stdin.readline().strip().lower() in ("y", "yes")


def _next_steps(environment: Environment, source: Source, *, has_variable: bool) -> list[str]:
    record = unfinished_move.read(environment.folder) or MoveRecord(str(source.address))
    if not switch.check_source(source, record):
        return [
            f"The source at {source.address.endpoint} does not answer, so it was not checked. "
            "The set has none of the writes that it may have taken since the switch."
        ]
    steps = [
        "Switch the applications to the set. The source rejects their writes.",
        f"Stop and disable the old server at {source.address.endpoint}.",
    ]
    if has_variable:
        steps.append(f"Unset {VARIABLE}: other commands would use it as the set's password.")
    return [
        *Comparison.read(environment.with_values_of_nodes().topology, source).eviction_warnings(),
        *switch.replica_warnings(environment, source.info()),
        "To finish the move:",
        *(f"{number}. {step}" for number, step in enumerate(steps, 1)),
        "Going back loses all writes since the switch. This command opens the old server again:",
        f"  `{record.reopen_command}`",
    ]


def keep_copy(run: ScriptRun, display: Display) -> None:
    """End an unfinished move without its source, as `up --data-from` asks."""
    if record := unfinished_move.find(run.environment.folder):
        move_in.keep_copy(run, record, display)


@contextmanager
def explaining_exit(environment: Environment) -> Iterator[None]:
    """If the block fails while neither the source nor the set takes writes, say so."""
    try:
        yield
    except BaseException as error:
        if isinstance(error, RedisHaError):
            error.revise(partial(unfinished_move.with_permission, environment.folder))
        with suppress(RedisHaError):
            record = unfinished_move.read(environment.folder)
            is_said = not record or record.reopen_command in str(error)
            if not (is_said or move_in.takes_writes(environment)):
                _report_closed_source(environment)
        raise


def _report_closed_source(environment: Environment, *, is_purge: bool = False) -> None:
    """Say how to reopen a source that a move has closed. Call it if the set takes no writes.

    The source of a finished move is usually gone, so its silence is reported only before a purge,
    which deletes the record.
    """
    record = unfinished_move.read(environment.folder)
    if not record or record.phase is Phase.COPYING:
        return
    if move_in.has_replaced_source(environment, record):
        return
    # The file may be gone by now, or have been a pipe.
    login = record if Path(record.password_file).is_file() else replace(record, password_file="")
    try:
        if log_in(environment, login, may_ask=False).is_closed:
            note(f"the source stays closed, and rejects writes; {record.reopen_advice}")
    except RedisHaError as error:
        if is_purge or record.phase is not Phase.DONE or not isinstance(error, Unreachable):
            note(f"the source rejects writes, unless it was reopened; {record.reopen_advice}")


def after_status(environment: Environment) -> None:
    """Report the source of a set that takes no writes. The verdict covers an unfinished move."""
    if not unfinished_move.find(environment.folder):
        _report_closed_source(environment)


def before_down(environment: Environment, *, is_purge: bool) -> None:
    """Leave the source of a move as it was, or say how to do that."""
    if record := unfinished_move.find(environment.folder):
        variable = os.environ.get(VARIABLE, "")
        move_in.interrupt(environment, partial(log_in, environment, record, variable), progress)
    if not record or record.is_promoted:
        _report_closed_source(environment, is_purge=is_purge)
