"""Run as a script in the checkout of an earlier release: compare an inventory, and record it.

Its arguments are the inventory and the state folder. It reads the files of the nodes from stdin,
and prints them with what the release has found in them.
"""

import json
import sys
from dataclasses import replace
from pathlib import Path

from redis_ha import inventory
from redis_ha.errors import ConfirmationNeeded
from redis_ha.provision import inventory_changes
from redis_ha.provision.access import team
from tests.unit.procedures.fake.fake_set import FakeProvider, FakeSet


class Machines(FakeProvider):
    """Production servers as that release recognizes them. It cannot import today's fake."""

    problems = {}  # noqa: RUF012 - it stays empty

    def log_in(self):
        pass


def main(path, folder):
    fake, lines, files = FakeSet(), [], json.load(sys.stdin)
    environment = replace(fake.open(inventory.load(path), Path(folder)), provider=Machines([]))
    for name, texts in files.items():
        fake.machine(name).files |= {file: text.encode() for file, text in texts.items() if text}
    applied = inventory_changes.last_applied(environment)
    try:
        team.require_agreement(environment, lines.append)
        inventory_changes.save_applied(environment)
    except ConfirmationNeeded as error:
        lines.append(str(error))
    files = {name: {file: fake.machine(name).text(file) for file in files[name]} for name in files}
    nodes = applied and [spec.name for spec in applied.nodes]
    json.dump({"files": files, "lines": lines, "nodes": nodes}, sys.stdout)


if __name__ == "__main__":
    main(*sys.argv[1:])
