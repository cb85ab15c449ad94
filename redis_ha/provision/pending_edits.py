"""Edits of the inventory that the nodes do not have yet.

`up` and `provision` apply them. Other commands leave them pending, or list them first.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from operator import attrgetter
from typing import Any

from pydantic import ValidationError

from redis_ha.cluster.reading import config_file
from redis_ha.cluster.reading.config_file import MONITOR, SettingDiff
from redis_ha.concurrency import for_any, for_each
from redis_ha.errors import NotApplicable
from redis_ha.inventory import Inventory
from redis_ha.inventory.files import NODES
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log
from redis_ha.provision import files, records
from redis_ha.provision.access import users
from redis_ha.provision.current_master import master_in_files
from redis_ha.provision.records.diff import differences
from redis_ha.provision.records.files import ACCESS
from redis_ha.provision.records.keys import tables_of
from redis_ha.roles import redis, sentinel
from redis_ha.roles.role import Role

OF_CONNECTIONS = ("redis.port", "sentinel.master_name", "nodes.sentinels")
"""No command can reach the servers while one of these keys is pending."""
OF_GUARDS = ("backup.history_hours", "sentinel.handover")
Configs = Mapping[str, Mapping[str, str]]
"""The installed configuration of each server, by node and process."""


def left_pending(environment: Environment) -> Environment:
    """Return the environment with the settings of Redis and Sentinel that were applied last.

    A value that was changed on the servers is no edit, and keeps the inventory's value.

    Raises:
        NotApplicable: an edit changes how the servers are reached.
    """
    topology, configs = environment.topology, for_each(environment.server_nodes, installed_configs)
    if not (installed := _installed_values(topology, configs)):
        return environment
    if keys := [key for key in OF_CONNECTIONS if key in installed]:
        raise NotApplicable(
            f"the servers do not have the inventory's {quoted(keys)} yet; nothing was changed",
            fix=f"revert that in {topology.path}, or apply it with `{CMD} up`",
        )
    applied = records.read(environment).applied.restored(topology)
    for key, text in installed.items():
        topology = _reverted(topology, key, _former_values(topology, applied, key, text), configs)
    return environment.with_tables(topology.redis, topology.sentinel)


def of_servers(environment: Environment) -> list[str]:
    """Return the keys of `[redis]` and `[sentinel]` that differ from the files of the servers."""
    configs = for_each(environment.server_nodes, installed_configs)
    return [*_installed_values(environment.topology, configs)]


def describe(environment: Environment, roles: Sequence[Role]) -> str:
    """Return the keys that provisioning these roles would apply; empty if there are none."""
    keys = {*of_servers(environment), *_of_other_tables(environment, roles)}
    if environment.next_tls is not environment.tls.phase:
        keys.add("access.tls")
    if users.next_phase(environment) is not environment.phase:
        keys.add("access.users")
    return quoted(sorted(keys))


def announce(environment: Environment, roles: Sequence[Role], log: Log) -> None:
    """List what provisioning these roles will change, for a command that has another purpose."""
    if keys := describe(environment, roles):
        log(f"this also applies {keys} of the inventory")
    if paths := outdated_files(environment, roles):
        log(f"this also updates files that differ from their templates: {', '.join(paths)}")


def outdated_files(environment: Environment, roles: Sequence[Role]) -> list[str]:
    """Return the paths of the files that provisioning these roles would change on any node."""
    master = master_in_files(environment) or environment.topology.first_master.name
    by_node = for_any(
        environment.nodes.values(), lambda node: files.read_files(environment, node, master, roles)
    )
    return sorted({file.path for of_node in by_node.values() for file in of_node if file.differs})


def quoted(keys: Sequence[str]) -> str:
    """Return keys for a message."""
    return ", ".join(f"`{key}`" for key in keys)


def installed_configs(node: Node) -> dict[str, str]:
    """Return the files of a node's servers by process, except for those of a new package."""
    return {
        process: text
        for process, text in files.read_configs(node).items()
        if text and (config_file.MANAGED in text or node.servers.adopted)
    }


def _of_other_tables(environment: Environment, roles: Sequence[Role]) -> Iterator[str]:
    """Compare the inventory with the records. Only production servers keep those up to date."""
    if not isinstance(environment.provider, ExistingMachines):
        return
    tables = {NODES, ACCESS, *(role.name for role in roles if not role.is_clustered)}
    applied = records.read(environment).applied.inventory
    for change in differences(applied, tables_of(environment.topology)):
        if change.table in tables or change.subject in OF_GUARDS:
            yield change.subject if change.key else NODES


def _installed_values(topology: Inventory, configs: Configs) -> dict[str, str]:
    """Return each key that differs from a server's file, with the value in that file."""
    planned, values = files.planned_texts(topology), dict[str, str]()
    for node, texts in configs.items():
        for process, text in texts.items():
            table = redis.NAME if process == redis.NAME else sentinel.NAME
            keys = _keys_by_directive(topology, table, text)
            for difference in config_file.setting_differences(planned[node][process], text):
                if difference.key[:2] == MONITOR:
                    values.update(_of_monitor(difference, text))
                elif key := _key_of(difference, keys):
                    values[key] = " ".join(difference.current[-1]) if difference.current else ""
    return values


def _keys_by_directive(topology: Inventory, table: str, text: str) -> dict[str, str]:
    """Return the keys of a table, including the directives that only an installed file has."""
    of_access = ("user ", "masteruser", "sentinel sentinel-user", "sentinel auth-user")
    former = config_file.from_inventory(text).difference(config_file.TLS_DIRECTIVES)
    names = [name for name in former if not name.startswith(of_access)]
    keys = {
        config_file.NAMES.get(name, name): f"{table}.directives.{name}"
        for name in (*names, *getattr(topology, table).directives)
    }
    settings = redis.SETTINGS if table == redis.NAME else sentinel.SETTINGS
    # `port` also depends on TLS, so the ports are taken from other lines.
    own = {setting.directive: key for key, setting in settings.items() if key != "redis.port"}
    return own | keys | {"sentinel announce-port": "nodes.sentinels"}


def _key_of(difference: SettingDiff, keys: Mapping[str, str]) -> str | None:
    if difference.key[:2] in config_file.SOMETIMES and difference.current and difference.expected:
        return None  # the planned path of a script is not that of a local node
    key = keys.get(" ".join(difference.key[:2])) or keys.get(difference.key[0])
    is_damaged = key in OF_CONNECTIONS and not difference.current
    return None if is_damaged else key


def _of_monitor(difference: SettingDiff, text: str) -> Iterator[tuple[str, str]]:
    """Compare `sentinel monitor NAME ADDRESS PORT QUORUM`, except for the address."""
    if difference.expected and difference.current:
        keys = ("redis.port", "sentinel.quorum")
        values = zip(keys, difference.expected[-1][1:], difference.current[-1][1:], strict=False)
        yield from ((key, current) for key, expected, current in values if current != expected)
    elif difference.expected and (names := config_file.master_names(text)):
        yield "sentinel.master_name", names[0]


def _former_values(
    topology: Inventory, applied: Inventory | None, key: str, installed: str
) -> Iterator[Any]:
    """Yield what an edited key may have been. Outside production, only `up` records its value."""
    wanted = _value(topology, key)
    if applied and not key.endswith("_script"):  # the record may have only a digest of a path
        if (recorded := _value(applied, key)) == wanted:
            return
        yield recorded
    if ".directives." in key and not installed:
        yield None
    elif installed.isdecimal():
        yield int(installed) if isinstance(wanted, int) else installed


def _reverted(topology: Inventory, key: str, values: Iterable[Any], configs: Configs) -> Inventory:
    """Return the inventory with the first value that all files have; unchanged if there is none."""
    for value in values:
        with suppress(ValidationError):  # a server accepts more values than the inventory
            reverted = _with_value(topology, key, value)
            if key not in _installed_values(reverted, configs):
                return reverted
    return topology


def _value(topology: Inventory, key: str) -> Any:
    table, _, directive = key.partition(".directives.")
    value = attrgetter(table)(topology)
    return value.directives.get(directive) if directive else value


def _with_value(topology: Inventory, key: str, value: Any) -> Inventory:
    """Return the inventory with another value. None removes a directive."""
    name, field, *directive = key.split(".", 2)
    table = getattr(topology, name)
    if directive:
        directives = {**table.directives, directive[0]: value}
        value = {name: entry for name, entry in directives.items() if entry is not None}
    return topology.with_tables(replace(table, **{field: value}))
