"""Settings of running servers that differ from their rendered files."""

import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass
from functools import partial

from redis_ha.cluster.changing import persist
from redis_ha.cluster.reading import config_file
from redis_ha.cluster.reading.config_file import Key, SettingDiff, Values
from redis_ha.cluster.state import Snapshot
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision import files as provision_files
from redis_ha.provision.unmanaged import unmanaged_users

QUORUM = ("sentinel", "quorum")


@dataclass(frozen=True)
class RuntimeDrift:
    """A setting of a running server that differs from its rendered file."""

    node: str
    process: str
    difference: SettingDiff

    @property
    def name(self) -> str:
        """Return the name of the setting, without the master name."""
        key = self.difference.key
        return key[1] if key[0] == "sentinel" else key[0]


def read_drift(environment: Environment, snapshot: Snapshot) -> list[RuntimeDrift]:
    """Return the settings of running servers that differ from the rendered files."""
    return [
        drift
        for node in environment.nodes.values()
        for drift in _node_drift(environment, snapshot, node)
    ]


def with_runtime_settings(
    texts: Mapping[str, Mapping[str, str]], drifts: Iterable[RuntimeDrift]
) -> dict[str, dict[str, str]]:
    """Return configuration files with the settings of the running servers.

    Args:
        texts: the files by node and process.
    """
    merged = {node: dict(files) for node, files in texts.items()}
    for drift in drifts:
        files = merged[drift.node]
        files[drift.process] += f"{_directive(drift.difference, files[drift.process])}\n"
    return merged


def _directive(difference: SettingDiff, text: str) -> str:
    key, values = difference.key, difference.current or ((),)
    words = [word for value in values[-1] for word in value.split() or [""]]
    if key[:2] == QUORUM:  # the last word of `sentinel monitor`
        monitor = (*config_file.MONITOR, *key[2:])
        return shlex.join([*monitor, *config_file.parse_config(text)[monitor][-1][:2], *words])
    return shlex.join([*key, *words])


def redis_drift(text: str, settings: Mapping[str, str]) -> Iterator[SettingDiff]:
    """Yield the settings of a running Redis that differ from its configuration file.

    Args:
        text: the configuration file.
        settings: the reply to CONFIG GET; directives that are not in it are not compared.
    """
    for key, values in config_file.parse_config(text).items():
        running = config_file.read_values(settings, key)
        if key[0] not in persist.PLACED and running is not None:
            yield from _compare(key, values, running)


def sentinel_drift(text: str, running: Mapping[str, str]) -> Iterator[SettingDiff]:
    """Yield the settings of a running Sentinel that differ from its configuration file.

    Args:
        running: the replies to SENTINEL MASTER and SENTINEL CONFIG GET, which omit some settings.
    """
    for key, values in config_file.parse_config(text).items():
        if key[:2] == config_file.MONITOR:
            yield from _compare((*QUORUM, *key[2:]), (values[-1][2:],), running.get("quorum", ""))
        elif key[0] == "sentinel" and key[1] in running:
            yield from _compare(key, values, running[key[1]])


def user_drift(text: str, lines: Iterable[str]) -> Iterator[SettingDiff]:
    """Yield the ACL users of a running server that differ from its configuration file.

    Args:
        lines: the reply to ACL LIST.
    """
    running = {key[1]: values for key, values in config_file.parse_config("\n".join(lines)).items()}
    for key, values in config_file.parse_config(text).items():
        if key[0] == config_file.USER:
            current = running.get(key[1])
            rules = config_file.user_rules(current[-1]) if current else None
            if rules != config_file.user_rules(values[-1]):
                yield SettingDiff(key, values, current)


def _compare(key: Key, values: Values, running: str) -> Iterator[SettingDiff]:
    if " ".join(values[-1]) != running:
        yield SettingDiff(key, values, ((running,),))


def _node_drift(environment: Environment, snapshot: Snapshot, node: Node) -> Iterator[RuntimeDrift]:
    comparisons: dict[str, Callable[[str], Iterator[SettingDiff]]] = {}
    for server in snapshot.nodes:
        if server.name == node.name and server.settings:
            comparisons["redis"] = partial(redis_drift, settings=server.settings)
    for sentinel in snapshot.sentinels:
        if sentinel.node == node.name and sentinel.running:
            name = next(process.name for process in node.servers if process.port == sentinel.port)
            comparisons[name] = partial(sentinel_drift, running=sentinel.running)
    if not comparisons:
        return
    master = environment.topology.first_master.name  # `replicaof` is not compared
    context = provision_files.context_for(environment, node, master)
    versions = {server.name: snapshot.version_at(node.name, server.port) for server in node.servers}
    texts = {
        version: provision_files.server_configs(context.for_version(version))
        for version in {versions[process] for process in comparisons}
    }
    users = unmanaged_users(snapshot, node)
    for process, compare in comparisons.items():
        text = texts[versions[process]][process]
        for difference in [*compare(text), *user_drift(text, users[process])]:
            yield RuntimeDrift(node.name, process, difference)
