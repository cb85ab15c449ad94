"""Tasks that show logs, Sentinel events and the log of changes."""

from __future__ import annotations

import os
import subprocess
import sys
from dataclasses import asdict, replace
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING

from redis_ha import roles
from redis_ha.cli.effects import read_only
from redis_ha.cli.options import Option, whole
from redis_ha.cli.output import OUT, coloured, note, print_json, print_line, say, show, table
from redis_ha.cli.streams import following
from redis_ha.cli.task import (
    Options,
    TaskGroup,
    environment_task,
    existing_set,
    role_tasks,
    server_task,
)
from redis_ha.errors import CheckFailed, NotApplicable, RedisHaError
from redis_ha.text import printable

if TYPE_CHECKING:
    from collections.abc import Iterable, Mapping

    from redis_ha.cluster.reading.logs import LogSource, SentinelEvent
    from redis_ha.nodes.environment import Environment

    Events = tuple[list[str], list[SentinelEvent], Iterable[SentinelEvent]]
    """The names of the Sentinels, the events so far, and those that follow."""

LINES = Option("the number of lines of each log", value="N", number=whole(0, 1_000_000))


@server_task(
    TaskGroup.INSPECT,
    help={
        "lines": replace(LINES, ignored_with=("--sentinels",)),
        "verbose": "show every event",
        "follow": "show every event, and follow new ones until Ctrl-C",
        "json": "print every event as a record; with --follow one per line",
    },
)
@read_only()
def events(
    environment: Environment,
    lines: int = 200,
    verbose: bool = False,
    follow: bool = False,
    json: bool = False,
) -> None:
    """Show each change of master with its cause.

    --verbose explains all Sentinel and guard events, and lists the commands
    that blocked a Redis for half a second or more.
    With --sentinels: the last failover, and the servers they cannot reach.
    """
    read = _published_events if existing_set(environment) else partial(_logged_events, lines=lines)
    names, recent, new = read(environment, follow=follow)
    recent.sort(key=lambda event: event.at)
    if json and not follow:
        print_json([event.as_json() for event in recent])
        return
    if not (verbose or follow or existing_set(environment)):
        _show_changes(environment, recent, lines)
        return
    width = max(map(len, names), default=0) + len(":")
    with following():
        for event in chain(recent, new):
            if json:
                print_line(event.as_json())
            else:
                time, text = event.at.replace("T", " "), printable(event.says)
                OUT.print(f"{time} {event.sentinel + ':':<{width}} {text}")


def _show_changes(environment: Environment, recent: list[SentinelEvent], lines: int) -> None:
    from redis_ha.cluster.judging.master_changes import find_changes
    from redis_ha.cluster.reading.peers import ServerNames

    changes = [*find_changes(recent, ServerNames(environment).name)]
    for change in changes:
        time = change.at.replace("T", " ")
        say(printable(f"{time} {change.new} replaced {change.old}: {change.cause}"))
    if not changes:
        say(f"no change of master in the last {lines} lines of each log")
    note(f"--verbose shows all {len(recent)} events")


def _published_events(environment: Environment, *, follow: bool) -> Events:
    from redis_ha.cluster.reading import sentinel_events, slow_commands
    from redis_ha.cluster.reading.client import all_sentinels

    names = [f"{sentinel.node.name}:{sentinel.port}" for sentinel in all_sentinels(environment)]
    recent = [*sentinel_events.lasting_events(environment), *slow_commands.read_events(environment)]
    if not (recent or follow):
        note("no failover, and no server is down; Sentinels keep no events, use --follow")
    return names, recent, sentinel_events.follow_events(environment) if follow else ()


def _logged_events(environment: Environment, *, follow: bool, lines: int) -> Events:
    from redis_ha.cluster.reading import logs, slow_commands
    from redis_ha.roles import guard, sentinel

    sources = _running_sources(environment, sentinel.NAME)
    names = [source.name for source in sources]
    living = environment.without(environment.nodes.keys() - environment.provider.running())
    sources += [replace(source, is_added=True) for source in logs.log_sources(living, guard.NAME)]
    recent = [*logs.read_events(environment, logs.merge_logs(sources, lines, _report_missing))]
    if lines:
        recent += slow_commands.read_events(living)
    new = logs.follow_logs(sources, _report_missing) if follow else ()
    return names, recent, logs.read_events(environment, new)


OPTIONS: Options = {
    "lines": LINES,
    "follow": "follow new lines until Ctrl-C",
    "tmux": "follow each log in its own tmux pane",
}
STYLES = ("cyan", "magenta", "yellow", "green", "blue", "red")


@role_tasks(roles.names(), TaskGroup.INSPECT, OPTIONS)
@read_only(unless=("tmux",))
def logs(
    environment: Environment, role: str, lines: int = 50, follow: bool = False, tmux: bool = False
) -> None:
    """Show the logs of ROLE on all nodes, sorted by time."""
    from redis_ha.cluster.reading import logs as cluster_logs

    if environment.nodes_with(role) and not roles.registry()[role].has_processes:
        note(f"the role {role} has no process, and so no log")
        return
    sources = _running_sources(environment, role)
    if tmux:
        _show_in_tmux(environment, sources, lines)
        return
    names = [source.name for source in sources]
    styles = dict(zip(names, STYLES * len(names), strict=False))
    width = max(map(len, names), default=0)
    recent = cluster_logs.merge_logs(sources, lines, _report_missing)
    new = cluster_logs.follow_logs(sources, _report_missing) if follow else ()
    with following():
        for name, line in chain(recent, new):
            OUT.print(f"{name:<{width}} ", style=styles[name], end="")
            OUT.print(printable(environment.secrets.masked(line), allowed="\t"))


def _show_in_tmux(environment: Environment, sources: list[LogSource], lines: int) -> None:
    from redis_ha.operations import tmux

    has_terminal, is_inside = sys.stdin.isatty() and sys.stdout.isatty(), os.environ.get("TMUX")
    if has_terminal and is_inside:
        tmux.open_window(environment, sources, lines)
        return
    session = tmux.open_session(environment, sources, lines)
    attach = ("tmux", "switch-client" if is_inside else "attach", "-t", session)
    if not has_terminal:
        note("the logs are in a tmux session; to see it, run this in a terminal:")
        say(" ".join(attach))
    elif subprocess.call(attach):
        raise RedisHaError(f"`{' '.join(attach)}` failed", fix="--follow works without tmux")


def _running_sources(environment: Environment, role: str) -> list[LogSource]:
    """Return the logs of a role on the running nodes, and report the other nodes.

    Raises:
        NotApplicable: no node has the role.
        Unreachable: none of its nodes runs.
    """
    from redis_ha.cluster.reading import logs

    sources = logs.log_sources(environment, role)
    names = dict.fromkeys(source.node.name for source in sources)
    if not names:
        raise NotApplicable(f"no node of `{environment.topology.name}` has the role {role}")
    running = environment.provider.running()
    if running.isdisjoint(names):
        environment.require_up(*names)
    for name in names:
        if name not in running:
            note(f"{name} is not running: its logs are not shown")
    return [source for source in sources if source.node.name in running]


def _report_missing(source: str, error: RedisHaError) -> None:
    note(f"cannot read the log of {source}: {error}")


@environment_task(TaskGroup.INSPECT, help={"json": "print the records instead"})
@read_only()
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
