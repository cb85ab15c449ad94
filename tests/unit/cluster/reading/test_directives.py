from pathlib import Path

import pytest

from redis_ha.cluster.reading import config_file
from redis_ha.cluster.reading.config_file import (
    SettingDiff,
    merge_config,
    parse_config,
    setting_differences,
)
from redis_ha.templates import PROJECT

REWRITTEN = PROJECT / "tests/golden/rewritten"
"""Rendered files before and after a failover, with replaced passwords."""

PAIRS = [
    pytest.param(path, path.with_name(path.name.replace("wanted", "rewritten")), id=name)
    for path in sorted(REWRITTEN.glob("*/*.wanted.conf"))
    for name in [f"{path.parent.name}-{path.name.split('.')[0]}"]
]

SENTINEL = """\
port 26379
sentinel monitor mymaster 10.0.0.1 6379 2
sentinel auth-pass mymaster secret
sentinel down-after-milliseconds mymaster 2000
"""
LEARNED = """\
sentinel myid 4b86f16dbd191bf3681787b45e751bfe907456f2
sentinel current-epoch 1
sentinel config-epoch mymaster 1
sentinel leader-epoch mymaster 1
sentinel known-replica mymaster 10.0.0.2 6379
sentinel known-sentinel mymaster 10.0.0.2 26379 9eac97dd76644894e3b6ff50af587284dd8bc249
"""
KNOWN = "sentinel known-replica mymaster 10.0.0.3 6379\n"


VERSIONS = ("7.0", "8.0", "valkey-8.1", "valkey-9.1")


def test_samples_cover_all_versions() -> None:
    assert sorted({path.parent.name for path in REWRITTEN.glob("*/*.conf")}) == list(VERSIONS)
    assert len(PAIRS) == 3 * len(VERSIONS)


@pytest.mark.parametrize(("expected", "rewritten"), PAIRS)
def test_rewritten_file_has_no_difference(expected: Path, rewritten: Path) -> None:
    expected_text, current_text = expected.read_text(), rewritten.read_text()
    assert expected_text != current_text
    assert setting_differences(expected_text, current_text) == []
    assert merge_config(expected_text, current_text, KNOWN) == current_text


@pytest.mark.parametrize("version", VERSIONS)
def test_changed_setting_keeps_the_state_of_a_sentinel(version: str) -> None:
    expected = (REWRITTEN / version / "sentinel.wanted.conf").read_text()
    rewritten = (REWRITTEN / version / "sentinel.rewritten.conf").read_text()
    changed = expected.replace("mymaster 1000\n", "mymaster 1500\n")
    merged = merge_config(changed, rewritten, KNOWN)
    learned = merged.removeprefix(changed).splitlines()
    assert merged.startswith(changed)
    assert {tuple(line.split()[:2]) for line in learned} == {
        ("sentinel", word)
        for word in (
            "myid",
            "current-epoch",
            "config-epoch",
            "leader-epoch",
            "known-replica",
            "known-sentinel",
        )
    }
    assert [line for line in learned if line not in rewritten.splitlines()] == []
    assert merge_config(changed, merged) == merged  # a second run changes nothing


SAME = {
    "quotes": ('requirepass "a#b"', "requirepass a#b"),
    "escaped quotes": (r'requirepass "a\"b"', "requirepass 'a\"b'"),
    "units of 1024": ("maxmemory 256mb", "maxmemory 268435456"),
    "units of 1000": ("maxmemory 1k", "maxmemory 1000"),
    "a path with other letters": ('dir "/a b/ä\'"', r'''dir "/a b/\xc3\xa4'"'''),
    "capital units": ("maxmemory 1GB", "maxmemory 1gb"),
    "capital names": ("PORT 1", "port 1"),
    "capital sentinel": ("SENTINEL resolve-hostnames yes", "sentinel resolve-hostnames yes"),
    "names before Redis 5": ("replicaof a 1\nreplica-priority 5", "slaveof a 1\nslave-priority 5"),
    "names before Redis 7": (
        "lua-time-limit 1\nhash-max-ziplist-entries 2\nlist-max-ziplist-size -1",
        "busy-reply-threshold 1\nhash-max-listpack-entries 2\nlist-max-listpack-size -1",
    ),
    "names since Valkey 8.1": (
        "slowlog-max-len 1\nslowlog-log-slower-than 2",
        "commandlog-slow-execution-max-len 1\ncommandlog-execution-slower-than 2",
    ),
    "names of Valkey": ("masterauth a\nmasteruser b", "primaryauth a\nprimaryuser b"),
    "a name of Valkey's Sentinel": (
        "sentinel master-reboot-down-after-period mymaster 1000",
        "sentinel primary-reboot-down-after-period mymaster 1000",
    ),
    "both names of a setting, the last of which counts": (
        "sentinel master-reboot-down-after-period mymaster 1000",
        "sentinel master-reboot-down-after-period mymaster 5\n"
        "sentinel primary-reboot-down-after-period mymaster 1000",
    ),
    "no period after a restart": ("sentinel master-reboot-down-after-period mymaster 0", ""),
    "limits of several kinds": (
        "client-output-buffer-limit normal 1mb 0 5 slave 0 0 0",
        "client-output-buffer-limit replica 0 0 0\nclient-output-buffer-limit normal 1048576 0 5",
    ),
    "limits that are the default": (
        "client-output-buffer-limit pubsub 1 2 3",
        "client-output-buffer-limit normal 0 0 0\nclient-output-buffer-limit pubsub 1 2 3",
    ),
    "letters in another order": ("notify-keyspace-events Ex", 'notify-keyspace-events "xE"'),
    "comments and blank lines": ("# a\n\nport 1\n  # b", "port 1"),
    "order": ("a 1\nb 2", "b 2\na 1"),
    "spaces": ("port   1", "port 1"),
    "a password as user": ("port 1", "port 1\nuser default on #00ff ~* &* +@all"),
    "a setting of Sentinel at its default": (
        "sentinel parallel-syncs mymaster 1\nsentinel resolve-hostnames no",
        "",
    ),
    "what Sentinel learned": (SENTINEL, SENTINEL + LEARNED),
}


@pytest.mark.parametrize(("one", "other"), SAME.values(), ids=SAME)
def test_other_spelling_is_no_difference(one: str, other: str) -> None:
    assert setting_differences(one, other) == []
    assert setting_differences(other, one) == []


DIFFERENT = {
    "another value": ("port 1", "port 2", "port: 2 instead of 1"),
    "missing": ("port 1", "", "port: not set instead of 1"),
    "added": ("", "slowlog-max-len 5", "slowlog-max-len: 5 instead of not set"),
    "empty": ('save ""', "save 3600 1", 'save: 3600 1 instead of ""'),
    "several values": (
        "bind 10.0.0.1",
        "bind 10.0.0.1 10.0.0.2",
        "bind: 10.0.0.1 10.0.0.2 instead of 10.0.0.1",
    ),
    "a line twice": ("hz 1", "hz 1\nhz 2", "hz: 1, 2 instead of 1"),
    "lines that add up": ("save 1 2", "save 1 2\nsave 3 4", "save: 1 2 3 4 instead of 1 2"),
    "another unit": ("maxmemory 1mb", "maxmemory 1m", "maxmemory: 1000000 instead of 1048576"),
    "case of a value": ("dbfilename Abc", "dbfilename abc", "dbfilename: abc instead of Abc"),
    "a password": ("masterauth Abc", "masterauth abc", "masterauth: ******** instead of ********"),
    "a password of Sentinel": (
        "sentinel auth-pass mymaster Abc",
        "",
        "sentinel auth-pass mymaster: not set instead of ********",
    ),
    "no password": ("", 'requirepass ""', 'requirepass: "" instead of not set'),
    "a user": (
        "user shop on >Abc ~*",
        "user shop on >Abcd ~* <Abc",
        "user shop: is missing #********, and also has #******** <********",
    ),
    "rights of a user": (
        "user shop on ~* +get +set +restore",
        "user shop on ~* +flushall +set +get",
        "user shop: is missing +restore, and also has +flushall",
    ),
    "a missing user": ("user shop on ~* +get", "", "user shop: is missing"),
    "not the default": (
        "sentinel parallel-syncs mymaster 2",
        "",
        "sentinel parallel-syncs mymaster: not set instead of 2",
    ),
    "a default that is not wanted": (
        "",
        "sentinel failover-timeout mymaster 10000",
        "sentinel failover-timeout mymaster: 10000 instead of not set",
    ),
    "another master": (
        "sentinel monitor mymaster 10.0.0.1 6379 2",
        "sentinel monitor mymaster 10.0.0.2 6379 2",
        "sentinel monitor mymaster: 10.0.0.2 6379 2 instead of 10.0.0.1 6379 2",
    ),
}


@pytest.mark.parametrize(("expected", "found", "text"), DIFFERENT.values(), ids=DIFFERENT)
def test_difference_is_shown_in_words(expected: str, found: str, text: str) -> None:
    assert [str(diff) for diff in setting_differences(expected, found)] == [text]


def test_differences_are_sorted_by_key() -> None:
    differences = setting_differences("b 1\na 1\nsentinel announce-port 1", "")
    assert [diff.key for diff in differences] == [("a",), ("b",), ("sentinel", "announce-port")]
    assert differences[0] == SettingDiff(("a",), (("1",),), None)


def test_settings_are_separate_for_each_master() -> None:
    parsed = parse_config("sentinel monitor a 10.0.0.1 1 2\nsentinel monitor b 10.0.0.2 1 2\n")
    assert list(parsed) == [("sentinel", "monitor", "a"), ("sentinel", "monitor", "b")]


@pytest.mark.parametrize(
    "current", [None, "", "port 26379\n"], ids=["no file", "empty", "a vendor's"]
)
def test_known_replicas_are_written_only_before_the_first_start(current: str | None) -> None:
    assert merge_config(SENTINEL, current, KNOWN) == SENTINEL + KNOWN
    assert KNOWN not in merge_config(SENTINEL, SENTINEL + LEARNED, KNOWN)
    changed = SENTINEL.replace("2000", "3000")
    assert merge_config(changed, SENTINEL + LEARNED, KNOWN) == changed + LEARNED


def test_state_of_another_master_is_dropped() -> None:
    other = LEARNED.replace("mymaster", "other") + LEARNED
    assert merge_config(SENTINEL, "port 1\n" + other).removeprefix(SENTINEL).splitlines() == [
        *LEARNED.splitlines()[:2],  # its id and its current epoch belong to no master
        *LEARNED.splitlines(),
    ]


def test_vendor_file_is_replaced_as_a_whole() -> None:
    assert merge_config("port 1\n", "port 2\nslowlog-max-len 5\n") == "port 1\n"


@pytest.mark.parametrize(
    "line", ['requirepass "open', "sentinel", "sentinel monitor"], ids=["quote", "word", "master"]
)
def test_damaged_line_is_a_difference(line: str) -> None:
    assert setting_differences("port 1\n", f"port 1\n{line}\n") != []
    assert merge_config("port 1\n", f"port 1\n{line}\n") == "port 1\n"


def test_new_master_is_no_known_replica() -> None:
    current = (
        "sentinel monitor mymaster 10.0.0.1 6379 2\n"
        "sentinel known-replica mymaster 10.0.0.2 6379\n"
        "sentinel known-sentinel mymaster 10.0.0.2 26379 abc\n"
        "sentinel config-epoch mymaster 3\n"
    )
    initial_state = "sentinel myid def\nsentinel known-replica mymaster 10.0.0.1 6379\n"
    expected = "sentinel monitor mymaster 10.0.0.2 6379 2\n"
    assert merge_config(expected, current, initial_state) == (
        "sentinel monitor mymaster 10.0.0.2 6379 2\n"
        "sentinel known-sentinel mymaster 10.0.0.2 26379 abc\n"
        "sentinel config-epoch mymaster 3\n"
        "sentinel known-replica mymaster 10.0.0.1 6379\n"
    )


def test_directive_of_the_inventory_may_have_an_old_name() -> None:
    assert config_file.from_inventory(f"{config_file.INVENTORY}lua-time-limit, maxclients") == {
        "busy-reply-threshold",
        "maxclients",
    }
