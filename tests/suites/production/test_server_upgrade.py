"""Production servers of the previous release, with TLS and a proxy, are upgraded under a writer."""

import pytest

from redis_ha.nodes.environment import opened
from tests import earlier_releases
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import JUMP, install_release, machines, wait_for_status
from tests.suites.support.neighbours import SharedSet
from tests.suites.support.undo import run_ids

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(1200)]

TABLES = """
[access]
tls = true

[[nodes]]
name = "app1"
address = "{address}"
roles = ["proxy"]
"""


def test_upgrade_loses_no_write_and_restarts_no_redis(machines, tmp_path):
    machines.accept_host_keys()
    inv = machines.inventory(TABLES.format(address=machines.addresses[JUMP]))
    install_release(inv, tmp_path, earlier_releases.LAST)
    with opened(str(inv.inventory), inv.provider) as environment:
        before = run_ids(environment)
        SharedSet(machines, inv).upgrade()
        assert run_ids(environment) == before
    assert wait_for_status(inv)["warnings"] == []
    assert " 0 changed" in succeeded(inv("provision")).out
