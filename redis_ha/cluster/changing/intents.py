"""Why servers stop, and which steps the gate takes for each reason."""

from dataclasses import dataclass
from enum import Enum, StrEnum, auto


class Saving(Enum):
    """What a server saves before it stops."""

    ALL = auto()
    DATA = auto()
    SETTINGS = auto()
    NOTHING = auto()


@dataclass(frozen=True, kw_only=True)
class Steps:
    """What the gate does around a stop.

    Args:
        may_lose_settings: a server that cannot save its settings stops all the same.
        needs_own_data: there may be no master to sync from afterwards, so writes may pause too.
        keeps_master: the master's guard must not hand over to a replica that is stopping too.
        switches_over: another node becomes master first.
        hands_over: the master's guard does that when its Redis stops.
        is_repair: the set is incomplete. Stopped replicas are started if the master needs them, a
            failed switchover is no obstacle, and other servers of the node may stay down.
        may_stay_broken: a server that did not work before need not work afterwards.
        starts_again: the servers remain part of the set.
    """

    saving: Saving = Saving.ALL
    may_lose_settings: bool = False
    needs_own_data: bool = False
    keeps_master: bool = False
    switches_over: bool = False
    hands_over: bool = False
    is_repair: bool = False
    may_stay_broken: bool = False
    starts_again: bool = True


class Intent(StrEnum):
    """Why servers stop."""

    ROLLING = "a rolling change"
    REPAIR = "a rolling change of an incomplete set"
    RECOVERY = "a rolling change without the operator's login"
    RESCUE = "a rolling restart of servers that have lost their data folder"
    IN_PLACE = "a restart in place"
    REPAIR_IN_PLACE = "a restart in place of an incomplete set"
    RESTART_ALL = "a restart of all servers"
    STOP_ALL = "a stop of all servers"
    REMOVAL = "a removal of nodes"
    DISCARD = "a stop that discards the data in memory"
    PURGE = "a purge"

    @property
    def steps(self) -> Steps:
        return STEPS[self]


STEPS = {
    Intent.ROLLING: Steps(switches_over=True),
    Intent.REPAIR: Steps(switches_over=True, is_repair=True, may_stay_broken=True),
    Intent.RECOVERY: Steps(saving=Saving.SETTINGS, hands_over=True, is_repair=True),
    Intent.RESCUE: Steps(saving=Saving.SETTINGS, switches_over=True),
    Intent.IN_PLACE: Steps(needs_own_data=True),
    Intent.REPAIR_IN_PLACE: Steps(needs_own_data=True, is_repair=True, may_stay_broken=True),
    Intent.RESTART_ALL: Steps(needs_own_data=True, keeps_master=True),
    Intent.STOP_ALL: Steps(needs_own_data=True, keeps_master=True, may_lose_settings=True),
    Intent.REMOVAL: Steps(saving=Saving.DATA, starts_again=False),
    Intent.DISCARD: Steps(saving=Saving.NOTHING, keeps_master=True),
    Intent.PURGE: Steps(saving=Saving.NOTHING, starts_again=False),
}
