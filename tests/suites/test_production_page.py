"""The commands of docs/production.md work as written, with containers as the servers."""

import re
import shutil

import pytest

from redis_ha import state
from tests.manual.conftest import installed, reader, wheel
from tests.manual.reader import Reader, steps
from tests.suites.machines import JUMP, NAME, Machines, new_machines
from tests.unit.docs.pages import page

__all__ = ["installed", "reader", "wheel"]
pytestmark = pytest.mark.timeout(1200)
machines = pytest.fixture(name="machines")(new_machines)
"""Each reader begins with servers that have no Redis."""


def enter_servers(reader: Reader, machines: Machines) -> None:
    """Edit the example as the page says, and accept the host keys."""
    own = machines.inventory(allow='["failover", "down --purge-data"]').inventory.read_text()
    addresses = (address for name, address in machines.addresses.items() if name != JUMP)
    path = reader.folder / "inventories/production.toml"
    text = re.sub(r"^(\[hosts\]|user =|login =).*", "", path.read_text(), flags=re.MULTILINE)
    text = re.sub(r"192\.0\.2\.\d+", lambda _: next(addresses), text)
    path.write_text(text + own.partition("[[nodes]]")[0])
    machines.accept_host_keys()
    folder = reader.folder / ".state/production/hosts"
    folder.mkdir(parents=True, exist_ok=True)
    shutil.copy(state.folder(NAME, "hosts") / "known_hosts", folder)


def test_page_leads_to_a_tested_failover(reader: Reader, machines: Machines) -> None:
    init, *rest = steps(page("docs/production.md"))
    reader.follow(init)
    enter_servers(reader, machines)
    try:
        outputs = [reader.follow(step) for step in rest]
    finally:
        reader.run("./inv down --purge-data --confirm production")
    assert "valid: 0 of " in outputs[-1]
