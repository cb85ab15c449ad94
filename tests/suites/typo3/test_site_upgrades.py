"""Upgrades of a TYPO3 site: a loss of sessions needs a confirmation, all other data remain."""

import re
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from itertools import cycle

import pytest

from redis_ha import roles
from redis_ha.errors import ConfirmationNeeded, NotApplicable
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.typo3.role import CONSOLE, NAME, VISITOR, Typo3
from redis_ha.optional.web import service as web_service
from redis_ha.provision import apply
from redis_ha.provision.request import ProvisionRequest
from redis_ha.wait import ticks
from tests.suites.support.typo3_user import Typo3User

pytestmark = [pytest.mark.week, pytest.mark.timeout(900), pytest.mark.needs("TYPO3")]
VERSIONS = ("12.4", "13.4", "14.3")
ENDS = "ends every session"
INTERVAL_S = 0.2


@pytest.fixture
def node(environment: Environment) -> Node:
    (node,) = environment.nodes_with(NAME)
    return node


@pytest.fixture
def site_url(environment: Environment, web_node: None, node: Node) -> Iterator[str]:
    """Install a site of the oldest version; yield its URL."""
    del web_node
    upgrade_to(environment, VERSIONS[0])
    with web_service.tunnel(environment, node) as url:
        yield url


def upgrade_to(environment: Environment, version: str, *, agreed: bool = False) -> None:
    topology = environment.topology.with_tables(Typo3(version=version))  # type: ignore[arg-type]
    other = replace(environment, topology=topology)
    for name in ("web", NAME):
        apply.provision(
            other,
            [roles.registry()[name]],
            print,
            request=ProvisionRequest(confirm=lambda _: agreed),
        )


def version(node: Node) -> str:
    """Return the installed version of TYPO3."""
    output = node.run(node.path(CONSOLE), "--version", sudo=True).stdout
    match = re.search(r"TYPO3 CMS (\d+\.\d+)", output)
    assert match
    return match[1]


@contextmanager
def loading_pages(base: str) -> Iterator[list[tuple[int, str]]]:
    """Load pages during the block; yield the status and the path of each."""
    responses: list[tuple[int, str]] = []
    ended = threading.Event()
    thread = threading.Thread(target=partial(_load_pages, base, responses, ended))
    thread.start()
    try:
        yield responses
    finally:
        ended.set()
        thread.join()


def _load_pages(base: str, responses: list[tuple[int, str]], ended: threading.Event) -> None:
    paths = cycle(f"story-{number}" for number in range(1, 21))
    for _, path in zip(ticks(INTERVAL_S), paths, strict=False):
        if ended.is_set():
            return
        responses.append((Typo3User(base).request(path)[0], path))


def test_upgrades_keep_pages_available_and_confirm_the_loss_of_sessions(
    environment: Environment, site_url: str, node: Node
) -> None:
    user, password = Typo3User(site_url), environment.secrets[VISITOR]
    for path in ("", "story-1", "now"):
        assert user.load(path)
    assert user.log_in("visitor", password) == ("visitor", 1)

    with loading_pages(site_url) as responses:
        upgrade_to(environment, "13.4")
    assert version(node) == "13.4"
    assert {status for status, _ in responses} <= {200, 503}
    assert user.session() == ("visitor", 2)

    with pytest.raises(ConfirmationNeeded, match=ENDS):
        upgrade_to(environment, "14.3")
    assert version(node) == "13.4"
    assert user.session() == ("visitor", 3)

    with loading_pages(site_url) as responses:
        upgrade_to(environment, "14.3", agreed=True)
    assert version(node) == "14.3"
    assert {status for status, _ in responses} <= {200, 503}
    assert user.session() == ("", 0)
    assert user.log_in("visitor", password) == ("visitor", 1)
    tasks = node.run(node.path(CONSOLE), "scheduler:list", sudo=True).stdout
    assert tasks.count("redis-ha: ") == 2

    with pytest.raises(NotApplicable, match="cannot be downgraded"):
        upgrade_to(environment, "13.4")
    assert user.load("story-1")
