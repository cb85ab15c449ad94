"""The loss of one of two Redis nodes: the advice of `doctor`, and a drill without and with it."""

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.contract.inv import Inv
from tests.suites.support.writes_under_load import LIGHT_LOAD

pytestmark = [pytest.mark.week, pytest.mark.timeout(900)]
INVENTORY = """
extends = "two-nodes"
without = ["web1"]
nodes = [{nodes}]
[docker]
subnet = "10.247.0.0/16"
"""
TWO_EACH = '{name = "redis1", roles = ["redis"]}'
ONE_EACH = """
{name = "redis1", roles = ["redis"], sentinels = [26379]},
{name = "redis2", sentinels = [26379]},
{name = "third", host = 42, roles = ["sentinel"], sentinels = [26379]},
"""


@pytest.fixture
def inv(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Inv]:
    inv = Inv(tmp_path / "two-machines.toml", request.config.getoption("--provider"))
    yield inv
    inv("down", "--purge")


def advice_and_drill(inv: Inv, nodes: str) -> tuple[list[str], Any]:
    """Apply an inventory; return what `doctor` advises, and a round without the master's node."""
    inv.inventory.write_text(INVENTORY.format(nodes=nodes))
    up = inv("up")
    assert up.status == 0, up.err
    findings = inv("doctor", "--json").record
    drill = inv("failover", "host", "--load", str(LIGHT_LOAD), "--json", "-")
    assert drill.status == 0, drill.err
    (round_,) = drill.record["rounds"]
    return [item["mend"] for item in findings if item["name"] == "Sentinels per node"], round_


def test_two_sentinels_each_promote_nobody(inv: Inv) -> None:
    (advice,), round_ = advice_and_drill(inv, TWO_EACH)
    assert "such as the web server" in advice
    assert round_["new_master"] == round_["old_master"]


def test_third_sentinel_lets_the_replica_take_over(inv: Inv) -> None:
    advice, round_ = advice_and_drill(inv, ONE_EACH)
    assert advice == []
    assert round_["new_master"] != round_["old_master"]
