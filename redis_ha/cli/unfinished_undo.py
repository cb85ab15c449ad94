"""Warn before a command makes an unfinished undo impossible. In a terminal, also ask.

An undo needs a node that has not had a full sync since the deletion. Every Redis that restarts
does a full sync, unless it stays master.
"""

from __future__ import annotations

import sys
from collections.abc import Collection
from typing import TYPE_CHECKING

from redis_ha.cli import output
from redis_ha.errors import ConfirmationNeeded

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment


def confirm(
    environment: Environment, losing: Collection[str] | None = None, *, yes: bool = False
) -> None:
    """Warn and ask before some nodes do a full sync; by default all.

    Raises:
        ConfirmationNeeded: the answer is no.
    """
    from redis_ha.backup import hold

    for warning in hold.warnings(environment, environment.nodes if losing is None else losing):
        output.note(f"warning: {warning}")
        if not output.confirm(yes=yes or not sys.stdin.isatty())("this endangers the undo"):
            raise ConfirmationNeeded(
                "stopped to protect the undo; repeat the command once the undo is finished"
            )
