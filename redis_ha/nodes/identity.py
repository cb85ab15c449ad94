"""The identity of an environment: the name of its shared state, in its folder and on its nodes.

The shared state is what operators cannot read from the nodes, or must not roll back: the passwords,
the CA, and the phases of users and TLS. Each new state gets a name, which is written to the nodes
before the change itself. The folder keeps all earlier names, so an outdated copy of the folder is
recognized because it does not contain the name on the nodes.
"""

from __future__ import annotations

import json
import os
import re
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path
from secrets import token_hex
from typing import Protocol

from redis_ha import secrets, state
from redis_ha.concurrency import for_any, for_each
from redis_ha.errors import RedisHaError
from redis_ha.input_files import PEM
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node, accounts, tls, write_file
from redis_ha.nodes.accounts import Phase, hashed
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Provider
from redis_ha.roles import guard, users
from redis_ha.roles.layout import DEFAULT_LAYOUT
from redis_ha.text import printable

FILE = "identity"
"""The file in the folder of an environment with its names, the current one last."""
ON_NODE = f"{DEFAULT_LAYOUT.state}/identity"
INVENTORY = f"{DEFAULT_LAYOUT.state}/inventory.json"
"""The record of the applied inventory on a node."""
SHARED = (
    secrets.FILE,
    accounts.FILE,
    tls.FILE,
    *(f"{tls.CERTIFICATES}/{name}" for name in (tls.TRUSTED, tls.AUTHORITY, tls.NEXT)),
)
"""The files of the shared state in the folder of an environment."""
SIGNS = ("# Managed by redis-ha", "\nrequirepass ")
"""A file with both shows that a node without an identity belongs to an environment."""
USER_LINE = re.compile(r"^user (\S+) (.*)", re.MULTILINE)
PORT_LINE = re.compile(r"^(?:tls-)?port ([1-9]\d*)$", re.MULTILINE)
MONITOR_LINE = re.compile(r'^sentinel monitor "?([^\s"]+)', re.MULTILINE)


class Owner(Protocol):
    """The part of an environment that its identity depends on."""

    @property
    def topology(self) -> Inventory: ...
    @property
    def provider(self) -> Provider: ...
    @property
    def folder(self) -> Path: ...
    @property
    def nodes(self) -> Mapping[str, Node]: ...
    @property
    def server_nodes(self) -> Sequence[Node]: ...
    @property
    def secrets(self) -> secrets.Secrets: ...
    @property
    def phase(self) -> Phase: ...
    @property
    def tls(self) -> tls.Tls: ...


@dataclass(frozen=True)
class Name:
    """The parts of an identity. An identity from an earlier release has only the first.

    Args:
        origin: random, and the same for all states of an environment.
        number: counts the states.
        digest: the digest of the shared state.
    """

    origin: str
    number: int = 0
    digest: str = ""

    @classmethod
    def parse(cls, text: str) -> Name:
        """Return the parts of an identity."""
        match = re.fullmatch(r"(\w+)-(\d+)-(\w+)", text)
        return cls(match[1], int(match[2]), match[3]) if match else cls(text)

    def __str__(self) -> str:
        return f"{self.origin}-{self.number}-{self.digest}"


@dataclass(frozen=True)
class Ownership:
    """The files on a node that show which environment it belongs to.

    Args:
        identity: empty on a new node, and on one of an earlier release.
        configs: the configuration of its servers and of its guard, by process.
        trusted: the CAs that it trusts, as PEM.
        inventory: the text of `INVENTORY`.
    """

    identity: str
    configs: Mapping[str, str]
    trusted: str = ""
    inventory: str = ""

    @property
    def ports(self) -> dict[str, int]:
        """Return the ports of the servers that redis-ha has configured, by process."""
        return {
            process: int(port)
            for process, text in self.configs.items()
            if SIGNS[0] in text and process != guard.NAME
            for port in PORT_LINE.findall(text)
        }

    @property
    def has_servers(self) -> bool:
        """Return True if redis-ha has configured a server on it."""
        return any(all(sign in text for sign in SIGNS) for text in self.configs.values())

    @property
    def is_free(self) -> bool:
        """Return True if it belongs to no environment."""
        return not self.identity and not self.has_servers


def read(node: Node) -> Ownership:
    """Read the identity and the configuration of a node."""
    processes = (*node.servers, *node.processes.of(guard.NAME))
    paths = {process.name: node.path(process.config) for process in processes}
    others = [*map(node.path, (ON_NODE, tls.NODE_CA, INVENTORY))]
    texts = node.read(*others, *paths.values())
    identity, trusted, inventory = (texts[path] or "" for path in others)
    configs = {name: texts[path] or "" for name, path in paths.items()}
    return Ownership(identity.strip(), configs, trusted, inventory)


def require_own(
    environment: Owner, *, is_reading: bool = False, of_all: bool = False
) -> dict[str, str]:
    """Check that the server nodes that answer belong to this state folder; return their identities.

    Args:
        is_reading: an older copy of the folder is sufficient, if it can still log in.
        of_all: each server node must answer.

    Raises:
        RedisHaError: they belong to another folder, or this one has lost its passwords.
    """
    servers = environment.server_nodes
    nodes = for_each(servers, read) if of_all else _read_all(environment, servers)
    if refused := {
        name: node
        for name, node in nodes.items()
        if not _accepts(environment, node, is_reading=is_reading)
    }:
        raise _refusal(environment, refused)
    return {name: node.identity for name, node in nodes.items()}


def _read_all(environment: Owner, nodes: Iterable[Node]) -> dict[str, Ownership]:
    provider = environment.provider
    silent = provider.problems if isinstance(provider, ExistingMachines) else ()
    return for_any([node for node in nodes if node.name not in silent], read)


def require_no_other_set(environment: Owner) -> None:
    """Check that the existing machines without a server belong to no other set.

    Raises:
        RedisHaError: one does; this inventory would replace its firewall.
    """
    if not isinstance(environment.provider, ExistingMachines):
        return
    own = {"", *origins(environment.folder)}
    nodes = _read_all(
        environment, (node for node in environment.nodes.values() if not node.servers)
    )
    if names := [name for name in nodes if Name.parse(nodes[name].identity).origin not in own]:
        raise second_set(environment.topology, names)


def require_same_set(environment: Owner, nodes: Mapping[str, Ownership]) -> None:
    """Check that the servers of some nodes have the names and the ports of the inventory.

    Raises:
        RedisHaError: they do not.
    """
    found = {
        name: [*_differences(environment, environment.nodes[name], node)]
        for name, node in nodes.items()
    }
    if names := [name for name in found if found[name]]:
        advice = "; if it is the same set, give the inventory these values"
        raise second_set(environment.topology, names, f" ({', '.join(found[names[0]])})", advice)


def _differences(environment: Owner, node: Node, found: Ownership) -> Iterator[str]:
    """Yield the names and the ports of a node that the inventory does not have."""
    topology = environment.topology
    with suppress(ValueError, KeyError, TypeError):  # the record is missing or damaged
        record = json.loads(found.inventory)
        if record["name"] != topology.name:
            yield f"inventory `{printable(record['name'])}`"
        for spec in record["nodes"]:
            if spec["address"] == node.address and spec["name"] != node.name:
                yield f"node `{printable(spec['name'])}`"
    masters = MONITOR_LINE.findall("\n".join(found.configs[name] for name in found.ports))
    if masters and topology.sentinel.master_name not in masters:
        yield f"master name `{printable(masters[0])}`"
    for process in node.servers:
        if (port := found.ports.get(process.name, process.port)) != process.port:
            yield f"port {port}"


def second_set(
    topology: Inventory, names: Sequence[str], details: str = "", advice: str = ""
) -> RedisHaError:
    """Return the error for nodes on which another set has the inventory's instance."""
    return RedisHaError(
        f"another set is installed on {', '.join(names)}{details}, and a machine can host only one "
        f"set {_with_instance(topology.instance)}; nothing was changed",
        fix=f"give a new set its own `instance` and ports (docs/several-sets.md){advice}",
    )


def changed_instance(topology: Inventory, installed: str) -> RedisHaError:
    """Return the error for an inventory whose set is installed under another instance."""
    return RedisHaError(
        f"`{topology.name}` was installed {_with_instance(installed)}, and that key cannot change; "
        "nothing was changed",
        fix=f"revert it in {topology.path}; a second set needs an inventory with another name",
    )


def _with_instance(instance: str) -> str:
    return f'with `instance = "{instance}"`' if instance else "without `instance`"


def bind_instance(topology: Inventory, folder: Path) -> None:
    """Record the instance in a state folder, or compare it once the folder has passwords.

    Raises:
        RedisHaError: it has changed, so a command would act on the files of another set.
    """
    file = folder / state.INSTANCE
    recorded = file.read_text(encoding="utf-8").strip() if file.exists() else ""
    if recorded == topology.instance:
        return
    if (folder / secrets.FILE).exists():
        raise changed_instance(topology, recorded)
    if os.access(folder, os.W_OK):  # not in a read-only workspace
        state.write_private(file, topology.instance)


def _accepts(environment: Owner, node: Ownership, *, is_reading: bool) -> bool:
    """Return True if a state folder may read or change the servers of a node."""
    known, digest = known_names(environment.folder), Name.parse(node.identity).digest
    if node.is_free or node.identity in known or digest == _digest(environment.folder):
        return True
    if not _fits(environment, node):
        return False
    if not node.identity:
        return True
    if is_reading:
        return _can_log_in(environment, node)
    return not known and not digest and _is_current(environment, node)  # both of earlier releases


def known_names(folder: Path) -> list[str]:
    """Return the identities of a folder. Without the passwords they do not count."""
    is_complete = (folder / FILE).exists() and (folder / secrets.FILE).exists()
    return (folder / FILE).read_text(encoding="utf-8").split() if is_complete else []


def origins(folder: Path) -> list[str]:
    """Return the origin of each identity of a folder."""
    return [Name.parse(name).origin for name in known_names(folder)]


def _digest(folder: Path) -> str:
    """Return the digest of the shared state."""
    paths = (folder / name for name in SHARED)
    contents = (path.read_bytes() if path.exists() else b"" for path in paths)
    return sha256(b"\0".join(contents)).hexdigest()[:32]


def _fits(environment: Owner, node: Ownership) -> bool:
    """Return True if the folder matches a node in passwords, ACL users and TLS."""
    text = "\n".join(node.configs.values())
    if f"\nuser {users.PEER} " in text and environment.phase is Phase.ONE_PASSWORD:
        return False
    if _has_tls(environment, node) and not environment.tls.trusted:
        return False
    is_open = not environment.secrets.redis  # an adopted Redis may have no password
    return is_open or environment.secrets.appear_in(text)


def _has_tls(environment: Owner, node: Ownership) -> bool:
    certificate = environment.topology.layout.path(tls.NODE_CERTIFICATE)
    return any(certificate in text for text in node.configs.values())


def _can_log_in(environment: Owner, node: Ownership) -> bool:
    """Return True if a node trusts a CA of the folder, and accepts the passwords of this tool."""
    has_tls = _has_tls(environment, node)
    trusted = environment.tls.trusted
    if trusted and not (has_tls and any(ca[0] in trusted for ca in PEM.finditer(node.trusted))):
        return False
    return all(
        _has_password(environment, text, process.partition("-")[0])
        for process, text in node.configs.items()
        if SIGNS[0] in text and process != guard.NAME
    )


def _has_password(environment: Owner, config: str, role: str) -> bool:
    """Return True if a server accepts the folder's passwords for `default` and for `operator`."""
    rules, passwords = dict(USER_LINE.findall(config)), environment.secrets
    if users.DEFAULT not in rules:
        return passwords[role] in config
    names = {users.DEFAULT: role, users.OPERATOR: users.secret(users.OPERATOR)}
    return all(
        hashed(passwords[name]) in rules[user]
        for user, name in names.items()
        if secrets.HASHES.search(rules.get(user, ""))
    )


def _is_current(environment: Owner, node: Ownership) -> bool:
    """Return True if the folder has every password of its users on a node, also in a rotation.

    A password from a variable may differ: that is the way to change it.
    """
    passwords = environment.secrets
    stored = {**passwords.unsaved, **secrets.read_passwords(environment.folder / secrets.FILE)}
    hashes = {*map(hashed, stored.values()), *secrets.HASHES.findall(" ".join(stored.values()))}
    text = "\n".join(config for config in node.configs.values() if SIGNS[0] in config)
    for user, rules in USER_LINE.findall(text):
        names = ("redis", "sentinel") if user == users.DEFAULT else (users.secret(user),)
        is_used = user == users.DEFAULT or environment.phase is not Phase.ONE_PASSWORD
        is_stored = all(name in passwords and passwords[name] == stored.get(name) for name in names)
        if is_used and is_stored and not hashes.issuperset(secrets.HASHES.findall(rules)):
            return False
    return True


def is_newer(identity: str, known: Sequence[str]) -> bool:
    """Return True if an identity belongs to this environment, and is newer than all known ones."""
    is_related = Name.parse(identity).origin in {Name.parse(name).origin for name in known}
    return is_related and identity not in known and not is_older(identity, known)


def is_older(identity: str, known: Sequence[str]) -> bool:
    """Return True if an identity is older than the last known one."""
    name, last = Name.parse(identity), Name.parse(known[-1])
    return identity in known[:-1] or (name.origin == last.origin and name.number < last.number)


def _refusal(environment: Owner, nodes: Mapping[str, Ownership]) -> RedisHaError:
    folder, names = environment.folder, ", ".join(nodes)
    if all(is_newer(node.identity, known_names(folder)) for node in nodes.values()):
        return RedisHaError(
            f"{folder} is out of date: another state folder has changed the passwords, the users, "
            f"TLS or the CA of {names}; nothing was changed",
            fix=f"ask its operator to run `{CMD} secrets.export`, then import that file with "
            f"`{CMD} secrets.import`",
        )
    require_same_set(environment, nodes)
    if (folder / secrets.FILE).exists():
        cause = f"{folder} belongs to other servers, is an older copy, or is incomplete"
    else:
        cause = f"{folder} has no passwords"
    return RedisHaError(
        f"the servers of {names} belong to another state folder: {cause}; nothing was changed",
        fix=f"check the addresses in the inventory; then restore that folder (`{CMD} "
        f"secrets.import`), or rebuild it from the servers with `{CMD} secrets.recover`",
    )


def join(environment: Owner) -> None:
    """Check the folder before its shared state changes, and record the nodes' identities.

    It may have the current state under another name, or under none.

    Raises:
        RedisHaError: as for `require_own`.
    """
    known = known_names(environment.folder)
    if new := sorted({*require_own(environment).values()} - {"", *known}):
        remember(environment.folder, [*known, *new])


def publish(environment: Owner) -> None:
    """Write the name of the folder's shared state to the nodes, before the change itself.

    Raises:
        RedisHaError: as for `require_own`.
    """
    folder, found, digest = (
        environment.folder,
        require_own(environment),
        _digest(environment.folder),
    )
    earlier = [*known_names(folder), *filter(None, found.values())]
    names = [*map(Name.parse, reversed(earlier))] or [Name(token_hex(16))]
    name = max(names, key=lambda name: name.number)
    if name.digest != digest:
        name = Name(name.origin, name.number + 1, digest)
    remember(folder, [*(identity for identity in earlier if identity != str(name)), str(name)])
    behind = [environment.nodes[node] for node in found if found[node] != str(name)]
    for_each(behind, lambda node: write_file(node, ON_NODE, f"{name}\n"))


def remember(folder: Path, identities: Iterable[str]) -> None:
    """Save the identities that a folder accepts on the nodes."""
    state.write_private(
        folder / FILE, "".join(f"{identity}\n" for identity in dict.fromkeys(identities))
    )
