"""Aliases, disabled units and handwritten ones under a real systemd.

The tests build on each other: from bare machines, through a set of 0.7.0, to its purge.
"""

import re
from pathlib import Path

import pytest

from tests.contract.inv import Inv
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import NAME, Machines, install_release, machines

__all__ = ["machines"]
pytestmark = [pytest.mark.week, pytest.mark.timeout(1200)]

UNITS = "/etc/systemd/system"
HANDWRITTEN = f"{UNITS}/redis.service"
UNIT_TEXT = """\
[Service]
User=redis
ExecStart=/usr/bin/redis-server /etc/redis/redis.conf
[Install]
WantedBy=multi-user.target
"""
REAL_NAMES = {1: "redis-server", 2: "redis-server", 3: "redis"}
"""By the number of the server. The second one gets disabled, the third has the handwritten unit."""


@pytest.fixture(scope="module")
def inv(machines: Machines) -> Inv:
    machines.accept_host_keys()
    return machines.inventory(allow='["down", "down --purge"]')


def shell(machines: Machines, number: int, command: str) -> str:
    node = machines.environment.node(f"server{number}")
    return node.run("sh", "-ec", command, sudo=True).stdout.strip()


def drop_ins(machines: Machines, number: int) -> list[str]:
    find = f"find {UNITS} -name '*redis-ha*.conf' ! -path '*sentinel*' -printf '%P\\n'"
    return shell(machines, number, find).split()


def unit_findings(inv: Inv) -> set[tuple[str, str]]:
    """Return the node and the unit of each warning about one."""
    warnings = "\n".join(inv("status", "--json").record["warnings"])
    return {*re.findall(r"^(\w+): (\S+\.service) ", warnings, re.MULTILINE)}


def test_first_up_refuses_a_handwritten_unit(inv: Inv, machines: Machines) -> None:
    shell(machines, 3, f"echo '{UNIT_TEXT}' >{HANDWRITTEN}")
    result = inv("up")
    assert result.status == 2
    assert HANDWRITTEN in result.error
    assert "redis" not in shell(machines, 1, "ls /etc").split()


def test_upgrade_moves_the_drop_in_without_a_restart_of_redis(
    inv: Inv, machines: Machines, tmp_path: Path
) -> None:
    def pids() -> list[str]:
        """Only those of Redis: since 0.10.0, Sentinel restarts for its new working directory."""
        show = "systemctl show --property=MainPID --value"
        return [shell(machines, number, f"{show} {unit}") for number, unit in REAL_NAMES.items()]

    install_release(inv, tmp_path, "0.7.0")
    shell(machines, 2, "systemctl disable redis-server; systemctl restart redis-server")
    assert unit_findings(inv) == {("redis2", "redis-server.service"), ("redis3", HANDWRITTEN)}
    before = pids()
    succeeded(inv("up"))
    assert pids() == before
    for number, unit in REAL_NAMES.items():
        assert drop_ins(machines, number) == [f"{unit}.service.d/10-redis-ha.conf"]
    assert unit_findings(inv) == {("redis3", HANDWRITTEN)}
    succeeded(inv("provision", "--check"))


def test_advice_replaces_the_handwritten_unit(inv: Inv, machines: Machines) -> None:
    shell(machines, 3, f"systemctl disable --now redis.service; mv {HANDWRITTEN} /root")
    shell(machines, 3, "systemctl daemon-reload")
    succeeded(inv("up"))
    assert unit_findings(inv) == set()
    assert drop_ins(machines, 3) == ["redis-server.service.d/10-redis-ha.conf"]


def test_systemd_keeps_track_of_a_redis_that_is_enabled_again(machines: Machines) -> None:
    """It would not if the unit of the guard referred to the alias."""
    show = "systemctl show --property=MainPID,ActiveState redis-server"
    before = shell(machines, 2, show)
    for _ in range(3):
        shell(machines, 2, "systemctl disable redis-server; systemctl enable redis-server")
        assert shell(machines, 2, show) == before


def test_disabled_redis_starts_held(inv: Inv, machines: Machines) -> None:
    succeeded(inv("down", "--confirm", NAME))
    shell(machines, 2, "systemctl start redis-server redis-sentinel")
    assert "--masteruser held" in shell(machines, 2, "systemctl show -p ExecStart redis-server")
    assert "info-period" in shell(machines, 2, "systemctl show -p ExecStartPost redis-sentinel")
    assert shell(machines, 2, "systemctl is-active redis-guard") == "active"
    succeeded(inv("up"))
    assert unit_findings(inv) == set()


def test_proxy_needs_no_repository(inv: Inv, machines: Machines) -> None:
    shell(machines, 1, "rm -rf /etc/apt/sources.list* /var/lib/apt/lists/*")
    text = inv.inventory.read_text().replace('"redis"]', '"redis", "proxy"]', 1)
    inv.inventory.write_text(f"{text}\n[proxy]\nport = 6380\n")
    succeeded(inv("up"))
    assert shell(machines, 1, "systemctl is-active redis-proxy") == "active"


def test_purge_removes_the_drop_ins(inv: Inv, machines: Machines) -> None:
    succeeded(inv("down", "--purge", "--confirm", NAME))
    assert not any(drop_ins(machines, number) for number in REAL_NAMES)
