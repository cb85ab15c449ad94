"""The options of `up` and `provision`."""

from collections.abc import Callable, Collection
from dataclasses import dataclass

from redis_ha.provision.plan import Confirm, never_confirm

AnnounceGap = Callable[[Collection[str]], None]


@dataclass(frozen=True, kw_only=True)
class ProvisionRequest:
    """What the operator has asked for, and agreed to.

    Args:
        is_check: change nothing, and log the planned changes in order.
        is_planned: the run creates a saved plan, or applies one.
        in_place: restart the master without a switchover; writers wait until it has loaded its
            data.
        may_evict: apply a `maxmemory` that is below the memory in use.
        may_downgrade: change nodes that a newer release has provisioned.
        starts_only_redis: during a move, guards and Sentinels stay off, so no master is expected.
        only_required: `up` skips the optional roles.
        is_agreed: this command has already compared the inventory with the other sets and
            operators, which its lock keeps out since.
        keys_fit: `up` has already checked that the keys fit the new settings, so stopped servers
            need not be started for that check.
        accepts_blank: servers that have lost all data may start: they get other data, or the
            operator has agreed to an empty set.
        data_from: the node whose data to keep if the newest data cannot be determined.
        confirm: asks for confirmation of a change that affects users; not called by a check.
        confirm_tls: the same for a change of TLS that locks other clients out.
        announce_gap: gets the nodes whose history is about to have a gap. Its errors abort the run.
    """

    is_check: bool = False
    is_planned: bool = False
    in_place: bool = False
    may_evict: bool = False
    may_downgrade: bool = False
    starts_only_redis: bool = False
    only_required: bool = False
    is_agreed: bool = False
    keys_fit: bool = False
    accepts_blank: bool = False
    data_from: str | None = None
    confirm: Confirm = never_confirm
    confirm_tls: Confirm = never_confirm
    announce_gap: AnnounceGap | None = None


DEFAULT_REQUEST = ProvisionRequest()
