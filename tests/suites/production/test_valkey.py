"""Debian's Valkey on existing machines. The tests build on each other."""

import shutil

import pytest

from redis_ha import state
from redis_ha.nodes.environment import opened
from tests.contract.inv import Inv
from tests.suites.support import advice
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import (
    NAME,
    check_late_disk,
    machines,
    reboot,
    repack,
    shell,
    wait_for_status,
)

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(1200)]
VALKEY = '[redis]\nproduct = "valkey"\n'
ALLOW = '["failover", "restore", "down --purge-data"]'
PIN = "/etc/apt/preferences.d/valkey"


def test_unfit_machines_are_refused_before_any_change(machines):
    machines.accept_host_keys()
    shell(machines, "apt-get -qq install redis-tools", "server2")
    shell(machines, rf"printf 'Package: valkey*\nPin: version *\nPin-Priority: -1\n' >{PIN}")
    result = machines.inventory(VALKEY)("up")
    shell(machines, "apt-get -qq purge redis-tools", "server2")
    shell(machines, f"rm {PIN}")
    assert result.status == 2
    assert "redis2: `redis.product` is valkey, but the machine has Redis's packages" in result.error
    assert "redis3: the repositories have no Valkey 8" in result.error
    shell(machines, "! command -v valkey-server", "server1")


@pytest.fixture(scope="module", params=["false", "true"], ids=["plain", "tls"])
def inv(machines, request):
    machines.accept_host_keys()
    inv = machines.inventory(f"{VALKEY}[access]\ntls = {request.param}\n", allow=ALLOW)
    succeeded(inv("up"))
    succeeded(inv("connect", "--", "SET", "cart", "books"))
    return inv


def has_cart(inv):
    return succeeded(inv("connect", "--", "GET", "cart")).out.strip() == "books"


def test_servers_are_valkey_and_a_second_run_changes_nothing(inv):
    assert succeeded(inv("status")).out.count("Valkey 8.") == 3
    assert wait_for_status(inv)["warnings"] == []
    assert " 0 changed" in succeeded(inv("provision")).out


def test_guard_hands_over(inv):
    succeeded(inv("failover", "--confirm", NAME, "--load", "0.2"))
    assert "handed over to" in succeeded(inv("logs.guard")).out


def test_only_our_units_start_at_boot(inv, machines):
    reboot(machines, "server1", "server2", "server3")
    wait_for_status(inv)
    assert has_cart(inv)
    assert shell(machines, "systemctl list-units --no-legend 'valkey*'") == ""


def test_upgrade_installs_newer_valkey(inv, machines):
    suffix = "+ha3" if "tls = true" in inv.inventory.read_text() else "+ha2"
    repack(machines.environment.sentinel_nodes, "offer", suffix)
    succeeded(inv("upgrade"))
    repack(machines.environment.sentinel_nodes, "keep")
    assert shell(machines, "dpkg-query --show valkey-server").strip().endswith(suffix)
    assert shell(machines, "systemctl is-enabled valkey-server || true").strip() == "disabled"
    assert wait_for_status(inv)["warnings"] == []


def test_backup_is_restored(inv, tmp_path):
    file = succeeded(inv("backup", "--to", str(tmp_path), "--json")).record["path"]
    succeeded(inv("connect", "--", "DEL", "cart"))
    succeeded(inv("restore", file, "--yes"))
    assert has_cart(inv)


@pytest.fixture
def environment(inv):
    with opened(str(inv.inventory), "hosts") as environment:
        yield environment


def test_purge_of_redis_tools_deletes_nothing(inv, machines, environment):
    with advice.losing_no_write(environment):
        for name in ("server1", "server2", "server3"):
            shell(machines, "apt-get -qq install redis-tools; apt-get -qq purge redis-tools", name)
            shell(machines, "id redis; ls /etc/redis/redis.conf /var/lib/redis/appendonlydir", name)
        assert "lost its data folder" not in succeeded(inv("up")).err
    assert shell(machines, "readlink /usr/bin/redis-cli").strip() == "valkey-cli"
    assert wait_for_status(inv)["warnings"] == []


def test_up_rescues_the_data_of_folders_that_are_deleted_on_all_machines(
    inv, machines, environment
):
    with advice.losing_no_write(environment):
        for name in ("server1", "server2", "server3"):
            shell(machines, "rm -rf /var/lib/redis /var/log/redis /etc/redis", name)
        advice.check_lost_folders(inv, environment)
    assert has_cart(inv)


def test_named_set_runs_beside_it_and_is_left(inv, machines):
    name, port = ("jobs", 6381) if "tls = true" in inv.inventory.read_text() else ("cache", 6380)
    named = Inv(machines.folder / f"suite-of-valkey-{name}.toml", "hosts")
    text = inv.inventory.read_text().replace("26379", f"2{port}")
    text = text.replace("[redis]", f'[sentinel]\nmaster_name = "{name}"\n[redis]\nport = {port}')
    named.inventory.write_text(f'instance = "{name}"\n{text}')
    named.folder.mkdir(parents=True, exist_ok=True)
    try:
        shutil.copy(state.folder(NAME, "hosts") / "known_hosts", named.folder)
        succeeded(named("up"))
        assert succeeded(named("status")).out.count("Valkey 8.") == 3
        check_late_disk(named)
        succeeded(named("leave", "--yes"))
        shell(machines, f"systemctl restart redis-{name}-server redis-{name}-sentinel")
    finally:
        shutil.rmtree(named.folder.parent, ignore_errors=True)
    for node in machines.environment.sentinel_nodes:
        shell(machines, f"systemctl disable --now redis-{name}-{{sentinel,server}}", node.name)


def test_purge_removes_units_and_data(inv, machines):
    succeeded(inv("down", "--purge-data", "--confirm", NAME))
    assert shell(machines, "ls /var/lib/redis; find /etc/systemd -name 'redis-se*.service'") == ""
