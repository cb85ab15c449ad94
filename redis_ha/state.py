"""The folder `.state` with the private files of all environments."""

import errno
import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from stat import S_IMODE
from zlib import crc32

from redis_ha.errors import RedisHaError, Unwritable
from redis_ha.places import CMD, PROJECT, WORKSPACE, hide_from_git

STATE = WORKSPACE / ".state"
PRIVATE = 0o700
LOCK = "lock"
READ_ONLY = (errno.EACCES, errno.EROFS)
SAMPLES = PROJECT / "inventories"
OWNER = "inventory"
"""The file with the path of the inventory that owns a folder."""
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
    with suppress(FileNotFoundError):
        owner = Path((STATE / inventory / OWNER).read_text(encoding="utf-8"))
        if owner != path and (owner.exists() or _is_sample(owner)):
            return second
    return inventory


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
    owners = [
        Path((record.parent / OWNER).read_text(encoding="utf-8"))
        for record in STATE.glob(f"*/{PROVIDER}")
        if (record.parent / OWNER).exists()
    ]
    return sorted(
        owner
        for owner in owners
        if owner.parent == path.parent and not (owner.exists() or _is_sample(owner))
    )


def claim(inventory: str, file: Path) -> None:
    """Save the inventory that owns a state folder."""
    owner, path = STATE / inventory / OWNER, str(_state_path(file))
    is_new = not owner.exists() or owner.read_text(encoding="utf-8") != path
    if is_new and os.access(owner.parent, os.W_OK):  # not in a read-only workspace
        write_private(owner, path)


def fingerprint(*parts: str) -> int:
    """Return a stable hash of this workspace and `parts`."""
    return crc32("\0".join((str(WORKSPACE), *parts)).encode())


def write_private(path: Path, text: str, mode: int = 0o600, *, is_durable: bool = False) -> None:
    """Write a file that only this user can read. After an error the old file is unchanged.

    Args:
        is_durable: return only when the file would survive a power cut.

    Raises:
        Unwritable: the file cannot be written.
    """
    draft = path.with_name(f".{path.name}.{os.getpid()}")
    try:
        descriptor = os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, mode)
        with os.fdopen(descriptor, "w", encoding="utf-8") as file:
            file.write(text)
        if is_durable:
            _sync(draft)
        draft.replace(path)
        if is_durable:
            _sync(path.parent)
    except OSError as error:  # it has no path if the disk is full
        draft.unlink(missing_ok=True)
        raise Unwritable("", str(path), error.strerror or str(error)) from None


def _sync(path: Path) -> None:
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
def exclusive(path: Path) -> Iterator[None]:
    """Lock an environment for a command that changes it.

    Raises:
        RedisHaError: another command has locked it.
    """
    from filelock import FileLock, Timeout  # slow, and `status` needs no lock

    try:
        with FileLock(path / LOCK, timeout=0):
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
    if not [path for path in parent.glob("*/*") if path.name not in (LOCK, INSTANCE)]:
        (parent / OWNER).unlink(missing_ok=True)
