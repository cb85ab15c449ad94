"""The undo on a real server: random sequences, and clients that write meanwhile."""

import re
import time
from itertools import accumulate

import pytest

from redis_ha.backup import temporary_server
from redis_ha.backup.merge import changes, copying, later_writes, master, rules
from tests.unit.backup.half_transactions import FILLER, replace_filler
from tests.unit.backup.merge import sequences
from tests.unit.backup.merge.bench import running

pytestmark = pytest.mark.slow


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
    assert bench.saved_file.stat().st_mode & 0o777 == 0o600
    assert bench.saved()["\udcff"].content == {"a": "old"}


def test_every_old_value_that_stays_out_is_saved_with_its_time_to_live(bench):
    bench.run("ZADD score 9000 a", "MSET replaced old deleted old back old", "SET ended old PX 1")
    for key in ("score", "replaced"):
        bench("PEXPIREAT", key, sequences.FAR_MS)
    old = {key: bench.value(key) for key in ("score", "replaced", "deleted")}
    bench.run("FLUSHDB", "ZADD score GT 10 a", "MSET replaced 1 deleted 1 ended 1", "DEL deleted")
    time.sleep(0.01)
    bench.undo()
    assert bench.saved() == old


def test_each_deletion_has_its_own_saved_value_of_a_key(bench):
    bench.run("SET a first", "FLUSHDB", "SET a second", "FLUSHDB", "SET a third")
    ids = bench.deletions()
    bench.undo(ids)
    saved = {key: value.content for key, value in bench.saved().items()}
    assert saved == {"a": "second", f"a:redis-ha:{ids[0]}": "first"}


def test_empty_new_stream_gets_its_entries_and_its_groups_go_on(bench):
    bench.run(*(f"XADD jobs {number} a b" for number in range(1, 1001)), "XADD used 1 a b")
    bench.run("XGROUP CREATE jobs old 0", "XREADGROUP GROUP old one COUNT 10 STREAMS jobs >")
    bench.run("FLUSHDB", "XGROUP CREATE jobs old 0 MKSTREAM", "XGROUP CREATE jobs new 0")
    bench.run("XREADGROUP GROUP old two STREAMS jobs >", "XGROUP CREATE used old $ MKSTREAM")
    bench.run("XADD used 2 a b")
    assert bench.undo()["counts"] == {"merged": 1, "conflict": 1}
    for group, count in (("old", 990), ("new", 1000)):
        assert (
            len(bench("XREADGROUP", "GROUP", group, "two", "STREAMS", "jobs", ">")[0][1]) == count
        )


def test_bodies_of_all_deletions_return_before_the_keys_that_name_them(bench):
    bench.run("HSET z:body a b", "SET z:text a", "RPUSH a:early job", "FLUSHDB")
    bench.run("SELECT 1", "RPUSH a:list job", "SADD a:set job", "ZADD a:zset 1 job")
    bench.run("XADD a:stream * job 1", "SELECT 2", "SET z:other a", "FLUSHALL")
    bench.undo(bench.deletions())
    (path,) = bench.folder.glob("appendonlydir/*.incr.aof")
    with path.open("rb") as file:
        commands = later_writes.read_commands(file)
        assert [words[2][:1] for words in commands if words[0] == b"RENAMENX"] == [
            *[b"z"] * 3,
            *[b"a"] * 5,
        ]


def test_rewrites_by_the_undo_remove_none_of_its_files(bench, monkeypatch):
    for name in "abcde":
        bench("MSET", *(word for number in range(99) for word in (f"{name}:{number}", 1)))
    for name in "abcde":
        bench("DEL", *(f"{name}:{number}" for number in range(99)))
    ids, commit = bench.deletions(), master.Master.commit

    def with_rewrite(self, commands):
        bench.rewrite()
        return commit(self, commands)

    monkeypatch.setattr(master.Master, "commit", with_rewrite)
    assert (len(ids), bench.undo(ids)["counts"], bench("DBSIZE")) == (5, {"back": 495}, 495)


def delete_pages(bench, *sizes):
    """Delete lists in some commands; return the deletion."""
    names = [f"cart:{number}" for number in range(sum(sizes))]
    bench.run(*(f"RPUSH {name} old" for name in names))
    for end, size in zip(accumulate(sizes), sizes, strict=True):
        bench("UNLINK", *names[end - size : end])
        bench.mark()
    (deletion,) = bench.chain()["deletions"]
    return deletion


def test_run_gives_each_key_the_value_before_its_own_command(bench):
    pages = [[f"n:{number}" for number in range(start, start + 50)] for start in (0, 50)]
    bench.run(*(f"SET n:{number} 100" for number in range(100)), "SET n:single 1")
    bench("DEL", *pages[0])
    bench.run("INCR n:0", "INCR n:50", "INCR n:1", "DEL n:single")
    bench("DEL", *pages[1])
    bench.run("INCR n:50", "DEL n:1 n:2", "INCR n:1")
    bench.undo()
    assert bench("MGET", "n:0", "n:50", "n:1", "n:2", "n:single") == [
        *("101", "102", "102", "100"),
        None,
    ]


@pytest.mark.parametrize("is_part_first", [True, False])
def test_large_command_of_a_run_keeps_its_id_and_nothing_returns_twice(bench, is_part_first):
    run = delete_pages(bench, 100, 100, 90)
    assert (run["keys"], run["prefix"], len(run["parts"])) == (290, "cart:", 2)
    bench.run("RPUSH cart:0 new", "RPUSH cart:289 new")
    ids = [run["parts"][0]["id"], run["id"]]
    bench.undo([ids[not is_part_first]])
    assert bench("DBSIZE") == (101 if is_part_first else 290)
    bench.undo([ids[is_part_first]])
    assert bench("DBSIZE") == 290
    assert bench.value("cart:0").content == bench.value("cart:289").content == ["old", "new"]


CARTS = [f"shop:cart:{number}" for number in range(2000)]


def fill(bench, keys):
    bench("MSET", *(word for key in keys for word in (key, "old")))


def test_ended_sessions_do_not_come_back_with_a_large_deletion(bench):
    sessions = [(f"shop:session:{number}", f"shop:login:{number}") for number in range(40)]
    fill(bench, [*CARTS, *(key for keys in sessions for key in keys)])
    for number, keys in enumerate(sessions):
        bench("DEL", *keys)
        if number == 20:
            bench("DEL", *CARTS)
        bench.mark()
    (deletion,) = bench.chain()["deletions"]
    assert (deletion["prefix"], deletion["keys"]) == ("shop:cart:", 2000)
    assert bench.undo()["left"] == {}
    assert {*bench("KEYS", "*")} == {*CARTS}


def test_logouts_with_the_prefix_of_a_run_stay_logged_out(bench):
    ended = [(f"sess:e{number}", f"sess:e{number}:meta") for number in range(40)]
    living = [f"sess:{number}" for number in range(200)]
    fill(bench, [*living, *(key for keys in ended for key in keys)])
    for number, keys in enumerate(ended):
        bench.run("MULTI", *(f"DEL {key}" for key in keys), "EXEC")
        if number in (30, 31):
            bench("UNLINK", *living[number % 2 :: 2][:50])
            bench("UNLINK", *living[number % 2 :: 2][50:])
        bench.mark()
    (run,) = bench.chain()["deletions"]
    assert (run["keys"], run["end_s"] - run["at_s"]) == (200, 1)
    bench.undo()
    assert {*bench("KEYS", "*")} == {*living}


def test_keys_that_a_run_deletes_again_and_again_need_one_load(bench, monkeypatch):
    fill(bench, CARTS[:100])
    bench("DEL", *CARTS[:100])
    for _ in range(60):
        bench.run("INCR shop:cart:a", "INCRBY shop:cart:b 2", "DEL shop:cart:a shop:cart:b")
    loads, load = [], temporary_server.load
    monkeypatch.setattr(temporary_server, "load", lambda *words: loads.append(1) or load(*words))
    assert "error" not in bench.undo()
    assert (bench("MGET", "shop:cart:a", "shop:cart:b"), bench("DBSIZE")) == (["60", "120"], 102)
    assert len(loads) == 1


def test_pages_with_one_key_are_counted_as_left(bench):
    fill(bench, [*CARTS, *(f"page:{number}" for number in range(10_000)), "shop:cart:x"])
    bench.run("DEL shop:cart:x", "SELECT 1", "SET shop:cart:y 1")
    for _ in range(5):
        bench.mark()
    bench.run("DEL shop:cart:y", "SELECT 0", "DEL page:0", "DEL shop:cart:0")
    bench.mark()
    cursor, singles = None, 1
    while cursor != "0":
        cursor, keys = bench("SCAN", cursor or 0, "MATCH", "shop:cart:*")
        singles += len(keys) == 1
        if keys:
            bench("UNLINK", *keys)
    ids = bench.deletions()
    for _ in range(5):
        bench.mark()
    bench.run("SET shop:cart:z 1", "DEL shop:cart:z")
    for report in (bench.undo(ids, is_preview=True), bench.undo(ids)):
        assert (report["counts"], report["left"]) == (
            {"back": 2000 - singles},
            {"shop:cart:": singles},
        )
    assert bench("EXISTS", *CARTS) == 2000 - singles < 1900


def in_transaction(bench):
    """This is what `delete_pattern` of django-redis sends."""
    bench.run("MULTI", *(f"DEL {key}" for key in CARTS), "EXEC")


def in_script(bench):
    loop = "for _, key in ipairs(KEYS) do redis.call('DEL', key) redis.call('INCR', 'count') end"
    bench("EVAL", loop, len(CARTS), *CARTS)


def in_many_scripts(bench):
    for start in range(0, len(CARTS), 20):
        loop = "for n = 1, 9 do redis.call('DEL', KEYS[n]) end redis.call('DEL', unpack(KEYS, 10))"
        bench("EVAL", loop, 20, *CARTS[start : start + 20])


@pytest.mark.parametrize("delete", [in_transaction, in_script, in_many_scripts])
def test_single_deletions_of_a_transaction_come_back_together(bench, delete):
    fill(bench, [*CARTS, "session:before", "session:after"])
    bench("DEL", "session:before")
    delete(bench)
    bench.run("DEL session:after", "SET shop:cart:7 new")
    (name,) = bench.deletions()
    assert bench.undo([name])["counts"] == {"back": 1999, "replaced": 1}
    assert (bench("EXISTS", *CARTS), bench("KEYS", "session:*")) == (2000, [])
    assert (bench.undo([name])["counts"]["earlier"], bench.deletions()) == (1999, [name])


def test_transaction_gives_a_key_its_value_from_before_and_keeps_databases_apart(bench):
    fill(bench, CARTS[:100])
    bench.run("SELECT 1", "SET shop:cart:0 other", "SELECT 0", "MULTI", "DEL shop:cart:0")
    bench.run("SELECT 1", "DEL shop:cart:0", "SELECT 0", "SET shop:cart:0 passing")
    bench.run(*(f"DEL {key}" for key in CARTS[:100]), "EXEC")
    bench.undo()
    assert {*bench("MGET", *CARTS[:100])} == {"old"}
    bench("SELECT", 1)
    assert bench("DBSIZE") == 0


def test_id_of_a_run_selects_no_command_that_has_continued_it(bench):
    fill(bench, CARTS[:120])
    bench("DEL", *CARTS[:50])
    bench("DEL", *CARTS[50:100])
    ids = bench.deletions()
    bench("DEL", *CARTS[100:120])
    assert bench.deletions() != ids
    assert bench.undo(ids)["left"] == {"shop:cart:": 20}
    assert {*bench("KEYS", "*")} == {*CARTS[:100]}
    assert bench.undo()["counts"] == {"earlier": 100, "back": 20}


def test_run_and_its_large_command_in_one_undo_count_once(bench):
    run = delete_pages(bench, 100, 50)
    assert bench.undo([run["id"], run["parts"][0]["id"]], is_preview=True)["counts"] == {
        "back": 150
    }


def test_only_a_run_that_may_write_says_so(bench, capsys):
    bench.run("SET a 1", "FLUSHDB")
    ids = bench.deletions()
    bench.undo(ids, is_preview=True)
    bench.run("CONFIG SET maxmemory 1")
    assert bench.undo(ids)["is_full"]
    assert "writing" not in capsys.readouterr().out
    bench.run("CONFIG SET maxmemory 0")
    bench.undo(ids)
    assert "writing" in capsys.readouterr().out


def test_failure_reports_the_keys_that_are_done(bench, meanwhile):
    delete_pages(bench, 600)
    meanwhile("NO SUCH COMMAND", skip=1)
    report = bench.undo()
    assert (report["counts"], "unknown command" in report["error"]) == ({"back": 500}, True)


@pytest.mark.parametrize("is_before", [True, False], ids=["before", "after"])
def test_half_a_transaction_is_neither_restored_nor_a_later_write(bench, is_before):
    bench.run("MSET a 1 b whole", *[] if is_before else ["FLUSHDB"])
    bench(*FILLER)
    replace_filler(bench.folder, ("INCRBY", "a", 100), ("SET", "b", "half"), ("FLUSHALL",))
    bench.run("INCR a", *["FLUSHDB"] if is_before else [])
    bench("EVAL", "redis.call('SET', 'c', 1) redis.call('SET', 'd', 1)", 0)
    assert len(bench.deletions()) == 1
    bench.undo()
    assert bench("MGET", "a", "b") == ["2", "whole"]
