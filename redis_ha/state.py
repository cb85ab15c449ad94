"""The folder `.state` with the private files of all environments."""

import errno
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import chain
from pathlib import Path
from stat import S_IMODE
from threading import get_native_id
from zlib import crc32

from redis_ha import places
from redis_ha.errors import RedisHaError, Unwritable
from redis_ha.places import CMD, PROJECT, hide_from_git

WORKSPACE = places.WORKSPACE
STATE = WORKSPACE / ".state"
PRIVATE = 0o700
LOCK = "lock"
READ_ONLY = (errno.EACCES, errno.EROFS)
SAMPLES = PROJECT / "inventories"
OWNER = "inventory"
"""The file with the path of the inventory that owns a folder."""
OWNER_PROJECT = "project"
"""The file beside it with the project's path at that time. An inventory moves with its project."""
HOME = ".home"
"""The file in the folder of an environment with the project that owns its machines."""
NUMBERED = ("compose.json", "machines.json", "supervisord.conf")
NUMBER = re.compile(r'(?:"(?:name|prefix)": "redis-ha-[^"]+-|unix://.+/)([0-9a-f]{8})(?:"|\.sock)')
"""How these files name a Compose project, virtual machines or a socket by a `fingerprint`."""
APPLIED = "applied.json"
"""The file in the folder of an environment with the inventory that was applied last."""
INSTANCE = "instance"
"""The file in the folder of an environment with the inventory key of this name."""
PROVIDER = "provider"
"""The file with the provider of the existing nodes."""


def folder(inventory: str, provider: str) -> Path:
    """Return the private folder of an environment; create it if it is missing.

    In a read-only workspace the folder may not exist.
    """
    path = STATE / inventory / provider
    try:
        path.mkdir(parents=True, exist_ok=True)
    except OSError as error:
        if error.errno not in READ_ONLY:
            raise
        return path
    for parent in (STATE, path.parent, path):
        if S_IMODE(parent.stat().st_mode) != PRIVATE:
            parent.chmod(PRIVATE)
    hide_from_git(STATE, "*")
    return path


def claimed(inventory: str, file: Path) -> str:
    """Return the name of an inventory's state: its own name, unless another file owns that.

    The first file with a name owns it until it is deleted. So a moved file keeps its environment.
    A second file keeps the nodes that it has, whatever happens to the first one.
    """
    path = _state_path(file)
    second = f"{inventory}-{crc32(str(path).encode()):08x}"
    if (STATE / second / PROVIDER).exists():
        return second
    for record in sorted(STATE.glob(f"{inventory}-{'[0-9a-f]' * 8}/{PROVIDER}")):
        if _owner(record.parent.name) == path:  # a second file, in a project that has moved
            return record.parent.name
    owner = _owner(inventory)
    if not owner or path in (owner, _recorded(inventory, OWNER)):
        return inventory
    return second if owner.exists() or _is_sample(owner) else inventory


def _recorded(inventory: str, name: str) -> Path | None:
    try:
        return Path((STATE / inventory / name).read_text(encoding="utf-8"))
    except FileNotFoundError:
        return None


def _owner(inventory: str) -> Path | None:
    """Return the present path of the inventory that owns a state folder."""
    owner = _recorded(inventory, OWNER)
    if owner and owner.is_relative_to(project := project_of(inventory)):
        return WORKSPACE / owner.relative_to(project)
    return owner


def project_of(inventory: str) -> Path:
    """Return the project in which a state folder was last used.

    Releases up to 0.9.0 did not record it, so it is sought among the folders above the inventory.
    """
    if project := _recorded(inventory, OWNER_PROJECT):
        return project
    owner = _recorded(inventory, OWNER)
    numbers = {*map(number_in_use, (STATE / inventory).glob("*/"))}
    if not owner or fingerprint(inventory) in numbers:
        return WORKSPACE
    parents = owner.parents[::-1]
    by_number = (path for path in parents if fingerprint(inventory, project=path) in numbers)
    by_files = (path for path in parents if _was_project(path, inventory, owner))
    return next(chain(by_number, by_files), WORKSPACE)


def _was_project(path: Path, inventory: str, owner: Path) -> bool:
    """Return True if a folder has the original of a state, or is gone and has left us its files."""
    if path == WORKSPACE:
        return True
    for name, length in (("identity", 32), ("secrets.json", None)):  # an identity keeps its start
        for file in (STATE / inventory).glob(f"*/{name}"):
            with suppress(OSError):
                original = path / ".state" / file.relative_to(STATE)
                if original.read_bytes()[:length] == file.read_bytes()[:length]:
                    return True
    return not os.access(path, os.F_OK) and (WORKSPACE / owner.relative_to(path)).exists()


def number_in_use(environment: Path) -> int | None:
    """Return the `fingerprint` with which the nodes of an environment's folder were created."""
    for name in NUMBERED:
        with suppress(OSError):
            if match := NUMBER.search((environment / name).read_text(encoding="utf-8")):
                return int(match[1], 16)
    return None


def _state_path(file: Path) -> Path:
    """Return the path that identifies an inventory.

    For a sample it is the path of the user's file that would replace it. So the environment stays
    when the user copies the sample there, or installs this program in another folder.
    """
    path = file.resolve()
    return WORKSPACE / "inventories" / path.name if path.parent == SAMPLES else path


def _is_sample(path: Path) -> bool:
    sample = SAMPLES / path.name
    return sample.exists() and _state_path(sample) == path


def abandoned(file: Path) -> list[Path]:
    """Return the inventories that were removed from this file's folder but still have nodes."""
    path = _state_path(file)
    owners = filter(None, (_owner(record.parent.name) for record in STATE.glob(f"*/{PROVIDER}")))
    return sorted(
        owner
        for owner in owners
        if owner.parent == path.parent and not (owner.exists() or _is_sample(owner))
    )


def claim(inventory: str, file: Path) -> None:
    """Save the inventory that owns a state folder, and the project that it is in."""
    if os.access(STATE / inventory, os.W_OK):  # not in a read-only workspace
        for name, path in ((OWNER, _state_path(file)), (OWNER_PROJECT, WORKSPACE)):
            if _recorded(inventory, name) != path:
                write_private(STATE / inventory / name, str(path))


def fingerprint(*parts: str, project: Path | None = None) -> int:
    """Return a stable hash of `parts` and a project's path, by default this workspace."""
    return crc32("\0".join((str(project or WORKSPACE), *parts)).encode())


def write_private(path: Path, text: str, mode: int = 0o600, *, is_durable: bool = False) -> None:
    """Write a file that only this user can read. After an error the old file is unchanged.

    Args:
        is_durable: return only when the file would survive a power cut.

    Raises:
        Unwritable: the file cannot be written.
    """
    draft = path.with_name(f".{path.name}.{get_native_id()}")  # other threads may write it too
    try:
        descriptor = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode)
        with os.fdopen(descriptor, "w", encoding="utf-8") as file:
            file.write(text)
        if is_durable:
            sync_to_disk(draft)
        draft.replace(path)
        if is_durable:
            sync_to_disk(path.parent)
    except OSError as error:  # it has no path if the disk is full
        draft.unlink(missing_ok=True)
        raise Unwritable("", str(path), error.strerror or str(error)) from None


def sync_to_disk(path: Path) -> None:
    """Return once a file, or the names in a folder, would survive a power cut."""
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def prepare_secret(path: Path) -> None:
    """Keep a file outside `.state` out of git, before a secret is written to it.

    Raises:
        RedisHaError: git tracks it already, so no rule would help.
    """
    if path.exists() and shutil.which("git"):
        command = ("git", "--literal-pathspecs", "ls-files", "--", path.name)
        if subprocess.run(command, cwd=path.parent, capture_output=True, check=False).stdout:
            raise RedisHaError(
                f"git tracks {path}, which contains passwords",
                fix=f"`git rm --cached` it, and replace them with `{CMD} secrets.rotate`",
            )
    name = re.sub(r"[][*?\\ ]", r"\\\g<0>", path.name)
    hide_from_git(path.parent, f"/{name}", f"/.{name}.*")  # the second matches temporary files


@contextmanager
def exclusive(path: Path, name: str = LOCK) -> Iterator[None]:
    """Lock an environment for a command that changes it.

    Raises:
        RedisHaError: another command has locked it.
    """
    from filelock import FileLock, Timeout  # slow, and `status` needs no lock

    try:
        with FileLock(path / name, timeout=0):
            yield
    except Timeout:
        raise RedisHaError(
            f"another command is changing this environment ({path}); wait for it to finish"
        ) from None


def last_used(inventory: str) -> str | None:
    """Return the provider of the existing nodes of an inventory, None without nodes."""
    try:
        return (STATE / inventory / PROVIDER).read_text(encoding="utf-8").strip() or None
    except FileNotFoundError:
        return None


def remember(inventory: str, provider: str) -> None:
    """Save the provider of the nodes of an inventory."""
    (STATE / inventory).mkdir(parents=True, exist_ok=True)
    write_private(STATE / inventory / PROVIDER, provider)


def forget(inventory: str, provider: str) -> None:
    """Delete the saved provider, and the owner if no provider has any state."""
    parent = STATE / inventory
    if last_used(inventory) == provider:
        (parent / PROVIDER).unlink()
    # `status` creates folders as well, which have only these files.
    if not [path for path in parent.glob("*/*") if path.name not in (LOCK, INSTANCE, HOME)]:
        (parent / OWNER).unlink(missing_ok=True)
        (parent / OWNER_PROJECT).unlink(missing_ok=True)
