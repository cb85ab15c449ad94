"""Servers refuse another state folder, and a lost one can be made again."""

import pytest

from redis_ha import secrets
from redis_ha.errors import NotApplicable, RedisHaError, TimedOut
from redis_ha.nodes import identity
from redis_ha.operations import lifecycle, rotation
from redis_ha.operations.secrets_recovery import Recovery
from redis_ha.operations.status import read_status
from tests.unit.procedures import sets
from tests.unit.procedures.state_folders import (
    FOREIGN,
    OUTDATED,
    add_user,
    as_earlier_release,
    folder_of,
    lose_folder,
    recover,
    rotate,
    up,
    with_users_and_tls,
)

pytestmark = pytest.mark.slow


def lose_passwords(fake):
    (folder_of(fake) / secrets.FILE).unlink()


def keep_only_passwords(fake):
    text = (folder_of(fake) / secrets.FILE).read_text()
    lose_folder(fake)
    (folder_of(fake) / secrets.FILE).write_text(text)


def use_other_folder(fake):
    lose_folder(fake)
    fake.environment.secrets.save(folder_of(fake))
    identity.remember(folder_of(fake), ["other"])


def identities(fake):
    return {machine.text(identity.ON_NODE) for machine in fake.world.machines.values()}


@pytest.mark.parametrize(
    "loss", [lose_folder, lose_passwords, keep_only_passwords, use_other_folder]
)
@pytest.mark.parametrize("is_old", [False, True])
def test_other_folder_changes_nothing_although_no_server_can_refuse_it(empty, loss, is_old):
    fake = sets.with_tls(empty)
    lifecycle.down(fake.environment)
    if is_old:
        as_earlier_release(fake)
    loss(fake)
    fake.forget_events()
    had_passwords = (folder_of(fake) / secrets.FILE).exists()
    with pytest.raises(RedisHaError, match=FOREIGN):
        up(fake)
    assert (fake.events, (folder_of(fake) / secrets.FILE).exists()) == ([], had_passwords)


@pytest.mark.parametrize("command", [read_status, lifecycle.down, lambda one: one.require_up()])
def test_every_command_on_existing_machines_names_the_lost_folder(in_production, fake, command):
    lose_folder(fake)
    with pytest.raises(RedisHaError, match=FOREIGN):
        command(fake.environment)
    assert (fake.events, (folder_of(fake) / secrets.FILE).exists()) == ([], False)


def test_earlier_release_gets_an_identity_and_a_colleague_takes_it(fake):
    as_earlier_release(fake)
    fake.provision()
    (name,) = identities(fake)
    assert name
    assert fake.events == [f"redis{number} install identity" for number in (1, 2, 3)]
    (folder_of(fake) / identity.FILE).unlink()
    fake.provision()
    assert identities(fake) == {name} == {(folder_of(fake) / identity.FILE).read_text()}


@pytest.mark.parametrize("change", [rotate, add_user])
def test_copy_from_before_a_new_password_reads_and_does_not_replace_it(fake, change):
    *_, copy = fake.save()
    change(fake)
    fake.load((*fake.save()[:-1], copy))
    identity.require_own(fake.environment, is_reading=True)
    with pytest.raises(RedisHaError, match=OUTDATED):
        fake.provision()
    assert fake.events == []


def test_recovery_locks_out_no_client(empty):
    fake = with_users_and_tls(empty)
    before, certificates = (
        fake.environment.secrets,
        [one.certificate for one in fake.world.servers()],
    )
    clients = [
        fake.add_application(user, before[name])
        for user, name in (("app", "user_app"), ("default", "redis"), ("operator", "user_operator"))
    ]
    lose_folder(fake)
    assert recover(fake) == Recovery(
        ("app", "operator", "console", "monitor", "backup", "proxy"), (), True
    )
    assert [name for name in fake.restarts() if " " not in name] == ["redis2", "redis3", "redis1"]
    assert (fake.problems(), fake.keys()) == ([], [sets.KEYS] * 3)

    assert {one.certificate for one in fake.world.servers()} == {*certificates}
    assert all(client.is_connected for client in clients)
    assert {address for address, _ in fake.world.refused_logins} == {"192.0.2.1"}  # this tool
    fake.forget_events()
    fake.provision()
    assert fake.events == []


@pytest.mark.night
def test_rotation_removes_the_lost_passwords(fake):
    lost = fake.environment.secrets["user_app"]
    lose_folder(fake)
    recover(fake)
    assert rotation.rotate(fake.environment, "console", fake.on_step, fake.log).done == ("console",)
    assert fake.master.users["app"].accepts(lost)
    assert "app" in rotation.rotate(fake.environment, "", fake.on_step, fake.log).done
    assert not any(server.users["app"].accepts(lost) for server in fake.world.servers())
    assert fake.environment.secrets.rotating == ("user_monitor", "user_backup")


def test_rotation_after_a_recovery_keeps_the_one_password_for_services(empty):
    fake = sets.with_one_password(empty)
    old = fake.environment.secrets.redis
    lose_folder(fake)
    recover(fake)
    assert rotation.rotate(fake.environment, "", fake.on_step, fake.log).waiting.keys() == {
        "default"
    }
    assert fake.master.users["default"].accepts(old)


@pytest.mark.parametrize(
    ("begin", "loss"),
    [
        (sets.with_one_password, use_other_folder),
        (sets.with_tls, lose_folder),
        (sets.adopted, lose_folder),
        (with_users_and_tls, keep_only_passwords),
        (sets.with_one_password, lambda fake: (folder_of(fake) / secrets.FILE).write_text("{")),
    ],
)
def test_nothing_restarts_if_the_login_of_this_tool_is_known(empty, begin, loss):
    fake = begin(empty)
    before = fake.environment.secrets
    loss(fake)
    assert recover(fake).kept == ()
    after = fake.environment.secrets
    assert (after.redis, after.sentinel) == (before.redis, before.sentinel)
    assert [event for event in fake.events if not event.endswith("install inventory.json")] == [
        f"redis{number} install identity" for number in (1, 2, 3)
    ]


def overload_master(fake, seconds):
    fake.master.overloaded_until_s = fake.world.now_s + seconds


def test_recovery_waits_for_an_overloaded_master(fake):
    lose_folder(fake)
    fake.after("redis3 stop redis", overload_master, fake, 20)
    recover(fake)
    assert [name for name in fake.restarts() if " " not in name] == ["redis2", "redis3", "redis1"]
    assert (fake.problems(), fake.keys()) == ([], [sets.KEYS] * 3)


def test_recovery_stops_at_a_silent_master_and_resumes(fake):
    lose_folder(fake)
    fake.after("redis3 stop redis", overload_master, fake, 3600)
    with pytest.raises(TimedOut, match=r"redis1 answers on its own node, but not.*does not answer"):
        recover(fake)
    assert fake.restarts() == ["redis2", "redis3"]

    overload_master(fake, 0)
    assert "app" in recover(fake).kept
    assert (fake.problems(), fake.keys()) == ([], [sets.KEYS] * 3)


def test_recovery_adds_the_password_again_after_a_config_rewrite(fake):
    lose_folder(fake)
    sentinel = fake.world.server_at(fake.machine("redis2").address, 26379)
    fake.after("redis2 put back /etc/redis/sentinel.conf", sentinel.rewrite)
    recover(fake)
    assert fake.events.count("redis2 stop sentinel") == 2
    assert (fake.problems(), fake.keys()) == ([], [sets.KEYS] * 3)


def test_recovery_of_stopped_servers(fake):
    lost = fake.environment.secrets["user_app"]
    lifecycle.down(fake.environment)
    fake.environment.provider.up(fake.log)
    lose_folder(fake)
    recover(fake)
    assert (fake.keys(), fake.master.users["app"].accepts(lost)) == ([sets.KEYS] * 3, True)


@pytest.mark.night
@pytest.mark.parametrize("event", [5, 14])
def test_second_run_ends_an_interrupted_recovery(fake, event):
    client = fake.add_application("app", fake.environment.secrets["user_app"])
    lose_folder(fake)
    fake.world.interrupt_at = event
    with pytest.raises(KeyboardInterrupt):
        recover(fake)
    assert "app" in recover(fake).kept
    assert (fake.problems(), fake.keys(), client.is_connected) == ([], [sets.KEYS] * 3, True)


def test_servers_of_another_tool_have_nothing_to_recover(empty):
    with pytest.raises(NotApplicable, match="nothing to recover"):
        recover(sets.foreign(empty))
    assert empty.events == []
