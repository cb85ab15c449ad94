"""Where an unfinished transaction ends, and whether that is certain."""

import pytest

from redis_ha.backup import transactions
from redis_ha.backup.merge.protocol import encode
from tests.unit.backup.half_transactions import commands

BEFORE = commands("SELECT 0, MULTI, SET z 1, EXEC")


def unfinished(tmp_path, content):
    (path := tmp_path / "a.aof").write_bytes(content)
    return [
        (content[found.start : found.end], found.state, found.is_certain)
        for found in transactions.unfinished(path)
    ]


@pytest.mark.parametrize(
    ("half", "later", "is_certain"),
    [
        ("MULTI, SET a 1", "SELECT 0, SET b 1", True),
        ("MULTI, SET a 1", "SELECT 1, SET b 1, MARK", True),
        ("MULTI, SET a 1", "MULTI, SELECT 1, SET b 1, EXEC", True),
        ("MULTI, SET a 1, SELECT 1, SET c 1", "SELECT 1, SET b 1", True),
        ("MULTI, SELECT 1, SET a 1", "MULTI, SELECT 1, SET b 1, EXEC", True),
        ("MULTI, SELECT 1", "SELECT 2, SET b 1", True),
        ("MULTI", "SELECT 0, SET b 1, MARK", True),
        ("MULTI", "SELECT 0, SET b 1, SELECT 1, SET c 1, MARK", False),
        ("MULTI, SELECT 1, SET a 1", "SELECT 0, MARK, SELECT 1, SET b 1", False),
        ("MULTI, SET a 1", "SELECT 1, SET b 1, SELECT 0, MARK", False),
        ("MULTI, SET a 1", "SELECT 1, SET b 1, MULTI, SELECT 2, SET c 1, EXEC", False),
        ("MULTI, SET a 1", "MARK", False),
    ],
)
def test_gap_ends_where_a_server_has_started(tmp_path, half, later, is_certain):
    content = BEFORE + commands(f"{half}, {later}, MULTI, SET d 1, EXEC")
    assert unfinished(tmp_path, content) == [(commands(half), transactions.GAP, is_certain)]


def test_value_neither_hides_a_gap_nor_ends_it(tmp_path):
    half = encode([("MULTI",), ("SET", "a", commands("SELECT 0, MARK, EXEC"))])
    content = BEFORE + half + commands("SELECT 0, MULTI, SET b 1, EXEC")
    assert unfinished(tmp_path, content) == [(half, transactions.GAP, True)]


def test_transaction_at_the_end_is_no_gap(tmp_path):
    last = commands("MULTI, SELECT 0, SET a 1, SELECT 1, SET b 1")
    assert unfinished(tmp_path, BEFORE + last) == [(last, transactions.TORN, True)]


def test_transaction_with_an_exec_is_whole_whatever_it_contains(tmp_path):
    whole = commands("MULTI, SET a 1, SELECT 0, MARK, EXEC")
    assert unfinished(tmp_path, BEFORE + whole * 2) == []
