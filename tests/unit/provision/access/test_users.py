"""Which users a server gets, and when a change is refused."""

from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.cluster.reading.config_file import MANAGED
from redis_ha.errors import NotApplicable
from redis_ha.inventory.access import Access
from redis_ha.nodes.accounts import Phase, read_phase, save_phase
from redis_ha.nodes.environment import Environment
from redis_ha.provision import files as provision_files
from redis_ha.provision.access import users
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles.adopted import Adopted
from redis_ha.roles.redis import ROLE, Redis
from redis_ha.version import Version
from tests.unit import builders

ONE, ADDING, USERS, REMOVING = Phase


@pytest.fixture
def built(tmp_path: Path) -> Environment:
    return builders.folders(tmp_path, inventory.load("default"))


NEXT = [
    (None, ONE, ONE, ONE),
    (None, ADDING, ADDING, USERS),
    (None, USERS, USERS, USERS),
    (None, REMOVING, REMOVING, ONE),
    (True, ONE, ADDING, USERS),
    (True, REMOVING, ADDING, USERS),
    (True, USERS, USERS, USERS),
    (False, ONE, ONE, ONE),
    (False, ADDING, REMOVING, ONE),
    (False, USERS, REMOVING, ONE),
]


@pytest.mark.parametrize(("wanted", "now", "following", "end"), NEXT)
def test_inventory_and_state_decide_about_the_next_phase(
    built: Environment, wanted: bool | None, now: Phase, following: Phase, end: Phase
) -> None:
    save_phase(built.folder, now)
    assert read_phase(built.folder) is now
    changed = built.with_tables(Access(users=wanted))
    assert users.next_phase(changed) is following
    assert users.as_wanted(changed).planned_phase is end


@pytest.mark.parametrize(
    ("table", "config", "phase"),
    [
        pytest.param(Access(), None, USERS, id="new"),
        pytest.param(Access(), "port 6379", USERS, id="file of the package"),
        pytest.param(Access(), MANAGED, ONE, id="stopped"),
        pytest.param(Access(users=True), MANAGED, ADDING, id="stopped, users wanted"),
        pytest.param(Access(users=False), None, ONE, id="refused"),
        pytest.param(Redis(directives={"masteruser": "mine"}), None, ONE, id="own user"),
        pytest.param(Adopted(redis_unit="redis.service"), "port 6379", ONE, id="adopted"),
    ],
)
def test_only_new_nodes_get_users_without_being_asked(
    built: Environment, monkeypatch: pytest.MonkeyPatch, table: object, config: str, phase: Phase
) -> None:
    monkeypatch.setattr(users, "_servers", lambda *_: [])
    monkeypatch.setattr(provision_files, "read_configs", lambda _: {"redis": config})
    users.begin_stopped(ScriptRun(built.with_tables(table), (), print, print), None)
    assert built.phase is phase


def test_an_acl_file_is_refused_on_stopped_nodes_with_users(
    built: Environment, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(users, "_servers", lambda *_: [])
    save_phase(built.folder, USERS)
    files = provision_files.read_files(built, built.node("redis1"), "redis1", [ROLE])
    edited = [replace(file, current=f"{MANAGED}\naclfile /etc/users.acl\n") for file in files]
    with pytest.raises(NotApplicable, match=r"uses the ACL file /etc/users\.acl"):
        users.check(built, None, {"redis1": edited})


@pytest.mark.parametrize(("number", "has_setinfo"), [("7.0.15", False), ("8.0.2", True)])
def test_running_server_gets_the_rules_of_its_own_version(
    built: Environment, number: str, has_setinfo: bool
) -> None:
    server = users.RunningServer(built.node("redis1"), "redis", 6379, {}, Version("Redis", number))
    wanted = users._wanted(built.planned(USERS), server, "redis1")
    assert ("+client|setinfo" in wanted["monitor"]) is has_setinfo
