"""New passwords: which ones the servers accept, during a rotation and after it."""

from dataclasses import replace

import pytest

from redis_ha.cli import secrets as task
from redis_ha.cluster.changing import switchover
from redis_ha.errors import CheckFailed, NotApplicable, RedisHaError
from redis_ha.inventory.access import Access, ApplicationUser
from redis_ha.operations import drift, rotation
from tests.unit.procedures import sets
from tests.unit.procedures.fake.fake_set import APPLICATION

pytestmark = pytest.mark.slow


def rotate(fake, only="app", **options):
    return rotation.rotate(fake.environment, only, fake.on_step, fake.log, **options)


def accepted(fake, password, user="app"):
    """Return the answers of all servers, now and after a restart."""
    servers = [one for server in fake.world.servers() for one in (server, server.restarted())]
    return {server.users[user].accepts(password) for server in servers}


def test_only_the_new_password_is_valid_in_the_end(fake):
    before = fake.environment.secrets
    assert rotate(fake) == rotation.Rotation(("app",))
    after = fake.environment.secrets
    assert accepted(fake, before["user_app"]) == {False}
    assert accepted(fake, after["user_app"]) == {True}
    assert (after.rotating, after["user_guard"]) == ((), before["user_guard"])


@pytest.mark.parametrize("begin", [sets.with_users, sets.with_one_password])
def test_no_login_of_a_node_is_refused(empty, begin):
    fake = begin(empty)
    environment = fake.environment
    old = environment.secrets.redis
    rotation.rotate(environment, "", fake.on_step, fake.log)
    assert (fake.world.refused_logins, fake.problems()) == ([], [])
    assert accepted(fake, old, "default") == {False}
    assert environment.secrets == fake.environment.secrets  # the caller has the new ones
    assert not [event for event in fake.events if event.endswith("stop redis")]


def test_progress_names_the_phases_and_not_each_server(fake):
    fake.lines.clear()
    rotate(fake, "")
    assert fake.lines == [
        "updating the servers and the services",
        "removing the old passwords on trial",
    ]


def test_password_in_use_stays_valid_until_its_client_has_the_new_one(fake):
    old = fake.environment.secrets["user_app"]
    application = fake.add_application("app", old)
    assert rotate(fake) == rotation.Rotation((), {"app": [APPLICATION]})
    assert (accepted(fake, old), application.is_connected) == ({True}, True)

    application.login = ("app", fake.environment.secrets["user_app"])
    fake.sleep(60)
    assert rotate(fake, "") == rotation.Rotation(("app",))
    assert (accepted(fake, old), application.is_connected) == ({False}, True)


def test_idle_client_keeps_the_old_password(fake):
    old = fake.environment.secrets["user_app"]
    fake.master.accept(APPLICATION, "app", old)  # it connects again only for its next command
    fake.sleep(5)
    assert rotate(fake) == rotation.Rotation((), {"app": [APPLICATION]})
    assert accepted(fake, old) == {True}
    assert "did not connect again" in fake.lines[-1]


@pytest.mark.parametrize("is_proxied", [True, False], ids=["behind a proxy", "a service"])
def test_new_connection_from_a_node_is_only_trusted_without_a_proxy(fake, monkeypatch, is_proxied):
    address, old, clients = fake.machine("redis2").address, fake.environment.secrets["user_app"], []
    monkeypatch.setattr(
        rotation, "_proxied", lambda _: {f"{address}:50000"} if is_proxied else set()
    )

    def connect_late(line):
        if line == "removing the old passwords":
            fake.sleep(5)
            clients.append(fake.master.accept(address, "app", old))

    rotation.revoke(fake.environment, "app", fake.on_step, connect_late)
    assert clients[0].is_open is not is_proxied


def test_rotation_can_be_finished_although_a_client_sends_a_wrong_password(fake):
    old = fake.environment.secrets["user_app"]
    with pytest.raises(NotApplicable, match="--finish: no rotation of app has begun"):
        rotate(fake, finish=True)
    fake.add_application("app", "mistyped")
    assert rotate(fake).waiting == {"app": [APPLICATION]}
    new = fake.environment.secrets["user_app"]
    assert rotate(fake, "", finish=True) == rotation.Rotation(("app",))
    assert (accepted(fake, old), accepted(fake, new)) == ({False}, {True})


def test_files_do_not_differ_after_a_rotation_and_a_new_master(fake):
    rotate(fake, "default")
    switchover.switch_over(fake.environment)
    assert drift.examine(fake.environment).drifted == []


def test_earlier_refused_login_does_not_keep_the_old_password(fake):
    fake.master.accept(APPLICATION, "app", "mistyped")
    fake.sleep(60)
    assert rotate(fake).done == ("app",)


def test_ctrl_c_in_the_trial_keeps_the_old_password(fake):
    old = fake.environment.secrets["user_app"]
    application, start = fake.add_application("app", old), fake.save()
    rotate(fake)
    kill = fake.events.index(f"redis1 redis CLIENT KILL {application.address}")
    fake.load(start)
    fake.world.interrupt_at = kill + 1
    with pytest.raises(KeyboardInterrupt):
        rotate(fake)
    assert accepted(fake, old) == {True}


@pytest.mark.parametrize("process", ["redis", "sentinel"])
def test_no_rotation_while_a_server_is_down(fake, process):
    before = fake.environment.secrets
    fake.machine("redis3").stop(process)
    fake.forget_events()
    with pytest.raises(NotApplicable, match=r"redis3.* must answer first"):
        rotate(fake)
    assert (fake.events, fake.environment.secrets) == ([], before)


def test_no_rotation_of_adopted_servers(empty):
    with pytest.raises(NotApplicable, match="adopted servers"):
        rotate(sets.adopted(empty), "")


def test_no_rotation_in_the_middle_of_a_change_of_users(fake):
    fake.change(Access(users=False))
    fake.world.interrupt_at = 20
    with pytest.raises(KeyboardInterrupt):
        fake.provision()
    with pytest.raises(NotApplicable, match="change of ACL users is unfinished"):
        rotate(fake)


def test_unknown_user_is_refused(fake):
    with pytest.raises(RedisHaError, match=r"unknown user `ap` \(did you mean `app`\?\)"):
        rotate(fake, "ap")
    with pytest.raises(RedisHaError, match="unknown user `app`"):
        rotate(sets.with_one_password(fake))


def test_user_who_has_left_the_inventory_does_not_block_later_rotations(fake):
    fake.change(Access(users=(ApplicationUser(name="shop"),)))
    fake.provision()
    fake.add_application("shop", fake.environment.secrets["user_shop"])
    assert rotate(fake, "shop").waiting
    fake.change(Access(users=True))
    assert "app" in rotate(fake, "").done
    assert fake.status()["warnings"] == []


@pytest.fixture
def on_machines(empty, in_production):
    """Return a function that rotates the passwords of production servers."""

    def run(only="", **options):
        return rotation.rotate(empty.environment, only, empty.on_step, empty.log, **options)

    return run


@pytest.mark.parametrize("finish", [False, True])
def test_first_run_in_production_keeps_the_passwords_of_applications(on_machines, fake, finish):
    fake.change(Access(users=(ApplicationUser(name="shop"),)))
    fake.provision()
    old = fake.environment.secrets
    logins = {"app": old["user_app"], "shop": old["user_shop"]}
    assert [*on_machines().waiting] == ["app", "default", "shop"]
    assert [accepted(fake, logins[user], user) for user in logins] == [{True}] * 2
    assert fake.master.users["default"].accepts(old.redis)
    assert accepted(fake, old["user_guard"], "guard") == {False}
    (reminder,) = fake.status()["warnings"]
    assert reminder.startswith("the old passwords of app, default, shop are still valid; ")
    assert drift.examine(fake.environment).drifted == []

    assert on_machines(finish=finish) == rotation.Rotation(("app", "default", "shop"))
    assert [accepted(fake, logins[user], user) for user in logins] == [{False}] * 2
    assert fake.status()["warnings"] == []


def test_first_run_in_production_keeps_the_only_password(empty, on_machines):
    fake = sets.with_one_password(empty)
    old = fake.environment.secrets.redis
    assert [*on_machines().waiting] == ["default"]
    assert (fake.master.restarted().users["default"].accepts(old), fake.problems()) == (True, [])
    assert on_machines().done == ("default",)
    assert accepted(fake, old, "default") == {False}


def test_run_that_continues_an_interrupted_one_still_keeps_them(on_machines, fake):
    old = fake.environment.secrets["user_app"]
    fake.world.interrupt_at = 8
    with pytest.raises(KeyboardInterrupt):
        on_machines("app")
    assert fake.environment.secrets.old("user_app") == old
    assert ([*on_machines().waiting], accepted(fake, old)) == (["app"], {True})
    assert on_machines().done == ("app",)


@pytest.mark.parametrize("state", ["no rotation", "after the first run", "interrupted"])
@pytest.mark.parametrize("only", ["app", ""])
def test_revoking_ends_every_password_that_was_valid(on_machines, fake, state, only):
    leaked = {fake.environment.secrets["user_app"]}
    if state == "interrupted":
        fake.world.interrupt_at = 8
        with pytest.raises(KeyboardInterrupt):
            on_machines("app")
    elif state == "after the first run":
        on_machines()
    leaked.add(current := fake.environment.secrets["user_app"])
    thief = fake.add_application("app", current)
    fake.sleep(5)
    result = rotation.revoke(fake.environment, only, fake.on_step, fake.log)
    assert ("app" in result.created, result.created, result.waiting) == (True, result.done, {})
    assert [accepted(fake, password) for password in leaked] == [{False}] * len(leaked)
    assert (accepted(fake, fake.environment.secrets["user_app"]), thief.is_connected) == (
        {True},
        False,
    )


def test_revoking_the_only_password_in_the_middle_of_a_rotation(empty, on_machines):
    fake = sets.with_one_password(empty)
    on_machines()
    leaked = fake.environment.secrets.redis
    rotation.revoke(fake.environment, "", fake.on_step, fake.log)
    assert (accepted(fake, leaked, "default"), fake.problems()) == ({False}, [])


@pytest.mark.parametrize(("roles", "count"), [(("site",), 0), (("proxy",), 1)])
def test_advice_names_only_the_clients_without_an_installed_login(fake, roles, count):
    assert rotation.without_installed_login(fake.environment) is None
    nodes = fake.topology.nodes
    web1 = replace(nodes[0], name="web1", host=21, roles=("site",), sentinels=())
    app1 = replace(web1, name="app1", host=22, roles=roles)
    fake.topology = replace(fake.topology, nodes=(*nodes, web1, app1))
    others = rotation.without_installed_login(fake.environment)
    assert others == [fake.environment.node("app1").address] * count
    assert task._hand_out(others).count("connect env") == count


def test_output_says_what_was_created_and_removed_and_what_comes_next(on_machines, fake, capsys):
    with pytest.raises(CheckFailed, match=r"connect env.* causes one failed request"):
        task._show_rotation(on_machines("app"))
    assert capsys.readouterr().out == "new passwords: app\nold passwords removed: none\n"
    task._show_rotation(on_machines("app"))
    created, removed, advice = capsys.readouterr().out.splitlines()
    assert (created, removed) == ("new passwords: none", "old passwords removed: app")
    assert "--revoke" in advice
