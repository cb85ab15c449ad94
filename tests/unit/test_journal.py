import os
import signal
import subprocess
import sys
from pathlib import Path

import pytest

from redis_ha.errors import Unreachable
from redis_ha.journal import FOLDER, SURVIVES_RESTART, Change, Journal, MarkerStore
from redis_ha.templates import PROJECT

KEEPER = """
import sys, time
from pathlib import Path
from redis_ha.journal import Journal

Journal(Path(sys.argv[1])).begin("held", "redis1", "redis")
print("written", flush=True)
time.sleep(60)
"""


def files(folder: Path) -> list[Path]:
    return [*(folder / FOLDER).glob("*.json")]


def killed(folder: Path) -> None:
    """Have a process write an entry, and kill it."""
    words = (sys.executable, "-c", KEEPER, str(folder))
    with subprocess.Popen(words, cwd=PROJECT, stdout=subprocess.PIPE, text=True) as keeper:
        assert keeper.stdout
        assert keeper.stdout.readline() == "written\n"
        assert not Journal(folder).unfinished(), "its command still works on it"
        os.kill(keeper.pid, signal.SIGKILL)


def test_entry_exists_during_change(tmp_path: Path) -> None:
    with Journal(tmp_path).during("upload", "redis1", "/tmp/x"):
        assert len(files(tmp_path)) == 1
        assert files(tmp_path)[0].stat().st_mode & 0o777 == 0o600
    assert not files(tmp_path)


def test_entry_is_deleted_after_error_in_change(tmp_path: Path) -> None:
    with pytest.raises(KeyError), Journal(tmp_path).during("upload", "redis1"):
        raise KeyError
    assert not files(tmp_path)


def test_entries_stay_after_failed_undo(tmp_path: Path) -> None:
    def fail() -> None:
        raise OSError

    undone = Journal(tmp_path).temporary(fail, "held", ("redis1", "redis"), ("redis2", "redis"))
    with pytest.raises(OSError, match=r"^$"):
        undone()
    assert len(files(tmp_path)) == 2


def test_entry_is_deleted_after_undo(tmp_path: Path) -> None:
    done: list[str] = []
    undone = Journal(tmp_path).temporary(lambda: done.append("x"), "held", ("redis1", "redis"))
    assert len(files(tmp_path)) == 1
    undone()
    assert (done, files(tmp_path)) == (["x"], [])


def test_unfinished_entries_are_those_of_ended_commands(tmp_path: Path) -> None:
    killed(tmp_path)
    changes = [*Journal(tmp_path).unfinished().values()]
    assert [(change.kind, change.node, change.detail) for change in changes] == [
        ("held", "redis1", "redis")
    ]
    assert changes[0].command == str(tmp_path)
    Journal(tmp_path).forget()
    assert not Journal(tmp_path).unfinished()


def test_new_journal_is_empty(tmp_path: Path) -> None:
    assert Journal(tmp_path).unfinished() == {}


class Marked:
    """A node that stores markers, unless it is `gone`."""

    def __init__(self, *, gone: bool = False) -> None:
        self.marks: dict[str, tuple[str, bool]] = {}
        self.gone = gone

    def mark(self, name: str, text: str, *, survives_restart: bool) -> None:
        self._reach()
        self.marks[name] = text, survives_restart

    def unmark(self, name: str) -> None:
        self._reach()
        del self.marks[name]

    def _reach(self) -> None:
        if self.gone:
            raise Unreachable("redis1: no SSH")


def on(node: MarkerStore, folder: Path) -> Journal:
    return Journal(folder, lambda: {"redis1": node})


@pytest.mark.parametrize("kind", SURVIVES_RESTART)
def test_change_on_node_is_marked_there(tmp_path: Path, kind: str) -> None:
    node = Marked()
    with on(node, tmp_path).during(kind, "redis1", "redis"):
        ((name, (text, survives_restart)),) = node.marks.items()
        assert (name, survives_restart) == (files(tmp_path)[0].stem, SURVIVES_RESTART[kind])
        assert text == files(tmp_path)[0].read_text()
        read = Change.read(text)
        assert read
        assert (read.kind, read.node, read.detail) == (kind, "redis1", "redis")
    assert (node.marks, files(tmp_path)) == ({}, [])


def test_other_changes_have_no_mark(tmp_path: Path) -> None:
    node = Marked()
    with on(node, tmp_path).during("provision", "redis1"):
        assert not node.marks


def test_entry_exists_if_node_cannot_store_mark(tmp_path: Path) -> None:
    with on(Marked(gone=True), tmp_path).during("switchover", "redis1"):
        assert len(files(tmp_path)) == 1


def test_entry_stays_if_mark_cannot_be_deleted(tmp_path: Path) -> None:
    node = Marked()
    entry = on(node, tmp_path).begin("held", "redis1", "redis")
    node.gone = True
    entry.end()
    assert len(files(tmp_path)) == 1


@pytest.mark.parametrize("text", ["", "{", "[]", '{"kind": "held"}', '"held"'])
def test_invalid_entry_is_none(text: str) -> None:
    assert Change.read(text) is None


def test_entry_has_arguments_of_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "argv", ["front", "--search-root", "/here", "failover", "hang"])
    with Journal(tmp_path).during("upload", "redis1"):
        (intent,) = Journal(tmp_path).every().values()
        assert intent.command == "failover hang"
