"""The two sets of the comparison: the shipped one, and the same servers with Sentinel alone."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, replace
from functools import cached_property
from typing import Any

from redis_ha.cluster.changing import periods as own_periods
from redis_ha.cluster.changing import restart, wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.concurrency import for_each
from redis_ha.nodes import Node, unit_files
from redis_ha.nodes.environment import Environment, opened
from redis_ha.roles.redis import STARTS_HELD
from tests import periods
from tests.soak.nodes import GUARD, REDIS, SENTINEL, Nodes, Setup, started

HELD_OPTIONS = " ".join(STARTS_HELD)
GUARD_UNIT = "redis-guard.service"
SHIPPED = Setup(down_after_s=2, failover_timeout_s=10, handover=True)


@dataclass(frozen=True)
class RunningSet:
    nodes: Nodes
    environment: Environment
    is_plain: bool

    @cached_property
    def server(self) -> str:
        """Return the product and its series, and whether the set has TLS."""
        version, *_ = query.read_snapshot(self.environment).versions.values()
        series = ".".join(version.number.split(".")[:2])
        return f"{version.product} {series}{', TLS' if self.nodes.setup.tls else ''}"

    def settle(self) -> str:
        """Wait until the Sentinels know all servers and are out of TILT; return the master."""
        environment = self.environment
        with periods.quick(environment):
            restart.clear_votes(environment, wait.wait_settled(environment))
            master = str(wait.wait_settled(environment).master)
        if self.nodes.provider == "local":  # no unit sets them after a restart
            own_periods.shorten(environment)
        return master


@contextmanager
def running(
    provider: str, setup: Setup = SHIPPED, *, is_plain: bool, **options: Any
) -> Iterator[RunningSet]:
    """Start a set, and remove it after the block. Its logs stay. Options: see `Nodes`."""
    setup = replace(setup, handover=not is_plain, proxy=setup.proxy and not is_plain)
    with (
        started(setup, provider=provider, **options) as nodes,
        opened(str(nodes.inventory), provider) as environment,
    ):
        running_set = RunningSet(nodes, environment, is_plain)
        if is_plain:
            running_set.settle()
            _remove_guards(nodes, environment)
        try:
            yield running_set
        finally:
            for role in (GUARD, SENTINEL):  # machines have no files to copy
                nodes.run(f"logs.{role}", "--lines", "5000")
            nodes.save_logs(f"comparison-{nodes.inventory.stem}-{time.strftime('%H%M%S')}")


def _remove_guards(nodes: Nodes, environment: Environment) -> None:
    """Stop the guards for good. No server is held from now on, not even after a restart."""
    for_each(environment.redis_nodes, lambda node: _release(environment, node))
    if nodes.provider == "local":
        nodes.kill(nodes.names, SENTINEL)
        for name in nodes.names:
            nodes.change_command(name, HELD_OPTIONS, "")
        nodes.start(nodes.names, REDIS, SENTINEL)
    else:
        for_each(environment.redis_nodes, _change_units)


def _release(environment: Environment, node: Node) -> None:
    node.units.hold(GUARD)
    node.units.kill(GUARD)
    user = environment.accounts.of(REDIS, "replica").user
    with redis_client(environment, node) as client:
        send(client, "CONFIG", "SET", "masteruser", user, "replica-priority", "100")
        send(client, "CONFIG", "REWRITE")


def _change_units(node: Node) -> None:
    edits = (f"--expression=s/{text}//" for text in (HELD_OPTIONS, GUARD_UNIT))
    drop_in = node.layout.drop_in_of(unit_files.real_name(node, node.processes.named(REDIS)))
    node.run("sed", "--in-place", *edits, drop_in, sudo=True)
    node.run("systemctl", "disable", GUARD_UNIT, sudo=True)
    node.run("systemctl", "daemon-reload", sudo=True)
