"""The proxy during a long outage of all Redis servers, and its overhead."""

from dataclasses import asdict

import pytest

from redis_ha import faults, roles
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.faults import target
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.provision import apply
from redis_ha.wait import now_s, pause_until
from tests.suites.conftest import SaveRecord
from tests.suites.support import proxy_overhead
from tests.suites.support.proxy_writers import KEPT, NEW, writing

DOWN_S = 40.0
REFUSED_WITHIN_S = 2.0
"""The time limit for an error; usually 0.1 s."""
RECONNECT_S = 5.0
"""The time limit for the first write after the outage."""
MARGIN_S = 1.0
MAX_CPU_RATIO = 3.0
"""The limit for the proxy's processor time, as a multiple of Redis's own for the same requests."""

pytestmark = [pytest.mark.week, pytest.mark.timeout(600)]


@pytest.fixture(scope="module", autouse=True)
def _proxy(environment: Environment) -> None:
    apply.provision(environment, [roles.registry()["proxy"]], print)


def test_the_proxy_refuses_connections_at_once_in_a_long_outage(
    environment: Environment, save_record: SaveRecord, time_limit
) -> None:
    wait.wait_healthy(environment)
    kind, master = faults.named("cold-start"), str(query.read_snapshot(environment).master)
    target_ = target.make_target(environment, kind.target, kind.affects, master)
    with writing(environment) as record:
        with faults.inject("cold-start", target_) as at_s:
            pause_until(at_s + DOWN_S)
        wait.wait_healthy(environment)
        pause_until(now_s() + RECONNECT_S)
    late_s = at_s + proxy_service.grace_s(environment.topology) + MARGIN_S
    refused = [
        write.took_s for write in record.failed(NEW) if late_s < write.began_s < at_s + DOWN_S
    ]
    promoted_s = record.new_master_s(at_s + DOWN_S, "")
    reconnect_s = {name: record.first_s(name, at_s + DOWN_S) - promoted_s for name in (KEPT, NEW)}
    save_record(
        "proxy",
        {"fault": "all-down", "refused": len(refused), **reconnect_s},
        f"all down: {reconnect_s}",
    )
    assert len(refused) > DOWN_S
    time_limit(max(refused), REFUSED_WITHIN_S)
    time_limit(max(reconnect_s.values()), RECONNECT_S)


@pytest.mark.usefixtures("settled")
def test_the_overhead_of_the_proxy_is_limited(
    environment: Environment, save_record: SaveRecord, time_limit
) -> None:
    (node,) = environment.nodes_with("proxy")
    if node.is_machine:
        words = ("apt-get", "-qq", "install", "--no-install-recommends", "redis-tools")
        node.run(*words, sudo=True, timeout_s=300)
    results = proxy_overhead.measure(environment)
    save_record("proxy", {"costs": [asdict(result) for result in results]}, *map(str, results))
    for result in results:
        assert min(result.proxy_us, result.redis_us) > 0
        time_limit(result.proxy_us / result.redis_us, MAX_CPU_RATIO)
