"""What a role can offer in its module `cli`. docs/development/roles.md explains each hook."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from redis_ha.roles import Hook

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

    from invoke.tasks import Task

    from redis_ha.nodes.environment import Environment

TASKS: Hook[dict[str, Task[Any]]] = Hook("cli", "TASKS")
NEXT: Hook[Iterable[tuple[str, str]]] = Hook("cli", "NEXT")
READY: Hook[Callable[[Environment], Iterable[str]]] = Hook("cli", "ready")
