"""Servers that are too old are refused, and `upgrade` installs newer packages."""

import pytest

from redis_ha.cluster.judging import processes
from redis_ha.errors import CheckFailed, RedisHaError, UnsupportedVersion
from redis_ha.provision import upgrade
from redis_ha.version import Version
from tests.unit.builders import folders

OLD = "6.0.16"


def test_old_running_server_is_refused_before_any_change(fake):
    fake.machine("redis1").version = fake.machine("redis3").version = OLD
    with pytest.raises(UnsupportedVersion) as caught:
        fake.provision()
    assert str(caught.value) == (
        "Redis 6.0.16 on redis1, redis3; this needs Redis 7.0 or Valkey 8 or newer: "
        "`./inv upgrade` installs the OS's package; if that is too old, upgrade the OS"
    )
    assert (caught.value.exit_status, fake.events) == (2, [])


def test_old_package_is_refused_before_its_start(empty):
    empty.environment.nodes["redis2"].machine.version = OLD
    with pytest.raises(UnsupportedVersion, match=r"^Redis 6\.0\.16 on redis2; this needs "):
        empty.provision()
    assert {event.partition(" ")[2] for event in empty.events} == {"install packages"}


def test_up_replaces_old_local_processes(tmp_path):
    with pytest.raises(UnsupportedVersion, match=r": `\./inv up` starts a newer"):
        processes.require_supported_versions(folders(tmp_path), {"redis1": Version("Redis", OLD)})


def test_only_nodes_with_newer_packages_are_pending(fake):
    fake.machine("redis2").has_update = True
    pending = upgrade.pending(fake.environment)
    assert {name: str(change) for name, change in pending.items()} == {
        "redis2": "redis-server 1 -> 2"
    }
    assert fake.events == []


def test_restart_without_a_package_is_pending():
    assert str(upgrade.Pending((), ("redis",))) == "redis still runs the old version"


def test_local_nodes_cannot_be_upgraded(fake, tmp_path):
    with pytest.raises(RedisHaError, match="without packages of their own; upgrade redis-ser"):
        upgrade.require_packages(folders(tmp_path))
    upgrade.require_packages(fake.environment)


def test_upgrade_without_newer_packages_needs_no_healthy_set(fake):
    fake.machine("redis3").stop("redis")
    fake.upgrade()
    assert fake.restarts() == ["redis3"]


def test_upgrade_stops_at_a_node_that_stays_down(fake):
    fake.machine("redis1").has_update = fake.machine("redis3").has_update = True
    fake.machine("redis3").stop("redis")
    pending = upgrade.pending(fake.environment)
    fake.machine("redis3").failing.add("redis/upgrade.sh")
    with pytest.raises(CheckFailed, match=r"^stopped at redis3: .*left; left unchanged: redis1$"):
        upgrade.run(fake.environment, pending, fake.on_step, fake.log)
    assert fake.machine("redis1").has_update
