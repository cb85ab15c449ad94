"""The identity of an environment: a random name in its state folder and on its server nodes.

It changes with the passwords, the users and TLS, and the folder keeps the earlier names. So a copy
of the folder from before such a change does not know the name on the nodes.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from pathlib import Path
from secrets import token_hex
from typing import TYPE_CHECKING

from redis_ha import secrets, state
from redis_ha.concurrency import for_each, run_each
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.accounts import Phase, hashed
from redis_ha.nodes.tls import NODE_CERTIFICATE
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines
from redis_ha.roles import guard, users

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment

FILE = "identity"
"""The file in the folder of an environment with its names, the present one last."""
ON_NODE = "/var/lib/redis-ha/identity"
SIGNS = ("# Managed by redis-ha", "\nrequirepass ")
"""A file with both shows that a node without an identity belongs to an environment."""
USER_LINE = re.compile(r"^user (\S+) (.*)", re.MULTILINE)


@dataclass(frozen=True)
class Ownership:
    """What a node shows about its environment.

    Args:
        identity: empty on a new node, and on one of an earlier release.
        configs: the configuration of its servers and of its guard, by process.
    """

    identity: str
    configs: Mapping[str, str]

    @property
    def has_servers(self) -> bool:
        """Say whether redis-ha has configured a server on it."""
        return any(all(sign in text for sign in SIGNS) for text in self.configs.values())

    @property
    def is_free(self) -> bool:
        """Say whether it belongs to no environment."""
        return not self.identity and not self.has_servers


def read(node: Node) -> Ownership:
    """Read the identity and the configuration of a node."""
    processes = (*node.servers, *node.processes.of(guard.NAME))
    paths = {process.name: node.path(process.config) for process in processes}
    texts = node.read(node.path(ON_NODE), *paths.values())
    identity = (texts[node.path(ON_NODE)] or "").strip()
    return Ownership(identity, {name: texts[path] or "" for name, path in paths.items()})


def require_own(environment: Environment, *, is_reading: bool = False) -> dict[str, str]:
    """Check that the server nodes that answer belong to this state folder; return their identities.

    Args:
        is_reading: an older copy of the folder is good enough.

    Raises:
        RedisHaError: they belong to another folder, or this one has lost its passwords.
    """
    provider = environment.provider
    silent = provider.problems if isinstance(provider, ExistingMachines) else ()
    results = run_each([one for one in environment.server_nodes if one.name not in silent], read)
    nodes = {name: one for name, one in results.items() if isinstance(one, Ownership)}
    known = _known(environment.folder)

    def is_own(node: Ownership) -> bool:
        if node.is_free or node.identity in known:
            return True
        if is_reading or not node.identity:
            return _fits(environment, node)
        return not known and _fits(environment, node) and _is_current(environment, node)

    if others := [name for name, node in nodes.items() if not is_own(node)]:
        raise _refusal(environment.folder, others)
    return {name: node.identity for name, node in nodes.items()}


def _known(folder: Path) -> list[str]:
    """Return the identities of a folder. Without the passwords they are worth nothing."""
    is_complete = (folder / FILE).exists() and (folder / secrets.FILE).exists()
    return (folder / FILE).read_text(encoding="utf-8").split() if is_complete else []


def _fits(environment: Environment, node: Ownership) -> bool:
    """Say whether the folder has passwords of a node, and knows about its users and its TLS."""
    text = "\n".join(node.configs.values())
    if f"\nuser {users.PEER} " in text and environment.phase is Phase.ONE_PASSWORD:
        return False
    if NODE_CERTIFICATE in text and not environment.tls.trusted:
        return False
    is_open = not environment.secrets.redis  # an adopted Redis may have no password
    return is_open or environment.secrets.appear_in(text)


def _is_current(environment: Environment, node: Ownership) -> bool:
    """Say whether the folder has every password of its users on a node, also in a rotation.

    A password from a variable may differ: that is the way to change it.
    """
    passwords = environment.secrets
    stored = {**passwords.unsaved, **secrets.read_passwords(environment.folder / secrets.FILE)}
    hashes = {*map(hashed, stored.values()), *secrets.HASHES.findall(" ".join(stored.values()))}
    text = "\n".join(one for one in node.configs.values() if SIGNS[0] in one)
    for user, rules in USER_LINE.findall(text):
        names = ("redis", "sentinel") if user == users.DEFAULT else (users.secret(user),)
        is_used = user == users.DEFAULT or environment.phase is not Phase.ONE_PASSWORD
        is_stored = all(name in passwords and passwords[name] == stored.get(name) for name in names)
        if is_used and is_stored and not hashes.issuperset(secrets.HASHES.findall(rules)):
            return False
    return True


def _refusal(folder: Path, names: list[str]) -> RedisHaError:
    if (folder / secrets.FILE).exists():
        cause = f"{folder} is the state of other servers, an older copy, or incomplete"
    else:
        cause = f"{folder} has no passwords"
    return RedisHaError(
        f"the servers of {', '.join(names)} belong to another state folder: {cause}; nothing was "
        "changed",
        fix=f"check the addresses in the inventory; then restore that folder (`{CMD} "
        f"secrets.import`), or `{CMD} secrets.recover` makes a new one from the servers",
    )


def claim(environment: Environment, found: Mapping[str, str]) -> None:
    """Give the identity of the folder to the nodes. A folder without one takes that of the nodes.

    Args:
        found: the result of `require_own`.
    """
    known = _known(environment.folder)
    if not known:
        known = sorted(filter(None, {*found.values()})) or [token_hex(16)]
        _save(environment.folder, known)

    def install(node: Node) -> None:
        with node.upload({FILE: f"{known[-1]}\n".encode()}) as folder:
            node.run(
                "install", "-D", "-m", "600", f"{folder}/{FILE}", node.path(ON_NODE), sudo=True
            )

    for_each([environment.nodes[name] for name in found if found[name] != known[-1]], install)


def renew(folder: Path, earlier: Iterable[str]) -> None:
    """Give a folder a new identity, which `claim` brings to the nodes.

    Args:
        earlier: the identities that the nodes have now.
    """
    _save(folder, [*_known(folder), *filter(None, earlier), token_hex(16)])


def save_passwords(environment: Environment, earlier: Iterable[str]) -> None:
    """Save the generated passwords, if there are any, with a new identity."""
    if environment.secrets.unsaved:
        environment.secrets.save(environment.folder)
        renew(environment.folder, earlier)


def _save(folder: Path, identities: Iterable[str]) -> None:
    state.write_private(folder / FILE, "".join(f"{one}\n" for one in dict.fromkeys(identities)))
