"""No write of the session handler or the extension succeeds on a master that is cut off."""

import json
import os
import signal
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from redis_ha.wait import wait_until
from tests.php.servers import ADDRESS, PATIENT, TIMEOUT_S, Pair, redis_pair

PROLOGUE = r"""
require '%(stand_in)s';
RedisHa\Typo3Sentinel\Setup::apply(
    ['server' => '%(address)s', 'password' => '%(password)s']
        + ['connectTimeoutS' => 60, 'readTimeoutS' => 60, 'failoverWaitS' => %(wait_s)s],
    ['sessions' => 1],
);
$settings = RedisHa\Session\Settings::read();
$store = new RedisHa\Session\Store($settings, new RedisHa\Connection($settings));
$manager = new RedisHa\Typo3Sentinel\Session\FrugalSessionManager();
"""
LOG_IN = """
sessions()->set('id', ['ses_userid' => 7]);
$store->write($store->lock('id', 'a'), 'data', 600000);
"""
WRITES = {
    "handler: write": "$store->write($store->lock('id', 'a'), 'changed', 600000);",
    "handler: destroy": "$store->destroy($store->lock('id', 'a'));",
    "extension: set": "sessions()->set(uniqid(), []);",
    "extension: update": "sessions()->update('id', ['ses_data' => 'changed']);",
    "extension: remove": "sessions()->remove('id');",
    "extension: removeAll": "sessions()->removeAll();",
    "extension: removeEnded": "sessions()->removeEnded(-60, -60);",
    "extension: sessions of a user": "$manager->invalidateAllSessionsByUserId(sessions(), 7);",
    "extension: strict lock": r"""$client = RedisHa\Typo3Sentinel\Clients::site();
        $lease = new RedisHa\Typo3Sentinel\Locking\Lease($client, 3, 'import', 30, isStrict: true);
        $lease->take($client->deadline) || print 'busy';""",
}
UNCONFIRMED = "replicas confirmed"


@dataclass(frozen=True)
class Site:
    """The session handler and the extension, each with one session in the same Redis."""

    folder: Path
    pair: Pair

    def run(self, code: str, confirm_timeout_ms: int = 1000 * TIMEOUT_S) -> str:
        """Run PHP code, and return its output with the errors."""
        master = self.pair.master
        login = {"address": ADDRESS, "port": master.port, "password": master.password}
        settings = PATIENT | login | {"database": 1, "read_timeout_s": confirm_timeout_ms / 1000}
        (path := self.folder / "sessions.json").write_text(json.dumps(settings))
        prologue = PROLOGUE % {
            "stand_in": Path(__file__).with_name("stand_in.php"),
            "address": f"{ADDRESS}:{master.port}",
            "password": master.password,
            "wait_s": confirm_timeout_ms / 1000,
        }
        return subprocess.run(
            ("php", "-d", "display_errors=1", "-r", prologue + code),
            env=os.environ | {"REDIS_HA_SESSIONS": str(path)},
            capture_output=True,
            text=True,
            check=False,
        ).stdout

    @contextmanager
    def cut_off(self) -> Iterator[None]:
        """Freeze the replica. The master still counts it, and accepts writes."""
        assert self.pair.replica.process
        self.pair.replica.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.pair.replica.process.send_signal(signal.SIGCONT)


@contextmanager
def logged_in(folder: Path) -> Iterator[Site]:
    folder.mkdir(exist_ok=True)
    with (
        redis_pair(folder) as pair,
        pair.master.configured(min_replicas_to_write="1", min_replicas_max_lag="3600"),
    ):
        site = Site(folder, pair)
        assert site.run(LOG_IN) == ""
        yield site


def attempts(site: Site, write: str) -> list[str]:
    """Return the errors of a write: on a master that is cut off, repeated there, and afterwards.

    Each attempt includes the client's own retries. These find their change already made.
    """
    with site.cut_off():
        errors = [site.run(write, confirm_timeout_ms=50) for _ in range(2)]
    site.pair.sync()
    return [*errors, site.run(write)]


def test_a_write_succeeds_only_when_a_replica_has_it(tmp_path: Path) -> None:
    # The cases run side by side, each with its own servers.
    with ExitStack() as stack, ThreadPoolExecutor(len(WRITES)) as pool:
        sites = [stack.enter_context(logged_in(tmp_path / str(n))) for n in range(len(WRITES))]
        results = dict(zip(WRITES, pool.map(attempts, sites, WRITES.values()), strict=True))
    outcomes = {
        name: ["unconfirmed" if UNCONFIRMED in error else error or "saved" for error in errors]
        for name, errors in results.items()
    }
    assert outcomes == {name: ["unconfirmed", "unconfirmed", "saved"] for name in WRITES}


@pytest.mark.parametrize(
    ("write", "meanwhile", "expected"),
    [
        ("sessions()->set('new', ['ses_data' => 'first']);", None, []),
        ("sessions()->set('new', ['ses_data' => 'first']);", "newer", ["newer"]),
        ("sessions()->update('id', ['ses_data' => 'first']);", "newer", ["newer"]),
        ("sessions()->update('id', ['ses_data' => 'first']);", "first", ["first"]),
    ],
    ids=["set, ended", "set, changed", "update, changed", "update, touched"],
)
def test_a_repeated_write_keeps_what_happened_since(
    tmp_path: Path, write: str, meanwhile: str | None, expected: list[str]
) -> None:
    with (
        logged_in(tmp_path) as site,
        site.pair.master.client as client,
        ThreadPoolExecutor() as pool,
    ):

        def written() -> dict[bytes, dict[str, object]]:
            sessions = {key: json.loads(client.get(key)) for key in client.keys("typo3_ses_*")}
            return {key: session for key, session in sessions.items() if "ses_data" in session}

        with site.cut_off():
            errors = pool.submit(site.run, write)
            wait_until(written, what="the master has the write", timeout_s=TIMEOUT_S)
            ((key, session),) = written().items()
            changed = json.dumps(session | {"ses_data": meanwhile, "ses_tstamp": 1})
            assert client.set(key, changed) if meanwhile else client.delete(key)
            assert client.client_kill_filter(_type="normal", skipme=True)

        assert errors.result() == ""
        assert [session["ses_data"] for session in written().values()] == expected


@pytest.mark.parametrize("name", ["remove", "removeAll", "sessions of a user"])
def test_a_logout_works_on_a_full_master(tmp_path: Path, name: str) -> None:
    with (
        logged_in(tmp_path) as site,
        site.pair.master.configured(maxmemory_policy="noeviction", maxmemory="1"),
        site.pair.replica.client as replica,
    ):
        assert replica.keys("typo3_ses_*")
        assert site.run(2 * WRITES[f"extension: {name}"]) == ""
        assert not replica.keys("typo3_ses_*")


def test_a_removal_says_whether_the_session_existed(tmp_path: Path) -> None:
    with logged_in(tmp_path) as site:
        assert site.run(2 * "var_export(sessions()->remove('id'));") == "truefalse"
