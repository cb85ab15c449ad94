"""An additional role works like those of the product.

Its module, templates and script are in tests/roles, to which REDIS_HA_ROLES points.
"""

import urllib.request
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory, templates
from redis_ha.nodes import Node
from redis_ha.nodes.environment import opened
from redis_ha.templates import PROJECT
from tests.contract.inv import Inv, Result, run

pytestmark = pytest.mark.night

ROLES = PROJECT / "tests/roles"
INVENTORY = PROJECT / "tests/suites/inventories/made-up-role.toml"
PAGE = "/srv/greeter/index.html"


@pytest.fixture(scope="module", autouse=True)
def _role() -> Iterator[None]:
    """Load the role in this process too, because tests use the node directly."""
    with pytest.MonkeyPatch.context() as patched:
        patched.setenv(templates.EXTRA_ROLES, str(ROLES))
        yield


@pytest.fixture(scope="module")
def inv(request: pytest.FixtureRequest, _role: None) -> Iterator[Inv]:
    provider = str(request.config.getoption("--provider"))
    command = Inv(INVENTORY, provider, {templates.EXTRA_ROLES: str(ROLES)})
    try:
        up = command("up")
        assert up.status == 0, up.err
        yield command
    finally:
        down = command("down", "--purge")
    assert down.status == 0, down.err


@pytest.fixture
def node(inv: Inv) -> Iterator[Node]:
    with opened(str(INVENTORY), inv.provider) as environment:
        yield environment.node("web1")


def load_page(node: Node) -> str:
    with urllib.request.urlopen(f"http://{node.address}:8099/", timeout=5) as answer:
        return str(answer.read().decode())


def provision(inv: Inv, *words: str) -> dict[str, str]:
    """Provision; return the results of all steps that are not `ok`, by node and step."""
    result = inv("provision", "--json", "-", *words)
    assert result.status == 0, result.err
    return {
        f"{step['node']}: {step['step']}": step["result"]
        for step in result.record
        if step["result"] != "ok"
    }


@pytest.fixture
def edited_page(inv: Inv, node: Node) -> Iterator[str]:
    """Edit the page on the node; it is provisioned again afterwards."""
    page = node.path(PAGE)
    node.run("sed", "-i", "s/greets/forgets/", page, sudo=True)
    yield page
    inv("provision.greeter")


def processes(result: Result) -> list[Any]:
    return [
        (process["node"], process["process"], process["state"])
        for process in result.record["processes"]
    ]


def test_up_starts_the_service(inv: Inv, node: Node) -> None:
    assert "web1 greets visitors." in load_page(node)
    result = inv("status", "--json")
    expected = [("redis1", "guard", "running"), ("web1", "greeter", "running")]
    assert (result.status, processes(result)) == (0, expected)
    assert provision(inv) == {}


def test_render_and_logs_show_the_files_and_the_log(inv: Inv, node: Node) -> None:
    rendered = inv("render", "--node", "web1")
    assert f"# web1: {PAGE}" in rendered.out
    assert "web1 greets visitors." in rendered.out
    assert "greeter.service" in rendered.out or not node.is_machine
    load_page(node)
    logs = inv("logs.greeter")
    assert (logs.status, "web1" in logs.out) == (0, True)


def test_doctor_checks_the_programs_of_the_role(inv: Inv) -> None:
    checks = {check["name"]: check["ok"] for check in inv("doctor", "--json").record}
    assert checks["python3"]
    assert "greeter" not in checks


def test_diff_shows_an_edited_file_and_provision_restores_it(
    inv: Inv, node: Node, edited_page: str
) -> None:
    diff = inv("diff")
    assert (diff.status, "forgets visitors" in diff.out) == (1, True)
    assert diff.error == "redis-ha: drift on web1; `./inv provision` applies the inventory"
    check = inv("provision", "--check")
    assert "web1: index.html changes; greeter restarts" in check.out
    assert "forgets" in str(node.read(edited_page)[edited_page])
    assert provision(inv) == {"web1: index.html": "changed", "web1: greeter": "changed"}
    assert inv("diff").status == 0
    assert "web1 greets visitors." in load_page(node)


def test_a_killed_service_is_reported_and_provision_starts_only_this_service(
    inv: Inv, node: Node
) -> None:
    node.units.hold("greeter")
    node.units.kill("greeter")
    result = inv("status")
    assert result.status == 1
    assert result.error.endswith(
        "web1: greeter is not running; `./inv provision.greeter` starts it"
    )
    doctor = {check["name"]: check for check in inv("doctor", "--json").record}
    assert doctor["process_down"]["detail"] == "web1: greeter is not running"
    assert provision(inv, "--check") == {"web1: greeter": "due"}
    assert inv("status").status == 1
    assert provision(inv) == {"web1: greeter": "changed"}
    assert inv("status").status == 0


@pytest.mark.usefixtures("edited_page")
def test_the_task_of_the_role_provisions_only_this_role(inv: Inv) -> None:
    result = inv("provision.greeter", "--json", "-")
    assert {step["node"] for step in result.record} == {"web1"}
    assert [step["step"] for step in result.record if step["result"] == "changed"] == [
        "index.html",
        "greeter",
    ]


def test_inventory_keys_of_the_role_are_validated(inv: Inv, tmp_path: Path) -> None:
    loaded = inventory.load(str(INVENTORY))
    (table,) = (table_ for kind, table_ in loaded.tables.items() if kind.__name__ == "Greeter")
    assert (table.port, table.whom) == (8099, "visitors")
    for old, new, message in (
        ("whom =", "who =", "greeter.who: unknown key (did you mean `whom`?); valid keys are port"),
        ('whom = "visitors"', 'whom = "nobody"', "greeter.whom: nobody is no name"),
        ("[greeter]", "[greeter]\nport = 0", "greeter.port: input should be greater"),
    ):
        broken = tmp_path / "broken.toml"
        broken.write_text(INVENTORY.read_text().replace(old, new, 1))
        result = Inv(broken, inv.provider, inv.variables)("status")
        assert (result.status, message in result.error) == (2, True), result.err


def test_schema_has_the_keys_of_the_role() -> None:
    result = run("schema", "--keys", **{templates.EXTRA_ROLES: str(ROLES)})
    assert "| `greeter.port` | `8099` | 1024–65535 | Where it listens. |" in result.out.splitlines()
    assert "greeter" not in run("schema", "--keys").out


def test_without_the_folder_of_roles_the_inventory_is_invalid(inv: Inv) -> None:
    result = Inv(INVENTORY, inv.provider)("status")
    assert result.status == 2
    assert "greeter: unknown key" in result.errors[0]
    missing = Inv(INVENTORY, inv.provider, {templates.EXTRA_ROLES: "/nowhere"})("status")
    assert (missing.status, missing.error) == (
        2,
        "redis-ha: REDIS_HA_ROLES: no such directory: /nowhere",
    )
