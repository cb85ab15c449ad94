"""The comparison of the source's settings with those of the set."""

import pytest

from redis_ha.move.settings import DIRECTIVES, LIMIT, POLICY, Comparison
from redis_ha.text import MIB

DEFAULTS = {name: directive.default for name, directive in DIRECTIVES.items()}


def memory(limit_mib, policy):
    return DEFAULTS | {LIMIT: str(limit_mib * MIB), POLICY: policy}


@pytest.mark.parametrize(
    ("old", "new", "effects"),
    [
        ((0, "noeviction"), (256, "volatile-ttl"), {"evicts", "refuse"}),
        ((256, "noeviction"), (256, "volatile-ttl"), {"evicts"}),
        ((256, "volatile-lru"), (256, "allkeys-lru"), {"evicts"}),
        ((0, "allkeys-lru"), (256, "allkeys-lru"), {"evicts"}),
        ((256, "allkeys-lru"), (256, "noeviction"), {"refuse"}),
        ((512, "noeviction"), (256, "noeviction"), {"refuse"}),
        ((256, "volatile-ttl"), (512, "volatile-ttl"), set()),
        ((256, "noeviction"), (0, "allkeys-lru"), set()),
    ],
)
def test_warning_names_what_a_full_set_does_worse(old, new, effects):
    warning = "".join(Comparison(memory(*old), memory(*new), {}).eviction_warnings())
    assert {effect for effect in ("evicts", "refuse") if effect in warning} == effects


def test_advised_limit_leaves_a_full_source_room_for_the_backlog():
    full = {"used_memory": 512 * MIB}
    (line,) = Comparison(memory(512, "noeviction"), memory(256, "noeviction"), full).differences()
    assert '`maxmemory = "576mb"`' in line


def test_only_a_lower_limit_of_the_set_is_listed():
    more = DEFAULTS | {"databases": "32"}
    assert not [*Comparison(DEFAULTS, more, {}).differences()]
    (line,) = Comparison(more, DEFAULTS, {}).differences()
    assert "`databases = 32`" in line
