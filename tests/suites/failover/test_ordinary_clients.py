"""Clients of the proxy that never send `WAIT`: drills and the comparison notice their losses."""

from collections.abc import Iterator
from dataclasses import replace

import pytest

from tests.comparison import sets, verdict
from tests.comparison.rounds import measure_with_ordinary
from tests.comparison.rows import ROWS
from tests.comparison.sets import SHIPPED
from tests.soak.nodes import PROXY_NODE, Nodes, started
from tests.suites.support.local_set import succeeded

pytestmark = pytest.mark.timeout(600)
CONFIRMING = replace(SHIPPED, proxy=True)
UNCONFIRMING = replace(CONFIRMING, confirm_writes=False)
LOAD = ("--load", "0.2")


@pytest.fixture(scope="module")
def nodes() -> Iterator[Nodes]:
    with started(CONFIRMING) as nodes:
        yield nodes


def test_failover_counts_the_writes_through_the_proxy(nodes: Nodes) -> None:
    (round_,) = succeeded(nodes.run("failover", *LOAD, "--json", "-")).record["rounds"]
    assert round_["used_proxy"] == {"node": PROXY_NODE, "confirms": True, "obstacle": None}
    figures = round_["clients"]["proxy"]
    assert (figures["acknowledged"] > 50, figures["lost"]) == (True, 0)


@pytest.mark.night
def test_failover_says_that_the_proxy_does_not_answer(nodes: Nodes) -> None:
    nodes.kill([PROXY_NODE], "proxy")
    output = succeeded(nodes.run("failover", "--fault", "switchover", *LOAD)).out
    assert f"the proxy was not tested: {PROXY_NODE}: the proxy does not answer" in output
    assert "through the proxy" not in output
    nodes.start([PROXY_NODE], "proxy")


@pytest.mark.night
def test_comparison_says_no_to_a_proxy_that_does_not_confirm() -> None:
    (row,) = (row for row in ROWS if row.name == "stalled-replication")
    with sets.running("local", UNCONFIRMING, is_plain=False) as running:
        result = measure_with_ordinary(running, row, 0).ordinary
    assert [*verdict.proxy_harms(result, row.terms)] == [
        f"through the proxy, {result.lost} acknowledged writes are lost",
        f"through the proxy, {result.lost} locks have two owners",
    ]


@pytest.mark.night
def test_partition_fails_only_if_a_proxy_that_should_confirm_loses_writes() -> None:
    def partition() -> tuple[int, bool]:
        result = nodes.run("failover", "--fault", "partition", *LOAD, "--json", "-")
        return result.status, result.record["rounds"][0]["clients"]["proxy"]["lost"] > 0

    with started(UNCONFIRMING, provider="docker") as nodes:
        assert partition() == (0, True)
        nodes.setup = CONFIRMING  # so far only in the inventory
        assert partition() == (1, True)
        succeeded(nodes.run("up"))
        assert partition() == (0, False)
