"""Each procedure as its task runs it on production servers, with the set that it starts from."""

from collections.abc import Callable
from dataclasses import dataclass, replace

from redis_ha import state
from redis_ha.errors import CheckFailed
from redis_ha.inventory.access import Access
from redis_ha.inventory.hosts import Hosts
from redis_ha.operations import rotation
from redis_ha.providers import HOSTS
from redis_ha.provision import upgrade
from tests.unit.procedures import sets
from tests.unit.procedures.fake import rdb
from tests.unit.procedures.fake.fake_set import three_nodes
from tests.unit.procedures.fake.modules import FLUSH
from tests.unit.procedures.state_folders import lose_folder


def task(name, **options):
    return lambda fake: fake.run(name, **options)


up, provision, down = task("up"), task("provision"), task("down", confirm="default")
check = task("provision", check=True)


def with_host(spec, host):
    return replace(spec, host=host, address=f"192.0.2.{host}")


@dataclass(frozen=True)
class Procedure:
    """A procedure with the set on which it begins.

    Args:
        tables: what changes in the inventory.
        check: its `--check`. By default it is that of `provision`; None if no check applies.
    """

    begin: Callable
    run: Callable = up
    tables: tuple = ()
    check: Callable | None = check

    def prepare(self, fake):
        nodes = tuple(with_host(spec, spec.host) for spec in fake.topology.nodes)
        fake.provider, fake.topology = HOSTS, replace(fake.topology, nodes=nodes)
        fake.change(Hosts(allow=("down", "restart", "restore")))
        self.begin(fake)
        fake.change(*self.tables)
        return fake.save()


def rotate(fake):
    """The first run keeps the old passwords of applications, and the second removes them."""
    try:
        fake.run("secrets.rotate")
    except CheckFailed as error:
        if rotation.APPLICATIONS not in str(error):
            raise
        fake.run("secrets.rotate")


def backup():
    return state.STATE / "backup.rdb"


def write_backup():
    state.STATE.mkdir(exist_ok=True)
    backup().write_bytes(rdb.dump({"of": "yesterday"}))


def with_backup(fake):
    sets.with_one_password(fake)
    write_backup()


def restore(fake, **options):
    fake.run("restore", file=str(backup()), confirm="default", **options)


def just_adopted(fake):
    sets.adopt(sets.foreign(fake))
    fake.forget_events()


def adopt_and_provision(fake):
    sets.adopt(fake)
    provision(fake)


def down_and_up(fake):
    down(fake)
    up(fake)


def with_updates(fake):
    for machine in sets.with_one_password(fake).world.machines.values():
        machine.has_update = True


def without_state_folder(fake):
    lose_folder(sets.with_users(fake))


def with_stopped_replica(fake):
    sets.with_one_password(fake).machine("redis3").stop("redis")
    fake.forget_events()


def without_master(fake):
    down(sets.with_one_password(fake))
    fake.forget_events()


def maintain_master(fake):
    for change in ("on", "off"):
        fake.run("maintenance", node="redis1", state=change)


def with_replaced_master(fake):
    first, *others = sets.with_one_password(fake).topology.nodes
    fake.topology = replace(
        fake.topology, nodes=(with_host(replace(first, name="redis4"), 14), *others)
    )
    fake.forget_events()


def with_redis(**settings):
    return (replace(three_nodes().redis, **settings),)


PROCEDURES = {
    "first provision": Procedure(lambda _: None, check=None),  # only `up` takes new machines
    "live setting": Procedure(sets.with_one_password, tables=with_redis(maxmemory="100mb")),
    "restart": Procedure(sets.with_one_password, tables=with_redis(databases=32)),
    "restart in place": Procedure(
        sets.with_one_password, task("provision", in_place=True), with_redis(databases=32)
    ),
    "down and up": Procedure(sets.with_one_password, down_and_up),
    "switchover": Procedure(sets.with_one_password, task("switchover"), check=None),
    "rolling restart": Procedure(sets.with_one_password, task("restart", rolling=True)),
    "upgrade": Procedure(
        with_updates, task("upgrade"), check=lambda fake: upgrade.pending(fake.environment)
    ),
    "users on": Procedure(sets.with_one_password, tables=(Access(users=True),)),
    "users off": Procedure(sets.with_users, provision, (Access(users=False),)),
    "TLS on": Procedure(sets.with_one_password, tables=(Access(users=False, tls=True),)),
    "TLS off": Procedure(sets.with_tls, provision, (Access(users=False),)),
    "rotation of users": Procedure(sets.with_users, rotate),
    "rotation of one password": Procedure(sets.with_one_password, rotate),
    # The checks of `restore` upload or hold files.
    "restore": Procedure(with_backup, restore, check=None),
    "restore of a time": Procedure(
        sets.with_one_password,
        task("restore", until="2026-03-01 14:05", confirm="default"),
        check=None,
    ),
    "undo": Procedure(
        sets.with_one_password, task("restore", without=FLUSH["id"], confirm="default"), check=None
    ),
    "up from a backup": Procedure(
        lambda _: write_backup(), lambda fake: fake.run("up", from_=str(backup())), check=None
    ),
    "renewal": Procedure(sets.with_tls, task("certificates.renew")),
    "new CA": Procedure(sets.with_tls, task("certificates.renew", ca=True, yes=True)),
    "adoption": Procedure(sets.foreign, adopt_and_provision, check=None),
    "first provision of adopted servers": Procedure(just_adopted, provision),
    "leave": Procedure(sets.adopted, task("leave", yes=True), check=task("leave", check=True)),
    "removal": Procedure(with_replaced_master, check=None),
    "restart of all": Procedure(
        sets.with_one_password, task("restart", confirm="default"), check=None
    ),
    "recovery of secrets": Procedure(without_state_folder, task("secrets.recover"), check=None),
    "heal": Procedure(with_stopped_replica, task("heal"), check=None),
    "maintenance": Procedure(sets.with_one_password, maintain_master, check=None),
    "chosen data": Procedure(without_master, task("up", data_from="redis2")),
}
