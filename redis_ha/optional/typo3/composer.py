"""Run Composer on this machine, and find its reason for an error."""

import os
import re
from collections.abc import Mapping
from itertools import pairwise
from pathlib import Path

from redis_ha import proc
from redis_ha.errors import ProviderError

MAX_REASON_LENGTH = 400
"""Composer's reason may list packages with their versions."""
ERROR_TITLE = re.compile(r"In \S+ line \d+:$|.*could not be resolved")
"""The start of the paragraph before Composer's reason."""


class ComposerFailed(ProviderError):
    """Composer has failed; `cause` is its own reason."""

    def __init__(self, command: tuple[str, ...], output: str) -> None:
        self.cause = composer_cause(output)
        super().__init__(f"`{' '.join(command)}`: {self.cause}")


def run_composer(
    folder: Path, *args: str, timeout_s: float = 600, variables: Mapping[str, str] | None = None
) -> None:
    """Run Composer in a folder.

    Raises:
        ProviderError: it fails.
    """
    own = {"COMPOSER_NO_INTERACTION": "1", "COMPOSER_ALLOW_SUPERUSER": "1", **(variables or {})}
    command = ("composer", "--no-ansi", *args)
    result = proc.run(*command, cwd=folder, env=os.environ | own, timeout_s=timeout_s, check=False)
    if not result.ok:
        raise ComposerFailed(command, result.stderr)


def composer_cause(output: str) -> str:
    """Return Composer's reason for an error, without its progress and its usage."""
    paragraphs = [" ".join(text.split()) for text in re.split(r"\n\s*\n", output)]
    reasons = [reason for title, reason in pairwise(paragraphs) if ERROR_TITLE.match(title)]
    reason = "; ".join(reasons) or next(filter(None, reversed(paragraphs)), "no output")
    return reason if len(reason) <= MAX_REASON_LENGTH else f"{reason[:MAX_REASON_LENGTH]}…"
