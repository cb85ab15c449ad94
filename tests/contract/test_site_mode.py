"""A TYPO3 site changes its connection to Redis. Small packages take TYPO3's place."""

import json
from collections.abc import Iterator
from pathlib import Path

import pytest

from redis_ha.nodes.pages import get_text
from redis_ha.optional.typo3 import extension
from redis_ha.optional.typo3.provision import REPOSITORY_VARIABLE
from tests.contract.conftest import SUBNET, one_node
from tests.contract.inv import Inv
from tests.contract.stand_in_packages import write_repository

NETWORK = f"127.13.{SUBNET}"
SITE = """
[[nodes]]
name = "web1"
host = 21
roles = ["proxy", "web", "typo3"]

[typo3]
mode = "{mode}"
"""
CHANGED = {"sentinel-password", "additional.php", "redis.php", "packages", "schema", "watch"}
"""Steps of the change from the proxy to the extension."""


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Inv]:
    """Return `./inv` for an environment with a site that uses the proxy."""
    source = write_repository(tmp_path)
    inv = Inv(tmp_path / "site-mode.toml", variables={REPOSITORY_VARIABLE: str(source)})
    set_mode(inv, "proxy")
    try:
        up = inv("up")
        assert up.status == 0, up.err
        assert "There is no site" not in up.out, up.err
        yield inv
    finally:
        inv("down", "--purge")


def set_mode(inv: Inv, mode: str) -> None:
    inv.inventory.write_text(one_node(f"{NETWORK}.0/24") + SITE.format(mode=mode))


def provision(inv: Inv, *words: str) -> set[str]:
    """Provision the site; return the steps that have changed something, or would do so."""
    result = inv("provision.typo3", "--json", "-", *words)
    assert result.status == 0, result.err
    return {step["step"] for step in result.record if step["result"] != "ok"}


def page(inv: Inv) -> dict[str, str]:
    return dict(json.loads(get_text(f"http://{NETWORK}.21:8080/") or "{}"))


@pytest.mark.needs("a site")
@pytest.mark.night
def test_site_changes_from_the_proxy_to_the_extension_and_back(site: Inv) -> None:
    before = page(site)
    assert before["sessions"].endswith("RedisSessionBackend")
    set_mode(site, "sentinel")
    assert provision(site, "--check") >= CHANGED
    assert page(site) == before
    assert provision(site) >= CHANGED
    assert page(site) == {
        "sessions": r"RedisHa\Typo3Sentinel\Session\RedisSentinelSessions",
        "master": f"{NETWORK}.11:6379",
    }
    assert provision(site) == set()
    set_mode(site, "proxy")
    assert provision(site) >= {"redis.php", "packages", "watch", "sentinel-password"}
    assert page(site) == before
    assert not (site.folder / "web1/srv/site/vendor" / extension.PACKAGE).exists()
