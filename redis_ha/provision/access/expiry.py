"""Renew the certificates that redis-ha has issued, before they expire.

Releases up to 0.9.0 issued them for 825 days. Newer ones last as long as their CA.
"""

from datetime import UTC, datetime, timedelta

from redis_ha.cluster.judging import guards, health
from redis_ha.cluster.reading.certificates import RENEW
from redis_ha.cluster.state import Snapshot
from redis_ha.inventory.access import Access
from redis_ha.kinds import Effect
from redis_ha.nodes import read_from_all
from redis_ha.nodes.certificates import Store
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import NODE_CERTIFICATE
from redis_ha.places import CMD
from redis_ha.provision.access import certificates
from redis_ha.provision.scripts import ScriptRun, StepResult

RENEWAL_PERIOD = timedelta(days=180)


def retire_expiring(run: ScriptRun, snapshot: Snapshot) -> None:
    """Make `certificates.install` replace the certificates that expire soon, or log why not."""
    environment = run.environment
    is_issuer = environment.tls.is_used and not environment.topology.table(Access).certificates
    store = certificates.store_of(environment)
    if not (run.has_servers and is_issuer and (ends := _expiring(environment, store))):
        return
    end = min(ends.values())
    subject = f"the certificates of {', '.join(ends)} (valid until {end:%Y-%m-%d})"
    if obstacle := _obstacle(environment, store, snapshot, end):
        run.log(f"warning: cannot renew {subject}: {obstacle}")
        return
    verb = "would renew" if run.is_check else "renewing"
    order = "one at a time" if end > datetime.now(UTC) else "together"
    run.log(f"{verb} {subject}; the Sentinels restart {order}")
    if run.is_check:
        for name in ends:
            run.on_step(StepResult(name, "node.pem", "due", 0))
    else:
        certificates.follow_nodes(environment, store)
        store.renew(map(environment.node, ends))


def _expiring(environment: Environment, store: Store) -> dict[str, datetime]:
    """Return when certificates expire, by node, for those within the renewal period."""
    installed = read_from_all(environment.server_nodes, NODE_CERTIFICATE)
    ends = {name: store.end_of(environment.node(name), text) for name, text in installed.items()}
    limit = datetime.now(UTC) + RENEWAL_PERIOD
    return {name: end for name, end in ends.items() if end and end < limit}


def _obstacle(environment: Environment, store: Store, snapshot: Snapshot, end: datetime) -> str:
    """Return why a renewal is impossible, useless or unsafe, with the fix; otherwise ""."""
    if not (authority_end := store.authority_end):
        return f"the key of the CA is not here; run `{CMD} up` where it is, or `{RENEW} --ca`"
    if authority_end <= max(end, datetime.now(UTC)):
        return f"their CA lasts no longer; `{RENEW} --ca` replaces it"
    # With an expired certificate, only the renewal can make the set healthy.
    if end > datetime.now(UTC) and not _is_healthy(environment, snapshot):
        return f"the set is not healthy; repeat `{CMD} up` when it is"
    return ""


def _is_healthy(environment: Environment, snapshot: Snapshot) -> bool:
    if health.diagnose(snapshot) or any(node.servers for node in environment.dead.values()):
        return False
    findings = guards.diagnose(guards.read_guarded(environment, snapshot))
    return all(finding.kind.effect is Effect.WARNING for finding in findings)
