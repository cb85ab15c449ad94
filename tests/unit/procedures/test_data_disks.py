"""A Redis that does not run on its data disk stops only if a master has its data."""

import pytest

from redis_ha.cluster.changing import restart
from redis_ha.errors import CheckFailed
from redis_ha.operations import lifecycle

NAMES = ("redis1", "redis2", "redis3")
STOPS_OF_ALL = {
    "restart": lambda fake: restart.restart_all(fake.environment),
    "down": lambda fake: lifecycle.down(fake.environment),
}


@pytest.mark.parametrize("command", STOPS_OF_ALL)
@pytest.mark.parametrize("fault", ["hidden", "unmounted"])
def test_master_keeps_running(fake, fault, command):
    fake.machine("redis1").disk_fault = fault
    with pytest.raises(CheckFailed, match=r"redis1: .* Redis was left running"):
        STOPS_OF_ALL[command](fake)
    assert fake.restarts() == []


def test_replica_without_its_disk_is_not_restarted(fake):
    fake.machine("redis2").disk_fault = "unmounted"
    with pytest.raises(CheckFailed, match="redis2: the data disk is not mounted"):
        fake.restart_rolling()
    assert "redis2" not in fake.restarts()


def test_rolling_restart_moves_all_nodes_and_keeps_the_files_of_their_disks(fake):
    keys = fake.keys()
    for name in NAMES:
        fake.machine(name).disk_fault = "hidden"
    assert len(fake.status()["problems"]) == 3
    fake.restart_rolling()
    assert (fake.keys(), fake.status()["problems"]) == (keys, [])
    for name in NAMES:
        assert any(".replaced-" in path for path in fake.machine(name).files)
