"""Tasks that show logs, Sentinel events and the log of changes."""

from __future__ import annotations

from contextlib import suppress
from dataclasses import asdict, replace
from itertools import chain
from typing import TYPE_CHECKING

from redis_ha import roles
from redis_ha.cli.options import Option, whole
from redis_ha.cli.output import OUT, coloured, note, print_json, print_line, say, show, table
from redis_ha.cli.task import (
    Options,
    TaskGroup,
    environment_task,
    existing_set,
    role_tasks,
    server_task,
)
from redis_ha.errors import CheckFailed, NotApplicable
from redis_ha.text import printable

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from redis_ha.cluster.logs import LogSource, SentinelEvent
    from redis_ha.errors import RedisHaError
    from redis_ha.nodes.environment import Environment

LINES = Option("the number of lines of each log", value="N", number=whole(0, 1_000_000))


@server_task(
    TaskGroup.INSPECT,
    help={
        "lines": LINES,
        "follow": "continue with new events until Ctrl-C",
        "json": "print records; with --follow one line for each",
    },
)
def events(
    environment: Environment, lines: int = 200, follow: bool = False, json: bool = False
) -> None:
    """Explain the events of the Sentinels and the guards.

    With --sentinels: the last failover, and the servers that they do not reach.
    """
    new: Iterable[SentinelEvent] = ()
    recent: Iterable[SentinelEvent]
    if servers := existing_set(environment):
        from redis_ha.cluster import sentinel_events

        names, recent = sentinel_events.names(servers), sentinel_events.lasting_events(servers)
        if follow:
            new = sentinel_events.follow_events(servers)
        elif not recent:
            note("no failover, and no server is down; Sentinels keep no events, use --follow")
    else:
        from redis_ha.cluster import logs
        from redis_ha.roles import guard, sentinel

        sources = _running_sources(environment, sentinel.NAME)
        names, running = [source.name for source in sources], environment.provider.running()
        guards = logs.log_sources(environment, guard.NAME)
        sources += [replace(one, is_added=True) for one in guards if one.node.name in running]
        recent = logs.read_events(environment, logs.merge_logs(sources, lines, _report_missing))
        if follow:
            new = logs.read_events(environment, logs.follow_logs(sources, _report_missing))
    if json and not follow:
        print_json([event.as_json() for event in recent])
        return
    width = max(map(len, names), default=0)
    with suppress(KeyboardInterrupt):
        for event in chain(recent, new):
            if json:
                print_line(event.as_json())
            else:
                time, text = event.at.replace("T", " "), printable(event.says)
                line = f"{time} {event.sentinel:<{width}} {text}"
                OUT.print(line)


OPTIONS: Options = {
    "lines": LINES,
    "follow": "continue with new lines until Ctrl-C",
    "tmux": "open a tmux pane for each log",
}
STYLES = ("cyan", "magenta", "yellow", "green", "blue", "red")


@role_tasks(roles.names(), TaskGroup.INSPECT, OPTIONS)
def logs(
    environment: Environment, role: str, lines: int = 50, follow: bool = False, tmux: bool = False
) -> None:
    """Show the logs of ROLE on all nodes, sorted by time."""
    from redis_ha.cluster import logs as cluster_logs

    sources = _running_sources(environment, role)
    if tmux:
        cluster_logs.open_panes(environment, sources, lines)
        return
    names = [source.name for source in sources]
    styles = dict(zip(names, STYLES * len(names), strict=False))
    width = max(map(len, names), default=0)
    recent = cluster_logs.merge_logs(sources, lines, _report_missing)
    new = cluster_logs.follow_logs(sources, _report_missing) if follow else ()
    with suppress(KeyboardInterrupt):
        for name, line in chain(recent, new):
            OUT.print(f"{name:<{width}} ", style=styles[name], end="")
            OUT.print(printable(environment.secrets.masked(line), allowed="\t"))


def _running_sources(environment: Environment, role: str) -> list[LogSource]:
    """Return the logs of a role on the nodes that run, and report the other nodes.

    Raises:
        NotApplicable: no node has the role.
        Unreachable: none of its nodes runs.
    """
    from redis_ha.cluster import logs

    sources = logs.log_sources(environment, role)
    names = dict.fromkeys(source.node.name for source in sources)
    if not names:
        raise NotApplicable(f"no node of `{environment.topology.name}` has the role {role}")
    running = environment.provider.running()
    if running.isdisjoint(names):
        environment.require_up(*names)
    for name in names:
        if name not in running:
            note(f"{name} does not run: its logs are not shown")
    return [source for source in sources if source.node.name in running]


def _report_missing(source: str, error: RedisHaError) -> None:
    note(f"no log of {source}: {error}")


@environment_task(TaskGroup.INSPECT, help={"json": "print the records instead"})
def audit(environment: Environment, json: bool = False) -> None:
    """Show who has changed production servers, and when.

    Exit status 1 if the log of a machine cannot be read.
    """
    from redis_ha.nodes import audit as change_log
    from redis_ha.providers import HOSTS, ExistingMachines

    if not isinstance(environment.provider, ExistingMachines):
        raise NotApplicable(f"only production servers log their changes: `--provider {HOSTS}`")
    entries, errors = change_log.read(list(environment.nodes.values()))
    rows = [
        (
            entry.time[:19].replace("T", " "),
            entry.operator,
            coloured(entry.result),
            "\n".join([entry.command, *_change_lines(entry.changes)]),
        )
        for entry in entries
    ]
    if json:
        print_json([asdict(entry) for entry in entries])
    elif rows:
        show(table("", ("=time (UTC)", "operator", "result", "command and changes"), rows))
    elif not errors:
        say("no command has changed these machines")
    if errors:
        raise CheckFailed("; ".join(map(str, errors)))


def _change_lines(changes: Mapping[str, list[str]]) -> list[str]:
    """Return a line for each group of nodes with the same changes."""
    nodes: dict[str, list[str]] = {}
    for node, steps in changes.items():
        nodes.setdefault(", ".join(sorted(set(steps))), []).append(node)
    return [f"  {', '.join(names)}: {steps}" for steps, names in nodes.items() if steps]
