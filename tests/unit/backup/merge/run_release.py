"""Call a module of an earlier release as a node does: `run_release.py ROOT MODULE TRANSACTIONS`.

The request is the standard input. The master is lost after that many transactions, never for -1.
"""

import json
import sys
from importlib import import_module
from itertools import count

if __name__ == "__main__":
    root, module, transactions = sys.argv[1:]
    sys.path.insert(0, root)
    master = import_module("redis_ha.backup.merge.master")
    assert master.__file__.startswith(root)
    commit, numbers = master.Master.commit, count()

    def commit_until_lost(self, commands):
        if next(numbers) == int(transactions):
            raise ConnectionError("interrupted")
        return commit(self, commands)

    master.Master.commit = commit_until_lost
    json.dump(import_module(f"redis_ha.backup.{module}").main(**json.load(sys.stdin)), sys.stdout)
