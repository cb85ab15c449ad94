"""The undo on a real server: random sequences, and clients that write meanwhile."""

import re
import time

import pytest

from redis_ha.backup.merge import changes, copying, later_writes, master, rules
from tests.unit.backup.merge import sequences
from tests.unit.backup.merge.bench import running


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with running(tmp_path_factory.mktemp("undo")) as bench:
        yield bench


@pytest.fixture
def bench(server):
    server.reset()
    return server


@pytest.fixture
def meanwhile(bench, monkeypatch):
    """Return a function that lets a client send commands right before transactions of the undo."""

    def arrange(*lines, times=1, skip=0):
        commit, numbers = master.Master.commit, iter(range(10**6))

        def late(self, commands):
            if skip <= next(numbers) < skip + times:
                bench.run(*lines)
            return commit(self, commands)

        monkeypatch.setattr(master.Master, "commit", late)

    return arrange


@pytest.fixture
def small_pieces(monkeypatch):
    monkeypatch.setattr(copying, "LARGE", 0)
    monkeypatch.setattr(rules, "PIECE_ITEMS", 2)


def test_random_sequences_agree_with_the_table(server, monkeypatch):
    assert sequences.differences(server, range(50), monkeypatch) == []


def test_sequences_find_a_wrong_rule(server, monkeypatch):
    monkeypatch.setitem(changes.EFFECTS, b"INCR", changes.EFFECTS[b"SETNX"])
    monkeypatch.setitem(changes.EFFECTS, b"RPUSH", changes.EFFECTS[b"LPUSH"])
    assert sequences.differences(server, range(12), monkeypatch)


def test_preview_counts_each_row_and_writes_nothing(bench):
    bench.run("MSET back 1 replaced 1 merged 1 conflict 1", "SET expired 1 PX 30", "FLUSHDB")
    bench.run("SET replaced 2", "INCR merged", "SADD conflict a")
    ids = bench.deletions()
    time.sleep(0.04)
    writes = bench.info("persistence", "rdb_changes_since_last_save")
    report = bench.undo(ids, is_preview=True)
    assert report["examples"] == {name: [(0, name)] for name in report["counts"]}
    assert (len(report["counts"]), report["created"]) == (5, {0: 1})
    assert bench.info("persistence", "rdb_changes_since_last_save") == writes


def test_finished_jobs_do_not_wait_again(bench):
    bench("LPUSH", "jobs", *range(100))
    bench.run("FLUSHDB", *["LPUSH jobs new", "RPOP jobs"] * 60, "LPUSH jobs 100")
    bench.undo()
    assert bench("RPOP", "jobs", 999) == [*map(str, range(101))]
    assert bench("DBSIZE") == 0


@pytest.mark.parametrize(
    ("lines", "value"), [(["SET a 5"], "5"), (["SET a 5", "DEL a"], None), (["INCR a"], "11")]
)
def test_write_just_before_a_transaction_counts(bench, meanwhile, lines, value):
    bench.run("MSET a 10 b 20", "FLUSHDB")
    meanwhile(*lines)
    bench.undo()
    assert bench("MGET", "a", "b") == [value, "20"]


def test_counter_that_is_always_written_adds_up(bench, meanwhile):
    bench.run("SET hot 1000000", "FLUSHDB")
    meanwhile("INCR hot", times=1000)
    bench.undo()
    assert int(bench("GET", "hot")) == 1_000_001 + copying.ATTEMPTS


@pytest.mark.usefixtures("small_pieces")
@pytest.mark.parametrize(
    ("line", "content"), [("RPUSH a new", [*"12345", "new"]), ("SET a new", "new")]
)
def test_write_during_the_pieces_of_a_large_key_counts(bench, meanwhile, line, content):
    bench.run("RPUSH a 1 2 3 4 5", "FLUSHDB")
    meanwhile(line, skip=1)
    bench.undo()
    assert (bench.value("a").content, bench("DBSIZE")) == (content, 1)


def test_rewrite_during_the_undo_hides_no_write(bench, monkeypatch):
    bench.run("MSET a 1 b 1", "FLUSHDB")
    copy = copying.Undo.copy

    def after_rewrite(self, keys):
        bench.run("SET a 2", "DEL a")
        bench.rewrite()
        return copy(self, keys)

    monkeypatch.setattr(copying.Undo, "copy", after_rewrite)
    assert "error" not in bench.undo()
    assert bench("MGET", "a", "b") == [None, "1"]


def test_undo_stops_before_an_eviction_and_continues_with_more_memory(bench):
    bench("EVAL", "for n = 1, 800 do redis.call('SETRANGE', n, 10000, 'x') end", 0)
    bench.run("FLUSHDB SYNC", "SET present 1")
    limit = bench.info("memory", "used_memory") + (4 << 20)
    bench.run(f"CONFIG SET maxmemory {limit} maxmemory-policy allkeys-lru")
    preview = bench.undo(is_preview=True)
    assert preview["needed_bytes"] > preview["free_bytes"]
    assert bench.undo()["is_full"]
    assert bench.info("stats", "evicted_keys") == 0
    assert 1 < bench("DBSIZE") < 800
    bench.run("CONFIG SET maxmemory 0")
    bench.undo()
    assert bench("DBSIZE") == 801


def test_large_string_is_never_sent_whole(bench, monkeypatch):
    text, sizes, commit = "0123456789" * 100_000, [], master.Master.commit
    bench("SET", "large", text, "PXAT", sequences.FAR_MS)
    bench("FLUSHDB")

    def measuring(self, commands):
        sizes.append(sum(len(str(word)) for command in commands for word in command))
        return commit(self, commands)

    monkeypatch.setattr(master.Master, "commit", measuring)
    bench.undo()
    assert (bench("GET", "large"), bench("PEXPIRETIME", "large")) == (text, sequences.FAR_MS)
    assert max(sizes) < len(text) / 2


@pytest.mark.parametrize("runs", [[(0, 1)], [(0,), (1,), (0,)], [(1,), (0,), (0, 1)]])
def test_two_flushes_are_undone_in_any_order(bench, runs):
    bench.run("MSET first 1 count 100", "FLUSHDB", "SET second 1", "INCRBY count 10", "FLUSHDB")
    bench.run("INCR count")
    ids = bench.deletions()
    for numbers in runs:
        bench.undo([ids[number] for number in numbers])
    assert bench("MGET", "first", "second", "count") == ["1", "1", "111"]


def test_transactions_need_no_more_rights_than_applications_have(bench):
    """Some servers load the transactions of their files with the rights of `default`."""
    bench.run("SET a 1", "XADD b * c d", "HINCRBY e f 1", "FLUSHDB", "HINCRBY e f 1")
    bench.undo()
    (path,) = bench.folder.glob("appendonlydir/*.incr.aof")
    with path.open("rb") as file:
        names = " ".join(words[0].decode().lower() for words in later_writes.read_commands(file))
    queued = set(" ".join(re.findall("multi (.*?) exec", names)).split())
    assert "renamenx" in queued
    assert not queued & {*bench("ACL", "CAT", "dangerous")}


def test_keys_return_to_their_databases(bench):
    bench.run("SELECT 2", "MSET a old b old c old", "SELECT 1", "MSET a old b old", "FLUSHALL")
    bench.run("MSET a new c new", "MOVE a 2", "COPY c c DB 2", "SELECT 2", "GETDEL c")
    bench.undo()
    assert bench("MGET", "a", "b", "c") == ["new", "old", None]
    bench.run("SELECT 1")
    assert bench("MGET", "a", "b") == [None, "old"]


def test_old_value_of_a_conflict_is_in_a_private_file(bench):
    bench.run("SET full 9223372036854775807", "HSET \udcff a old", "FLUSHDB")
    bench.run("INCR full", "HSET \udcff a new")
    assert bench.undo()["examples"] == {"conflict": [(0, "\\xff"), (0, "full")]}
    file = bench.folder / "conflicts" / "old.aof"
    assert file.stat().st_mode & 0o777 == 0o600
    with file.open("rb") as content:
        for words in later_writes.read_commands(content):
            bench(*words)
    assert bench("HGET", "\udcff", "a") == "old"
