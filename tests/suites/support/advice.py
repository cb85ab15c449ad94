"""Get a set into trouble, and follow the advice that it prints."""

import re
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from itertools import count

import pytest
import redis

from redis_ha.cluster.reading import query
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until
from tests.contract.inv import Inv
from tests.suites.support import undo
from tests.suites.support.local_set import succeeded


def finding(inv: Inv, text: str) -> str:
    """Wait until `status` has a problem or a warning with this text, and return it."""

    def read() -> list[str]:
        record = inv("status", "--json").record
        return [*record["problems"], *record["warnings"]]

    lines = wait_until(read, accept=lambda lines: text in " ".join(lines), what=text, timeout_s=90)
    return next(line for line in lines if text in line)


def node_command(message: str) -> str:
    """Return the first command of a message that is meant for a node."""
    return re.findall(r"`(sudo [^`]+)`", message)[0]


@contextmanager
def losing_no_write(environment: Environment) -> Iterator[None]:
    """Write during the block, and check that the master has each confirmed key at its end."""
    with undo.writing(environment) as writer:
        writer.wait_for_more()
        yield
        writer.wait_for_more()
    with undo.master(environment) as client:
        writer.assert_nothing_lost(client)


def fill(environment: Environment) -> None:
    """Take the master well beyond its limit with keys that it may not evict."""
    with undo.master(environment) as client:
        with suppress(redis.OutOfMemoryError):
            for number in count():
                client.setrange(f"ballast:{number}", 1 << 18, "x")
        limit = client.info("memory")["maxmemory"]
        client.config_set("maxmemory", 0)
        client.setrange(f"ballast:{number}:more", 3 << 20, "x")
        client.config_set("maxmemory", limit)
        with pytest.raises(redis.OutOfMemoryError):
            client.set("refused", "value")


def check_full_set_takes(inv: Inv, environment: Environment, task: str, old: str, new: str) -> None:
    """Edit the inventory of a full set: writes resume without a restart or a switchover."""

    def processes() -> list[tuple[str, str]]:
        return [(node.role, node.info["run_id"]) for node in query.read_snapshot(environment).nodes]

    before = processes()
    with undo.writing(environment) as writer:
        fill(environment)
        assert "`redis.maxmemory`" in finding(inv, "(OOM)")
        inv.inventory.write_text(inv.inventory.read_text().replace(old, new))
        assert "restarted" not in succeeded(inv(task)).err
        writer.wait_for_more()
    assert processes() == before


def check_lost_folders(inv: Inv, environment: Environment) -> None:
    """Get the data back to the disks after all nodes have lost their data folder."""
    assert "do not restart Redis" in finding(inv, "the data folder was deleted")
    assert "up` gets the data back" in inv("restart", "--rolling").error
    log = succeeded(inv("up")).err
    assert log.index("a snapshot of the data is in") < log.index("switched the master")
    for node in environment.redis_nodes:
        names = node.run("ls", f"{node.path(node.layout.data)}/", sudo=True).stdout
        assert "appendonlydir" in names
        assert "rescue-" not in names
    succeeded(inv("status"))
    assert " 0 changed" in succeeded(inv("provision")).out
