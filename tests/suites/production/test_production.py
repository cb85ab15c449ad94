"""All features together on existing machines: users, TLS, a firewall and a web node.

The tests build on each other: from bare machines through daily work to `leave`.
"""

import shlex
from pathlib import Path

import pytest

from redis_ha import ports
from redis_ha.nodes import pages
from redis_ha.text import endpoint
from tests.contract.inv import Inv
from tests.skips import NEEDS
from tests.suites.support.machines import JUMP, NAME, PASSWORD, Machines, machines

__all__ = ["machines"]
pytestmark = [pytest.mark.week, pytest.mark.timeout(1800)]
TABLES = """
[access]
tls = true
allow_from = ["192.0.2.0/24"]

[[nodes]]
name = "web1"
address = "{address}"
roles = {roles}
"""
NEEDS_SITE = pytest.mark.needs("TYPO3")
DAILY_WORK = (
    "status",
    "doctor",
    "diff",
    "ports --test",
    "certificates",
    "sentinel",
    "memory",
    "logs.redis",
    "typo3.settings --mode proxy --site default --sql-database site",
    pytest.param("typo3.check", marks=NEEDS_SITE),
    "switchover",
    "events",
    "restart --rolling",
    "upgrade",
    "certificates.renew --ca --yes",
    f"write-and-read --confirm {NAME}",
    f"benchmark --confirm {NAME}",
    f"failover --load 0.1 --clients phpredis,redis-py --confirm {NAME}",
    pytest.param(
        f"failover --load 0.1 --mode sentinel --requests 5 --confirm {NAME}", marks=NEEDS_SITE
    ),
    "audit",
    "diff",
)


@pytest.fixture(scope="module")
def inv(machines: Machines) -> Inv:
    roles = ["proxy", "web", *(() if NEEDS["TYPO3"]() else ("typo3",))]
    tables = TABLES.format(address=machines.addresses[JUMP], roles=roles)
    allow = '["failover", "benchmark", "restore", "write-and-read"]'
    command = machines.inventory(tables, allow=allow)
    machines.accept_host_keys()
    with command.start("up") as process:  # the packages take longer than other commands may
        output = process.communicate()
    assert process.returncode == 0, output
    return command


def succeed(inv: Inv, *words: str) -> None:
    result = inv(*words)
    output = result.out + result.err
    assert result.status == 0, output
    assert not [secret for secret in (PASSWORD, *inv.secrets) if secret in output]


def test_firewall_that_leaves_only_ssh_stops_only_drills(inv: Inv, machines: Machines) -> None:
    succeed(inv, "doctor")
    assert ", which is refused" in inv("failover", "--confirm", NAME).error
    own_address = ports.own_address(machines.addresses[JUMP])
    inv.inventory.write_text(inv.inventory.read_text().replace("192.0.2.0/24", own_address))
    succeed(inv, "provision")


@NEEDS_SITE
def test_site_accepts_the_address_of_its_node(inv: Inv, machines: Machines) -> None:
    with pages.open_page(
        f"http://{endpoint(machines.addresses[JUMP], 8080)}/", timeout_s=60
    ) as page:
        assert b"<html" in page.read()


@pytest.mark.parametrize("command", DAILY_WORK, ids=lambda words: words.replace(NAME, "NAME"))
def test_command_succeeds_and_shows_no_password(inv: Inv, command: str) -> None:
    succeed(inv, *shlex.split(command))


def test_rotation_takes_two_runs(inv: Inv) -> None:
    first = inv("secrets.rotate")
    assert (first.status, "app: your applications" in first.error) == (1, True), first.err
    assert not [secret for secret in inv.secrets if secret in first.out + first.err]
    succeed(inv, "secrets.rotate")
    succeed(inv, "diff")


def test_backup_is_restored(inv: Inv, tmp_path: Path) -> None:
    succeed(inv, "backup", "--to", str(tmp_path))
    succeed(inv, "restore", str(next(tmp_path.glob("*.rdb*"))), "--yes")
    succeed(inv, "status")


def test_sentinels_agree_after_leave(inv: Inv) -> None:
    succeed(inv, "leave", "--yes")
    succeed(inv, "sentinel")
