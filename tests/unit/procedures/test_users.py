"""From one password to ACL users and back, while an application stays connected."""

from dataclasses import replace

import pytest

from redis_ha.errors import NotApplicable
from redis_ha.inventory.access import Access, ApplicationUser
from redis_ha.nodes.accounts import Phase
from tests.unit.procedures import sets

SHOP = ApplicationUser(name="shop", keys=("shop:*",))


@pytest.fixture
def one_password(empty):
    return sets.with_one_password(empty)


def change(fake, users, **options):
    fake.change(Access(users=users))
    fake.provision(**options)


def logins(fake):
    """Return the users of all connections."""
    return {client.user for server in fake.world.servers() for client in server.clients}


def assert_undisturbed(fake, application):
    assert (fake.world.refused_logins, fake.problems(), application.is_connected) == ([], [], True)
    assert not [event for event in fake.events if event.endswith(("stop redis", "stop sentinel"))]


def test_every_program_gets_its_own_user(one_password):
    fake = one_password
    application = fake.add_application("default", fake.environment.secrets.redis)
    change(fake, True)
    assert_undisturbed(fake, application)
    assert fake.environment.phase is Phase.USERS
    assert logins(fake) == {"replica", "sentinel", "peer", "guard", "default"}
    assert [one for one in fake.master.clients if one.user == "default"] == [application.client]
    for server in fake.world.servers():
        assert not server.users["default"].may("ACL", "LIST")
        assert server.restarted().users == server.users


def test_way_back_leaves_only_default(fake):
    application = fake.add_application("default", fake.environment.secrets.redis)
    change(fake, False)
    assert_undisturbed(fake, application)
    assert (fake.environment.phase, logins(fake)) == (Phase.ONE_PASSWORD, {"default"})
    for server in fake.world.servers():
        assert [*server.restarted().users] == [*server.users] == ["default"]
        assert server.users["default"].may("ACL", "LIST")


def test_writes_pause_while_a_replica_that_they_need_connects_again(one_password):
    fake = one_password
    fake.change(replace(fake.topology.redis, min_replicas_to_write=2))
    change(fake, True)
    commands = [
        event.split()[3] for event in fake.events if event.startswith("redis1 redis CLIENT")
    ]
    assert commands == ["PAUSE", "KILL", "UNPAUSE"] * 2


def test_user_of_an_application_comes_and_goes_and_others_stay(fake):
    fake.master.set_user("mine", ["on", ">secret", "+get"])
    change(fake, (SHOP,))
    assert fake.add_application("shop", fake.environment.secrets["user_shop"]).is_connected
    change(fake, True)
    assert {"shop", "mine"} & {*fake.master.users, *fake.master.restarted().users} == {"mine"}


def test_rights_that_were_changed_by_hand_are_restored(fake):
    fake.redis("redis2").set_user("sentinel", ["-slaveof"])
    assert fake.problems()
    fake.provision()
    assert fake.problems() == []


def test_user_of_another_owner_is_not_replaced(one_password):
    one_password.redis("redis2").set_user("app", ["on", ">theirs", "+get"])
    with pytest.raises(NotApplicable, match=r"^redis2 already has a user `app`"):
        change(one_password, True)
    assert (one_password.events, one_password.environment.phase) == ([], Phase.ONE_PASSWORD)


def test_acl_file_is_refused(one_password):
    one_password.machine("redis2").files["/etc/redis/redis.conf"] += b"aclfile users.acl\n"
    with pytest.raises(NotApplicable, match=r"uses the ACL file /var/lib/redis/users\.acl"):
        change(one_password, True)
    assert one_password.events == []


def test_stopped_servers_start_with_users(one_password):
    fake = one_password
    fake.environment.provider.down(purge=False)
    fake.environment.provider.up(fake.log)
    change(fake, True)
    assert (fake.environment.phase, fake.keys()) == (Phase.USERS, [sets.KEYS] * 3)
    assert "default" not in logins(fake)
