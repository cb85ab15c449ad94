"""Save runtime configuration before a planned restart.

ACL users and settings may exist only in memory. CONFIG REWRITE saves them to a Redis's file,
SENTINEL FLUSHCONFIG to a Sentinel's, and ACL SAVE writes the users to an ACL file. A rewrite drops
lines that the server has not read yet, so these are restored. Data may exist only in memory too, if
an operator has turned the append-only file off. The same holds if that file is incomplete, or has
half a transaction. The gate calls `persist` before every planned stop.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass, field, replace
from functools import partial

import redis

from redis_ha.cluster.changing import data_files, gaps
from redis_ha.cluster.reading import acl, config_file
from redis_ha.cluster.reading.client import (
    Server,
    ignoring_refusal,
    is_refusal,
    send,
    server_connection,
    with_reconnects,
)
from redis_ha.cluster.reading.config_file import Key
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each, run_each
from redis_ha.errors import RedisHaError, ServerRefused, Unreachable, Unwritable
from redis_ha.nodes import Node, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log
from redis_ha.roles.process import Process
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.redis import guard_settings

SCRIPT = "provision/redis/put-back.sh"
PLACED = frozenset({"replicaof", "dir", "replica-priority"})
"""Settings that are not compared: Sentinel sets the master, the guard sets the priority, and a
folder may have several names."""
OF_UNIT = frozenset({"daemonize", "supervised", "masteruser"})
"""Settings that units override at every start."""
REWRITE_ERROR = "Rewriting config file: "
"""Comes before the system's error in the reply to CONFIG REWRITE."""
NOT_SAVED = "settings and users that exist only in memory were not saved"
ConfigDrift = Mapping[str, tuple[str, str]]
"""By setting: the value in the file, and the different one in memory."""


@dataclass(frozen=True)
class ConfigFile:
    """The configuration file of a server before a rewrite.

    Args:
        included: the text of the files that it includes.
    """

    text: str = field(repr=False)
    included: str = field(default="", repr=False)

    @property
    def settings(self) -> Mapping[Key, config_file.Values]:
        """Return all settings, starting with the included files."""
        return config_file.parse_config(f"{self.included}\n{self.text}")

    def without(self, users: Collection[str]) -> "ConfigFile":
        """Return it without the lines of these users."""
        return replace(self, text=acl.without_users(self.text, users))

    def without_settings(self, names: Collection[str]) -> "ConfigFile":
        """Return it without the lines of these settings."""
        keys = {(name,) for name in names}
        lines = self.text.splitlines(keepends=True)
        kept = (line for line in lines if keys.isdisjoint(config_file.parse_config(line)))
        return replace(self, text="".join(kept))

    def differing(self, settings: Mapping[str, str]) -> dict[str, tuple[str, str]]:
        """Return the settings whose value in memory differs from the file.

        Args:
            settings: the reply to CONFIG GET.
        """
        changed = [
            (key, values)
            for key, values in self.settings.items()
            if key[0] not in PLACED | OF_UNIT
            and config_file.read_values(settings, key) not in (None, " ".join(values[-1]))
        ]
        return {
            name: (value, settings[name])
            for name, value in config_file.as_config_set(changed).items()
        }


@dataclass(frozen=True)
class SavedSettings:
    """A node's file, and its differences from the memory of the server."""

    file: ConfigFile
    differing: ConfigDrift = field(repr=False)


def read_saved(environment: Environment, snapshot: Snapshot) -> dict[str, SavedSettings]:
    """Read the Redis configuration of each node and compare it with the running server."""
    states = {state.name: state for state in snapshot.nodes}

    def read(node: Node) -> SavedSettings:
        file, state = read_config_files(node, _config_path(node)), states[node.name]
        file = file.without_settings(guard_settings(environment.topology))
        if acl.has_deleted(state.info):
            file = file.without(acl.deleted_users(file.text.splitlines(), state.users))
        return SavedSettings(file, file.differing(state.settings))

    return for_each(environment.redis_nodes, read)


def unsaved_deletions(environment: Environment, snapshot: Snapshot) -> dict[str, frozenset[str]]:
    """Return by node the users that ACL DELUSER has deleted only in memory.

    The files still have them, and a restart after a crash restores them. Nodes on which commands
    cannot be run are left out.
    """
    users = {state.name: state.users for state in snapshot.nodes if acl.has_deleted(state.info)}

    def deleted(node: Node) -> frozenset[str]:
        file = read_config_files(node, _config_path(node))
        return acl.deleted_users(_user_lines(node, file), users[node.name])

    results = run_each([environment.nodes[name] for name in users], deleted)
    return {
        name: names for name, names in results.items() if names and isinstance(names, frozenset)
    }


def user_names(users: Collection[str]) -> str:
    """Return ACL users for a message."""
    return ", ".join(f"user {name}" for name in sorted(users))


def save_role(environment: Environment, saved: Mapping[str, SavedSettings]) -> None:
    """Save the role and priority of every Redis to its file, and no other change.

    CONFIG REWRITE saves every setting in memory, and Sentinels send it with each change of master.
    So settings that were changed at run time get the values of the file during the rewrite.

    Args:
        saved: the files from before the change of master.
    """

    def save(node: Node) -> None:
        settings = saved[node.name]
        rewrite = partial(rewrite_config, differing=settings.differing, node=node)
        with_reconnects(environment, node, rewrite)
        restore_unread_lines(node, _config_path(node), settings.file)

    # A file may have been deleted with its folder. `up` then writes a new one.
    for_each([node for node in environment.redis_nodes if saved[node.name].file.text], save)


def read_config_files(node: Node, path: str) -> ConfigFile:
    """Read the file of a server, and the files that it includes by an absolute path."""
    text = read_config_file(node, path)
    names = [" ".join(words) for words in config_file.parse_config(text).get(("include",), ())]
    paths = [name for name in names if name.startswith("/") and not {*"*?["} & {*name}]
    texts = node.read(*paths).values() if paths else ()
    return ConfigFile(text, "\n".join(filter(None, texts)))


def restore_unread_lines(node: Node, path: str, before: ConfigFile) -> str:
    """Restore the lines that a rewrite has dropped; return the text right after the rewrite.

    Args:
        before: the file before the rewrite.
    """
    after = read_config_file(node, path)
    restored = config_file.restore_lines(before.text, after, before.included, but=PLACED)
    if config_file.parse_config(restored) != config_file.parse_config(after):
        replace_config(node, path, restored)
    return after


def replace_config(node: Node, path: str, text: str) -> None:
    """Replace the file of a server; it keeps its owner and its mode."""
    with uploaded(node, SCRIPT, {"file": text.encode()}) as script:
        script.run("--file", path, "--from", f"{script.folder}/file")


def read_config_file(node: Node, path: str) -> str:
    """Return the text of a file, an empty one if the file does not exist."""
    return next(iter(node.read(path).values())) or ""


def _config_path(node: Node) -> str:
    return node.path(node.processes.named("redis").config)


def rewrite_config(client: redis.Redis, differing: ConfigDrift, node: Node) -> None:
    """Send CONFIG REWRITE to a Redis; these settings keep their values in the file.

    Raises:
        Unwritable: it cannot write its file.
        redis.RedisError: it does not answer, or refuses.
    """
    # Changing this one would stop the append-only file, or start a new one.
    differing = {name: values for name, values in differing.items() if name != "appendonly"}
    pipeline = client.pipeline(transaction=bool(differing))
    for name, (file_value, _) in differing.items():
        send(pipeline, "CONFIG", "SET", name, file_value)
    send(pipeline, "CONFIG", "REWRITE")
    for name, (_, memory_value) in differing.items():
        send(pipeline, "CONFIG", "SET", name, memory_value)
    # Settings that need a restart refuse CONFIG SET. The rewrite saves their value in memory.
    try:
        reply = pipeline.execute(raise_on_error=False)[len(differing)]
    except redis.OutOfMemoryError:
        # A full server refuses any transaction. `restore_unread_lines` corrects its file.
        rewrite_config(client, {}, node)
        return
    if not isinstance(reply, Exception):
        return
    if REWRITE_ERROR not in str(reply):
        raise reply
    if not data_files.has_lost_folder(client):  # otherwise `up` writes the file before its restart
        raise Unwritable(node.name, _config_path(node), str(reply))


@dataclass(frozen=True)
class ServerConfig:
    """The configuration of a running server.

    Args:
        path: its configuration file on the node.
        file: the text of that file, without deleted users.
        deleted: users that exist only in its configuration file or ACL file.
        users: the reply to ACL LIST.
        settings: the reply to CONFIG GET, empty for a Sentinel.
    """

    node: Node
    process: Process
    client: redis.Redis
    path: str
    file: ConfigFile
    deleted: frozenset[str]
    users: tuple[str, ...]
    settings: Mapping[str, str]

    @property
    def name(self) -> str:
        return f"{self.node.name}: {self.process.name}"


def persist(environment: Environment, target: Server, log: Log) -> list[str]:
    """Save the configuration that a server has only in memory.

    The value in the file wins over one that was set at run time. The log shows both.

    Returns the names of the saved users and settings, without values.

    Raises:
        NoAnswer: it does not answer.
        ServerRefused, Unwritable: it cannot save the configuration.
        CheckFailed: a Redis cannot write its data.
        RedisHaError: it has other users than its ACL file: saving would lose some.
    """
    node, server = target.node, None
    try:
        with server_connection(environment, target) as client:
            if target.role == REDIS:
                data_files.repair_if_damaged(client, node, log)
            server = _read_server(environment, target, client)
            save = _save_redis if server.settings else _save_sentinel
            if gaps.exist(node, server.settings, log):
                gaps.close(environment, node, log)
            saved = list(save(server, log))
    except (ServerRefused, Unreachable) as error:
        if server or not is_refusal(error):
            raise
        log(f"{error}; {NOT_SAVED}")  # it refuses this tool, and a restart may repair that
        return []
    if saved:
        log(f"{server.name}: saved {', '.join(saved)}, which existed only in memory")
    return saved


def rewrite_only(environment: Environment, server: Server) -> None:
    """Save the settings of a Redis with the one command that the Sentinels' user has for that.

    Raises:
        NoAnswer, ServerRefused, Unwritable: as for `persist`.
    """
    if server.role == REDIS:  # a Sentinel saves its settings by itself
        with server_connection(environment, server) as client:
            rewrite_config(client, {}, server.node)


def data_only(environment: Environment, server: Server, log: Log) -> None:
    """Repair the append-only files of a Redis, and leave its configuration as it is.

    Raises:
        NoAnswer, CheckFailed: as for `persist`.
    """
    if server.role == REDIS:
        with ignoring_refusal(), server_connection(environment, server) as client:
            data_files.repair_if_damaged(client, server.node, log)


def _read_server(environment: Environment, target: Server, client: redis.Redis) -> ServerConfig:
    node, process = target.node, target.process
    users = tuple(str(line) for line in send(client, "ACL", "LIST"))
    reply = client.config_get("*") if process.role == REDIS else {}
    path = node.path(process.config)
    file = read_config_files(node, path).without_settings(guard_settings(environment.topology))
    deleted: frozenset[str] = frozenset()
    if not reply or acl.has_deleted(client.info("commandstats")):
        deleted = acl.deleted_users(_user_lines(node, file), users)
    return ServerConfig(
        node=node,
        process=process,
        client=client,
        path=path,
        file=file.without(deleted),
        deleted=deleted,
        users=users,
        settings={str(name): str(value) for name, value in reply.items()},
    )


def _user_lines(node: Node, file: ConfigFile) -> list[str]:
    """Return the lines of the ACL file, or of the configuration file if there is no ACL file."""
    path = acl.acl_file(file.text)
    return (read_config_file(node, path) if path else file.text).splitlines()


def _report_deleted(server: ServerConfig, log: Log) -> None:
    if server.deleted:
        names = user_names(server.deleted)
        log(f"{server.name}: removed {names} from its file after a deletion at run time")


def _save_redis(server: ServerConfig, log: Log) -> Iterator[str]:
    if config_file.MANAGED not in server.file.text and not server.process.adopted:
        return  # the file of a distribution, which is replaced as a whole
    server = _with_append_only(server, log)
    acl_path = config_file.parse_config(server.file.text).get(("aclfile",), (("",),))[-1]
    if " ".join(acl_path) != server.settings.get("aclfile", ""):
        _require_users(server)
        return
    yield from _save_users(server)
    differing = server.file.differing(server.settings)
    rewrite_config(server.client, differing, server.node)
    yield from _added_names(server)
    _report_deleted(server, log)
    if changes := "; ".join(_runtime_changes(differing)):
        log(f"{server.name}: {changes}, to match its file")


def _with_append_only(server: ServerConfig, log: Log) -> ServerConfig:
    """Turn the append-only file on again if the server needs it for its next start."""
    key = (data_files.APPEND_ONLY,)
    is_needed = not server.process.adopted or server.file.settings.get(key, ((),))[-1] == ("yes",)
    if not is_needed or server.settings.get(key[0]) != "no":
        return server
    data_files.restore_append_only(server.client, server.node, log)
    lines = server.file.text.splitlines(keepends=True)
    text = "".join(line for line in lines if config_file.parse_config(line) != {key: (("no",),)})
    file = replace(server.file, text=text)
    return replace(server, file=file, settings={**server.settings, key[0]: "yes"})


def _runtime_changes(differing: ConfigDrift) -> Iterator[str]:
    for name, (file_value, memory_value) in sorted(differing.items()):
        if config_file.SECRET.search(name):
            yield f"{name} was set at run time and will change"
        else:
            old, new = memory_value or "(empty)", file_value or "(empty)"
            yield f"{name} will change from {old} to {new}"


def _save_sentinel(server: ServerConfig, log: Log) -> Iterator[str]:
    """Save the users of a Sentinel, which saves its other settings by itself."""
    yield from _save_users(server)
    has_changed = server.deleted or acl.rewrite_users(server.file.text, server.users)
    if not acl.acl_file(server.file.text) and has_changed:
        try:
            send(server.client, "SENTINEL", "FLUSHCONFIG")
        except redis.ResponseError:
            if server.file.text:
                raise
            # Its sandbox admits it to a new folder only after a restart.
            log(f"{server.name} cannot replace its deleted file; {NOT_SAVED}")
        yield from _added_names(server)
    _report_deleted(server, log)


def _save_users(server: ServerConfig) -> Iterator[str]:
    """Save new and changed users to the server's ACL file, if it has one."""
    if not (path := acl.acl_file(server.file.text)):
        return
    lines = read_config_file(server.node, path).splitlines()
    changed = acl.acl_drift(lines, server.users)
    if not changed and not server.deleted:
        return
    if acl.parse_users(lines).keys() - acl.parse_users(server.users).keys() - server.deleted:
        raise RedisHaError(
            f"{path} and {server.process.name} have different users: run `ACL LOAD` on that "
            "server to keep the file's users, or `ACL SAVE` to keep the ones in memory",
            node=server.node.name,
        )
    send(server.client, "ACL", "SAVE")
    yield from changed


def _added_names(server: ServerConfig) -> Iterator[str]:
    """Restore the lines that a rewrite has dropped; yield the names that it has added."""
    after = restore_unread_lines(server.node, server.path, server.file)
    yield from acl.rewrite_users(server.file.text, after.splitlines())
    settings = config_file.parse_config(after)
    new = settings.keys() - server.file.settings.keys()
    yield from sorted({key[0] for key in new if not _is_automatic(key, settings[key])})


def _is_automatic(key: Key, values: config_file.Values) -> bool:
    """Return True for a setting that every rewrite adds, or a user, which is listed separately."""
    return (
        key in config_file.WRITTEN | config_file.SOMETIMES
        or key[:2] in config_file.LEARNED
        or (key[:1] == config_file.LIMITS and values[-1] == config_file.LIMIT_DEFAULTS.get(key[1]))
        or key[0] in (config_file.USER, data_files.APPEND_ONLY, *PLACED)
    )


def _require_users(server: ServerConfig) -> None:
    """Check that a server with a changed `aclfile` loses no user by a restart.

    Raises:
        RedisHaError: a user is missing from the new file.
    """
    users = acl.parse_users(_user_lines(server.node, server.file))
    if lost := acl.parse_users(server.users).keys() - users.keys() - {"default"}:
        path = acl.acl_file(server.file.text)
        raise RedisHaError(
            f"{server.process.name} would lose {', '.join(sorted(lost))}: "
            f"`aclfile` was changed in {server.path}, and {path or 'it'} does not have them",
            node=server.node.name,
        )
