"""If the inventory is not applied yet, report only that."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace

from redis_ha import roles
from redis_ha.backup import new_set
from redis_ha.errors import Diagnosis, RedisHaError
from redis_ha.inventory import Inventory
from redis_ha.inventory.files import NODES
from redis_ha.kinds import Kind
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines
from redis_ha.provision import records
from redis_ha.provision.records.diff import differences
from redis_ha.provision.records.files import ACCESS, Record, Records
from redis_ha.provision.records.keys import tables_of
from redis_ha.roles.adopted import is_adopted
from redis_ha.roles.redis import Redis
from redis_ha.text import printable
from redis_ha.verdict import installed
from redis_ha.verdict.model import Verdict

OF_OTHER_SERVERS = {Kind.UNEXPECTED_SERVER, Kind.UNKNOWN_SERVERS}
OF_REMOVED_MASTER = {Kind.MASTERS, Kind.OTHER_MASTER, Kind.WAITING}
"""The findings that an inventory with other servers causes on a healthy set."""


def read(environment: Environment) -> Records | Diagnosis:
    """Return the records of existing machines, or a warning if they cannot be read."""
    if not isinstance(environment.provider, ExistingMachines):
        return Records()
    try:
        return records.read(environment)
    except RedisHaError as error:
        return Diagnosis(f"the applied inventory is unknown: {error}", kind=Kind.CHANGED)


def compare(environment: Environment, recorded: Records | Diagnosis, verdict: Verdict) -> Verdict:
    """Return the verdict, led by a finding if the inventory is not the applied one."""
    if blank := _blank_servers(environment, verdict):
        return replace(verdict, findings=[blank], connectivity_problem=None)
    faults = [
        *installed.diagnose_durability(
            verdict.snapshot,
            _redis_tables(environment, recorded),
            is_adopted=is_adopted(environment.topology),
        ),
        *installed.diagnose_guards(environment, verdict.snapshot),
    ]
    verdict = replace(verdict, findings=[*verdict.findings, *faults])
    if isinstance(recorded, Diagnosis):
        return _led_by(recorded, verdict)
    topology, applied = environment.whole.topology, recorded.applied
    if not (applied.inventory and (changes := dict.fromkeys(_changes(applied, topology)))):
        return verdict
    problem = printable(f"the inventory is not applied yet ({', '.join(changes)})")
    fix = f"run `{CMD} up`"
    if applied.operator != records.operator(environment):
        fix += ", unless a colleague has applied a newer one"
    old, new = records.servers(applied.restored(topology) or topology), records.servers(topology)
    if old.keys() == new.keys():
        return _led_by(Diagnosis(problem, fix=fix, kind=Kind.CHANGED), verdict)
    finding = Diagnosis(problem, fix=fix, kind=Kind.NOT_APPLIED)
    if recorded.pending:  # `up` has begun, so the findings about new nodes may explain its failure
        return _led_by(finding, verdict)
    places = {*map(records.place, old.values())}
    added = {spec.name for spec in new.values() if records.place(spec) not in places}
    obstacles = verdict.obstacles and [finding]
    return _led_by(finding, replace(_without_symptoms(verdict, added), obstacles=obstacles))


def _redis_tables(environment: Environment, recorded: Records | Diagnosis) -> list[Redis]:
    """Return the table of the inventory, and the one that was applied, if that is known."""
    topology, applied = environment.whole.topology, None
    with suppress(RedisHaError):
        if isinstance(recorded, Records):
            applied = recorded.applied.restored(topology) or records.applied_here(environment)
    return [topology.redis, *([applied.redis] if applied else [])]


def _blank_servers(environment: Environment, verdict: Verdict) -> Diagnosis | None:
    """Return the finding that explains all others, whose advice would lead to an empty set."""
    with suppress(RedisHaError):  # a node that cannot be asked may have the data
        if not verdict.snapshot.masters:
            return new_set.diagnose_blank(environment.whole)
    return None


def _changes(applied: Record, topology: Inventory) -> Iterator[str]:
    """Describe the differences. Redis and Sentinel settings are compared with the servers."""
    tables = {ACCESS, *roles.registry()}.difference(roles.clustered())
    for change in differences(applied.inventory, tables_of(topology)):
        if change.table == NODES:
            yield change.text
        elif change.table in tables:
            yield f"[{change.table}] {change.text}"


def _without_symptoms(verdict: Verdict, added: set[str]) -> Verdict:
    """Drop the findings about nodes that are not installed yet, or not removed yet."""
    snapshot = verdict.snapshot
    has_removed_master = not snapshot.masters and any(
        node.link == "up" for node in snapshot.replicas
    )
    kinds = OF_OTHER_SERVERS | (OF_REMOVED_MASTER if has_removed_master else set())
    findings = [
        item for item in verdict.findings if item.kind not in kinds and item.node not in added
    ]
    return replace(verdict, findings=findings)


def _led_by(finding: Diagnosis, verdict: Verdict) -> Verdict:
    return replace(verdict, findings=[finding, *verdict.findings])
