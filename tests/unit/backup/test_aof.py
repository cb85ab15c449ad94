"""The parser of append-only files takes no value for a command, wherever a file ends."""

import io
import random
from collections import Counter

import pytest

from redis_ha.backup import aof
from redis_ha.backup.merge.protocol import encode

TRAFFIC = encode([("EXEC",), ("SELECT", 9), ("MULTI",), ("DEL", "bait")])
COMMANDS = [
    [b"SELECT", b"3"],
    [b"SET", b"short", TRAFFIC],
    [b"del", b"a"],
    [b"MULTI"],
    [b"SET", b"long", TRAFFIC * 20],
    [b"SELECT", b"12"],
    [b"DEL", b""],
    [b"EXEC"],
    [b"DEL", b"b", b"c"],
    [b"DEL", b"d"],
]
DELETION = r"2\r\n\$3\r\nDEL"


def scan(tmp_path, content, pattern):
    (path := tmp_path / "a.aof").write_bytes(content)
    return [*aof.scan(path, pattern)]


def test_reader_stops_before_an_incomplete_command():
    annotation = b"#TS:1\r\n"
    content = annotation + encode(COMMANDS)
    for size in range(len(content) + 1):
        file = io.BytesIO(content[:size])
        commands = [*aof.read_commands(file)]
        assert commands == COMMANDS[: len(commands)]
        assert file.tell() == (size >= len(annotation)) * len(annotation + encode(commands))
        assert size == len(content) or size < len(
            annotation + encode(COMMANDS[: len(commands) + 1])
        )


@pytest.mark.parametrize(
    "damage", [b"text\r\n", b"\0", b"*0\r\n", b"*-1\r\n", b"*1\n", b"*2\r\n$1\r\na\r\n*1\r\n"]
)
def test_reader_refuses_damage(damage):
    with pytest.raises(aof.Damaged):
        [*aof.read_commands(io.BytesIO(encode(COMMANDS) + damage))]


@pytest.mark.parametrize("more", ["", r"|1\r\n\$\d\r\n(?:MULTI|EXEC)|2\r\n\$6\r\nSELECT"])
def test_scan_knows_the_database_and_the_transaction(tmp_path, more):
    content = b"#TS:1\r\n" + encode(COMMANDS)
    entries = scan(tmp_path, content, DELETION + more)
    assert all(content[entry.start : entry.end] == encode([entry.words]) for entry in entries)
    assert [
        (entry.words[1], entry.database, entry.transaction is not None)
        for entry in entries
        if entry.words[0].upper() == b"DEL"
    ] == [(b"a", 3, False), (b"", 12, True), (b"d", 12, False)]


def test_scan_finds_the_same_commands_as_the_reader_wherever_a_file_ends(tmp_path):
    content = encode(COMMANDS)
    for size in (*range(0, len(content), 7), len(content)):
        commands = aof.read_commands(io.BytesIO(content[:size]))
        expected = [words for words in commands if words[0].upper() == b"DEL" and len(words) == 2]
        assert [entry.words for entry in scan(tmp_path, content[:size], DELETION)] == expected


@pytest.mark.parametrize("least", [2, 4])
def test_scan_finds_the_commands_that_a_transaction_has_enough_of(tmp_path, least):
    chance, content, database = random.Random(1), b"", 0
    expected, databases = Counter(), {}
    choices = [("DEL", "a"), ("DEL", TRAFFIC), *COMMANDS[:2], *COMMANDS[4:6], COMMANDS[8]]
    for _ in range(1000):
        commands = chance.choices(choices, [9, 9, 2, 5, 1, 2, 1], k=chance.randrange(8))
        if chance.random() < 0.8:
            expected[len(content)] = sum(words[0] == "DEL" for words in commands)
            commands = [("MULTI",), *commands, ("EXEC",)]
        for words in commands:
            databases[len(content)] = database
            database = int(words[1]) if words[0] == b"SELECT" else database
            content += encode([words])
    (path := tmp_path / "a.aof").write_bytes(content)
    entries = [*aof.scan(path, r"3\r\n\$3\r\nDEL", in_transactions=(DELETION, least))]
    found = Counter(entry.transaction for entry in entries if len(entry.words) == 2)
    assert found < expected
    assert found.items() >= {pair for pair in expected.items() if pair[1] >= least} != set()
    assert all(entry.database == databases[entry.start] for entry in entries)


def test_scan_ends_at_damage(tmp_path):
    content = encode([("DEL", "a")]) + b"damage\r\n" + encode([("DEL", "b")])
    assert [entry.words for entry in scan(tmp_path, content, DELETION)] == [[b"DEL", b"a"]]
