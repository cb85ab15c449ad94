"""Run as a script in the checkout of an earlier release: record an inventory on new nodes.

Its arguments are the inventory and the state folder. It reads the paths of each node's records from
stdin, and prints what the release has written there.
"""

import json
import sys
from dataclasses import replace
from pathlib import Path

from redis_ha import inventory
from redis_ha.provision import inventory_changes
from redis_ha.provision.access import team
from tests.unit.procedures.fake.fake_set import FakeProvider, FakeSet


class Machines(FakeProvider):
    """Production servers as that release recognizes them. It cannot import today's fake."""

    problems = {}  # noqa: RUF012 - it stays empty

    def log_in(self):
        pass


def main(path, folder):
    fake, paths = FakeSet(), json.load(sys.stdin)
    environment = replace(fake.open(inventory.load(path), Path(folder)), provider=Machines([]))
    team.require_agreement(environment, lambda _: None)
    inventory_changes.save_applied(environment)
    files = {name: {file: fake.machine(name).text(file) for file in paths[name]} for name in paths}
    json.dump(files, sys.stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])
