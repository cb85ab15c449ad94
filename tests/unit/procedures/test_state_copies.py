"""Copies of a state folder: which ones the servers accept, and what makes one out of date."""

import shutil

import pytest

from redis_ha import encryption
from redis_ha.errors import ConfirmationNeeded, RedisHaError
from redis_ha.inventory.access import Access
from redis_ha.nodes import identity
from redis_ha.operations import rotation, secrets_export
from tests.unit.procedures import sets
from tests.unit.procedures.state_folders import FOREIGN, OUTDATED, add_user, folder_of, rotate, up

pytestmark = pytest.mark.slow

VARIABLE = "REDIS_HA_USER_APP_PASSWORD"


def forget_identity(fake):
    (folder_of(fake) / identity.FILE).unlink()


def begin_rotation(fake):
    fake.add_application("app", fake.environment.secrets["user_app"])
    assert rotation.rotate(fake.environment, "app", fake.on_step, fake.log).waiting


@pytest.mark.parametrize("change", [rotate, begin_rotation, add_user])
def test_folder_without_an_identity_needs_every_password(fake, change):
    *_, copy = fake.save()
    change(fake)
    forget_identity(fake)
    identity.require_own(fake.environment)

    fake.load((*fake.save()[:-1], copy))
    forget_identity(fake)
    identity.require_own(fake.environment, is_reading=True)
    with pytest.raises(RedisHaError, match=FOREIGN):
        fake.provision()
    assert fake.events == []


def test_variables_and_users_of_others_are_no_sign_of_an_old_copy(fake, monkeypatch):
    monkeypatch.setenv(VARIABLE, "the-first-one")
    fake.provision()
    monkeypatch.setenv(VARIABLE, "the-second-one")
    fake.machine("redis2").files["/etc/redis/redis.conf"] += b"user own on #" + b"a" * 64 + b"\n"
    forget_identity(fake)
    assert len(identity.require_own(fake.environment)) == 3


def test_export_without_an_identity_does_not_inherit_one(fake, monkeypatch, tmp_path):
    for name in ("encrypt", "decrypt"):
        monkeypatch.setattr(encryption, name, lambda source, target, _: shutil.copy(source, target))
    forget_identity(fake)
    secrets_export.export(fake.environment, tmp_path / "export", "age1")
    rotate(fake)
    secrets_export.take_over(fake.environment, tmp_path / "export", encryption.Key())
    with pytest.raises(RedisHaError, match=FOREIGN):
        fake.provision()


def known(fake):
    return (folder_of(fake) / identity.FILE).read_text()


@pytest.mark.parametrize("command", [up, lambda fake: fake.provision()])
def test_unconfirmed_change_keeps_the_identity(fake, command):
    before = known(fake)
    fake.add_application("app", fake.environment.secrets["user_app"])
    fake.change(Access(tls=True))
    with pytest.raises(ConfirmationNeeded):
        command(fake)
    assert known(fake) == before


def test_refused_rotation_keeps_the_identity(fake, monkeypatch):
    before = known(fake)
    monkeypatch.setenv(VARIABLE, fake.environment.secrets["user_app"])
    with pytest.raises(RedisHaError, match="overrides this password"):
        rotate(fake)
    assert known(fake) == before


@pytest.mark.parametrize("access", [Access(users=False, tls=True), Access(users=True)])
@pytest.mark.parametrize("is_stopped", [False, True])
def test_copy_from_before_tls_or_users_is_refused(empty, access, is_stopped):
    fake = sets.with_one_password(empty)
    *_, copy = fake.save()
    if is_stopped:
        fake.environment.provider.down(purge=False)
    fake.change(access)
    up(fake)
    fake.load((*fake.save()[:-1], copy))
    with pytest.raises(RedisHaError, match=OUTDATED):
        fake.provision()
