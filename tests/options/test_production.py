"""Containers as production servers: behind a jump host, and with a password for sudo.

The last test deletes their set.
"""

import shutil

import pytest

from redis_ha import state
from redis_ha.nodes.environment import opened
from tests.options.checklist import covers
from tests.options.command_line import Shell
from tests.suites.support import INVENTORIES
from tests.suites.support.machines import NAME, Machines, prepare

pytestmark = [pytest.mark.night, pytest.mark.needs("Docker"), pytest.mark.timeout(900)]

DISTURBANCES = {
    "benchmark": ("--json", "tests"),
    "drill": ("switchover --load 0.1 --json -", "rounds"),
    "failover": ("switchover --load 0.1 --json -", "rounds"),
    "memory": ("--fill 1mb --json", "made"),
    "write-and-read": ("--json", "written"),
}
"""The arguments of each task, and the field of its record with the work that it has done."""
ALLOW = [*(DISTURBANCES.keys() - {"memory"}), "memory --fill", "down --purge-data"]


@pytest.fixture(scope="module")
def servers(tmp_path_factory):
    with opened(str(INVENTORIES / "hosts.toml"), "docker") as containers:
        try:
            containers.provider.up(print)
            addresses = {name: node.address for name, node in containers.nodes.items()}
            machines = Machines(containers, addresses, tmp_path_factory.mktemp("owner"))
            prepare(machines)
            machines.accept_host_keys()
            yield machines
        finally:
            shutil.rmtree(state.STATE / NAME, ignore_errors=True)
            containers.provider.down(purge=True)


@pytest.fixture(scope="module")
def inv(servers):
    shell = Shell.of(servers.inventory(allow=str(ALLOW)))
    shell("up")
    return shell


@covers(f"{' '.join(DISTURBANCES)} --confirm --json")
def test_clients_are_disturbed_only_with_the_name_of_the_environment(inv, task):
    args, field = DISTURBANCES[task]
    assert f"--confirm {NAME}" in inv(f"{task} {args}", status=2).error
    record = inv(f"{task} {args} --confirm {NAME}").record
    assert (record[0] if task == "drill" else record)[field]


@covers("audit --json")
def test_audit_lists_a_command(inv):
    inv("switchover")
    entry = inv("audit --json").record[-1]
    assert (entry["command"].split()[-1], entry["result"]) == ("switchover", "ok")


@covers("down --purge-data")
def test_data_are_deleted(inv, servers):
    def data_files():
        command = ("find", "/var/lib", "-path", "/var/lib/redis*", "-name", "*.aof")
        return servers.environment.node("server1").run(*command, sudo=True).stdout

    assert data_files()
    inv(f"down --purge-data --confirm {NAME}")
    assert not data_files()
