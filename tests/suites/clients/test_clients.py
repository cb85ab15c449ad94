"""Third-party clients and visitors of the web node during a change of the master."""

import subprocess
from collections import Counter
from pathlib import Path

import pytest

from redis_ha import report
from redis_ha.cluster.changing import switchover, wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.drill import checks, external_clients, run, web_history
from redis_ha.drill import load as drill_load
from redis_ha.drill.checks import Locks, account_for
from redis_ha.drill.external_clients import DETECTOR
from redis_ha.drill.load import Workload
from redis_ha.drill.plan import DrillPlan
from redis_ha.nodes.environment import Environment
from redis_ha.optional.web import drill as web_drill
from redis_ha.optional.web import service as web_service
from redis_ha.wait import now_s, wait_until
from tests.suites.conftest import SaveRecord
from tests.suites.support import visitor_drills, visitors
from tests.suites.support.output import print_round

SWITCHOVERS = 3
TIMEOUT_S = 30.0
ENOUGH_WRITES = 20
"""The number of writes that shows that a client works again."""
LOAD = 0.05
RECONNECTING_CLIENTS = tuple(
    name for name, kind in external_clients.EXTERNAL_KINDS.items() if DETECTOR not in kind.options
)
"""Clients that must write again. With its failover detector, ioredis ends if the master changes
while it connects."""


@pytest.mark.timeout(300)
@pytest.mark.usefixtures("web_node", "quick_sentinels")
def test_third_party_clients_reconnect_after_switchovers_and_lose_nothing(
    environment: Environment, tmp_path: Path
) -> None:
    wait.wait_settled(environment)
    clients = external_clients.external_clients(environment, external_clients.EXTERNAL_KINDS)
    with Workload(environment, tmp_path / "all.csv", share=LOAD, external_clients=clients) as load:
        load.wait_warm()
        for _ in range(SWITCHOVERS):
            wait_for_writes(load, switchover.switch_over(environment).new_master)
    snapshot = query.read_snapshot(environment)
    keys = run.find_remaining(environment, snapshot, load).survivors[str(snapshot.master)]
    accounts = {
        kind: account_for(load.history.writes(kind), keys)
        for kind in external_clients.EXTERNAL_KINDS
    }
    assert {kind: writes.lost for kind, writes in accounts.items()} == dict.fromkeys(accounts, 0)
    assert min(writes.acknowledged for writes in accounts.values()) > ENOUGH_WRITES * SWITCHOVERS


def wait_for_writes(load: Workload, node: str) -> None:
    """Wait until each reconnecting client has written to a node."""
    since_s = now_s()

    def count_writes() -> dict[str, int]:
        counts = Counter(
            write.kind
            for write in load.read_history()
            if write.acknowledged and write.invoked_s > since_s and write.node == node
        )
        return {kind: counts[kind] for kind in RECONNECTING_CLIENTS}

    wait_until(
        count_writes,
        accept=lambda counts: min(counts.values()) >= ENOUGH_WRITES,
        what=f"every client writes to {node}",
        timeout_s=TIMEOUT_S,
    )


@pytest.mark.timeout(300)
@pytest.mark.usefixtures("web_node", "quick_sentinels")
@pytest.mark.night
def test_a_drill_records_third_party_clients(
    environment: Environment, save_record: SaveRecord
) -> None:
    plan = DrillPlan(
        "switchover", report.HISTORIES, load=LOAD, clients=tuple(external_clients.EXTERNAL_KINDS)
    )
    drill = run.run_drill(environment, plan, print_round)
    save_record("failover", drill.as_json(), f"clients: {drill.clients}")
    assert drill.verdict == "valid"
    assert set(drill.clients) == set(external_clients.EXTERNAL_KINDS)
    (round_,) = drill.rounds
    for kind in external_clients.EXTERNAL_KINDS:
        figures = round_.clients[kind]
        assert figures.first_write_s is not None or kind not in RECONNECTING_CLIENTS, kind
        assert (figures.lost, figures.acknowledged > ENOUGH_WRITES) == (0, True), kind


# --- visitors of the web node


@pytest.mark.usefixtures("web_node", "quick_sentinels")
@pytest.mark.timeout(300)
@pytest.mark.parametrize("fault", ["switchover", "kill"])
def test_visitors_stay_logged_in_and_see_no_error(
    environment: Environment, save_record: SaveRecord, fault: str
) -> None:
    drill = visitor_drills.run_visitor_drill(environment, fault)
    save_record("visitors", drill.as_json(), *visitor_drills.table(drill))
    visits = visitor_drills.VisitorRound(drill.rounds[0])
    assert drill.verdict == "valid"
    assert (visits.pages.logged_out, visits.pages.went_back, visits.locks.doubled) == (0, 0, 0)
    assert visits.pages.errors == 0
    assert visits.visitors.acknowledged > ENOUGH_WRITES * SWITCHOVERS
    assert visits.locks.holds > ENOUGH_WRITES


@pytest.mark.usefixtures("web_node")
@pytest.mark.timeout(120)
def test_a_session_lock_with_two_holders_is_detected(
    environment: Environment, tmp_path: Path
) -> None:
    wait.wait_settled(environment)
    clients = drill_load.visitor_config(environment, (web_history.LOCK,))
    master = environment.node(str(query.read_snapshot(environment).master))
    database = web_drill.session_database(environment)
    (node,) = drill_load.require_web_node(environment, web_history.OF_PAGE)

    def read_locks() -> Locks:
        return checks.locks(load.read_history().holds())

    with (
        visitors.added_page(node, "forget.php", "<?php apcu_clear_cache();"),
        web_service.tunnel(environment, node) as url,
        redis_client(environment, master, database=database) as client,
        Workload(environment, tmp_path / "locks.csv", share=0.05, web_loads=clients) as load,
    ):
        wait_until(lambda: read_locks().holds > ENOUGH_WRITES, what="held locks", timeout_s=30)
        assert read_locks().doubled == 0

        def delete_locks() -> int:
            """Delete all locks, in APCu and in Redis; return how many had two holders."""
            visitors.load(url, "forget.php")
            for key in client.scan_iter(match="session-lock:[^<]*"):
                client.unlink(key)
            return read_locks().doubled

        wait_until(delete_locks, what="a lock with two holders", timeout_s=30)


@pytest.mark.usefixtures("web_node")
def test_visitors_end_when_the_command_is_killed(environment: Environment) -> None:
    (node,) = drill_load.require_web_node(environment, web_history.OF_PAGE)
    (client,) = drill_load.visitor_config(environment, (web_history.SESSION,))

    def is_running() -> bool:
        return node.run("pgrep", "--full", "bin/[v]isitors.php", check=False).ok

    with subprocess.Popen(client.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as command:
        assert command.stdin
        command.stdin.write(f"{client.config_line('redis-ha:drill:end')}\n".encode())
        command.stdin.flush()
        wait_until(is_running, what="running visitors", timeout_s=30)
        command.kill()
    wait_until(lambda: not is_running(), what="the end of the visitors", timeout_s=30)
