"""The mode of the TYPO3 site during a drill."""

from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.drill.web_history import OF_SITE
from redis_ha.errors import RedisHaError
from redis_ha.nodes.environment import Environment
from redis_ha.optional.typo3 import drill as typo3_drill
from redis_ha.optional.typo3.role import LOCKS, Typo3
from tests.unit import builders


def environment(name: str, site: Typo3) -> Environment:
    topology = inventory.load(name).with_tables(site)
    return builders.environment(list(map(builders.ssh_host, topology.nodes)), topology, Path())


def test_only_the_extension_has_to_wait_out_a_fault() -> None:
    assert typo3_drill.deadlines(environment("site", Typo3(mode="proxy"))) == {}
    deadlines = typo3_drill.deadlines(environment("site", Typo3(mode="sentinel")))
    assert deadlines.keys() == {*OF_SITE}
    assert min(deadlines.values()) > 5


@pytest.mark.parametrize(("mode", "changes"), [("proxy", []), ("sentinel", ["sentinel", "proxy"])])
def test_the_mode_of_the_inventory_returns_after_an_interrupt(
    mode: str, changes: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    provisioned: list[Environment] = []
    monkeypatch.setattr(typo3_drill, "_provision", lambda changed, _: provisioned.append(changed))
    site = environment("site", Typo3())
    with pytest.raises(KeyboardInterrupt), typo3_drill.temporary_mode(site, mode, print):
        raise KeyboardInterrupt
    assert [changed.topology.table(Typo3).mode for changed in provisioned] == changes


@pytest.mark.parametrize(
    ("name", "site", "mode", "reason"),
    [
        ("site", Typo3(), "cluster", "takes proxy, direct, sentinel, not `cluster`"),
        ("default", Typo3(), "sentinel", "there is no TYPO3 site"),
        ("site", Typo3(project="shop"), "sentinel", "for a project of your own"),
        ("site", Typo3(packages=(LOCKS,)), "sentinel", "typo3.packages"),
    ],
)
def test_a_mode_that_does_not_fit_is_refused(
    name: str, site: Typo3, mode: str, reason: str
) -> None:
    change = typo3_drill.temporary_mode(environment(name, site), mode, print)
    with pytest.raises(RedisHaError, match=f"--mode: {reason}"), change:
        pytest.fail("the drill runs")
