"""What a role can offer to `doctor`. docs/development/roles.md explains each hook."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import Any

from redis_ha.doctor.settings import Settings
from redis_ha.finding import Finding
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node
from redis_ha.roles import Hook

Rule = Callable[[Settings], Iterator[Finding]]

RULES = Hook[Iterable[Rule]]("doctor", "RULES")
FOUND_ON = Hook[Callable[[Node], object]]("services", "found_on")
FINDINGS_ON = Hook[Callable[[Inventory, Mapping[str, Any]], Iterable[Finding]]](
    "doctor", "findings_on"
)
