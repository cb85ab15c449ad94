"""Servers that another tool has installed: redis-ha adopts them, and leaves them again."""

from dataclasses import replace

import pytest

from redis_ha import secrets, state
from redis_ha.errors import CheckFailed, NotApplicable, RedisHaError
from redis_ha.guard import history
from redis_ha.nodes import audit
from redis_ha.providers import HOSTS
from redis_ha.provision import uninstall
from tests.unit.procedures import sets
from tests.unit.procedures.fake import rdb
from tests.unit.procedures.sets import KEYS

pytestmark = pytest.mark.slow


@pytest.fixture
def foreign(empty):
    return sets.foreign(empty)


def test_adoption_takes_a_backup_and_writes_what_runs(foreign):
    backup = sets.adopt(foreign)
    assert (rdb.load(backup.path.read_bytes()), foreign.events) == (KEYS, ["redis2 redis SYNC"])
    redis, sentinel = foreign.topology.redis, foreign.topology.sentinel
    assert (redis.maxmemory, redis.is_append_only) == ("64mb", False)
    assert (sentinel.master_name, sentinel.down_after_ms) == ("shop", 5000)
    passwords = foreign.environment.secrets
    assert (passwords.redis, passwords.sentinel) == (sets.PASSWORD, "")


def test_adoption_warns_of_transactions_that_a_restart_would_skip(foreign):
    for server in map(foreign.redis, foreign.world.machines):
        server.set("appendonly", "yes")
        server.set_user("default", ["-flushall"])
        server.set_user("admin", ["on", ">secret", "~*", "+@all"])
    sets.adopt(foreign)
    assert sum("on, with fewer rights than admin" in line for line in foreign.lines) == 1


def test_first_provision_adds_the_guard_and_changes_no_server(foreign):
    before = [(server.pid, dict(server.settings)) for server in foreign.world.servers()]
    sets.adopt(foreign)
    foreign.provision()
    assert foreign.master.settings["masteruser"] == "held:"
    after = [
        (server.pid, server.settings | {"masteruser": ""}) for server in foreign.world.servers()
    ]
    assert after == before
    assert all("guard" in machine.running for machine in foreign.world.machines.values())
    assert (foreign.keys(), foreign.problems()) == ([KEYS] * 3, [])


def stop_sentinel(fake):
    fake.machine("redis3").stop("sentinel")


def change_memory(fake):
    fake.redis("redis3").set("maxmemory", "1gb")


def mark_as_managed(fake):
    fake.machine("redis2").files["/etc/redis/redis.conf"] += b"# Managed by redis-ha\n"


def use_the_name(fake):
    file = state.folder("shop", HOSTS) / secrets.FILE
    file.write_text('{"redis": "of other servers", "sentinel": ""}')


@pytest.mark.parametrize(
    ("change", "kind", "reason"),
    [
        (stop_sentinel, CheckFailed, "only a healthy set"),
        (change_memory, CheckFailed, "one `maxmemory` for all nodes"),
        (mark_as_managed, NotApplicable, "managed by redis-ha already"),
        (use_the_name, RedisHaError, "name of another environment"),
    ],
)
def test_refused_adoption_writes_no_inventory(foreign, change, kind, reason):
    change(foreign)
    with pytest.raises(kind, match=reason):
        sets.adopt(foreign)
    assert not (state.STATE / "shop.toml").exists()


def leave(fake):
    uninstall.leave(fake.environment, fake.log, opens_ports=True, is_check=False)


def priorities(fake):
    """Return the priority of each Redis, now and after a restart."""
    servers = [fake.redis(name) for name in fake.world.machines]
    return [
        {one.settings["replica-priority"] for one in (server, server.restarted())}
        for server in servers
    ]


def test_adopted_servers_get_their_own_priorities_back(foreign):
    foreign.redis("redis2").set("replica-priority", "10")
    foreign.redis("redis3").set("replica-priority", "0")
    sets.adopt(foreign)
    foreign.provision()
    assert foreign.redis("redis2").settings["replica-priority"] == "100"
    leave(foreign)
    assert priorities(foreign) == [{"100"}, {"10"}, {"0"}]
    assert state.last_used("shop") is None


def test_own_servers_run_on_and_fail_over_without_redis_ha(fake):
    leave(fake)
    assert [event for event in fake.events if " stop " in event and "guard" not in event] == []
    assert priorities(fake) == [{"100"}] * 3
    users, files, passwords = uninstall.remaining(fake.environment, opens_ports=False)
    assert ("ACL users stay" in users, audit.LOG in files) == (True, True)
    assert passwords.startswith("the passwords stay in")
    assert list(uninstall.irreversible(fake.environment)) == []
    fake.machine("redis1").stop("redis")
    fake.sleep(5)
    assert fake.master.keys == KEYS


def test_leave_removes_the_history_and_names_what_stays_or_is_lost(empty):
    fake = sets.with_tls(empty)
    machine, folder = fake.machine("redis2"), f"/var/lib/redis/{history.FOLDER}"
    machine.files[f"{folder}/1/1.incr"] = b"a deleted customer"
    machine.files["/var/lib/redis/appendonlydir.replaced-1/1.aof"] = b"another one"
    lost_history, no_return = uninstall.irreversible(fake.environment)
    assert ("history is deleted" in lost_history, "not support TLS" in no_return) == (True, True)
    uninstall.leave(fake.environment, fake.log, opens_ports=False, is_check=True)
    assert (f"redis2: removes {folder}" in fake.lines, fake.events) == (True, [])
    leave(fake)
    assert machine.below(folder) == []
    replaced, certificates, *_ = uninstall.remaining(fake.environment, opens_ports=False)
    assert replaced == "redis2 keeps replaced data in /var/lib/redis: appendonlydir.replaced-1"
    assert certificates.startswith("TLS stays on: renew the certificates yourself before 20")


def test_no_leave_while_a_redis_is_down(fake):
    fake.machine("redis3").stop("redis")
    fake.forget_events()
    with pytest.raises(RedisHaError, match="redis3 is down"):
        leave(fake)
    assert fake.events == []


def test_redis_writes_its_append_only_file_before_its_configuration_names_it(empty):
    fake = sets.adopted(empty)
    redis = fake.topology.redis
    fake.change(replace(redis, directives={**redis.directives, "appendonly": "yes"}))
    fake.provision()
    restarted = [fake.redis(name).restarted() for name in fake.world.machines]
    assert [(one.settings["appendonly"], one.keys) for one in restarted] == [("yes", KEYS)] * 3
