"""`status` and `doctor` say what stands in the way of a hand-over."""

from dataclasses import replace

import pytest

from redis_ha.cluster.changing.handover import turned_off
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import all_servers, send, server_connection
from redis_ha.doctor import run as doctor
from redis_ha.errors import RedisHaError
from redis_ha.operations.status import read_status
from redis_ha.roles import guard


def want_handover(fake):
    fake.change(replace(fake.topology.sentinel, handover=True))


@pytest.fixture
def with_handover(fake):
    want_handover(fake)
    fake.provision()
    return fake


def warnings(fake):
    found = read_status(fake.environment).found.warnings
    return [one.problem.partition(": ")[2] for one in found if one.kind == "no_handover"]


def test_working_handover_has_no_warning(with_handover):
    assert warnings(with_handover) == []


def test_guard_that_lacks_the_handover_is_a_warning_and_no_problem(with_handover):
    files = with_handover.machine("redis2").files
    files[guard.CONFIG] = files[guard.CONFIG].replace(b"handover yes\n", b"")
    assert warnings(with_handover) == ["it is off in the guard of redis2"]
    assert read_status(with_handover.environment).problems == []


def test_stopped_guard_is_named_only_if_the_handover_is_wanted(with_handover):
    with_handover.machine("redis3").stop("guard")
    assert warnings(with_handover) == ["redis3 has no working guard"]
    with_handover.change(replace(with_handover.topology.sentinel, handover=False))
    assert warnings(with_handover) == []


@pytest.mark.parametrize(
    ("name", "rule"),
    [("Sentinel redis2:26379", "-sentinel|is-master-down-by-addr"), ("redis1", "-client|pause")],
)
def test_server_that_refuses_the_guard_is_named(with_handover, name, rule):
    environment = with_handover.environment
    (server,) = (one for one in all_servers(environment) if one.name == name)
    with server_connection(environment, server) as client:
        send(client, "ACL", "SETUSER", "guard", rule)
    assert warnings(with_handover) == [f"{name} refuses the guard's commands"]


def test_one_sentinel_allows_no_handover(empty):
    first, *others = empty.topology.nodes
    nodes = (first, *(replace(node, sentinels=()) for node in others))
    empty.topology = replace(empty.topology, nodes=nodes)
    empty.change(replace(empty.topology.sentinel, handover=True, quorum=1))
    empty.provision()
    assert warnings(empty) == ["there is only one Sentinel"]


@pytest.mark.parametrize(
    ("version", "notes"),
    [("7.2.11", []), ("7.2.12", ["on, with Redis 7.2.12"]), ("8.10.0", ["on, with Redis 8.10.0"])],
)
def test_doctor_notes_a_version_that_no_drill_has_passed(with_handover, version, notes):
    snapshot = query.read_snapshot(with_handover.environment)
    first, *others = snapshot.nodes
    snapshot = replace(snapshot, nodes=(replace(first, version=version), *others))
    findings = doctor.examine_settings(with_handover.environment, snapshot)
    assert [one.now for one in findings if one.setting == "sentinel.handover"] == notes


def test_drill_stops_if_it_cannot_turn_the_handover_off(with_handover):
    environment = with_handover.environment
    with_handover.machine("redis1").stop("redis")
    with pytest.raises(RedisHaError), turned_off(environment, environment.node("redis1")):
        pytest.fail("the drill would measure a hand-over")
