"""Sets that share three servers and an application server, with TLS and the firewall.

The tests build on each other: a set of 0.7.0 gets a neighbour, and in the end both have left.
"""

import json
import re
import shlex
import shutil
import subprocess
from contextlib import ExitStack
from statistics import median
from typing import get_args

import pytest

from redis_ha import ports, state
from redis_ha.inventory.hosts import DisturbingCommand
from redis_ha.text import endpoint
from redis_ha.wait import wait_until
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import JUMP, NAME, install_release, machines, repack
from tests.suites.support.neighbours import COMMANDS, SharedSet

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(1200)]

TABLES = """
[access]
tls = true
allow_from = ["{operator}"]

[backup]
folder = "{folder}/backups"
history_hours = 1

[[nodes]]
name = "app1"
address = "{address}"
roles = ["proxy"]
"""


@pytest.fixture(scope="module")
def sessions(machines):
    address = machines.addresses[JUMP]
    tables = TABLES.format(
        address=address, operator=ports.own_address(address), folder=machines.folder
    )
    machines.accept_host_keys()
    yield SharedSet(
        machines, machines.inventory(tables, allow=json.dumps(get_args(DisturbingCommand)))
    )
    for folder in state.STATE.glob(f"{NAME}-*"):
        shutil.rmtree(folder)


@pytest.fixture(scope="module")
def cache(sessions):
    return sessions.named("cache", "cache", 6380)


@pytest.fixture(scope="module")
def queues(sessions):
    return sessions.named("queues", "queues", 6381)


@pytest.fixture(scope="module")
def servers(machines):
    return [node for name, node in machines.environment.nodes.items() if name != JUMP]


@pytest.fixture(scope="module")
def single_pauses():
    return []


def refusal(shared, *args):
    result = shared.inv(*args)
    assert result.status == 2, result.err
    return result.error


def wait_ready(shared):
    """Return the record of `status` once a failover would work."""
    return wait_until(
        lambda: shared.inv("status", "--json"),
        accept=lambda result: not result.status and result.record["failover_ready"],
        what="the set is healthy",
        timeout_s=180,
    ).record


def lose_masters_machine(machines, *sets):
    """Return the longest pause of these sets when the machine with all masters loses its power."""
    master, provider = wait_ready(sets[0])["master"], machines.environment.provider
    for shared in sets[1:]:
        if wait_ready(shared)["master"] != master:
            succeeded(shared.inv("switchover", master))
            wait_ready(shared)
    machine = [master.replace("redis", "server")]
    with ExitStack() as stack:
        writers = [stack.enter_context(shared.writing()) for shared in sets]
        provider.cut_power(machine)
        for writes in writers:
            writes.wait_for_more()
        provider.restore_power(machine)
        machines.environment.node(*machine).close()
        assert master not in [wait_ready(shared)["master"] for shared in sets]
    return max(writes.longest_pause_s for writes in writers)


def test_set_of_0_7_0_gets_no_neighbour_before_its_upgrade(sessions, cache, tmp_path):
    install_release(sessions.inv, tmp_path, "0.7.0")
    before = cache.footprint()
    assert "0.8.0" in refusal(cache, "up")
    assert cache.footprint() == before
    sessions.upgrade()


def test_single_set_survives_the_loss_of_a_machine(machines, sessions, single_pauses):
    single_pauses += [lose_masters_machine(machines, sessions) for _ in range(3)]


def test_neighbour_is_installed(sessions, cache):
    with sessions.undisturbed():
        succeeded(cache.inv("up"))
        with cache.undisturbed():
            succeeded(cache.inv("up"))
    assert wait_ready(cache)["warnings"] == []


@pytest.mark.parametrize(
    ("instance", "port", "cause"),
    [
        ("third", 6379, "`nodes.sentinels`"),
        ("third", 6380, "`proxy.status_port`"),
        ("cache", 6382, 'instance = "cache"'),
    ],
)
def test_name_and_ports_of_a_neighbour_are_refused(sessions, instance, port, cause):
    third = sessions.named("third", instance, port)
    before = third.footprint()
    assert cause in refusal(third, "up")
    assert third.footprint() == before


def test_system_users_read_only_their_own_data_and_passwords(machines, sessions, cache):
    def readable(node, user, shared):
        passwords = shared.inv.secrets
        patterns = [
            *passwords,
            *(text.encode().hex() for text in passwords),
            shared.inv.inventory.name,
        ]
        search = (
            "grep",
            "-rlsFf",
            "-",
            "/etc",
            "/run",
            "/tmp",
            "/usr/local",
            "/var/lib",
            "/var/log",
        )
        command = ("runuser", "-u", user, "--", *search, "--exclude-dir=apt", "--exclude-dir=dpkg")
        return node.feed("\n".join(patterns), *command, sudo=True).stdout

    server = machines.environment.node("server1")
    for shared in (sessions, cache):
        with shared.client() as client:
            client.set("secret", shared.inv.inventory.name)
            assert client.wait(2, 10_000) == 2
    for own, other in ((sessions, cache), (cache, sessions)):
        layout = own.topology.layout
        assert layout.data in readable(server, layout.account, own)
        assert layout.proxy_config in readable(machines.jump, layout.proxy_account, own)
        assert not readable(server, layout.account, other)
        assert not readable(machines.jump, layout.proxy_account, other)


def test_both_sets_survive_the_loss_of_a_machine(
    machines, sessions, cache, single_pauses, time_limit
):
    pauses = [lose_masters_machine(machines, sessions, cache) for _ in range(3)]
    print(f"pauses of one set: {single_pauses}, of two: {pauses}")  # noqa: T201
    time_limit(median(pauses), median(single_pauses) + 1)


def test_maintenance_needs_both_sets_on_the_same_machine(sessions, cache):
    first = succeeded(cache.inv("maintenance", "redis1", "on")).out
    assert f"maintenance redis1 on --inventory {sessions.inv.inventory} " in first
    assert sessions.inv("maintenance", "redis2", "on").status == 1
    second = succeeded(sessions.inv("maintenance", "redis1", "on")).out
    assert f"status --inventory {cache.inv.inventory} " in second
    for shared in (sessions, cache):
        succeeded(shared.inv("maintenance", "redis1", "off"))


@pytest.mark.parametrize("fault", ["partition", "disk-full"])
def test_drill_of_a_machine_is_refused(sessions, cache, fault):
    assert cache.topology.name in refusal(sessions, "failover", fault, "--confirm", NAME)


def test_upgrade_leaves_the_restart_to_the_neighbour(servers, sessions, cache):
    for number, (own, other) in enumerate(((cache, sessions), (sessions, cache))):
        repack(servers, "offer", f"+ha{number}")
        with other.writing() as writes:
            assert f"`{other.topology.name}`" in succeeded(own.inv("upgrade")).err
            assert writes.errors == []
            assert "upgrade`" in "".join(wait_ready(other)["warnings"])
            succeeded(other.inv("upgrade"))
        assert wait_ready(other)["warnings"] == []


def test_undo_brings_back_a_flushed_database(sessions, cache):
    with sessions.undisturbed(), cache.client() as client:
        keys = client.dbsize()
        client.flushdb()
        flush = succeeded(cache.inv("history", "--json")).record["deletions"][-1]["id"]
        succeeded(cache.inv("restore", "--without", flush, "--confirm", cache.topology.name))
        assert client.dbsize() == keys > 0


def run_beside(own, other, line, status):
    name, key = own.topology.name, own.machines.folder / "age.key"
    folder = own.machines.folder / name
    if not key.exists():
        subprocess.run(["age-keygen", "-o", key], check=True, capture_output=True)
    recipient, backup = re.findall(r"age1\w+", key.read_text())[0], next(folder.glob("*.rdb"), "")
    args = shlex.split(
        line.format(name=name, folder=folder, key=key, recipient=recipient, backup=backup)
    )
    own.trust_hosts_of(other)  # a purge forgets them
    with other.undisturbed():
        result = own.inv(*args)
    assert result.status == status, result.out + result.err


@pytest.mark.parametrize(("line", "status"), COMMANDS)
def test_task_of_a_named_set_leaves_the_other_alone(sessions, cache, line, status):
    run_beside(cache, sessions, line, status)


def test_named_set_restarts_without_redis_ha(machines, servers):
    units = ("redis-cache-sentinel", "redis-cache-server")
    for node in servers:
        assert not node.run("test", "-e", "/usr/local/lib/redis-sets/cache", check=False).ok
        node.run("systemctl", "restart", *units, sudo=True)
        node.run("systemctl", "disable", "--now", *units, sudo=True)
    machines.jump.run("systemctl", "disable", "--now", "redis-cache-proxy", sudo=True)


def test_named_set_moves_in_from_a_redis_on_its_server(machines, servers, sessions, queues):
    source, cli = servers[0], ("redis-cli", "-p", "7000")
    options = ("--port", "7000", "--protected-mode", "no", "--dir", "/srv")
    source.run(
        "systemd-run",
        "--service-type=notify",
        "redis-server",
        *options,
        "--supervised",
        "systemd",
        sudo=True,
    )
    source.run(*cli, "SET", "job", "waiting")
    assert "another program" in refusal(sessions.named("third", "third", 7000), "up")
    url = f"redis://{endpoint(machines.addresses[source.name], 7000)}"
    with sessions.undisturbed():
        succeeded(queues.inv("up", "--from", url, "--yes"))
    with queues.client() as client:
        assert client.get("job") == b"waiting"
    assert "NOREPLICAS" in source.run(*cli, "SET", "job", "late").stdout
    assert "port 7000" in succeeded(queues.inv("maintenance", "redis1", "on")).out
    succeeded(queues.inv("maintenance", "redis1", "off"))


@pytest.mark.parametrize(("line", "status"), COMMANDS)
def test_task_of_the_set_without_a_name_leaves_the_other_alone(sessions, queues, line, status):
    run_beside(sessions, queues, line, status)
