"""The real guard loses no confirmed write in the simulation, and takes writes again in time."""

import pytest

from tests.unit.guard.simulation.sequences import play_random


@pytest.mark.parametrize("seed", range(20))
def test_random_sequence_violates_no_check(seed):
    play_random(seed)
