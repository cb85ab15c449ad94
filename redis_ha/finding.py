"""The results of checks: requirements, and problems with settings."""

from collections.abc import Iterable
from dataclasses import asdict, dataclass, field, replace
from enum import StrEnum
from typing import Any

from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind


@dataclass
class Requirement:
    """The result of one check.

    Args:
        needed: whether the current provider fails without it.
        mend: the command that fixes it; empty if nothing is wrong.
    """

    name: str
    ok: bool
    detail: str
    needed: bool
    mend: str

    def __post_init__(self) -> None:
        if self.ok:
            self.mend = ""

    @property
    def is_blocking(self) -> bool:
        """Return True if the current provider fails because of it."""
        return self.needed and not self.ok

    def as_json(self) -> dict[str, Any]:
        """Return the result for the doctor's record."""
        return {**asdict(self), "kind": "program"}


class Severity(StrEnum):
    """`wrong` cannot work, `risky` may cost data or time, `note` is for information."""

    WRONG = "wrong"
    RISKY = "risky"
    NOTE = "note"


@dataclass(frozen=True)
class Finding:
    """A setting with its value, a better value, and the reason.

    Args:
        setting: the name as in the configuration files.
        better: the recommended value; it depends on the other settings.
        where: where this value is set.
        node: the node, if it is about a single one.
        part: the cache, session or server of a site that has the setting.
        kind: a `Kind`, or the name by which other rules change the advice.
    """

    setting: str
    severity: Severity
    now: str
    better: str
    why: str
    where: str = ""
    node: str = field(default="", compare=False)
    part: str = ""
    kind: str = ""

    def of(self, part: str) -> "Finding":
        """Return the finding for a part of a site."""
        return replace(self, setting=f"{part}: {self.setting}", part=part, kind=self.setting)

    @property
    def diagnosis(self) -> Diagnosis:
        """Return the finding as a part of the verdict."""
        problem = f"{self.setting}: {self.now}; {self.why}"
        return Diagnosis(problem, node=self.node, fix=self.better, kind=Kind(self.kind))

    def __str__(self) -> str:
        return f"{self.diagnosis.problem}. Better: {self.diagnosis.fix}"

    @property
    def is_wrong(self) -> bool:
        return self.severity is Severity.WRONG

    def as_json(self) -> dict[str, Any]:
        """Return the doctor's record of it; a `Requirement` has the first five keys too."""
        return {
            "name": self.setting,
            "ok": False,
            "detail": self.why,
            "needed": self.is_wrong,
            "mend": self.better,
            "kind": "setting",
            "severity": str(self.severity),
            "now": self.now,
            "where": self.where,
        }


def worst_first(findings: Iterable[Finding]) -> list[Finding]:
    """Return findings sorted by severity, otherwise in their order."""
    return sorted(findings, key=lambda finding: list(Severity).index(finding.severity))


def failures(findings: Iterable[Finding]) -> list[str]:
    """Return a short text for each finding that is `wrong`."""
    return [f"wrong: {finding.setting} {finding.now}" for finding in findings if finding.is_wrong]
