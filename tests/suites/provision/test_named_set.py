"""A named set can be rehearsed on local nodes."""

import socket

import pytest
import redis

from redis_ha.optional.proxy import service as proxy_service
from redis_ha.roles.users import APP
from tests.suites.support.local_set import started

PROXY = '[[nodes]]\nname = "app1"\nhost = 21\nroles = ["proxy"]\n'


def test_named_set_fails_over_and_is_purged(tmp_path):
    with started(tmp_path / "suite-of-named-set.toml", 198, PROXY, instance="cache") as nodes:
        folder, account = nodes.inv.folder, nodes.environment.accounts.of("redis", APP)
        proxy = (proxy_service.address(nodes.environment.node("app1")), 6379)
        login = {"username": account.user, "password": account.password}
        with redis.Redis(*proxy, **login) as client:
            assert client.pipeline(transaction=False).set("page", "text").wait(1, 4000).execute()[1]

        nodes.fail_over()

        with redis.Redis(*proxy, **login) as client:
            assert client.getdel("page") == b"text"
        for parent in ("etc", "var/lib", "usr/local/lib"):
            assert {path.name for path in folder.glob(f"*/{parent}/redis*")} == {"redis-sets"}
    assert not folder.exists()
    with pytest.raises(ConnectionRefusedError):
        socket.create_connection(proxy)
