"""redis_ha/provision/access/users.py: which users a server gets, and when a change is refused."""

from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.cluster.acl import parse_users
from redis_ha.cluster.config_file import MANAGED
from redis_ha.errors import NotApplicable
from redis_ha.inventory.access import Access, ApplicationUser
from redis_ha.nodes.accounts import Phase, read_phase, save_phase
from redis_ha.nodes.environment import Environment
from redis_ha.provision import files as provision_files
from redis_ha.provision.access import users
from redis_ha.provision.access.users import RunningServer
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles.adopted import Adopted
from redis_ha.roles.redis import ROLE, Redis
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


def server(built: Environment, *lines: str) -> RunningServer:
    return RunningServer(built.node("redis1"), "redis", 6379, parse_users(lines))


def commands(built: Environment, phase: Phase, *lines: str) -> list[str]:
    """Return the user of each command that a server with these users gets."""
    asked, planned = server(built, *lines), built.planned(phase)
    wanted = users._wanted(planned, asked, "redis1")
    return [" ".join(words[1:3]) for words in users._commands(built, asked, wanted)]


def test_server_gets_missing_and_changed_users(built: Environment) -> None:
    names = ("app", "backup", "console", "guard", "monitor", "operator", "replica", "sentinel")
    assert commands(built, ADDING) == [f"SETUSER {name}" for name in names]
    right = f"user operator on {built.accounts.rule('user_operator')} ~* &* +@all"
    assert "SETUSER operator" not in commands(built, ADDING, right)
    assert "SETUSER operator" in commands(built, ADDING, right.replace("~*", "~a"))
    assert "SETUSER default" in commands(built, USERS)


def test_user_that_left_the_inventory_is_deleted(built: Environment) -> None:
    save_phase(built.folder, USERS)
    built = built.with_secrets(builders.secrets_with("user_shop"))
    ours = f"user shop on {built.accounts.rule('user_shop')} ~shop:* +@all"
    assert "DELUSER shop" in commands(built, USERS, ours)
    assert "DELUSER shop" not in commands(built, USERS, "user shop on #00ff ~shop:* +@all")
    shop = built.with_tables(Access(users=(ApplicationUser(name="shop", keys=("shop:*",)),)))
    assert "DELUSER shop" not in commands(shop, USERS, ours)


def test_one_password_has_all_rights(built: Environment) -> None:
    assert commands(built, REMOVING, "user default on #00ff ~* &* +get") == ["SETUSER default"]


def test_users_of_others_with_the_same_name_are_refused(built: Environment) -> None:
    own = f"user app on {built.accounts.rule('user_app')} ~* +@all"
    users._require_free_names(built, [server(built, own, "user other on #00ff ~* +@all")])
    with pytest.raises(NotApplicable, match=r"^redis1 has another user `app`, whose name access\."):
        users._require_free_names(built, [server(built, "user app on #00ff ~* +@all")])


def test_acl_file_is_refused(built: Environment) -> None:
    builders.make_folders(built)
    files = provision_files.read_files(built, built.node("redis1"), "redis1")
    users._require_no_acl_file({"redis1": files})
    files = [replace(file, current="dir /data\naclfile users.acl\n") for file in files]
    with pytest.raises(NotApplicable, match=r"redis\.conf names the ACL file /data/users\.acl"):
        users._require_no_acl_file({"redis1": files})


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
    with pytest.raises(NotApplicable, match=r"names the ACL file /etc/users\.acl"):
        users.check(built, None, {"redis1": edited})
