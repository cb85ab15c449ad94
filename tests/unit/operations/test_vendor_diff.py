"""Comparing settings with the vendor's. The suite `everyday` has real files and defaults."""

import pytest

from redis_ha.operations.vendor_diff import changed_lines, with_defaults

CASES = {
    "order and comments": ("# a\nport 1\nhz 10", "hz 10\nport 1", []),
    "units and quotes": ("maxmemory 1kb\ndir /a", 'maxmemory 1024\ndir "/a"', []),
    "the state of a Sentinel": ("", "sentinel myid abc", []),
    "changed": ("hz 10", "hz 20", ["-hz 10", "+hz 20"]),
    "added and removed": ("hz 10", "port 1", ["+port 1", "-hz 10"]),
}


@pytest.mark.parametrize(("vendor", "current", "lines"), CASES.values(), ids=CASES)
def test_only_different_settings_are_listed(vendor: str, current: str, lines: list[str]) -> None:
    assert [*changed_lines(vendor, current)] == lines


def test_settings_at_their_default_are_left_out() -> None:
    config = 'hz 10\nlogfile ""\nport 1\nmasteruser a\nsentinel parallel-syncs m 1'
    defaults = {"hz": "10", "logfile": "", "port": "6379", "masteruser": "", "timeout": "0"}
    lines = changed_lines(with_defaults(config, defaults), config)
    assert [*lines] == ["-port 6379", "+port 1", "+masteruser a"]
