"""A hand-over that kills or stops itself after a step: `python -m … CONFIG STEP SIGNAL`."""

import signal
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from redis_ha.guard import main
from redis_ha.guard.drain import Drain
from redis_ha.guard.election import Election
from redis_ha.guard.handover import Handover
from redis_ha.nodes import is_stopped
from redis_ha.wait import wait_until

STEPS = {
    "pause": (Handover, "_election"),
    "step-down": (Election, "win"),
    "votes": (Handover, "_make_master"),
    "promotion": (Handover, "_wake_guards"),
    "first replicas": (Election, "announce"),
    "announcement": (Handover, "_release_clients"),
}
"""The method that follows each step."""
PROXY_STEPS = {
    "hold": (Drain, "_wait_for_answers"),
    "pause before close": (Drain, "close"),
    "close": (Handover, "_replace"),
}
LIMIT_S = 90


def start(config: Path, step: str, signal_name: str) -> subprocess.Popen[bytes]:
    return subprocess.Popen([sys.executable, "-m", __name__, config, step, signal_name])


@contextmanager
def frozen(config: Path, step: str) -> Iterator[None]:
    """Stop a hand-over after a step, and let it end after the block."""
    with start(config, step, "SIGSTOP") as process:
        stat = Path(f"/proc/{process.pid}/stat")
        try:
            wait_until(lambda: is_stopped(stat.read_text()), what="it stops", timeout_s=LIMIT_S)
            yield
        finally:
            process.send_signal(signal.SIGCONT)
        assert process.wait(LIMIT_S) == 0


if __name__ == "__main__":
    config, step, name = sys.argv[1:]
    place = (STEPS | PROXY_STEPS)[step]
    method = getattr(*place)

    def interrupted(*arguments):
        setattr(*place, method)  # a hand-over may start over
        signal.raise_signal(signal.Signals[name])
        return method(*arguments)

    setattr(*place, interrupted)
    main.hand_over(config)
