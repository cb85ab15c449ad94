import gzip
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.drill import load as drill_load
from redis_ha.drill.history import COLUMNS, NO_MASTER, SITE_PAGE, History, Outcome
from redis_ha.drill.load import Workload
from redis_ha.errors import RedisHaError, TimedOut
from redis_ha.nodes.environment import Environment
from redis_ha.optional.web.site import Site
from redis_ha.wait import wait_until
from tests.unit import builders, resp
from tests.web_server import serving

pytestmark = pytest.mark.slow


class Redis:
    """A Redis and its Sentinel at one address, in one dictionary."""

    def __init__(self) -> None:
        self.sentinel = resp.Sentinel()
        self.answers = True
        self.set_reply = resp.OK

    @contextmanager
    def served(self, folder: Path) -> Iterator[Environment]:
        """Answer as the one node of an environment."""
        with resp.served(self.redis) as self.sentinel.port, resp.served(self.sentinel) as port:
            default = inventory.load("default")
            spec = builders.changed(default.node("redis1"), sentinels=(port,))
            redis = builders.changed(default.redis, port=self.sentinel.port)
            topology = builders.changed(default, nodes=(spec,), redis=redis)
            host = builders.folder_host(spec, folder, "127.0.0.1")
            yield builders.environment([host], topology, folder)

    def redis(self, words: list[str]) -> bytes | None:
        replies = {
            "ROLE": resp.array(resp.bulk("master")),
            "WAIT": b":1\r\n",
            "SET": self.set_reply,
        }
        return replies.get(words[0], resp.OK) if self.answers else None


def test_history_is_readable_during_load(tmp_path: Path) -> None:
    server = Redis()
    file = tmp_path / "histories" / "kill.csv"
    with server.served(tmp_path) as built, Workload(built, file) as load:
        load.wait_warm()
        count = len(load.history)
        op = load.wait_for(lambda history: history.acknowledged_after(0), "a write", 5)
        assert op is not None
        assert load.wait_for(lambda history: None, "what never comes", 0) is None
    assert len(load.history) > count
    assert not file.exists()
    with gzip.open(f"{file}.gz", "rt") as packed:
        lines = list(packed)
    assert lines[0].strip() == ",".join(COLUMNS)
    saved = History()
    saved.read(lines)
    assert list(saved) == list(load.history)


def test_load_process_runs_the_visitors_of_a_site(tmp_path: Path) -> None:
    with serving(lambda _: (200, "")) as url, Redis().served(tmp_path) as built:
        site = Site(url, (url,), requests_per_s=100)
        with Workload(built, tmp_path / "site.csv", share=0.2, site=site) as load:
            load.wait_warm()
    assert len(load.history.writes(SITE_PAGE)) >= drill_load.SITE_PAGES


REPLY = "OOM command not allowed when used memory > 'maxmemory'."
FAILURES = {
    "a refusal": (
        [(Outcome.FAILED, REPLY), (Outcome.FAILED, NO_MASTER)],
        "; redis1 has reached `maxmemory` and cannot evict any keys (SET: OOM command not allowed "
        "when used memory > 'maxmemory'); raise `redis.maxmemory` or delete keys",
    ),
    "no master": ([(Outcome.FAILED, NO_MASTER)], "; the last write failed: no master"),
    "silence": (
        [(Outcome.INDETERMINATE, "TimeoutError")],
        "; the last write failed: TimeoutError",
    ),
    "nothing": ([(Outcome.ACKNOWLEDGED, None)], ""),
}


def test_last_failure_may_be_a_page() -> None:
    page = builders.operation(5.0, outcome=Outcome.FAILED, client="php-session-1")
    attempts = History([replace(page, node=None, error="refused")])
    assert (
        drill_load.last_failure(attempts, 5.0) == "; the last page of php-session failed: refused"
    )


@pytest.mark.parametrize(("attempts", "words"), FAILURES.values(), ids=FAILURES)
def test_last_failure_is_described(attempts: list[tuple[Outcome, str | None]], words: str) -> None:
    operations = [
        replace(builders.operation(5.0 + number, outcome=outcome), error=error)
        for number, (outcome, error) in enumerate(attempts)
    ]
    assert drill_load.last_failure(History(operations), 5.0) == words
    assert drill_load.last_failure(History(operations), 9.0) == ""


def test_warm_up_error_has_reply_of_redis(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(drill_load, "STEADY_S", 1)
    server = Redis()
    server.set_reply = resp.error(REPLY)
    with server.served(tmp_path) as built, Workload(built, tmp_path / "kill.csv") as load:
        wait_until(load.read_history, what="a refusal", timeout_s=10)
        with pytest.raises(TimedOut, match=r"; redis1 has reached `maxmemory` .*\(SET: OOM "):
            load.wait_warm()


def test_warm_up_error_names_the_slowest_kind(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(drill_load, "STEADY_S", 2)
    with serving(lambda _: (500, "")) as url, Redis().served(tmp_path) as built:
        site = Site(url, (url,), requests_per_s=100)
        with Workload(built, tmp_path / "site.csv", share=0.2, site=site) as load:
            wait_until(lambda: load.read_history().writes(SITE_PAGE), what="a page", timeout_s=30)
            with pytest.raises(TimedOut, match=r"0 of 20 from site-page; the last .*: 500$"):
                load.wait_warm()


def test_error_of_load_process_is_reported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(
        drill_load, "WORKER_COMMAND", ("sh", "-c", "echo before; echo no such luck >&2")
    )
    with (
        pytest.raises(RedisHaError, match=r"^the load process exited: no such luck$"),
        Workload(builders.folders(tmp_path), tmp_path / "history.csv") as load,
    ):
        load.wait_warm()
