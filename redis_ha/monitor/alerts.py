"""Decide when a symptom has lasted, when it is over, and when to repeat it."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace

from redis_ha.errors import Diagnosis
from redis_ha.monitor.message import INFO, format_line
from redis_ha.monitor.symptoms import Symptom
from redis_ha.wait import DAY_S, now_s

INTERVAL_S = 5
"""The time between two readings."""
QUIET_S = (30, 30, 600, 3600)
"""How long a symptom must be gone until its alert ends. This grows each time that it returns within
a day, so a flapping server keeps one alert open."""
FLAP_WINDOW_S, FLAPS = 600, 3
"""The durations of outages add up, once there are this many within the window."""
FLAP_QUIET_S = FLAP_WINDOW_S // 2
"""How long such a series must be gone until its alert ends."""


@dataclass
class Alert:
    """The history of a symptom.

    Args:
        seen_s: when it was last present, or could not be checked.
        since_s: since when it has been present without an excuse; None if it is not.
        reported: what a message has said, until another one says that it is over.
        ends: how often it has been over.
        outages: when each recent outage was last present, by its start.
    """

    seen_s: float = 0.0
    since_s: float | None = None
    reported: Diagnosis | None = None
    reported_s: float = 0.0
    ends: int = 0
    outages: dict[float, float] = field(default_factory=dict)

    def on_present(self, symptom: Symptom) -> Iterator[str]:
        self.seen_s = now_s()
        if symptom.is_excused:
            self.since_s = None
            return
        if self.since_s is None:
            self.since_s = self.seen_s
        if symptom.is_outage:
            self._record_outage(self.since_s)
        finding, delay_s = symptom.finding, symptom.rule.delay_s
        if self.reported:
            label, is_due = "REMINDER", self.seen_s - self.reported_s >= DAY_S
        elif self._is_flapping():
            total_s = sum(last_s - start_s + INTERVAL_S for start_s, last_s in self.outages.items())
            label, is_due = "PROBLEM", total_s > delay_s
            finding = replace(finding, problem=f"{finding.problem} (intermittently)")
        else:
            label, is_due = "PROBLEM", self.seen_s - self.since_s >= delay_s
        if is_due:
            self.reported, self.reported_s = finding, self.seen_s
            yield format_line(symptom.rule.severity, label, finding)

    def on_absent(self, is_visible: Callable[[Diagnosis], bool]) -> Iterator[str]:
        self.since_s = None
        if not self.reported:
            return
        if not is_visible(self.reported):
            self.seen_s = now_s()
        elif now_s() - self.seen_s >= self._quiet_s():
            yield format_line(INFO, "RESOLVED", self.reported.statement)
            self.reported, self.ends = None, self.ends + 1
            self.outages.clear()

    def _record_outage(self, since_s: float) -> None:
        self.outages = {
            start_s: last_s
            for start_s, last_s in self.outages.items()
            if self.seen_s - last_s <= FLAP_WINDOW_S
        }
        self.outages[since_s] = self.seen_s

    def _is_flapping(self) -> bool:
        return len(self.outages) >= FLAPS

    def _quiet_s(self) -> int:
        quiet_s = QUIET_S[min(self.ends, len(QUIET_S) - 1)]
        return max(quiet_s, FLAP_QUIET_S) if self._is_flapping() else quiet_s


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
