"""A set of local nodes that one test starts, changes by the command line, and removes."""

import os
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from redis_ha.cluster.changing import wait
from redis_ha.nodes.environment import Environment, opened
from tests import periods
from tests.contract.inv import Inv, Result
from tests.suites.support import INVENTORIES
from tests.suites.support.writes_under_load import FULL_LOAD, LIGHT_LOAD, under_load

NODES = INVENTORIES / "lifecycle.toml"


@dataclass(frozen=True)
class LocalSet:
    """Running nodes, with the steps that check that no write is lost."""

    inv: Inv
    environment: Environment

    def run(self, *words: str) -> Result:
        """Run a command that has to succeed."""
        return succeeded(self.inv(*words))

    def status(self) -> Any:
        """Return the record of `status`, as soon as the set is healthy."""
        wait.wait_healthy(self.environment)
        return self.run("status", "--json").record

    def fail_over(self) -> None:
        """Kill the master while clients write."""
        drill = self.run("failover", "--load", str(LIGHT_LOAD), "--json", "-").record
        (round_,) = drill["rounds"]
        assert drill["verdict"] == "valid"
        assert round_["new_master"] not in (None, round_["old_master"])
        assert round_["writes"]["acknowledged"] > 0
        assert round_["writes"]["lost"] == 0

    def switch_over(self) -> None:
        """Change the master while clients write. Even those without WAIT lose nothing."""
        target = wait.wait_healthy(self.environment).replicas[0].name
        writes = under_load(
            self.environment,
            lambda: self.run("switchover", target),
            self.environment.topology.name,
            confirmations=0,
            share=FULL_LOAD,
        )
        assert writes.acknowledged > 0
        assert writes.lost == 0
        assert wait.wait_healthy(self.environment).master == target


def succeeded(result: Result) -> Result:
    assert result.status == 0, result.out + result.err
    return result


@contextmanager
def started(
    inventory: Path,
    number: int,
    tables: str = "",
    variables: Mapping[str, str] | None = None,
    instance: str = "",
) -> Iterator[LocalSet]:
    """Write an inventory and start its nodes; remove them after the block.

    The Sentinels get short periods: on a busy machine they may enter TILT, and a drill does not
    wait 30 s for its end.

    Args:
        number: the second byte of the addresses. The third one depends on the process, because
            tests of several checkouts may run at the same time.
        tables: more tables of the inventory.
        variables: the environment variables of every command.
        instance: the inventory key of that name.
    """
    network = f"127.{number}.{os.getpid() % 250}.0/24"
    head = f'instance = "{instance}"\n' if instance else ""
    inventory.write_text(f'{head}{NODES.read_text()}\n[local]\nnetwork = "{network}"\n{tables}')
    inv = Inv(inventory, variables=variables or {})
    if inv.folder.exists():  # of a run that was killed
        inv("down", "--purge")
    try:
        succeeded(inv("up"))
        with opened(str(inventory), inv.provider) as environment, periods.quick(environment):
            yield LocalSet(inv, environment)
    finally:
        if inv.folder.exists():
            inv("down", "--purge")
