"""Decide when a symptom has lasted, when it is over, and when to repeat it."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass

from redis_ha.errors import Diagnosis
from redis_ha.monitor.symptoms import Symptom
from redis_ha.wait import DAY_S, now_s

QUIET_S = (30, 30, 600, 3600)
"""How long a symptom must be gone until its alert ends. This grows each time that it returns within
a day, so a flapping server keeps one alert open."""


@dataclass
class Alert:
    """The history of a symptom.

    Args:
        seen_s: when it was last present, or could not be checked.
        since_s: since when it has been present without an excuse; None if it is not.
        reported: what a message has said, until another one says that it is over.
        ends: how often it has been over.
    """

    seen_s: float = 0.0
    since_s: float | None = None
    reported: Diagnosis | None = None
    reported_s: float = 0.0
    ends: int = 0

    def on_present(self, symptom: Symptom) -> Iterator[str]:
        self.seen_s = now_s()
        if symptom.is_excused:
            self.since_s = None
            return
        if self.since_s is None:
            self.since_s = self.seen_s
        if self.reported:
            label, is_due = "REMINDER", self.seen_s - self.reported_s >= DAY_S
        else:
            label, is_due = "PROBLEM", self.seen_s - self.since_s >= symptom.rule.delay_s
        if is_due:
            self.reported, self.reported_s = symptom.finding, self.seen_s
            yield f"{label}: {symptom.finding}"

    def on_absent(self, is_visible: Callable[[Diagnosis], bool]) -> Iterator[str]:
        self.since_s = None
        if not self.reported:
            return
        if not is_visible(self.reported):
            self.seen_s = now_s()
        elif now_s() - self.seen_s >= QUIET_S[min(self.ends, len(QUIET_S) - 1)]:
            yield f"RESOLVED: {self.reported.statement}"
            self.reported, self.ends = None, self.ends + 1


class Alerts:
    """The alerts of one set."""

    def __init__(self) -> None:
        self._alerts: dict[tuple[str, str], Alert] = {}

    def update(
        self, symptoms: Iterable[Symptom], is_visible: Callable[[Diagnosis], bool]
    ) -> list[str]:
        """Take the symptoms of the next reading, and return the lines to send.

        Args:
            is_visible: whether this reading would show a finding. A dead Redis hides its full disk.
        """
        lines: list[str] = []
        present = set()
        for symptom in sorted(symptoms, key=lambda symptom: symptom.is_excused):
            if symptom.key not in present:  # the first finding is usually the cause of the others
                present.add(symptom.key)
                lines += self._alerts.setdefault(symptom.key, Alert()).on_present(symptom)
        for key in sorted(self._alerts.keys() - present):
            lines += self._alerts[key].on_absent(is_visible)
            if now_s() - self._alerts[key].seen_s > DAY_S:
                del self._alerts[key]
        return lines
