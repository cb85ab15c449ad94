"""The findings of optional roles that concern none of their processes."""

from collections.abc import Callable, Iterable

from redis_ha import roles
from redis_ha.errors import Diagnosis
from redis_ha.nodes.environment import Environment

FINDINGS = roles.Hook[Callable[[Environment], Iterable[Diagnosis]]]("findings", "diagnose")


def diagnose(environment: Environment) -> list[Diagnosis]:
    """Return the findings of the built-in roles that some node has."""
    offers = (FINDINGS.of(name) for name in roles.OPTIONAL if environment.nodes_with(name))
    return [finding for find in offers if find for finding in find(environment)]
