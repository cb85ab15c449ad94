"""A Redis environment for TYPO3 that is created, broken on purpose and measured."""

__version__ = "0.12.0"
"""The number of this release; the TYPO3 extension has this number too."""
COMMIT = "%ct %H %(describe:tags=true,match=v*)"
"""The format of time, hash and tag, here and in `.git_archival.txt`."""


def source_version(root: str = "") -> str:
    """Return the version of a checkout or of a `git archive`; a package is built with it.

    It increases with the commit time, because a shallow clone cannot count commits. Only the
    tagged release commit has no suffix.
    """
    import time

    seconds, commit, *tags = _commit(root).split() or ("", "")
    if not seconds.isdigit() or f"v{__version__}" in tags:
        return __version__
    stamp = time.strftime("%Y%m%d%H%M%S", time.gmtime(int(seconds)))
    return f"{__version__}.post{stamp}+g{commit[:9]}"


def _commit(root: str) -> str:
    """Return time, hash and tag of the commit. `git archive` writes them into a file."""
    import subprocess
    from contextlib import suppress
    from pathlib import Path

    folder = Path(root) if root else Path(__file__).parent.parent
    with suppress(OSError):  # no such file, or no git
        text = (folder / ".git_archival.txt").read_text(encoding="utf-8").strip()
        if not text.startswith("$"):
            return text
        if (folder / ".git").exists():  # otherwise git would find a repository further up
            args = ("log", "-1", "--no-show-signature", f"--format={COMMIT}")
            command = ("git", "-C", str(folder), *args)
            return subprocess.run(command, capture_output=True, text=True, check=False).stdout
    return ""
