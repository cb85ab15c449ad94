"""Fixtures for the tests with the sample site. `--typo3` chooses the version."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.extension import web_site
from tests.extension.redis_set import RedisSet, running_set


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--typo3", default="13.4", help="the version of the site with the extension")
    parser.addoption("--extension", default="", help="the commit that test_pressure.py tests")


@pytest.fixture(scope="session")
def site(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Path]:
    version = request.config.getoption("--typo3", "13.4")
    with web_site.installed(tmp_path_factory.mktemp("web"), version) as folder:
        yield folder


@pytest.fixture
def redis_set(tmp_path: Path) -> Iterator[RedisSet]:
    with running_set(tmp_path) as servers:
        yield servers
