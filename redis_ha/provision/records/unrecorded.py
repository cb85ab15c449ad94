"""Find what the record of an earlier release omits, where a pure migration cannot.

The next change stores the result, so the record is complete from then on.
"""

from dataclasses import replace
from pathlib import Path

from redis_ha import state
from redis_ha.migrations import HISTORY, OPERATOR
from redis_ha.nodes import audit, read_from_all
from redis_ha.nodes.environment import Environment
from redis_ha.provision import guard
from redis_ha.provision.records.files import Record, Records
from redis_ha.roles.guard import NAME as GUARD


def with_operator(records: Records, text: str | None, folder: Path, own: str) -> Records:
    """Name the operator of a node's record if this state folder has the same text."""
    file = folder / state.APPLIED
    if OPERATOR not in records.unrecorded or not file.exists():
        return records
    if text != file.read_text(encoding="utf-8", errors="replace"):
        return records
    # An import brings in the colleague's copy, so only the table `access` identifies the author.
    author = records.access_author or own
    return replace(records, applied=replace(records.applied, operator=author))


def with_history(environment: Environment, records: Records) -> Records:
    """Add the history setting that the guards have."""
    if HISTORY not in records.unrecorded:
        return records
    applied = records.applied
    config = environment.redis_nodes[0].processes.named(GUARD).config
    texts = read_from_all(environment.redis_nodes, config).values()
    hours = max(map(guard.history_hours, texts), default=0)
    author = _guard_author(environment, applied.operator) if hours else applied.operator
    applied = Record(applied.operator, {**applied.inventory, "backup": {"history_hours": hours}})
    return replace(records, applied=applied, authors={**records.authors, HISTORY: author})


def _guard_author(environment: Environment, recorded: str) -> str:
    """Return who last changed the guards' file, which did not update the record.

    Args:
        recorded: the operator in the record. The audit log has only the first part of this name.
    """
    entries, _ = audit.read(environment.redis_nodes)
    for entry in reversed(entries):
        if any(guard.CONFIG_NAME in steps for steps in entry.changes.values()):
            return recorded if recorded.startswith(f"{entry.operator}:") else entry.operator
    return recorded
