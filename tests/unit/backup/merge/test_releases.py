"""The ids and the unfinished undos of earlier releases. Their own code runs on the real server."""

import json
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

import pytest

from tests.earlier_releases import check_out
from tests.unit.backup.merge.bench import Bench, running

pytestmark = pytest.mark.slow
VERSIONS = ("0.4.0", "0.5.0", "0.6.0", "0.7.0")
PROGRAM = Path(__file__).with_name("run_release.py")
UNKNOWN = "the history no longer has these commands"
CARTS = [f"shop:cart:{number}" for number in range(1200)]
SESSIONS = [(f"shop:session:{number}", f"shop:login:{number}") for number in range(4)]


@dataclass(frozen=True)
class Release:
    root: Path
    bench: Bench

    def _run(self, module, request, transactions=-1):
        command = (sys.executable, "-I", PROGRAM, self.root, module, str(transactions))
        output = subprocess.check_output(command, input=json.dumps(request), text=True)
        return json.loads(output.splitlines()[-1])

    def chain(self):
        self.bench.mark()
        chains = self._run("history_files", {**self.bench.paths, "now_s": time.time()})
        return max(chains, key=lambda chain: chain["is_current"])

    def ids(self):
        return [deletion["id"] for deletion in self.chain()["deletions"]]

    def undo(self, ids, transactions=-1):
        """Lose the master after some transactions."""
        if (self.root / "redis_ha/backup/held_files.py").exists():
            self._run("held_files", {**self.bench.paths, "begins": ids})
        report = self._run("merge.main", self.bench.request(ids, self.chain()), transactions)
        assert report.get("error") == (None if transactions < 0 else "interrupted")


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with running(tmp_path_factory.mktemp("releases")) as bench:
        yield bench


@pytest.fixture
def bench(server):
    server.reset()
    return server


@pytest.fixture(scope="module")
def releases(server, tmp_path_factory):
    def extract(version):
        root = tmp_path_factory.mktemp("release")
        check_out(version, root, "redis_ha/backup", "redis_ha/guard")
        (root / "redis_ha/__init__.py").touch()
        return Release(root, server)

    return {version: extract(version) for version in VERSIONS}


def delete_counters(bench, keys, page=None):
    """Delete counters of 100, and raise each by 1. They are 101 after one undo, 201 after two."""
    bench("MSET", *(word for key in keys for word in (key, 100)))
    for start in range(0, len(keys), page or len(keys)):
        bench("DEL", *keys[start:][:page])
    bench("EVAL", "for _, key in ipairs(KEYS) do redis.call('INCR', key) end", len(keys), *keys)


def end_session(bench, keys):
    bench("MSET", *(word for key in keys for word in (key, "ended")))
    bench("DEL", *keys)


def values(bench, keys):
    return {*bench("MGET", *keys)}


@pytest.mark.parametrize("version", VERSIONS)
def test_ids_of_large_commands_and_flushes_select_the_same_commands(bench, releases, version):
    script = "for n = 1, 150 do redis.call('SET', 'd:' .. n, 1) redis.call('DEL', 'd:' .. n) end"
    delete_counters(bench, [f"a:{number}" for number in range(100)])
    bench("EVAL", script, 0)
    end_session(bench, SESSIONS[0])
    delete_counters(bench, [f"b:{number}" for number in range(120)])
    bench("EVAL", script, 0)
    bench("FLUSHDB")
    old = releases[version].chain()["deletions"]
    selected = bench.chain([deletion["id"] for deletion in old])["selected"]
    old = [deletion for deletion in old if deletion["keys"] != 300]  # the scripts, in 0.6.0
    if version == "0.7.0":  # it lists the scripts as one run, which is selected when it ends
        scripts = old.pop(1)
        (same,) = (one for one in selected if one["id"] == scripts["id"])
        assert same["keys"] == scripts["keys"] == 150
        selected.remove(same)
    assert [deletion["keys"] for deletion in old] == [100, 120, None]
    assert [(one["id"], one["keys"]) for one in selected] == [
        (one["id"], one["keys"]) for one in old
    ]


def test_id_of_a_run_of_0_5_0_is_refused_before_its_undo_has_begun(bench, releases):
    end_session(bench, SESSIONS[0])
    delete_counters(bench, CARTS)
    ids = releases["0.5.0"].ids()
    assert (len(ids), bench.undo(ids)["error"]) == (1, UNKNOWN)
    assert (values(bench, CARTS), values(bench, SESSIONS[0])) == ({"1"}, {None})


@pytest.mark.parametrize("version", VERSIONS)
@pytest.mark.parametrize("page", [None, 600], ids=["one command", "two commands"])
@pytest.mark.parametrize("has_new_ids", [False, True], ids=["old ids", "new ids"])
def test_unfinished_undo_is_finished(bench, releases, version, page, has_new_ids):
    delete_counters(bench, CARTS, page)
    ids = releases[version].ids()
    releases[version].undo(ids, transactions=1)
    assert values(bench, CARTS) == {"1", "101"}
    report = bench.undo(bench.deletions() if has_new_ids else ids)
    assert (report["counts"], values(bench, CARTS)) == ({"earlier": 500, "merged": 700}, {"101"})
    for other in (ids, bench.deletions()):
        assert bench.undo(other)["counts"] == {"earlier": len(CARTS)}


def test_resumed_undo_of_0_5_0_ignores_later_deletions(bench, releases):
    end_session(bench, SESSIONS[0])
    delete_counters(bench, CARTS, 50)
    end_session(bench, SESSIONS[1])
    ids = releases["0.5.0"].ids()
    releases["0.5.0"].undo(ids, transactions=1)
    end_session(bench, SESSIONS[2])
    assert releases["0.5.0"].ids() == ids
    bench.undo(ids)
    assert values(bench, CARTS) == {"101"}
    assert [values(bench, keys) for keys in SESSIONS[:3]] == [{"ended"}, {"ended"}, {None}]
    assert bench.undo(bench.deletions())["counts"] == {"earlier": len(CARTS)}


def test_unfinished_undo_of_0_5_0_keeps_the_runs_that_it_has_not_reached(bench, releases):
    orders = [f"order:{number}" for number in range(200)]
    delete_counters(bench, orders, 50)
    delete_counters(bench, CARTS, 50)
    ids = releases["0.5.0"].ids()
    releases["0.5.0"].undo(ids, transactions=1)
    assert values(bench, orders) == {"1"}
    assert bench.undo(ids[:1])["error"] == UNKNOWN
    bench.undo(ids)
    assert values(bench, [*orders, *CARTS]) == {"101"}


def log_out(bench, name):
    """Return two keys with the prefix of the carts, which one transaction has deleted."""
    keys = f"shop:cart:{name}", f"shop:cart:{name}:meta"
    bench("MSET", keys[0], "ended", keys[1], "ended")
    bench.run("MULTI", *(f"DEL {key}" for key in keys), "EXEC")
    return keys


def test_id_of_a_run_of_0_6_0_is_refused_before_its_undo_has_begun(bench, releases):
    delete_counters(bench, CARTS[:60])
    session = log_out(bench, "a")
    delete_counters(bench, CARTS[60:120])
    ids = releases["0.6.0"].ids()
    assert (len(ids), bench.undo(ids)["error"]) == (1, UNKNOWN)
    assert (values(bench, CARTS[:120]), values(bench, session)) == ({"1"}, {None})


@pytest.mark.parametrize("has_new_ids", [False, True], ids=["old ids", "new ids"])
def test_unfinished_undo_of_0_6_0_with_routine_transactions(bench, releases, has_new_ids):
    """The old id still means the sessions too. They sort last, so they are not back yet."""
    first = log_out(bench, "a")
    delete_counters(bench, CARTS[:600], 50)
    second = log_out(bench, "b")
    delete_counters(bench, CARTS[600:], 50)
    ids = releases["0.6.0"].ids()
    releases["0.6.0"].undo(ids, transactions=1)
    later = log_out(bench, "c")
    assert values(bench, CARTS) == {"1", "101"}
    assert "error" not in bench.undo(bench.deletions() if has_new_ids else ids)
    assert (values(bench, CARTS), values(bench, later)) == ({"101"}, {None})
    assert values(bench, [*first, *second]) == {None if has_new_ids else "ended"}


@pytest.mark.parametrize("has_new_ids", [False, True], ids=["old ids", "new ids"])
def test_unfinished_undo_of_a_transaction_by_0_6_0(bench, releases, has_new_ids):
    bench("MSET", *(word for key in CARTS for word in (key, 100)))
    bench.run("MULTI", *(f"DEL {key}" for key in CARTS), "EXEC", *(f"INCR {key}" for key in CARTS))
    bench.run("MSET a 1 b 1", "MULTI", "DEL a", "DEL b", "EXEC")  # 0.6.0 numbers this one too
    ids = releases["0.6.0"].ids()
    releases["0.6.0"].undo(ids, transactions=1)
    report = bench.undo(bench.deletions() if has_new_ids else ids)
    assert (report["counts"], values(bench, CARTS)) == ({"earlier": 500, "merged": 700}, {"101"})
    assert bench("EXISTS", "a", "b") == 0
