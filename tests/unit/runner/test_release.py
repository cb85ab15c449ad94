"""A release run continues where it has stopped, and forgets no failure."""

import subprocess
import sys
from pathlib import Path
from threading import Barrier, Event, Timer

import pytest

from tests.runner import record, release, run, sessions
from tests.runner.record import Entry
from tests.runner.sessions import NIGHTLY, Session
from tests.runner.summary import Case, Outcome, Results

ROW = {"tiers": [NIGHTLY], "commands": ["pytest tests/unit/test_text.py"]}
TABLE = {
    "timed": Session("timed", "", tiers=[NIGHTLY]),
    "sync": Session("sync", "", provider="local", **ROW),
    "undo": Session("undo", "", provider="local", **ROW),
    "tls": Session("tls", "", provider="local", inventory="tls", **ROW),
}


class Checkout:
    """A checkout whose sessions take a minute each, and pass unless they have an outcome."""

    def __init__(self, capsys):
        self.commit, self.now_s, self.outcomes, self._capsys = "aaaaaaaa", 0, {}, capsys
        self.started, self.status, self.lines, self.flags = [], 0, [], {}

    def run_session(self, name, *flags, stopped):
        self.started.append(name)
        self.flags[name] = flags
        self.now_s += 60
        return self.outcomes.get(name, Outcome(name, seconds=60))

    def __call__(self, line):
        """Run the command, and return the sessions that it has started."""
        self.started = []
        self.status = release.main(line.split())
        self.lines = self._capsys.readouterr().out.splitlines()
        return self.started


@pytest.fixture
def checkout(tmp_path, monkeypatch, capsys):
    checkout = Checkout(capsys)
    monkeypatch.setenv(sessions.SELECTED, "")
    monkeypatch.setattr(sessions, "table", lambda: TABLE)
    monkeypatch.setattr(record, "RELEASE_RUN", tmp_path / "release-run.csv")
    monkeypatch.setattr(record, "current_commit", lambda: checkout.commit)
    monkeypatch.setattr(record, "uncommitted_files", list)
    monkeypatch.setattr(release, "now_s", lambda: checkout.now_s)
    monkeypatch.setattr(release, "run_session", checkout.run_session)
    return checkout


def test_without_minutes_it_only_prints_what_is_left(checkout):
    assert (checkout(""), checkout.status) == ([], 1)
    assert checkout.lines == [
        "due:",
        *(f"  {name}" for name in TABLE),
        "0 of 4 sessions have passed; all runs took 0.0 hours",
    ]


def test_next_run_continues_also_on_a_later_commit(checkout):
    assert (checkout("--minutes 2"), checkout.status) == (["sync", "undo"], 1)
    assert checkout.lines[:3] == ["due:", "  timed", "  tls"]
    checkout.commit = "bbbbbbbb"
    assert (checkout("--minutes 9"), checkout.status) == (["tls", "timed"], 0)
    assert checkout("--minutes 9") == []
    assert checkout.lines == ["4 of 4 sessions have passed; all runs took 0.1 hours"]


def test_failed_session_runs_again_only_on_a_later_commit_and_stays_on_the_record(checkout):
    failed = Results(failed=[Case("test_flush", "2 keys, not 3")])
    checkout.outcomes["undo"] = Outcome("undo", 1, tests=failed)
    assert checkout("--minutes 9 undo") == ["undo"]
    checkout.outcomes.clear()
    assert (checkout("--minutes 9 undo --reset"), checkout.status) == ([], 1)
    assert checkout.lines[:2] == ["failed; it runs again on a later commit:", "  undo"]
    checkout.commit = "bbbbbbbb"
    assert (checkout("--minutes 9 undo"), checkout.status) == (["undo"], 0)
    assert checkout.lines[0] == "failed at aaaaaaaa: undo: test_flush: 2 keys, not 3"


def test_reset_repeats_only_the_named_sessions(checkout):
    checkout("--minutes 9")
    assert checkout("--reset tls") == []
    assert checkout("--minutes 9") == ["tls"]


def test_session_that_has_left_out_tests_has_not_passed(checkout):
    tests = Results(3, skipped=[Case("test_site", "no TYPO3")], lacking={"TYPO3"})
    checkout.outcomes["sync"] = Outcome("sync", tests=tests)
    assert (checkout("--minutes 9 sync"), checkout.status) == (["sync"], 1)
    assert checkout.lines[0] == "tests were left out for lack of TYPO3; --reset runs it again:"
    assert checkout("--minutes 9 sync") == []
    assert checkout("--minutes 9 sync --reset") == ["sync"]


def test_stopped_session_waits_for_a_run_with_more_time(checkout):
    checkout.outcomes["sync"] = Outcome("sync", 130, seconds=300)
    checkout("--minutes 5 sync")
    assert checkout.lines[:2] == ["due:", "  sync (more than 5.0 min)"]
    assert checkout("--minutes 4 sync tls") == ["tls"]
    assert checkout("--minutes 6 sync") == ["sync"]


def test_only_sessions_with_nodes_of_their_own_and_no_time_limit_run_side_by_side(
    checkout, monkeypatch
):
    meeting, running, company = Barrier(2, timeout=10), set(), {}

    def run_session(name, stopped):
        running.add(name)
        if name in ("sync", "tls"):
            meeting.wait()
        company[name] = running - {name}
        running.remove(name)
        return Outcome(name)

    monkeypatch.setattr(release, "run_session", run_session)
    checkout("--minutes 9 --parallel 4")
    assert (checkout.status, company["timed"], company["undo"] - {"tls"}) == (0, set(), set())


def test_session_that_shares_nodes_gets_their_inventory(checkout, monkeypatch):
    shared = Session("shared", "", provider="local", shares="without-web", **ROW)
    monkeypatch.setitem(TABLE, "shared", shared)
    checkout("--minutes 9 shared undo")
    inventory = sessions.SHARED_NODES["without-web"]
    assert checkout.flags == {"shared": (f"--inventory={inventory}",), "undo": ()}


@pytest.mark.parametrize(
    ("line", "changed", "message"),
    [
        ("--minutes 9", ["tasks.py"], "the record names a commit, so first commit tasks.py"),
        ("--minutes 9 synk", [], "no session `synk` (did you mean `sync`?)"),
        ("--minutes -1", [], "take positive numbers"),
    ],
)
def test_refusal_starts_nothing(checkout, monkeypatch, capsys, line, changed, message):
    monkeypatch.setattr(record, "uncommitted_files", lambda: changed)
    with pytest.raises(SystemExit, match="2"):
        checkout(line)
    assert (checkout.started, message in capsys.readouterr().err) == ([], True)


def test_deadline_interrupts_all_processes_of_a_session(tmp_path, monkeypatch):
    monkeypatch.setattr(run, "REPORTS", tmp_path)
    stopped = Event()
    Timer(1, stopped.set).start()
    program = "import subprocess; subprocess.call(['sleep', '600'])"
    command = ("env", "--default-signal=INT", sys.executable, "-c", program)
    status, _ = run.call(*command, title="", stopped=stopped)
    assert Outcome("it", status).result() == ("stopped", "")


def test_commit_of_the_record_alone_is_no_later_commit(tmp_path, monkeypatch):
    def commit(name):
        (path := Path(tmp_path, name)).parent.mkdir(exist_ok=True)
        path.write_text(name)
        author = ("-c", "user.name=test", "-c", "user.email=test@example.org")
        for words in (("init", "-q"), ("add", name), (*author, "commit", "-qm", name)):
            subprocess.run(("git", *words), cwd=tmp_path, check=True)
        return record.current_commit()

    monkeypatch.setattr(record, "PROJECT", tmp_path)
    assert commit("tasks.py") == commit("tests/release-run.csv") != commit("noxfile.py")
    for name in ("tasks.py", "tests/release-run.csv"):
        (tmp_path / name).write_text("changed")
    assert record.uncommitted_files() == ["tasks.py"]


def test_the_record_names_files_relative_to_the_checkout(monkeypatch):
    monkeypatch.setattr(record, "PROJECT", Path("/home/team/redis-ha"))
    output = "nox > Command /home/team/redis-ha/inv up failed with exit code 1"
    entry = Entry.of(Outcome("drill", 1, output), "aaaaaaaa")
    assert entry.note == "inv up failed with exit code 1"


def test_table_gets_the_median_of_the_passes_and_keeps_other_figures():
    entries = [Entry("a", "passed", "", seconds) for seconds in (60, 90, 600)]
    measured = {"a": [*entries, Entry("a", "failed", "", 1)], "c": [Entry("c", "failed", "", 1)]}
    table = '[quick.a]\n\n[minutes]\n"a" = 9.0\n"b(local)" = 2.0\n'
    assert record.with_minutes(table, measured) == table.replace("9.0", "1.5")
