"""A new node gets all its packages before its first service starts."""

from dataclasses import replace

import pytest

from redis_ha.provision import apply
from redis_ha.provision.scripts import ScriptRun
from tests.unit.procedures.fake.world import Refused

PACKAGES = "redis1 install the proxy's packages"


@pytest.fixture
def new(empty):
    """The first node also has an optional role."""
    first, *others = empty.topology.nodes
    nodes = (replace(first, roles=("redis", "proxy")), *others)
    empty.topology = replace(empty.topology, nodes=nodes)
    return empty


def provision_required(fake):
    apply.provision_required(ScriptRun.for_servers(fake.environment, fake.on_step, fake.log))


def test_packages_of_an_optional_role_come_before_redis(new):
    provision_required(new)
    assert new.events.index(PACKAGES) < new.events.index("redis1 start redis")
    new.forget_events()
    provision_required(new)
    assert PACKAGES not in new.events


def test_redis_starts_although_they_fail(new):
    def refuse():
        raise Refused("no such package")

    new.after(PACKAGES, refuse)
    provision_required(new)
    assert new.problems() == []
    assert [step.node for step in new.steps if step.result == "failed"] == ["redis1"]
