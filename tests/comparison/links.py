"""Faults of single links between five machines. Each lasts until the end of its block."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass

from redis_ha import faults
from redis_ha.faults import network
from redis_ha.faults.target import Target, TargetNode, make_target
from redis_ha.guard.heir import YOUNG_S
from redis_ha.wait import now_s, pause_until
from tests.comparison.rounds import Round
from tests.comparison.sets import SHIPPED
from tests.soak.nodes import Setup
from tests.suites.support.uncooperative_sentinels import split_the_vote

AGREEMENT_S = SHIPPED.down_after_s + 5
"""A Sentinel may name a replica for so long."""
Fault = Callable[[Round], AbstractContextManager[object]]


@dataclass(frozen=True)
class LowQuorum(Setup):
    """Five Sentinels have a quorum of 2, which is below the majority."""

    def inventory(self, network: str) -> str:
        return super().inventory(network).replace("quorum = 3\n", "quorum = 2\n")


@dataclass(frozen=True)
class MoreSentinels(LowQuorum):
    """Two more nodes have only a Sentinel."""

    @property
    def machines(self) -> list[str]:
        return [*super().machines, "sentinel4", "sentinel5"]


LOW_QUORUM = MoreSentinels(**vars(SHIPPED))
FIVE_NODES = Setup(**vars(SHIPPED) | {"size": 5, "min_replicas": 2})


def cut(round_: Round, name: str, others: Sequence[str]) -> AbstractContextManager[float]:
    """Drop the packets between a node and some others."""
    environment = round_.set.environment
    near, *far = (TargetNode(environment.node(one), ()) for one in (name, *others))
    return network.cut(Target(environment, (near,), round_.master), far=far)


def hit_master(round_: Round, fault: str) -> AbstractContextManager[float]:
    target = make_target(
        round_.set.environment, "master", faults.named(fault).affects, round_.master
    )
    return faults.inject(fault, target)


def quorum_loses_the_master(round_: Round) -> AbstractContextManager[float]:
    """The two nodes without Redis lose the master's node. All servers still reach each other."""
    setup = round_.set.nodes.setup
    return cut(round_, round_.master, setup.machines[setup.size :])


@contextmanager
def two_successors(round_: Round) -> Iterator[None]:
    """The first two replicas do not reach each other, so each takes itself for the successor."""
    first, second, *_ = round_.replicas
    with cut(round_, first, [second]):
        split_the_vote(round_.set.environment, round_.master)
        with hit_master(round_, "hang"):
            yield


@contextmanager
def lonely_successor(round_: Round, fault: str = "kill") -> Iterator[None]:
    """The first replica reaches only one other replica, and would need two for a write."""
    first, _, *others = round_.replicas
    with cut(round_, first, others):
        pause_until(now_s() + YOUNG_S)  # the master's guard may hand over
        if fault != "kill":
            split_the_vote(round_.set.environment, round_.master)
        with hit_master(round_, fault):
            yield


def until_agreement(fault: Fault, round_: Round) -> None:
    """Keep a fault until a master takes writes, and the Sentinels have had time to agree on it."""
    with fault(round_):
        pause_until(now_s() + AGREEMENT_S)
        round_.wait_for_write()
        pause_until(now_s() + AGREEMENT_S)
