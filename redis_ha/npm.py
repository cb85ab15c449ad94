"""Install locked npm packages on this machine, from a recipe: a folder with a lock file."""

import json
import re
from hashlib import sha256
from pathlib import Path

from redis_ha import proc
from redis_ha.errors import CommandFailed, ProviderError
from redis_ha.places import WORKSPACE

CACHE = WORKSPACE / ".state" / "packages"
NPM_INSTALL = (
    *("npm", "ci", "--omit=dev", "--omit=optional", "--ignore-scripts"),
    *("--no-audit", "--no-fund", "--no-update-notifier"),
)
NPM_REACH_S = 60
"""The timeout for a first request to the registry. Without a network, npm would take minutes to
fail for all packages."""
NPM_REACH = ("npm", "view", "--fetch-retries=0", "--no-update-notifier")
NPM_ERROR = re.compile(r"npm (error|ERR!)\s*", re.IGNORECASE)
"""At the start of npm's error lines: `npm ERR!` up to npm 9, `npm error` since npm 10."""
NPM_DETAILS = ("code ", "errno ", "syscall ", "npm warn")
"""At the start of lines that do not explain the error."""


def locked_version(recipe: Path, name: str) -> str:
    """Return the pinned version of a package."""
    package = json.loads((recipe / "package.json").read_text(encoding="utf-8"))
    return str(package["dependencies"][name])


def recipe_digest(recipe: Path, layout: bytes = b"") -> str:
    """Return the SHA-256 of a recipe's files in hexadecimal digits.

    Args:
        layout: a value that changes with the layout of the package.
    """
    checksum = sha256(layout)
    for file in sorted(path for path in recipe.iterdir() if path.is_file()):
        content = file.read_bytes()
        checksum.update(f"{file.name}\0{len(content)}\0".encode() + content)
    return checksum.hexdigest()


def install(folder: Path, name: str) -> None:
    """Install the locked packages in a copy of a recipe.

    Raises:
        ProviderError: npm is missing or fails; the message gives the reason.
    """
    try:
        proc.run(
            *NPM_REACH, f"{name}@{locked_version(folder, name)}", "version", timeout_s=NPM_REACH_S
        )
        proc.run(*NPM_INSTALL, cwd=folder)
    except CommandFailed as error:
        lines = [NPM_ERROR.sub("", line, count=1).strip() for line in error.output.splitlines()]
        reasons = (line for line in lines if line and not line.lower().startswith(NPM_DETAILS))
        reason = next(reasons, "no reason given")
        raise ProviderError(f"npm cannot install {name}: {reason}") from None
