"""The proxy's login is tested before anything changes."""

from dataclasses import replace

import pytest

from redis_ha import roles
from redis_ha.errors import NotApplicable
from redis_ha.provision import checks
from redis_ha.provision.access import proxy_login
from redis_ha.provision.checks import Scope
from redis_ha.provision.scripts import ScriptRun
from redis_ha.proxy import barrier
from tests.unit.procedures import sets


def add_proxy(fake):
    first, *others = fake.topology.nodes
    nodes = (replace(first, roles=(*first.roles, roles.PROXY)), *others)
    fake.topology = replace(fake.topology, nodes=nodes)


def check_proxy(fake):
    """Run the checks of `provision.proxy`."""
    proxy = roles.registry()[roles.PROXY]
    checks.before_change(ScriptRun(fake.environment, [proxy], fake.on_step, fake.log))


def as_of_an_earlier_release(fake):
    for server in fake.world.servers():
        del server.users["proxy"]


def test_proxy_alone_waits_until_the_servers_have_its_user(fake):
    topology = fake.topology
    as_of_an_earlier_release(fake)
    add_proxy(fake)
    with pytest.raises(NotApplicable, match=r"user `proxy` yet; `./inv up` creates the user"):
        check_proxy(fake)
    fake.topology = topology
    fake.provision()
    add_proxy(fake)
    check_proxy(fake)
    assert fake.restarts() == []


@pytest.mark.parametrize("is_ours", [False, True], ids=["by hand", "of an application"])
def test_other_user_of_that_name_is_not_replaced(fake, is_ours):
    as_of_an_earlier_release(fake)
    password = fake.environment.secrets["user_proxy"] if is_ours else "another-password"
    fake.master.set_user("proxy", ["on", f">{password}", "~*", "+@all"])
    with pytest.raises(NotApplicable, match="already has a user `proxy`"):
        fake.provision()
    assert fake.master.users["proxy"].may("GET")


def test_own_user_gets_its_rights_back(fake):
    fake.master.set_user("proxy", ["-wait"])
    fake.provision()
    assert fake.master.users["proxy"].may("WAIT")


def test_up_prints_the_rights_that_an_adopted_server_lacks(empty):
    fake = sets.adopted(empty)
    add_proxy(fake)
    check_proxy(fake)
    fake.redis("redis2").set_user("default", ["-spublish"])
    with pytest.raises(NotApplicable, match="nothing was changed") as raised:
        checks.before_change(ScriptRun.for_servers(fake.environment, print), Scope.NODES)
    assert raised.value.details == ["redis2: ACL SETUSER default +spublish &__sentinel__:barrier"]
    assert fake.events == []


def test_tested_channel_is_that_of_the_proxy():
    assert proxy_login.BARRIER == barrier.CHANNEL
