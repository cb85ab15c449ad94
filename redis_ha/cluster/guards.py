"""The set as its guards see it: whose data are newest, why it waits, which data were replaced.

The rules are those of the guard itself.
"""

from collections.abc import Iterator, Mapping
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from typing import Any

from redis_ha.cluster.client import redis_client, send
from redis_ha.cluster.redis_replies import key_count
from redis_ha.cluster.state import RedisState, Snapshot
from redis_ha.concurrency import for_each, run_each
from redis_ha.guard import mark, rules
from redis_ha.guard.disk import ALARM
from redis_ha.guard.survey import REPORTS
from redis_ha.guard.view import Sentinel, Server, View
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.roles.guard import REPLACED
from redis_ha.text import printable


@dataclass(frozen=True)
class GuardedSet:
    """The servers with their marks and the reports of their guards."""

    snapshot: Snapshot
    view: View

    @property
    def servers(self) -> dict[str, Server]:
        """Return the servers that answer, by name."""
        found = ((state.name, self.view.server(state.address)) for state in self.snapshot.nodes)
        return {name: server for name, server in found if server}

    @property
    def has_master(self) -> bool:
        """Say whether there is a master that the guards accept."""
        return any(
            server.is_master and (server.replicas or rules.may_lead(self.view, server))
            for server in self.view.servers
        )

    @property
    def successor(self) -> str | None:
        """Return the node that takes over by itself."""
        best = rules.successor(self.view)
        return next((name for name, server in self.servers.items() if server is best), None)

    @property
    def newest(self) -> str | None:
        """Return the node with all confirmed writes, even if it may not become master."""
        backed = (name for name, one in self.servers.items() if rules.is_backed(self.view, one))
        return self.successor or next(backed, None)

    @property
    def missing(self) -> list[str]:
        """Return the nodes whose data cannot be compared yet."""
        known = {name for name, one in self.servers.items() if one.report and not one.is_loading}
        return [state.name for state in self.snapshot.nodes if state.name not in known]

    @property
    def is_waiting(self) -> bool:
        """Say whether no server is master, and none will take over."""
        return not self.has_master and self.successor is None

    @property
    def is_stuck(self) -> bool:
        """Say whether it waits although all nodes have compared their data."""
        return self.is_waiting and not self.missing

    def describe(self, name: str) -> str:
        """Return what a node that answers has."""
        server = self.servers[name]
        (info,) = (state.info for state in self.snapshot.nodes if state.name == name)
        age = f" of {utc(server.mark.time_ms / 1000)}" if server.mark else ""
        loss = f", and has lost data of {utc(server.note.time_ms / 1000)}" if server.note else ""
        return f"{name} has {key_count(info, 'keys')} keys{age}{loss}"

    @property
    def choices(self) -> str:
        """Return the command for each node that answers."""
        return data_choices({name: self.describe(name) for name in self.servers})


def data_choices(descriptions: Mapping[str, str]) -> str:
    """Return the commands that select the data of a node, each with what the node has."""
    commands = (f"`{CMD} up --data-from {name}` ({text})" for name, text in descriptions.items())
    return f"select the node that the others copy: {', '.join(commands)}"


def utc(epoch_s: float) -> str:
    """Return a time for a message."""
    return f"{datetime.fromtimestamp(epoch_s, UTC):%Y-%m-%d %H:%M:%S} UTC"


def read_guarded(environment: Environment, snapshot: Snapshot) -> GuardedSet:
    """Ask the servers of a snapshot for their marks and the reports of their guards."""
    states = sorted((one for one in snapshot.nodes if one.info), key=lambda one: one.priority)
    servers = run_each(states, lambda state: _read_server(environment, state))
    addresses = {state.name: state.address for state in snapshot.nodes}
    view = View(
        servers=tuple(one for state in states if isinstance(one := servers[state.name], Server)),
        size=len(snapshot.nodes),
        min_replicas=environment.topology.redis.min_replicas_to_write,
        sentinels=tuple(
            Sentinel(sentinel.name, addresses[sentinel.master], sentinel.epoch)
            for sentinel in snapshot.sentinels
            if sentinel.master in addresses
        ),
        sentinel_count=len(snapshot.sentinels),
        is_durable=environment.topology.redis.is_append_only,
    )
    return GuardedSet(snapshot, view)


def _read_server(environment: Environment, state: RedisState) -> Server:
    with redis_client(environment, environment.node(state.name)) as client:
        pipeline = client.pipeline(transaction=False)
        send(pipeline, "CLIENT", "LIST")
        if not state.info["loading"]:
            send(pipeline, *mark.READ)
        clients, *marks = pipeline.execute(raise_on_error=False)
    text = next((reply for reply in marks if isinstance(reply, str)), None)
    return Server.of(state.address, state.info, text, REPORTS.findall(str(clients)))


def wait_reasons(guarded: GuardedSet) -> Iterator[str]:
    """Yield for which nodes the set waits, and how an operator ends the wait."""
    if not guarded.servers or not guarded.is_waiting:
        return
    if newest := guarded.newest:
        yield f"{newest} has the newest data and does not take over: `{CMD} up` makes it master"
    elif missing := ", ".join(guarded.missing):
        yield (
            f"the set waits for {missing}, whose data may be newer: `{CMD} up` starts all servers "
            f"and guards; if these data are gone for good, {guarded.choices}"
        )
    else:
        yield f"the set waits, because no node has all data for certain; {guarded.choices}"


@dataclass(frozen=True)
class ReplacedData:
    """Data that a guard has kept before a copy replaced them.

    Args:
        name: that of their file or folder in the data folder.
        is_alarm: confirmed writes may be among them, and no operator has acknowledged that.
    """

    node: str
    name: str
    is_alarm: bool

    def __str__(self) -> str:
        text = f"{self.node}: a copy of the master has replaced data, which are kept as {self.name}"
        if not self.is_alarm:
            return text
        return f"{text}: confirmed writes may be among them; check, then `{CMD} heal --acknowledge`"

    def as_json(self) -> dict[str, Any]:
        """Return its entry in the record of `status`."""
        return asdict(self)


def read_replaced(environment: Environment) -> list[ReplacedData]:
    """Return the replaced data of the nodes that take commands."""
    results = run_each(environment.redis_nodes, _records)
    return [
        ReplacedData(node, printable(name), f"{name}{ALARM}" in names)
        for node, names in results.items()
        if isinstance(names, list)
        for name in names
        if not name.endswith(ALARM)
    ]


def _records(node: Node) -> list[str]:
    return node.run("ls", node.path(REPLACED), sudo=True, check=False).stdout.splitlines()


def alarms(environment: Environment) -> list[str]:
    """Return in words the replaced data that an operator has to acknowledge."""
    return [str(data) for data in read_replaced(environment) if data.is_alarm]


def acknowledge(environment: Environment) -> None:
    """End the alarms about replaced data. The guards remove these files later."""

    def remove(node: Node) -> None:
        for name in _records(node):
            if name.endswith(ALARM):
                node.run("rm", "-f", node.path(f"{REPLACED}/{name}"), sudo=True)

    for_each(environment.redis_nodes, remove)
