"""Only allowed networks reach Redis, and a firewall that locks this machine out ends by itself."""

import re
from collections.abc import Iterator
from ipaddress import ip_network
from typing import Any

import pytest

from redis_ha import ports, report, roles
from redis_ha.doctor.firewall import firewall_checks
from redis_ha.drill import run
from redis_ha.drill.plan import DrillPlan
from redis_ha.errors import RedisHaError
from redis_ha.inventory.access import Access
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision import apply
from redis_ha.provision.access import firewall
from redis_ha.provision.scripts import StepResult
from redis_ha.wait import now_s, wait_until
from tests.suites.support.other_machine import REFUSED, Container
from tests.suites.support.output import print_round
from tests.suites.support.writes_under_load import LIGHT_LOAD

pytestmark = pytest.mark.timeout(600)  # the first test also installs the nodes
LONGEST_S = 60
"""A wrong firewall is gone after this time."""
WATCH_S = 10
SERVERS = [roles.registry()[name] for name in ("redis", "sentinel")]


def change(environment: Environment) -> dict[str, str]:
    """Apply the firewall alone; return the results by node."""
    steps: list[StepResult] = []
    firewall.apply(environment, steps.append, print, is_check=False)
    return {step.node: step.result for step in steps}


@pytest.fixture(scope="module")
def protected(
    environment: Environment, containers: tuple[Container, Container]
) -> Iterator[Environment]:
    """Return the environment with a firewall that allows the client; remove it afterwards."""
    outsider, client = containers
    node = environment.node("redis1")
    assert outsider.ask(node.address, 6379).startswith("-NOAUTH")
    limited = environment.with_tables(Access(allow_from=(ip_network(client.address),)))
    steps: list[StepResult] = []
    apply.provision(limited, SERVERS, steps.append, print)
    assert [step.result for step in steps if step.step == firewall.STEP] == 3 * ["changed"]
    yield limited
    assert set(change(environment).values()) == {"changed"}
    assert outsider.ask(node.address, 6379).startswith("-NOAUTH")
    assert not is_loaded(node)
    assert change(environment) == {}


def is_loaded(node: Node) -> bool:
    return node.run("nft", "list", "table", "inet", "redis_ha_firewall", sudo=True, check=False).ok


def closed_ports(environment: Environment) -> list[tuple[str, int]]:
    return [
        (node.address, port)
        for node in environment.nodes.values()
        for port in ports.closed_ports(environment, node)
    ]


PORTS = {"redis": 6379, "sentinel": 26379, "console": 8081}


def reply(container: Container, environment: Environment, port: int, *login: str) -> set[str]:
    """Return the different replies of all nodes that have this port."""
    addresses = [address for address, number in closed_ports(environment) if number == port]
    assert addresses
    with ports.listening(environment, ports.routes(environment)):
        return {container.ask(address, port, " ".join(login) or "PING") for address in addresses}


@pytest.mark.parametrize("port", PORTS)
def test_outsider_is_refused_without_a_password(
    protected: Environment, containers: tuple[Container, Container], port: str
) -> None:
    assert reply(containers[0], protected, PORTS[port]) == {REFUSED}
    assert REFUSED not in reply(containers[1], protected, PORTS[port])


@pytest.mark.parametrize("port", ["redis", "sentinel"])
def test_outsider_is_refused_with_the_right_password(
    protected: Environment, containers: tuple[Container, Container], port: str
) -> None:
    login = "AUTH", protected.secrets[port]
    assert reply(containers[0], protected, PORTS[port], *login) == {REFUSED}
    assert reply(containers[1], protected, PORTS[port], *login) == {"+OK"}


@pytest.mark.parametrize("port", ["redis", "sentinel"])
@pytest.mark.parametrize("login", ["AUTH wrong", "AUTH nobody wrong"])
def test_allowed_client_needs_the_right_login(
    protected: Environment, containers: tuple[Container, Container], port: str, login: str
) -> None:
    (answer,) = reply(containers[1], protected, PORTS[port], login)
    assert answer.startswith("-WRONGPASS")
    (answer,) = reply(containers[1], protected, PORTS[port])
    assert answer.startswith("-NOAUTH")


def test_nodes_and_this_machine_reach_every_port(protected: Environment) -> None:
    assert len(closed_ports(protected)) == 7  # also that of the console
    with ports.listening(protected, ports.routes(protected)):
        tried = ports.try_routes(protected, ports.routes(protected))
    assert {route.result for route in tried if route.source != "clients"} == {
        ports.Reachability.OPEN
    }


def test_ssh_is_open_for_everybody(
    protected: Environment, containers: tuple[Container, Container]
) -> None:
    assert containers[0].ask(protected.node("redis1").address, 22).startswith("SSH-2.0")


def test_doctor_shows_who_is_allowed(
    protected: Environment, containers: tuple[Container, Container]
) -> None:
    checks = {check.name: check for check in firewall_checks(protected)}
    redis = checks["access to port 6379"]
    assert redis.ok, redis
    assert containers[1].address in redis.detail
    assert containers[0].address not in redis.detail


def test_removed_table_is_back_soon_and_after_a_reboot(
    protected: Environment, containers: tuple[Container, Container]
) -> None:
    node, provider = protected.node("redis3"), protected.provider
    node.run("systemctl", "kill", "--signal=STOP", "redis-firewall", sudo=True)
    node.run("nft", "flush", "ruleset", sudo=True)
    was_removed = not is_loaded(node)
    node.run("systemctl", "kill", "--signal=CONT", "redis-firewall", sudo=True)
    assert was_removed
    wait_until(lambda: is_loaded(node), what="the table", timeout_s=WATCH_S)
    provider.cut_power([node.name])  # type: ignore[attr-defined]
    node.close()
    provider.restore_power([node.name])  # type: ignore[attr-defined]
    assert is_loaded(node)
    assert containers[0].ask(node.address, 6379) == REFUSED


@pytest.mark.usefixtures("default_periods_until_healed")
def test_failover_by_a_partition_loses_no_write(protected: Environment) -> None:
    """The drill has a table of its own, and removes only that."""
    plan = DrillPlan("partition", report.HISTORIES, load=LIGHT_LOAD)
    (round_,) = run.run_drill(protected, plan, print_round).rounds
    assert (round_.writes.lost, round_.problems, round_.verdict) == (0, (), "valid")
    assert all(map(is_loaded, protected.nodes.values()))


def test_firewall_that_locks_this_machine_out_ends_by_itself(
    protected: Environment,
    containers: tuple[Container, Container],
    monkeypatch: pytest.MonkeyPatch,
    time_limit,
) -> None:
    def without_ssh(template: str, **values: Any) -> str:
        text = render(template, **values)
        return re.sub(r"(?=iif lo accept)", "tcp dport 22 reject with tcp reset\n", text)

    render = firewall.render
    start_s = now_s()
    with monkeypatch.context() as patch:
        patch.setattr(firewall, "render", without_ssh)
        patch.setattr(firewall, "ROLLBACK_S", 10)
        with pytest.raises(RedisHaError, match="redis1: the new firewall locked this machine out"):
            change(protected)
    time_limit(now_s() - start_s, LONGEST_S)
    address = protected.node("redis1").address
    assert containers[0].ask(address, 6379) == REFUSED
    assert containers[1].ask(address, 6379).startswith("-NOAUTH")
    assert set(change(protected).values()) == {"ok"}
