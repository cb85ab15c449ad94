"""The advice about `maxmemory-policy`, which all commands share."""

from redis_ha.finding import Finding, Severity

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
        "volatile-ttl, or noeviction for queues and locks",
        EVICTS_ALL,
    ),
    ("noeviction", True): (Severity.RISKY, "volatile-ttl", FILLS),
}
"""The severity, a better policy and the reason, keyed by a policy's prefix and `has_caches`."""
WITHOUT_LIMIT = {Severity.WRONG: Severity.RISKY, Severity.RISKY: Severity.NOTE}
"""A policy has no effect until the server has a `maxmemory`."""


def policy_findings(policy: str, maxmemory: int, *, has_caches: bool | None) -> list[Finding]:
    """Return what is wrong with a policy; `has_caches` is None if the data are not known."""
    if not (row := POLICIES.get((policy.partition("-")[0], has_caches))):
        return []
    severity, better, why = row
    return [
        Finding(
            "maxmemory-policy",
            severity if maxmemory else WITHOUT_LIMIT[severity],
            policy,
            better,
            why,
        )
    ]
