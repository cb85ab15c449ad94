"""Settings and ACL users that redis-ha does not render, and that a new file keeps."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from redis_ha.cluster.reading import acl, config_file
from redis_ha.cluster.reading.config_file import Key
from redis_ha.cluster.state import Snapshot
from redis_ha.nodes import Node
from redis_ha.provision.files import NodeFile

UserSource = Mapping[str, tuple[str, ...]]
"""The ACL users of a node's running servers, by process."""


def unmanaged_users(snapshot: Snapshot, node: Node) -> UserSource:
    """Return the ACL users of every running server of a node."""
    users = {server.port: server.users for server in snapshot.nodes if server.name == node.name}
    users |= {
        server.port: server.users for server in snapshot.sentinels if server.node == node.name
    }
    return {process.name: users.get(process.port or 0, ()) for process in node.servers}


def unmanaged_names(file: NodeFile, running: UserSource) -> Iterator[str]:
    """Yield the names of a server's unmanaged settings, without revealing secrets."""
    if file.is_adopted:
        yield "all other lines of this adopted file"
        return
    keys = [config_file.read_line(line) for line in file.unmanaged]
    masters = {key[2] for key in keys if key and key[:2] == config_file.MONITOR}
    for master in sorted(masters):
        names = {key[1] for key in keys if key and key[0] == "sentinel" and key[2:] == (master,)}
        yield f"sentinel master {master} ({', '.join(sorted(names))})"
    for line, key in zip(file.unmanaged, keys, strict=True):
        if key and not (key[0] == "sentinel" and masters & {*key[2:]}):
            yield _display_name(line, key)
    for line in memory_users(file, running):
        key = config_file.read_line(line)
        if key not in keys:
            name = " ".join(key or ())
            yield f"{name} (only at run time; the next change or restart saves it)"


def _display_name(line: str, key: Key) -> str:
    if key[0] == "loadmodule":
        return " ".join(line.split()[:2])
    return " ".join(key) if config_file.SECRET.search(" ".join(key)) else line


def memory_users(file: NodeFile, running: UserSource) -> tuple[str, ...]:
    """Return the unmanaged users of the running server; none if it has an ACL file."""
    process = file.target.process
    if process is None or not file.target.file.is_rewritten or acl.acl_file(file.current or ""):
        return ()
    users = "\n".join([config_file.MANAGED, *running.get(process.name, ())])
    return config_file.config_lines(file.text, users)


def keep_unmanaged(
    before: Iterable[NodeFile], after: Iterable[NodeFile], *, has_deleted: bool = False
) -> list[NodeFile]:
    """Return the reread files, with the unmanaged lines that they had before.

    A server that rewrites its file drops lines that were added after its start.

    Args:
        has_deleted: the server may have deleted users. A user that is missing from its rewritten
            file stays deleted.
    """
    unmanaged = {file.path: file.unmanaged for file in before}
    files = []
    for file in after:
        rendered = config_file.parse_config(file.text) if file.target.file.is_rewritten else {}
        lines = tuple(
            line
            for line in unmanaged.get(file.path, ())
            if config_file.read_line(line) not in rendered
        )
        if has_deleted:
            deleted = acl.deleted_users(lines, (file.current or "").splitlines())
            lines = tuple(acl.without_users("\n".join(lines), deleted).splitlines())
        files.append(replace(file, preserved=lines))
    return files
