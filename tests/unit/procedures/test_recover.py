"""`heal` and `up` revert what drills and killed commands have left."""

import json
from dataclasses import asdict
from datetime import UTC, datetime
from secrets import token_hex

import pytest

from redis_ha import recover
from redis_ha.cluster.changing import reboot_period
from redis_ha.errors import RedisHaError
from redis_ha.faults import loading
from redis_ha.journal import FOLDER, SURVIVES_RESTART, Change
from redis_ha.operations import lifecycle
from redis_ha.provision.scripts import ScriptRun
from tests.unit.procedures.sets import KEYS

LONG_AGO = "2026-01-02T03:04:05+00:00"
UPLOAD = "/tmp/redis-ha.1"


def break_everything(machine):
    machine.faults |= {"network", "disk"}
    machine.paused.add("sentinel")
    machine.stop("guard")


def is_whole(machine):
    return not (machine.faults or machine.paused) and "guard" in machine.running


def test_heal_repairs_every_part_of_a_node(fake):
    break_everything(fake.machine("redis2"))
    fake.redis("redis1").paused_until_s = fake.world.now_s + 1000
    recover.heal(fake.environment, fake.log)
    assert is_whole(fake.machine("redis2"))
    assert (fake.lines, fake.problems()) == (["redis2: network, disk"], [])
    assert fake.redis("redis1").paused_until_s == 0
    assert "redis2 redis BGREWRITEAOF" in fake.events


def test_heal_kills_a_script(fake):
    fake.redis("redis2").script = "reads"
    recover.heal(fake.environment, fake.log)
    assert (fake.lines, fake.problems()) == (["redis2: script"], [])


def test_heal_goes_on_if_a_script_cannot_be_killed(fake):
    fake.redis("redis3").script = "writes"
    break_everything(fake.machine("redis2"))
    with pytest.raises(RedisHaError, match=r"^not everything could be healed: redis3 is busy with"):
        recover.heal(fake.environment, fake.log)
    assert is_whole(fake.machine("redis2"))


@pytest.mark.parametrize("fault", ["network", "disk"])
def test_heal_goes_on_after_a_failed_step(fake, fault):
    machine = fake.machine("redis2")
    break_everything(machine)
    machine.failing.add(f"faults/{fault}.sh")
    with pytest.raises(RedisHaError, match=r"^not everything could be healed: .*no space left"):
        recover.heal(fake.environment, fake.log)
    assert (machine.faults, machine.paused, "guard" in machine.running) == ({fault}, set(), True)


SAYS = {
    "power": ("", "redis1: its power was cut"),
    "cut": ("192.0.2.12", "redis1: packets to and from 192.0.2.12 are dropped"),
    "stopped": ("redis", "redis1: redis is stopped (SIGSTOP)"),
    "held": ("redis", "redis1: redis was killed and is kept down"),
    "disk": ("", "redis1: a small file system is mounted over its append-only directory"),
    "restart": ("redis", "redis1: redis was stopped for a restart and is not running"),
    "switchover": (
        "redis2",
        "redis1: writes may be paused for 8 s: a switchover to redis2 was interrupted",
    ),
    "priority": (
        "50",
        "redis1: has the temporary `replica-priority` of an interrupted switchover",
    ),
    "min-replicas": (
        "0",
        "redis1: has `min-replicas-to-write` 0 from an interrupted drill or restore",
    ),
    "reboot-period": (
        "",
        "redis1: its Sentinels wait for a crashed master that is loading its data",
    ),
    "slow-load": (
        "key-load-delay",
        "redis1: Redis is set to load its data slowly (key-load-delay)",
    ),
    "load-data": ("", "redis1: the master still has data from the `crash` drill"),
    "setting": (
        "databases",
        "redis1: databases still has a drill's value instead of the inventory's",
    ),
    "upload": ("/tmp/redis-ha.1", "redis1: has the upload directory /tmp/redis-ha.1"),
    "provision": (
        "2-configure.sh",
        "redis1: 2-configure.sh was interrupted; `./inv up` cont",
    ),
    "upgrade": ("", "redis1: an upgrade was interrupted; `./inv up` continues it"),
}


def _set(name, value):
    return lambda fake: fake.redis("redis1").set(name, value)


def _lengthen_periods(fake):
    reboot_period.set_periods(fake.environment, fake.environment.node("redis1"), 0, 2000)


CHANGES = {
    "power": lambda fake: fake.environment.provider.cut_power(["redis1"]),
    "cut": lambda fake: fake.machine("redis1").faults.add("network"),
    "stopped": lambda fake: fake.machine("redis1").paused.add("redis"),
    "held": lambda fake: fake.machine("redis1").stop("redis"),
    "disk": lambda fake: fake.machine("redis1").faults.add("disk"),
    "restart": lambda fake: fake.machine("redis1").stop("redis"),
    "switchover": lambda fake: setattr(fake.redis("redis1"), "paused_until_s", 10**6),
    "priority": _set("replica-priority", "1"),
    "min-replicas": _set("min-replicas-to-write", "0"),
    "reboot-period": _lengthen_periods,
    "slow-load": _set("key-load-delay", "100"),
    "load-data": lambda fake: fake.write(**dict.fromkeys(loading.names([0]), "x")),
    "upload": lambda fake: fake.machine("redis1").files.update({UPLOAD: b""}),
}
"""Each makes the change on redis1. `up` continues the other kinds."""


def change_of(kind, since=""):
    since = since or datetime.now(UTC).isoformat(timespec="seconds")
    return Change(since, kind, "redis1", SAYS.get(kind, ("",))[0], "failover --fault hang")


def leave(fake, kind, since=""):
    """Add the journal entry of a command that has ended."""
    folder = fake.environment.folder / FOLDER
    folder.mkdir(exist_ok=True)
    (folder / f"{token_hex(8)}.json").write_text(json.dumps(asdict(change_of(kind, since))))


def mark(fake, text, name="abc"):
    """Leave only the mark on the node, as a command on another machine does."""
    fake.environment.node("redis1").mark(name, text, survives_restart=False)


def marks(fake):
    return fake.environment.node("redis1").read_marks().marks


def unfinished(fake):
    return [*map(str, recover.find_unfinished(fake.environment))]


def assert_is_undone(fake, kind):
    """Afterwards even a new entry finds no change."""
    recover.undo(fake.environment, fake.log)
    assert len(fake.lines) == 1
    assert not fake.environment.journal.unfinished()
    leave(fake, kind, LONG_AGO)
    assert unfinished(fake) == []
    assert (fake.master.keys, fake.redis("redis1").paused_until_s) == (KEYS, 0)


def test_every_kind_of_change_is_tested():
    assert SAYS.keys() == recover.KINDS.keys()
    assert CHANGES.keys() == {name for name, kind in recover.KINDS.items() if kind.undo}


@pytest.mark.parametrize("kind", CHANGES)
def test_unfinished_change_names_its_command_and_is_undone(fake, kind):
    CHANGES[kind](fake)
    leave(fake, kind)
    (text,) = unfinished(fake)
    assert text.startswith(SAYS[kind][1])
    assert "; left by `failover --fault hang` at 20" in text
    assert_is_undone(fake, kind)


@pytest.mark.parametrize("kind", sorted(SURVIVES_RESTART))
def test_change_that_only_the_node_knows_is_undone(fake, kind):
    CHANGES[kind](fake)
    mark(fake, change_of(kind).as_text())
    (text,) = unfinished(fake)
    assert text.endswith(", possibly from another machine")
    assert_is_undone(fake, kind)
    assert not marks(fake)


@pytest.mark.parametrize("kind", sorted(SAYS.keys() - CHANGES.keys()))
def test_change_that_up_continues_stays_in_the_journal(fake, kind):
    leave(fake, kind)
    recover.undo(fake.environment, pytest.fail)
    (text,) = unfinished(fake)
    assert text.startswith(SAYS[kind][1])


def test_entry_of_an_unknown_kind_is_deleted(fake):
    leave(fake, "nobody knows it")
    assert unfinished(fake) == []
    assert not fake.environment.journal.unfinished()


def test_change_of_a_server_that_does_not_answer_stays_in_the_journal(fake):
    leave(fake, "priority")
    fake.machine("redis1").stop("redis")
    with pytest.raises(RedisHaError, match=r"could not be undone: .* does not answer"):
        recover.undo(fake.environment, pytest.fail)
    assert len(fake.environment.journal.unfinished()) == 1


@pytest.mark.parametrize(
    ("kind", "process"), [("reboot-period", "sentinel"), ("min-replicas", "redis")]
)
def test_up_repairs_a_server_that_cannot_start_and_then_undoes_its_change(fake, kind, process):
    CHANGES[kind](fake)
    mark(fake, change_of(kind).as_text())
    machine = fake.machine("redis1")
    machine.stop(process)
    del machine.files[machine.config_path(process)]
    lifecycle.up(ScriptRun.for_servers(fake.environment, lambda _: None))
    assert not marks(fake)
    assert (fake.problems(), fake.master.keys) == ([], KEYS)


def test_power_is_undone_first(fake):
    for kind in ("held", "power"):
        CHANGES[kind](fake)
        leave(fake, kind)
    recover.undo(fake.environment, fake.log)
    assert "redis" in fake.machine("redis1").running


def test_change_of_a_running_command_is_not_unfinished(fake):
    CHANGES["stopped"](fake)
    entry = fake.environment.journal.begin("stopped", "redis1", "redis")
    assert marks(fake)
    assert unfinished(fake) == []
    entry.end()


def test_entry_and_mark_are_one_change(fake):
    CHANGES["stopped"](fake)
    leave(fake, "stopped")
    (path,) = fake.environment.journal.unfinished()
    mark(fake, path.read_text(), path.stem)
    (text,) = unfinished(fake)
    assert "another machine" not in text


@pytest.mark.parametrize(
    "text", ["no entry", '{"kind": "held"}', change_of("of a later release", LONG_AGO).as_text()]
)
def test_unreadable_mark_stays(fake, text):
    mark(fake, text)
    assert unfinished(fake) == []
    assert "abc" in marks(fake)


def test_old_upload_without_an_entry_is_deleted(fake):
    CHANGES["upload"](fake)
    (text,) = unfinished(fake)
    assert text.startswith(f"redis1: has the upload directory {UPLOAD}; left at 20")
    assert_is_undone(fake, "upload")


def test_text_of_a_mark_is_escaped(fake):
    mark(fake, Change(LONG_AGO, "held", "redis1", "redis\x1b[2J\n", "up").as_text())
    (text,) = unfinished(fake)
    assert text.isprintable()
