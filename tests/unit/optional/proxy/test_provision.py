"""The configuration of the proxy."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.errors import NotApplicable
from redis_ha.inventory import Inventory
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import haproxy
from redis_ha.optional.proxy import provision as proxy_provision
from redis_ha.optional.proxy.role import CONFIG, PROGRAM, ROLE, Proxy
from redis_ha.optional.proxy.service import grace_s, majority
from redis_ha.provision import files
from redis_ha.proxy.config import Config
from redis_ha.secrets import MASK, Secrets
from redis_ha.templates import PROJECT
from tests.unit import builders
from tests.unit.builders import changed

GOLDEN = PROJECT / "tests/golden"
ROOT = Path("/srv/state")


def machines(topology: Inventory) -> Environment:
    hosts = [builders.ssh_host(spec) for spec in topology.nodes]
    return builders.environment(hosts, topology, ROOT)


def rendered(environment: Environment) -> str:
    node = environment.node("web1")
    context = files.context_for(environment, node, "redis1")
    context = context.with_variables(proxy_provision.variables(environment, node, {}))
    (config,) = [file for file in files.files_for(context, [ROLE]) if file.path == CONFIG]
    return files.render_file(context, config)


def loaded(environment: Environment, folder: Path) -> Config:
    """Return the rendered file as the proxy reads it."""
    (folder / "proxy.json").write_text(rendered(environment), encoding="utf-8")
    return Config.read(folder / "proxy.json")


CASES = {
    "local-web1-proxy.json": builders.folders(ROOT),
    "machine-web1-proxy.json": machines(inventory.load("default")),
    "machine-two-nodes-web1-proxy.json": machines(inventory.load("two-nodes")),
}


@pytest.mark.parametrize("name", CASES)
def test_configuration_equals_its_golden_file(name: str) -> None:
    text, golden = rendered(CASES[name]), GOLDEN / name
    if os.environ.get("GOLDEN") == "write":
        golden.write_text(text)
    assert text == golden.read_text()


def test_every_golden_file_is_used() -> None:
    assert {path.name for path in GOLDEN.glob("*-proxy.json")} == set(CASES)


@pytest.mark.parametrize(
    "password",
    ["pass word", "\"quoted\" 'twice'", "$HOME ${x}", "back\\slash\\n", "#no comment", "Zoë\u20ac"],
)
def test_special_characters_in_passwords_arrive_and_are_masked(
    password: str, tmp_path: Path
) -> None:
    secrets = Secrets({"redis": password, "sentinel": f"{password}!"})
    environment = machines(inventory.load("default")).with_secrets(secrets)
    config = loaded(environment, tmp_path)
    assert config.redis_login.password == password
    assert config.sentinel_login.password == f"{password}!"
    assert secrets.masked(rendered(environment)).count(f'"password": "{MASK}"') == 2


def test_grace_period_follows_the_failover_time_up_to_a_limit() -> None:
    default = inventory.load("default")
    assert 6.0 <= grace_s(default) <= 8.5
    slow = changed(default, sentinel=changed(default.sentinel, down_after_ms=4000))
    assert grace_s(slow) == pytest.approx(grace_s(default) + 1.5 * 2, abs=0.25)
    never = changed(default, sentinel=changed(default.sentinel, down_after_ms=60_000))
    assert grace_s(never) == 15.0


@pytest.mark.parametrize(("name", "needed"), [("default", 2), ("two-nodes", 3)])
def test_majority_does_not_depend_on_the_quorum(name: str, needed: int) -> None:
    topology = inventory.load(name)
    lower = changed(topology, sentinel=changed(topology.sentinel, quorum=1))
    assert majority(topology) == majority(lower) == needed


@pytest.mark.parametrize(
    ("table", "field", "value"),
    [
        (Proxy(), "idle_timeout_s", None),
        (Proxy(idle_timeout_s=600), "idle_timeout_s", 600),
        (Proxy(), "confirms", True),
        (Proxy(confirm_writes=False), "confirms", False),
        (Proxy(extra_address="fd00::1"), "addresses", ("127.0.0.1", "fd00::1")),
    ],
)
def test_keys_reach_the_proxy(table: Proxy, field: str, value: object, tmp_path: Path) -> None:
    config = loaded(machines(inventory.load("default").with_tables(table)), tmp_path)
    assert getattr(config, field) == value


def test_files_of_a_node_are_all_that_the_program_needs(tmp_path: Path) -> None:
    environment = CASES["machine-web1-proxy.json"]
    context = files.context_for(environment, environment.node("web1"), "redis1")
    for target in files.files_for(context, [ROLE]):
        if not target.file.is_template:
            path = tmp_path / target.path.lstrip("/")
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(files.render_file(context, target))
    loaded(environment, tmp_path)
    command = (sys.executable, "-ES", f"{tmp_path}{PROGRAM}", "proxy.json", "check")
    result = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
    assert (result.returncode, result.stderr) == (0, "")


def test_leftover_template_of_haproxy_is_refused(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    environment = CASES["machine-web1-proxy.json"]
    monkeypatch.setattr(haproxy, "TEMPLATE", tmp_path / "haproxy.cfg.j2")
    proxy_provision.require_sources(environment)
    haproxy.TEMPLATE.touch()
    with pytest.raises(NotApplicable, match=r"haproxy\.cfg\.j2 has no effect"):
        proxy_provision.require_sources(environment)
