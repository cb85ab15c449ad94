"""No Redis of a stopped set starts with a damaged file, also not to show whether its keys fit."""

import pytest

from redis_ha.errors import NotApplicable
from tests.unit.procedures.sets import KEYS
from tests.unit.procedures.steps import NODES, change_redis, damage, running, stop, up


def cut_at(name):
    return lambda text: text[: text.index(b"\n" + name + b" ") + 1]


def limit(value):
    return lambda text: text + b"maxmemory " + value + b"\n"


def starts_with_old_file(fake, name):
    return fake.events.index(f"{name} start redis") < fake.events.index(
        f"{name} install redis.conf"
    )


@pytest.mark.parametrize(
    ("change", "settings"),
    [
        (cut_at(b"requirepass"), {}),
        (cut_at(b"appendonly"), {"databases": 8}),
        (limit(b"25x"), {}),
        (limit(b'"256mb'), {"maxmemory": "9mb"}),
    ],
)
def test_file_is_repaired_before_its_redis_starts(fake, change, settings):
    stop(fake)
    damage(fake, ["redis3"], "redis", change)
    change_redis(fake, **settings)
    up(fake)
    assert not starts_with_old_file(fake, "redis3")
    assert (fake.problems(), fake.keys()) == ([], [KEYS] * 3)


def test_new_directive_does_not_make_a_file_incomplete(fake):
    stop(fake)
    change_redis(fake, databases=8, directives={"maxclients": 77})
    up(fake)
    assert starts_with_old_file(fake, "redis3")


def test_fewer_databases_wait_until_the_files_are_repaired(fake):
    stop(fake)
    damage(fake, NODES, "redis", cut_at(b"appendonly"))
    change_redis(fake, databases=8)
    with pytest.raises(NotApplicable, match=r"damaged or incomplete.*with the old"):
        up(fake)
    assert running(fake) == []
    change_redis(fake, databases=16)
    up(fake)
    assert fake.keys() == [KEYS] * 3
