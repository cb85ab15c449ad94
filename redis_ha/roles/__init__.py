"""The registry of roles. A role is what a node is for, such as Redis or the proxy.

A role has a module in each layer to which it contributes. These modules live in three places:

- the core's roles: `roles/NAME.py`, `provision/NAME.py`
- the optional services: `optional/NAME/role.py`, `optional/NAME/provision.py`
- the folder in REDIS_HA_ROLES, which is laid out like the core
"""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass
from functools import cache
from importlib import import_module, util
from pathlib import Path
from types import ModuleType
from typing import Generic, TypeVar

from redis_ha import templates
from redis_ha.errors import RedisHaError
from redis_ha.roles.role import Role, Spec, Topology

CORE = ("redis", "sentinel", "guard")
OPTIONAL = ("commander", "proxy", "web", "typo3", "site", "monitor")
COMMANDER, PROXY, WEB, TYPO3, SITE, MONITOR = OPTIONAL
BUILT_IN = (*CORE, *OPTIONAL)
MODULE_NAMES = {"roles": "role", "services": "service"}
"""The modules of an optional service whose name differs from their layer."""
Offer = TypeVar("Offer")


def registry() -> dict[str, Role]:
    """Return all roles by name, each after the roles in its field `after`."""
    return _registry(templates.extra_folder())


@cache
def _registry(folder: Path | None) -> dict[str, Role]:
    for name in BUILT_IN:
        if folder and (path := folder / f"roles/{name}.py").exists():
            raise RedisHaError(f"{path}: `{name}` is a built-in role", fix="rename yours")
    return {role.name: role for role in _in_order(map(_read_role, names()))}


def _read_role(name: str) -> Role:
    role_module = module("roles", name)
    role = getattr(role_module, "ROLE", None)
    if not isinstance(role, Role) or role.name != name:
        path = role_module and role_module.__file__
        raise RedisHaError(f'{path}: has no `ROLE = Role(name="{name}", …)`')
    return role


def names() -> list[str]:
    """Return the names of all roles, without importing them."""
    folder = templates.extra_folder()
    extra = sorted(path.stem for path in (folder / "roles").glob("*.py")) if folder else []
    return [*dict.fromkeys((*BUILT_IN, *extra))]


def _in_order(roles: Iterable[Role]) -> Iterator[Role]:
    """Yield each role after the roles in its field `after`, otherwise in the given order."""
    waiting = list(roles)
    names = {role.name for role in waiting}
    done: set[str] = set()
    while waiting:
        role = next((role for role in waiting if names & set(role.after) <= done), waiting[0])
        waiting.remove(role)
        done.add(role.name)
        yield role


def clustered() -> tuple[str, ...]:
    """Return the names of the roles whose nodes are changed one at a time."""
    return tuple(role.name for role in registry().values() if role.is_clustered)


def of(spec: Spec) -> list[Role]:
    """Return the roles of a node, in order."""
    return [role for role in registry().values() if role.is_on(spec)]


def module(layer: str, role: str) -> ModuleType | None:
    """Return a role's module in a layer, or None if it has none there."""
    return _module(layer, role, templates.extra_folder())


@dataclass(frozen=True)
class Hook(Generic[Offer]):
    """A function or a value that a role may offer under this name, in its module of this layer."""

    layer: str
    name: str

    def of(self, role: str) -> Offer | None:
        """Return what a role offers for this hook, or None."""
        return getattr(module(self.layer, role), self.name, None)

    def required_of(self, role: str) -> Offer:
        """Return the offer of a built-in role that has one."""
        offer: Offer = getattr(module(self.layer, role), self.name)
        return offer

    def offer(self, value: Offer) -> Offer:
        """Mark a function or a value as an offer, so that mypy checks its type."""
        return value


HAS_PHP_SESSIONS = Hook[Callable[[Topology], bool]]("roles", "has_php_sessions")
"""Returns True if the role installs the handler for PHP sessions."""


@cache
def _module(layer: str, role: str, folder: Path | None) -> ModuleType | None:
    if role in OPTIONAL:
        return _built_in(f"redis_ha.optional.{role}.{MODULE_NAMES.get(layer, layer)}")
    if role in CORE:
        return _built_in(f"redis_ha.{layer}.{role}") if layer in ("roles", "provision") else None
    if folder and (path := folder / layer / f"{role}.py").exists():
        return templates.load_extra_role(f"redis_ha.more.{layer}.{role}", path)
    return None


def _built_in(name: str) -> ModuleType | None:
    return import_module(name) if util.find_spec(name) else None
