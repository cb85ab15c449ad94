"""`status` and `doctor` say what stands in the way of a hand-over."""

from dataclasses import replace

import pytest

from redis_ha import inventory
from redis_ha.cluster import query
from redis_ha.cluster.client import all_servers, send, server_connection
from redis_ha.cluster.handover_obstacles import layout_obstacles
from redis_ha.doctor import run as doctor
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
    return [
        warning.problem.partition(": ")[2] for warning in read_status(fake.environment).warnings
    ]


def test_working_handover_has_no_warning(with_handover):
    assert warnings(with_handover) == []


def test_guard_that_lacks_the_handover_is_a_warning_and_no_problem(with_handover):
    files = with_handover.machine("redis2").files
    files[guard.CONFIG] = files[guard.CONFIG].replace(b"handover yes\n", b"")
    assert warnings(with_handover) == ["the guard of redis2 lacks it"]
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
    assert warnings(with_handover) == [f"{name} refuses commands of the guard"]


def layout(*changes, min_replicas=1):
    topology = inventory.load("default")
    nodes = (replace(node, **change) for node, change in zip(topology.nodes, changes, strict=False))
    settings = replace(topology.redis, min_replicas_to_write=min_replicas)
    return replace(topology, nodes=tuple(nodes)).with_tables(settings)


LAYOUTS = {
    "only one Sentinel": layout({}, {"sentinels": ()}, {"sentinels": ()}),
    "no replica may become master": layout({}, {"priority": 0}, {"priority": 0}),
    "fewer replicas than": layout({}, {}, {}, min_replicas=2),
}


@pytest.mark.parametrize(("reason", "topology"), LAYOUTS.items(), ids=LAYOUTS)
def test_layout_that_allows_no_handover(reason, topology):
    (obstacle,) = layout_obstacles(topology)
    assert reason in obstacle.problem


@pytest.mark.parametrize("name", ["default", "two-nodes"])
def test_shipped_layouts_allow_the_handover(name):
    assert [*layout_obstacles(inventory.load(name))] == []


@pytest.mark.parametrize(
    ("version", "notes"), [("7.2.11", []), ("8.10.0", ["on, with Redis 8.10.0"])]
)
def test_doctor_notes_a_version_that_no_drill_has_passed(with_handover, version, notes):
    snapshot = query.read_snapshot(with_handover.environment)
    first, *others = snapshot.nodes
    snapshot = replace(snapshot, nodes=(replace(first, version=version), *others))
    findings = doctor.examine_settings(with_handover.environment, snapshot)
    assert [one.now for one in findings if one.setting == "sentinel.handover"] == notes
