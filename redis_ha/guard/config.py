"""The guard's configuration, as rendered from files/guard/guard.conf.j2."""

from __future__ import annotations

from pathlib import Path
from typing import NamedTuple


class Login(NamedTuple):
    """A user and password. An empty user means `default`."""

    user: str
    password: str


class Config(NamedTuple):
    """The settings of a guard.

    Args:
        servers: the addresses of all servers, in order of preference as master.
        sentinels: each Sentinel as `ADDRESS:PORT`.
        replica_user: the `masteruser` of a released server.
        ca: the CA certificate file; empty without TLS.
        may_be_plain: some servers may not use TLS, because it is being turned on or off.
        state: the guard's state directory.
        hands_over: `sentinel.handover`.
        history_hours: `backup.history_hours`.
        appendfsync: `redis.appendfsync`, or `replicas` for its default; empty if adopted.
        path: the file that these settings were read from.
    """

    address: str
    port: int
    servers: tuple[str, ...]
    sentinels: tuple[str, ...]
    master_name: str
    down_after_ms: int
    redis: Login
    sentinel: Login
    replica_user: str
    is_eligible: bool
    is_durable: bool
    ca: str
    may_be_plain: bool
    state: Path
    hands_over: bool = False
    history_hours: int = 0
    appendfsync: str = ""
    path: Path = Path()

    @classmethod
    def read(cls, path: Path) -> Config:
        """Read a configuration file."""
        return cls.parse(path.read_text(encoding="utf-8"))._replace(path=path)

    @classmethod
    def parse(cls, text: str) -> Config:
        """Parse a configuration with one name and value per line."""
        lines = (line.partition(" ") for line in text.split("\n"))
        values = {name: value for name, _, value in lines}
        return cls(
            address=values["address"],
            port=int(values["port"]),
            servers=tuple(values["servers"].split()),
            sentinels=tuple(values["sentinels"].split()),
            master_name=values["master_name"],
            down_after_ms=int(values["down_after_ms"]),
            redis=Login(values.get("user", ""), values["password"]),
            sentinel=Login(values.get("sentinel_user", ""), values["sentinel_password"]),
            replica_user=values.get("replica_user", ""),
            is_eligible=values["priority"] != "0",
            is_durable=values["appendonly"] == "yes",
            ca=values.get("ca", ""),
            may_be_plain=values.get("tls") != "only",
            state=Path(values["state"]),
            hands_over=values.get("handover") == "yes",
            history_hours=int(values.get("history_hours", 0)),
            appendfsync=values.get("appendfsync", ""),
        )
