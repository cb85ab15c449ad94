"""Faults of processes and machines: killed, paused, without power."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from functools import partial
from itertools import cycle, islice, permutations
from typing import TypeVar

from redis_ha.concurrency import for_each
from redis_ha.errors import NotApplicable
from redis_ha.faults.target import WHOLE_NODE, Target, TargetNode
from redis_ha.journal import KEPT_DOWN
from redis_ha.nodes import Node
from redis_ha.providers import PowerControl
from redis_ha.wait import now_s, pause_until

RESTART_AFTER = 0.25
"""When a flapping service restarts, as a share of down-after: the restart takes time as well."""

UnitAction = Callable[[Node, str], None]


@contextmanager
def kill_process(target: Target) -> Iterator[float]:
    """Kill the services of the target (SIGKILL) and keep them down."""
    with reverting(target, start_unit, KEPT_DOWN):
        on_processes(target, mask)
        yield target.apply(kill_units)


@contextmanager
def kill_repeatedly(target: Target) -> Iterator[float]:
    """Kill the services of the target and restart them before Sentinel marks them as down."""
    with kill_process(target) as at_s:
        pause_until(at_s + RESTART_AFTER * target.environment.topology.sentinel.down_after_s)
        on_processes(target, start_unit)
        yield at_s


@contextmanager
def pause_process(target: Target) -> Iterator[float]:
    """Pause the services of the target (SIGSTOP): connections stay open without a reply."""
    with reverting(target, lambda node, unit: node.units.resume(unit), "stopped"):
        yield target.apply(lambda item: item.node.units.pause(*item.units))


def reverting(target: Target, undo: UnitAction, kind: str) -> AbstractContextManager[None]:
    """Add every service of the target to the journal, and undo the change at the end."""
    places = ((item.name, unit) for item in target.nodes for unit in item.units)
    return target.environment.journal.reverting(partial(on_processes, target, undo), kind, *places)


def on_processes(target: Target, action: UnitAction) -> None:
    """Apply an action to every service of the target, on all nodes at once.

    Raises:
        RedisHaError: it failed for a service; all others were done.
    """

    def on_node(item: TargetNode) -> None:
        with ExitStack() as steps:
            for unit in reversed(item.units):
                steps.callback(action, item.node, unit)

    for_each(target.nodes, on_node)


def mask(node: Node, unit: str) -> None:
    """Prevent the restart of a service after it is killed."""
    node.units.hold(unit)


def kill_units(item: TargetNode) -> float:
    """Kill the services (SIGKILL); return the time on the clock of the node."""
    return item.node.units.kill(*item.units)


def start_unit(node: Node, unit: str) -> None:
    """Start a service, also a masked one; do nothing if it runs."""
    node.units.start(unit)


Item = TypeVar("Item")


def power_obstacle(target: Target) -> str | None:
    """Return why the power of the target cannot be cut."""
    if not isinstance(target.environment.provider, PowerControl):
        name = target.environment.choice.name
        return (
            f"{name} nodes have no power to cut: `host` kills all of a node's processes; "
            "or use containers (`--provider docker`)"
        )
    return cold_obstacle(target)


def cold_obstacle(target: Target) -> str | None:
    """Return why no cold start is possible; without power control the processes restart."""
    return None if all(item.is_whole for item in target.nodes) else WHOLE_NODE


def lose_power(target: Target) -> AbstractContextManager[float]:
    """Cut the power of the target."""
    provider = target.environment.provider
    if not isinstance(provider, PowerControl):
        raise NotApplicable(str(power_obstacle(target)))
    return _cut_power(target, provider, target.nodes)


def restart_all_machines(target: Target) -> AbstractContextManager[float]:
    """Stop all nodes and start them in an order that changes with each round."""
    order = order_of_return(target.nodes, target.number)
    provider = target.environment.provider
    if isinstance(provider, PowerControl):
        return _cut_power(target, provider, order)
    return _restart_processes(target, order)


def order_of_return(items: Sequence[Item], number: int) -> list[Item]:
    """Return a permutation of `items` by its number; 0 keeps their order."""
    return list(next(islice(cycle(permutations(items)), number, None)))


@contextmanager
def _cut_power(
    target: Target, provider: PowerControl, order: Sequence[TargetNode]
) -> Iterator[float]:
    """Cut the power of machines, and restore it in this order."""
    names = [item.name for item in order]
    places = ((name, "") for name in names)
    restore = partial(provider.restore_power, names)
    with ExitStack() as cleanup:
        cleanup.callback(on_processes, target, start_unit)
        cleanup.enter_context(target.environment.journal.reverting(restore, "power", *places))
        for item in order:
            item.node.close()  # the power cut breaks the SSH connection
        at_s = now_s()
        provider.cut_power(names)
        yield at_s


@contextmanager
def _restart_processes(target: Target, order: Sequence[TargetNode]) -> Iterator[float]:
    """Kill all processes, and start them node by node in this order."""
    with ExitStack() as cleanup:
        for item in reversed(order):
            for unit in reversed(item.units):
                undo = partial(item.node.units.start, unit)
                held = target.environment.journal.reverting(undo, KEPT_DOWN, (item.name, unit))
                cleanup.enter_context(held)
        on_processes(target, mask)
        yield target.apply(kill_units)
