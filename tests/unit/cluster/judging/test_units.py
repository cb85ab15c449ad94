"""Findings about units. tests/suites/production/test_unit_names.py has them from a real systemd."""

from types import SimpleNamespace

import pytest

from redis_ha import inventory
from redis_ha.cluster.judging import units
from redis_ha.roles.adopted import Adopted
from tests.unit.nodes.doubles import RecordingNode

PACKAGED = {
    "Id": "redis.service",
    "FragmentPath": "/usr/lib/systemd/system/redis.service",
    "LoadState": "loaded",
    "ActiveState": "active",
    "UnitFileState": "enabled",
}
LOCAL = {"FragmentPath": "/etc/systemd/system/redis.service"}
CASES = {
    "of Enterprise Linux": ({}, []),
    "ours for Valkey": ({**LOCAL, "Description": "redis-server with redis.conf"}, []),
    "handwritten": (LOCAL, ["foreign_unit"]),
    "handwritten Sentinel": ({**LOCAL, "Id": "redis-sentinel.service"}, ["foreign_unit"]),
    "disabled": ({"UnitFileState": "disabled"}, ["not_enabled"]),
    "masked": ({**LOCAL, "LoadState": "masked", "UnitFileState": "masked"}, ["not_enabled"]),
    "taken down": ({"UnitFileState": "disabled", "ActiveState": "inactive"}, []),
}


def kinds(properties, *tables):
    topology, node = inventory.load("default").with_tables(*tables), RecordingNode()
    node.is_machine, node.processes = True, topology.processes(topology.node("redis1"))
    node.servers = node.processes.of("redis", "sentinel")
    node.unit_files = "".join(f"{key}={value}\n" for key, value in (PACKAGED | properties).items())
    return [finding.kind for finding in units.diagnose(SimpleNamespace(nodes={node.name: node}))]


@pytest.mark.parametrize(("properties", "expected"), CASES.values(), ids=CASES)
def test_unit_has_these_findings(properties, expected):
    assert kinds(properties) == expected


def test_adopted_unit_may_be_handwritten():
    assert kinds(LOCAL, Adopted(redis_unit="redis.service")) == []
