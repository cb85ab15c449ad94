"""Without `sentinel.handover` an environment keeps what it has, and a new one gets the default."""

from dataclasses import replace

import pytest

from redis_ha import inventory, secrets, state
from redis_ha.inventory.load import applied_text
from redis_ha.nodes import environment


def with_key(value):
    topology = inventory.load("default")
    return topology.with_tables(replace(topology.sentinel, handover=value))


@pytest.mark.parametrize(
    ("key", "applied", "default", "expected"),
    [
        (None, "new", False, False),
        (None, "new", True, True),
        (False, "new", True, False),
        (None, None, True, False),
        (None, True, False, True),
        (False, True, True, False),
        (True, False, False, True),
    ],
)
def test_key_then_last_state_then_default(key, applied, default, expected, tmp_path, monkeypatch):
    monkeypatch.setattr(environment, "STARTS_WITH_HANDOVER", default)
    if applied != "new":
        (tmp_path / secrets.FILE).write_text("{}")
        (tmp_path / state.APPLIED).write_text(applied_text(with_key(applied)))
    resolved = environment._with_handover(with_key(key), tmp_path)
    assert bool(resolved.sentinel.handover) is expected
