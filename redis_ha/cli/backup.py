"""The tasks `backup`, `history` and `restore`."""

from __future__ import annotations

from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from redis_ha.cli import output, status
from redis_ha.cli.effects import Values, read_only, validated_by
from redis_ha.cli.options import Option
from redis_ha.cli.output import note, print_json, progress, say, short_path, verdict
from redis_ha.cli.permission import (
    CONFIRM,
    is_production,
    missing_permission,
    require_permission,
    restore_confirmation,
)
from redis_ha.cli.task import TaskGroup, environment_task, server_task
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.places import CMD

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from redis_ha.backup.history import Chain, Deletion
    from redis_ha.backup.plan import Done, Plan
    from redis_ha.backup.request import RestoreRequest
    from redis_ha.nodes.environment import Environment
    from redis_ha.provision.plan import Confirm

KEY_OPTIONS = {
    "key": Option(
        "the file with the private key of an encrypted backup", default="none", value="FILE"
    ),
    "key_command": Option(
        "a command that prints this key", default="none", value="COMMAND", excludes=("--key",)
    ),
}
END_SESSIONS = "ending the sessions of our PHP handler and of TYPO3 logs out all users"
DELETION_COLUMNS = ("=id", "=time", "=ended", "command", ">database", ">keys", "prefix")
PARTS_SHOWN = 3
"""`history` shows this many of the large commands of a run."""


@server_task(
    TaskGroup.RECOVER,
    help={
        "to": Option("the directory for the file", default="`backup.folder`", value="FOLDER"),
        "json": "print path, size and number of keys as JSON",
    },
    user="backup",
)
def backup(environment: Environment, to: str = "", json: bool = False) -> None:
    """Save all data of a replica to a file.

    Clients are not interrupted. A temporary server loads the file to verify it.
    The oldest files beyond `backup.keep` are deleted, except for the last one
    before a sudden loss of keys. Exit status 1 if `backup.after` fails.
    """
    from redis_ha.backup import rdb
    from redis_ha.cluster.changing import reachable

    environment = reachable.without_dead_nodes(environment, note)
    with output.spinner("saving the data of a replica"):
        file = rdb.take(environment, Path(to).expanduser() if to else None, note)
    if json:
        print_json(file.as_json())
    else:
        say(f"{short_path(file.path)}: {file}")
    rdb.run_after(environment, file)


def _check_form(values: Values) -> None:
    if sum(bool(values[form]) for form in ("file", "until", "without")) > 1:
        raise RedisHaError("pass only one of a file, `--until` and `--without`")


@environment_task(
    TaskGroup.RECOVER,
    help={
        "file": Option(
            "a backup, or data from another Redis: a snapshot (RDB), an `appendonlydir`, or a "
            "Redis 6 append-only file; files may be compressed with gzip, bzip2 or xz. "
            "`NODE:latest` or `NODE:FILE` is a backup on a node with the role `monitor`",
            default="none, name one",
            value="FILE",
        ),
        "until": Option(
            "instead of a file, restore this point in time from the history: `14:05`, "
            "`2026-03-01 14:05 +0100`, `10 minutes ago`",
            default="none",
            value="TIME",
        ),
        "without": Option(
            "instead of a file, undo these deletions listed by `history`, separated by commas",
            default="none",
            value="ID",
        ),
        **KEY_OPTIONS,
        "end_sessions": "afterwards log out all users of our PHP handler and of TYPO3",
        "check": "load the data into a temporary server and show the steps, without changes",
        "yes": "do not ask for confirmation; on production servers it replaces `--confirm`",
        "confirm": CONFIRM,
    },
    words=("file",),
)
@read_only(when="check")
@validated_by(_check_form)
def restore(
    environment: Environment,
    file: str = "",
    *,
    until: str = "",
    without: str = "",
    key: str = "",
    key_command: str = "",
    end_sessions: bool = False,
    check: bool = False,
    yes: bool = False,
    confirm: str = "",
) -> None:
    """Replace all data with a backup, or undo a mistake.

    Shows the plan and asks for confirmation, unless you pass --yes.
    On production servers it needs `restore` in `hosts.allow`, and --confirm or
    --yes. There it asks only if `NODE:latest` follows a sudden loss of keys.
    Except for an undo, it also asks whether to end the restored sessions.
    The old data stay on the nodes, and are put back if the set fails to start.
    With --without no server stops: the deleted keys are merged back in.
    """
    from redis_ha.backup.request import RestoreRequest
    from redis_ha.encryption import Key
    from redis_ha.provision.plan import never_confirm

    request = RestoreRequest(file, until, without, Key(key, key_command), output.confirm(yes=yes))
    if check:
        _preview(environment, request)
        if problem := missing_permission(environment, "restore"):
            note(f"warning: {problem}")
    elif is_production(environment) and not (yes or confirm):
        _preview(environment, request)
        require_permission(
            environment, "restore", confirm
        )  # it raises an error that suggests the option
    else:
        agree = restore_confirmation(environment, confirm, yes=yes)
        ends = output.confirm(yes=end_sessions, question="End them after the restore?")
        is_silent = yes or without  # `--yes` and an undo log no one out by themselves
        _restore(
            environment, request, agree, ends if end_sessions or not is_silent else never_confirm
        )


@contextmanager
def _shown_plan(
    environment: Environment, request: RestoreRequest, *, is_check: bool
) -> Iterator[Plan]:
    """Print the plan of a `restore`, and yield it."""
    with ExitStack() as stack:
        loading = "loading the data into a temporary server"
        with output.spinner(loading if request.file else "reading the history"):
            plan = stack.enter_context(request.planned(environment, note, is_check=is_check))
        _show_plan(plan)
        yield plan


def _preview(environment: Environment, request: RestoreRequest) -> None:
    def show(question: str) -> bool:
        note(f"warning: {question}")
        return True

    with _shown_plan(environment, replace(request, confirm_latest=show), is_check=True):
        pass


def _restore(
    environment: Environment, request: RestoreRequest, confirm: Confirm, ends_sessions: Confirm
) -> None:
    with _shown_plan(environment, request, is_check=False) as plan:
        if not confirm(plan.question):
            raise RedisHaError("nothing was changed; add `--yes` to skip the confirmation")
        is_ending = ends_sessions(END_SESSIONS)
        with output.Steps() as steps:
            done = plan.apply(steps.add, progress)
        if is_ending:
            done = replace(done, notes=[*done.notes, _end_sessions(environment, done)])
    verdict(done.verdict, good=True)
    for line in done.notes:
        say(line)
    status.show_cluster(done.snapshot)


def _end_sessions(environment: Environment, done: Done) -> str:
    from redis_ha.backup import sessions
    from redis_ha.cluster.changing import wait

    try:
        master = done.snapshot.master or str(wait.wait_healthy(environment).master)
        return f"sessions ended: {sessions.end(environment, environment.node(master)):,}"
    except RedisHaError as error:
        fix = "to end them, see docs/backup.md#sessions-and-caches-come-back"
        raise CheckFailed(f"{done.verdict}, but sessions may remain: {error}", fix=fix) from None


@environment_task(TaskGroup.RECOVER, help={"json": "print the periods and the deletions as JSON"})
@read_only()
def history(environment: Environment, json: bool = False) -> None:
    """List flushes and large deletions that can be undone.

    The nodes keep their writes for `backup.history_hours`, or else until Redis
    rewrites its files. A large deletion has 99 different keys or more: one
    command, one transaction, or a run of commands with the same key prefix.
    """
    from redis_ha.backup import history as kept
    from redis_ha.cluster.changing import reachable

    environment = reachable.without_dead_nodes(environment, note)
    with output.spinner("reading the history"):
        chains = kept.read(environment)
    if not kept.is_kept(environment):
        note(kept.OFF)
    if json:
        print_json(kept.as_json(chains))
    else:
        _show_history(chains)


def _show_history(chains: Sequence[Chain]) -> None:
    from redis_ha.backup import history as kept

    deletions, continued = kept.deletions(chains), kept.continued(chains)
    say(f"{kept.reach(chains)}{'' if deletions else ', and has no flush and no large deletion'}")
    for period in kept.uncertain(chains):
        say(f"{kept.doubt(period)}; `--until` rejects them")
    for chain in chains:
        for warning in chain.warnings:
            say(warning)
    rows = [
        row
        for deletion in deletions
        for row in _deletion_rows(deletion, "--without" if deletion.id in continued else "--until")
    ]
    if rows:
        output.show(output.table("", (*DELETION_COLUMNS, "=undo"), rows))
        say(f"`{CMD} restore --without ID` keeps the later writes, and `--until TIME` drops them")
    if any(deletion.parts for deletion in deletions):
        say("an indented id undoes only that command of the run above it; `--json` lists them all")


def _deletion_rows(deletion: Deletion, form: str) -> Iterator[tuple[object, ...]]:
    """Yield the row of a deletion, followed by rows for the largest commands of a run."""
    yield *deletion.row, form
    for part in sorted(deletion.parts, key=lambda part: -(part.keys or 0))[:PARTS_SHOWN]:
        yield f"  {part.id}", *part.row[1:], form


def _show_plan(plan: Plan) -> None:
    if plan.deletions:
        output.show(output.table("", DELETION_COLUMNS, (one.row for one in plan.deletions)))
    if plan.groups:
        rows = ((group.meaning, group.count, ", ".join(group.examples)) for group in plan.groups)
        output.show(output.table("", ("since the deletion", ">keys", "examples"), rows))
    output.show(output.table("", (">database", ">keys now", ">keys afterwards"), plan.databases))
    for number, step in enumerate(plan.steps, 1):
        note(f"{number}. {step}")
    for warning in plan.warnings:
        note(f"warning: {warning}")
