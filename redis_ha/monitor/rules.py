"""Read the alert rules for Prometheus, so that notifications have the same causes and delays."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import cache

import yaml

from redis_ha import templates
from redis_ha.kinds import Effect, Kind

SELECTOR = re.compile(r'redis_ha_(problem|warning)\{kind(=|=~|!~)"([^"]+)"\}')
UNIT_S = {"s": 1, "m": 60, "h": 3600}


@dataclass(frozen=True)
class Rule:
    """An alert rule. Its state must last for `delay_s`."""

    name: str
    expression: str
    delay_s: int
    severity: str

    @property
    def spares_planned_work(self) -> bool:
        return "redis_ha:planned" in self.expression

    def selects(self, kind: Kind) -> bool:
        """Return True if the rule fires for findings of this kind."""
        metric = "warning" if kind.effect is Effect.WARNING else "problem"
        return any(
            name == metric and bool(re.fullmatch(pattern, kind)) == (operator != "!~")
            for name, operator, pattern in SELECTOR.findall(self.expression)
        )


@cache
def rules() -> Mapping[str, Rule]:
    """Return the shipped rules by name."""
    (group,) = yaml.safe_load(templates.read_source("monitor/alerts.yml"))["groups"]
    return {
        entry["alert"]: Rule(
            entry["alert"],
            entry["expr"],
            _seconds(entry.get("for", "0s")),
            entry["labels"]["severity"],
        )
        for entry in group["rules"]
        if "alert" in entry
    }


def _seconds(duration: str) -> int:
    return int(duration[:-1]) * UNIT_S[duration[-1]]


def rule_for(kind: Kind) -> Rule | None:
    """Return the rule for a kind of finding; None if it raises no alert."""
    if kind == Kind.UNGUARDED:  # it has a metric of its own
        return rules()["RedisHaGuardDown"]
    return next((rule for rule in rules().values() if rule.selects(kind)), None)
