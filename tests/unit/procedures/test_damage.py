"""`up` repairs missing and damaged files, and ends a change in which servers have stopped."""

import pytest

from redis_ha.operations import drift, lifecycle
from tests.unit.procedures import sets
from tests.unit.procedures.sets import KEYS
from tests.unit.procedures.steps import NODES, damage, up
from tests.unit.procedures.table import PROCEDURES

DAMAGE = {
    "deleted": lambda _: None,
    "empty": lambda _: b"",
    "cut in a name": lambda text: text[: text.rindex(b"\ndir ") + 4],
    "zeros at the end": lambda text: text + bytes(100),
    "no directive": lambda text: text + b"this is none\nnor is this\n",
}
OF_SENTINEL = {
    "a replica twice": lambda text: text + b"sentinel known-replica mymaster 192.0.2.12 6379\n",
    "half a master": lambda text: text[: text.index(b" 192.0.2.11 6379 2")],
}


def cases():
    for process, changes in (("redis", DAMAGE), ("sentinel", DAMAGE | OF_SENTINEL)):
        for name, change in changes.items():
            is_quick = (process, name) in (("sentinel", "deleted"), ("sentinel", "a replica twice"))
            marks = () if is_quick else pytest.mark.night
            yield pytest.param(process, change, id=f"{process}, {name}", marks=marks)


@pytest.mark.parametrize(("process", "change"), list(cases()))
def test_up_starts_two_servers_with_damaged_files(empty, process, change):
    fake = sets.with_one_password(empty)
    for name in NODES[1:]:
        fake.machine(name).stop(process)
    damage(fake, NODES[1:], process, change)
    fake.forget_events()
    fake.provision(is_check=True)
    assert fake.events == []
    up(fake)
    assert (fake.problems(), fake.keys(), fake.restarts()) == ([], [KEYS] * 3, [])
    assert drift.examine(fake.environment).drifted == []


@pytest.mark.parametrize("change", [DAMAGE["deleted"], OF_SENTINEL["half a master"]])
def test_up_finds_the_newest_data_without_the_files_of_the_sentinels(empty, change):
    fake = sets.with_tls(empty)
    fake.machine("redis1").stop("redis")
    fake.sleep(10)
    fake.write(order="paid")
    lifecycle.down(fake.environment)
    damage(fake, NODES, "sentinel", lambda text: change(text.replace(b".12 6379 2", b".11 6379 2")))
    up(fake)
    assert fake.keys() == [{**KEYS, "order": "paid"}] * 3


def test_file_of_a_running_server_is_repaired_without_a_restart(fake):
    damage(fake, ["redis1"], "sentinel", OF_SENTINEL["a replica twice"])
    (file,) = (file for file in drift.examine(fake.environment).files if file.differences)
    assert file.differences[0].endswith(" is damaged")
    fake.provision()
    assert [event for event in fake.events if " stop " in event] == []
    assert fake.machine("redis1").running["sentinel"].restarted()


def test_sound_line_of_an_operator_stays(fake):
    fake.machine("redis2").stop("redis")
    damage(fake, ["redis2"], "redis", lambda text: text + b"maxclient 7\nmaxclients 77\n")
    up(fake)
    assert fake.redis("redis2").settings["maxclients"] == "77"
    assert "\n# Damaged: maxclient 7\n" in fake.machine("redis2").text("/etc/redis/redis.conf")


def interrupt():
    raise KeyboardInterrupt


@pytest.mark.night
@pytest.mark.parametrize(
    ("name", "event"),
    [
        ("users on", "redis2 stop guard"),
        ("users off", "redis3 redis CONFIG SET masteruser masterauth"),
        ("TLS on", "redis2 redis CONFIG SET port tls-port tls-replication"),
        ("TLS on", "redis1 install sentinel.conf"),
        ("TLS off", "redis3 redis CONFIG SET tls-port port tls-replication"),
        ("TLS off", "redis1 start sentinel"),
    ],
)
def test_up_ends_an_interrupted_change_after_the_master_and_two_sentinels_stop(empty, name, event):
    PROCEDURES[name].prepare(empty)
    empty.after(event, interrupt)
    with pytest.raises(KeyboardInterrupt):
        empty.provision()
    for node, process in (("redis1", "redis"), ("redis1", "sentinel"), ("redis2", "sentinel")):
        empty.machine(node).stop(process)
    empty.sleep(10)
    up(empty)
    assert (empty.problems(), empty.keys()) == ([], [KEYS] * 3)
    assert drift.examine(empty.environment).drifted == []


@pytest.mark.parametrize("name", ["TLS on", "TLS off"])
def test_interrupted_change_of_tls_starts_no_server_with_a_part_of_its_file(empty, name):
    PROCEDURES[name].prepare(empty)
    empty.after("redis1 install sentinel.conf", interrupt)
    with pytest.raises(KeyboardInterrupt):
        empty.provision()
    empty.machine("redis3").stop("redis")
    damage(empty, ["redis3"], "redis", lambda text: text[: text.index(b"\nappendonly") + 1])
    empty.forget_events()
    up(empty)
    events = empty.events
    assert events.index("redis3 install redis.conf") < events.index("redis3 start redis")
    assert (empty.problems(), empty.keys()) == ([], [KEYS] * 3)


def test_up_finishes_a_new_node_on_which_only_redis_has_started(empty):
    PROCEDURES["removal"].prepare(empty)
    empty.after("redis4 start redis", interrupt)
    with pytest.raises(KeyboardInterrupt):
        up(empty)
    empty.sleep(10)
    up(empty)
    assert (empty.problems(), empty.keys()) == ([], [KEYS] * 3)
