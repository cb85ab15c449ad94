"""Only an undo that has written something holds files. Other commands warn before they end it."""

import os
import pty
import shutil
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from redis_ha.backup import history
from redis_ha.guard.history import UNDO_FOLDER
from redis_ha.wait import wait_until
from tests.suites.support.local_set import LocalSet, started
from tests.suites.support.undo import master, run_ids

NETWORK = 206
TABLES = '[redis]\nmaxmemory = "24mb"\nmin_replicas_max_lag = 30\n'
VALUE, KEYS = "x" * 10_000, [f"cart:{number}" for number in range(1000)]
WARNING = "an undo is unfinished"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[LocalSet]:
    with started(tmp_path_factory.mktemp("undo") / "unfinished.toml", NETWORK, TABLES) as running:
        yield running


@pytest.fixture
def undo(nodes: LocalSet) -> tuple[str, ...]:
    """Delete 10 MB, and return the command that undoes it."""

    def cart_deletions() -> set[str]:
        """An id is final only when a mark follows the deletion."""
        deletions = history.deletions(history.read(nodes.environment))
        return {one.id for one in deletions if one.prefix == "cart:" and one.is_marked}

    earlier = cart_deletions()
    with master(nodes.environment) as client:
        client.flushdb()
        for start in range(0, len(KEYS), 100):
            client.mset(dict.fromkeys(KEYS[start : start + 100], VALUE))
        client.delete(*KEYS[1:])
        client.delete(KEYS[0])
    (new,) = wait_until(lambda: cart_deletions() - earlier, what="the deletion", timeout_s=60)
    return "restore", "--without", new


def held(nodes: LocalSet) -> list[Path]:
    return [*nodes.inv.folder.rglob(UNDO_FOLDER)]


def leave_room(nodes: LocalSet, size: int) -> None:
    """Fill the master up to some bytes."""
    with master(nodes.environment) as client:
        client.delete(*(f"filler{number}" for number in range(30)))
        for number in range(30):
            info = client.info("memory")
            used = info["used_memory"] - info["mem_not_counted_for_evict"]
            if info["maxmemory"] - used < size + 1_000_000:
                return
            client.setrange(f"filler{number}", 900_000, "x")


@contextmanager
def asking(nodes: LocalSet, *words: str) -> Iterator[tuple[subprocess.Popen[str], str, int]]:
    """Run a command up to its question; yield it, its messages so far, and its keyboard."""
    keyboard, terminal = pty.openpty()
    with nodes.inv.start(*words, stdin=terminal) as process:
        try:
            text = ""
            while not text.endswith("[y/N] "):
                letter = process.stderr.read(1)
                assert letter, text
                text += letter
            yield process, text, keyboard
        finally:
            process.kill()
            os.close(keyboard)
            os.close(terminal)


def decline(nodes: LocalSet, *words: str) -> str:
    with asking(nodes, *words) as (process, text, keyboard):
        os.write(keyboard, b"n\n")
        assert "stopped to protect the undo" in process.communicate()[1]
        assert process.returncode == 2
    return text


def interrupt(nodes: LocalSet, undo: tuple[str, ...]) -> None:
    """Let the undo stop after some of its keys."""
    leave_room(nodes, 5_000_000)
    assert "would not fit" in nodes.inv(*undo, "--yes").error
    with master(nodes.environment) as client:
        assert 0 < client.exists(*KEYS) < len(KEYS) - 1
    leave_room(nodes, 1 << 30)


def test_undo_that_has_written_nothing_holds_no_files(nodes, undo):
    with asking(nodes, *undo) as (process, text, _):
        assert "1 other keys with the prefix `cart:` stay deleted" in text
        assert len(held(nodes)) == 3
        process.send_signal(signal.SIGINT)
        process.communicate()
    assert held(nodes) == []


@pytest.mark.night
def test_check_and_failures_before_the_first_write_hold_no_files(nodes, undo):
    with nodes.inv.start(*undo, "--check") as process:
        wait_until(lambda: held(nodes), what="held files", timeout_s=60, interval_s=0.01)
        process.send_signal(signal.SIGINT)
        process.communicate()
    assert (process.returncode != 0, held(nodes)) == (True, [])
    with master(nodes.environment) as client:
        config = Path(client.info("server")["config_file"])
    text = config.read_text()
    config.write_text(f"{text}\nloadmodule missing.so\n")
    failed = nodes.inv(*undo, "--check")
    config.write_text(text)
    assert ("server cannot load" in failed.error, held(nodes)) == (True, [])
    leave_room(nodes, 500_000)
    assert "stopped after 0 keys" in nodes.inv(*undo, "--yes").error
    assert held(nodes) == []
    leave_room(nodes, 1 << 30)


def test_rolling_restart_asks_and_the_undo_is_finished(nodes, undo):
    interrupt(nodes, undo)
    assert "unfinished undo" in nodes.inv("monitor", "--once").out
    processes = run_ids(nodes.environment)
    suggestion = f"{' '.join(undo)} --inventory {nodes.inv.inventory} --provider local` first"
    assert suggestion in decline(nodes, "restart", "--rolling")
    assert run_ids(nodes.environment) == processes
    assert "1 other keys with the prefix `cart:` stay deleted" in nodes.run(*undo, "--yes").out
    assert held(nodes) == []


@pytest.mark.night
def test_only_commands_that_end_an_undo_warn_and_status_knows_the_end(nodes, undo):
    interrupt(nodes, undo)
    nodes.run(*undo, "--check")
    assert WARNING in decline(nodes, "failover")
    assert WARNING in nodes.run("restore", "--until", "0 seconds ago", "--check").err
    inventory = nodes.inv.inventory.read_text()
    nodes.inv.inventory.write_text(f"{inventory}databases = 20\n")
    assert WARNING in nodes.run("provision", "--check").err
    assert WARNING in decline(nodes, "up")
    nodes.inv.inventory.write_text(inventory)
    assert WARNING not in nodes.run("up").err + nodes.run("restart").err
    (note,) = nodes.status()["held"][:1]
    assert "finishes it" in note
    nodes.run(*undo, "--check")
    assert WARNING in nodes.run("restart", "--rolling").err  # without a terminal it goes on
    shutil.rmtree(held(nodes)[0])
    assert "no node has all writes" in nodes.inv(*undo, "--yes").error
    assert ["can no longer be finished" in note for note in nodes.status()["held"]] == [True] * 2
    assert len(held(nodes)) == 2
