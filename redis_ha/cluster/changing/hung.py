"""Find hung servers, for the commands that do not restart them."""

from functools import partial

from redis_ha.cluster.changing import gate
from redis_ha.cluster.reading import liveness, query
from redis_ha.cluster.reading.liveness import RESTARTS_HUNG, Liveness
from redis_ha.cluster.reading.patience import patient
from redis_ha.concurrency import for_each
from redis_ha.errors import Diagnosis, NotApplicable
from redis_ha.nodes.environment import Environment


def known(environment: Environment) -> list[Diagnosis]:
    """Return the servers that this command has given up on, and that are silent on their node."""
    states = for_each(gate.overdue(environment), partial(liveness.examine, environment))
    return [
        Diagnosis(state, name, fix=RESTARTS_HUNG)
        for name, state in states.items()
        if state is Liveness.HUNG
    ]


@patient()
def find(environment: Environment) -> list[Diagnosis]:
    """Wait for silent servers, and return the hung ones."""
    query.read_snapshot(environment, requires_password=False)
    return known(environment)


def require_none(environment: Environment) -> None:
    """Wait for silent servers before a change that each running server has to take part in.

    Raises:
        NotApplicable: a server is hung.
    """
    if servers := find(environment):
        raise NotApplicable(*servers)
