"""The set as its guards see it: whose data are newest, why it waits, which data were replaced.

This module applies the guard's own rules.
"""

import math
import re
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime

from redis_ha.cluster.reading import maintenance, query
from redis_ha.cluster.reading.acl import client_fields
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.cluster.reading.redis_replies import key_count
from redis_ha.cluster.state import RedisState, Snapshot
from redis_ha.concurrency import for_each, run_each
from redis_ha.errors import Diagnosis
from redis_ha.guard import compare, mark, rules
from redis_ha.guard.disk import ALARM
from redis_ha.guard.drain import FULL_PROXY
from redis_ha.guard.survey import REPORTS
from redis_ha.guard.timing import recovery_s
from redis_ha.guard.view import Report, Sentinel, ServerView, View
from redis_ha.kinds import Kind
from redis_ha.nodes import Node, facts
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.roles.guard import OLDER_DATA, REPLACED
from redis_ha.text import printable
from redis_ha.wait import poll

ACKNOWLEDGE = f"review the saved data, then run `{CMD} heal --acknowledge`"
NEEDED = ", and a failover needs the guards"
HANG_S = 5
"""A guard that is silent for this long is hung: it normally sends several commands a second."""
CONNECTS_S, STARTS_S = 2.0, 15.0
"""The time that a guard needs to connect to its Redis: after a failover, and after its start."""


@dataclass(frozen=True)
class GuardedSet:
    """The servers with their marks and the reports of their guards.

    Args:
        idle_s: by node, the seconds since the last command of its guard.
        guardless: the nodes of a release that had no guards.
        full_proxies: the nodes whose proxy reports that it is full.
    """

    snapshot: Snapshot
    view: View
    idle_s: Mapping[str, int] = field(default_factory=dict)
    guardless: Collection[str] = ()
    full_proxies: Collection[str] = ()

    @property
    def reports(self) -> dict[str, Report]:
        """Return the reports of the guards by node."""
        return {name: server.report for name, server in self.servers.items() if server.report}

    @property
    def unguarded(self) -> list[str]:
        """Return the servers that answer, but whose guard is not connected or is hung."""
        names = (name for name in self.servers if name not in self.guardless)
        return [name for name in names if self.idle_s.get(name, HANG_S) >= HANG_S]

    @property
    def held(self) -> list[str]:
        """Return the servers that may be held, and have no guard that would release them."""
        released = {node.name for node in self.snapshot.nodes if node.is_held is False}
        return [name for name in self.unguarded if name not in released]

    @property
    def servers(self) -> dict[str, ServerView]:
        """Return the servers that answer, by name."""
        found = ((state.name, self.view.server(state.address)) for state in self.snapshot.nodes)
        return {name: server for name, server in found if server}

    @property
    def has_master(self) -> bool:
        """Return True if there is a master that the guards accept."""
        return any(
            server.is_master and (server.replicas or rules.may_lead(self.view, server))
            for server in self.view.servers
        )

    @property
    def _after_recovery(self) -> View:
        """Return the view in which the restarted servers count again."""
        return self.view._replace(servers=tuple(map(_recovered, self.view.servers)))

    def _names(self, addresses: Collection[str]) -> list[str]:
        return [state.name for state in self.snapshot.nodes if state.address in addresses]

    def _backed(self, view: View) -> list[str]:
        return self._names([one.address for one in view.servers if compare.is_backed(view, one)])

    @property
    def successor(self) -> str | None:
        """Return the node that will take over without an operator."""
        best = compare.successor(self._after_recovery)
        return self._names([best.address])[0] if best else None

    @property
    def newest(self) -> str | None:
        """Return the node with all confirmed writes, even if it may not become master."""
        return self.successor or next(iter(self._backed(self._after_recovery)), None)

    @property
    def awaited(self) -> list[str]:
        """Return the nodes that the set waits for only until a restarted server counts again."""
        if self.has_master or not self.newest or self._backed(self.view):
            return []
        return self._names(compare.awaited(self.view))

    @property
    def loading(self) -> dict[str, int]:
        """Return the servers that are loading their data, each with its progress in percent.

        A load is not over until the server's guard has measured the files, and renewed its report.
        """
        infos = {state.name: state.info for state in self.snapshot.nodes}
        return {
            name: int(float(infos[name].get("loading_loaded_perc", 100)))
            for name, server in self.servers.items()
            if server.is_loading or (name in self.idle_s and not server.report)
        }

    @property
    def missing(self) -> list[str]:
        """Return the nodes whose data cannot be compared yet."""
        known = {
            name for name, server in self.servers.items() if server.report and not server.is_loading
        }
        return [state.name for state in self.snapshot.nodes if state.name not in known]

    @property
    def is_waiting(self) -> bool:
        """Return True if no server is master, and none will take over."""
        return not self.has_master and self.successor is None

    @property
    def is_stuck(self) -> bool:
        """Return True if the set is still waiting although all nodes have compared their data."""
        return self.is_waiting and not self.missing

    def describe(self, name: str) -> str:
        """Describe the data of a node that answers."""
        server = self.servers[name]
        (info,) = (state.info for state in self.snapshot.nodes if state.name == name)
        age = f" as of {utc(server.mark.time_ms / 1000)}" if server.mark else ""
        lost = server.lost_mark
        loss = f", but has lost data as recent as {utc(lost.time_ms / 1000)}" if lost else ""
        return f"{name} has {key_count(info, 'keys')} keys{age}{loss}"

    @property
    def choices(self) -> str:
        """Return the command for each node that answers."""
        return data_choices({name: self.describe(name) for name in self.servers})


def _recovered(server: ServerView) -> ServerView:
    if not server.details.is_recovering:
        return server
    return server._replace(report=server.details._replace(is_recovering=False))


def data_choices(descriptions: Mapping[str, str]) -> str:
    """Return the commands that select a node's data, each with a description of those data."""
    commands = (f"`{CMD} up --data-from {name}` ({text})" for name, text in descriptions.items())
    return f"choose the node whose data to keep: {', '.join(commands)}"


def utc(epoch_s: float) -> str:
    """Format a time for a message."""
    return f"{datetime.fromtimestamp(epoch_s, UTC):%Y-%m-%d %H:%M:%S} UTC"


def read_guarded(environment: Environment, snapshot: Snapshot) -> GuardedSet:
    """Ask the servers of a snapshot for their marks and the reports of their guards."""
    states = sorted((node for node in snapshot.nodes if node.info), key=lambda node: node.priority)
    replies = run_each(states, lambda state: _read_server(environment, state))
    answers = {
        state.name: reply for state in states if isinstance(reply := replies[state.name], tuple)
    }
    addresses = {state.name: state.address for state in snapshot.nodes}
    view = View(
        servers=tuple(server for server, _, _ in answers.values()),
        size=len(snapshot.nodes),
        min_replicas=environment.topology.redis.min_replicas_to_write,
        sentinels=tuple(
            Sentinel(sentinel.name, addresses[sentinel.master], sentinel.epoch)
            for sentinel in snapshot.sentinels
            if sentinel.master in addresses
        ),
        sentinel_count=len(snapshot.sentinels),
        is_durable=environment.topology.redis.is_append_only,
        waited_s=math.inf,
        down_after_s=environment.topology.sentinel.down_after_s,
        addresses=tuple(addresses.values()),
    )
    idle_s = {name: min(times_s) for name, (_, times_s, _) in answers.items() if times_s}
    full = sorted({name for _, _, names in answers.values() for name in names})
    return GuardedSet(snapshot, view, idle_s, full_proxies=full)


def _read_server(
    environment: Environment, state: RedisState
) -> tuple[ServerView, list[int], list[str]]:
    """Return a server, the idle seconds of its guard's connections, and the full proxies."""
    with redis_client(environment, environment.node(state.name)) as client:
        pipeline = client.pipeline(transaction=False)
        send(pipeline, "CLIENT", "LIST")
        if not state.info["loading"]:
            send(pipeline, *mark.READ)
        clients, *marks = pipeline.execute(raise_on_error=False)
    text = next((reply for reply in marks if isinstance(reply, str)), None)
    own = map(client_fields, filter(REPORTS.search, str(clients).splitlines()))
    server = ServerView.of(state.address, state.info, text, REPORTS.findall(str(clients)))
    full = re.findall(rf" name={FULL_PROXY}([\w.-]+) ", str(clients))
    return server, [int(fields.get("idle", 0)) for fields in own], full


def read_connected(
    environment: Environment, snapshot: Snapshot, running: set[str], timeout_s: float = CONNECTS_S
) -> GuardedSet:
    """Read the set with its guards, giving the guards on the `running` nodes time to connect."""
    return poll(
        lambda: read_guarded(environment, snapshot),
        accept=lambda guarded: running.isdisjoint(guarded.unguarded),
        timeout_s=timeout_s,
    )


def diagnose(guarded: GuardedSet) -> Iterator[Diagnosis]:
    """Yield failed guards, why the set is waiting, and what guards and proxies report."""
    for name in guarded.unguarded:
        problem = f"guard is not connected to its Redis{NEEDED}"
        fix = f"`{CMD} logs.guard` shows why, and `{CMD} up` repairs and starts it"
        if name in guarded.idle_s:
            problem = f"guard is hung: it has sent no command for {guarded.idle_s[name]} s"
            fix = "its watchdog will restart it within seconds"
        yield Diagnosis(problem, node=name, fix=fix, kind=Kind.UNGUARDED)
    yield from map(_full_proxy, guarded.full_proxies)
    yield from (Diagnosis(reason, kind=Kind.WAITING) for reason in wait_reasons(guarded))
    yield from maintenance.warnings(guarded.snapshot, guarded.reports)
    for name, report in guarded.reports.items():
        yield from _diagnose_files(name, report)
    excluded = {name for name, report in guarded.reports.items() if not report.is_eligible}
    for replica in guarded.snapshot.replicas:
        if replica.priority and replica.name in excluded and not replica.is_in_maintenance:
            problem = "runs with `replica-priority` 0, so it is never promoted"
            fix = "run `CONFIG SET replica-priority 100` on it"
            yield Diagnosis(problem, replica.name, replica.name, fix, Kind.EXCLUDED)


def _diagnose_files(name: str, report: Report) -> Iterator[Diagnosis]:
    if report.alarms:
        problem = "a full sync replaced data that may include confirmed writes"
        yield Diagnosis(problem, node=name, fix=ACKNOWLEDGE, kind=Kind.REPLACED_DATA)
    if report.has_older_data:
        problem = "the set has resumed with older data than it had, so confirmed writes are missing"
        fix = (
            "look for newer files as docs/lost-data.md#older-data describes, then run "
            f"`{CMD} heal --acknowledge`"
        )
        yield Diagnosis(problem, node=name, fix=fix, kind=Kind.OLDER_DATA)
    if report.holds_undo_files:
        problem = "an unfinished undo is keeping append-only files, which take up disk space"
        fix = f"`{CMD} status` shows how to finish it or release the files"
        yield Diagnosis(problem, node=name, fix=fix, kind=Kind.UNDO_FILES)


def _full_proxy(node: str) -> Diagnosis:
    problem = "the proxy is full, so new connections hang"
    fix = "raise `proxy.max_connections`, or close some of the application's connections"
    return Diagnosis(problem, node=node, fix=fix, kind=Kind.PROXY_FULL)


def wait_reasons(guarded: GuardedSet) -> Iterator[str]:
    """Yield which nodes the set is waiting for, and how an operator can end the wait."""
    if guarded.guardless or not guarded.servers or not (guarded.is_waiting or guarded.awaited):
        return
    if loading := guarded.loading:
        progress = ", ".join(f"{name} ({percent} %)" for name, percent in loading.items())
        yield f"the set is waiting for {progress} to finish loading, before it compares the data"
    elif awaited := ", ".join(guarded.awaited):
        yield (
            f"the set is waiting for {awaited}, which may have writes that a restarted server has "
            f"lost; it continues by itself within {recovery_s(guarded.view.down_after_s):g} s"
        )
    elif newest := guarded.newest:
        yield f"{newest} has the newest data, but is not taking over; run `{CMD} up` to promote it"
    elif missing := ", ".join(guarded.missing):
        yield (
            f"the set is waiting for {missing}, whose data may be newer; run `{CMD} up` to start "
            f"all servers and guards; if those data are gone for good, {guarded.choices}"
        )
    else:
        yield f"the set is waiting, because no node is certain to have all data; {guarded.choices}"


@dataclass(frozen=True)
class ReplacedData:
    """Data that a guard saved before a full sync replaced them.

    Args:
        name: the name of their file or folder in the data directory.
        is_alarm: confirmed writes may be among them, and no operator has acknowledged that.
    """

    node: str
    name: str
    is_alarm: bool

    @property
    def alarm(self) -> Diagnosis:
        problem = "a full sync replaced data that may include confirmed writes"
        problem += f" (saved as {self.name})"
        return Diagnosis(problem, node=self.node, fix=ACKNOWLEDGE, kind=Kind.REPLACED_DATA)


def read_replaced(environment: Environment) -> list[ReplacedData]:
    """Return the replaced data of the nodes on which commands can be run."""
    results = run_each(environment.redis_nodes, _records)
    return [
        ReplacedData(node, printable(name), f"{name}{ALARM}" in names)
        for node, names in results.items()
        if isinstance(names, list)
        for name in names
        if not name.endswith(ALARM)
    ]


def _records(node: Node) -> list[str]:
    return facts.listing(node, "ls", node.path(REPLACED))


def acknowledge(environment: Environment) -> None:
    """Clear the alarms about replaced and older data. The guards delete saved files later."""

    def remove(node: Node) -> None:
        for name in _records(node):
            if name.endswith(ALARM):
                node.run("rm", "-f", node.path(f"{REPLACED}/{name}"), sudo=True)
        node.run("rm", "-f", node.path(OLDER_DATA), sudo=True)

    for_each(environment.redis_nodes, remove)
    snapshot = query.read_snapshot(environment)
    poll(
        lambda: read_guarded(environment, snapshot).reports,
        accept=lambda reports: not any(report.has_older_data for report in reports.values()),
        timeout_s=HANG_S,
    )
