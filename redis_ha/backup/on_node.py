"""The entry point of `trial.run_module` on a node: call a module, and print its answer as JSON."""

import json
import signal
import sys
from importlib import import_module
from pathlib import Path

if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))  # so that it cleans up
    request = json.loads(Path(__file__).with_name("request.json").read_bytes())
    json.dump(import_module(f"redis_ha.backup.{sys.argv[1]}").main(**request), sys.stdout)
