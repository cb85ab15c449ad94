"""The proxy with two machines: after the loss of one there is no majority of Sentinels."""

import pytest

from redis_ha import faults, roles
from redis_ha.cluster.changing import wait
from redis_ha.cluster.judging import processes
from redis_ha.cluster.judging.processes import ProcessState
from redis_ha.cluster.reading import query
from redis_ha.doctor.settings import read_settings
from redis_ha.faults import target
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy.doctor import sentinel_majority
from redis_ha.provision import apply, files
from redis_ha.wait import wait_until

pytestmark = pytest.mark.week

PROBLEM = (
    "web1: the proxy has no master: 2 of 4 Sentinels report {}, but 3 are needed; add a third "
    "machine with a Sentinel"
)


def proxy_state(environment: Environment) -> ProcessState:
    """Return the proxy's entry in `status`."""
    states = processes.read_processes(environment, query.read_snapshot(environment))
    return next(state for state in states if state.role == "proxy")


@pytest.mark.timeout(300)
@pytest.mark.parametrize("fault", ["power"])
def test_the_loss_of_one_of_two_machines_is_explained_before_and_afterwards(
    environment: Environment, fault: str
) -> None:
    apply.provision(environment, [roles.registry()["proxy"]], print)
    topology = environment.topology
    (finding,) = sentinel_majority(read_settings(topology, files.planned_texts(topology)))
    assert finding.better == "a third machine with a Sentinel"
    before = wait.wait_healthy(environment)
    assert proxy_state(environment).problem is None
    kind = faults.named(fault)
    target_ = target.make_target(environment, "replica", kind.affects, str(before.master))
    with faults.inject(fault, target_):
        state = wait_until(
            lambda: proxy_state(environment),
            accept=lambda state: bool(state.problem),
            what="a problem of the proxy",
            timeout_s=30,
        )
        assert state.problem == PROBLEM.format(before.master)
    wait.wait_healthy(environment)
    wait_until(
        lambda: proxy_state(environment).problem is None, what="a proxy with a master", timeout_s=30
    )
