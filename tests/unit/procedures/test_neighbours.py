"""Sets that share machines. The neighbour has registered, and its servers are stopped."""

from dataclasses import replace

import pytest

from redis_ha import faults
from redis_ha.cluster.judging import shared_machines
from redis_ha.errors import CheckFailed, NotApplicable, RedisHaError
from redis_ha.faults.target import make_target
from redis_ha.kinds import Kind
from redis_ha.nodes import identity, neighbours
from redis_ha.operations import lifecycle, maintenance
from redis_ha.proc import Result
from redis_ha.provision import machines
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles import guard
from tests.unit.procedures.fake.node import FakeNode
from tests.unit.procedures.operators import Operator, team
from tests.unit.procedures.steps import lose

__all__ = ["team"]


@pytest.fixture
def anna(team):
    return team[0]


@pytest.fixture
def stranger(anna, tmp_path_factory):
    """An operator with an empty state folder."""
    return Operator(anna.fake, tmp_path_factory.mktemp("state"), anna.address)


@pytest.fixture
def cache(stranger):
    nodes = tuple(replace(spec, sentinels=(26380,)) for spec in stranger.topology.nodes)
    stranger.topology = replace(stranger.topology, name="pages", instance="cache", nodes=nodes)
    return stranger.edit(port=6380, maxmemory="1536mb")


@pytest.fixture
def registered(cache):
    neighbours.register(cache.environment)
    return cache


def refusal(operator, command=Operator.up):
    operator.fake.forget_events()
    with pytest.raises(RedisHaError) as error:
        command(operator)
    assert (error.value.exit_status, operator.fake.events) == (2, [])
    return str(error.value)


def purge(operator):
    lifecycle.down(operator.environment, "purge-data")


@pytest.mark.parametrize("command", [Operator.up, Operator.provision])
def test_stopped_neighbour_keeps_its_port_until_it_gives_up_the_machines(anna, registered, command):
    assert "`redis.port`: the set `pages`" in refusal(anna.edit(port=6380), command)
    for node in registered.environment.nodes.values():
        neighbours.deregister(node)
    neighbours.require_room(anna.environment)


def test_old_port_is_free_once_the_servers_have_moved(anna, cache):
    neighbours.register(anna.edit(port=7000).environment)
    assert "the set `default`" in refusal(cache.edit(port=6379))
    anna.up()
    neighbours.require_room(cache.environment)


@pytest.mark.parametrize("is_downgraded", [False, True])
def test_neighbour_of_an_earlier_release_is_refused_until_its_upgrade(anna, cache, is_downgraded):
    machine = anna.fake.machine("redis2")
    machine.files[guard.RELEASE] = b"0.7.0\n"
    if not is_downgraded:
        machine.remove(neighbours.FILE)
    assert refusal(cache).startswith("redis2: ")
    anna.up()
    neighbours.require_room(cache.environment)


@pytest.mark.parametrize("command", [Operator.up, purge])
def test_nodes_refuse_another_instance_for_their_inventory(anna, cache, command):
    cache.topology = replace(cache.topology, name=anna.topology.name)
    assert "installed without `instance`" in refusal(cache, command)


@pytest.mark.parametrize("command", [Operator.up, purge])
@pytest.mark.parametrize("is_registered", [True, False])
def test_application_server_takes_one_set_without_a_name(anna, stranger, command, is_registered):
    anna.add_application_server().up()
    machine = anna.fake.machine("app1")
    machine.files[neighbours.PROXY_CONFIG] = b"    server redis1 192.0.2.11:6379 check\n"
    if not is_registered:
        machine.remove(neighbours.FILE)
    neighbours.require_own_name(anna.environment)
    message = refusal(stranger.edit((4, 5, 6)).add_application_server(), command)
    assert "app1" in message
    assert "`instance`" in message
    machine.files[neighbours.FILE] = b""  # as the message advises
    neighbours.require_own_name(stranger.environment)


@pytest.mark.parametrize(
    ("limit", "fixes"), [("320mb", []), ("1gb", ["set at most 320mb, or add memory"])]
)
def test_memory_of_all_sets_adds_up(anna, registered, limit, fixes):
    warnings = machines.memory_warnings(anna.edit(maxmemory=limit).environment)
    assert [warning.fix for warning in warnings] == fixes


@pytest.mark.parametrize(("free_mib", "kinds"), [(3, []), (1, [Kind.LOW_DISK])])
def test_snapshots_of_all_sets_add_up(anna, registered, free_mib, kinds):
    machine = anna.fake.machine("redis1")
    machine.free_mib = free_mib
    for operator in (anna, registered):
        machine.files[f"{operator.topology.layout.data}/aof/1.base.rdb"] = bytes(1 << 20)
    assert [finding.kind for finding in shared_machines.diagnose(anna.environment)] == kinds


def test_maintenance_approves_no_shared_machine(anna, registered):
    folder = registered.topology.layout.path(f"{guard.STATE}/maintenance")
    result = maintenance.begin(anna.environment, "redis3", print)
    assert "maintenance redis3 on --inventory pages" in result
    assert "may be stopped" not in result
    maintenance.end(anna.environment, "redis3")
    anna.fake.machine("redis3").files[f"{folder}/192.0.2.12"] = b""
    with pytest.raises(CheckFailed, match=r"192\.0\.2\.12"):
        maintenance.begin(anna.environment, "redis3", print)


@pytest.mark.parametrize(("target", "entry"), [("redis3", "192.0.2.13"), ("all", "all")])
def test_end_of_maintenance_names_the_neighbour_that_still_has_it(anna, registered, target, entry):
    assert "pages" not in maintenance.end(anna.environment, target)
    path = registered.topology.layout.path(f"{guard.STATE}/maintenance/{entry}")
    anna.fake.machine("redis3").files[path] = b""
    command = f"maintenance {target} off --inventory pages"
    assert command in maintenance.end(anna.environment, target)


@pytest.mark.parametrize("is_lost", [False, True])
def test_replacement_names_the_neighbour_of_the_old_machine(anna, registered, is_lost):
    if is_lost:
        path = registered.topology.layout.path(identity.INVENTORY)
        anna.fake.machine("redis1").files[path] = b'{"nodes": [{"address": "192.0.2.13"}]}'
        lose(anna.fake, "redis3")
    (line,) = lifecycle.up(anna.edit((1, 2, 4)).run(ScriptRun.for_servers)).remaining
    assert "192.0.2.13" in line
    assert "up --inventory pages" in line


def begin_maintenance(operator):
    maintenance.begin(operator.environment, "redis1", print)


@pytest.mark.parametrize(
    ("command", "failing"),
    [
        (Operator.up, "ls /var/lib/redis-sets"),
        (Operator.up, "cat /proc/net/tcp"),
        (purge, "ls /var/lib/redis-sets"),
        (begin_maintenance, "ls /var/lib/redis-sets"),
        (begin_maintenance, "ls /var/lib/redis-sets/cache"),
        (begin_maintenance, "ps -C"),
    ],
)
def test_failed_listing_stops_the_command(anna, registered, monkeypatch, command, failing):
    def execute(node, command, original=FakeNode.execute):
        if " ".join(command.argv).startswith(failing):
            return Result(command.argv, 1, "", "Input/output error")
        return original(node, command)

    monkeypatch.setattr(FakeNode, "execute", execute)
    assert "Input/output error" in refusal(anna, command)


def test_faults_of_a_machine_are_refused(anna, registered):
    names = {name for name in faults.FAULTS if name.startswith("partition")}
    for name in names | {"loss", "disk-full", "power", "upgrade"}:
        target = make_target(anna.environment, "master", faults.NODE, "redis1", 0)
        with pytest.raises(NotApplicable, match="`pages`"):
            faults.inject(name, target)


def test_servers_of_a_set_that_has_left_are_still_neighbours(anna, registered):
    node = registered.environment.node("redis1")
    assert neighbours.describe(registered.environment, [node]) == "the set `default` on redis1"
    neighbours.deregister(anna.environment.node("redis1"))
    assert "port 6379" in neighbours.describe(registered.environment, [node])
