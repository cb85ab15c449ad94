"""The proxy's configuration: a JSON file that `up` writes."""

from __future__ import annotations

import hashlib
import json
from pathlib import Path
from typing import NamedTuple

from redis_ha.guard.config import Login
from redis_ha.guard.timing import Timing, fenced_lag_s


class Server(NamedTuple):
    """A Redis or a Sentinel."""

    name: str
    address: str
    port: int


class Config(NamedTuple):
    """The settings of a proxy. Its file has the same keys, apart from `digest`.

    Args:
        addresses: where it listens for clients. The status port is only on the first one.
        grace_s: how long connections and commands wait for a master.
        min_replicas: `redis.min_replicas_to_write`.
        ca: the CA certificate file; empty without TLS.
        may_be_plain: some servers may not use TLS, because it is being turned on or off.
        digest: the SHA-256 of the file.
    """

    node: str
    addresses: tuple[str, ...]
    port: int
    status_port: int
    max_connections: int
    idle_timeout_s: int | None
    confirm_writes: bool
    grace_s: float
    servers: tuple[Server, ...]
    sentinels: tuple[Server, ...]
    master_name: str
    down_after_ms: int
    min_replicas: int
    redis_login: Login
    sentinel_login: Login
    ca: str
    may_be_plain: bool
    digest: str = ""

    @classmethod
    def read(cls, path: Path) -> Config:
        """Read a configuration file."""
        data = path.read_bytes()
        values = json.loads(data)
        for key in ("servers", "sentinels"):
            values[key] = tuple(Server(**server) for server in values[key])
        for key in ("redis_login", "sentinel_login"):
            values[key] = Login(**values[key])
        values["addresses"] = tuple(values["addresses"])
        return cls(**values, digest=hashlib.sha256(data).hexdigest())

    @property
    def confirms(self) -> bool:
        return self.confirm_writes and self.min_replicas > 0

    @property
    def majority(self) -> int:
        return len(self.sentinels) // 2 + 1

    @property
    def timing(self) -> Timing:
        down_after_s = self.down_after_ms / 1000
        return Timing(down_after_s, fenced_lag_s(down_after_s))
