"""Lose, age and recover the state folder of the fake set."""

import shutil

from redis_ha.inventory.access import Access, ApplicationUser
from redis_ha.nodes import identity
from redis_ha.operations import lifecycle, rotation, secrets_recovery
from redis_ha.provision.scripts import ScriptRun
from tests.unit.procedures import sets

FOREIGN = (
    r"^the servers of redis1, redis2, redis3 belong to another state folder: .*secrets.recover"
)
OUTDATED = r"is out of date: .* of redis1, redis2, redis3; .*secrets.export.*secrets.import"


@sets._healthy
def with_users_and_tls(fake):
    fake.change(Access(tls=True))
    sets.install(fake)


def folder_of(fake):
    return fake.environment.folder


def lose_folder(fake):
    shutil.rmtree(folder_of(fake))


def as_earlier_release(fake):
    (folder_of(fake) / identity.FILE).unlink()
    for machine in fake.world.machines.values():
        machine.remove(identity.ON_NODE)


def up(fake):
    return lifecycle.up(ScriptRun.for_servers(fake.environment, fake.on_step, fake.log))


def recover(fake):
    return secrets_recovery.recover(fake.environment, fake.on_step, fake.log)


def rotate(fake):
    rotation.rotate(fake.environment, "app", fake.on_step, fake.log)


def add_user(fake):
    fake.change(Access(users=(ApplicationUser(name="shop"),)))
    fake.provision()
