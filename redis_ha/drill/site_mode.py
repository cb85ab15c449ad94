"""Connect the TYPO3 site to Redis in another way during a drill (`--mode`)."""

from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace

from redis_ha.errors import RedisHaError
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log
from redis_ha.provision import apply
from redis_ha.provision.access import firewall
from redis_ha.provision.typo3_settings import MODES
from redis_ha.roles.typo3 import NAME, ROLE, Typo3, contradictions
from redis_ha.text import shorten


def with_mode(environment: Environment, mode: str) -> Environment:
    """Return the environment with another `typo3.mode`; its nodes have their own connections."""
    table = replace(environment.topology.table(Typo3), mode=mode)  # type: ignore[arg-type]
    topology = environment.topology.with_tables(table)
    return replace(environment, topology=topology, given_nodes=None, at_end={})


@contextmanager
def temporary_mode(environment: Environment, mode: str, log: Log) -> Iterator[Environment]:
    """Provision the site with a mode, and afterwards with that of the inventory.

    Raises:
        RedisHaError: the site cannot have this mode; nothing was changed.
    """
    site = environment.topology.table(Typo3)
    if mode not in ("", *MODES):
        raise RedisHaError(f"--mode: takes {', '.join(MODES)}, not `{shorten(mode)}`")
    if mode and not environment.nodes_with(NAME):
        raise RedisHaError("--mode: there is no TYPO3 site; `--inventory site` has one")
    if mode in ("", site.mode):
        yield environment
        return
    if site.project:
        raise RedisHaError("--mode: for a project of your own, set `typo3.mode` in the inventory")
    with closing(with_mode(environment, mode)) as changed:
        for problem in contradictions(changed.topology):
            raise RedisHaError(f"--mode: {problem}")
        try:
            _provision(changed, log)
            yield changed
        finally:
            _provision(environment, log)


def _provision(environment: Environment, log: Log) -> None:
    log(f"changing the site to the mode {environment.topology.table(Typo3).mode}")
    firewall.apply(environment, lambda _: None, log, is_check=False)
    apply.provision(environment, [ROLE], lambda _: None, log)
