"""With TLS, the fence rides out a short outage even on a busy machine."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest

from redis_ha.drill.run import RANDOM
from redis_ha.wait import now_s, pause_until
from tests.suites.conftest import SUMMARY
from tests.suites.support import drawn_day
from tests.suites.support.disturbances import MASTER, OUTAGE, Layout, Round, Step
from tests.suites.support.drawn_day import DrawnSet

pytestmark = [pytest.mark.night, pytest.mark.timeout(3600), pytest.mark.needs("a root process")]

MIGRATION = Round((Step(OUTAGE, MASTER, drawn_day.MIGRATION_S, "both"),))


@pytest.fixture(scope="module")
def with_tls() -> Iterator[DrawnSet]:
    with drawn_day.started(Layout(tls=True)) as drawn:
        yield drawn


@contextmanager
def busy_processes(per_core: int) -> Iterator[None]:
    """Keep all cores busy. Each process has its own session, because Linux may share by session."""
    with ExitStack() as stack:
        for _ in range(per_core * len(os.sched_getaffinity(0))):
            command = ("setpriv", "--pdeathsig=KILL", "sha256sum", "/dev/zero")
            process = stack.enter_context(subprocess.Popen(command, start_new_session=True))
            stack.callback(process.kill)
        yield


@pytest.mark.parametrize(("per_core", "share"), [(0, 0), (8, 0.1)], ids=["idle", "loaded"])
def test_short_outage_rarely_causes_an_error(with_tls, per_core, share, rounds, request):
    outcomes = []
    with busy_processes(per_core):
        for _ in range(rounds):
            pause_until(now_s() + RANDOM.random())
            outcomes.append(with_tls.live_through(MIGRATION))
    failed = [str(outcome) for outcome in outcomes if outcome.problems]
    summary = request.config.stash.setdefault(SUMMARY, [])
    summary.append(f"{request.node.name}: errors in {len(failed)} of {rounds} outages")
    assert len(failed) <= share * rounds, "\n".join(failed)
