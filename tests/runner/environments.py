"""Use an environment for tests, and remove only what they have started."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from redis_ha import secrets, state
from redis_ha.nodes.environment import opened
from redis_ha.operations import lifecycle
from redis_ha.templates import PROJECT

INV = str(PROJECT / "inv")


@contextmanager
def borrowed(
    inventory: str, provider: str, *, keep: bool = False, check: bool = False
) -> Iterator[tuple[str, ...]]:
    """Yield the options that select an environment, and undo an `up` of the block.

    A new environment is purged, and a stopped one is stopped again. If any node ran, all stay.

    Args:
        keep: undo nothing.
        check: raise an error if `down` fails, which otherwise only prints its own.
    """
    options = (f"--provider={provider}", f"--inventory={inventory}")
    with opened(inventory, provider) as environment:
        name = environment.topology.name
        was_running = bool(environment.provider.running())
        purge = () if lifecycle.exists(environment) else ("--purge",)
    users_provider = state.last_used(name)
    try:
        yield options
    finally:
        if users_provider and not keep:
            _make_default(name, users_provider)
        if not (was_running or keep):
            subprocess.run((INV, "down", *purge, *options), stdin=subprocess.DEVNULL, check=check)


def _make_default(name: str, provider: str) -> None:
    """Let commands find the nodes of a provider again, after an `up` on another one."""
    if state.last_used(name) != provider and (state.folder(name, provider) / secrets.FILE).exists():
        state.remember(name, provider)
