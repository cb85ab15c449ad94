"""Commands that disturb clients on existing machines."""

import inspect
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.cli import backup
from redis_ha.cli.permission import require_permission, restore_confirmation
from redis_ha.errors import RedisHaError
from redis_ha.inventory.hosts import Hosts
from redis_ha.nodes.environment import Environment
from tests.unit import builders


def machines(*allowed: str) -> Environment:
    topology = inventory.load("default").with_tables(Hosts(allow=allowed))  # type: ignore[arg-type]
    return builders.on_machines(builders.environment((), topology, Path()))


def test_command_needs_the_inventory_and_the_name() -> None:
    with pytest.raises(RedisHaError, match=r"^`drill` .* is not allowed on the machines"):
        require_permission(machines("failover"), "drill", "default")
    for typed in ("", "other"):
        with pytest.raises(RedisHaError, match=r"add `--confirm default`$"):
            require_permission(machines("drill"), "drill", typed)
    require_permission(machines("drill"), "drill", "default")


def test_own_nodes_need_no_permission() -> None:
    require_permission(builders.folders(Path()), "down --purge", "")


def test_yes_stands_for_the_name_in_a_permitted_restore(capsys: pytest.CaptureFixture[str]) -> None:
    assert restore_confirmation(machines("restore"), "", yes=True)("a question")
    assert restore_confirmation(machines("restore"), "default", yes=False)("a question")
    assert not restore_confirmation(builders.folders(Path()), "", yes=False)("a question")
    assert not capsys.readouterr().err


@pytest.mark.parametrize(
    ("allowed", "typed", "yes"),
    [((), "", True), ((), "default", True), (("restore",), "x", True)],
)
def test_other_forms_of_restore_need_the_permission(allowed, typed, yes) -> None:
    with pytest.raises(RedisHaError, match=r"is not allowed|needs a confirmation"):
        restore_confirmation(machines(*allowed), typed, yes=yes)


@pytest.mark.parametrize(
    ("allowed", "way_on"), [((), "add it to `allow`"), (("restore",), "add `--confirm default`")]
)
def test_restore_without_options_gets_to_its_plan_and_then_names_the_way_on(
    allowed, way_on, monkeypatch
) -> None:
    previews = []
    monkeypatch.setattr(backup, "_preview", lambda _, request: previews.append(request.file))
    with pytest.raises(RedisHaError, match=way_on):
        inspect.unwrap(backup.restore.body)(machines(*allowed), "dump.rdb")
    assert previews == ["dump.rdb"]
