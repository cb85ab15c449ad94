"""The sets with which scenarios begin. Each function takes empty machines and returns them."""

from functools import wraps

from redis_ha import inventory, state
from redis_ha.cluster.judging import existing
from redis_ha.inventory.access import Access
from redis_ha.operations import adoption
from redis_ha.providers import HOSTS
from redis_ha.secrets import Secrets
from tests.unit.procedures.fake.machine import Machine

KEYS = {"cart": "3 books"}
PASSWORD = "of-another-tool"
FOREIGN_REDIS = f"""\
# Written by another tool
port 6379
dir /var/lib/redis
maxmemory 64mb
requirepass {PASSWORD}
masterauth {PASSWORD}
"""
FOREIGN_SENTINEL = f"""\
port 26379
sentinel monitor shop 192.0.2.11 6379 2
sentinel auth-pass shop {PASSWORD}
sentinel down-after-milliseconds shop 5000
"""


def _healthy(install):
    """Add `KEYS` to a set, and let it run for a minute. Later tests get a copy."""
    saved = {}

    @wraps(install)
    def load(fake):
        if (kind := (fake.provider, fake.topology.nodes)) not in saved:
            install(fake)
            fake.write(**KEYS)
            fake.sleep(60)
            saved[kind] = fake.save()
        fake.load(saved[kind])
        return fake

    return load


def install(fake):
    """Only `up` installs production servers."""
    if fake.provider == HOSTS:
        fake.run("up")
    else:
        fake.provision()


@_healthy
def with_users(fake):
    install(fake)


@_healthy
def with_one_password(fake):
    fake.change(Access(users=False))
    install(fake)


@_healthy
def with_tls(fake):
    fake.change(Access(users=False, tls=True))
    install(fake)


@_healthy
def foreign(fake):
    """Another tool has installed the servers."""
    for number in (1, 2, 3):
        machine = Machine(fake.world, f"redis{number}", f"192.0.2.1{number}")
        fake.world.machines[machine.name], machine.has_packages = machine, True
        replica = "replicaof 192.0.2.11 6379\n" if number > 1 else ""
        for process, text in (("redis", FOREIGN_REDIS + replica), ("sentinel", FOREIGN_SENTINEL)):
            machine.files[machine.config_path(process)] = text.encode()
            machine.start(process)


def adopt(fake):
    """Adopt foreign servers; the next commands use their inventory."""
    login = existing.ExistingLogin(
        Secrets({"redis": PASSWORD, "sentinel": ""}), connect=fake.connect
    )
    found = existing.discover([existing.Endpoint("192.0.2.11", 26379)], "", login)
    path = state.STATE / "shop.toml"
    backup = adoption.adopt(found, path, {}, fake.log, fake.open)
    fake.topology, fake.provider = inventory.load(str(path)), HOSTS
    return backup


def adopted(fake):
    """Foreign servers have their guards."""
    adopt(foreign(fake))
    fake.provision()
    fake.forget_events()
    return fake
