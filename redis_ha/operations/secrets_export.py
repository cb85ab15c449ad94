"""Hand an environment to a colleague: its passwords, keys and known hosts, in an encrypted file."""

import json
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from typing import Any

from pydantic import TypeAdapter

from redis_ha import encryption, input_files, journal, migrations, secrets, state
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.nodes import identity
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import HOSTS, Ssh

LOCAL_ONLY = frozenset({state.LOCK, journal.FOLDER, "compose.json"})
"""Files and folders that are of no use on another machine."""
Files = dict[str, str]
_FILES = TypeAdapter(Files)


def export(environment: Environment, target: Path, recipient: str) -> list[str]:
    """Save the state of an environment for the owner of a public key; return the file names.

    Raises:
        NotApplicable: its nodes are processes on this machine.
        RedisHaError: the file exists, or cannot be written.
    """
    if environment.choice.name == "local":
        raise NotApplicable("local nodes are on this machine only: a colleague cannot use them")
    if target.exists():
        raise RedisHaError(f"{target} exists: choose another name")
    files = dict(_read(environment.folder))
    if secrets.FILE not in files:
        raise NotApplicable(
            f"{environment.topology.name} has no passwords yet; run `{CMD} up` first"
        )
    if environment.choice.name == HOSTS:
        files["known_hosts"] = _known_hosts(environment)
    record = {
        "inventory": environment.topology.name,
        "provider": environment.choice.name,
        "files": files,
    }
    with tempfile.TemporaryDirectory(prefix="redis-ha-") as folder:
        plain = Path(folder, "state.json")
        state.write_private(plain, json.dumps(migrations.EXPORT.numbered(record)))
        state.prepare_secret(target)
        encryption.encrypt(plain, target, recipient)
    return sorted(files)


def take_over(environment: Environment, source: Path, key: encryption.Key) -> list[str]:
    """Install the state of an environment from a file; return the file names.

    Raises:
        RedisHaError: the file is outdated, belongs to another environment, or cannot be read;
            nothing was changed.
    """
    with tempfile.TemporaryDirectory(prefix="redis-ha-") as folder:
        plain = Path(folder, "state.json")
        input_files.read_bytes(source, input_files.EXPORT)  # enforces the size limit
        encryption.decrypt(source, plain, key)
        record = _parse(source, plain.read_text(encoding="utf-8"))
    names = environment.topology.name, environment.choice.name
    if (record["inventory"], record["provider"]) != names:
        raise RedisHaError(
            f"{source} belongs to the inventory {record['inventory']} with the provider "
            f"{record['provider']}: name them with `--inventory` and `--provider`"
        )
    files: Files = record["files"]
    if (instance := files.get(state.INSTANCE, "")) != environment.topology.instance:
        raise identity.changed_instance(environment.topology, instance)
    _require_not_older(source, environment.folder, files)
    _replace(environment.folder, files)
    state.remember(*names)
    return sorted(files)


def _known_hosts(environment: Environment) -> str:
    """Return the host keys of all machines. Most operators keep them in their own `known_hosts`."""
    from redis_ha.providers.ssh_host_keys import known_hosts_of  # Paramiko is slow to import

    logins = (host.access for host in environment.provider.hosts())
    return known_hosts_of(login for login in logins if isinstance(login, Ssh))


def _replace(folder: Path, files: Files) -> None:
    """Write the files of an export, and the identity last: it vouches for all others."""
    (folder / identity.FILE).unlink(missing_ok=True)
    for name in identity.SHARED:
        if name not in files and (folder / name).exists():  # it may be the only key of a CA
            (folder / name).rename(folder / f"{name}.replaced-{time.strftime('%Y-%m-%d-%H%M%S')}")
    for name in sorted(files, key=lambda name: name == identity.FILE):
        (folder / name).parent.mkdir(mode=state.PRIVATE, parents=True, exist_ok=True)
        state.write_private(folder / name, files[name])


def _read(folder: Path) -> Iterator[tuple[str, str]]:
    """Yield the files of an environment by their path in its folder."""
    for path in sorted(folder.rglob("*")):
        name = path.relative_to(folder)
        # `secrets.recover` keeps replaced files, which may belong to other servers.
        is_private = any(part.startswith(".") or ".replaced-" in part for part in name.parts)
        if path.is_file() and name.parts[0] not in LOCAL_ONLY and not is_private:
            yield name.as_posix(), path.read_text(encoding="utf-8")


def _parse(source: Path, text: str) -> dict[str, Any]:
    try:
        record = migrations.EXPORT.parse(text)
        files = _FILES.validate_python(record["files"])
        is_valid = secrets.FILE in files and all(map(_is_inside, files))
    except migrations.NewerFormat as error:
        raise RedisHaError(f"{source} {migrations.cause(error)}", fix="update this one") from None
    except migrations.UNREADABLE:
        is_valid = False
    if not is_valid or not {"inventory", "provider"} <= record.keys():
        raise RedisHaError(f"{source} was not created by `{CMD} secrets.export`")
    return record


def _is_inside(name: str) -> bool:
    path = PurePosixPath(name)
    return not path.is_absolute() and ".." not in path.parts


def _require_not_older(source: Path, folder: Path, files: Files) -> None:
    """Check that an export is at least as recent as the state folder."""
    own, new = identity.known_names(folder), files.get(identity.FILE, "").split()
    if own and new and identity.is_older(new[-1], own):
        raise RedisHaError(
            f"{source} is older than {folder}; nothing was changed",
            fix="ask for a new file; to go back to this one, move that folder away first",
        )
    if not (new and identity.is_newer(new[-1], own)):
        _require_same(folder, files[secrets.FILE])


def _require_same(folder: Path, text: str) -> None:
    """Check that the import does not overwrite the passwords of other nodes.

    One password in common is enough, because a rotation leaves some unchanged.

    Raises:
        RedisHaError: the saved passwords belong to another environment.
    """
    path = folder / secrets.FILE
    if not path.exists() or not (folder / state.APPLIED).exists():  # generated, but never used
        return
    own, new = (set(json.loads(content).values()) for content in (path.read_text(), text))
    if not own & new:
        raise RedisHaError(
            f"{path} has the passwords of other nodes: give one of the inventories another name, "
            f"or remove those nodes with `{CMD} down --purge`"
        )
