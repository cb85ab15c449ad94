"""The locks of a real TYPO3 with nothing but the printed settings."""

import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.extension.web_site import pool
from tests.php.servers import Server
from tests.php.typo3 import printed_settings

pytestmark = [
    pytest.mark.night,
    pytest.mark.needs("TYPO3"),
    pytest.mark.needs("MariaDB"),
    pytest.mark.timeout(900),
]
LIFETIME_S = 30


@pytest.fixture
def server(tmp_path: Path) -> Iterator[Server]:
    server = Server(tmp_path / "redis", "a-password")
    (tmp_path / "redis-password").write_text(server.password)
    server.start()
    yield server
    server.stop()


def test_another_web_server_waits_for_a_long_job(
    site: Path, server: Server, tmp_path: Path
) -> None:
    printed = printed_settings(server, "sentinel", tmp_path)
    with pool(site, printed=printed) as one, pool(site, printed=printed) as other:
        assert other.act("isLockFree")
        with one.job("holdLock"):
            time.sleep(LIFETIME_S + 1)
            assert not other.act("isLockFree")


def test_pages_are_generated_without_redis(site: Path, server: Server, tmp_path: Path) -> None:
    with pool(site, printed=printed_settings(server, "sentinel", tmp_path)) as web:
        server.stop()
        assert [web.user().request(path)[0] for path in ("", "story-1", "members")] == [200] * 3
