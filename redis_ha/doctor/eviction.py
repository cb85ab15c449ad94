"""The advice about `maxmemory-policy`, which all commands share."""

from redis_ha.doctor.finding import Finding, Severity

NO_EVICTION, FOR_CACHES = "noeviction", "volatile-ttl"
DRAWBACKS = {
    "allkeys": "when memory is full Redis evicts jobs, locks, sessions and the tag sets of "
    "TYPO3's caches: pages without a tag set stay outdated after an edit",
    NO_EVICTION: "caches fill the memory, and then Redis refuses every write, also those of "
    "sessions and locks",
}
"""By the first word of the policy."""


def policy_finding(policy: str, severity: Severity, *, has_caches: bool | None) -> Finding | None:
    """Return what is wrong with a policy. `noeviction` is right for queues, locks and sessions.

    Args:
        has_caches: whether the server holds caches; None if that is not known.
    """
    why = DRAWBACKS.get(policy.partition("-")[0])
    if not why or (policy == NO_EVICTION and not has_caches):
        return None
    better = {
        True: FOR_CACHES,
        False: NO_EVICTION,
        None: f"{FOR_CACHES}, or {NO_EVICTION} for queues and locks",
    }[has_caches]
    return Finding("maxmemory-policy", severity, policy, better, why)
