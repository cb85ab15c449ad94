"""A hand-over that kills or stops itself after a step: `python -m … CONFIG STEP SIGNAL`."""

import signal
import sys

from redis_ha.guard import main
from redis_ha.guard.election import Election
from redis_ha.guard.handover import Handover

STEPS = {
    "pause": (Handover, "_election"),
    "step-down": (Election, "win"),
    "votes": (Handover, "_make_master"),
    "promotion": (Handover, "_wake_guards"),
    "first replicas": (Election, "announce"),
    "announcement": (Handover, "_release_clients"),
}
"""The method that follows each step."""

if __name__ == "__main__":
    config, step, name = sys.argv[1:]
    method = getattr(*STEPS[step])

    def interrupted(*arguments):
        signal.raise_signal(signal.Signals[name])
        return method(*arguments)

    setattr(*STEPS[step], interrupted)
    main.hand_over(config)
