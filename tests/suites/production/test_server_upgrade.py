"""Production servers of the previous release, with TLS, a proxy, a site and a monitor."""

import json
import shutil
import subprocess

import pytest

from redis_ha import proc
from redis_ha.nodes.environment import opened
from tests import earlier_releases
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import (
    JUMP,
    NAME,
    install_release,
    machines,
    shell,
    wait_for_status,
)
from tests.suites.support.monitor_node import MONITOR, Operator
from tests.suites.support.neighbours import SharedSet
from tests.suites.support.undo import run_ids

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(1200)]

TABLES = """
[access]
tls = true

[proxy]
php_sessions = true

[[site.logins]]
kind = "php-sessions"
folder = "/etc/site"
group = "www-data"

[[nodes]]
name = "app1"
address = "{address}"
roles = ["proxy", "site", "monitor"]
"""


def prefixes(machines):
    login = json.loads(shell(machines, "cat /etc/site/sessions.json", JUMP))
    return login["prefix"], login["lock_prefix"]


def test_upgrade_from_an_export_loses_no_write_and_restarts_no_redis(machines, tmp_path):
    machines.accept_host_keys()
    tables = MONITOR + TABLES.format(address=machines.addresses[JUMP])
    inv, operator = machines.inventory(tables, allow='["restore"]'), Operator(machines)
    checkout, key, export = tmp_path / "checkout", tmp_path / "key", tmp_path / "state.age"
    install_release(inv, checkout, earlier_releases.LAST)
    operator.expect("STARTED", machine=JUMP)
    proc.run("age-keygen", "-o", str(key))
    recipient = proc.run("age-keygen", "-y", str(key)).stdout.strip()
    for words in (
        ("connect", *inv.options, "--", "SET", "session", "kept"),
        ("backup", "--to", tmp_path, *inv.options),
        ("secrets.export", export, "--recipient", recipient, *inv.options),
    ):
        subprocess.run((checkout / "inv", *words), cwd=checkout, check=True)
    site = prefixes(machines)

    shutil.rmtree(inv.folder)
    succeeded(inv("secrets.import", str(export), "--key", str(key)))
    with opened(str(inv.inventory), inv.provider) as environment:
        before = run_ids(environment)
        SharedSet(machines, inv).upgrade()
        assert run_ids(environment) == before
    assert wait_for_status(inv)["warnings"] == []
    assert " 0 changed" in succeeded(inv("provision")).out
    assert prefixes(machines) == site

    succeeded(inv("connect", "--", "SET", "session", "spoiled"))
    succeeded(inv("restore", str(*tmp_path.glob("*.rdb")), "--confirm", NAME))
    assert "kept" in succeeded(inv("connect", "--", "GET", "session")).out
    assert [message for message in operator.messages(JUMP) if "PROBLEM" in message] == []
