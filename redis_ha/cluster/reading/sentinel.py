"""The commands of Sentinel; replies are dictionaries of strings."""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from typing import Any

import redis

from redis_ha.cluster.reading import acl
from redis_ha.cluster.reading.client import send, sentinel_connection
from redis_ha.errors import CheckFailed, Unreachable
from redis_ha.guard.connection import pairs
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.roles.sentinel import INFO_MS, PING_MS
from redis_ha.roles.users import MONITOR
from redis_ha.version import Version, of_info

INFO_S = INFO_MS / 1000
PING_S = PING_MS / 1000
"""The longest interval of Sentinel's PING. With the hand-over it is usually shorter."""


@dataclass(frozen=True)
class SentinelInfo:
    """The state of one Sentinel and its master.

    Args:
        master: SENTINEL MASTER.
        replicas: SENTINEL REPLICAS.
        peers: SENTINEL SENTINELS.
        quorum_problem: the error of CKQUORUM, None if there is a quorum.
        is_in_tilt: it was stopped, or its clock jumped, within the last 30 s.
        refused_login_s: the seconds since the last refused login, None without one.
        settings: SENTINEL CONFIG GET.
        users: ACL LIST; empty if it is not permitted.
        uptime_s: the seconds since its start.
        clients, max_clients: `connected_clients` and `maxclients` of INFO.
    """

    master: dict[str, str]
    replicas: list[dict[str, str]]
    peers: list[dict[str, str]]
    quorum_problem: str | None
    myid: str
    is_in_tilt: bool
    refused_login_s: float | None = None
    settings: dict[str, str] = field(default_factory=dict, repr=False)
    users: tuple[str, ...] = field(default=(), repr=False)
    uptime_s: float | None = None
    server_version: Version | None = None
    clients: int = 0
    max_clients: int = 0


class SentinelClient:
    """The commands of one Sentinel for one master name.

    Args:
        name: what errors call it, for example "Sentinel redis1:26379".
        reads_passwords: its user may run the commands that show passwords or their hashes.
    """

    def __init__(
        self, client: redis.Redis, master_name: str, name: str, *, reads_passwords: bool = True
    ) -> None:
        self._client, self._master_name, self._name = client, master_name, name
        self._reads_passwords = reads_passwords

    def info(self) -> SentinelInfo:
        """Read its state in one round trip.

        Raises:
            Unreachable: it monitors no master of that name.
            redis.RedisError: it does not answer, or refuses.
        """
        pipeline = self._client.pipeline(transaction=False)
        for command in ("MASTER", "REPLICAS", "SENTINELS", "CKQUORUM"):
            send(pipeline, "SENTINEL", command, self._master_name)
        send(pipeline, "SENTINEL", "MYID")
        pipeline.info()  # Redis 6.2 takes no list of sections
        send(pipeline, "ACL", "LOG", acl.LOG_LENGTH)
        if self._reads_passwords:
            send(pipeline, "SENTINEL", "CONFIG", "GET", "*")
            send(pipeline, "ACL", "LIST")
        replies = pipeline.execute(raise_on_error=False)
        master, replicas, peers, quorum, myid, info, log, *private = replies
        settings, users = private or (None, None)
        if isinstance(master, redis.ResponseError) and "No such master" in str(master):
            raise Unreachable(
                f"does not monitor `{self._master_name}`: {master}", server=self._name
            )
        if isinstance(myid, redis.ResponseError) and "unknown" in str(myid).lower():
            myid = ""  # before Redis 6.2
        for reply in (master, replicas, peers, myid, info):
            if isinstance(reply, redis.RedisError):
                raise reply
        return SentinelInfo(
            master=pairs(master),
            replicas=[pairs(entry) for entry in replicas],
            peers=[pairs(entry) for entry in peers],
            quorum_problem=str(quorum) if isinstance(quorum, redis.ResponseError) else None,
            myid=str(myid),
            is_in_tilt=bool(info["sentinel_tilt"]),
            refused_login_s=acl.refused_login_s(log),
            settings=pairs(settings) if isinstance(settings, list) else {},
            users=tuple(users) if isinstance(users, list) else (),
            uptime_s=info.get("uptime_in_seconds"),
            server_version=of_info(info) if "redis_version" in info else None,
            clients=info.get("connected_clients", 0),
            max_clients=info.get("maxclients", 0),
        )

    def reset(self) -> None:
        """Make it forget all replicas and other Sentinels, and discover them again."""
        self._send("RESET", self._master_name)

    def address(self) -> tuple[str, int] | None:
        """Return the master's address and port, as clients get them."""
        reply = self._send("GET-MASTER-ADDR-BY-NAME", self._master_name)
        return (reply[0], int(reply[1])) if reply else None

    def last_info_ms(self, address: str, port: int) -> int:
        """Return the age of its last INFO from a replica, in ms."""
        return int(self.replica(address, port)["info-refresh"])

    def replica(self, address: str, port: int) -> dict[str, str]:
        """Return its entry for a replica (SENTINEL REPLICAS).

        Raises:
            Unreachable: this Sentinel has not discovered it.
        """
        for replica in map(pairs, self._send("REPLICAS", self._master_name)):
            if (replica["ip"], replica["port"]) == (address, str(port)):
                return replica
        raise Unreachable(f"has not discovered {address}:{port}", server=self._name)

    def failover(self) -> None:
        """Start a failover without the agreement of the others (SENTINEL FAILOVER).

        Raises:
            CheckFailed: it has no good replica, or a failover is under way.
        """
        try:
            self._send("FAILOVER", self._master_name)
        except redis.ResponseError as error:
            raise CheckFailed(f"refused the failover: {error}", server=self._name) from None

    def _send(self, *args: str) -> Any:
        return send(self._client, "SENTINEL", *args)


@contextmanager
def sentinel_client(environment: Environment, node: Node, port: int) -> Iterator[SentinelClient]:
    """Connect to a Sentinel of a node.

    Raises:
        Unreachable, ServerRefused, WrongPassword: as for `client.connection`.
    """
    with sentinel_connection(environment, node, port) as client:
        name, master = f"Sentinel {node.name}:{port}", environment.topology.sentinel.master_name
        reads_passwords = own_user(environment, "sentinel") != MONITOR
        yield SentinelClient(client, master, name, reads_passwords=reads_passwords)


def own_user(environment: Environment, role: str) -> str | None:
    """Return this tool's ACL user if redis-ha manages it, so that its permissions are known."""
    return environment.client_options(role).get("user") if environment.accounts.has_users else None


def send_to_all(environment: Environment, node: Node, *args: str) -> None:
    """Send a SENTINEL command to every Sentinel of a node.

    Raises:
        RedisHaError: one does not answer, or refuses.
    """
    for port in node.spec.sentinels:
        with sentinel_connection(environment, node, port) as client:
            send(client, "SENTINEL", *args)
