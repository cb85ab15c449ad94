"""The rule for each inventory key: how the nodes record it, and if a change needs confirmation.

A new key needs a row in `RULES`, unless it is a `Setting`. The tables of additional roles have
none, and count as `SECRET`.
"""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from hashlib import sha256
from operator import attrgetter
from typing import Any

from pydantic import TypeAdapter

from redis_ha.cluster.reading.config_file import PASSWORD
from redis_ha.inventory import Inventory, NodeSpec
from redis_ha.inventory.files import NODES
from redis_ha.inventory.model import Backup, tables
from redis_ha.roles import redis, sentinel
from redis_ha.roles.redis import syncing

Table = dict[str, Any]
Tables = dict[str, Any]
"""An inventory as JSON: the list `nodes` and the tables, by name."""
Question = Callable[[Inventory, Inventory], bool]
"""Returns True if changing a colleague's inventory to another one needs confirmation."""
DIGEST = "digest:"


def is_digest(value: Any) -> bool:
    """Return True if a recorded value is the digest of a possible secret."""
    return isinstance(value, str) and value.startswith(DIGEST)


def _digest(value: Any) -> Any:
    """Replace text with a digest that reveals a change, but is too short to identify a password."""
    if not value or isinstance(value, int | float) or is_digest(value):
        return value
    return DIGEST + sha256(json.dumps(value).encode()).hexdigest()[:6]


def _shared_path(path: Any) -> Any:
    """Keep a relative path, and digest others: they are personal, and a URL may hold a password."""
    is_relative = not str(path).startswith(("/", "~")) and ":" not in str(path)
    return path if is_relative else _digest(path)


def _without_passwords(directives: Any) -> Any:
    if not isinstance(directives, dict):
        return directives
    return {
        name: _digest(str(value)) if PASSWORD.search(name) else value
        for name, value in directives.items()
    }


@dataclass(frozen=True)
class Rule:
    """What the records do with a key.

    Args:
        asks: decides whether a change needs confirmation; None if no change does.
        effect: describes the effect of such a change, unless the values make it clear.
        record: converts a value to the form that the nodes store; None if it is not stored.
        is_compared: whether a different value is shown.
    """

    asks: Question | None = None
    effect: str = ""
    record: Callable[[Any], Any] | None = lambda value: value
    is_compared: bool = True


def _when_lowered(protection: Callable[[Inventory], int]) -> Question:
    return lambda old, new: protection(new) < protection(old)


def _raises_lag(old: Inventory, new: Inventory) -> bool:
    """Return True if the lag grows, unless to the default, which is long only where it is safe."""
    is_longer = new.redis.min_replicas_max_lag > old.redis.min_replicas_max_lag
    return is_longer and not new.has_default_lag


def _durability(inventory: Inventory) -> int:
    return inventory.redis.is_append_only + syncing(inventory)


def _history_hours(inventory: Inventory) -> int:
    return inventory.table(Backup).history_hours


SHOWN = Rule()
"""A change is shown, and needs no confirmation."""
PATH = Rule(record=_shared_path)
"""Like `SHOWN`, for a path that may be specific to the operator's machine."""
SECRET = Rule(record=_digest)
"""Like `SHOWN`, for text that may contain a password."""
CONFIRMED = Rule(lambda _old, _new: True)
"""Each change needs a confirmation."""
PERSONAL = Rule(record=None)
"""Each operator has a value of their own."""
UNCOMPARED = Rule(is_compared=False)
"""May differ between operators, but is needed to stop a machine that has left the inventory."""
SERVICES = Rule(is_compared=False)
"""Determines which services run where. Removing a service needs confirmation."""

RULES: Mapping[str, Rule] = {
    **{
        key: Rule(_when_lowered(attrgetter(key))) if setting.asks_when_lowered else SHOWN
        for key, setting in (redis.SETTINGS | sentinel.SETTINGS).items()
    },
    "nodes.name": SHOWN,
    "nodes.host": UNCOMPARED,
    "nodes.roles": SERVICES,
    "nodes.priority": SHOWN,
    "nodes.sentinels": SHOWN,
    "nodes.memory_mb": SHOWN,
    "nodes.address": SERVICES,
    "nodes.login": UNCOMPARED,
    "redis.min_replicas_max_lag": Rule(_raises_lag),
    "redis.appendfsync": Rule(_when_lowered(_durability)),
    "redis.purposes": SHOWN,
    "redis.directives": Rule(_when_lowered(_durability), record=_without_passwords),
    "redis.product": Rule(record=None),
    "sentinel.master_name": SHOWN,
    "sentinel.handover": SHOWN,
    "sentinel.notification_script": PATH,
    "sentinel.client_reconfig_script": PATH,
    "sentinel.directives": Rule(record=_without_passwords),
    "commander.port": SHOWN,
    "commander.listen": SHOWN,
    "commander.allow_from": SHOWN,
    "commander.user": SHOWN,
    "commander.read_only": SHOWN,
    "commander.databases": SHOWN,
    "commander.url_prefix": SHOWN,
    "commander.trusted_proxies": SHOWN,
    "proxy.port": SHOWN,
    "proxy.extra_address": SHOWN,
    "proxy.status_port": SHOWN,
    "proxy.max_connections": SHOWN,
    "proxy.idle_timeout_s": SHOWN,
    "proxy.confirm_writes": SHOWN,
    "proxy.php_sessions": SHOWN,
    "web.port": SHOWN,
    "web.listen": SHOWN,
    "web.sessions": SHOWN,
    "web.mode": SHOWN,
    "web.session_database": SHOWN,
    "web.session_lifetime_s": SHOWN,
    "web.cache_lifetime_s": SHOWN,
    "web.session_lock_s": SHOWN,
    "web.page_s": SHOWN,
    "web.children": SHOWN,
    "web.connections": SHOWN,
    "typo3.version": SHOWN,
    "typo3.packages": SHOWN,
    "typo3.mode": SHOWN,
    "typo3.project": PATH,
    "typo3.database": PATH,
    "typo3.files": PATH,
    "typo3.after_import": PATH,
    "typo3.scheduler": SHOWN,
    "typo3.outgoing": SHOWN,
    "site.logins": SHOWN,
    "client.retry_budget_ms": SHOWN,
    "client.library": SHOWN,
    "client.options": SHOWN,
    "access.allow_from": CONFIRMED,
    "access.users": CONFIRMED,
    "access.tls": CONFIRMED,
    "access.certificates": Rule(CONFIRMED.asks, record=_shared_path),
    "access.default": CONFIRMED,
    "access.restore": Rule(record=None),
    "backup.folder": PATH,
    "backup.keep": SHOWN,
    "backup.recipient": SHOWN,
    "backup.after": SECRET,
    "backup.history_hours": Rule(
        _when_lowered(_history_hours), effect="deletes history on all nodes"
    ),
    "monitor.precious": SHOWN,
    "monitor.backup_hours": SHOWN,
    "monitor.notify": SECRET,
    "monitor.heartbeat": SECRET,
    "monitor.port": SHOWN,
    "monitor.listen": SHOWN,
    "docker.subnet": SHOWN,
    "docker.system": SHOWN,
    "hosts.user": PERSONAL,
    "hosts.port": PERSONAL,
    "hosts.key": PERSONAL,
    "hosts.jump": PERSONAL,
    "hosts.password": PERSONAL,
    "hosts.passphrase": PERSONAL,
    "hosts.sudo_password": PERSONAL,
    "hosts.allow": SHOWN,
    "hosts.packages": SHOWN,
    "hosts.package_wait_s": SHOWN,
    "local.network": SHOWN,
    "vagrant.provider": SHOWN,
    "vagrant.system": SHOWN,
    "vagrant.box": PATH,
    "vagrant.box_checksum": SHOWN,
    "vagrant.box_version": SHOWN,
    "vagrant.network": SHOWN,
    "vagrant.bridge": PERSONAL,
    "vagrant.memory_mb": SHOWN,
    "vagrant.cpus": SHOWN,
    "adopted.redis_unit": SHOWN,
    "adopted.redis_config": SHOWN,
    "adopted.redis_log": SHOWN,
    "adopted.sentinel_units": SHOWN,
    "adopted.sentinel_configs": SHOWN,
    "adopted.sentinel_logs": SHOWN,
    "adopted.data": SHOWN,
    "adopted.programs": SHOWN,
    "adopted.account": SHOWN,
    "adopted.group": SHOWN,
    "adopted.redis_user": SHOWN,
    "adopted.sentinel_user": SHOWN,
    "adopted.kernel": SHOWN,
}


def rule(table: str, key: str) -> Rule:
    """Return the rule for a key."""
    return RULES.get(f"{table}.{key}", SECRET)


def tables_of(topology: Inventory) -> Tables:
    """Return the whole inventory as the nodes record it."""
    values = {name: topology.table(table.kind) for name, table in tables().items()}
    plain = {name: _as_json(type(value), value) for name, value in values.items()}
    plain["access"]["allow_from"].sort()
    plain["access"]["users"] = plain["access"]["users"] or values["access"].wants_users
    return redacted({NODES: _as_json(tuple[NodeSpec, ...], topology.nodes), **plain})


def _as_json(kind: Any, value: Any) -> Any:
    return TypeAdapter(kind).dump_python(value, mode="json")


def redacted(inventory: Tables) -> Tables:
    """Return an inventory without passwords, and without paths on the operator's machine."""
    return {
        name: [_redacted(name, node) for node in table] if name == NODES else _redacted(name, table)
        for name, table in inventory.items()
    }


def _redacted(name: str, table: Table) -> Table:
    return {
        key: record(value) for key, value in table.items() if (record := rule(name, key).record)
    }
