"""Which proxies the monitor misses, judging by their connections to the fake master."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from redis_ha.guard.drain import LISTENER
from redis_ha.monitor import reading, symptoms
from redis_ha.monitor.check import Check, State
from redis_ha.monitor.proxies import RENEWED_S, Proxies
from redis_ha.monitor.store import Store
from redis_ha.operations import maintenance
from redis_ha.proxy.notices import RENEWAL_S
from tests.unit.procedures.steps import finder

pytestmark = pytest.mark.usefixtures("addresses")

FIRST, SECOND, OTHER = "192.0.2.1", "192.0.2.2", "2001:db8::3"
BOTH = {"app1": FIRST, "app2": SECOND}


@pytest.fixture
def read(fake, tmp_path):
    """Return a function that starts a new monitor, while proxies have connections of these ages."""

    def read(ages_s, inventory=BOTH, flags="P"):
        fields = {"id": 0, "name": LISTENER, "user": "proxy", "flags": flags}
        clients = fake.master.clients
        clients[:] = [client for client in clients if client.name != LISTENER]
        clients += [
            SimpleNamespace(address=address, since_s=fake.world.now_s - age_s, **fields)
            for address, age_s in ages_s.items()
        ]
        watched = finder(fake)()
        watched = replace(watched, credentials=replace(watched.credentials, proxies=inventory))
        return reading.read(watched, Proxies(Store(tmp_path / "proxies")))

    return read


CHANGES = {
    "dead": ({FIRST: 1}, {}, ["app2"]),
    "frozen": ({FIRST: 20, SECOND: 1}, {}, ["app1"]),
    "may no longer subscribe": ({FIRST: 1, SECOND: 1}, {"flags": "N"}, []),
    "new address": ({FIRST: 1, OTHER: 1}, {}, []),
    "removed": ({FIRST: 1}, {"inventory": {"app1": FIRST}}, []),
    "all removed": ({}, {"inventory": {}}, []),
    "credentials of 0.10.0": ({FIRST: 1}, {"inventory": None}, [SECOND]),
}


@pytest.mark.parametrize(("ages_s", "options", "missing"), CHANGES.values(), ids=CHANGES)
def test_proxy_that_was_seen_before(read, ages_s, options, missing):
    assert read({FIRST: 1, SECOND: 1}).findings == []
    now = read(ages_s, **options)
    assert [finding.node for finding in now.findings] == missing
    assert Check.of(now).state is (State.CRITICAL if missing else State.OK)


def test_proxy_that_was_never_seen_is_not_missed(read):
    assert read({FIRST: 1}).findings == []


def test_maintenance_excuses_only_the_proxy_of_its_node(fake, read):
    maintenance.begin(fake.environment, "redis3", fake.log)
    now = read({FIRST: 20, SECOND: 20}, {"redis3": FIRST, "app2": SECOND})
    alerting = [symptom.key for symptom in symptoms.of_reading(now) if not symptom.is_excused]
    assert alerting == [("RedisHaProxyDown", "app2")]


def test_running_proxy_renews_a_subscription_in_time():
    assert RENEWAL_S + 4 <= RENEWED_S
