"""The firewall: its rules, and the order of a change. Simulated nodes record all commands."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from ipaddress import ip_network
from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory, ports
from redis_ha.errors import ConfirmationNeeded, NotApplicable, RedisHaError, Unreachable
from redis_ha.inventory.access import Access
from redis_ha.nodes.environment import Environment
from redis_ha.ports import Reachability
from redis_ha.proc import Result as Output
from redis_ha.provision.access import firewall
from redis_ha.provision.scripts import StepResult
from redis_ha.roles.layout import DEFAULT_LAYOUT
from tests.unit import builders

OPERATOR = "10.213.7.1"
CONNECTIONS = """\
0 0 10.213.7.11:6379 10.213.7.12:40000
0 0 [::ffff:10.213.7.11]:26379 [::ffff:192.0.2.7]:40000
0 0 10.213.7.11:6379 198.51.100.9:40000
0 0 10.213.7.11:22 198.51.100.1:40000
"""
SERVERS = ["redis1", "redis2", "redis3"]


class Machine:
    """A node that records the commands of the firewall's script."""

    layout = DEFAULT_LAYOUT
    is_machine = True

    def __init__(self, node: Any, log: list[str], state: str) -> None:
        self.name, self.spec, self.address = node.name, node.spec, node.address
        self.ssh_address = node.address
        self.processes, self.servers, self.path = node.processes, node.servers, node.path
        self.is_lost = self.locks_out = self.ends_connection = False
        self._log, self._state, self._port = log, state, 40000

    def run(self, *argv: str, **_: object) -> Output:
        if self.is_lost:
            raise Unreachable(f"{self.name}: no SSH")
        if argv[0] == "printenv":
            return Output(argv, 0, f"{OPERATOR} {self._port} {self.ssh_address} 22\n")
        if argv[0] == "ss":
            return Output(argv, 0, CONNECTIONS)
        word = argv[2] if argv[0] == "bash" else argv[0]
        if word == "check":
            return Output(argv, 0, f":: firewall {self._state}\n")
        self._log.append(f"{self.name} {word}")
        if "--connection" in argv:
            self._log[-1] += f" {argv[argv.index('--connection') + 1].split()[1]}"
        if word == "try" and self.ends_connection:
            raise Unreachable(f"{self.name}: the connection was lost")
        return Output(argv, 0, "")

    def feed(self, _stdin: str, *argv: str, **_: object) -> Output:
        return Output(argv, 0, "")  # it has no second address

    def close(self) -> None:
        self._port += 1
        self.is_lost = self.locks_out and not self.is_lost

    def read(self, *paths: str) -> dict[str, str | None]:
        return dict.fromkeys(paths, "rules" if self._state == "ok" else None)

    @contextmanager
    def upload(self, files: Mapping[str, bytes]) -> Iterator[str]:
        self.files = files
        yield "/tmp/upload"

    def journaled(self, *_: str) -> Any:
        return nullcontext()


def machines(
    folder: Path, log: list[str], *networks: str, state: str = "due"
) -> tuple[Environment, dict[str, Any]]:
    """Return an environment of simulated nodes that allows these networks."""
    topology = inventory.load("default").with_tables(
        Access(allow_from=tuple(map(ip_network, networks)))
    )
    hosts = [builders.ssh_host(spec) for spec in topology.nodes]
    built = builders.environment(hosts, topology, folder)
    nodes = {name: Machine(node, log, state) for name, node in built.nodes.items()}
    built = replace(built, given_nodes=nodes)
    return built, nodes


@pytest.fixture(autouse=True)
def answers(monkeypatch: pytest.MonkeyPatch) -> dict[str, Reachability]:
    """Return the results of connections from this machine by address; by default all are open."""
    results: dict[str, Reachability] = {}
    monkeypatch.setattr(
        ports, "connect", lambda address, port: results.get(address, Reachability.OPEN)
    )
    monkeypatch.setattr(
        ports, "try_from", lambda _, targets: dict.fromkeys(targets, Reachability.OPEN)
    )
    return results


def apply(built: Environment, *, is_check: bool = False) -> tuple[list[str], list[str]]:
    """Apply the firewall; return its steps and progress lines."""
    steps: list[StepResult] = []
    lines: list[str] = []
    firewall.apply(built, steps.append, lines.append, is_check=is_check)
    return [f"{step.node} {step.result}" for step in steps], lines


def rules(folder: Path, *networks: str, node: str = "redis1") -> firewall.Rules | None:
    built, nodes = machines(folder, [], *networks)
    return firewall.rules_for(built, nodes[node], [OPERATOR])


def test_rules_allow_the_nodes_this_machine_and_the_networks(tmp_path: Path) -> None:
    found = rules(tmp_path, "192.0.2.0/24", "192.0.2.7", "fd00::/64")
    assert found
    nodes = ", ".join(f"10.213.7.{host}" for host in (1, 11, 12, 13, 21))
    assert str(found) == f"only {nodes}, 192.0.2.0/24, fd00::/64 reach the ports 6379, 26379"
    text = " ".join(found.files(DEFAULT_LAYOUT)["firewall.nft"].split())
    assert "elements = { 6379, 26379 }" in text
    assert "type ipv6_addr; flags interval elements = { fd00::/64 }" in text
    assert text.endswith("ip6 saddr @allowed6 accept tcp dport @ports reject with tcp reset } }")
    assert "ip6" not in str(rules(tmp_path, "192.0.2.0/24").files(DEFAULT_LAYOUT)["firewall.nft"])  # type: ignore[union-attr]


def test_only_nodes_with_closed_ports_have_rules(tmp_path: Path) -> None:
    assert rules(tmp_path, "192.0.2.0/24", node="web1") is None
    assert rules(tmp_path) is None


def test_address_of_this_machine_does_not_come_from_a_forwarded_port(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    built, nodes = machines(tmp_path, [], "192.0.2.0/24")
    nodes["redis1"].ssh_address = "10.0.2.15"
    monkeypatch.setattr(ports, "own_address", {"10.213.7.11": "10.213.7.2"}.get)
    _, (line, *_) = apply(built)
    assert line.startswith("redis1: only 10.213.7.2, 10.213.7.11, ")


def test_nodes_change_one_at_a_time_and_a_new_connection_confirms(tmp_path: Path) -> None:
    log: list[str] = []
    built, _ = machines(tmp_path, log, "192.0.2.0/24")
    steps, lines = apply(built)
    assert steps == [f"{name} changed" for name in SERVERS]
    assert log == [f"{name} {word}" for name in SERVERS for word in ("try 40000", "keep 40001")]
    assert lines[0].startswith("redis1: only 10.213.7.1, ")
    assert lines[0].endswith(", 192.0.2.0/24 reach the ports 6379, 26379")


@pytest.mark.parametrize("name", ["firewall.nft", "firewall.xml"])
def test_networks_that_lose_their_access_are_named(tmp_path: Path, name: str) -> None:
    old = rules(tmp_path, "192.0.2.0/25", "198.51.100.7", "fd00::/64")
    assert old
    built, nodes = machines(tmp_path, [], "192.0.2.0/24")
    nodes["redis1"].read = lambda *paths: {
        path: old.files(DEFAULT_LAYOUT)[name] if path.endswith(name) else None for path in paths
    }
    _, (first, second, _) = apply(built, is_check=True)
    assert first.endswith("; no longer allowed: 198.51.100.7, fd00::/64")
    assert "no longer" not in second


def test_check_changes_nothing(tmp_path: Path) -> None:
    log: list[str] = []
    built, _ = machines(tmp_path, log, "192.0.2.0/24")
    steps, lines = apply(built, is_check=True)
    assert (steps, len(lines), log) == ([f"{name} due" for name in SERVERS], 3, [])


def test_current_rules_stay(tmp_path: Path) -> None:
    log: list[str] = []
    built, _ = machines(tmp_path, log, "192.0.2.0/24", state="ok")
    # web1 has rules on the disk and no closed port
    steps, _ = apply(built)
    assert steps == [*(f"{name} ok" for name in SERVERS), "web1 changed"]
    assert log == ["web1 remove"]


def test_without_the_key_an_existing_firewall_is_removed(tmp_path: Path) -> None:
    log: list[str] = []
    built, _ = machines(tmp_path, log, state="ok")
    steps, lines = apply(built)
    assert steps == [f"{name} changed" for name in (*SERVERS, "web1")]
    assert lines[0] == "redis1: the firewall is removed"
    assert apply(machines(tmp_path, log)[0]) == ([], [])


@pytest.mark.parametrize("is_at_once", [False, True], ids=["new connection", "old connection"])
def test_lock_out_ends_the_change_at_the_first_node(is_at_once: bool, tmp_path: Path) -> None:
    log: list[str] = []
    built, nodes = machines(tmp_path, log, "192.0.2.0/24")
    nodes["redis1"].locks_out = not is_at_once
    nodes["redis1"].ends_connection = is_at_once
    with pytest.raises(RedisHaError, match=r"^redis1: the new firewall locked this machine out"):
        apply(built)
    assert log == ["redis1 try 40000", "redis1 true"]


def test_lost_port_ends_the_change(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    log: list[str] = []
    built, _ = machines(tmp_path, log, "192.0.2.0/24")

    def connect(address: str, port: int) -> Reachability:
        return Reachability.REFUSED if log and port == 26379 else Reachability.OPEN

    monkeypatch.setattr(ports, "connect", connect)
    with pytest.raises(RedisHaError, match="from the ports 26379; the previous rules"):
        apply(built)
    assert log == ["redis1 try 40000"]


def test_local_nodes_refuse_the_key(tmp_path: Path) -> None:
    topology = inventory.load("default").with_tables(Access(allow_from=(ip_network("10.0.0.0/8"),)))
    with pytest.raises(
        NotApplicable, match=r"^access\.allow_from: local nodes .* no firewall; use"
    ):
        apply(builders.folders(tmp_path, topology))


def test_rules_that_block_a_peer_are_reverted_at_once(tmp_path, monkeypatch):
    def try_from(peer, targets):
        is_blocked = log and peer.name == "web1"
        return dict.fromkeys(targets, Reachability.REFUSED if is_blocked else Reachability.OPEN)

    log = []
    monkeypatch.setattr(ports, "try_from", try_from)
    with pytest.raises(RedisHaError, match="redis1: web1 could not connect"):
        apply(machines(tmp_path, log, "192.0.2.0/24")[0])
    assert log == ["redis1 try 40000", "redis1 revert"]


def test_adopted_servers_lock_out_no_client_without_a_question(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    log: list[str] = []
    built, _ = machines(tmp_path, log, "192.0.2.0/24")
    monkeypatch.setattr(firewall, "is_adopted", lambda _: True)
    with pytest.raises(ConfirmationNeeded, match=r"clients at 198\.51\.100\.9; add them"):
        firewall.apply(built, print, print, is_check=False, confirm=lambda _: False)
    assert log == []
