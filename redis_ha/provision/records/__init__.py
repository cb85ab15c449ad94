"""The records on the nodes: the whole applied inventory, and the changes begun since.

Each record includes its operator, because existing machines may have several. A command calls
`begin` before its first change, and `finish` after its last. Only `_write` changes the files.
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path

from redis_ha import migrations, state
from redis_ha.cluster.reading.config_file import Key, Values
from redis_ha.concurrency import for_any, for_each
from redis_ha.errors import RedisHaError, UnreadableRecord
from redis_ha.inventory import Inventory, NodeSpec
from redis_ha.inventory.applied import CHECK_FIRST, as_text
from redis_ha.inventory.applied import read as read_applied
from redis_ha.inventory.files import NODES
from redis_ha.nodes import Node, audit, write_file
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.identity import INVENTORY
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines
from redis_ha.provision import edited_templates
from redis_ha.provision.files import NodeFile
from redis_ha.provision.records import unrecorded
from redis_ha.provision.records.diff import differences, protected
from redis_ha.provision.records.files import ACCESS, ACCESS_FILE, Record, Records, parse, render
from redis_ha.provision.records.files import place as place
from redis_ha.provision.records.keys import Tables, tables_of
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.sentinel import NAME as SENTINEL
from redis_ha.text import printable

TLS_KEYS = ("tls", "certificates")
CHANGING = (Phase.ADDING, Phase.REMOVING)


def operator(environment: Environment) -> str:
    """Return the name of this operator and of the state folder, as `USER@HOST:FOLDER`."""
    return printable(f"{audit.operator()}:{environment.folder}")


def servers(topology: Inventory) -> dict[str, NodeSpec]:
    """Return the node of each Redis and each Sentinel, by process and machine."""
    return {
        f"{process} {place(spec)}": spec
        for spec in topology.nodes
        for process in topology.processes(spec).of(REDIS, SENTINEL).names
    }


def applied_here(environment: Environment) -> Inventory | None:
    """Return the inventory last applied from this state folder, None if none was.

    Raises:
        UnreadableRecord: its file is damaged, or of a newer release.
    """
    return read_applied(environment.topology, environment.folder)


def _is_shared(environment: Environment) -> bool:
    return isinstance(environment.provider, ExistingMachines)


def read(environment: Environment) -> Records:
    """Return the newest records on the nodes that respond.

    A machine that returns to the inventory has outdated records. A record without an operator has
    no number either, so it wins if most nodes have it.

    Raises:
        UnreadableRecord: most of these records are damaged, or one is of a newer release.
    """
    texts = for_any(
        environment.server_nodes, partial(_read_files, is_shared=_is_shared(environment))
    )
    found = _parse_all(environment, texts)

    def rank(records: Records) -> tuple[bool, int, int, bool]:
        version = records.number, records.applied.without_access
        copies = sum((other.number, other.applied.without_access) == version for other in found)
        is_earlier = migrations.OPERATOR in records.unrecorded
        is_own = records.applied.operator == operator(environment)
        return is_earlier and 2 * copies > len(found), records.number, copies, is_own

    newest = max(found, key=rank, default=Records())
    number = max((records.number for records in found), default=0)
    newest = replace(newest, number=number, texts=texts)
    return unrecorded.with_history(environment, newest) if _is_shared(environment) else newest


def _read_files(node: Node, *, is_shared: bool) -> dict[str, str | None]:
    if not node.is_machine and not Path(node.path("/")).exists():
        raise RedisHaError("its folder does not exist yet", node=node.name)
    paths = [INVENTORY, ACCESS_FILE, *(server.config for server in node.servers if is_shared)]
    try:
        texts = node.read(*map(node.path, paths))
    except OSError as error:  # local nodes are read directly
        raise RedisHaError(f"{error.filename}: {error.strerror}", node=node.name) from None
    return {path: texts[node.path(path)] for path in paths}


def _parse_all(
    environment: Environment, texts: Mapping[str, Mapping[str, str | None]]
) -> list[Records]:
    """Return the records of the Redis nodes. The next change replaces a few damaged ones."""
    found, causes = [], {}
    for name in (node.name for node in environment.redis_nodes if node.name in texts):
        try:
            records = parse(texts[name], environment.topology)
        except migrations.NewerFormat as error:
            raise _unreadable(environment, [*texts], migrations.cause(error)) from None
        except migrations.UNREADABLE as error:
            causes[name] = migrations.cause(error)
            continue
        if records != Records():
            text, own = texts[name][INVENTORY], operator(environment)
            found.append(unrecorded.with_operator(records, text, environment.folder, own))
    if len(causes) > len(found):
        raise _unreadable(environment, [*causes], causes.popitem()[1])
    return found


def _unreadable(environment: Environment, names: Sequence[str], cause: str) -> UnreadableRecord:
    paths = " and ".join(map(environment.topology.layout.path, (INVENTORY, ACCESS_FILE)))
    is_local = not environment.node(names[0]).is_machine
    where = f"below each one's folder in {environment.folder}" if is_local else "there"
    return UnreadableRecord(
        f"the record of the applied inventory on {', '.join(names)} {cause}",
        fix=f"{CHECK_FIRST}, then delete {paths} {where} and run `{CMD} up`",
    )


def begin(environment: Environment, leaving: Sequence[Node] = ()) -> None:
    """Record the inventory as pending, right before the first change that it causes.

    Args:
        leaving: machines that were removed from it. An outdated inventory may list only those.
    """
    records = read(environment)
    old, new = records.applied.inventory, _wanted_without_pending_tls(environment)
    if _is_shared(environment):
        is_new = _merged(old, new) != old
    else:  # with one operator, only the machines matter
        is_new = old.get(NODES) not in (None, new[NODES])
    if is_new:
        _add_pending(environment, records, new, leaving)


def template_lines(records: Records, node: Node) -> dict[str, tuple[Key, Values]]:
    """Return the lines that an existing machine has from edited templates."""
    texts, lines = records.texts.get(node.name, {}), {}
    for server in node.servers.of(REDIS, SENTINEL):
        lines.update(edited_templates.added_lines(server.role, texts.get(server.config) or ""))
    return lines


def begin_templates(environment: Environment, files: Iterable[NodeFile]) -> None:
    """Record this operator as the author of the lines that edited templates are about to add."""
    new = {subject for file in files for subject in _new_template_lines(file)}
    if new and _is_shared(environment):
        records = read(environment)
        old = {line for node in environment.server_nodes for line in template_lines(records, node)}
        authors = {**records.authors, **dict.fromkeys(new - old, operator(environment))}
        _write(environment, records, replace(records, authors=authors))


def _new_template_lines(file: NodeFile) -> set[str]:
    """Return the names of the lines that an edited template adds to a server's present file."""
    role = file.target.role.name
    if role not in (REDIS, SENTINEL):
        return set()
    wanted = edited_templates.added_lines(role, file.text)
    present = edited_templates.added_lines(role, file.current or "")
    return wanted.keys() - present.keys()


def begin_firewall(environment: Environment) -> None:
    """Record changed networks as pending: the firewall changes before the rest is checked."""
    if not _is_shared(environment):
        return
    records, networks = (
        read(environment),
        _wanted_without_pending_tls(environment)[ACCESS]["allow_from"],
    )
    if networks != records.applied.access.get("allow_from"):
        _add_pending(environment, records, {ACCESS: {"allow_from": networks}})


def finish(environment: Environment) -> None:
    """Record the inventory as applied. An unfinished change of users or TLS stays pending."""
    records, new, pending = read(environment), _wanted_without_pending_tls(environment), []
    if environment.tls.is_changing or environment.phase in CHANGING:
        record = Record(operator(environment), new)
        pending = [] if record.access.items() <= records.applied.access.items() else [record]
        new = record.without_access
    finished = replace(_applying(records, new, operator(environment)), pending=pending)
    _write(environment, records, finished, environment.server_nodes)
    state.write_private(environment.folder / state.APPLIED, as_text(environment.topology))


def finish_tables(environment: Environment, names: Collection[str]) -> None:
    """Record some tables as applied, after a run that has left the servers alone.

    Such a run can add an application server. So it also records the nodes, unless that would hide a
    pending change of the servers.
    """
    records, topology = read(environment), environment.topology
    if not (applied := records.applied.restored(topology)):
        return
    if servers(applied).keys() == servers(topology).keys():
        names = [*names, NODES]
    new = {
        name: table
        for name, table in _wanted_without_pending_tls(environment).items()
        if name in names
    }
    _write(environment, records, _applying(records, new, operator(environment)))


def _wanted_without_pending_tls(environment: Environment) -> Tables:
    """Return the inventory, omitting a change of TLS that has not begun and may be refused."""
    inventory = tables_of(environment.topology)
    if not _is_shared(environment):  # `ACCESS_FILE` only serves teams
        del inventory[ACCESS]
    elif environment.next_tls is not environment.tls.phase:
        for key in TLS_KEYS:
            del inventory[ACCESS][key]
    return inventory


def _merged(old: Tables, new: Tables) -> Tables:
    """Return the old inventory with the new tables. `access` is merged key by key."""
    access = {ACCESS: old.get(ACCESS, {}) | new[ACCESS]} if ACCESS in new else {}
    return old | new | access


def _applying(records: Records, new: Tables, name: str) -> Records:
    """Return the records after an operator has applied some tables."""
    old = records.applied
    inventory = _merged(old.inventory, new)
    has_changed = NODES not in old.inventory or any(differences(old.without_access, inventory))
    applied = Record(name if has_changed else old.operator, inventory)
    values = protected(applied.without_access)
    authors = dict.fromkeys(values, name) | {
        subject: author
        for subject, author in records.authors.items()
        if subject.startswith(edited_templates.SUBJECT)
    }
    for record in reversed((old, *records.pending)):  # credit the oldest record with the value
        known = records.authors if record is old else {}
        for subject, value in protected(record.inventory).items():
            if subject in values and values[subject] == value:
                authors[subject] = known.get(subject, record.operator)
    access_author = records.access_author if applied.access == old.access else name
    return replace(records, applied=applied, authors=authors, access_author=access_author)


def _add_pending(
    environment: Environment, records: Records, inventory: Tables, leaving: Sequence[Node] = ()
) -> None:
    record = Record(operator(environment), inventory)
    pending = [*(other for other in records.pending if other != record), record]
    _write(environment, records, replace(records, pending=pending), leaving=leaving)


def _write(
    environment: Environment,
    old: Records,
    new: Records,
    required: Sequence[Node] = (),
    leaving: Sequence[Node] = (),
) -> None:
    """Write the files that differ, on the nodes that responded and on the required ones."""
    number = old.number
    if new != old or not old.number:
        number += 1
    texts = render(environment.topology.name, replace(new, number=number))

    def write(node: Node) -> None:
        for path, text in texts.items():
            if old.texts.get(node.name, {}).get(path) != text or node in leaving:
                write_file(node, path, text)

    for_each([n for n in environment.server_nodes if n.name in old.texts or n in required], write)
    for_each(leaving, write)  # separately: they may share names with current nodes
