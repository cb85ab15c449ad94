"""Each procedure, with the set that it starts from."""

from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial
from unittest.mock import patch

from redis_ha import state
from redis_ha.backup import restore
from redis_ha.backup.rdb import BackupFile
from redis_ha.backup.request import RestoreRequest
from redis_ha.cluster.changing import restart
from redis_ha.encryption import Key
from redis_ha.inventory.access import Access
from redis_ha.nodes.environment import Environment
from redis_ha.operations import lifecycle, maintenance, renewal, rotation, status
from redis_ha.provision import replacement, uninstall, upgrade
from redis_ha.provision.scripts import ScriptRun
from tests.unit.procedures import sets
from tests.unit.procedures.fake import rdb
from tests.unit.procedures.fake.fake_set import FakeProvider, FakeSet, three_nodes
from tests.unit.procedures.fake.modules import FLUSH
from tests.unit.procedures.state_folders import lose_folder, recover
from tests.unit.procedures.steps import stop, up


def check(fake):
    fake.provision(is_check=True)


@dataclass(frozen=True)
class Procedure:
    """A procedure with the set on which it begins.

    Args:
        tables: what changes in the inventory.
        check: its `--check`. By default it is that of `provision`; None if no check applies.
    """

    begin: Callable
    run: Callable = FakeSet.provision
    tables: tuple = ()
    check: Callable | None = check

    def prepare(self, fake):
        self.begin(fake)
        fake.change(*self.tables)
        return fake.save()


def rotate(fake):
    assert not rotation.rotate(fake.environment, "", fake.on_step, fake.log).waiting


def backup():
    path = state.STATE / "backup.rdb"
    return BackupFile(path, path.stat().st_size, 1)


def write_backup():
    state.STATE.mkdir(exist_ok=True)
    (state.STATE / "backup.rdb").write_bytes(rdb.dump({"of": "yesterday"}))


def with_backup(fake):
    sets.with_one_password(fake)
    write_backup()


def up_from_backup(fake):
    lifecycle.up(
        ScriptRun.for_servers(fake.environment, fake.on_step, fake.log),
        backup=(backup().path, Key()),
    )


def undo(fake):
    request = RestoreRequest(file="", until="", without=FLUSH["id"], key=Key())
    with request.planned(fake.environment, fake.log, is_check=False) as plan:
        plan.apply(fake.on_step, fake.log)


def leave(fake, *, is_check=False):
    uninstall.leave(fake.environment, fake.log, opens_ports=False, is_check=is_check)


def just_adopted(fake):
    sets.adopt(sets.foreign(fake))
    fake.forget_events()


def adopt_and_provision(fake):
    sets.adopt(fake)
    fake.provision()


def down_and_up(fake):
    lifecycle.down(fake.environment)
    lifecycle.up(ScriptRun.for_servers(fake.environment, fake.on_step, fake.log))


def with_updates(fake):
    for machine in sets.with_one_password(fake).world.machines.values():
        machine.has_update = True


def without_state_folder(fake):
    lose_folder(sets.with_users(fake))


def with_stopped_replica(fake):
    sets.with_one_password(fake).machine("redis3").stop("redis")
    fake.forget_events()


def without_master(fake):
    stop(sets.with_one_password(fake))
    fake.forget_events()


def maintain_master(fake):
    maintenance.begin(fake.environment, "redis1", fake.log)
    maintenance.end(fake.environment, "redis1")


def with_replaced_master(fake):
    up(sets.with_one_password(fake))
    first, *others = fake.topology.nodes
    fake.topology = replace(fake.topology, nodes=(replace(first, name="redis4", host=14), *others))
    fake.forget_events()


def up_on_existing_machines(fake):
    with (
        patch.object(replacement, "ExistingMachines", FakeProvider),
        patch.object(Environment, "with_inventory", lambda old, new: fake.open(new, old.folder)),
    ):
        up(fake)


def with_redis(**settings):
    return (replace(three_nodes().redis, **settings),)


PROCEDURES = {
    "first provision": Procedure(lambda _: None),
    "live setting": Procedure(sets.with_one_password, tables=with_redis(maxmemory="100mb")),
    "restart": Procedure(sets.with_one_password, tables=with_redis(databases=32)),
    "restart in place": Procedure(
        sets.with_one_password, partial(FakeSet.provision, in_place=True), with_redis(databases=32)
    ),
    "down and up": Procedure(sets.with_one_password, down_and_up),
    "rolling restart": Procedure(sets.with_one_password, FakeSet.restart_rolling),
    "upgrade": Procedure(
        with_updates, FakeSet.upgrade, check=lambda fake: upgrade.pending(fake.environment)
    ),
    "users on": Procedure(sets.with_one_password, tables=(Access(users=True),)),
    "users off": Procedure(sets.with_users, tables=(Access(users=False),)),
    "TLS on": Procedure(sets.with_one_password, tables=(Access(users=False, tls=True),)),
    "TLS off": Procedure(sets.with_tls, tables=(Access(users=False),)),
    "rotation of users": Procedure(sets.with_users, rotate),
    "rotation of one password": Procedure(sets.with_one_password, rotate),
    "restore": Procedure(
        with_backup,
        lambda fake: restore.restore(fake.environment, backup(), fake.on_step, fake.log),
        check=lambda fake: restore.require_loadable(fake.environment, backup()),
    ),
    "undo": Procedure(sets.with_one_password, undo, check=None),  # its check holds files
    "up from a backup": Procedure(lambda _: write_backup(), up_from_backup),
    "renewal": Procedure(
        sets.with_tls, lambda fake: renewal.renew(fake.environment, fake.on_step, fake.log)
    ),
    "new CA": Procedure(
        sets.with_tls,
        lambda fake: renewal.replace_authority(fake.environment, fake.on_step, fake.log, bool),
    ),
    "adoption": Procedure(sets.foreign, adopt_and_provision, check=None),
    "first provision of adopted servers": Procedure(just_adopted),
    "leave": Procedure(sets.adopted, leave, check=partial(leave, is_check=True)),
    "removal": Procedure(with_replaced_master, up_on_existing_machines, check=None),
    "restart of all": Procedure(
        sets.with_one_password, lambda fake: restart.restart_all(fake.environment), check=None
    ),
    "recovery of secrets": Procedure(without_state_folder, recover, check=None),
    "heal": Procedure(
        with_stopped_replica, lambda fake: status.heal(fake.environment, fake.log), check=None
    ),
    "maintenance": Procedure(sets.with_one_password, maintain_master, check=None),
    "chosen data": Procedure(without_master, partial(FakeSet.provision, data_from="redis2")),
}
