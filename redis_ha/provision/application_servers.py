"""Handle unreachable application servers: existing machines without a Redis or a Sentinel.

Work on the set continues without them. Their programs keep their configuration and may still serve
clients, so the servers must remain reachable with the same addresses, logins and CA.
"""

import json
from collections import defaultdict
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress

from pydantic import TypeAdapter, ValidationError

from redis_ha import migrations, roles
from redis_ha.concurrency import for_each
from redis_ha.errors import CheckFailed, NotApplicable, UnreadableRecord
from redis_ha.inventory import Inventory
from redis_ha.inventory import applied as applied_inventory
from redis_ha.nodes import Node, identity, read_from_all, write_file
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.environment import Environment
from redis_ha.providers import ExistingMachines
from redis_ha.provision import inventory_changes, records
from redis_ha.provision.access import users as acl_users
from redis_ha.roles import users
from redis_ha.roles.layout import DEFAULT_LAYOUT
from redis_ha.roles.role import Role

BEHIND = f"{DEFAULT_LAYOUT.state}/application-servers.json"
"""A file on the server nodes: the inventory of each application server that missed a change."""
_BEHIND = TypeAdapter(dict[str, str])


def _unreachable(environment: Environment) -> list[Node]:
    if not isinstance(environment.provider, ExistingMachines):
        return []
    return [node for node in environment.dead.values() if not node.servers]


def with_password_of(environment: Environment, user: str) -> list[str]:
    """Return the unreachable application servers that may log in as this user."""
    return [
        node.name
        for node in _unreachable(environment)
        if not environment.accounts.has_users
        or any(role.may_log_in_as(user) for role in roles.of(node.spec))
    ]


def require_none_skipped(environment: Environment, selected: Collection[Role]) -> None:
    """Fail if the command skipped application servers that have one of these roles.

    Raises:
        CheckFailed: some were skipped.
    """
    nodes = _unreachable(environment)
    if names := [node.name for node in nodes if any(role.is_on(node.spec) for role in selected)]:
        raise CheckFailed(
            f"skipped {', '.join(names)}", fix="repeat the command when the login works again"
        )


def require_no_lockout(environment: Environment, change: str = "") -> None:
    """Refuse a change after which an unreachable application server could not use the set.

    Args:
        change: describes a change that is known to do so; by default the inventory is examined.

    Raises:
        NotApplicable: the change would lock out an application server that is already installed.
    """
    nodes = _unreachable(environment)
    if not nodes or not (applied := inventory_changes.last_applied(environment)):
        return
    installed, behind = {*map(records.place, applied.nodes)}, _read_behind(environment)
    lockouts: dict[str, list[str]] = defaultdict(list)
    for node in nodes:
        if (place := records.place(node.spec)) in installed:
            known = _known_inventory(node, applied, behind.get(place))
            if reason := change or next(_lockouts(environment, known), ""):
                lockouts[reason].append(node.name)
    for reason, names in lockouts.items():
        raise lockout(reason, names)


def _known_inventory(node: Node, applied: Inventory, text: str | None) -> Inventory:
    """Return the inventory that an application server has, given its entry in `BEHIND`."""
    try:
        return applied if text is None else applied_inventory.parse(applied, text)
    except migrations.UNREADABLE as error:
        raise UnreadableRecord(
            f"the record of what {node.name} has installed {migrations.cause(error)}",
            fix="repeat the command when that machine is back; if it is gone for good, remove it "
            "from the inventory",
        ) from None


def record_behind(environment: Environment) -> None:
    """Before the servers change, record which inventory the application servers still have."""
    nodes = _application_servers(environment.whole)
    if not nodes or not (applied := inventory_changes.last_applied(environment)):
        return
    if (text := applied_inventory.as_text(applied)) != applied_inventory.as_text(
        environment.topology
    ):
        installed = {*map(records.place, applied.nodes)} & {*nodes}
        _write_behind(environment, dict.fromkeys(installed, text) | _read_behind(environment))


def left_running(environment: Environment) -> Iterator[str]:
    """Yield advice for each application server that has left the inventory.

    Its services are not stopped, because its applications may still be using them.
    """
    is_existing = isinstance(environment.provider, ExistingMachines)
    if not is_existing or not (applied := inventory_changes.last_applied(environment)):
        return
    places = {*map(records.place, environment.topology.nodes)}
    for spec in applied.nodes:
        units = " ".join(process.unit for process in applied.processes(spec))
        if units and spec not in applied.server_nodes and records.place(spec) not in places:
            yield (
                f"{spec.name} has left the inventory, but its services keep running: stop them "
                f"there with `sudo systemctl disable --now {units}`"
            )


def record_current(environment: Environment, provisioned: Collection[Role]) -> None:
    """Clear the record of application servers on which all roles are now up to date."""
    nodes = _application_servers(environment.whole)
    if not nodes or not (behind := _read_behind(environment)):
        return
    remaining = {
        place: behind[place]
        for place, node in nodes.items()
        if place in behind
        if node.name in environment.dead or not {*roles.of(node.spec)} <= {*provisioned}
    }
    if remaining != behind:
        _write_behind(environment, remaining)


def _application_servers(environment: Environment) -> dict[str, Node]:
    """Return the application servers, keyed by `records.place`."""
    if not isinstance(environment.provider, ExistingMachines):
        return {}
    return {
        records.place(node.spec): node for node in environment.nodes.values() if not node.servers
    }


def _read_behind(environment: Environment) -> dict[str, str]:
    """Return the entries of `BEHIND`. If no copy of it is readable, no server's inventory is."""
    texts = [*filter(None, read_from_all(environment.server_nodes, BEHIND).values())]
    copies = []
    for text in texts:
        with suppress(ValidationError):
            copies.append(_BEHIND.validate_json(text))
    if texts and not copies:
        return dict.fromkeys(_application_servers(environment.whole), "")
    return {place: text for copy in copies for place, text in copy.items()}


def _write_behind(environment: Environment, behind: Mapping[str, str]) -> None:
    text = f"{json.dumps(behind, indent=2, sort_keys=True)}\n"
    for_each(environment.server_nodes, lambda node: write_file(node, BEHIND, text))


def lockout(change: str, names: Sequence[str]) -> NotApplicable:
    """Return the error for a change that would lock application servers out."""
    return NotApplicable(
        f"{change} would lock out {', '.join(names)}, which cannot get the new configuration now",
        fix="postpone this change until the machine is back; if it is gone for good, remove it "
        "from the inventory",
    )


def _lockouts(environment: Environment, applied: Inventory) -> Iterator[str]:
    """Yield the changes that a proxy with this inventory could not follow.

    This excludes a change of TLS or users that has already begun, because `up` has to finish it.
    """
    wanted, tls = environment.topology, environment.tls
    kept_sentinels = _sentinels(applied) & _sentinels(wanted)
    changes = {
        "`access.tls`": not tls.is_changing and environment.next_tls is not tls.phase,
        "`access.users`": acl_users.next_phase(environment) is not environment.phase,
        "`redis.port`": wanted.redis.port != applied.redis.port,
        "`sentinel.master_name`": wanted.sentinel.master_name != applied.sentinel.master_name,
        "half of the Sentinels or more": 2 * len(kept_sentinels) <= len(_sentinels(applied)),
    }
    yield from (f"changing {name}" for name, is_changed in changes.items() if is_changed)
    known = {*map(records.place, applied.redis_nodes)}
    for spec in wanted.redis_nodes:
        if spec.priority and records.place(spec) not in known:
            yield f"a failover to the new node {spec.name}"
    yield from (f"the new password of `{user}`" for user in _users_with_new_password(environment))


def _sentinels(topology: Inventory) -> set[tuple[str, int]]:
    return {(records.place(spec), port) for spec in topology.nodes for port in spec.sentinels}


def _users_with_new_password(environment: Environment) -> Iterator[str]:
    """Yield the users whose password the servers do not accept, as after a variable was changed."""
    candidates = dict.fromkeys(
        user for role in roles.registry().values() for user in role.users or ()
    )
    logins = [user for user in candidates if with_password_of(environment, user)]
    if not logins or environment.phase is not Phase.USERS:
        return
    configs = (
        config
        for node in environment.redis_nodes
        for config in identity.read(node).configs.values()
    )
    lines = identity.USER_LINE.findall("\n".join(configs))
    for user in logins:
        rules = {rule for name, text in lines if name == user for rule in text.split()}
        if rules and rules.isdisjoint(environment.accounts.rule(users.secret(user)).split()):
            yield user
