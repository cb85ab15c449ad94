"""Fewer databases and a lower `maxmemory`: what is refused, and what comes before a restart."""

from dataclasses import replace

import pytest

from redis_ha.errors import NotApplicable
from redis_ha.inventory.access import Access
from redis_ha.operations import lifecycle, rotation
from redis_ha.provision import capacity
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles.redis import Redis
from tests.unit.procedures.fake import redis_server, scripts
from tests.unit.procedures.fake.config import LIMITS
from tests.unit.procedures.sets import KEYS
from tests.unit.procedures.steps import change_redis, running, stop

MIB = 1 << 20


@pytest.fixture
def report(monkeypatch):
    """Return a function that adds fields to INFO of every Redis."""
    info = redis_server.Redis.info
    return lambda **more: monkeypatch.setattr(redis_server.Redis, "info", lambda s: info(s) | more)


def limits(fake):
    return {int(fake.redis(name).settings["maxmemory"]) // MIB for name in running(fake)}


@pytest.mark.parametrize(("databases", "refused"), [(16, True), (40, True), (41, False)])
def test_databases_with_keys_cannot_be_removed(databases, refused):
    reason = capacity.database_refusal(databases, {0, 40})
    assert (reason is not None) is refused
    assert reason is None or "removes databases with keys (40): set at least 41" in reason


def test_all_files_are_rewritten_before_the_first_restart(fake):
    change_redis(fake, databases=8)
    fake.provision(is_check=True)
    assert "redis1: Redis rewrites its append-only file for fewer databases" in fake.lines
    assert fake.events == []
    fake.provision()
    assert fake.events[:3] == [f"redis{number} redis BGREWRITEAOF" for number in (1, 2, 3)]
    assert fake.keys() == [KEYS] * 3


def test_stopped_replica_with_commands_for_a_removed_database_is_refused(fake, monkeypatch):
    monkeypatch.setitem(scripts.SCRIPTS, "redis/highest-database.sh", lambda *_: ["8"])
    fake.machine("redis3").stop("redis")
    fake.forget_events()
    change_redis(fake, databases=8)
    with pytest.raises(NotApplicable, match="file of redis3 has commands for it; first"):
        fake.provision()
    assert fake.events == []


@pytest.mark.parametrize(
    ("settings", "reason"),
    [({"databases": 9}, r"with keys \(9\)"), ({"maxmemory": "9mb"}, "evict")],
)
def test_stopped_set_stays_stopped_after_a_refusal(fake, report, settings, reason):
    report(db9="keys=1,expires=0", used_memory=10 * MIB)
    stop(fake)
    change_redis(fake, **settings)
    with pytest.raises(NotApplicable, match=reason):
        fake.provision()
    assert running(fake) == []


def test_full_set_names_its_memory_when_it_refuses_a_rotation_or_tls(fake, report):
    report(maxmemory=9 * MIB, used_memory=10 * MIB)
    with pytest.raises(NotApplicable, match="rotated yet; redis1 rejects writes that need memory"):
        rotation.rotate(fake.environment, "app", fake.on_step, fake.log)
    fake.change(Access(tls=True))
    with pytest.raises(NotApplicable, match="on yet; redis1 rejects writes that need memory"):
        fake.provision()


def test_stopped_set_gets_settings_that_fit(fake):
    stop(fake)
    change_redis(fake, databases=8, maxmemory="9mb")
    lifecycle.up(ScriptRun.for_servers(fake.environment, fake.on_step, fake.log))
    assert (fake.keys(), limits(fake)) == ([KEYS] * 3, {9})
    assert not [event for event in fake.events if "BGREWRITEAOF" in event]


def test_limit_below_the_memory_in_use_needs_its_flag(fake, report):
    report(used_memory=100 * MIB)
    change_redis(fake, maxmemory="64mb")
    fake.provision(is_check=True)
    assert "below the 100.0 MiB in use, and Redis would evict keys" in fake.lines[0]
    with pytest.raises(NotApplicable, match="`--evict`"):
        fake.provision(confirm=lambda _: True)
    assert fake.events == []
    fake.provision(may_evict=True)
    assert limits(fake) == {64}


def test_smaller_backlog_makes_room(fake, report):
    report(used_memory=80 * MIB, mem_replication_backlog=32 * MIB)
    change_redis(fake, maxmemory="64mb")
    fake.provision()
    assert limits(fake) == {64}


def test_backlog_beyond_the_free_memory_needs_its_flag(fake, report):
    report(used_memory=200 * MIB, mem_replication_backlog=32 * MIB)
    change_redis(fake, directives={"repl-backlog-size": "80mb"})
    fake.provision()
    change_redis(fake, directives={"repl-backlog-size": "100mb"})
    with pytest.raises(NotApplicable, match=r"needs 268.0 MiB.*`--evict`"):
        fake.provision()
    assert fake.redis("redis1").settings["repl-backlog-size"] == str(80 * MIB)
    fake.provision(may_evict=True)
    assert fake.redis("redis1").settings["repl-backlog-size"] == str(100 * MIB)
    assert not [event for event in fake.events if " stop " in event]


def hard_limits(fake):
    return {int(fake.redis(name).settings[LIMITS].split()[5]) // MIB for name in running(fake)}


def test_output_limit_follows_maxmemory_without_a_restart(fake):
    for maxmemory, limit in (("10gb", 2560), ("2gb", 512), ("1gb", 256)):
        change_redis(fake, maxmemory=maxmemory)
        fake.provision()
        assert hard_limits(fake) == {limit}
    assert not [event for event in fake.events if " stop " in event]
    fake.forget_events()
    fake.provision()
    assert fake.events == []


@pytest.mark.parametrize("before", ["256mb", "4gb", "10gb"])
def test_output_limit_of_an_operator_stays(fake, before):
    change_redis(fake, maxmemory=before)
    fake.provision()
    fake.redis("redis2").set(LIMITS, "replica 3gb 3gb 10")
    change_redis(fake, maxmemory="10gb")
    fake.provision()
    assert hard_limits(fake) == {2560, 3072}


def test_full_cache_is_no_obstacle_to_a_replica_with_another_limit(fake, report):
    report(used_memory=257 * MIB)
    fake.redis("redis3").set("maxmemory", "1gb")
    fake.provision()
    assert limits(fake) == {256}


@pytest.mark.parametrize(
    ("limit", "backlog", "clients"),
    [
        ("24mb", "3mb", "6mb"),
        ("2gb", "32mb", "512mb"),
        ("0", "32mb", "0"),
        ("1000001", "125000", "250000"),
    ],
)
def test_buffers_fit_the_limit(limit, backlog, clients):
    table = Redis(maxmemory=limit)
    assert table.backlog_size == backlog
    assert f"maxmemory-clients {clients}" in table.lines
    assert "maxmemory-clients 5%" in replace(table, directives={"maxmemory-clients": "5%"}).lines


def test_only_the_first_run_recommends_a_backlog(empty):
    change_redis(empty, maxmemory="10gb")
    for _ in range(2):
        empty.provision()
        assert sum('add `repl-backlog-size = "auto"`' in line for line in empty.lines) == 1
