"""A large undo disturbs no client, and survives Ctrl-C and a crash of the master."""

import itertools
import os
import re
import signal
from collections.abc import Iterator
from contextlib import nullcontext, suppress
from pathlib import Path
from random import Random

import pytest
import redis
from redis.client import Pipeline

from redis_ha.cluster.changing import wait
from redis_ha.nodes.environment import Environment
from redis_ha.wait import now_s, poll, wait_until
from tests.suites.support.local_set import LocalSet, started
from tests.suites.support.undo import NETWORK, master, rewrite, wait_for_history
from tests.suites.support.writer import Writer

pytestmark = [pytest.mark.week, pytest.mark.timeout(2400)]
LIMITS = '[redis]\nmaxmemory = "2gb"\nmin_replicas_max_lag = 30\n'
"""On a busy machine, replicas lag for seconds while the test fills the set."""
TABLES = f"{LIMITS}[backup]\nhistory_hours = 1\n"
CHUNK = 2000
FILL = """
for number = ARGV[1], ARGV[1] + ARGV[2] - 1 do
  redis.call('SET', 'session:' .. number, string.rep(redis.sha1hex(number), 5), 'EX', 86400)
end"""
COUNT = "for n = ARGV[1], ARGV[1] + ARGV[2] - 1 do redis.call('INCRBY', 'n:' .. n, ARGV[3]) end"
REPLY_S, CONFIRMS_MS = 60, 30_000
"""On a busy machine, a slow reply is a pause and no error."""
LONGEST_S, LONGEST_PAUSE_S, GROWTH = 30, 0.2, 10


class SessionWriter(Writer):
    """Replaces old sessions and raises an old counter, as fast as a replica confirms it."""

    def __init__(self, client: redis.Redis, keys: int) -> None:
        super().__init__(lambda: nullcontext(client), interval_s=0, wait_ms=CONFIRMS_MS)
        self._keys, self.count = keys, 0
        self.sessions: dict[str, str] = {}

    def push_number(self, client: redis.Redis) -> None:
        """Add no list: its own counter shows a repeated write."""

    def queue_write(self, pipeline: Pipeline) -> str:
        key, value = f"session:{self.count * 7919 % self._keys}", str(self.count)
        pipeline.set(key, value).incr("visits")
        self.sessions[key] = value
        self.count += 1
        return key


def memory_mib(environment: Environment) -> float:
    """Return the memory of the undo's program and of its temporary server."""
    pages = 0
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            words = (process / "cmdline").read_text(errors="replace")
            if "merge.main" in words and str(environment.folder) in words:
                children = (process / "task" / process.name / "children").read_text().split()
                for pid in (process.name, *children):
                    pages += int(Path("/proc", pid, "statm").read_text().split()[1])
    return pages / 256


def processor_s() -> float:
    """Return the processor time of the commands that have ended, with their temporary servers."""
    times = os.times()
    return times.children_user + times.children_system


def fill(client: redis.Redis, script: str, keys: int, *words: object) -> None:
    client.connection_pool.connection_kwargs["socket_timeout"] = REPLY_S
    for first in range(0, keys, CHUNK):
        client.eval(script, 0, first, CHUNK, *words)
        client.wait(2, CONFIRMS_MS)  # replicas that lag would make the master refuse writes


def last_deletion(nodes: LocalSet) -> str:
    return str(nodes.run("history", "--json").record["deletions"][-1]["id"])


def undo_sessions(folder: Path, keys: int) -> tuple[float, float, float]:
    """Return the seconds and the memory of the command, and the longest pause of the writer."""
    with (
        started(folder / "undo.toml", NETWORK, TABLES) as nodes,
        master(nodes.environment) as client,
    ):
        wait_for_history(nodes.environment)
        fill(client, FILL, keys)
        client.set("visits", 10**9)
        client.flushdb()
        deletion, sizes = last_deletion(nodes), [0.0]
        with SessionWriter(client, keys) as writes:
            writes.wait_for_more(1)  # pauses count from the first write
            start_s, start_cpu_s = now_s(), processor_s()
            with nodes.inv.start("restore", "--without", deletion, "--yes") as process:
                poll(
                    lambda: (
                        sizes.append(memory_mib(nodes.environment)) or process.poll() is not None
                    ),
                    timeout_s=1800,
                    interval_s=0.5,
                )
                assert process.wait() == 0, process.communicate()
            seconds = now_s() - start_s
        print(  # noqa: T201
            f"{keys:,} sessions: {seconds:.1f} s, {processor_s() - start_cpu_s:.1f} s of processor "
            f"time, {max(sizes):.0f} MiB, {writes.count:,} writes, "
            f"longest pause {writes.longest_pause_s:.3f} s"
        )
        assert (writes.errors, client.dbsize()) == ([], keys + 1)
        assert int(client.get("visits")) == 10**9 + writes.count
        names = [*writes.sessions]
        for first in range(0, len(names), CHUNK):
            part = names[first : first + CHUNK]
            assert client.mget(part) == [writes.sessions[name] for name in part]
    return seconds, max(sizes), writes.longest_pause_s


def test_undo_of_many_sessions_disturbs_no_writer(tmp_path: Path, time_limit) -> None:
    seconds, memory, pause_s = undo_sessions(tmp_path, 100_000)
    more_seconds, more_memory, _ = undo_sessions(tmp_path, 1_000_000)
    assert 0 < more_memory <= GROWTH * memory
    time_limit(seconds, LONGEST_S)
    time_limit(pause_s, LONGEST_PAUSE_S)
    time_limit(more_seconds, GROWTH * seconds)


def test_second_run_adds_nothing_twice_after_ctrl_c_and_a_crash(tmp_path: Path) -> None:
    keys = 40_000
    with started(tmp_path / "undo.toml", NETWORK, TABLES) as nodes:
        environment = nodes.environment
        wait_for_history(environment)
        with master(environment) as client:
            fill(client, COUNT, keys, 100)
            client.flushdb()
            fill(client, COUNT, keys, 1)
        command = ("restore", "--without", last_deletion(nodes), "--yes")

        def wait_for(key: str) -> None:
            with master(environment) as client:
                wait_until(lambda: client.get(key) != "1", what=key, timeout_s=300, interval_s=0.01)

        with nodes.inv.start(*command) as process:
            wait_for("n:0")
            process.send_signal(signal.SIGINT)
            assert "repeat the command" in process.communicate()[1]
        assert memory_mib(environment) == 0
        with nodes.inv.start(*command) as process:
            wait_for("n:2")
            environment.node(str(wait.wait_healthy(environment).master)).units.crash("redis")
            assert "adds nothing twice" in process.communicate()[1]
            assert process.returncode == 1
        wait.wait_healthy(environment)
        assert re.search(r"done by an earlier run +\d{4}", nodes.run(*command).out)
        with master(environment) as client:
            assert {*client.mget(f"n:{number}" for number in range(keys))} == {"101"}
            assert client.dbsize() == keys


@pytest.mark.parametrize("interrupts", [False, True], ids=["at once", "interrupted"])
def test_ten_deletions_of_200_mb_come_back_without_a_history(
    tmp_path: Path, *, interrupts: bool
) -> None:
    groups, keys = "abcdefghij", 10_000
    with started(tmp_path / "undo.toml", NETWORK, LIMITS) as nodes:
        environment = nodes.environment
        with master(environment) as client:
            client.connection_pool.connection_kwargs["socket_timeout"] = REPLY_S
            for values in pages(groups, keys):
                client.pipeline(transaction=False).mset(values).wait(2, CONFIRMS_MS).execute()
            rewrite(environment)
            for group in groups:
                client.unlink(*(f"{group}:{number}" for number in range(keys)))
        ids = [deletion["id"] for deletion in nodes.run("history", "--json").record["deletions"]]
        command = ("restore", "--without", ",".join(ids), "--yes")
        assert len(ids) == len(groups)
        if interrupts:
            with nodes.inv.start(*command) as process, master(environment) as client:
                wait_until(lambda: client.dbsize() > keys, what="some keys", timeout_s=900)
                process.send_signal(signal.SIGINT)
                assert re.search(r"at least [\d,]+ keys are done", process.communicate()[1])
            rewrite(environment)
            assert "an unfinished undo holds append-only files" in nodes.inv("status").out
        rewrites = count_rewrites(environment)
        with nodes.inv.start(*command) as process:  # twenty loads take long on a busy machine
            output = process.communicate()
        assert process.returncode == 0, output
        assert interrupts or count_rewrites(environment) > rewrites
        assert nodes.status()["held"] == []
        with master(environment) as client:
            assert client.dbsize() == len(groups) * keys
            assert all(client.mget(values) == [*values.values()] for values in pages(groups, keys))


def pages(groups: str, keys: int) -> Iterator[dict[str, str]]:
    """Yield keys in portions, always with the same values of 2 kB that hardly compress."""
    chance = Random(0)
    for group, first in itertools.product(groups, range(0, keys, 500)):
        yield {f"{group}:{n}": chance.randbytes(1000).hex() for n in range(first, first + 500)}


def count_rewrites(environment: Environment) -> int:
    with master(environment) as client:
        return int(client.info("persistence")["aof_rewrites"])
