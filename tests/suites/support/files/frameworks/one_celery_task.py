"""Run one task, and print `done` twice: when it has started, and when it has a result."""

import signal
import sys
import time

from celery_tasks import tracked_work

result = tracked_work.delay(float(sys.argv[1]))
for state in ("STARTED", "SUCCESS"):
    while result.state != state:
        time.sleep(0.03)
    sys.stdout.write("done\n")
signal.pause()
