"""Protect operators who share existing machines from each other's outdated checkouts.

A command compares its inventory with the records on the nodes, and shows which changes by other
operators it would overwrite. If that weakens a protection, or removes a line of their templates,
it asks for confirmation.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from functools import cache, partial

from redis_ha import roles
from redis_ha.cluster.reading.config_file import USER, checksums, parse_config, show_value
from redis_ha.errors import ConfirmationNeeded
from redis_ha.inventory import Inventory
from redis_ha.inventory.files import NODES
from redis_ha.inventory.load import read_table
from redis_ha.inventory.model import tables
from redis_ha.nodes import Node, audit
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log
from redis_ha.provision import buffers, records
from redis_ha.provision.config_check import TEMPLATES
from redis_ha.provision.edited_templates import added_lines
from redis_ha.provision.files import read_files
from redis_ha.provision.plan import Confirm, never_confirm
from redis_ha.provision.records.diff import Difference, differences, protected
from redis_ha.provision.records.files import Record, Records
from redis_ha.provision.records.keys import Tables, rule, tables_of
from redis_ha.text import printable


@dataclass(frozen=True)
class ForeignChange:
    """A difference between the inventory and what another operator has applied.

    Args:
        table: the name of a table, or `nodes`.
    """

    author: str
    table: str
    text: str
    needs_confirmation: bool

    @property
    def operator(self) -> str:
        return self.author or "another operator"

    @property
    def part(self) -> str:
        return "the nodes" if self.table == NODES else f"the table [{self.table}]"


def require_agreement(environment: Environment, log: Log, confirm: Confirm = never_confirm) -> None:
    """Show how the inventory changes other operators' work, and ask if that is harmful.

    Raises:
        ConfirmationNeeded: a harmful change was not confirmed; nothing was changed.
    """
    if not isinstance(environment.provider, ExistingMachines):
        return
    recorded = records.read(environment)
    if lines := [*dict.fromkeys(_lost_template_lines(environment, recorded))]:
        impact = "the templates of this checkout lack lines that another operator has applied"
        if not confirm("\n  ".join([impact, *lines])):
            fix = f"update your checkout, or remove them with `{CMD} provision --yes`"
            raise ConfirmationNeeded(f"{impact}; nothing was changed", fix=fix, details=lines)
    changes = _changes_of_others(environment, recorded)
    if not changes:
        return
    impact, lines = _impact(changes)
    if not any(change.needs_confirmation for change in changes):
        log("\n  ".join([impact, *lines]))
    elif not confirm("\n  ".join([impact, *lines])):
        task = "up" if any(change.table == NODES for change in changes) else "provision"
        raise ConfirmationNeeded(
            f"{impact}; nothing was changed",
            fix=f"update your inventory, or apply it with `{CMD} {task} --yes`",
            details=lines,
        )


def _lost_template_lines(environment: Environment, recorded: Records) -> Iterator[str]:
    """Describe the lines of other operators' templates that this checkout would remove."""
    operator = records.operator(environment)
    guess_author = cache(partial(_other_operator, environment, recorded))
    for node in environment.server_nodes:
        foreign = {
            subject
            for subject, (key, _) in records.template_lines(recorded, node).items()
            if recorded.authors.get(subject) != operator and key != buffers.LIMIT  # it is computed
        }
        for subject, line in _lost_lines(environment, node) if foreign else ():
            if subject in foreign and (author := recorded.authors.get(subject) or guess_author()):
                yield printable(f"{line} ({author})")


def _lost_lines(environment: Environment, node: Node) -> Iterator[tuple[str, str]]:
    """Yield the name and the description of each added line that a node would lose."""
    servers = [roles.registry()[name] for name in TEMPLATES]
    for file in read_files(environment, node, environment.topology.first_master.name, servers):
        role = file.target.role.name
        for subject, (key, line) in added_lines(role, file.current or "").items():
            if not checksums({key: line}) <= checksums(parse_config(file.text)):
                value = "…" if key[0] == USER else show_value(key, line)  # rules hold passwords
                yield subject, f"{TEMPLATES[role]}: `{' '.join(key)} {value}`"


def _other_operator(environment: Environment, recorded: Records) -> str:
    """Return who else may have applied a line. Releases up to 0.9.0 do not record its author."""
    entries, _ = audit.read(environment.redis_nodes)
    names = {entry.operator for entry in entries if any(entry.changes.values())}
    own = {audit.operator(), records.operator(environment), ""}
    others = names - own or {recorded.applied.operator} - own
    return f"perhaps {' or '.join(sorted(others))}" if others else ""


def _changes_of_others(environment: Environment, recorded: Records) -> list[ForeignChange]:
    operator, wanted = records.operator(environment), tables_of(environment.topology)
    if recorded.pending and _is_resuming(environment, recorded.pending[-1], wanted):
        return []
    changes = [
        _change(environment.topology, record, difference, author)
        for record in (recorded.applied, *recorded.pending)
        for difference in _differences(environment, record, wanted)
        for author in recorded.authors_of(record, difference)
        if author != operator
    ]
    return list({(change.table, change.text): change for change in changes}.values())


def _is_resuming(environment: Environment, record: Record, wanted: Tables) -> bool:
    """Return True if this operator already began to apply this inventory, and so agreed to it."""
    return (
        record.operator == records.operator(environment)
        and protected(record.inventory).keys() == protected(wanted).keys()
        and not any(_differences(environment, record, wanted))
    )


def _differences(environment: Environment, record: Record, wanted: Tables) -> Iterator[Difference]:
    """Yield the differences from a record. An assumed key keeps the recorded value."""
    assumed = {
        *environment.assumed_keys,
        "sentinel.handover" if environment.assumes_handover else "",
    }
    for difference in differences(record.inventory, wanted):
        if difference.subject not in assumed:
            yield difference


def _change(
    topology: Inventory, record: Record, difference: Difference, author: str
) -> ForeignChange:
    name, text = difference.table, difference.text
    key = rule(name, difference.key)
    if key.asks and key.asks(_with_table(topology, name, record), topology):
        return ForeignChange(
            author, name, f"{text}, which {key.effect}" if key.effect else text, True
        )
    return ForeignChange(author, name, text, bool(difference.removed))


def _with_table(topology: Inventory, name: str, record: Record) -> Inventory:
    """Return the inventory with one table of a record, as far as this release can read its keys."""
    kind, table = tables()[name].kind, record.inventory[name]
    known = {key: table[key] for key in table if read_table({key: table[key]}, kind, ()).value}
    return topology.with_tables(read_table(known, kind, ()).value or kind())


def _impact(changes: list[ForeignChange]) -> tuple[str, list[str]]:
    """Return a summary and, for several changes, one line each with the harmful ones first."""
    authors = dict.fromkeys(change.operator for change in changes)
    if len(changes) == 1:
        (change,) = changes
        return printable(
            f"the inventory changes {change.part} of {change.operator}: {change.text}"
        ), []
    lines = []
    for change in sorted(changes, key=lambda change: not change.needs_confirmation):
        table = "" if change.table == NODES else f"[{change.table}] "
        author = f" ({change.operator})" if len(authors) > 1 else ""
        lines.append(printable(f"{table}{change.text}{author}"))
    return printable(f"the inventory changes the work of {' and '.join(authors)}"), lines
