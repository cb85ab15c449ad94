"""URLs of the environment's site."""

from collections.abc import Callable
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.nodes.environment import Environment
from redis_ha.optional.typo3 import service as typo3_service
from tests.unit.builders import environment, folders, ssh_host

SITE_URLS = ("http://{own}:8080/", "http://{own}:8080", "http://{own}:8080/typo3/")
OTHER_URLS = (
    *("http://{own}/", "https://{own}:8080/", "http://10.9.9.9:8080/", "http://shop.example/"),
    *("http://{own}:808O/", "http://[::1", "http://"),
)


def folder(tmp_path: Path) -> Environment:
    return folders(tmp_path)


def machine(tmp_path: Path) -> Environment:
    topology = inventory.load("site")
    return environment([ssh_host(spec) for spec in topology.nodes], topology, tmp_path)


def is_site_url(environment: Environment, url: str) -> bool:
    node = environment.node("web1")
    return typo3_service.is_site_url(environment, node, url.format(own=node.address))


@pytest.mark.parametrize("create", [folder, machine])
def test_urls_of_the_site_are_recognized(
    create: Callable[[Path], Environment], tmp_path: Path
) -> None:
    running = create(tmp_path)
    assert all(is_site_url(running, url) for url in SITE_URLS)
    assert typo3_service.is_site_url(
        running, running.node("web1"), typo3_service.url(running, running.node("web1"))
    )
    assert not [url for url in OTHER_URLS if is_site_url(running, url)]


def test_tunnel_on_this_machine_belongs_to_a_machine_only(tmp_path: Path) -> None:
    urls = ("http://127.0.0.1:8080/", "http://localhost:8080/typo3/")
    assert all(is_site_url(machine(tmp_path), url) for url in urls)
    assert not any(is_site_url(folder(tmp_path), url) for url in urls)
