"""The benchmark measures the throughput next to that of the vendor's configuration."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.nodes.environment import Environment
from redis_ha.operations import benchmark
from tests.suites.conftest import SaveRecord

INTERVAL_S = 0.05
"""Only one process has a login, and it runs for about 0.7 s."""


@contextmanager
def command_lines(environment: Environment) -> Iterator[set[str]]:
    """Collect the command lines of redis-benchmark on the master's node during the block."""
    node = environment.node(str(query.read_snapshot(environment).master))
    command_lines: set[str] = set()
    ended = threading.Event()

    def sample() -> None:
        while not ended.wait(INTERVAL_S):
            processes = node.run("ps", "-ww", "-eo", "args").stdout.splitlines()
            command_lines.update(line for line in processes if "redis-benchmark" in line)

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        yield command_lines
    finally:
        ended.set()
        sampler.join()


@pytest.mark.timeout(600)
def test_benchmark_measures_the_master_and_the_vendor_configuration(
    environment: Environment, save_record: SaveRecord, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The figures count only for `./inv benchmark`: here other tests run at the same time."""
    monkeypatch.setattr(benchmark, "ROUNDS", 1)
    monkeypatch.setattr(benchmark, "REQUESTS", 20_000)
    with command_lines(environment) as lines:
        record = benchmark.run_benchmark(environment, print)
    assert {line.partition(" --user ")[2].split()[2] for line in lines if " -a " in line} == {
        "none"
    }
    secrets = (environment.secrets.redis, environment.secrets.sentinel)
    assert not [line for line in lines if any(secret in line for secret in secrets)]
    ratios = [
        f"{comparison.test}: {comparison.ratio:.2f} of the vendor's throughput, "
        f"{comparison.replicated_ratio:.2f} of the vendor's with replicas; "
        f"rounds of one server lie up to {comparison.spread:.0%} from their median"
        for comparison in record.comparisons
    ]
    save_record("benchmark", record.as_json(), *ratios)
    assert [comparison.test for comparison in record.comparisons] == list(benchmark.TESTS)
    for comparison in record.comparisons:
        for sample in (comparison.master, comparison.vendor, comparison.replicated):
            assert sample.per_second > 0
            assert 0 < sample.p50_ms <= sample.p99_ms
    assert health.diagnose(query.read_snapshot(environment)) == []
