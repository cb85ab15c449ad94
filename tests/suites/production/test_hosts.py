"""The provider `hosts`: through a jump host, with a password for sudo, over IPv6."""

from ipaddress import ip_address
from pathlib import Path

import pytest

from redis_ha.nodes import audit
from redis_ha.ports import own_address
from tests.contract.inv import Inv
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import (
    NAME,
    PASSWORD,
    USER,
    Machines,
    check_late_disk,
    container,
    docker,
    freeze,
    machines,
    shell,
    wait_for_status,
)
from tests.suites.support.writes_under_load import LIGHT_LOAD

__all__ = ["machines"]


def test_unknown_host_key_stops_up_and_is_shown(machines: Machines) -> None:
    result = machines.inventory()("up")
    file = "/etc/ssh/ssh_host_ed25519_key.pub"
    fingerprint = machines.jump.run("ssh-keygen", "-lf", file).stdout.split()[1]
    assert result.status == 2
    assert fingerprint in result.error
    assert f"accept the key: `ssh {USER}@{machines.jump.address}`" in result.error


def test_refused_login_has_one_line(machines: Machines) -> None:
    machines.accept_host_keys()
    result = machines.inventory(user="outsider")("up")
    assert result.status == 1
    assert "no key is accepted" in result.error


@pytest.fixture(scope="module")
def inv(machines: Machines) -> Inv:
    """Return the command for the machines, on which the servers run."""
    machines.accept_host_keys()
    inv = machines.inventory(allow='["failover", "restore"]')
    up = inv("up")
    assert up.status == 0, up.err
    assert PASSWORD not in up.out + up.err
    return inv


def test_servers_run_on_the_machines(inv: Inv, machines: Machines) -> None:
    result = inv("status", "--json")
    assert result.status == 0, result.err
    assert result.record["healthy"]
    addresses = {node["address"] for node in result.record["nodes"]}
    assert addresses == {machines.addresses[f"server{number}"] for number in (1, 2, 3)}


def test_next_run_changes_nothing(inv: Inv) -> None:
    result = inv("provision")
    assert result.status == 0, result.err
    assert " 0 changed" in result.out


def test_second_operator_is_refused_and_changes_are_logged(inv: Inv, machines: Machines) -> None:
    with audit.locked([machines.environment.node("server2")]):
        refused = inv("switchover")
    assert refused.status == 2
    assert refused.error.startswith("redis-ha: redis2 is locked: ")
    first, *_, last = inv("audit", "--json").record
    assert (first["command"].split()[0], first["result"]) == ("up", "ok")
    assert "packages" in first["changes"]["redis3"]
    assert (last["result"], last["changes"]) == ("failed", {"redis1": [], "redis3": []})


@pytest.mark.night
def test_restore_works_with_a_password_for_sudo(inv: Inv, tmp_path: Path) -> None:
    file = inv("backup", "--to", str(tmp_path), "--json").record["path"]
    result = inv("restore", file, "--yes")
    assert result.status == 0, result.err
    assert PASSWORD not in result.out + result.err


def test_drill_needs_permission_and_confirmation(inv: Inv) -> None:
    refused, unconfirmed = inv("drill", "--confirm", NAME), inv("failover")
    assert (refused.status, unconfirmed.status) == (2, 2)
    assert "not allowed on the machines" in refused.error
    assert f"`--confirm {NAME}`" in unconfirmed.error


def test_restart_of_all_servers_at_once_needs_permission(inv: Inv) -> None:
    assert "not allowed on the machines" in inv("restart").error


def test_allowed_drill_loses_no_write(inv: Inv) -> None:
    result = inv("failover", "--confirm", NAME, "--load", str(LIGHT_LOAD))
    assert result.status == 0, result.err


def test_redis_waits_for_its_disk_however_late(inv: Inv) -> None:
    check_late_disk(inv)


@pytest.mark.timeout(900)  # two runs of `up`, and two waits that report why they give up
def test_firewall_admits_a_second_address(inv: Inv, machines: Machines) -> None:
    own, peer = (ip_address(machines.addresses[name]) for name in ("server3", "server1"))

    def connect_from(address: object) -> None:
        device = shell(machines, f"ip route get {peer}").partition(" dev ")[2].split()[0]
        flags = "nodad preferred_lft 0" if own.version == 6 else ""
        shell(machines, f"ip address add {address} dev {device} {flags}")
        shell(machines, f"ip route replace {peer} dev {device} src {address}")

    connect_from(own + 100)
    machines.inventory(f'[access]\nallow_from = ["{own_address(str(own))}"]\n')
    assert str(own + 100) in succeeded(inv("up")).err
    connect_from(own + 101)
    record = wait_for_status(inv, f"new connections of redis3, which come from {own + 101}")
    assert not record["failover_ready"]
    succeeded(inv("up"))
    wait_for_status(inv)


@pytest.mark.night
def test_machine_that_is_down_has_one_line(inv: Inv, machines: Machines) -> None:
    down = container(machines.environment, machines.environment.node("server3"))
    freeze(down)
    try:
        result = inv("up")
        others = [inv("backup", "--to", str(machines.folder)), inv("provision", "--check")]
    finally:
        docker("unpause", down)
    for other in others:
        assert other.status == 0, other.err
        assert "redis3: no SSH to " in other.err
    assert result.status == 1
    assert result.error.startswith("redis-ha: redis3: no SSH to ")
    assert "redis1, redis2: only packages are installed" in result.err
