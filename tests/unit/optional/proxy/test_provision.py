"""The configuration of the proxy."""

import os
import re
from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory, tool
from redis_ha.inventory import Inventory
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import provision as proxy_provision
from redis_ha.optional.proxy.role import CONFIG, ROLE, Proxy
from redis_ha.optional.proxy.service import grace_s, majority
from redis_ha.provision import files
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


CASES = {
    "local-web1-haproxy.cfg": builders.folders(ROOT),
    "machine-web1-haproxy.cfg": machines(inventory.load("default")),
    "machine-two-nodes-web1-haproxy.cfg": machines(inventory.load("two-nodes")),
}


@pytest.mark.parametrize("name", CASES)
def test_haproxy_configuration_equals_its_golden_file(name: str) -> None:
    text, golden = rendered(CASES[name]), GOLDEN / name
    if os.environ.get("GOLDEN") == "write":
        golden.write_text(text)
    assert text == golden.read_text()


def test_every_golden_file_is_used() -> None:
    assert {path.name for path in GOLDEN.glob("*.cfg")} == set(CASES)


@pytest.mark.parametrize(
    "password",
    ["pass word", "\"quoted\" 'twice'", "$HOME ${x}", "back\\slash\\n", "#no comment", "Zoë\u20ac"],
)
def test_special_characters_in_passwords_are_encoded_and_masked(password: str) -> None:
    secrets = Secrets({"redis": password, "sentinel": f"{password}!"})
    environment = machines(inventory.load("default")).with_secrets(secrets)
    text = rendered(environment)
    assert password not in text
    sent = {
        bytes.fromhex(command) for command in re.findall(r"send-binary ([0-9a-f]+) # AUTH", text)
    }
    assert {re.split(rb"(?<=\r\n)(?=\*[13]\r\n)", command)[0] for command in sent} == {
        _auth(password),
        _auth(f"{password}!"),
    }
    masked = secrets.masked(text)
    assert password.encode().hex() not in masked
    assert MASK in masked


def _auth(password: str) -> bytes:
    word = password.encode()
    return b"*2\r\n$4\r\nAUTH\r\n$%d\r\n%s\r\n" % (len(word), word)


LOADED = "+OK\r\n:12\r\n$331\r\n# Replication\r\n"
REPLY = f"{LOADED}role:master\r\nconnected_slaves:2\r\nmin_slaves_good_slaves:{{}}\r\nslave0:\r\n"


@pytest.mark.parametrize(
    ("replicas", "good", "is_master"),
    [(1, 0, False), (1, 1, True), (1, 10, True), (2, 1, False), (2, 2, True), (12, 11, False)],
)
def test_master_needs_min_replicas_to_write(replicas: int, good: int, is_master: bool) -> None:
    match = re.search(proxy_provision.takes_writes(replicas), REPLY.format(good))
    assert bool(match) is is_master


def test_replica_is_never_taken_for_the_master() -> None:
    assert re.search(proxy_provision.takes_writes(0), f"{LOADED}role:master\r\nconnected_slaves:0")
    for replicas in (0, 1):
        assert not re.search(
            proxy_provision.takes_writes(replicas), REPLY.format(2).replace("master", "slave")
        )


@pytest.mark.parametrize("replicas", [0, 1])
def test_loading_master_is_not_used(replicas: int) -> None:
    reply = REPLY.format(2).replace(":12", "-LOADING Redis is loading the dataset in memory")
    assert not re.search(proxy_provision.takes_writes(replicas), reply)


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


def test_only_local_nodes_require_haproxy_on_this_machine(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/nowhere")
    monkeypatch.setattr(tool, "SYSTEM_FOLDERS", ())
    local, machine = CASES["local-web1-haproxy.cfg"], CASES["machine-web1-haproxy.cfg"]
    assert "apt-get install haproxy" in str(proxy_provision.obstacle(local))
    assert proxy_provision.obstacle(machine) is None


@pytest.mark.parametrize("has_tls", [False, True])
@pytest.mark.parametrize("down_after_ms", [200, 2000, 30_000])
def test_replies_are_forgotten_about_down_after_their_next_check(
    down_after_ms: int, has_tls: bool
) -> None:
    default = inventory.load("default")
    topology = changed(default, sentinel=changed(default.sentinel, down_after_ms=down_after_ms))
    times: Any = proxy_provision.times(topology, has_tls=has_tls)
    next_check_ms = {
        "master_ticks": times["master_ms"],
        "sentinel_ticks": times["slow_check_ms"] * (2 if has_tls else 1),  # one handshake is lost
    }
    for limit, check_ms in next_check_ms.items():
        silence_ms = times[limit] * times["tick_ms"] - check_ms
        assert 0 <= silence_ms - max(down_after_ms, 1000) < times["tick_ms"]
    assert times["late_ticks"] < times["master_ticks"] <= times["busy_ticks"]


def test_handshake_is_not_abandoned_while_its_connection_may_wait() -> None:
    default = inventory.load("default")
    times: Any = proxy_provision.times(default, has_tls=True)
    assert times["connect_ms"] >= 1000 * grace_s(default)


@pytest.mark.parametrize(("limit_s", "timeout"), [(None, "2073600s"), (600, "600s")])
def test_idle_connections_stay_unless_the_inventory_sets_a_limit(
    limit_s: int | None, timeout: str
) -> None:
    text = rendered(machines(inventory.load("default").with_tables(Proxy(idle_timeout_s=limit_s))))
    assert re.findall(r"timeout (?:client|server) (.*)", text) == [timeout, timeout]
