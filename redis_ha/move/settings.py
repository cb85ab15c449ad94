"""The settings of the source that an application would miss in the set."""

import json
import operator
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from math import ceil, inf
from typing import Self

from redis_ha.cluster.reading import config_file
from redis_ha.inventory import Inventory
from redis_ha.move.source import Info, Source, data_bytes
from redis_ha.provision.files import planned_texts
from redis_ha.roles.redis import BACKLOG, REDIS_KEYS
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.text import MIB, as_size, printable

LIMIT, POLICY, BUFFERS = "maxmemory", "maxmemory-policy", "client-output-buffer-limit"
SCOPES = ("noeviction", "volatile", "allkeys")
"""The prefixes of the eviction policies. Each may evict more keys than the previous one."""


def _is_higher(old: str, new: str) -> bool:
    """Compare the limits in two values, where 0 means no limit. Percentages only differ."""
    return any(
        (int(one) or inf) > (int(other) or inf) if (one + other).isdigit() else one != other
        for one, other in zip(old.split(), new.split(), strict=False)
    )


@dataclass(frozen=True)
class Directive:
    """A setting that applications notice.

    Args:
        default: its value in a server that does not set it, or is too old to have it.
        is_missed: takes the source's value and the set's.
    """

    default: str
    is_missed: Callable[[str, str], bool] = _is_higher


DIRECTIVES = {
    LIMIT: Directive("0"),
    POLICY: Directive("noeviction", operator.ne),
    "databases": Directive("16"),
    "appendfsync": Directive("everysec", lambda old, new: old == "always" != new),
    "notify-keyspace-events": Directive("", operator.ne),
    "timeout": Directive("0", operator.ne),
    "maxclients": Directive("10000"),
    "maxmemory-clients": Directive("0"),
    "busy-reply-threshold": Directive("5000"),
    "proto-max-bulk-len": Directive(str(512 * MIB)),
    "client-query-buffer-limit": Directive(str(1024 * MIB)),
    f"{BUFFERS} pubsub": Directive(" ".join(config_file.LIMIT_DEFAULTS["pubsub"])),
}


@dataclass(frozen=True)
class Comparison:
    """The source beside the set that an inventory describes. It needs no node.

    Args:
        old, new: the values of `DIRECTIVES` in the source and in the set.
        info: the source's INFO.
        unix_socket: the source's socket, if it has one.
    """

    old: Mapping[str, str]
    new: Mapping[str, str]
    info: Info
    unix_socket: str = ""

    @classmethod
    def read(cls, topology: Inventory, source: Source) -> Self:
        """Ask the source, and render the set's configuration."""
        running = source.settings("*")
        names = {*DIRECTIVES, BUFFERS, "lua-time-limit"} & running.keys()
        old = "\n".join(f"{name} {running[name]}" for name in names)
        new = planned_texts(topology)[topology.first_master.name][REDIS]
        return cls(_values(old), _values(new), source.info(), running.get("unixsocket", ""))

    def differences(self) -> Iterator[str]:
        """Yield a line for each difference, with the inventory's line that removes it."""
        for name, directive in DIRECTIVES.items():
            old, new = self.old[name], self.new[name]
            if directive.is_missed(old, new):
                values = f"{_readable(old)} in the source, {_readable(new)} in the set"
                yield f"{name}: {values}; `{_inventory_line(name, self._advised(name))}`"
        if count := self.info.get("number_of_cached_scripts"):
            yield f"cached scripts ({count}) are not copied; clients must load them after NOSCRIPT"
        if self.unix_socket:
            yield f"unixsocket: the clients of {printable(self.unix_socket)} must change to TCP"

    def _advised(self, name: str) -> str:
        """Return the source's value. A memory limit must also hold the replication backlog."""
        value = self.old[name]
        if name == LIMIT and int(value):
            return str(max(int(value), ceil(data_bytes(self.info) / MIB) * MIB + 2 * BACKLOG))
        return inventory_policy(value)

    def eviction_warnings(self) -> Iterator[str]:
        """Yield a warning if a full set would treat keys or writes worse than the source does."""
        limit, policy = self.new[LIMIT], self.new[POLICY]
        old, new = (SCOPES.index(side[POLICY].partition("-")[0]) for side in (self.old, self.new))
        fills_sooner = _is_higher(self.old[LIMIT], limit)
        effects = []
        if policy != "noeviction" and (fills_sooner or policy != self.old[POLICY]):
            effects.append("evicts keys that the source keeps")
        if SCOPES[new] != "allkeys" and (fills_sooner or new < old):
            effects.append("can refuse writes that the source takes")
        if effects and int(limit):
            yield (
                f"Warning: at its `{LIMIT}` of {_readable(limit)}, with `{POLICY} {policy}`, the "
                f"set {' and '.join(effects)}."
            )


def inventory_policy(policy: str) -> str:
    """Return the closest policy that an inventory takes: it has only those of Redis 7.0."""
    return policy.replace("-lrm", "-lru")


def _values(config: str) -> dict[str, str]:
    """Return the normalized values of `DIRECTIVES` in the text of a configuration."""
    parsed = config_file.parse_config(config)
    values = {" ".join(key): " ".join(lines[-1]) for key, lines in parsed.items()}
    return {name: values.get(name, directive.default) for name, directive in DIRECTIVES.items()}


def _readable(value: str) -> str:
    args = (
        as_size(int(arg)) if arg.isdigit() and int(arg) >= MIB else arg for arg in value.split()
    )
    return " ".join(args) or '""'


def _inventory_line(name: str, value: str) -> str:
    """Return the line for the table [redis]."""
    directive, *client_class = name.split()
    key = REDIS_KEYS.get(directive, f"directives.{directive}").removeprefix("redis.")
    value = value and " ".join([*client_class, _readable(value)])
    return f"{key} = {value if value.isdigit() and name != LIMIT else json.dumps(value)}"
