"""The advice about `maxmemory-policy`, which all commands share."""

from dataclasses import dataclass

from redis_ha.cluster.judging.memory import WEIGHT, fixed_share
from redis_ha.cluster.state import Snapshot
from redis_ha.finding import Finding, Severity
from redis_ha.guard.storage import Info

EVICTS_ALL = (
    "when memory is full Redis evicts jobs, locks, sessions and the tag sets of TYPO3's caches: "
    "pages without a tag set stay outdated after an edit"
)
FILLS = "caches fill the memory, and then Redis refuses every write, including sessions and locks"
POLICIES = {
    ("allkeys", True): (Severity.WRONG, "volatile-ttl", EVICTS_ALL),
    ("allkeys", False): (Severity.WRONG, "noeviction", EVICTS_ALL),
    ("allkeys", None): (
        Severity.RISKY,
        "volatile-ttl once all cache keys have a lifetime; a named set for queues and locks",
        EVICTS_ALL,
    ),
    ("noeviction", True): (Severity.RISKY, "volatile-ttl", FILLS),
}
"""The severity, a better policy and the reason, keyed by a policy's prefix and `has_caches`."""
WITHOUT_LIMIT = {Severity.WRONG: Severity.RISKY, Severity.RISKY: Severity.NOTE}
"""A policy has no effect until the server has a `maxmemory`."""
NAMED_SET = "a named set (docs/several-sets.md)"
FILLING_SHARE = 0.5
"""From this share of `maxmemory`, keys that a policy cannot evict rule out that policy."""
QUEUE_COMMANDS = ("lpush", "rpush", "lpop", "rpop", "blpop", "brpop", "bzpopmin", "xadd")


@dataclass(frozen=True)
class Contents:
    """What is known about the keys of a running server.

    Args:
        needs_allkeys: it may be filled with keys that no other policy would evict.
        has_keys_to_keep: there are signs of queues or tag sets, which must not be evicted.
    """

    needs_allkeys: bool = False
    has_keys_to_keep: bool = False


def contents_of(snapshot: Snapshot | None) -> Contents:
    """Estimate the contents from INFO, which has neither the names nor the sizes of keys."""
    if not snapshot:
        return Contents()
    info = next((node.info for node in (*snapshot.masters, *snapshot.nodes) if node.info), {})
    without_ttl = fixed_share({**info, "maxmemory_policy": "volatile-ttl"}, tagged_weight=WEIGHT)
    return Contents(without_ttl >= FILLING_SHARE, serves_queue(info) or "cmdstat_sadd" in info)


def serves_queue(info: Info) -> bool:
    """Return True if a server has run the commands of a queue. An empty queue has no key."""
    return any(f"cmdstat_{command}" in info for command in QUEUE_COMMANDS)


def policy_findings(
    policy: str, maxmemory: int, *, has_caches: bool | None, contents: Contents = Contents()
) -> list[Finding]:
    """Return what is wrong with a policy.

    Args:
        has_caches: whether TYPO3 keeps caches there; None if it is not known to use the server.
    """
    scope = policy.partition("-")[0]
    if not (row := POLICIES.get((scope, has_caches))):
        return []
    severity, better, why = row
    if scope == "allkeys" and maxmemory and contents.needs_allkeys:
        why += "; but with the present keys, writes could fail under another policy"
        if has_caches is None and not contents.has_keys_to_keep:
            severity = Severity.NOTE
            better = f"keep it for a cache; move keys that must stay to {NAMED_SET}"
        else:
            better = (
                f"move any cache without lifetimes to {NAMED_SET}, or add memory; "
                "change the policy only after that"
            )
    return [
        Finding(
            "maxmemory-policy",
            severity if maxmemory else WITHOUT_LIMIT[severity],
            policy,
            better,
            why,
        )
    ]
