"""What `status` reports about the logins of sites."""

from collections import defaultdict
from collections.abc import Iterator
from functools import partial

from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind
from redis_ha.nodes.environment import Environment
from redis_ha.optional.site.role import KEY, NAME
from redis_ha.optional.site.sessions import Installed, installed_on
from redis_ha.places import CMD
from redis_ha.verdict.of_roles import FINDINGS


@FINDINGS.offer
def diagnose(environment: Environment) -> Iterator[Diagnosis]:
    """Yield a warning for the sites that have the same sessions without having the same name."""
    by_prefix: dict[str, list[Installed]] = defaultdict(list)
    for found in run_each(
        environment.nodes_with(NAME), partial(installed_on, environment)
    ).values():
        for one in found if isinstance(found, list) else ():
            by_prefix[one.prefixes.prefix].append(one)
    for sharing in by_prefix.values():
        if not _have_one_name(sharing):
            yield Diagnosis(
                f"the sites {', '.join(map(str, sharing))} accept each other's sessions",
                fix=f"`{CMD} up` separates them, unless their `[[{KEY}]]` have the same `name`",
                kind=Kind.CHANGED,
            )


def _have_one_name(sharing: list[Installed]) -> bool:
    """One login may have the name from its folder, if the others repeat it."""
    unnamed = {one.login for one in sharing if not one.login.name}
    return len(unnamed) <= 1 and len({one.login.site for one in sharing}) == 1
