"""Change settings of running servers without a restart, and save them in their files.

To learn whether Redis can change a setting live, it is set to its current value: CONFIG SET fails
for settings that need a restart. All new values are then sent in one atomic command, and saved with
CONFIG REWRITE, so that file and server match the rendered text. No client is disconnected.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import partial

import redis

from redis_ha.cluster.changing import data_files, persist
from redis_ha.cluster.changing.data_files import APPEND_ONLY
from redis_ha.cluster.judging.health import denials
from redis_ha.cluster.reading import acl, config_file
from redis_ha.cluster.reading.client import redis_client, send, sentinel_connection
from redis_ha.cluster.reading.config_file import Key, SettingDiff
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.nodes import Node
from redis_ha.places import CMD
from redis_ha.provision import buffers, rollout, runtime_drift, unmanaged
from redis_ha.provision import files as provision_files
from redis_ha.provision.files import NodeFile
from redis_ha.provision.runtime_drift import QUORUM
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.users import DEFAULT

STEP = "settings"
RIGHTS_STEP = "rights"
ADDRESS_SETTINGS = frozenset({"bind", "port"})
"""Other servers connect through these, so changing them takes a restart."""
SCRIPTS = frozenset({"notification-script", "client-reconfig-script"})
"""Every Sentinel is configured to refuse a change of these (`deny-scripts-reconfig`)."""
LIMITS = frozenset(
    {
        *("maxmemory", "maxmemory-policy", "maxclients", "stop-writes-on-bgsave-error"),
        *("min-replicas-to-write", "min-replicas-max-lag", "save"),
    }
)
"""The settings that can make a server refuse its clients."""
LiveFiles = dict[str, list[NodeFile]]
"""The files of the selected roles, by node."""


@dataclass(frozen=True)
class LiveChange:
    """The new settings of one running Redis.

    Args:
        file: its configuration file.
        values: the settings to change, by name; empty if only the file is outdated.
        restarts: other changes will need a restart.
    """

    node: Node
    file: NodeFile
    values: Mapping[str, str]
    restarts: bool = False


def _describe(settings: Collection[str], *, is_check: bool) -> str:
    """Describe a change that needs no restart. Without settings, only the file is outdated."""
    names = ", ".join(settings)
    if is_check:
        return f"would {f'set {names} live' if names else 'rewrite the file'}, without a restart"
    return f"{f'{names} set live' if names else 'the file is rewritten'}; nothing restarts"


def restore_default_user(
    run: ScriptRun, snapshot: Snapshot, files: LiveFiles, master: str
) -> LiveFiles:
    """Give `default` all rights again, if the Sentinels log in as that user and are denied one.

    Returns:
        The files after the change.
    """
    if run.environment.accounts.has_users:
        return files
    names = {
        server.name
        for server in snapshot.nodes
        if any(
            denial.user == DEFAULT and not denial.is_unknown for denial in denials(server, snapshot)
        )
    }

    def restore(node: Node) -> None:
        with redis_client(run.environment, node) as client:
            send(client, "ACL", "SETUSER", DEFAULT, *config_file.ALL_RIGHTS)
            send(client, "CONFIG", "REWRITE")

    nodes = [node for node in run.nodes if node.name in names]
    for_each(nodes, lambda node: run.step(node, RIGHTS_STEP, lambda: restore(node)))
    if run.is_check:
        return files
    return files | for_each(
        nodes, lambda node: provision_files.read_files(run.environment, node, master, run.roles)
    )


def apply_live_changes(
    run: ScriptRun, snapshot: Snapshot, files: LiveFiles, master: str
) -> LiveFiles:
    """Change the settings of running Redis servers, replicas first; return the new files.

    With `--check` nothing is changed, and the files are returned as they would be.

    Raises:
        RedisHaError: a server rejects a value; its settings and its file are unchanged.
    """
    settings = _settings(snapshot)
    _switch_persistence(run, settings, files, master)
    results = for_each(
        [node for node in run.nodes if settings.get(node.name)],
        lambda node: _live_change(run, node, files[node.name], settings[node.name]),
    )
    changes = [change for change in results.values() if change]
    restarting = {name: files[name] for name, change in results.items() if not change}
    _apply(run, [*changes, *_new_limits(run, snapshot, restarting)], master)
    rewritten = {(change.node.name, change.file.path) for change in changes}
    deleting = {server.name for server in snapshot.nodes if acl.has_deleted(server.info)}
    return preview(run, files, rewritten, master, deleting)


def end_refusals(run: ScriptRun, snapshot: Snapshot, files: LiveFiles) -> None:
    """Apply only the `LIMITS`, and only if a server refuses its clients."""
    _apply(run, _new_limits(run, snapshot, files), snapshot.master)


def _new_limits(run: ScriptRun, snapshot: Snapshot, files: LiveFiles) -> Iterator[LiveChange]:
    """Yield the changes that cannot wait for a restart: a refusal would prevent its switchover."""
    if not any(server.stays_refused for server in snapshot.nodes):
        return
    for server in snapshot.nodes:
        for file in (file for file in files.get(server.name, ()) if file.is_config_of(server.port)):
            drift = runtime_drift.redis_drift(file.text, server.settings)
            limits = [(diff.key, diff.expected or ()) for diff in drift if diff.key[0] in LIMITS]
            if values := config_file.as_config_set(limits):
                yield LiveChange(run.environment.node(server.name), file, values, restarts=True)


def _apply(run: ScriptRun, changes: Iterable[LiveChange], master: str | None) -> None:
    for change in sorted(changes, key=lambda change: change.node.name == master):
        action = _describe(change.values, is_check=run.is_check)
        if change.restarts:
            action = f"gets the new {', '.join(change.values)} before its restart"
        run.log(f"{change.node.name}: {action}")
        run.step(change.node, STEP, partial(_config_set, run, change))


def _settings(snapshot: Snapshot) -> dict[str, Mapping[str, str]]:
    """Return the settings of each Redis that reports them, even if it refuses writes."""
    return {server.name: server.settings for server in snapshot.nodes if server.settings}


def check_persistence(snapshot: Snapshot, files: LiveFiles, *, stops_all: bool) -> None:
    """Check that adopted servers are running if `appendonly` changes.

    Args:
        stops_all: all servers stop before the change.

    Raises:
        NotApplicable: one of them is not running.
    """
    settings = {} if stops_all else _settings(snapshot)
    if silent := [name for name in _new_persistence(settings, files) if not settings.get(name)]:
        raise NotApplicable(
            f"{', '.join(silent)}: Redis does not answer, and would start without its data after a "
            f"change of `{APPEND_ONLY}`: first run `{CMD} up` with the old value"
        )


def _new_persistence(settings: Mapping[str, Mapping[str, str]], files: LiveFiles) -> list[str]:
    """Return the adopted nodes whose `appendonly` changes."""
    return [
        name
        for name in files
        for file in files[name]
        if file.is_adopted and _changes_persistence(file, settings.get(name, {}))
    ]


def _switch_persistence(
    run: ScriptRun, settings: Mapping[str, Mapping[str, str]], files: LiveFiles, master: str
) -> None:
    """Make adopted servers write the data files that they will load once `appendonly` changes.

    If only its configuration file changed, a Redis would start without its data.

    Raises:
        CheckFailed: a Redis cannot write the file.
    """
    wanted = "yes" if run.environment.topology.redis.is_append_only else "no"
    names = sorted(_new_persistence(settings, files), key=lambda name: name == master)
    rollout.announce_history_gap(run, names)
    for node in map(run.environment.node, names):
        run.log(f"{node.name}: Redis writes all data to its disk for `{APPEND_ONLY} {wanted}`")
        run.step(node, APPEND_ONLY, partial(_write_data, run, node))


def _changes_persistence(file: NodeFile, settings: Mapping[str, str]) -> bool:
    outdated = config_file.setting_differences(file.text, file.current or "")
    drift = runtime_drift.redis_drift(file.text, settings)
    return (APPEND_ONLY,) in (diff.key for diff in (*outdated, *drift))


def _write_data(run: ScriptRun, node: Node) -> None:
    with redis_client(run.environment, node) as client:
        if run.environment.topology.redis.is_append_only:
            data_files.begin_append_only(client, node)
        else:
            data_files.write(client, node, data_files.SNAPSHOT)


def _live_change(
    run: ScriptRun, node: Node, files: Sequence[NodeFile], settings: Mapping[str, str]
) -> LiveChange | None:
    """Return the new settings of a Redis, or None if there are none or it needs a restart."""
    file = next(
        (
            file
            for file in files
            if file.target.file.is_rewritten
            and file.target.process
            and file.target.process.role == REDIS
        ),
        None,
    )
    if file is None or file.current is None:
        return None
    drift = runtime_drift.redis_drift(file.text, settings)
    outdated = config_file.differences_beside_users(file.text, file.current)
    drift = (diff for diff in drift if not _is_tuned(run, diff, file))
    values = config_file.as_config_set([(diff.key, diff.expected or ()) for diff in drift])
    if not values and not outdated:
        return None
    fixed = {diff.key[0] for diff in outdated if not _is_saved_by_rewrite(diff, settings)}
    fixed |= ADDRESS_SETTINGS & values.keys() or _refused_changes(
        run, node, settings, values.keys() - fixed
    )
    if fixed:
        others = {*values, *(diff.key[0] for diff in outdated)} - fixed
        also = f", which also changes {', '.join(sorted(others))}" if others else ""
        verb = "needs" if len(fixed) == 1 else "need"
        run.log(f"{node.name}: {', '.join(sorted(fixed))} {verb} a restart{also}")
        return None
    return LiveChange(node, file, values)


def _is_tuned(run: ScriptRun, drift: SettingDiff, file: NodeFile) -> bool:
    """Return True if an operator has replaced our default for the replicas' limit at run time."""
    if drift.key != buffers.LIMIT or buffers.chosen_limit(run.environment.topology.redis):
        return False
    saved = config_file.parse_config(file.current or "").get(buffers.LIMIT, ())
    return all(drift.current != ((" ".join(limit),),) for limit in (*saved, buffers.DEFAULT_LIMIT))


def _is_saved_by_rewrite(diff: SettingDiff, settings: Mapping[str, str]) -> bool:
    """Return True if CONFIG REWRITE corrects this setting in the file."""
    name = diff.key[0]
    return diff.expected is not None and name in settings and name not in persist.PLACED


def _refused_changes(
    run: ScriptRun, node: Node, settings: Mapping[str, str], names: Collection[str]
) -> set[str]:
    """Return the settings that a Redis cannot change while it runs.

    Each one is tested by setting it to its current value. Two are skipped: for `requirepass` that
    would remove all other passwords, and `appendonly` may have changed since it was read.
    """
    refused = set()
    with redis_client(run.environment, node) as client:
        for name in {*names} - {"requirepass", APPEND_ONLY}:
            try:
                send(client, "CONFIG", "SET", name, settings[name])
            except redis.ResponseError:
                refused.add(name)
    return refused


def _config_set(run: ScriptRun, change: LiveChange) -> None:
    args = [arg for pair in change.values.items() for arg in pair]
    with (
        change.node.journaled("provision", STEP),
        redis_client(run.environment, change.node) as client,
    ):
        if args:
            try:
                send(client, "CONFIG", "SET", *args)
            except redis.ResponseError as error:
                reason = run.environment.secrets.masked(str(error))
                raise RedisHaError(
                    f"refuses {', '.join(change.values)}: {reason}", server=change.node.name
                ) from None
        persist.rewrite_config(client, {}, change.node)
    # The owner of an adopted server may have added lines for the next start.
    if change.file.is_adopted:
        file = change.file
        wanted = persist.ConfigFile(file.current or "" if change.restarts else file.new_text)
        persist.restore_unread_lines(change.node, change.file.path, wanted)


def preview(
    run: ScriptRun,
    files: LiveFiles,
    rewritten: Collection[tuple[str, str]],
    master: str,
    deleting: Collection[str],
) -> LiveFiles:
    """Return all files after the servers have rewritten theirs; in a check, as they would be.

    Args:
        rewritten: node and path of the rewritten files.
        deleting: nodes on which a server may have deleted users.
    """
    names = {name for name, _ in rewritten}
    if run.is_check:
        return files | {
            name: [
                replace(file, text=file.current or "", preserved=())
                if (name, file.path) in rewritten
                else file
                for file in files[name]
            ]
            for name in names
        }
    return files | for_each(
        [node for node in run.nodes if node.name in names],
        lambda node: unmanaged.keep_unmanaged(
            files[node.name],
            provision_files.read_files(run.environment, node, master, run.roles),
            has_deleted=node.name in deleting,
        ),
    )


@dataclass(frozen=True)
class LiveSentinelChange:
    """The new settings of one running Sentinel.

    Args:
        file: its configuration file.
        commands: the command for each setting, by name; empty if only the file is outdated.
    """

    node: Node
    port: int
    file: NodeFile
    commands: Mapping[str, tuple[str, ...]]


def apply_sentinel_changes(
    run: ScriptRun, snapshot: Snapshot, files: LiveFiles, master: str
) -> LiveFiles:
    """Change the settings of running Sentinels one at a time, and return the new files."""
    changes = list(_sentinel_changes(run, snapshot, files))
    for change in changes:
        action = _describe(change.commands, is_check=run.is_check)
        run.log(f"{change.node.name}: Sentinel {change.port}: {action}")
        run.step(change.node, STEP, partial(_sentinel_set, run, change))
    rewritten = {(change.node.name, change.file.path) for change in changes}
    return preview(run, files, rewritten, master, {name for name, _ in rewritten})


def _sentinel_changes(
    run: ScriptRun, snapshot: Snapshot, files: LiveFiles
) -> Iterator[LiveSentinelChange]:
    nodes = {node.name: node for node in run.nodes}
    for sentinel in snapshot.sentinels:
        if sentinel.node not in nodes or sentinel.error or not sentinel.running:
            continue
        for file in files[sentinel.node]:
            if not file.is_config_of(sentinel.port):
                continue
            if (commands := sentinel_values(file, sentinel.running)) is not None:
                yield LiveSentinelChange(nodes[sentinel.node], sentinel.port, file, commands)


def sentinel_values(
    file: NodeFile, running: Mapping[str, str]
) -> dict[str, tuple[str, ...]] | None:
    """Return the commands for a Sentinel, or None if nothing changes or it needs a restart.

    Args:
        running: its current settings.
    """
    outdated = config_file.differences_beside_users(file.text, file.current or "")
    changes = {diff.key: diff for diff in runtime_drift.sentinel_drift(file.text, running)}
    if file.current is None or not (outdated or changes):
        return None
    for diff in outdated:
        key = _live_key(diff, running)
        if key is None:
            return None
        wanted = diff.expected
        if wanted and diff.key[:2] == config_file.MONITOR:
            wanted = (wanted[-1][2:],)
        changes.setdefault(key, SettingDiff(key, wanted, diff.current))
    return {key[1]: _set_command(diff) for key, diff in changes.items()}


def _live_key(diff: SettingDiff, running: Mapping[str, str]) -> Key | None:
    """Return the key under which a running Sentinel can change a setting, or None."""
    key, wanted, current = diff.key, diff.expected, diff.current
    if key[0] != "sentinel" or wanted is None:
        return None
    if key[:2] == config_file.MONITOR:
        is_new_address = not current or current[-1][:2] != wanted[-1][:2]
        return None if is_new_address else (*QUORUM, *key[2:])
    if key[1] in SCRIPTS or (not key[2:] and key[1] not in running):
        return None
    return key


def _set_command(diff: SettingDiff) -> tuple[str, ...]:
    _, name, *master = diff.key
    value = " ".join(diff.expected[-1]) if diff.expected else ""
    return ("SET", *master, name, value) if master else ("CONFIG", "SET", name, value)


def _sentinel_set(run: ScriptRun, change: LiveSentinelChange) -> None:
    name = f"Sentinel {change.node.name}:{change.port}"
    with (
        change.node.journaled("provision", STEP),
        sentinel_connection(run.environment, change.node, change.port) as client,
    ):
        for setting, command in change.commands.items():
            try:
                send(client, "SENTINEL", *command)
            except redis.ResponseError:
                run.log(f"{name} cannot change {setting} while it is running, so it will restart")
        send(client, "SENTINEL", "FLUSHCONFIG")
