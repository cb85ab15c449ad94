"""Tables of the documentation have the figures of the program."""

from dataclasses import replace

import pytest

from redis_ha import version
from redis_ha.cluster.judging.failover_time import FailoverInputs
from redis_ha.drill import expected
from redis_ha.inventory import load
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import Web
from tests.unit.docs.pages import page

DEFAULT = load("default")
WAITS = web_service.web_timeouts(DEFAULT)


def figure(name: str, first: str, words: str) -> float:
    """Return the seconds in the last column of the only row of a table that has these words."""
    (row,) = (row for row in page(name).rows(first) if words in " ".join(row))
    return float(row[-1].removesuffix(" s"))


@pytest.mark.parametrize(
    ("words", "seconds"),
    [
        ("a master", WAITS.hold_s),
        ("an answer of Redis", WAITS.read_s),
        ("the lock", WAITS.lock_s),
        ("web.page_s", DEFAULT.table(Web).page_s),
        ("in total", WAITS.terminate_s),
        ("nginx", WAITS.fastcgi_s),
    ],
)
def test_timeouts_of_the_web_node(words: str, seconds: float) -> None:
    assert figure("docs/reference/web.md", "who waits", words) == seconds


@pytest.mark.parametrize(
    ("words", "is_silent", "handover"),
    [("falls silent", True, True), ("the same", True, False), ("process ends", False, False)],
)
def test_predictions_of_the_shipped_settings(words: str, is_silent: bool, handover: bool) -> None:
    inputs = FailoverInputs(
        down_after_s=DEFAULT.sentinel.down_after_s,
        quorum=DEFAULT.sentinel.quorum,
        is_silent=is_silent,
        sentinels_left=3,
        min_replicas=1,
        ping_period_s=replace(DEFAULT.sentinel, handover=handover).ping_ms / 1000,
        guard_announces=handover,
    )
    predicted_s = pytest.approx(expected.prediction_of(inputs).first_write_s, abs=0.005)
    assert figure("docs/reference/drills.md", "failure", words) == predicted_s


def test_oldest_supported_servers() -> None:
    assert f"{version.NEEDED} or newer" in " ".join(page("docs/installation.md").text.split())
