"""With `access.default = false`, clients cannot be `default`, and Redis still loads its file."""

from dataclasses import replace

import pytest
import redis

from redis_ha import proc
from redis_ha.inventory.access import Access
from redis_ha.nodes import LOOPBACK
from redis_ha.wait import wait_until
from tests.bare_server import free_port
from tests.servers import SERVERS
from tests.unit.procedures.steps import is_ready


def turn_default_off(fake):
    fake.change(replace(fake.topology.table(Access), default=False))
    fake.provision()


def test_connected_clients_of_default_are_disconnected(fake):
    application = fake.add_application("default", fake.environment.secrets["redis"])
    assert application.is_connected
    turn_default_off(fake)
    assert not application.is_connected


def test_default_gets_all_rights_only_when_it_has_no_connections(fake):
    application = fake.add_application("default", fake.environment.secrets["redis"])
    user, states = fake.master.users["default"], []
    apply = user.apply

    def noting(rule):
        apply(rule)
        states.append((user.may("config", "set"), user.is_on or application.is_connected))

    user.apply = noting
    turn_default_off(fake)
    assert states[-1] == (True, False)
    assert (True, True) not in states


@pytest.mark.night
def test_real_server_loads_its_transactions(fake, tmp_path, monkeypatch):
    oldest = SERVERS[0]  # Redis 8.6 and the bundled Valkey load them with any rights
    oldest.provide()
    for name, value in oldest.variables.items():
        monkeypatch.setenv(name, value)
    turn_default_off(fake)
    lines = fake.machine("redis1").text("/etc/redis/redis.conf").splitlines()
    (default,) = (line for line in lines if line.startswith("user default off "))
    port, file = free_port(), tmp_path / "redis.conf"
    settings = f"bind {LOOPBACK}\nport {port}\ndir {tmp_path}\nappendonly yes\nappendfsync always\n"
    file.write_text(f"{settings}{default}\nuser app on >old ~* +@all\n")

    def connect(password="old"):
        return redis.Redis(LOOPBACK, port, username="app", password=password)

    program = str(oldest.folder / "bin/redis-server")
    for value in (1, 2):
        with (
            proc.background(program, str(file)),
            connect() as client,
        ):
            wait_until(lambda: is_ready(connect), what="the server answers", timeout_s=60)
            assert client.pipeline().incr("one").incr("two").execute() == [value, value]
            assert not client.exists("flushed")
            client.mset({"flushed": 1})
            client.pipeline().flushall().mset({"one": value, "two": value}).execute()
            with redis.Redis(LOOPBACK, port) as other, pytest.raises(redis.AuthenticationError):
                other.get("one")
