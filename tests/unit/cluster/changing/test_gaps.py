"""A node looks for half a transaction with the real program."""

from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.backup.merge.protocol import encode
from redis_ha.cluster.changing import gaps
from redis_ha.nodes.local import LocalNode
from redis_ha.providers import Host, LocalHost

WHOLE = [("SELECT", 0), ("MULTI",), ("SET", "key", 1), ("EXEC",)]
FILE = "data.1.incr.aof"


def check(folder: Path) -> tuple[bool, list[str]]:
    """Return the result for the file in a folder, and the messages."""
    (folder / "tmp").mkdir()
    (folder / "data.manifest").write_text(f"file {FILE} seq 1 type i\n")
    topology = inventory.load("default")
    spec, host = topology.node("redis1"), LocalHost(folder, folder, folder, folder)
    node = LocalNode(Host(spec, "127.0.0.11", host), host, topology.processes(spec))
    names = {"appenddirname": ".", "appendfilename": "data", "dbfilename": "dump.rdb"}
    messages: list[str] = []
    settings = {"dir": str(folder), "appendonly": "yes", **names}
    return gaps.exist(node, settings, messages.append), messages


@pytest.mark.parametrize(("first", "has_gap"), [(WHOLE, False), (WHOLE[:-1], True)])
def test_only_half_a_transaction_is_a_gap(tmp_path: Path, first, has_gap: bool) -> None:
    (tmp_path / FILE).write_bytes(encode([*first, *WHOLE]))
    assert check(tmp_path) == (has_gap, [])


def test_failed_check_gives_a_warning(tmp_path: Path) -> None:
    (tmp_path / FILE).mkdir()
    _, (warning,) = check(tmp_path)
    assert "redis1 cannot check" in warning
    assert "Is a directory" in warning
