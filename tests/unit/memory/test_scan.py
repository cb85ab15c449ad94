"""Estimates are as precise as they claim, and all databases are scanned."""

import random
from fnmatch import fnmatchcase
from typing import Any, cast

import pytest

from redis_ha.memory.key_patterns import Purpose, naming_for
from redis_ha.memory.scan import (
    BATCH_BYTES,
    BATCH_KEYS,
    MIN_SAMPLE,
    Command,
    Key,
    Sample,
    ScannedKeys,
    ThrottledConnection,
    scan_keys,
)

KEYS = 20_000
PURPOSE = Purpose(0, "a:*")


def sampled(sizes: list[int]) -> Sample:
    """Add keys until the sample is precise, as a scan does."""
    sample = Sample(PURPOSE)
    for size in sizes:
        sample.keys += 1
        if not sample.is_precise:
            sample.add(size, -1)
    return sample


@pytest.mark.parametrize("deviation", [0.0, 0.5, 1.0])
@pytest.mark.slow
def test_estimate_is_within_its_error(deviation: float) -> None:
    within = 0
    for seed in range(10):
        rng = random.Random(seed)
        sizes = [int(1000 * rng.lognormvariate(0, deviation)) for _ in range(KEYS)]
        sample = sampled(sizes)
        estimate = sample.estimate()
        assert MIN_SAMPLE <= sample.measured < KEYS / 2
        assert estimate.keys == KEYS
        assert estimate.error < 0.035
        assert estimate.bytes == pytest.approx(sum(sizes), rel=0.05)
        within += abs(estimate.bytes / sum(sizes) - 1) <= estimate.error
    assert within >= 8


def test_few_keys_are_all_measured() -> None:
    estimate = sampled([10, 1000, 90]).estimate()
    assert (estimate.keys, estimate.bytes, estimate.error, estimate.measured) == (3, 1100, 0, 3)


def test_large_key_of_an_index_is_not_missed() -> None:
    sample = Sample(Purpose(0, "a:*", is_index=True))
    for size in [100] * 5000 + [5_000_000]:
        sample.keys += 1
        assert not sample.is_precise
        sample.add(size, -1)
    assert sample.estimate().bytes == 5_500_000


def test_number_of_keys_is_estimated_if_not_all_names_were_read() -> None:
    sample = sampled([100] * 5000)
    estimate = sample.estimate(share=0.5)
    assert estimate.keys == 10_000
    assert estimate.bytes == pytest.approx(1_000_000)
    assert 0.01 < estimate.error < 0.03
    assert sample.estimate().error == 0


def test_keys_without_ttl_are_counted() -> None:
    sample = Sample(PURPOSE, keys=8)
    for size, ttl_ms in ((100, -1), (300, 1000), (300, 3000), (300, 9000)):
        sample.add(size, ttl_ms)
    estimate = sample.estimate()
    assert (estimate.without_ttl, estimate.without_ttl_bytes) == (2, 200)
    assert estimate.ttl_median_s == 3


def test_estimate_without_measured_keys_is_zero() -> None:
    assert Sample(PURPOSE, keys=3).estimate().bytes == 0


class FakeServer:
    """Databases with the sizes of their keys.

    Args:
        deleted: a glob for keys that are deleted after SCAN.
    """

    def __init__(self, databases: dict[int, dict[str, int]], deleted: str = "-") -> None:
        self.databases, self.deleted, self.database = databases, deleted, 0
        self.commands: list[Command] = []
        self.batch_lengths: list[int] = []

    def execute(self, *commands: Command) -> list[Any]:
        words = [str(word) for command in commands for word in command]
        self.batch_lengths.append(sum(map(len, words)))
        self.commands += commands
        return [self._reply(str(name), *arguments) for name, *arguments in commands]

    def _reply(self, command: str, *arguments: Any) -> Any:
        names = list(self.databases[self.database])
        match command:
            case "SELECT":
                self.database = arguments[0]
            case "SCAN":
                start, count = int(arguments[0]), arguments[2]
                end = start + count
                return [str(end) if end < len(names) else "0", names[start:end]]
            case "MEMORY" if not fnmatchcase(arguments[1], self.deleted):
                return self.databases[self.database][arguments[1]]
            case "PTTL":
                return 60_000 if arguments[0].startswith("t") else -1
            case "TYPE":
                return "string"
        return None

    def scan(self, **options: Any) -> ScannedKeys:
        sizes = {number: len(keys) for number, keys in self.databases.items()}
        return scan_keys(cast(ThrottledConnection, self), sizes, naming_for, **options)

    def count(self, name: str) -> int:
        return sum(command[0] == name for command in self.commands)


def test_keys_are_grouped_by_database_and_purpose() -> None:
    server = FakeServer({0: {"a:1": 10, "a:2": 20, "t:1": 5}, 7: {"a:1": 100, "session:\udcff": 1}})
    estimates = {
        (estimate.database, estimate.name): (estimate.keys, estimate.bytes, estimate.without_ttl)
        for estimate in server.scan().estimates()
    }
    assert estimates == {
        (7, "a:*"): (1, 100, 1),
        (0, "a:*"): (2, 30, 2),
        (0, "t:*"): (1, 5, 0),
        (7, "PHP sessions"): (1, 1, 1),
    }


def test_only_a_sample_of_many_keys_is_measured() -> None:
    server = FakeServer({0: {f"a:{number}": 64 for number in range(5000)}})
    keys = server.scan()
    (estimate,) = keys.estimates()
    assert (estimate.keys, estimate.bytes, estimate.error) == (5000, 320_000, 0)
    assert server.count("MEMORY") == keys.measured < 2000
    assert keys.read == 5000
    assert server.scan(every=True).measured == 5000


def test_largest_keys_have_their_type() -> None:
    server = FakeServer({0: {f"a:{number}": number for number in range(30)}, 3: {"b": 1000}})
    largest = server.scan().largest
    assert largest[:2] == [Key(1000, 3, "b", "string"), Key(29, 0, "a:29", "string")]
    assert len(largest) == 10


def test_number_of_names_is_limited() -> None:
    server = FakeServer({0: {f"a:{number}": 64 for number in range(6000)}, 1: {"b:1": 1}})
    keys = server.scan(max_names=3000)
    assert 3000 <= keys.read <= 4001
    estimate = keys.estimates()[0]
    assert estimate.keys == pytest.approx(6000)
    assert estimate.bytes == pytest.approx(384_000)
    assert estimate.error > 0


def test_key_that_was_deleted_after_scan_is_not_measured() -> None:
    keys = FakeServer({0: {"a:1": 10, "a:2": 20}}, deleted="a:2").scan()
    assert (keys.read, keys.measured) == (2, 1)


def test_batches_fit_into_the_input_buffer_of_redis() -> None:
    long_names = FakeServer({0: {f"a:{number}:{'x' * 600}": 64 for number in range(500)}})
    long_names.scan()
    assert max(long_names.batch_lengths) < 16_384
    short_names = FakeServer({0: {f"a:{number}": 64 for number in range(500)}})
    short_names.scan()
    assert short_names.count("MEMORY") == 500
    assert len(short_names.batch_lengths) < 500 / BATCH_KEYS + 20
    assert BATCH_BYTES * 2 < 16_384
