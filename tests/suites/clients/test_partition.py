"""Direct clients leave a master that is cut off, although its Sentinel is first in their list."""

import time
from pathlib import Path

import pytest
import redis

from redis_ha.wait import now_s, pause_until, wait_until
from tests.comparison import sets
from tests.suites.conftest import SUMMARY
from tests.suites.support import applications, partitions
from tests.suites.support.applications import folder

__all__ = ["folder"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(900), pytest.mark.needs("root")]

FOLLOWS_S, WATCH_S = 10, 10
SLOW = "Celery"
"""Its worker waits 2, 4 and 6 s between attempts to connect, and has no option for that."""
STAYS = "Symfony"
"""It takes the first Sentinel's word, so its requests fail until the partition ends."""


def test_recipes_find_the_new_master_and_read_no_old_data(
    folder: Path, request: pytest.FixtureRequest
) -> None:
    recipes = [*applications.programs(), *applications.frameworks()]
    with (
        sets.running("local", is_plain=False) as running,
        partitions.separate_machines(running) as network,
    ):
        nodes = running.nodes
        first, *others = nodes.names
        if running.settle() != first:
            assert nodes.run("switchover", first).status == 0
        applications.save_printed(nodes, folder)
        with (
            applications.all_running(folder, recipes) as clients,
            network.cut(first, others, "both"),
        ):
            wait_until(
                lambda: any(nodes.info(name).get("role") == "master" for name in others),
                what="a failover",
                timeout_s=60,
            )
            failover = time.time()
            pause_until(now_s() + FOLLOWS_S)
            with nodes.client(first, user="app") as client, pytest.raises(redis.RedisError):
                client.get("session")
            pause_until(now_s() + WATCH_S)
            delays_s = {
                name.library: min((at - failover for at in state.times if at > failover), default=0)
                for name, state in clients.items()
            }
            idle = {
                name.library: state.last_lines()
                for name, state in clients.items()
                if max(state.times) < failover + FOLLOWS_S
            }
    working = (name for name in delays_s if name not in idle)
    lines = (f"{name} works again after {delays_s[name]:.1f} s" for name in working)
    request.config.stash.setdefault(SUMMARY, []).extend(lines)
    assert idle.keys() == {STAYS}, idle
    assert max(delays_s[name] for name in delays_s.keys() - {SLOW}) < FOLLOWS_S, delays_s
