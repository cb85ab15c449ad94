"""Every supported server: a change of master with and without ACL users, and its error messages."""

import os
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import pytest
import redis

from redis_ha import proc
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import acl
from redis_ha.cluster.reading.client import redis_client
from redis_ha.nodes.accounts import hashed
from redis_ha.nodes.start_failure import relevant_line
from redis_ha.places import PROJECT
from redis_ha.secrets import Secrets
from redis_ha.version import Version
from redis_ha.wait import wait_until
from tests import servers
from tests.servers import SERVERS, Server
from tests.suites.support.local_set import LocalSet, started, succeeded

FIRST_NETWORK = 41
ACCESS = {
    "password": "[access]\nusers = false\n",
    "users": """
[[access.users]]
name = "shop"
keys = ["shop:*"]

[[access.users]]
name = "report"
keys = ["shop:*"]
read_only = true
commands = ["client|list"]
""",
}


@pytest.fixture(params=SERVERS, ids=lambda server: server.name)
def server(request: pytest.FixtureRequest) -> Server:
    try:
        request.param.provide()
    except servers.Unavailable as error:
        (pytest.fail if servers.is_required() else pytest.skip)(str(error))
    return request.param


@pytest.mark.parametrize("access", [pytest.param("password", marks=pytest.mark.night), "users"])
def test_set_changes_its_master_and_loses_no_write(
    server: Server, access: str, tmp_path: Path
) -> None:
    inventory = tmp_path / f"{server.name}-{access}.toml".replace(".", "-", 1)
    network = FIRST_NETWORK + SERVERS.index(server) * len(ACCESS) + [*ACCESS].index(access)
    with started(inventory, network, ACCESS[access], server.variables) as nodes:
        nodes.fail_over()
        nodes.switch_over()

        status = nodes.status()
        running = {Version(node["server"], node["version"]).series for node in status["nodes"]}
        assert running == {server.version.series}
        for node in wait.wait_healthy(nodes.environment).nodes:
            assert ("shop" in acl.parse_users(node.users)) is (access == "users")
        # The servers have rewritten their files by now, each version in its own way.
        assert status["changed"] == []
        nodes.run("diff")
        assert_backup_counts_all_keys(nodes, tmp_path)


def assert_backup_counts_all_keys(nodes: LocalSet, folder: Path) -> None:
    """The command has the bundled server, which cannot read all that Redis 8 writes."""
    master = nodes.environment.node(str(wait.wait_healthy(nodes.environment).master))
    with redis_client(nodes.environment, master) as client:
        client.flushall()
        client.hset("cart", "book", "1")
        with suppress(redis.ResponseError):  # Redis 7.0 does not have the command
            client.hexpire("cart", 3600, "book")
        wait_until(lambda: client.wait(2, 100) == 2, what="both replicas confirm", timeout_s=60)
    backup = replace(nodes.inv, variables={})("backup", "--to", str(folder), "--json")
    assert succeeded(backup).record["keys"] == 1


TRIAL = "provision/redis/try.sh"
PASSWORD = "not-in-messages"
LOGIN = f"user shop on {hashed(PASSWORD)} >{PASSWORD}"
REFUSED = {
    "an unknown command": (f"{LOGIN} +nonsense", "'+nonsense'"),
    "a wrong rule": (f"{LOGIN} nonsense", "Error in user declaration"),
    "a word too many": (f"requirepass {PASSWORD} x", "wrong number of arguments"),
    "an open quote": (f'requirepass "{PASSWORD}', "Unbalanced quotes"),
    "TLS without a key": ("tls-replication yes", "No tls-cert-file configured"),
}
"""A line that Redis and Sentinel refuse, and a part of their message about the cause."""


@pytest.mark.parametrize("role", ["redis", "sentinel"])
@pytest.mark.parametrize(("line", "cause"), REFUSED.values(), ids=REFUSED)
def test_refused_configuration_is_reported_with_its_cause(
    server: Server, role: str, line: str, cause: str, tmp_path: Path
) -> None:
    (tmp_path / "tmp").mkdir()  # as on every local node
    config = tmp_path / "server.conf"
    config.write_text(f"port 0\nunixsocket s\n{line}\n")

    def output_of(*argv: object) -> str:
        variables = {**os.environ, **server.variables}
        result = proc.run(*map(str, argv), cwd=tmp_path, env=variables, check=False)
        assert not result.ok
        return result.stdout + result.stderr

    trial = output_of("bash", PROJECT / TRIAL, f"--{role}", config, "--root", tmp_path)
    log = output_of("redis-server", config, *(["--sentinel"] if role == "sentinel" else []))
    for message in (Secrets({}).masked(trial), relevant_line(log.splitlines())):
        assert cause in message
        assert PASSWORD not in message
        assert hashed(PASSWORD)[1:] not in message
