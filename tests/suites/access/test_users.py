"""A running set changes from one password to ACL users and back while clients write."""

import json
import time
from contextlib import suppress
from dataclasses import dataclass
from threading import Thread

import pytest
import redis
from redis.exceptions import AuthenticationError, NoPermissionError

from redis_ha import secrets
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import connect, connection, redis_client, send
from redis_ha.drill.checks import Writes
from redis_ha.inventory.access import Access, ApplicationUser
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.environment import Environment
from redis_ha.operations import rotation
from redis_ha.operations.rotation import Rotation
from redis_ha.provision.apply import provision_required
from redis_ha.provision.scripts import OnStep, ScriptRun, StepResult
from redis_ha.roles import users
from redis_ha.verdict.read import read_verdict
from redis_ha.wait import wait_until
from tests.suites.support.steps import acl_log, kill_master
from tests.suites.support.writes_under_load import under_load

ODD = """a,b+c#d&e%f$HOME "g'"""


@dataclass(frozen=True)
class Result:
    """What a change did.

    Args:
        refused: the entries of ACL LOG on all servers.
    """

    environment: Environment
    writes: Writes
    refused: list[str]


@pytest.fixture(scope="module")
def changed(environment: Environment) -> Result:
    """Turn users on, with odd passwords, and kill the master, while clients write."""
    file = environment.folder / secrets.FILE
    odd = dict.fromkeys({*users.SECRETS, "user_shop"} - users.SAVED_BY_SENTINEL, ODD)
    file.write_text(json.dumps(json.loads(file.read_text()) | odd))
    shop = ApplicationUser(name="shop", keys=("shop:*",))
    with_users = environment.with_tables(Access(users=(shop,))).with_secrets()

    def change() -> None:
        provision_required(ScriptRun.for_servers(with_users, print))
        kill_master(with_users)

    assert environment.phase is Phase.ONE_PASSWORD
    acl_log(environment, "RESET")
    writes = under_load(with_users, change, "users")
    return Result(with_users, writes, acl_log(with_users))


def test_change_and_failover_lose_no_write(changed: Result) -> None:
    assert changed.environment.phase is Phase.USERS
    assert changed.writes.acknowledged > 0
    assert changed.writes.lost == 0


def test_no_login_and_no_command_was_refused(changed: Result) -> None:
    assert changed.refused == []


def test_second_run_changes_nothing(changed: Result) -> None:
    steps: list[str] = []
    provision_required(
        ScriptRun.for_servers(changed.environment, lambda step: steps.append(step.result))
    )
    assert {*steps} == {"ok"}


ADMINISTRATION = (
    "ACL LIST",
    "BGREWRITEAOF",
    "CLIENT KILL TYPE normal",
    "CONFIG GET requirepass",
    "CONFIG SET maxmemory 1",
    "FAILOVER",
    "FLUSHALL",
    "MODULE LIST",
    "MONITOR",
    "REPLICAOF NO ONE",
    "SAVE",
    "SHUTDOWN NOSAVE",
    "SLOWLOG GET",
    "SWAPDB 0 1",
)


@pytest.mark.parametrize("user", ["app", None], ids=["app", "default"])
@pytest.mark.parametrize("command", ADMINISTRATION)
def test_application_may_not_administer(changed: Result, user: str | None, command: str) -> None:
    environment = changed.environment
    secret = environment.secrets["user_app"] if user else environment.secrets.redis
    client = connect(environment.redis_nodes[0].address, 6379, secret, name=None, user=user)
    with pytest.raises(NoPermissionError):
        send(client, *command.split())
    client.close()


ALLOWED = {
    "redis": {"flushdb", "info", "keys", "restore", "role", "sort", "sort_ro"},
    "sentinel": {
        *("info", "role", "sentinel|get-master-addr-by-name", "sentinel|master"),
        *("sentinel|masters", "sentinel|replicas", "sentinel|sentinels", "sentinel|slaves"),
    },
}
"""Commands of the categories `admin` and `dangerous` that applications need."""
MOST_ARGUMENTS = 10


@pytest.mark.parametrize("role", ALLOWED)
@pytest.mark.parametrize("user", ["app", "default"])
def test_no_other_administrative_command_is_allowed(changed: Result, role: str, user: str) -> None:
    """The server is asked: most of these commands would break it if they were allowed."""
    environment = changed.environment
    node = environment.redis_nodes[0]
    port = {"redis": 6379, "sentinel": node.spec.sentinels[0]}[role]
    options = environment.client_options(role)
    with connection(node.name, node.address, port, **options) as client:
        names = {*send(client, "ACL", "CAT", "admin"), *send(client, "ACL", "CAT", "dangerous")}
        allowed = {name for name in names if may_run(client, user, name)}
    assert len(names) > len(ALLOWED[role])
    assert allowed <= ALLOWED[role]


def may_run(client: redis.Redis, user: str, name: str) -> bool:
    """Return whether a user may run a command, with as many arguments as it needs."""
    for arguments in range(MOST_ARGUMENTS):
        with suppress(redis.ResponseError):  # too few or too many
            words = *name.split("|"), *["1"] * arguments
            return bool(send(client, "ACL", "DRYRUN", user, *words) == "OK")
    return False  # this server does not have it


WRONG_LOGINS = {
    "wrong password": ("wrong",),
    "wrong password of a user": ("app", "wrong"),
    "password of another user": ("operator", "{default}"),
    "unknown user": ("nobody", "{default}"),
    "no password": (),
}


@pytest.mark.parametrize("role", ["redis", "sentinel"])
@pytest.mark.parametrize("login", WRONG_LOGINS)
def test_wrong_login_is_refused(changed: Result, role: str, login: str) -> None:
    environment = changed.environment
    node = environment.redis_nodes[0]
    port = {"redis": 6379, "sentinel": node.spec.sentinels[0]}[role]
    words = [word.format(default=environment.secrets[role]) for word in WRONG_LOGINS[login]]
    with connect(node.address, port, "", name=None) as client:
        if words:
            with pytest.raises(AuthenticationError):
                client.execute_command("AUTH", *words)
        with pytest.raises(AuthenticationError):
            client.execute_command("PING")


def test_user_of_the_inventory_has_only_its_keys(changed: Result) -> None:
    snapshot = query.read_snapshot(changed.environment)
    address = changed.environment.node(str(snapshot.master)).address
    password = changed.environment.secrets["user_shop"]
    client = connect(address, 6379, password, name=None, user="shop")
    assert client.set("shop:1", "a")
    assert client.delete("shop:1")
    for command in ("GET app:1", "SET app:1 a", "SCAN 0", "KEYS shop:*", "FLUSHDB", "RANDOMKEY"):
        with pytest.raises(NoPermissionError):
            send(client, *command.split())
    client.close()


def test_missing_rights_are_named_and_restored(changed: Result) -> None:
    environment = changed.environment

    def problems() -> set[tuple[str, str]]:
        return {(one.kind, one.node) for one in read_verdict(environment).problems}

    wait_until(problems, accept=lambda found: not found, what="no problem", timeout_s=60)
    # On the master, the missing rights would break the running replication.
    node = environment.node(query.read_snapshot(environment).replicas[-1].name)
    with redis_client(environment, node) as client:
        send(client, "ACL", "SETUSER", "sentinel", "-slaveof")
        send(client, "ACL", "SETUSER", "replica", "-psync", "-replconf")
    assert {("sentinel_rights", node.name), ("server_rights", node.name)} <= problems()
    assert "replica_login" in dict(problems())
    provision_required(ScriptRun.for_servers(environment, print))
    wait_until(problems, accept=lambda found: not found, what="no problem", timeout_s=60)


def rotate_twice(
    environment: Environment, user: str, on_step: OnStep = print
) -> tuple[Rotation, Rotation]:
    """Change all passwords while clients write with that of a user, and again afterwards."""
    results = list[Rotation]()

    def rotate() -> None:
        results.append(rotation.rotate(environment, "", on_step, print))

    before = environment.secrets[user]
    writes = under_load(environment, rotate, "rotation")  # the writers keep the old password
    assert (writes.acknowledged > 0, writes.lost) == (True, 0)
    assert accepts(environment, user, before)
    rotate()
    assert not accepts(environment, user, before)
    assert accepts(environment, user, environment.secrets[user])
    return results[0], results[1]


def test_rotation_keeps_an_old_password_that_is_in_use(
    changed: Result, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rotation, "WATCH_S", 2.0)
    with_users = changed.environment
    before = with_users.secrets
    address = with_users.redis_nodes[0].address
    shop = connect(address, 6379, before["user_shop"], name=None, user="shop")
    late_client = Thread(target=read_until_refused, args=(shop,), daemon=True)

    def connect_late(step: StepResult) -> None:
        if (step.node, step.step) == ("redis1", "guard") and not late_client.ident:
            late_client.start()

    first, second = rotate_twice(with_users, "user_app", connect_late)
    assert {*first.waiting} == {"app", "shop"}
    assert {*first.done} == {*users.USERS, "default"} - {"app"}
    assert second == Rotation(("app", "shop"))
    assert all(before[name] != with_users.secrets[name] for name in users.SECRETS)


def read_until_refused(client: redis.Redis) -> None:
    """Read through one connection, as an application that does not know the new password."""
    while True:
        try:
            client.get("shop:1")
        except AuthenticationError:
            return
        except redis.RedisError:
            pass
        time.sleep(0.05)


def accepts(environment: Environment, secret: str, password: str) -> bool:
    """Return whether every Redis accepts a password of `app` or `default`."""
    results = set()
    for node in environment.redis_nodes:
        user = secret.removeprefix("user_") if secret in users.SECRETS else None
        client = connect(node.address, 6379, password, name=None, user=user)
        try:
            results.add(bool(client.ping()))
        except AuthenticationError:
            results.add(False)
        client.close()
    return results == {True}


def test_way_back_loses_no_write(changed: Result) -> None:
    back = changed.environment.with_tables(Access(users=False))
    acl_log(back, "RESET")
    with_password = back.planned(Phase.ONE_PASSWORD)  # clients that send only a password
    writes = under_load(
        with_password,
        lambda: provision_required(ScriptRun.for_servers(back, print)),
        "one-password",
    )
    assert back.phase is Phase.ONE_PASSWORD
    assert (writes.acknowledged > 0, writes.lost) == (True, 0)
    assert acl_log(back) == []


def test_only_password_changes_without_a_lost_write(
    changed: Result, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(rotation, "WATCH_S", 2.0)
    with_password = changed.environment.with_tables(Access(users=False))
    assert with_password.phase is Phase.ONE_PASSWORD
    first, second = rotate_twice(with_password, "redis")
    assert [*first.waiting] == ["default"]
    assert second == Rotation(("default",))
    steps: list[str] = []
    provision_required(ScriptRun.for_servers(with_password, lambda step: steps.append(step.result)))
    assert {*steps} == {"ok"}
