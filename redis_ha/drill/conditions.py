"""Why the times of a drill may differ from the published ones: a busy machine, or slow nodes."""

import os
from collections.abc import Iterator, Sequence
from itertools import islice
from pathlib import Path
from statistics import median_low

from redis_ha.drill.record import Drill
from redis_ha.wait import ticks

LOADAVG = Path("/proc/loadavg")
SAMPLES, INTERVAL_S = 9, 0.02


def competing_processes() -> int:
    """Return how many other processes want a core now. Call it while the drill has no load.

    The load average would lag by a minute, and would include the previous drill.
    """
    return median_low(_runnable() for _ in islice(ticks(INTERVAL_S), SAMPLES)) - 1


def _runnable() -> int:
    try:
        return int(LOADAVG.read_text(encoding="ascii").split()[3].partition("/")[0])
    except OSError:  # a hardened /proc hides it
        return 1


def notes(drills: Sequence[Drill], competitors: int, requested_load: float | None) -> Iterator[str]:
    """Yield what a reader has to know before comparing the times of these drills with others."""
    cores = os.cpu_count() or 1
    if competitors > cores:
        yield (
            f"this machine is too busy for reliable times: {competitors} other processes were "
            f"competing for its {cores}-core processor. That can add seconds to a pause, so "
            "repeat the drill when the machine is idle"
        )
    share = min((result.load_share for drill in drills for result in drill.rounds), default=1.0)
    if share < 1 and not requested_load:
        yield f"the nodes answered slowly, so the drill used {100 * share:.2g}% of the full load"
