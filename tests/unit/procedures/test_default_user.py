"""With `access.default = false`, clients cannot be `default`, and Redis still loads its file."""

from dataclasses import replace

import pytest
import redis

from redis_ha import proc
from redis_ha.inventory.access import Access
from redis_ha.nodes import LOOPBACK
from redis_ha.wait import wait_until
from tests.php.servers import free_port
from tests.servers import SERVERS
from tests.unit.procedures.test_fake_against_real import is_ready


def turn_default_off(fake):
    fake.change(replace(fake.topology.table(Access), default=False))
    fake.provision()


def test_connected_clients_of_default_are_disconnected(fake):
    application = fake.add_application("default", fake.environment.secrets["redis"])
    assert application.is_connected
    turn_default_off(fake)
    assert not application.is_connected


@pytest.mark.long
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
            with redis.Redis(LOOPBACK, port) as other, pytest.raises(redis.AuthenticationError):
                other.get("one")
