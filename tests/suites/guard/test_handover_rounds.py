"""Many hand-overs under load, on every server: their pauses, losses and errors."""

import os
from dataclasses import dataclass
from statistics import median

import pytest

from redis_ha import archive, report
from redis_ha.drill.clients import NAIVE
from redis_ha.drill.history import History
from tests.comparison.sets import SHIPPED
from tests.servers import ALL_SERVERS, Server
from tests.soak.nodes import Nodes, started
from tests.suites.conftest import SUMMARY
from tests.suites.support.bare_sets import provided
from tests.suites.support.local_set import succeeded
from tests.suites.support.writes_under_load import LIGHT_LOAD

TIMEOUT_S = 1200
pytestmark = [pytest.mark.night, pytest.mark.timeout(2 * TIMEOUT_S)]

NOT_BY_SENTINELS = (NAIVE, "role")
"""The kinds of clients that do not ask the Sentinels for the master."""


@dataclass(frozen=True)
class Figures:
    """The results of all rounds of a drill.

    Args:
        refused: for each round, the writes of clients that follow the Sentinels, and got
            NOREPLICAS.
    """

    pauses_s: list[float]
    confirmed: int
    lost: int
    refused: list[int]

    def __str__(self) -> str:
        pauses = f"median pause {median(self.pauses_s):.2f} s, worst {max(self.pauses_s):.2f} s"
        return f"{pauses}, lost {self.lost} of {self.confirmed:,}, NOREPLICAS {sum(self.refused)}"


def drill(nodes: Nodes, fault: str, rounds: int, request: pytest.FixtureRequest) -> Figures:
    """Run rounds of a drill, and add their figures to the summary of the run."""
    words = (
        "failover",
        f"--fault={fault}",
        f"--rounds={rounds}",
        f"--load={LIGHT_LOAD}",
        "--json=-",
    )
    records = succeeded(nodes.run(*words, timeout_s=TIMEOUT_S)).record["rounds"]
    figures = Figures(
        pauses_s=[record["longest_gap_s"] for record in records],
        confirmed=sum(record["writes"]["acknowledged"] for record in records),
        lost=sum(record["writes"]["lost"] for record in records),
        refused=[refusals(record["history"]) for record in records],
    )
    nodes.save_logs(request.node.name)
    line = f"{request.node.name}: {figures}, load average {os.getloadavg()[0]:.1f}"
    request.config.stash.setdefault(SUMMARY, []).append(line)
    return figures


def refusals(file: str) -> int:
    history = History()
    history.read(archive.read_packed(report.HISTORIES / file).decode().splitlines())
    errors = (op.error for op in history.writes() if op.kind not in NOT_BY_SENTINELS)
    return sum(error.startswith("NOREPLICAS") for error in errors if error)


@pytest.mark.parametrize("server", ALL_SERVERS, ids=lambda server: server.name)
def test_ten_kills(server: Server, request: pytest.FixtureRequest, time_limit) -> None:
    with started(SHIPPED, variables=provided(server)) as nodes:
        figures = drill(nodes, "kill", 10, request)
    assert figures.lost == 0
    time_limit(median(figures.pauses_s), 0.3)


@pytest.mark.parametrize(("fault", "limit_s"), [("kill", 0.2), ("switchover", 0.1)])
def test_twenty_rounds(
    fault: str, limit_s: float, request: pytest.FixtureRequest, time_limit
) -> None:
    with started(SHIPPED) as nodes:
        figures = drill(nodes, fault, 20, request)
    assert figures.lost == 0
    assert figures.refused.count(0) >= 18  # a hand-over waits less than 0.5 s for a replica
    time_limit(median(figures.pauses_s), limit_s)
