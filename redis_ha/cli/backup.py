"""The tasks `backup`, `history` and `restore`."""

from __future__ import annotations

from datetime import datetime
from pathlib import Path
from typing import TYPE_CHECKING

from redis_ha.cli import output, status
from redis_ha.cli.options import Option
from redis_ha.cli.output import note, print_json, progress, say, short_path, verdict
from redis_ha.cli.permission import CONFIRM, require_permission
from redis_ha.cli.task import TaskGroup, environment_task, server_task
from redis_ha.errors import RedisHaError
from redis_ha.places import CMD

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment


@server_task(
    TaskGroup.RECOVER,
    help={
        "to": Option("the folder for the file", default="`backup.folder`", value="FOLDER"),
        "json": "print path, size and number of keys as JSON",
    },
    user="backup",
)
def backup(environment: Environment, to: str = "", json: bool = False) -> None:
    """Save all data of a replica to a file.

    Clients go on, and a temporary server loads the file.
    The oldest files beyond `backup.keep` are deleted, except for the last one
    before a sudden loss of keys. Exit status 1 if `backup.after` fails.
    """
    from redis_ha.backup import rdb
    from redis_ha.cluster import living

    environment = living.without_dead_nodes(environment, note)
    with output.spinner("saving the data of a replica"):
        file = rdb.take(environment, Path(to).expanduser() if to else None, note)
    if json:
        print_json(file.as_json())
    else:
        say(f"{short_path(file.path)}: {file}")
    rdb.run_after(environment, file)


@environment_task(
    TaskGroup.RECOVER,
    help={
        "file": Option(
            "a backup, or data of another Redis: a snapshot (RDB), the folder `appendonlydir`, or "
            "an append-only file of Redis 6; a file may be packed with gzip, bzip2 or xz",
            default="none, name one",
            value="FILE",
        ),
        "until": Option(
            "instead of a file, the data of a time in the history: `14:05`, `2026-03-01 14:05 "
            "+0100`, `10 minutes ago`",
            default="none",
            value="TIME",
        ),
        "without": Option(
            "instead of a file, all writes but these deletions of `history`, with commas between",
            default="none",
            value="ID",
        ),
        "key": Option(
            "the file with the private key of an encrypted backup", default="none", value="FILE"
        ),
        "key_command": Option("a command that prints this key", default="none", value="COMMAND"),
        "check": "load the data into a temporary server and show the steps, without changes",
        "yes": "do not ask for confirmation",
        "confirm": CONFIRM,
    },
    words=("file",),
)
def restore(
    environment: Environment,
    file: str = "",
    *,
    until: str = "",
    without: str = "",
    key: str = "",
    key_command: str = "",
    check: bool = False,
    yes: bool = False,
    confirm: str = "",
) -> None:
    """Replace all data by a backup, or undo a mistake.

    The present data stay on the nodes, with the date in their names.
    They come back if the set does not come up.
    """
    from redis_ha.backup import restore as restore_module
    from redis_ha.backup.source import opened
    from redis_ha.encryption import Key

    if sum(map(bool, (file, until, without))) > 1:
        raise RedisHaError("name only one of a file, `--until` and `--without`")
    if not (file or until or without):
        raise RedisHaError(f"name a backup: `{CMD} restore FILE`")
    name = environment.topology.name
    is_confirmed = check or _is_confirmed(environment, confirm, yes=yes)
    environment.require_up()
    if not file:
        _undo(environment, until, without, check=check, is_confirmed=is_confirmed)
        return
    with opened(Path(file).expanduser(), Key(key, key_command)) as source:
        for number, step in enumerate(restore_module.planned_steps(environment, source), 1):
            note(f"{number}. {step}")
        if check:
            restore_module.check(environment, source, note)
            return
        if not output.confirm(yes=is_confirmed)(f"this replaces all data of {name}"):
            raise RedisHaError(f"nothing was changed; `{CMD} restore {file} --yes` does not ask")
        with environment.changing(), output.Steps() as steps:
            snapshot = restore_module.restore(environment, source, steps.add, progress)
    verdict(f"{name} has the data of {file}", good=True)
    status.show_cluster(snapshot)


@environment_task(TaskGroup.RECOVER, help={"json": "print the periods and the deletions as JSON"})
def history(environment: Environment, json: bool = False) -> None:
    """List flushes and large deletions that can be undone.

    The nodes keep their writes for `backup.history_hours`.
    A large deletion is one command with 99 keys or more.
    """
    from redis_ha.backup import history as kept
    from redis_ha.cluster import living

    environment = living.without_dead_nodes(environment, note)
    with output.spinner("reading the history"):
        chains = kept.read(environment, lists=True)
    deletions, continued = kept.deletions(chains), kept.continued(chains)
    if json:
        records = [{**one.as_json(), "without": one.id in continued} for one in deletions]
        print_json({"history": kept.reach_as_json(chains), "deletions": records})
        return
    say(f"{kept.reach(chains)}{'' if deletions else ', and has no flush and no large deletion'}")
    rows = [(*one.row, "--without" if one.id in continued else "--until") for one in deletions]
    if rows:
        columns = ("=id", "=time", "command", ">database", ">keys", "=undo")
        output.show(output.table("", columns, rows))
        say(f"`{CMD} restore --without ID` keeps the later writes, and `--until TIME` drops them")


def _undo(
    environment: Environment, until: str, without: str, *, check: bool, is_confirmed: bool
) -> None:
    """Show the keys of the data from the history, and restore them."""
    from redis_ha.backup import undo
    from redis_ha.backup.history import parse_time

    name = environment.topology.name
    with environment.changing():
        with output.spinner("building the data from the history"):
            if until:
                wanted = undo.until(environment, parse_time(until, datetime.now().astimezone()))
            else:
                wanted = undo.without(environment, [word.strip() for word in without.split(",")])
            before, after = undo.preview(environment, wanted, note)
        rows = (
            (number, before.get(number, 0), None if after is None else after.get(number, 0))
            for number in sorted({*before, *(after or ())})
        )
        output.show(output.table("", (">database", ">keys now", ">keys afterwards"), rows))
        for number, step in enumerate(undo.planned_steps(wanted), 1):
            note(f"{number}. {step}")
        if check:
            return
        if not output.confirm(yes=is_confirmed)(f"this replaces all data of {name}"):
            raise RedisHaError("nothing was changed; with `--yes` the command does not ask")
        with output.Steps() as steps:
            snapshot = undo.apply(environment, wanted, steps.add, progress)
    verdict(f"{name} has the data {wanted.description}", good=True)
    status.show_cluster(snapshot)


def _is_confirmed(environment: Environment, confirm: str, *, yes: bool) -> bool:
    """Say whether `restore` needs no question. On existing machines it never asks.

    Raises:
        RedisHaError: it is not allowed on them, or not confirmed.
    """
    from redis_ha.providers import ExistingMachines

    if not isinstance(environment.provider, ExistingMachines):
        return yes
    if yes and not confirm:
        note(
            "warning: `--yes` replaces the data of production servers without a permission; add "
            f"`restore` to `hosts.allow`, and use `--confirm {environment.topology.name}`"
        )
    else:
        require_permission(environment, "restore", confirm)
    return True
