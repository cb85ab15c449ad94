"""Work on the set while an application server does not answer."""

import inspect
from dataclasses import replace
from ipaddress import ip_network

import pytest

from redis_ha import roles
from redis_ha.cli import provision as cli
from redis_ha.cli.task import require_servers
from redis_ha.errors import CheckFailed, NotApplicable
from redis_ha.inventory.access import Access
from redis_ha.nodes.tls import NODE_CERTIFICATE
from redis_ha.operations import checks, lifecycle, renewal, rotation
from redis_ha.operations.status import heal
from redis_ha.provision import application_servers, uninstall
from redis_ha.provision.access import certificates, firewall
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.scripts import ScriptRun
from tests.unit.builders import changed
from tests.unit.procedures import sets
from tests.unit.procedures.steps import change_redis

pytestmark = pytest.mark.usefixtures("in_production")

APP1 = "192.0.2.21"
LOCKOUT = "would lock out app1, .* remove it from the inventory"


def run(fake, procedure, *arguments, **options):
    """Run a procedure as its task does."""
    living = require_servers(fake.environment)
    return procedure(living, *arguments, fake.on_step, fake.log, **options)


def up(fake, **options):
    return lifecycle.up(
        ScriptRun.for_servers(fake.environment, fake.on_step, fake.log, ProvisionRequest(**options))
    )


def rotate(fake, only="", **options):
    return run(fake, rotation.rotate, only, **options)


def provision(fake, role="all"):
    inspect.unwrap(cli.provision[role].body)(fake.environment)


def add_app1(fake):
    nodes = fake.topology.nodes
    app1 = replace(nodes[0], name="app1", host=21, roles=("proxy",), sentinels=())
    fake.topology = replace(fake.topology, nodes=(*nodes, app1))
    fake.environment.node("app1").machine.is_reachable = False


def set_access(fake, **keys):
    fake.change(replace(fake.topology.table(Access), **keys))


@sets._healthy
def installed(fake):
    fake.change(Access(tls=True, allow_from=(ip_network("203.0.113.0/24"),)))
    add_app1(fake)
    up(fake)


@pytest.fixture
def fake(empty):
    """Production servers with TLS, users and a firewall; app1 does not answer."""
    return installed(empty)


def test_up_does_everything_else_and_names_the_machine_at_the_end(fake):
    fake.machine("redis3").stop("redis")
    change_redis(fake, databases=32)
    set_access(fake, allow_from=(ip_network("198.51.100.0/24"),))
    result = up(fake)
    assert (fake.problems(), fake.keys()) == ([], [sets.KEYS] * 3)
    assert fake.redis("redis3").settings["databases"] == "32"
    rules = fake.machine("redis1").text(firewall.RULES[0])
    assert ("198.51.100.0/24" in rules, APP1 in rules) == (True, True)
    with pytest.raises(CheckFailed, match=r"^Redis is up, .*app1: no SSH; fix that, then repeat"):
        result.require_complete()


def test_provision_fails_only_if_it_has_skipped_one_of_its_roles(fake):
    change_redis(fake, databases=32)
    provision(fake, "redis")
    assert fake.master.settings["databases"] == "32"
    for role in ("all", "proxy"):
        with pytest.raises(CheckFailed, match=r"^skipped app1; "):
            provision(fake, role)


def set_sentinel_ports(fake):
    nodes = (
        replace(spec, sentinels=(26380,) * len(spec.sentinels)) for spec in fake.topology.nodes
    )
    fake.topology = replace(fake.topology, nodes=tuple(nodes))


def add_redis(fake, priority=100):
    nodes = fake.topology.nodes
    new = replace(nodes[0], name="redis4", host=14, priority=priority, sentinels=())
    fake.topology = replace(fake.topology, nodes=(*nodes, new))


LOCKOUTS = {
    "access.tls": lambda fake: set_access(fake, tls=False),
    "access.users": lambda fake: set_access(fake, users=False),
    "redis.port": lambda fake: change_redis(fake, port=6380),
    "master_name": lambda fake: fake.change(changed(fake.topology.sentinel, master_name="shop")),
    "the Sentinels": set_sentinel_ports,
    "new node redis4": add_redis,
}


@pytest.mark.parametrize("name", LOCKOUTS)
@pytest.mark.parametrize("command", [up, rotate, provision])
def test_change_that_would_lock_its_proxy_out_is_refused(fake, name, command):
    LOCKOUTS[name](fake)
    with pytest.raises(NotApplicable, match=f"{name}.* {LOCKOUT}"):
        command(fake)
    assert fake.events == []


def test_the_way_on_is_to_remove_it_from_the_inventory(fake):
    set_access(fake, tls=False)
    fake.topology = replace(fake.topology, nodes=fake.topology.redis_nodes)
    del fake.world.machines["app1"]
    up(fake, confirm=bool).require_complete()
    assert not fake.environment.tls.is_used


def test_node_that_never_becomes_master_locks_nobody_out(fake):
    add_redis(fake, priority=0)
    assert len(up(fake).snapshot.replicas) == 3


def test_node_that_its_proxy_has_missed_must_not_become_master_later(fake):
    add_redis(fake, priority=0)
    up(fake)
    up(fake)
    *others, new = fake.topology.nodes
    fake.topology = replace(fake.topology, nodes=(*others, replace(new, priority=100)))
    with pytest.raises(NotApplicable, match=f"new node redis4 {LOCKOUT}"):
        up(fake)
    application_servers.record_current(fake.environment, roles.registry().values())  # app1 was back
    assert fake.redis(up(fake).snapshot.replicas[-1].name).settings["replica-priority"] == "100"


def test_its_proxy_does_not_lose_the_sentinels_one_by_one(fake):
    def move_sentinel(name):
        nodes = fake.topology.nodes
        moved = (replace(one, sentinels=(26380,)) if one.name == name else one for one in nodes)
        fake.topology = replace(fake.topology, nodes=tuple(moved))
        up(fake)

    move_sentinel("redis2")
    with pytest.raises(NotApplicable, match=f"half of the Sentinels or more {LOCKOUT}"):
        move_sentinel("redis3")


def test_machine_that_was_never_installed_blocks_no_change(empty):
    fake = sets.with_users(empty)
    up(fake)
    add_app1(fake)
    set_access(fake, tls=True)
    assert [*up(fake).machine_problems] == ["app1"]
    assert fake.environment.tls.is_used


def test_variable_does_not_replace_the_password_of_its_proxy(fake, monkeypatch):
    monkeypatch.setenv("REDIS_HA_USER_APP_PASSWORD", "not-used-by-a-proxy")
    up(fake)
    monkeypatch.setenv("REDIS_HA_USER_MONITOR_PASSWORD", "used-by-the-proxy")
    with pytest.raises(NotApplicable, match=f"new password of `monitor` {LOCKOUT}"):
        up(fake)


def test_rotation_keeps_the_password_of_its_proxy(fake, monkeypatch):
    waiting = {"monitor": ["app1"], "proxy": ["app1"]}
    old = {user: fake.environment.secrets[f"user_{user}"] for user in waiting}
    assert rotate(fake).waiting.keys() == {"app", "default", *waiting}
    with pytest.raises(NotApplicable, match=f"old password of `monitor` {LOCKOUT}"):
        rotate(fake, finish=True)
    assert rotate(fake, "app", finish=True).done == ("app",)
    assert rotate(fake) == rotation.Rotation(("default",), waiting)
    up(fake)
    for server in fake.world.servers():
        assert all(server.users[user].accepts(password) for user, password in old.items())


def test_certificates_are_renewed_but_the_ca_stays(fake):
    old, trusted = fake.machine("redis1").text(NODE_CERTIFICATE), fake.environment.tls.trusted
    with pytest.raises(NotApplicable, match=f"a new CA {LOCKOUT}"):
        run(fake, renewal.replace_authority, confirm=bool)
    run(fake, renewal.renew)
    assert fake.machine("redis1").text(NODE_CERTIFICATE) != old
    assert fake.environment.tls.trusted == trusted


def test_up_installs_no_new_ca(fake):
    certificates.store_of(fake.environment).prepare_authority()
    with pytest.raises(NotApplicable, match=f"a new CA {LOCKOUT}"):
        up(fake)


def test_commands_for_the_servers_skip_it(fake):
    living = require_servers(fake.environment)
    assert checks.reset_master(living) == "redis1 is master already"
    assert heal(living, fake.log).problems == []
    uninstall.leave(living, fake.log, opens_ports=True, is_check=True)
    assert "redis1: the firewall is removed" in fake.lines


def test_machine_with_a_server_is_not_skipped(fake):
    fake.machine("redis3").is_reachable = False
    with pytest.raises(CheckFailed, match="redis3: no SSH"):
        require_servers(fake.environment)


def test_down_stops_the_servers_and_names_it(fake):
    with pytest.raises(CheckFailed, match=r"^skipped app1; "):
        lifecycle.down(fake.environment)
    assert fake.world.servers() == []


def test_removed_server_gets_the_command_that_stops_its_proxy(fake, monkeypatch):
    fake.topology = replace(fake.topology, nodes=fake.topology.nodes[:3])
    fake.machine("app1").is_reachable = True
    (advice,) = up(fake, confirm=bool).remaining
    assert advice.endswith("`sudo systemctl disable --now redis-proxy.service`")
    assert up(fake).remaining == []


def test_firewall_keeps_the_second_address_of_a_silent_node(fake):
    fake.machine("redis3").source = "198.51.100.3"
    assert len(firewall.diagnose(fake.environment)) == 2
    up(fake)
    assert firewall.diagnose(fake.environment) == []
    firewall.apply(
        fake.environment.without(["redis3", "app1"]), fake.on_step, fake.log, is_check=False
    )
    assert "198.51.100.3" in fake.machine("redis1").text(firewall.RULES[0])
