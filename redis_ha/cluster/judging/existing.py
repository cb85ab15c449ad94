"""Existing servers: a set that another tool installed, discovered through Sentinel and only read.

The password goes to the master that the Sentinels agree on and to the replicas that this master
lists as connected. No other server gets it.
"""

import re
import ssl
from collections import Counter
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from types import MappingProxyType
from typing import Any, NoReturn, cast

from redis_ha.cluster.judging import health, replication
from redis_ha.cluster.reading import peers, query
from redis_ha.cluster.reading.client import connection, send
from redis_ha.cluster.reading.redis_replies import replica_entries
from redis_ha.cluster.reading.sentinel import SentinelClient, SentinelInfo
from redis_ha.cluster.state import UNREACHABLE, RedisState, Snapshot
from redis_ha.concurrency import run_each
from redis_ha.errors import CheckFailed, Diagnosis, NotApplicable, RedisHaError, WrongPassword
from redis_ha.guard.connection import pairs
from redis_ha.inventory import Inventory
from redis_ha.inventory.model import tables
from redis_ha.inventory.node import NodeSpec
from redis_ha.kinds import Kind
from redis_ha.nodes import Node
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.environment import Connect, Environment
from redis_ha.nodes.limited import LimitedNode, LimitedUnits
from redis_ha.providers import EXISTING, Choice, Host, Provider
from redis_ha.roles.process import Processes
from redis_ha.roles.sentinel import Sentinel
from redis_ha.roles.users import DEFAULT
from redis_ha.secrets import Secrets
from redis_ha.text import bracketed, endpoint
from redis_ha.values import table

SENTINEL_PORT = 26379
_ENDPOINT = re.compile(
    r"(?:\[([0-9a-fA-F:.]+)\]|([^\s:/@\[\]]+|[0-9a-fA-F]*(?::[0-9a-fA-F]*){2,}))(?::(\d{1,5}))?"
)
LAST_PORT = 65535


@dataclass(frozen=True)
class Endpoint:
    """The address and port of a server."""

    address: str
    port: int

    @property
    def name(self) -> str:
        return endpoint(self.address, self.port)

    @classmethod
    def read(cls, text: str) -> "Endpoint":
        """Parse `ADDRESS[:PORT]` of a Sentinel.

        Raises:
            RedisHaError: it has the wrong format. The message omits the text, which may be a URL
                with a password.
        """
        match = _ENDPOINT.fullmatch(text.strip())
        if not match or not 0 < (port := int(match[3] or SENTINEL_PORT)) <= LAST_PORT:
            raise RedisHaError(
                "--sentinels: takes addresses such as 10.0.0.1:26379, separated by commas"
            )
        return cls(match[1] or match[2], port)

    @classmethod
    def of(cls, entry: Mapping[str, Any]) -> "Endpoint":
        """Return the endpoint of an entry of INFO or of a Sentinel."""
        return cls(str(entry["ip"]), int(entry["port"]))


@dataclass(frozen=True)
class ExistingLogin:
    """How to log in to existing servers.

    Args:
        secrets: the passwords of `redis` and `sentinel`, empty for none.
        users: the ACL users by role.
        tls: None for connections without TLS.
        connect: as for `Environment`.
    """

    secrets: Secrets
    users: Mapping[str, str] = field(default_factory=dict)
    tls: ssl.SSLContext | None = None
    connect: Connect | None = None

    def options(self, role: str) -> dict[str, Any]:
        """Return the options for connections to the servers of a role.

        A server without a password accepts any password if a user name is sent. The connections
        have no name, because CLIENT SETNAME needs a permission.
        """
        user = (self.users.get(role) or DEFAULT) if self.secrets[role] else None
        return {"name": None, "user": user, "tls": self.tls}


class PasswordNeeded(WrongPassword):
    """A server asks for a password, and there is none yet.

    Args:
        role: `redis` or `sentinel`.
    """

    def __init__(self, error: WrongPassword, role: str) -> None:
        super().__init__(error.diagnosis, command=error.command, reply=error.reply)
        self.role = role


@table
class ServerSpec(NodeSpec):
    """A machine with existing servers."""

    name: str
    host: int = 0
    roles: tuple[str, ...] = ()
    sentinels: tuple[int, ...] = ()


@table
class ReportedSentinel(Sentinel):
    """The settings that the Sentinels report."""

    quorum: int = 0
    master_name: str = ""


class ExistingNode(LimitedNode):
    """A machine with existing servers."""

    def __init__(self, spec: ServerSpec, address: str, redis_port: int = 0) -> None:
        self.spec, self.address, self.redis_port = spec, address, redis_port
        self.processes, self.units = Processes(()), LimitedUnits()


class ExistingProvider(Provider):
    """A stand-in for the tool that runs the servers."""

    name = EXISTING

    def __init__(self, names: frozenset[str]) -> None:
        self._names = names

    def running(self) -> frozenset[str]:
        return self._names

    def is_up(self) -> bool:
        return True

    def hosts(self) -> tuple[Host, ...]:
        """Return no hosts: there is no login to these machines."""
        return ()

    def _refuse(self, *_: object, **__: object) -> NoReturn:
        raise NotApplicable("another tool starts and stops these servers")

    up = down = _refuse


@dataclass(frozen=True)
class ExistingSet(Environment):
    """The servers of one master as an environment that can only be read."""

    login: ExistingLogin

    def redis_port(self, node: Node) -> int:
        """Return the port of a node's Redis; existing servers may have different ones."""
        return cast(ExistingNode, node).redis_port

    @property
    def phase(self) -> Phase:
        """Return the phase of servers that have none of this tool's ACL users."""
        return Phase.ONE_PASSWORD

    def client_options(self, role: str) -> Mapping[str, Any]:
        """Return the login and TLS."""
        return {"password": self.secrets[role], **self.login.options(role)}

    def node_at(self, address: str, port: int | str = "") -> Node | None:
        """Return the node with this Redis."""
        return next(
            (
                node
                for node in self.redis_nodes
                if (node.address, str(self.redis_port(node))) == (address, str(port))
            ),
            None,
        )


def discover(
    sentinels: Collection[Endpoint], master_name: str, login: ExistingLogin
) -> ExistingSet:
    """Find the servers of a master.

    Args:
        sentinels: some or all of its Sentinels.
        master_name: empty for the only master.

    Raises:
        PasswordNeeded: a server asks for a password.
        RedisHaError: no Sentinel answers, or they monitor several masters.
        CheckFailed: the Sentinels report different masters.
    """
    master_name = master_name or _only_master(sentinels, login)
    replies = _ask_sentinels(sentinels, master_name, login)
    answers = {
        server: reply for server, reply in replies.items() if isinstance(reply, SentinelInfo)
    }
    master = _agreed_master(answers)
    redis_servers = [master, *_connected_replicas(master, login)]
    nodes = {node.name: node for node in _nodes(redis_servers, _announced(replies, answers))}
    quorum = Counter(int(reply.master["quorum"]) for reply in answers.values())
    settings = {definition.kind: definition.kind() for definition in tables().values()}
    settings[Sentinel] = ReportedSentinel(
        quorum=quorum.most_common(1)[0][0], master_name=master_name
    )
    return ExistingSet(
        Inventory(master_name, tuple(node.spec for node in nodes.values()), settings),
        Choice(EXISTING, f"master {master_name}"),
        ExistingProvider(frozenset(nodes)),
        Path(),
        login,
        given_nodes=nodes,
        given_secrets=login.secrets,
        connect=login.connect,
    )


def _connect(server: Endpoint, role: str, login: ExistingLogin) -> Any:
    name = f"Sentinel {server.name}" if role == "sentinel" else server.name
    options = {"password": login.secrets[role], "via": login.connect, **login.options(role)}
    return connection(name, server.address, server.port, **options)


def _require_answer(results: Collection[object], role: str, login: ExistingLogin) -> None:
    """Raise the first error if all servers refused or did not answer."""
    errors = [result for result in results if isinstance(result, RedisHaError)]
    refused = [error for error in errors if isinstance(error, WrongPassword)]
    if refused and not login.secrets[role]:
        raise PasswordNeeded(refused[0], role)
    if len(errors) == len(results):
        raise [*refused, *errors][0]


def _only_master(sentinels: Collection[Endpoint], login: ExistingLogin) -> str:
    """Return the name of the only master that these Sentinels monitor."""

    def master_names(server: Endpoint) -> list[str]:
        with _connect(server, "sentinel", login) as client:
            return [pairs(entry)["name"] for entry in send(client, "SENTINEL", "MASTERS")]

    replies = run_each(sentinels, master_names)
    _require_answer(replies.values(), "sentinel", login)
    found = sorted(
        {name for reply in replies.values() if isinstance(reply, list) for name in reply}
    )
    if not found:
        raise RedisHaError(f"no master is monitored by {', '.join(replies)}")
    if len(found) > 1:
        raise RedisHaError(
            f"these Sentinels monitor several masters: {', '.join(found)}; select one with --master"
        )
    return found[0]


Replies = dict[Endpoint, SentinelInfo | RedisHaError]


def _ask_sentinels(
    sentinels: Collection[Endpoint], master_name: str, login: ExistingLogin
) -> Replies:
    """Query the given Sentinels, and every other Sentinel that one of them can reach."""

    def info(server: Endpoint) -> SentinelInfo:
        with _connect(server, "sentinel", login) as client:
            return SentinelClient(client, master_name, f"Sentinel {server.name}").info()

    replies: Replies = {}
    waiting = set(sentinels)
    while waiting:
        results = run_each(waiting, info)
        replies |= {server: results[server.name] for server in waiting}
        _require_answer([replies[server] for server in sentinels], "sentinel", login)
        waiting = _usable_peers(replies.values()) - replies.keys()
    return replies


def _usable_peers(replies: Iterable[object]) -> set[Endpoint]:
    """Return the Sentinels that another one reaches, except for those that have answered.

    A Sentinel may have answered at another address, such as `localhost`.
    """
    answers = [reply for reply in replies if isinstance(reply, SentinelInfo)]
    known = {reply.myid for reply in answers}
    return {
        Endpoint.of(peer)
        for reply in answers
        for peer in reply.peers
        if peer["runid"] not in known and not UNREACHABLE & set(peer["flags"].split(","))
    }


def _agreed_master(answers: Mapping[Endpoint, SentinelInfo]) -> Endpoint:
    """Return the master that more than half of the Sentinels report."""
    votes = Counter(Endpoint.of(reply.master) for reply in answers.values())
    master, count = votes.most_common(1)[0]
    if 2 * count <= len(answers):
        named = ", ".join(
            f"{server.name} reports {Endpoint.of(reply.master).name}"
            for server, reply in answers.items()
        )
        raise CheckFailed(
            f"the Sentinels disagree about the master, so the password was not sent to any Redis: "
            f"{named}; a failover may be in progress, so try again in a few seconds"
        )
    return master


def _connected_replicas(master: Endpoint, login: ExistingLogin) -> list[Endpoint]:
    """Return the replicas that the master lists as connected, none if it does not answer."""
    try:
        with _connect(master, "redis", login) as client:
            info = client.info("replication")
    except WrongPassword as error:
        if login.secrets.redis:
            raise
        raise PasswordNeeded(error, "redis") from None
    except RedisHaError:  # the snapshot has the reason
        return []
    entries = replica_entries(info) if info.get("role") == "master" else []
    return [Endpoint.of(entry) for entry in entries if int(entry["port"])]


def _announced(
    replies: Collection[Endpoint], answers: Mapping[Endpoint, SentinelInfo]
) -> list[Endpoint]:
    """Return the Sentinels with the addresses that they announce to each other."""
    known = {peer["runid"]: Endpoint.of(peer) for reply in answers.values() for peer in reply.peers}
    others = set(replies)

    def announced(server: Endpoint) -> Endpoint:
        answer = answers.get(server)
        address = known.get(answer.myid, server) if answer else server
        return server if address in others else address  # two Sentinels may have the same myid

    return list(dict.fromkeys(map(announced, replies)))


def _nodes(
    redis_servers: Collection[Endpoint], sentinels: Collection[Endpoint]
) -> Iterator[ExistingNode]:
    """Yield a node for each address, and one for each Redis if several share an address."""
    addresses = {server.address for server in (*redis_servers, *sentinels)}
    for address in sorted(addresses, key=_by_number):
        redis_ports = [server.port for server in redis_servers if server.address == address]
        sentinel_ports = tuple(server.port for server in sentinels if server.address == address)
        name = bracketed(address)
        if len(redis_ports) == 1:
            spec = ServerSpec(name, roles=("redis",), sentinels=sentinel_ports)
            yield ExistingNode(spec, address, redis_ports[0])
            continue
        for port in redis_ports:
            yield ExistingNode(ServerSpec(f"{name}:{port}", roles=("redis",)), address, port)
        if sentinel_ports:
            yield ExistingNode(ServerSpec(name, sentinels=sentinel_ports), address)


def _by_number(address: str) -> list[str]:
    return [part.zfill(5) for part in re.split(r"[.:]", address)]


def read_snapshot(existing: ExistingSet) -> Snapshot:
    """Query all servers of an existing set."""
    snapshot = query.read_snapshot(existing, requires_password=False)
    served = {address: node for node in snapshot.masters for address in node.serves}
    nodes = tuple(
        _as_reported(node, served.get(f"{node.address}:{node.port}")) for node in snapshot.nodes
    )
    sentinels = tuple(
        replace(sentinel, refusal=sentinel.refusal and by_hand(sentinel.refusal))
        for sentinel in snapshot.sentinels
    )
    return replace(snapshot, nodes=nodes, sentinels=sentinels, watched=MappingProxyType({}))


def _as_reported(node: RedisState, master: RedisState | None) -> RedisState:
    """Return a Redis with its own priority, and with its master by address.

    Args:
        master: the master that lists it as connected.
    """
    priority = node.running_priority
    refusal = node.refusal and by_hand(node.refusal)
    if node.is_locked:
        refusal = Diagnosis(
            "refuses the password that the master accepts, so clients cannot log in after a "
            "failover",
            endpoint(node.address, node.port),
            node.name,
            fix="set the same password on all nodes",
            kind=Kind.OTHER_PASSWORD,
        )
    return replace(
        node,
        priority=node.priority if priority is None else priority,
        follows=master.address if master and node.follows else node.follows,
        refusal=refusal,
    )


ADD_TLS = "add --tls or --ca FILE"
BY_HAND = {
    Kind.BUSY: "stop it with SCRIPT KILL or FUNCTION KILL, unless it has already written",
    Kind.CERTIFICATE: "replace it on that server",
    Kind.CERTIFICATE_ENDS: "replace it on that server",
    Kind.CLOCK_SET_BACK: "correct the clock, or restart that Sentinel",
    "no_limit": "the value that `memory` with the same options recommends",
    Kind.OLD_VOTES: "run `SENTINEL RESET` on each Sentinel in turn, a few seconds apart",
    Kind.SETTING_DIFFERS: "`CONFIG SET` with the same value on all nodes",
    Kind.UNREACHABLE: "check that the servers are running, and check the network and firewalls",
    Kind.UNTRUSTED: "check --ca, --cert and --key",
    Kind.VERSION_DIFFERS: "the same version on all nodes",
    Kind.FEW_REPLICAS: "start the missing replicas",
    Kind.MEMORY: "raise `maxmemory` or delete keys; `memory` with the same options has other ways",
    Kind.NETWORK: "check the network and firewalls",
    Kind.REPLICA_LOGIN: (
        "set `masteruser` and `masterauth` on that server to a user that may run PSYNC"
    ),
    Kind.STANDBY_SETTING: "set it to the master's value",
    Kind.OWN_RIGHTS: "log in as a user with that permission (--user, --sentinel-user)",
    Kind.PASSWORD: "",
    Kind.PROTECTED_MODE: "set a password on that server, or run this command on its machine",
    Kind.SENTINEL_LOGIN: "set the correct password on that server",
    Kind.SENTINEL_RIGHTS: "grant the permission with ACL SETUSER on that server",
    Kind.TLS: ADD_TLS,
}
"""The fixes for existing servers, for each kind of problem whose usual fix needs an inventory."""


def by_hand(diagnosis: Diagnosis, fixes: Mapping[str, str] = BY_HAND) -> Diagnosis:
    """Return a diagnosis with the fix for existing servers."""
    return replace(diagnosis, fix=fixes.get(diagnosis.kind, diagnosis.fix))


def diagnose(existing: ExistingSet, snapshot: Snapshot) -> list[Diagnosis]:
    """Return all problems of an existing set."""
    # An existing set has no inventory, and `doctor` only notes an old version.
    own = [
        finding
        for finding in health.diagnose(snapshot)
        if finding.kind not in (Kind.VERSION, Kind.UNEXPECTED_SERVER)
    ]
    return [*map(by_hand, own), *_no_candidate(snapshot), *_remembered(existing, snapshot)]


def require_master(existing: ExistingSet) -> None:
    """Check that there is one master.

    Raises:
        CheckFailed: there is none; the message has all problems.
    """
    snapshot = read_snapshot(existing)
    if snapshot.master is None:
        raise CheckFailed(*diagnose(existing, snapshot))


def _no_candidate(snapshot: Snapshot) -> Iterator[Diagnosis]:
    replicas, fix = snapshot.replicas, ""
    known = [server for server in peers.unexpected_servers(snapshot) if server.kind == "replica"]
    if not snapshot.master and known:
        names = ", ".join(server.address for server in known)
        problem = f"did not query {names}: only the master shows which replicas are connected"
    elif snapshot.master and not replicas:
        problem = f"{snapshot.master} has no replica that could replace it"
    elif replicas and not any(replica.priority for replica in replicas):
        names = ", ".join(replica.name for replica in replicas)
        problem = f"no replica can be promoted: `replica-priority` is 0 on {names}"
        fix = "set it to 100"
    else:
        return
    yield Diagnosis(problem, fix=fix, kind=Kind.NO_CANDIDATE)


def _remembered(existing: ExistingSet, snapshot: Snapshot) -> Iterator[Diagnosis]:
    """Yield the servers that Sentinels still list, but that are not connected to the master."""
    reset = (
        f"start it, or send `SENTINEL RESET {existing.topology.name}` to each Sentinel in turn, "
        "30 s apart, while the master is up"
    )
    for server in peers.unexpected_servers(snapshot):
        is_replica = server.kind == "replica"
        if is_replica and not snapshot.master:  # only the master shows which are connected
            continue
        problem, fix = "is still listed by Sentinel, but does not answer", reset
        if server.lives:
            problem, fix = "answers the Sentinels, but the master does not list it as connected", ""
            if is_replica and (cause := replication.master_cause(snapshot.masters[0])):
                problem += f": {cause}"
        elif not is_replica:
            problem += f", and counts toward the majority ({peers.describe_votes(snapshot)})"
        kind = Kind.REMEMBERED_REPLICA if is_replica else Kind.REMEMBERED_SENTINEL
        yield Diagnosis(problem, f"{server.kind} {server.address}", fix=fix, kind=kind)
