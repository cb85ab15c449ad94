"""The commands of docs/production.md work as written, with containers as the servers."""

import pytest

from redis_ha import ports
from tests.manual.conftest import installed, reader, wheel
from tests.manual.reader import Reader, steps
from tests.suites.support.machines import JUMP, Machines, enter_servers, new_machines
from tests.unit.docs.pages import page

__all__ = ["installed", "reader", "wheel"]
pytestmark = [pytest.mark.week, pytest.mark.timeout(1200)]
machines = pytest.fixture(name="machines")(new_machines)
"""Each reader begins with servers that have no Redis."""


def test_page_leads_to_a_tested_failover(reader: Reader, machines: Machines) -> None:
    init, *rest = steps(page("docs/production.md"))
    reader.follow(init)
    address = machines.addresses[JUMP]
    access = f'[access]\ntls = true\nallow_from = ["{ports.own_address(address)}"]\n'
    app1 = f'[[nodes]]\nname = "app1"\naddress = "{address}"\nroles = ["proxy", "monitor"]\n'
    enter_servers(reader, machines, access + app1)
    try:
        outputs = [reader.follow(step) for step in rest]
    finally:
        reader.run("./inv down --purge-data --confirm production")
    assert "valid: 0 of " in outputs[-1]
