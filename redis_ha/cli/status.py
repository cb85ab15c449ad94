"""The status of an environment: once, or every second."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import TYPE_CHECKING

from rich.console import Group
from rich.live import Live
from rich.text import Text

from redis_ha import roles
from redis_ha.cli import installation, output
from redis_ha.cli.effects import Values, read_only, validated_by
from redis_ha.cli.streams import following
from redis_ha.cli.task import TaskGroup, existing_set, server_task
from redis_ha.errors import CheckFailed, Diagnosis, RedisHaError
from redis_ha.kinds import Kind
from redis_ha.places import CMD
from redis_ha.text import endpoint
from redis_ha.wait import ticks

if TYPE_CHECKING:
    from rich.table import Table

    from redis_ha.cluster.judging.processes import ProcessState
    from redis_ha.cluster.state import RedisState, SentinelState, Snapshot
    from redis_ha.nodes.environment import Environment
    from redis_ha.operations.status import EnvironmentStatus

STOPPED = f"some nodes are not running: `{CMD} up` starts them"
LOST_MACHINE = "start each machine that does not answer, or replace it: docs/machines.md"


def _check_watch(values: Values) -> None:
    if values["watch"] and values["sentinels"]:
        raise RedisHaError(f"--watch: not for existing sets; use `{CMD} events --follow`")


@server_task(
    TaskGroup.INSPECT,
    help={
        "json": "print the record instead of tables; with --watch one line every second",
        "watch": "repeat every second until Ctrl-C; the last ten changes stay below the tables",
    },
)
@read_only()
@validated_by(_check_watch)
def status(environment: Environment, json: bool = False, watch: bool = False) -> None:
    """Show the master, the replicas and the Sentinels.

    Exit status 1 if the environment is not healthy.
    """
    from redis_ha.operations.status import read_status

    if watch:
        watch_status(environment, json=json)
        return
    current = read_status(environment)
    if json:
        output.print_json(current.as_json(environment))
    _require_existing(environment, current)
    if not json:
        show_status(environment, current)
    if all(master.has_error for master in current.snapshot.masters) and not existing_set(
        environment
    ):
        from redis_ha.cli import move  # slow to import

        move.after_status(environment)
    require_healthy(environment, current)


def _require_existing(environment: Environment, current: EnvironmentStatus) -> None:
    """Raise `CheckFailed` if the environment was never up, or has been purged."""
    if existing_set(environment) or not all(node.is_down for node in current.snapshot.nodes):
        return
    from redis_ha.operations import lifecycle  # slow to import

    if not lifecycle.exists(environment):
        problem = f"{environment.topology.name} does not exist yet ({environment.choice.name})"
        raise CheckFailed(problem, fix=f"`{CMD} up` creates it")


def require_healthy(environment: Environment, current: EnvironmentStatus) -> None:
    """Raise `CheckFailed` with all problems, if there are any."""
    if current.problems:
        unreachable = {
            problem.node for problem in current.found.problems if problem.kind == Kind.UNREACHABLE
        }
        is_stopped = (
            current.snapshot.stopped - unreachable and not current.found.connectivity_problem
        )
        hints = [_how_to_start(environment)] if is_stopped else []
        head, *lines = current.verdict.split("\n  ")
        if lines:
            raise CheckFailed(head, details=[*lines, *hints])
        raise CheckFailed(head, *hints)


def _how_to_start(environment: Environment) -> str:
    from redis_ha.providers import ExistingMachines

    if isinstance(environment.provider, ExistingMachines):
        return LOST_MACHINE
    return environment.provider.relocation_note() or STOPPED


def show_status(environment: Environment, current: EnvironmentStatus) -> None:
    """Print the verdict, whether a failover would work, all warnings, and the tables."""
    from redis_ha.backup import history
    from redis_ha.verdict.summary import warning_lines

    found = current.found
    output.verdict(current.verdict, good=not current.problems)
    output.say(found.failover_line, style="" if found.is_ready else "yellow")
    for line in explain_two_masters(current.snapshot):
        output.say(line)
    _show_stopped(environment, found.states)
    # Reading the nodes gives more detail about held files than the guards' reports.
    warnings = [one for one in found.warnings if not (current.held and one.kind == Kind.UNDO_FILES)]
    for warning in (*warning_lines(warnings), *current.held):
        output.say(warning)
    if current.chains is not None:
        for line in (history.summary(current.chains), *history.space_warnings(current.chains)):
            output.say(line)
    show_cluster(current.snapshot)
    if found.states:
        output.show(process_table(found.states))


ROLE_COLOURS = {"master": "green", "replica": "cyan", "down": "red", "unknown": "red"}


def show_cluster(snapshot: Snapshot) -> None:
    """Print the tables of Redis servers and Sentinels."""
    output.show(redis_table(snapshot))
    output.show(sentinel_table(snapshot))


def redis_table(snapshot: Snapshot) -> Table:
    """Return a row for each Redis."""
    return output.table(
        "",
        ("Redis", "address", "role", ">priority", "link", ">offset B", ">lag B", "version"),
        (
            (
                server.name,
                endpoint(server.address, server.port),
                Text(server.role, style=ROLE_COLOURS[server.role]),
                server.priority,
                server.link,
                server.offset,
                server.lag_bytes,
                server.server_version,
            )
            for server in snapshot.nodes
        ),
    )


def sentinel_table(snapshot: Snapshot) -> Table:
    """Return a row for each Sentinel."""
    return output.table(
        "",
        ("Sentinel", "master", "quorum", ">replicas", ">Sentinels"),
        (
            (
                sentinel.name,
                sentinel.master,
                output.ok_cell(sentinel.quorum_ok),
                sentinel.known_replicas,
                sentinel.known_sentinels,
            )
            for sentinel in snapshot.sentinels
        ),
    )


def process_table(states: Sequence[ProcessState]) -> Table:
    """Return a row for each process besides Redis and Sentinel."""
    rows = []
    for process in states:
        colour = "green" if process.state == "running" else "red" if process.problem else "yellow"
        state = Text(process.state, style=colour)
        rows.append((process.node, process.process, state, process.detail))
    return output.table("", ("node", "process", "state", "detail"), rows)


def _show_stopped(environment: Environment, states: Sequence[ProcessState]) -> None:
    """Print which optional processes do not run, and how to get them."""
    stopped = {
        state: roles.registry()[state.role].optional
        for state in states
        if state.state == "stopped" and not state.problem
    }
    without_programs = installation.missing_packages(environment) if stopped else {}
    startable = [state for state, service in stopped.items() if service not in without_programs]
    for line in explain_stopped(startable):
        output.say(line)
    installation.show_advice(environment, stopped.values())


def explain_stopped(states: Sequence[ProcessState]) -> Iterator[str]:
    """Yield a line about optional processes that do not run; the verdict does not count them."""
    stopped = [
        f"{state.process} on {state.node}"
        for state in states
        if state.state == "stopped" and not state.problem
    ]
    if stopped:
        yield (
            f"optional, and not running: {', '.join(stopped)}; "
            f"`{CMD} up` starts them, or says what is missing"
        )


def explain_two_masters(snapshot: Snapshot) -> Iterator[str]:
    """Yield why there are two masters, a state that lasts seconds."""
    current = snapshot.named_master()
    if current not in [server.name for server in snapshot.masters]:
        return
    for server in snapshot.masters:
        if server.name != current:
            writes = "it rejects writes" if server.refusal else f"writes to {server.name} are lost"
            yield (
                f"{server.name} is back and still acts as master. The Sentinels follow {current} "
                f"and make {server.name} its replica after 8 s; until then {writes}."
            )


def changes_between(before: Snapshot, after: Snapshot) -> Iterator[str]:
    """Yield a line for each change between two snapshots of an environment."""
    for old, new in zip(before.nodes, after.nodes, strict=True):
        yield from (f"{new.name}: {change}" for change in _redis_changes(old, new))
    for sentinel, now in zip(before.sentinels, after.sentinels, strict=True):
        yield from (f"Sentinel {now.name}: {change}" for change in _sentinel_changes(sentinel, now))


def _without_name(refusal: Diagnosis | None) -> str:
    return str(replace(refusal, server="", node="")) if refusal else ""


def _redis_changes(old: RedisState, new: RedisState) -> Iterator[str]:
    if old.role != new.role:
        yield f"{old.role} -> {new.role}"
    elif old.link != new.link:
        yield f"link to its master {old.link} -> {new.link}"
    if old.refusal != new.refusal:
        yield _without_name(new.refusal) or "accepts commands again"


def _sentinel_changes(old: SentinelState, new: SentinelState) -> Iterator[str]:
    if (old.error is None) != (new.error is None):
        yield (
            "answers again"
            if new.error is None
            else _without_name(new.refusal) or "does not answer"
        )
    elif old.master != new.master:
        yield f"now reports {new.master} as master instead of {old.master}"
    elif old.is_in_tilt != new.is_in_tilt:
        yield "is in TILT" if new.is_in_tilt else "is no longer in TILT"
    elif old.quorum_ok != new.quorum_ok:
        yield "can reach a quorum again" if new.quorum_ok else "cannot reach a quorum"


INTERVAL_S = 1.0
CHANGES_SHOWN = 10
"""How many changes stay below the tables."""
OTHER_ROWS = 4
"""Rows of the terminal for headers and the last line."""


def watch_status(environment: Environment, *, json: bool) -> None:
    """Show the status every second until Ctrl-C."""
    output.note("refreshing every second; press Ctrl-C to stop")
    with following():
        if json:
            for at, current in _statuses(environment, has_history=True):
                time = at.isoformat(timespec="milliseconds")
                output.print_line({"at": time, **current.as_json(environment)})
        elif output.OUT.is_terminal:
            _show_live(environment)
        else:
            _print_changes(environment)


def _statuses(
    environment: Environment, *, has_history: bool = False
) -> Iterator[tuple[datetime, EnvironmentStatus]]:
    from redis_ha.operations.status import watched

    statuses = watched(environment, has_history=has_history)
    for _ in ticks(INTERVAL_S):
        yield datetime.now(UTC), next(statuses)


def _print_changes(environment: Environment) -> None:
    """Print the tables once, then only changes."""
    last = None
    for at, current in _statuses(environment):
        if last is None:
            for line in (current.verdict, current.found.failover_line):
                output.say(f"{_clock(at)} {line}")
            show_cluster(current.snapshot)
        else:
            for line in lines_between(last, current):
                output.say(f"{_clock(at)} {line}")
        last = current


def lines_between(last: EnvironmentStatus, current: EnvironmentStatus) -> list[str]:
    """Return what has changed and the new verdict; no line if only figures have changed."""
    changes = [*changes_between(last.snapshot, current.snapshot)]
    if not changes and _outline(last) == _outline(current):
        return []
    old = {_subject(warning) for warning in last.found.warnings}
    new = {_subject(warning) for warning in current.found.warnings}
    return [
        *changes,
        *(
            f"resolved: {warning.statement}"
            for warning in last.found.warnings
            if _subject(warning) not in new
        ),
        *(str(warning) for warning in current.found.warnings if _subject(warning) not in old),
        *explain_two_masters(current.snapshot),
        current.found.failover_line,
        current.verdict,
    ]


def _subject(finding: Diagnosis) -> tuple[str, str, str]:
    return finding.kind, finding.node, finding.server


def _outline(status: EnvironmentStatus) -> list[set[tuple[str, str, str]]]:
    return [{*map(_subject, part)} for part in (status.found.findings, status.found.obstacles)]


def _show_live(environment: Environment) -> None:
    changes: deque[str] = deque(maxlen=CHANGES_SHOWN)
    last = None
    with Live(console=output.OUT, auto_refresh=False) as live:
        for at, current in _statuses(environment):
            if last:
                lines = [*changes_between(last.snapshot, current.snapshot)]
                if not lines and _outline(last) != _outline(current):
                    lines = current.verdict.splitlines()
                changes.extend(f"{_clock(at)} {line}" for line in lines)
            last = current
            view = status_view(at, current, list(changes), output.OUT.height, output.OUT.width)
            live.update(view, refresh=True)


def status_view(
    at: datetime, current: EnvironmentStatus, changes: list[str], rows: int, columns: int
) -> Group:
    """Return the live display: verdict, tables, last changes.

    Args:
        rows, columns: the size of the terminal, which limits the number of changes.
    """
    snapshot = current.snapshot
    style = "red" if current.problems else "green"
    head = f"{_clock(at)} {current.verdict}"
    explanations = [current.found.failover_line, *explain_two_masters(snapshot)]
    used = sum(len(line) // columns + 1 for line in (*head.splitlines(), *explanations))
    free = max(1, rows - used - len(snapshot.nodes) - len(snapshot.sentinels) - OTHER_ROWS)
    return Group(
        output.paragraph(head, style),
        *map(output.paragraph, explanations),
        redis_table(snapshot),
        sentinel_table(snapshot),
        Text("Last changes" if changes else "No change so far", style="bold"),
        *(Text(line, no_wrap=True, overflow="ellipsis") for line in changes[-free:]),
    )


def _clock(at: datetime) -> str:
    return at.astimezone().strftime("%H:%M:%S")
