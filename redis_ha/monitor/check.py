"""The result of a reading in the format of a Nagios or Icinga plugin."""

from dataclasses import dataclass
from enum import IntEnum
from typing import Self

from redis_ha.errors import CheckFailed, Diagnosis, RedisHaError, Unreachable
from redis_ha.kinds import Kind
from redis_ha.monitor.reading import Reading
from redis_ha.text import printable


class State(IntEnum):
    """The exit statuses of a plugin."""

    OK = 0
    WARNING = 1
    CRITICAL = 2
    UNKNOWN = 3


@dataclass(frozen=True)
class Check:
    """The result of a check.

    Args:
        figures: its performance data.
    """

    state: State
    text: str
    figures: tuple[str, ...] = ()

    @classmethod
    def of(cls, reading: Reading) -> Self:
        """Return CRITICAL if writes, a proxy or a failover would fail, else WARNING or OK."""
        verdict, texts = reading.verdict, dict.fromkeys(map(str, reading.findings))
        disks = (f"'{node} free'={percent}%" for node, percent in reading.free_percent.items())
        figures = (f"problems={len(verdict.problems)}", *disks)
        planned = [warning for warning in verdict.warnings if warning.kind == Kind.MAINTENANCE]
        if planned and verdict.takes_writes:
            return cls._planned(reading, planned, figures)
        if not (verdict.takes_writes and verdict.is_ready):
            headline = (
                "a failover would not work" if verdict.takes_writes else "not accepting writes"
            )
            return cls(State.CRITICAL, f"{headline}: {'; '.join(texts)}", figures)
        if texts:
            return cls(_state_of(verdict.problems), "; ".join(texts), figures)
        return cls(State.OK, f"healthy: {verdict.failover_text}", figures)

    @classmethod
    def _planned(cls, reading: Reading, planned: list[Diagnosis], figures: tuple[str, ...]) -> Self:
        """Count only the findings that stopping a node in maintenance does not explain."""
        problems = (
            problem for problem in reading.verdict.problems if is_unplanned(problem, planned)
        )
        warnings = (warning for warning in reading.warnings if warning.kind != Kind.MAINTENANCE)
        others = [*problems, *warnings]
        text = "; ".join(map(str, [*others, *planned]))
        return cls(_state_of(others) if others else State.OK, text, figures)

    @classmethod
    def failed(cls, error: RedisHaError) -> Self:
        """Return CRITICAL if the servers are silent or disagree, UNKNOWN for other errors."""
        is_refused = error.diagnosis.kind == Kind.UNTRUSTED
        is_critical = isinstance(error, Unreachable | CheckFailed) and not is_refused
        return cls(State.CRITICAL if is_critical else State.UNKNOWN, str(error))

    def __str__(self) -> str:
        text = printable(self.text).replace("|", "¦")  # a pipe starts the performance data
        figures = f" | {' '.join(self.figures)}" if self.figures else ""
        return f"REDIS-HA {self.state.name} - {text}{figures}"


def _state_of(findings: list[Diagnosis]) -> State:
    has_dead_proxy = any(finding.kind == Kind.PROXY_DOWN for finding in findings)
    return State.CRITICAL if has_dead_proxy else State.WARNING


def is_unplanned(problem: Diagnosis, planned: list[Diagnosis]) -> bool:
    """Return True if maintenance does not excuse a problem. Without a node, it covers the set."""
    may_stop = any(not warning.node or warning.node == problem.node for warning in planned)
    risks_data = problem.kind in (Kind.REPLACED_DATA, Kind.OLDER_DATA, Kind.DAMAGED_FILES)
    return risks_data or (problem.kind in (Kind.DOWN, Kind.PROXY_DOWN) and not may_stop)
