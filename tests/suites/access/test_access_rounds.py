"""What users, TLS and the firewall cost at full load.

The tests run in order on the same nodes, which begin with one password.
"""

from collections.abc import Callable
from ipaddress import ip_network
from pathlib import Path
from statistics import median

import pytest

from redis_ha import report
from redis_ha.cluster.reading.client import all_servers
from redis_ha.drill import run
from redis_ha.drill.checks import availability
from redis_ha.drill.clients import CONFIRMED
from redis_ha.drill.plan import DrillPlan
from redis_ha.drill.record import Drill
from redis_ha.inventory.access import Access
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import TlsPhase
from redis_ha.operations import renewal, rotation
from redis_ha.provision.access import certificates
from redis_ha.wait import now_s, pause_until
from tests.suites.conftest import SaveRecord
from tests.suites.support.other_machine import CLIENT, REFUSED, Container, address_of
from tests.suites.support.output import print_round
from tests.suites.support.steps import acl_log, provision
from tests.suites.support.writes_under_load import FULL_LOAD, confirmed_writes

pytestmark = [pytest.mark.week, pytest.mark.timeout(3600)]

FAULTS = ("kill", "hang", "partition", "switchover")
SLOWER_S = 1.5
"""Sentinel pings and asks once a second, so equal settings differ by that much."""
IDLE_S = 10


@pytest.fixture(scope="module")
def plain_drills(environment: Environment, request: pytest.FixtureRequest) -> dict[str, Drill]:
    rounds = request.config.getoption("--rounds")
    return {fault: run_rounds(environment, fault, rounds) for fault in FAULTS}


def run_rounds(environment: Environment, fault: str, rounds: int) -> Drill:
    plan = DrillPlan(fault, report.HISTORIES, rounds=rounds)
    return run.run_drill(environment, plan, print_round)


def test_drills_with_one_password_are_valid(plain_drills: dict[str, Drill]) -> None:
    assert {drill.verdict for drill in plain_drills.values()} == {"valid"}


def with_access(environment: Environment, *features: str) -> Environment:
    """Return the environment with its present passwords, and `users`, `tls` or `firewall`."""
    client = ip_network(address_of(environment, CLIENT))
    allowed = (client,) if "firewall" in features else ()
    access = Access(users="users" in features, tls="tls" in features, allow_from=allowed)
    return environment.with_secrets().with_tables(access)


def rotate(environment: Environment) -> None:
    rotation.rotate(environment, "", print, print)


def renew(environment: Environment) -> None:
    renewal.renew(environment, print, print)


def replace_ca(environment: Environment) -> None:
    renewal.replace_authority(environment, print, print, lambda _: True)


CHANGES: dict[str, tuple[Callable[[Environment], object], str]] = {
    "no change": (lambda _: pause_until(now_s() + IDLE_S), ""),
    "users": (provision, "users"),
    "new passwords": (rotate, "users"),
    "TLS": (provision, "users tls"),
    "new certificates": (renew, "users tls"),
    "new CA": (replace_ca, "users tls"),
    "no TLS": (provision, "users"),
    "firewall": (provision, "users firewall"),
}


@pytest.mark.parametrize("name", CHANGES)
def test_a_change_loses_no_write_and_needs_no_failover(
    environment: Environment, save_record: SaveRecord, tmp_path: Path, name: str
) -> None:
    change, features = CHANGES[name]
    target = clients = with_access(environment, *features.split())
    if "TLS" in name:  # clients get the CA first, and use TLS where a server has it
        store = certificates.store_of(target)
        store.trust(store.complete(target.server_nodes))
        clients = target.with_tls(TlsPhase.ADDING)
    with confirmed_writes(clients, tmp_path / "history.csv", share=FULL_LOAD) as load:
        start_s = now_s()
        change(target)
        end_s = now_s()
    pause_s = availability(load.history.writes(CONFIRMED), start_s).longest_gap_s
    count = sum(op.acknowledged and start_s < op.ended_s < end_s for op in load.history)
    figures = {"longest_pause_s": round(pause_s, 3), "requests_per_s": count // (end_s - start_s)}
    save_record("access-rounds", {name: figures}, f"{name}: {figures}")
    assert pause_s < environment.topology.sentinel.down_after_ms / 1000


@pytest.fixture(scope="module")
def protected(environment: Environment) -> Environment:
    protected = with_access(environment, "users", "tls", "firewall")
    provision(protected)
    acl_log(protected, "RESET")
    return protected


@pytest.mark.parametrize("fault", FAULTS)
def test_protected_nodes_recover_as_fast(
    plain_drills: dict[str, Drill],
    protected: Environment,
    save_record: SaveRecord,
    rounds: int,
    fault: str,
    time_limit,
) -> None:
    drill = run_rounds(protected, fault, rounds)
    plain_s, protected_s = (
        median(round_.rto_s for round_ in one.rounds) for one in (plain_drills[fault], drill)
    )
    line = f"{fault}: {plain_s:.2f} s, protected {protected_s:.2f} s, {drill.acknowledged} writes"
    save_record("access-rounds", drill.as_json(), line)
    assert (drill.verdict, acl_log(protected)) == ("valid", [])
    time_limit(protected_s, plain_s + SLOWER_S)


@pytest.mark.parametrize(("command", "reply"), [("PING", "-NOAUTH"), ("AUTH {}", "+OK")])
def test_a_machine_outside_is_refused_with_tls(
    protected: Environment, containers: tuple[Container, Container], command: str, reply: str
) -> None:
    outside, inside = containers
    for server in all_servers(protected):
        request = server.node.address, server.port, command.format(protected.secrets[server.role])
        assert outside.ask(*request, tls=True) == REFUSED
        assert inside.ask(*request, tls=True).startswith(reply)
