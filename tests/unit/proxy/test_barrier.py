"""Which readings confirm a write while no barrier gets through."""

from types import SimpleNamespace

import pytest

from redis_ha.proxy.barrier import Barrier, Statistics
from redis_ha.proxy.checks import Reading


def reading(offset: int, asked_s: float = 0, role: str = "master") -> Reading:
    info = {"role": role, "run_id": "process", "master_replid": "history", "loading": "0"}
    return Reading({**info, "master_repl_offset": str(offset)}, asked_s)


def refuse(_: str) -> None:
    raise ConnectionRefusedError


class Bench:
    def __init__(self, replicas: int = 1) -> None:
        self.loop, self.check = SimpleNamespace(now_s=1.0), SimpleNamespace(connect=refuse)
        self.barrier = Barrier(self.loop, self.check, reading(0), Statistics())
        self.barrier.configure(replicas)

    def review(self, own: Reading, *offsets: int) -> None:
        self.check.reading = own
        self.barrier.review([reading(offset, role="slave") for offset in offsets])


@pytest.mark.parametrize(
    ("own", "offsets", "expected"),
    [
        (reading(100, 1.001), (100, 100), True),
        (reading(100, 1.001), (100, 99), False),
        (reading(100, 1.0), (100, 100), False),
        (reading(100, 1.001, "slave"), (100, 100), False),
    ],
    ids=["both have it", "one lags", "asked before the reply", "it has stepped down"],
)
def test_offsets_confirm_a_write(own: Reading, offsets: tuple[int, ...], expected: bool) -> None:
    bench = Bench(replicas=2)
    batch = bench.barrier.cover()
    bench.review(own, *offsets)
    assert batch.is_confirmed is expected


def test_a_reading_proves_nothing_for_a_later_reply_of_the_same_batch() -> None:
    bench = Bench()
    first = bench.barrier.cover()
    bench.review(reading(100, 1.001), 99)
    bench.loop.now_s = 1.002
    second = bench.barrier.cover()
    bench.review(reading(100, 1.001), 100)
    assert not second.is_confirmed
    bench.review(reading(200, 1.003), 200)
    assert first.is_confirmed
    assert second.is_confirmed


def test_after_the_end_only_a_position_that_was_read_before_counts() -> None:
    bench = Bench()
    located = bench.barrier.cover()
    bench.loop.now_s = 2
    bench.review(reading(100, 1.5), 99)
    late = bench.barrier.cover()
    bench.barrier.end(keeps_located=True)
    bench.review(reading(100, 3), 100)
    assert (located.is_confirmed, late.is_lost, bench.barrier.cover().is_lost) == (True,) * 3
