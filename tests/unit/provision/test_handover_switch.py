"""Without `sentinel.handover` an environment keeps what it has, and a new one gets it."""

from dataclasses import replace

import pytest

from redis_ha import inventory, secrets, state
from redis_ha.inventory.applied import as_text
from redis_ha.nodes import handover_switch


def with_key(value):
    topology = inventory.load("default")
    return topology.with_tables(replace(topology.sentinel, handover=value))


@pytest.mark.parametrize(
    ("key", "applied", "expected"),
    [
        (None, "new", True),
        (False, "new", False),
        (None, None, False),
        (None, True, True),
        (False, True, False),
        (True, False, True),
    ],
)
def test_key_then_last_state_then_default(key, applied, expected, tmp_path):
    if applied != "new":
        (tmp_path / secrets.FILE).write_text("{}")
        (tmp_path / state.APPLIED).write_text(as_text(with_key(applied)))
    resolved = handover_switch.assume(with_key(key), tmp_path)
    assert bool(resolved.sentinel.handover) is expected
