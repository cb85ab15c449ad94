"""Tables of the documentation have the figures of the program."""

from dataclasses import replace

import pytest

from redis_ha import version
from redis_ha.cluster.judging.failover_time import FailoverInputs
from redis_ha.drill import expected
from redis_ha.inventory import load
from redis_ha.optional.web import service as web_service
from tests.unit.docs.pages import page

DEFAULT = load("default")
WAITS = web_service.web_timeouts(DEFAULT)


def figures(name: str, first: str) -> list[float]:
    """Return the seconds in the last column of a table."""
    return [float(row[-1].removesuffix(" s")) for row in page(name).rows(first)]


def test_timeouts_of_the_web_node() -> None:
    assert figures("docs/reference/web.md", "who waits") == [
        *(WAITS.hold_s, WAITS.read_s, WAITS.lock_s, 240, WAITS.terminate_s, WAITS.fastcgi_s),
    ]


def test_predictions_of_the_shipped_settings() -> None:
    predicted = [
        expected.prediction_of(
            FailoverInputs(
                down_after_s=DEFAULT.sentinel.down_after_s,
                quorum=DEFAULT.sentinel.quorum,
                is_silent=is_silent,
                sentinels_left=3,
                min_replicas=1,
                ping_period_s=replace(DEFAULT.sentinel, handover=handover).ping_ms / 1000,
                guard_announces=handover,
            )
        ).first_write_s
        for is_silent, handover in ((True, True), (True, False), (False, False))
    ]
    assert figures("docs/reference/drills.md", "failure") == pytest.approx(predicted, abs=0.005)


def test_oldest_supported_servers() -> None:
    assert f"{version.NEEDED} or newer" in " ".join(page("docs/installation.md").text.split())
