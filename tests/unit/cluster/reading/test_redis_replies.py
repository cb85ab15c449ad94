"""The reasons why a Redis refuses commands."""

from collections.abc import Iterator, Mapping
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query, redis_replies
from redis_ha.cluster.reading.redis_replies import RedisReplies
from redis_ha.cluster.state import KnownServer
from redis_ha.errors import Diagnosis, RedisHaError
from redis_ha.nodes.environment import Environment
from tests.unit import builders, resp

MASTER: dict[str, Any] = {
    "role": "master",
    "loading": 0,
    "connected_clients": 10,
    "maxclients": 10000,
    "aof_last_write_status": "ok",
    "rdb_last_bgsave_status": "ok",
    "min_slaves_good_slaves": 2,
    "used_memory": 5 << 20,
    "mem_not_counted_for_evict": 1 << 20,
    "maxmemory": 4 << 20,
    "maxmemory_policy": "volatile-ttl",
    "db0": {"keys": 3, "expires": 0, "avg_ttl": 0},
}
SETTINGS = {
    "min-replicas-to-write": "1",
    "min-replicas-max-lag": "1",
    "save": "",
    "stop-writes-on-bgsave-error": "yes",
}


REPLICAS = 2


def refused(info: dict[str, Any], settings: Mapping[str, str] = SETTINGS) -> Diagnosis | None:
    return redis_replies.write_refusal(RedisReplies(MASTER | info, settings), REPLICAS)


def test_master_at_its_limits_accepts_writes() -> None:
    assert refused({}) is None


@pytest.mark.parametrize(
    ("info", "message"),
    [
        ({"loading": 1, "loading_loaded_perc": 12.5}, "is loading its data, 12.5 % so far"),
        ({"connected_clients": 10000}, "10000 of `maxclients` 10000"),
        (
            {"min_slaves_good_slaves": 0},
            "0 replicas have answered within 1 s, but `min-replicas-to-write` is 1 (NOREPLICAS); "
            "`./inv up` starts missing nodes",
        ),
        ({"aof_last_write_status": "err"}, "could not write its append-only file (MISCONF)"),
        ({"used_memory": 6 << 20}, "5.0 MiB are in use, `maxmemory` is 4.0 MiB"),
        (
            {"used_memory": 6 << 20, "maxmemory_policy": "noeviction", "db0": {"expires": 3}},
            "nothing can be evicted (noeviction)",
        ),
    ],
    ids=["loading", "maxclients", "replicas", "append-only file", "memory", "noeviction"],
)
def test_reason_has_the_figures_of_the_server(info: dict[str, Any], message: str) -> None:
    assert message in str(refused(info))


def test_replica_with_a_full_disk_has_a_reason() -> None:
    message = str(refused({"role": "slave", "aof_last_write_status": "err"}))
    assert "would reject writes: it could not write its append-only file" in message


def test_reason_is_the_one_that_clients_get() -> None:
    message = str(refused({"min_slaves_good_slaves": 0, "aof_last_write_status": "err"}))
    assert "MISCONF" in message


@pytest.mark.parametrize(
    ("settings", "refuses"),
    [({"save": "3600 1"}, True), ({}, False)],
    ids=["with snapshots", "without"],
)
def test_failed_snapshot_counts_only_if_snapshots_are_on(
    settings: dict[str, str], refuses: bool
) -> None:
    message = refused({"rdb_last_bgsave_status": "err"}, SETTINGS | settings)
    assert ("its last snapshot failed (MISCONF)" in str(message)) is refuses


@pytest.mark.parametrize(
    ("policy", "keys"), [("volatile-lru", 2), ("allkeys-lru", 3), ("noeviction", 0)]
)
def test_full_memory_is_no_reason_if_keys_can_be_evicted(policy: str, keys: int) -> None:
    info: dict[str, Any] = {"maxmemory_policy": policy, "db0": {"keys": 3, "expires": 2}}
    assert redis_replies.evictable(info) == keys
    assert (refused({"used_memory": 6 << 20} | info) is None) is bool(keys)


def test_limits_for_writes_do_not_apply_to_a_replica() -> None:
    info: dict[str, Any] = {"role": "slave", "used_memory": 6 << 20}
    assert refused(info) is None
    assert "is loading its data" in str(refused(info | {"loading": 1}))


def test_unknown_settings_are_no_reason() -> None:
    assert redis_replies.write_refusal(RedisReplies(MASTER, {}), REPLICAS) is None


@pytest.mark.parametrize(("needed", "is_temporary"), [("2", True), ("3", False)])
def test_missing_replicas_are_temporary_if_the_inventory_has_them(
    needed: str, is_temporary: bool
) -> None:
    error = refused({"min_slaves_good_slaves": 1}, SETTINGS | {"min-replicas-to-write": needed})
    assert error is not None
    assert error.is_temporary is is_temporary


SCRIPT = resp.error(
    "BUSY Redis is busy running a script. You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
)
FUNCTION = resp.error(
    "BUSY Redis is busy running a script. You can only call FUNCTION KILL or SHUTDOWN NOSAVE."
)
MODULE = resp.error("BUSY Redis is busy running a module command.")
HAS_WRITTEN = resp.error("UNKILLABLE Sorry the script already executed write commands.")
OVER = resp.error("NOTBUSY No scripts in execution right now.")
RUNNING = resp.array(
    resp.bulk("running_script"),
    resp.array(resp.bulk("name"), resp.bulk("endless"), resp.bulk("duration_ms"), b":61500\r\n"),
)


class Busy:
    """An environment of one node, whose Redis replies BUSY to most commands."""

    def __init__(self, folder: Path, stack: ExitStack) -> None:
        self.reply = SCRIPT
        self.replies: Mapping[str, bytes] = {}
        self.commands: list[str] = []
        port = stack.enter_context(resp.served(self._answer, "127.0.0.1"))
        default = inventory.load("default")
        one = builders.changed(default.node("redis1"), sentinels=())
        topology = builders.changed(
            default, nodes=(one,), redis=builders.changed(default.redis, port=port)
        )
        host = builders.folder_host(one, folder, "127.0.0.1")
        self.environment: Environment = builders.environment([host], topology, folder)

    def _answer(self, words: list[str]) -> bytes:
        if words[0] == "AUTH":
            return resp.OK
        self.commands.append(" ".join(words))
        return self.replies.get(" ".join(words), self.reply)

    def kill_script(self) -> bool:
        return redis_replies.kill_script(self.environment, self.environment.node("redis1"))


@pytest.fixture
def busy(tmp_path: Path) -> Iterator[Busy]:
    with ExitStack() as stack:
        yield Busy(tmp_path, stack)


@pytest.mark.parametrize(
    ("reply", "command"),
    [(SCRIPT, "SCRIPT KILL"), (FUNCTION, "FUNCTION KILL")],
    ids=["script", "function"],
)
def test_script_is_killed_with_the_command_of_the_reply(
    busy: Busy, reply: bytes, command: str
) -> None:
    busy.reply, busy.replies = reply, {command: resp.OK}
    assert busy.kill_script()
    assert busy.commands[-1] == command


def test_server_that_answers_gets_no_kill_command(busy: Busy) -> None:
    busy.reply = resp.OK
    assert not busy.kill_script()
    assert busy.commands == ["PING"]


def test_finished_script_is_no_error(busy: Busy) -> None:
    busy.replies = {"SCRIPT KILL": OVER}
    assert not busy.kill_script()


@pytest.mark.parametrize(
    ("reply", "replies", "message"),
    [
        (
            SCRIPT,
            {"SCRIPT KILL": HAS_WRITTEN},
            "a script that has already written, .* SHUTDOWN NOSAVE, which",
        ),
        (MODULE, {}, "a module command: wait for it to finish"),
    ],
    ids=["has written", "module"],
)
def test_error_names_the_alternatives_if_a_script_cannot_be_killed(
    busy: Busy, reply: bytes, replies: dict[str, bytes], message: str
) -> None:
    busy.reply, busy.replies = reply, replies
    with pytest.raises(RedisHaError, match=f"^redis1 is busy with {message}"):
        busy.kill_script()


def test_busy_time_of_a_function_is_its_run_time(busy: Busy) -> None:
    busy.reply, busy.replies = FUNCTION, {"FUNCTION STATS": RUNNING}
    (view,) = query.read_snapshot(busy.environment).nodes
    assert (view.role, view.busy_s, view.stays_refused) == ("unknown", 61.5, True)
    assert str(view.refusal) == (
        "redis1 is busy with a script or function for at least 61 s (BUSY); "
        "`./inv heal` stops it if the server allows that"
    )


def test_busy_time_of_a_script_is_the_age_of_the_last_reply_to_a_sentinel() -> None:
    def entries(seconds: float) -> tuple[KnownServer, ...]:
        return (KnownServer("redis2", "10.0.0.2", 6379, ("slave", "s_down"), seconds),)

    views = [
        builders.redis_view("redis1", "master"),
        builders.redis_view(
            "redis2", "unknown", busy_s=0.0, refusal=Diagnosis("is busy", "redis2")
        ),
    ]
    sentinels = [
        builders.sentinel_view(name, replicas_seen=entries(seconds))
        for name, seconds in (("redis1", 31.0), ("redis2", 90.0))
    ]
    nodes = redis_replies.with_busy_time(views, sentinels)
    assert [view.busy_s for view in nodes] == [None, 30.0]
    snapshot = builders.snapshot(nodes, sentinels)
    assert "redis2 is busy with a script or function for at least 30 s (BUSY)" in str(
        health.problems(snapshot)
    )


def test_busy_server_without_a_known_time_is_a_problem() -> None:
    busy = builders.redis_view(
        "redis1", "unknown", busy_s=0.0, refusal=Diagnosis("is busy", "redis1")
    )
    (view,) = redis_replies.with_busy_time([busy], [])
    assert str(view.refusal).startswith("redis1 is busy with a script or function (BUSY);")
