import pytest

from tests.unit.guard.simulation.bench import Bench


@pytest.fixture
def start():
    """Return a function that starts a `Bench`. No hand-over on it may break a rule."""
    benches = []

    def start_bench(**setup):
        benches.append(Bench(**setup))
        return benches[-1]

    yield start_bench
    for bench in benches:
        bench.world.stop()
        assert not bench.world.violations
