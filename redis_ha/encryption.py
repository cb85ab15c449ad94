"""Encrypt and decrypt files with `age`.

A private key is never an argument, which other users could see: it is in a file, or a command
prints it.
"""

import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path
from typing import Annotated

from redis_ha import input_files, proc
from redis_ha.errors import RedisHaError, Unwritable
from redis_ha.text import last_line
from redis_ha.values import TextPattern

PROGRAM = "age"
SUFFIX = ".age"
HEADER = (b"age-encryption.org/", b"-----BEGIN AGE ENCRYPTED FILE-----")
"""The first bytes of an encrypted file, binary or ASCII-armored."""
PRIVATE = re.compile(r"AGE-SECRET-KEY-|-----BEGIN ", re.IGNORECASE)
Recipient = Annotated[
    str,
    TextPattern(
        r"^(age1[a-z0-9]{20,}|ssh-(ed25519|rsa) [A-Za-z0-9+/=]{20,}( .*)?)$",
        "a public key: `age1…` from `age-keygen`, or `ssh-ed25519 …`",
    ),
]


@dataclass(frozen=True)
class Key:
    """Where a private key is.

    Args:
        file: a file with the key.
        command: a shell command that prints it, such as `pass show backup`.
    """

    file: str = ""
    command: str = ""

    def __post_init__(self) -> None:
        if PRIVATE.search(self.file) or PRIVATE.search(self.command):
            raise RedisHaError(
                "do not pass the private key itself as an argument, where other users can see it: "
                "use `--key FILE`, or `--key-command` with a command that prints it"
            )

    def __bool__(self) -> bool:
        return bool(self.file or self.command)

    def read(self) -> str:
        """Return the key.

        Raises:
            RedisHaError: the file cannot be read, or the command fails.
        """
        if self.command:
            command = ("sh", "-c", self.command)
            result = proc.run(*command, check=False, shares_input=True, may_prompt=True)
            if not result.ok or not result.stdout.strip():
                reason = last_line(result.stderr)
                raise RedisHaError(f"`--key-command` printed no key: {reason}")
            return result.stdout
        try:
            return input_files.read_text(Path(self.file).expanduser(), input_files.KEY)
        except input_files.Unreadable as error:
            raise RedisHaError(f"cannot read the key {self.file}: {error.reason}") from None


def is_encrypted(path: Path) -> bool:
    """Return True if a file is encrypted with `age`."""
    with path.open("rb") as file:
        return file.read(len(HEADER[1])).startswith(HEADER)


def require_program() -> None:
    """Check that `age` is installed.

    Raises:
        RedisHaError: it is not.
    """
    if not shutil.which(PROGRAM):
        raise RedisHaError(
            "encryption needs the program `age` on this machine: `apt-get install age`, "
            "`dnf install age` or `brew install age`"
        )


def encrypt(source: Path, target: Path, recipient: str) -> None:
    """Encrypt a file for the owner of a public key.

    Raises:
        RedisHaError: the key is invalid, or the file cannot be written.
    """
    require_program()
    _run(source, target, "--encrypt", "--recipient", recipient)


def decrypt(source: Path, target: Path, key: Key) -> None:
    """Decrypt a file.

    Raises:
        RedisHaError: the key is missing or wrong, or the file is damaged.
    """
    if not key:
        raise RedisHaError(
            f"{source} is encrypted: pass the private key with `--key FILE`, or a command that "
            "prints it with `--key-command COMMAND`"
        )
    require_program()
    _run(source, target, "--decrypt", "--identity", "-", key=key.read())


def _run(source: Path, target: Path, *options: str, key: str = "") -> None:
    """Run `age`; the target is private, and is deleted after an error."""
    try:
        target.touch(mode=0o600)
        with target.open("wb") as output:
            result = subprocess.run(
                [PROGRAM, *options, str(source)],
                input=key.encode(),
                stdout=output,
                stderr=subprocess.PIPE,
                check=False,
            )
    except OSError as error:
        target.unlink(missing_ok=True)
        raise Unwritable("", str(target), error.strerror or str(error)) from None
    if result.returncode:
        target.unlink()
        lines = result.stderr.decode(errors="replace").splitlines()
        reason = lines[0].removeprefix("age: error: ") if lines else "it exited without a message"
        raise RedisHaError(f"`age` cannot {options[0].strip('-')} {source}: {reason}")
