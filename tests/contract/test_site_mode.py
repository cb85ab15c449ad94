"""A TYPO3 site changes its connection to Redis. Small packages take TYPO3's place."""

import json
import shutil
from collections.abc import Iterator
from pathlib import Path

import pytest

from redis_ha.nodes.pages import get_text
from redis_ha.optional.typo3 import extension
from redis_ha.optional.typo3.provision import (
    CORE_PACKAGE,
    EXTENSIONS,
    REPOSITORY_VARIABLE,
    REQUIRED_PACKAGES,
)
from tests.contract.conftest import SUBNET, one_node
from tests.contract.inv import Inv

NETWORK = f"127.13.{SUBNET}"
SITE = """
[[nodes]]
name = "web1"
host = 21
roles = ["proxy", "web", "typo3"]

[typo3]
mode = "{mode}"
"""
STAND_IN = Path(__file__).parent / "stand_in"
CHANGED = {"sentinel-password", "additional.php", "redis.php", "packages", "schema", "watch"}
"""Steps of the change from the proxy to the extension."""


@pytest.fixture
def site(tmp_path: Path) -> Iterator[Inv]:
    """Return `./inv` for an environment with a site that uses the proxy."""
    shutil.copytree(STAND_IN, tmp_path / "core")
    core = json.loads((STAND_IN / "composer.json").read_text())
    dist = {"type": "path", "url": str(tmp_path / "core")}
    others = (*REQUIRED_PACKAGES, *(f"typo3/cms-{name}" for name in EXTENSIONS))
    packages = {
        CORE_PACKAGE: {"13.4.0": {**core, "version": "13.4.0", "dist": dist}},
        **{
            name: {"13.4.0": {"name": name, "version": "13.4.0", "type": "metapackage"}}
            for name in others
        },
    }
    (source := tmp_path / "packages").mkdir()
    (source / "packages.json").write_text(json.dumps({"packages": packages}))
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
