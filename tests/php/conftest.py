"""A Redis master with a replica, and a php-fpm, for all tests of this folder."""

import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.php import servers, typo3
from tests.php.servers import Pair, Site


@pytest.fixture(scope="session")
def folder() -> Iterator[Path]:
    """Return a folder whose path is short enough for a socket."""
    with tempfile.TemporaryDirectory(prefix="redis-ha-php-") as path:
        yield Path(path)


@pytest.fixture(scope="session")
def running(folder: Path) -> Iterator[Pair]:
    with servers.redis_pair(folder) as pair:
        yield pair


@pytest.fixture
def pair(running: Pair) -> Pair:
    """Return both servers, in sync."""
    running.sync()
    return running


@pytest.fixture(scope="session")
def serving(folder: Path, running: Pair) -> Iterator[Site]:
    with servers.served(folder, running.master) as site:
        yield site


@pytest.fixture
def site(serving: Site, pair: Pair) -> Iterator[Site]:
    """Return the site with its original settings."""
    yield serving
    serving.configure()


@pytest.fixture(scope="session")
def other_serving(folder: Path, running: Pair) -> Iterator[Site]:
    (folder / "other").mkdir()
    with servers.served(folder / "other", running.master) as site:
        yield site


@pytest.fixture
def other_site(other_serving: Site, pair: Pair) -> Iterator[Site]:
    """Return a second web server for the same sessions. It has its own APCu."""
    yield other_serving
    other_serving.configure()


@pytest.fixture(name="typo3")
def typo3_site(tmp_path: Path, pair: Pair) -> Path:
    """Return a site that consists of settings only, with a running Redis."""
    typo3.write(tmp_path, pair.master)
    return tmp_path
