"""The values of `redis.maxmemory_policy` and `access.restore` when the inventory omits them.

An existing set keeps what it has, and a new one gets today's defaults. Commands that change nodes
ask them. Other commands use the state folder, and so does a set whose machines were rebuilt.
"""

from collections.abc import Collection, Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from statistics import mode
from typing import Any

from pydantic import TypeAdapter

from redis_ha import migrations, secrets, state
from redis_ha.concurrency import run_each
from redis_ha.inventory import Inventory
from redis_ha.inventory.access import Access
from redis_ha.inventory.files import Merged, inheritance_chain
from redis_ha.inventory.site import Site
from redis_ha.nodes import Node, identity
from redis_ha.roles import TYPO3, redis, users

FILE = "defaults.json"
"""In the state folder: the values with which the servers were last provisioned."""
POLICY, RESTORE = "redis.maxmemory_policy", "access.restore"
Values = dict[str, Any]
FORMER: Values = {POLICY: "volatile-ttl", RESTORE: True}
"""The defaults up to 0.11.0."""


def omitted(topology: Inventory) -> frozenset[str]:
    """Return which of these keys the files of an inventory omit."""
    merged = Merged(inheritance_chain(str(topology.path)))
    return frozenset(key for key in FORMER if not merged.has(key))


def assume(topology: Inventory, folder: Path, keys: Collection[str]) -> Inventory:
    """Return an inventory with the likely values of some keys, without a connection to a node."""
    logins = topology.table(Site).logins
    has_typo3 = topology.nodes_with(TYPO3) or any(login.kind == TYPO3 for login in logins)
    new = {POLICY: "volatile-ttl" if has_typo3 else "noeviction", RESTORE: False}
    return with_values(topology, new | of_folder(topology, folder), keys)


def with_values(topology: Inventory, values: Values, keys: Collection[str]) -> Inventory:
    """Return an inventory with the values of some keys."""
    values = of_inventory(topology) | {key: values[key] for key in keys if key in values}
    return topology.with_tables(
        replace(topology.redis, maxmemory_policy=values[POLICY]),
        replace(topology.table(Access), restore=values[RESTORE]),
    )


def of_inventory(topology: Inventory) -> Values:
    """Return the values in an inventory."""
    return {POLICY: topology.redis.maxmemory_policy, RESTORE: topology.table(Access).restore}


def remember(topology: Inventory, folder: Path) -> None:
    """Save the values before the passwords, which would otherwise look like an older set's."""
    text = TypeAdapter(Values).dump_json(of_inventory(topology)).decode()
    state.write_private(folder / FILE, f"{text}\n")


def of_folder(topology: Inventory, folder: Path) -> Values:
    """Return the values that a state folder knows; none for a new set.

    `status` has to work with damaged files, and a change takes the values from the nodes.
    """
    values = {**FORMER} if (folder / secrets.FILE).exists() else {}
    with suppress(OSError, *migrations.UNREADABLE):
        saved = TypeAdapter(Values).validate_json((folder / FILE).read_bytes())
        values = of_inventory(with_values(topology, saved, FORMER))
    with suppress(OSError, *migrations.UNREADABLE):
        applied = migrations.INVENTORY.parse((folder / state.APPLIED).read_bytes())
        values[POLICY] = applied[redis.NAME]["maxmemory_policy"]
    return values


def of_nodes(redis_nodes: Iterable[Node]) -> Values:
    """Return the values that most nodes have; none for new nodes."""
    results = run_each(redis_nodes, identity.read).values()
    found = [dict(_of_node(one)) for one in results if isinstance(one, identity.Ownership)]
    return {
        key: mode(values) for key in FORMER if (values := [one[key] for one in found if key in one])
    }


def _of_node(node: identity.Ownership) -> Iterator[tuple[str, Any]]:
    with suppress(*migrations.UNREADABLE):  # the checks before a change report a damaged record
        yield POLICY, migrations.RECORD.parse(node.inventory)[redis.NAME]["maxmemory_policy"]
    for words in map(str.split, node.configs.get(redis.NAME, "").splitlines()):
        if words[:2] == ["user", users.APP]:  # Redis 7.0 rewrites the rules in its own words
            yield RESTORE, "+restore" in words or not {"-restore", "-@dangerous"} & {*words}
