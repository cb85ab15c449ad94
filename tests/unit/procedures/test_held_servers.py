"""Servers start held: `up`, `status` and planned stops with marks, and with data that have none."""

import re
from dataclasses import replace

import pytest

from redis_ha.cluster.changing import restart
from redis_ha.cluster.judging import guards
from redis_ha.errors import CheckFailed, DataUnclear, NotApplicable, RedisHaError
from redis_ha.guard.disk import ALARM
from redis_ha.operations import drift, lifecycle
from redis_ha.operations.status import read_status
from redis_ha.provision import first_master, guard, uninstall
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles.guard import NOTE, OLD_NOTE, REPLACED, STATE
from redis_ha.templates import read_source
from tests.unit.procedures import sets
from tests.unit.procedures.fake import rdb
from tests.unit.procedures.fake.machine import DATA
from tests.unit.procedures.sets import KEYS

NAMES = ("redis1", "redis2", "redis3")
NEWER = {**KEYS, "order": "paid"}
BASE = f"{DATA}/appendonlydir/appendonly.aof.1.base.rdb"


def up(fake, **options):
    return lifecycle.up(
        ScriptRun.for_servers(fake.environment, fake.on_step, fake.log, ProvisionRequest(**options))
    )


def verdict(fake):
    return read_status(fake.environment).verdict


def power_off(fake, *names):
    for machine in map(fake.machine, names or NAMES):
        for process in ("sentinel", "redis", "guard"):
            if program := machine.running.pop(process, None):
                program.stop()


def boot(fake, *names, wait_s=10):
    for machine in map(fake.machine, names):
        for process in ("redis", "sentinel", "guard"):
            machine.start(process)
    for _ in range(wait_s // 2):
        fake.sleep(2)


def with_write_on_two(fake):
    """All are stopped, and redis3 lacks a confirmed write."""
    power_off(fake, "redis3")
    fake.write(order="paid")
    fake.sleep(5)
    power_off(fake)
    fake.forget_events()
    return fake


def test_emptied_master_copies_the_newest_replica(fake):
    with_write_on_two(fake).machine("redis1").remove(DATA)
    assert (up(fake).snapshot.master, fake.keys()) == ("redis2", [NEWER] * 3)
    assert verdict(fake) == "healthy: redis2 is master"


def test_node_with_priority_0_passes_its_data_on(fake):
    nodes = (
        replace(one, priority=0) if one.name == "redis2" else one for one in fake.topology.nodes
    )
    fake.topology = replace(fake.topology, nodes=tuple(nodes))
    fake.provision()
    with_write_on_two(fake).machine("redis1").remove(DATA)
    boot(fake, *NAMES)
    assert (verdict(fake), fake.keys()) == ("healthy: redis1 is master", [NEWER] * 3)
    assert "promotes redis2" not in fake.restarts()


def test_up_tells_sentinels_of_a_successor_that_they_do_not_know(fake):
    with_write_on_two(fake).machine("redis1").remove(DATA)
    for machine in fake.world.machines.values():
        path = machine.config_path("sentinel")
        machine.files[path] = re.sub(rb".*known-replica.*\n", b"", machine.files[path])
    assert (up(fake).snapshot.master, fake.keys()) == ("redis2", [NEWER] * 3)


def test_status_names_the_nodes_for_which_the_set_waits(fake):
    boot(with_write_on_two(fake), "redis3")
    text = verdict(fake)
    assert "the set is waiting for redis1, redis2" in text
    assert "`./inv up --data-from redis3` (redis3 has 1 keys as of " in text
    up(fake)
    assert fake.keys() == [NEWER] * 3


def test_status_names_the_node_that_restarted_servers_wait_for(fake):
    boot(with_write_on_two(fake), "redis1", "redis3", wait_s=4)
    text = verdict(fake)
    assert "the set is waiting for redis2, which may have writes" in text
    assert "--data-from" not in text
    boot(fake)
    assert "is waiting" not in verdict(fake)
    assert read_status(fake.environment).snapshot.master == "redis1"


def test_up_waits_for_an_absent_node_as_long_as_the_guards_do(fake):
    fake.change(replace(fake.topology.sentinel, down_after_ms=8000))
    fake.provision()
    boot(with_write_on_two(fake), "redis1", "redis3", wait_s=0)
    start_s = fake.world.now_s
    assert first_master.wait_with_guards(fake.environment, lambda now: now.has_master).has_master
    assert fake.world.now_s - start_s > first_master.DECIDE_S


def test_up_asks_if_all_data_have_vanished(fake):
    for machine in with_write_on_two(fake).world.machines.values():
        machine.remove(DATA)
    with pytest.raises(DataUnclear, match=r"from redis1` \(redis1 has 0 keys, but has lost data"):
        up(fake)
    assert "no node is certain to have all data" in verdict(fake)
    assert up(fake, data_from="redis2").snapshot.master == "redis2"


def test_selected_data_replace_newer_ones_which_are_kept(fake):
    assert up(with_write_on_two(fake), data_from="redis3").snapshot.master == "redis3"
    status = read_status(fake.environment)
    assert (fake.keys(), status.problems) == ([KEYS] * 3, [])
    files = [fake.machine(one.node).files[f"{DATA}/{one.name}"] for one in status.found.replaced]
    assert list(map(rdb.load, files)) == [NEWER] * 2


def test_stopped_node_without_data_cannot_be_selected(fake):
    with_write_on_two(fake).machine("redis2").remove(DATA)
    with pytest.raises(RedisHaError, match=r"^redis2 has no data"):
        up(fake, data_from="redis2")
    assert fake.events == []


def test_status_is_unhealthy_until_replaced_writes_are_acknowledged(fake):
    with_write_on_two(fake).machine("redis3").files[f"{STATE}/chosen"] = b""
    boot(fake, *NAMES)
    up(fake)
    status = read_status(fake.environment)
    assert [problem[:6] for problem in status.problems] == ["redis1", "redis2"]
    assert "data that may include confirmed writes" in status.verdict
    assert "review the saved data, then run `./inv heal --ack" in status.verdict
    guards.acknowledge(fake.environment)
    record = read_status(fake.environment).as_json(fake.environment)
    assert (record["healthy"], [one["is_alarm"] for one in record["replaced"]]) == (
        True,
        [False] * 2,
    )


def test_status_names_a_guard_that_cannot_log_in(fake):
    fake.redis("redis2").set_user("guard", ["off"])
    fake.machine("redis2").restart("guard")
    assert "redis2: guard is not connected to its Redis" in verdict(fake)
    up(fake)
    assert verdict(fake).startswith("healthy")


def test_snapshot_of_an_operator_is_loaded_only_on_request(fake):
    machine = with_write_on_two(fake).machine("redis2")
    machine.remove(DATA)
    machine.files[f"{DATA}/dump.rdb"] = rdb.dump({"of": "yesterday"})
    file = r"redis2 has only /var/lib/redis/dump\.rdb from \d{4}-.* UTC, with 1 keys"
    with pytest.raises(DataUnclear, match=rf"{file}.* `mv \S+ \S+\.unused` on redis2"):
        up(fake)
    assert fake.events == []
    up(fake, data_from="redis2")
    assert fake.keys() == [{"of": "yesterday"}] * 3


def test_snapshot_without_keys_counts_as_no_data(fake):
    machine = with_write_on_two(fake).machine("redis3")
    machine.remove(DATA)
    machine.files[f"{DATA}/dump.rdb"] = rdb.dump({})
    up(fake)
    assert verdict(fake).startswith("healthy")


def of_earlier_release(fake, *roles):
    """All are stopped, and have no mark. The Sentinels name redis1, and redis3 lacks a write."""
    with_write_on_two(fake)
    for machine, role in zip(fake.world.machines.values(), roles, strict=True):
        machine.files[BASE] = rdb.dump(rdb.load(machine.files[BASE]))
        machine.remove(STATE)
        machine.files |= {OLD_NOTE: f"time=1 role={role} synced=yes".encode()} if role else {}


@pytest.mark.parametrize("roles", [("master", "replica", "replica"), ("", "", "")])
def test_master_of_an_earlier_release_resumes(fake, roles):
    of_earlier_release(fake, *roles)
    assert (up(fake).snapshot.master, fake.keys()) == ("redis1", [NEWER] * 3)
    fake.sleep(5)
    for machine in fake.world.machines.values():
        assert {NOTE, OLD_NOTE} & machine.files.keys() == {NOTE}


@pytest.mark.parametrize("first", ["master", "replica"])
def test_up_asks_if_old_notes_name_another_master_than_the_sentinels(fake, first):
    of_earlier_release(fake, first, "master", "replica")
    with pytest.raises(DataUnclear, match="redis2 has data, last written as master"):
        up(fake)
    assert fake.events == []
    assert (up(fake, data_from="redis2").snapshot.master, fake.keys()) == ("redis2", [NEWER] * 3)


def down_and_up(fake):
    lifecycle.down(fake.environment)
    up(fake)


STOPS = pytest.mark.parametrize(
    "command", [down_and_up, lambda fake: restart.restart_all(fake.environment)]
)


@STOPS
@pytest.mark.parametrize("is_saved", [False, True])
def test_planned_stop_turns_the_append_only_file_on_again(fake, command, is_saved):
    for redis in map(fake.redis, NAMES):
        redis.set("appendonly", "no")
        if is_saved:
            redis.rewrite()
    fake.write(order="paid")
    command(fake)
    assert fake.keys() == [NEWER] * 3
    assert [fake.redis(name).settings["appendonly"] for name in NAMES] == ["yes"] * 3


@STOPS
def test_planned_stop_refuses_if_the_data_cannot_be_written(fake, command):
    master, info = fake.master, fake.master.info
    master.set("appendonly", "no")
    master.info = lambda: {**info(), "aof_last_bgrewrite_status": "err"}
    with pytest.raises(CheckFailed, match=r"^redis1 cannot write its data, so it was left running"):
        command(fake)
    assert (fake.restarts(), master.settings["appendonly"]) == ([], "no")


def test_diff_of_an_adopted_set_shows_what_the_guard_needs(empty):
    sets.adopt(sets.foreign(empty))
    empty.redis("redis2").set_user("default", ["-function"])
    text = "\n".join(line for line, _ in drift.examine(empty.environment).lines())
    for part in ("function library redis_ha", "package python3", "as default, and needs +info"):
        assert part in text
    assert text.count("drift: the guard needs `ACL SETUSER default +function|load`") == 1
    with pytest.raises(NotApplicable, match=r"^redis2: the guard needs"):
        empty.provision()
    assert "guard" not in empty.machine("redis1").running


@pytest.mark.parametrize(
    ("role", "rights"),
    [
        ("redis", guard.RIGHTS | guard.HANDOVER_RIGHTS),
        ("sentinel", [*guard.SENTINEL_RIGHTS.split(), guard.VOTE_RIGHT]),
    ],
)
def test_adopted_servers_need_the_rights_of_the_user_guard(role, rights):
    (line,) = re.findall(r"^user guard .*", read_source(f"access/{role}-users.j2"), re.MULTILINE)
    # The guard ignores a refusal of these. Without the last two, it drains no proxy.
    optional = {"+client|no-evict", "+publish", "&__sentinel__:drain:"} - {*rights}
    assert {*re.findall(r" ([+&][\w|:-]+)", line)} - optional == {*rights}


def test_servers_restart_as_plain_ones_after_leave(empty):
    fake = sets.adopted(empty)
    fake.restart_rolling()
    uninstall.leave(fake.environment, fake.log, opens_ports=False, is_check=False)
    for redis in map(fake.redis, NAMES):
        assert (redis.mark, redis.is_held, redis.restarted().is_held) == (None, False, False)
    fake.machine("redis3").restart("redis")
    assert (fake.problems(), fake.keys()) == ([], [KEYS] * 3)


def test_status_keeps_an_alarm_whose_records_cannot_be_listed(fake, monkeypatch):
    fake.machine("redis2").files |= {f"{REPLACED}/old{end}": b"" for end in ("", ALARM)}
    fake.sleep(10)
    monkeypatch.setattr(fake.world, "accepts_command", lambda text: f"ls {REPLACED}" not in text)
    assert "may include confirmed writes" in " ".join(fake.status()["problems"])
