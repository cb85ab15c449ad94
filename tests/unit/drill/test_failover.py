"""A whole drill in a simulated world: servers, writers, events of Sentinels, faults and time."""

import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
import redis

from redis_ha import archive, faults, inventory
from redis_ha.cli.drill_tables import drill_notes
from redis_ha.cluster.judging.failover_time import COPY_TRIPS, TRIPS
from redis_ha.cluster.reading import query
from redis_ha.cluster.state import Snapshot
from redis_ha.drill import evidence, proxy, run
from redis_ha.drill.analysis import analyze
from redis_ha.drill.checks import Loss
from redis_ha.drill.evidence import CheckResult, ProxyUse
from redis_ha.drill.external_clients import ExternalClient
from redis_ha.drill.history import RAN_TWICE, History, Operation, Outcome
from redis_ha.drill.plan import DrillPlan
from redis_ha.drill.record import Drill, Round
from redis_ha.drill.timeline import Event
from redis_ha.errors import (
    InventoryError,
    NotApplicable,
    RedisHaError,
    ServerRefused,
    UnsupportedVersion,
)
from redis_ha.faults import Fault
from redis_ha.faults.target import REDIS, Target
from redis_ha.inventory import Inventory
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy.role import Proxy
from redis_ha.optional.web.clients import WebLoad
from redis_ha.report import junit, markdown, phrases
from redis_ha.roles.redis import Redis
from tests.unit import builders
from tests.unit.builders import after_failover, operation, redis_view, snapshot, writes
from tests.unit.faults import doubles

FAULT_S, HEALED_S = 100.0, 106.0
PING_S = 0.02


class Stage:
    """A simulated cluster: its states, the operations of the load, and the keys of each node."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.write_s = 0.0
        self.snapshots = [snapshot(), after_failover()]
        self.queries = 0
        self.operations = steady()
        self.first = operation(103.0, "redis2")
        self.lacks: dict[str, set[str]] = {}
        self.silent: dict[str, str] = {}
        self.set_to: list[str] = []
        self.rewritten: list[str] = []
        self.removed: list[str] = []
        self.refusals: list[str] = []
        self.fault_started: list[list[str]] = []
        self.sides: list[Sequence[Sequence[str]]] = []
        self.confirmations: list[int | None] = []
        self.web_loads: list[Sequence[WebLoad]] = []
        self.external_clients: list[Sequence[ExternalClient]] = []

    @property
    def history(self) -> History:
        return History(self.operations)

    def environment(self, topology: Inventory | None = None) -> Environment:
        """Return an environment whose connections lead to the simulated servers."""
        built = builders.folders(self.folder, topology)

        def connect(address: str, *_: object, **__: object) -> Server:
            return Server(self, built.node_at(address).name)

        return built.with_connect(connect)

    def drill(self, fault: str = "kill", target: str = "", **options: Any) -> Drill:
        return run.run_drill(self.environment(), DrillPlan(fault, self.folder, target, **options))

    def round(self, fault: str = "kill", target: str = "", **options: Any) -> Round:
        (result,) = self.drill(fault, target, **options).rounds
        return result

    @contextmanager
    def setup(self, _: Environment) -> Iterator[None]:
        self.fault_started.append(["before"])
        try:
            yield
        finally:
            self.fault_started.append(["after"])

    def look(self, _: Environment, **__: object) -> Snapshot:
        self.queries += 1
        return self.snapshots.pop(0) if len(self.snapshots) > 1 else self.snapshots[0]


def steady() -> list[Operation]:
    """Return 150 writes on redis1 before the fault and 20 on redis2 after it."""
    before = [operation(FAULT_S - number / 100, key=f"before:{number}") for number in range(1, 151)]
    after = [operation(103 + number / 10, "redis2") for number in range(40)]
    naive = [operation(FAULT_S - number / 10, client="naive-1") for number in range(1, 9)]
    return [*before, *after, *naive]


class FakeLoad:
    """A load whose history is that of the stage."""

    stage: Stage

    def __init__(
        self,
        environment: Environment,
        file: Path,
        *,
        sides: Sequence[Sequence[str]],
        confirmations: int | None,
        share: float,
        web_loads: Sequence[WebLoad],
        external_clients: Sequence[ExternalClient],
        site: None,
        proxy: None,
    ) -> None:
        self.history, self.prefix = self.stage.history, "drill"
        self.stage.external_clients.append(external_clients)
        self.stage.web_loads.append(web_loads)
        self.stage.sides.append(sides)
        self.stage.confirmations.append(confirmations)

    def __enter__(self) -> FakeLoad:
        return self

    def __exit__(self, *error: object) -> None:
        """Do nothing."""

    def wait_warm(self) -> None:
        """Return at once."""

    def wait_for(self, find: object, what: str, timeout_s: float) -> Operation | None:
        return find(self.history)  # type: ignore[operator,no-any-return]

    def wait_for_external(self, since_s: float, timeout_s: float) -> None:
        """Return at once."""


class FakeTimeline:
    def __init__(self, environment: Environment) -> None:
        self.events = [
            Event(99.0, "redis2:26379", "+sdown", "master mymaster"),
            Event(102.0, "redis3:26379", "+sdown", "master mymaster"),
            Event(102.2, "redis3:26379", "+vote-for-leader", "b5f0 7"),
            Event(102.9, "redis3:26379", "+switch-master", "mymaster"),
        ]

    def ping_s(self) -> float:
        return PING_S

    def __enter__(self) -> FakeTimeline:
        return self

    def __exit__(self, *error: object) -> None:
        """Do nothing."""


class Server:
    """The Redis or Sentinel of a node. At the end it has all keys except `Stage.lacks`."""

    connection_pool, last_command = redis.ConnectionPool(), ""

    def __init__(self, stage: Stage, node: str) -> None:
        self._stage, self._node = stage, node

    def close(self) -> None:
        """Do nothing."""

    def info(self, _: str) -> dict[str, str]:
        return {"run_id": self._node}

    def pipeline(self, *, transaction: bool) -> Server:
        return self

    def execute(self, *, raise_on_error: bool) -> list[object]:
        """Return the replies to SET and WAIT."""
        return [True, 1]

    def set(self, key: str, value: str, ex: int, nx: bool = False) -> bool:
        time.sleep(self._stage.write_s)
        return True

    def delete(self, key: str) -> int:
        return 1

    def wait(self, replicas: int, timeout_ms: int) -> int:
        return replicas

    def mget(self, keys: list[str]) -> list[str | None]:
        if self._node in self._stage.silent:
            raise ServerRefused(self._stage.silent[self._node])
        lacks = self._stage.lacks.get(self._node, set())
        return [None if key in lacks else key for key in keys]

    def unlink(self, *keys: str) -> None:
        if self._stage.refusals:
            raise redis.ResponseError(self._stage.refusals.pop())
        self._stage.removed += keys

    def execute_command(self, *words: str) -> object:
        match words:
            case "SENTINEL", "MASTERS":
                return [["name", "mymaster"]]
            case "CONFIG", "REWRITE":
                self._stage.rewritten.append(self._node)
            case "CONFIG", "SET", "min-replicas-to-write", value:
                self._stage.set_to.append(f"{self._node} {value}")
            case _:
                assert words[:2] == ("SENTINEL", "DEBUG")
        return "OK"


@pytest.fixture
def stage(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Stage:
    """Simulate a failover from redis1 to redis2."""
    stage = Stage(tmp_path)
    FakeLoad.stage = stage

    @contextmanager
    def strike(target: Target) -> Iterator[float]:
        stage.fault_started.append(target.names)
        yield FAULT_S

    catalogue = {
        "kill": Fault("", strike, frozenset({REDIS})),
        "cut": Fault(
            "", strike, faults.NODE, is_partition=True, separates_clients=True, is_silent=True
        ),
        "planned": Fault("", strike, frozenset({REDIS}), leads_to="switchover"),
        "dark": Fault("", strike, faults.NODE, is_silent=True, cuts_power=True),
        "never": Fault("", strike, frozenset({REDIS}), obstacle=lambda target: "no means here"),
        "once": Fault("", strike, frozenset({REDIS}), has_one_round=True),
        "kept": Fault("", strike, frozenset({REDIS}), setup=stage.setup),
    }
    monkeypatch.setattr(faults, "FAULTS", catalogue)
    monkeypatch.setattr(run, "Workload", FakeLoad)
    monkeypatch.setattr(proxy, "tunnel", lambda *_: nullcontext())
    monkeypatch.setattr(run, "Timeline", FakeTimeline)
    monkeypatch.setattr(run, "pause_until", lambda moment_s: None)
    monkeypatch.setattr(run, "now_s", lambda: HEALED_S)
    monkeypatch.setattr(query, "read_snapshot", stage.look)
    return stage


def test_round_has_times_since_fault_and_all_writes(stage: Stage) -> None:
    result = stage.round()
    assert stage.fault_started == [["redis1"]]
    assert (result.old_master, result.new_master, result.rto_s) == ("redis1", "redis2", 3.0)
    assert (result.phases.sdown_s, result.phases.first_write_s) == (2.0, 3.0)
    assert result.phases.visible_s == pytest.approx(2.9)
    assert [round(event.at_s, 1) for event in result.events] == [-1.0, 2.0, 2.2, 2.9]
    assert (result.late_phase, result.elections) == (None, 1)
    assert (result.writes.acknowledged, result.writes.lost) == (190, 0)
    assert (result.healed_s, result.converged_s) == (6.0, 6.0)
    assert list(result.clients) == ["sentinel", "naive"]
    assert result.clients["naive"].first_write_s is None
    assert len(stage.removed) == 198
    assert (result.problems, result.verdict) == ((), CheckResult.VALID)
    assert result.ping_s == PING_S
    assert stage.queries == len(["before", "after"])


def test_unhealthy_cluster_after_time_limit_is_invalid(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(run, "RECOVERY_LIMIT_S", 0)
    broken = snapshot([redis_view("redis1", "down"), *after_failover().nodes[1:]])
    stage.snapshots = [snapshot(), broken]
    result = stage.round()
    assert (result.converged_s, result.verdict) == (None, CheckResult.INVALID)
    assert "redis1 is down" in result.problems
    assert stage.queries == len(["before", "after"])


def test_saved_evidence_gives_same_result(tmp_path: Path, stage: Stage) -> None:
    stage.lacks = {"redis2": {"before:7"}}
    result = stage.round()
    saved = evidence.from_bytes(archive.read_packed(tmp_path / str(result.evidence)))
    assert analyze(saved, stage.history) == result
    assert result.verdict is CheckResult.INVALID


def test_load_share_is_measured_or_requested(stage: Stage) -> None:
    assert stage.round().load_share == 1
    stage.snapshots, stage.write_s = [snapshot(), after_failover()], 0.005
    assert stage.round().load_share < 0.5
    stage.snapshots = [snapshot(), after_failover()]
    assert stage.round(load=0.9).load_share == 0.9


def test_deletion_of_keys_is_retried_while_replicas_lag(stage: Stage) -> None:
    stage.refusals = ["NOREPLICAS Not enough good replicas to write."]
    assert stage.round().verdict is CheckResult.VALID
    assert len(stage.removed) == 198
    stage.refusals = ["READONLY You can't write against a read only replica."]
    stage.snapshots = [snapshot(), after_failover()]
    assert stage.round().verdict is CheckResult.VALID
    assert len(stage.removed) == 198  # after another refusal the keys stay until they expire


def test_slow_replies_widen_expected_range(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    slow = stage.round()
    stage.snapshots = [snapshot(), after_failover()]
    monkeypatch.setattr(FakeTimeline, "ping_s", lambda _: 0.0)
    quick = stage.round()
    assert slow.band_s is not None
    assert quick.band_s is not None
    assert slow.band_s[1] == pytest.approx(quick.band_s[1] + (TRIPS + COPY_TRIPS) * PING_S)
    assert (slow.band_s[0], slow.predicted_s) == (quick.band_s[0], quick.predicted_s)


def test_lost_write_makes_round_invalid(stage: Stage) -> None:
    stage.lacks = {"redis2": {"before:7", "at:103.0"}}
    result = stage.round()
    assert (result.writes.lost, result.verdict) == (2, CheckResult.INVALID)
    assert [(loss.count, loss.node) for loss in result.losses] == [(1, "redis1"), (1, "redis2")]
    assert isinstance(result.losses[0], Loss)


def through_proxy(ended_s: float, **changes: Any) -> Operation:
    return replace(operation(ended_s, None, client="proxy-1", key=f"proxy:{ended_s}"), **changes)


def test_lost_write_through_the_proxy_makes_round_invalid(stage: Stage) -> None:
    stage.operations += [through_proxy(100.5), through_proxy(107)]
    stage.lacks = {"redis2": {"proxy:100.5"}}
    drill = stage.drill()
    assert (drill.verdict, drill.rounds[0].used_proxy) == (
        "invalid",
        ProxyUse("web1", confirms=True),
    )
    loss = "0 of 190 confirmed writes lost, 1 lost through the proxy"
    assert phrases.verdict_text(drill).startswith(loss)
    assert loss in junit.render([drill])
    assert "1 round, 1 lost through the proxy |" in markdown.render([drill])
    assert [*drill_notes(drill)][1:] == [
        "through the proxy, without WAIT: 1 of 2 confirmed writes lost",
        "direct, without WAIT: 0 of 8 unconfirmed writes lost; the verdict does not count them",
    ]


@pytest.mark.parametrize(
    ("confirm_writes", "in_inventory", "in_drill"), [(False, 1, None), (True, 0, 1), (True, 1, 0)]
)
def test_loss_does_not_count_where_the_proxy_does_not_confirm(
    stage: Stage, confirm_writes: bool, in_inventory: int, in_drill: int | None
) -> None:
    stage.operations += [through_proxy(100.5), through_proxy(107)]
    stage.lacks = {"redis2": {"proxy:100.5"}}
    environment = stage.environment()
    servers = replace(environment.topology.redis, min_replicas_to_write=in_inventory)
    environment = environment.with_tables(servers, Proxy(confirm_writes=confirm_writes))
    drill = run.run_drill(environment, DrillPlan("kill", stage.folder, min_replicas=in_drill))
    assert drill.verdict == "valid"
    assert [*drill_notes(drill)][1] == (
        "through the proxy, without WAIT: 1 of 2 unconfirmed writes lost; "
        "the verdict does not count them"
    )


PROXY_PROBLEMS = {
    "1 writes through the proxy ran twice": [through_proxy(107, error=RAN_TWICE)],
    "1 writes through the proxy were refused, but have run": [
        through_proxy(101, outcome=Outcome.FAILED, error="READONLY"),
        through_proxy(102, outcome=Outcome.INDETERMINATE, error="ConnectionError"),
        through_proxy(107),
    ],
    "no write through the proxy succeeded after the fault had healed": [through_proxy(105)],
}


@pytest.mark.parametrize(("problem", "operations"), PROXY_PROBLEMS.items(), ids=PROXY_PROBLEMS)
def test_fault_of_the_proxy_makes_round_invalid(
    stage: Stage, problem: str, operations: list[Operation]
) -> None:
    stage.operations += operations
    result = stage.round()
    assert (result.problems, result.verdict) == ((problem,), "invalid")


def test_drill_says_that_it_cannot_reach_the_proxy(
    stage: Stage, monkeypatch: pytest.MonkeyPatch
) -> None:
    def tunnel(*_: object) -> None:
        raise RedisHaError("no tunnel", node="web1")

    monkeypatch.setattr(proxy, "tunnel", tunnel)
    drill = stage.drill()
    assert drill.verdict == "valid"
    assert "the proxy was not tested: web1: no tunnel" in drill_notes(drill)
    assert "the proxy was not tested: web1: no tunnel" in markdown.render([drill])


def test_proxy_that_will_lose_power_is_not_used(stage: Stage) -> None:
    with proxy.for_round(stage.environment(), 1, powered_off=["web1"]) as access:
        assert access.use == ProxyUse("web1", True, "web1: this fault cuts its power")


def test_lost_write_of_static_client_does_not_change_verdict(stage: Stage) -> None:
    stage.lacks = {"redis2": {"at:99.5"}}
    result = stage.round()
    assert (result.clients["naive"].lost, result.writes.lost) == (1, 0)
    assert (len(result.losses), result.verdict) == (1, CheckResult.VALID)


def test_late_write_of_static_client_does_not_change_verdict(stage: Stage) -> None:
    stage.operations.append(operation(103.5, "redis1", client="naive-1"))
    result = stage.round()
    assert (result.overlap and result.overlap.writes, result.verdict) == (1, CheckResult.VALID)


def break_cluster(stage: Stage, defect: str) -> None:
    """Change the stage so that the round has this problem."""
    match defect:
        case "no new master":
            stage.operations = [op for op in stage.operations if op.node == "redis1"]
        case "no failover":
            stage.snapshots = [snapshot()]
            stage.operations = [*writes(200), operation(107.0, took_s=0.1)]
        case "two masters":
            stage.operations.append(operation(103.5, "redis1", client="unconfirmed-1"))
        case "a replica lacks writes":
            stage.lacks = {"redis3": {"at:103.0"}}
        case "no writes at the end":
            stage.operations = [op for op in stage.operations if op.ended_s < HEALED_S]


PROBLEMS = {
    "no new master": "no other node took a write while the fault lasted",
    "no failover": "redis1 is still master: there was no failover",
    "two masters": "redis1 acknowledged 1 writes after redis2 had begun to",
    "a replica lacks writes": "redis3 lacks 1 writes that redis2 has",
    "no writes at the end": "no write was confirmed after the fault had healed",
}


@pytest.mark.parametrize(("defect", "problem"), PROBLEMS.items(), ids=PROBLEMS)
def test_problem_is_reported_and_makes_round_invalid(
    defect: str, problem: str, stage: Stage
) -> None:
    break_cluster(stage, defect)
    result = stage.round()
    assert problem in result.problems
    assert result.verdict is CheckResult.INVALID


def test_writes_without_enough_replicas_are_a_problem(stage: Stage) -> None:
    stage.snapshots = [snapshot()]
    stage.operations = [
        *(operation(FAULT_S - number / 100) for number in range(1, 151)),
        operation(102.9),  # an isolated master may write for max-lag (1 s) and 2 s more
        operation(104.0),
        operation(104.1, outcome=Outcome.FAILED),
        operation(107.0),
    ]
    result = stage.round(target="replicas")
    assert result.problems == ("1 writes were acknowledged that redis1 should have refused",)
    stage.operations = [op for op in stage.operations if op.ended_s != 104.0]
    assert stage.round(target="replicas").verdict is CheckResult.VALID


@pytest.mark.parametrize(
    ("fault", "loses_cache", "problems"),
    [
        (
            "dark",
            True,
            ("all nodes lost power before the last 0.07 s were on disk (appendfsync)",),
        ),
        ("dark", False, ()),
        ("kill", True, ()),
    ],
)
def test_total_power_outage_explains_lost_writes(
    fault: str, loses_cache: bool, problems: tuple[str, ...], tmp_path: Path, stage: Stage
) -> None:
    stage.snapshots = [snapshot()]
    stage.operations = [*steady(), operation(107.0)]
    stage.operations = [op for op in stage.operations if op.node == "redis1"]
    stage.lacks = {"redis1": {"before:7", "before:2"}, "redis2": {"before:7", "before:2"}}
    built = stage.environment().with_tables(Redis(appendfsync="everysec"))
    doubles.powered(built, loses_cache=loses_cache)
    (result,) = run.run_drill(built, DrillPlan(fault, tmp_path, "all")).rounds
    assert (result.writes.lost, result.problems) == (2, problems)
    assert result.verdict is CheckResult.INVALID


def test_recovery_without_failover_ends_with_last_gap(stage: Stage) -> None:
    stage.snapshots = [snapshot()]
    stage.operations = [operation(90 + number / 10) for number in range(200)]
    assert stage.round(target="replica").rto_s == 0.0
    stage.operations = [op for op in stage.operations if not 101 < op.ended_s < 102.45]
    result = stage.round(target="replica")
    assert result.rto_s == pytest.approx(2.5)
    assert (result.predicted_s, result.verdict) == (None, CheckResult.VALID)


def test_recovery_of_switchover_is_longest_gap(stage: Stage) -> None:
    result = stage.round("planned")
    assert result.rto_s == pytest.approx(3.01)
    assert result.late_phase is not None


def test_partition_separates_clients(stage: Stage) -> None:
    stage.round("cut", "master")
    assert stage.sides == [[("redis1",), ("redis2", "redis3")]]


def test_visitors_run_on_web_node(tmp_path: Path, stage: Stage) -> None:
    stage.round(clients=("php-session",), requests_per_s=20)
    stage.round()
    ((web_load,), without) = stage.web_loads
    assert (web_load.node, web_load.visitors, web_load.requests_per_s, web_load.locks) == (
        "web1",
        25,
        20,
        0,
    )
    program = f"{tmp_path}/web1/usr/local/share/redis-ha/php/bin/visitors.php"
    assert web_load.command[-2:] == ("php", program)
    assert without == ()


def test_single_use_fault_has_one_round(stage: Stage) -> None:
    stage.snapshots = [snapshot()]
    drill = stage.drill("once", rounds=3)
    assert (len(drill.rounds), stage.fault_started) == (1, [["redis1"]])


def test_setup_of_fault_surrounds_all_rounds(stage: Stage) -> None:
    stage.snapshots = [snapshot()]
    stage.drill("kept", rounds=2)
    assert stage.fault_started == [["before"], ["redis1"], ["redis1"], ["after"]]


def test_record_has_versions_of_third_party_clients(tmp_path: Path, stage: Stage) -> None:
    plan = DrillPlan("kill", tmp_path, clients=("redis-py",))
    drill = run.run_drill(stage.environment(), plan)
    stage.round()
    ((client,), without) = stage.external_clients
    assert (client.kind, without) == ("redis-py", ())
    assert drill.clients["redis-py"].startswith("redis-py ")
    assert phrases.command_line(drill).count("--clients redis-py") == 1


def test_visitors_without_web_node_are_refused(tmp_path: Path, stage: Stage) -> None:
    topology = inventory.load("default")
    built = stage.environment(replace(topology, nodes=topology.redis_nodes))
    words = "^--clients: php-lock: no node of `default` has the role `web`$"
    with pytest.raises(RedisHaError, match=words) as caught:
        run.run_drill(built, DrillPlan("kill", tmp_path, clients=("php-lock",)))
    assert caught.value.exit_status == 2
    assert stage.fault_started == []


def test_min_replicas_is_changed_and_restored(tmp_path: Path, stage: Stage) -> None:
    plan = DrillPlan("kill", tmp_path, min_replicas=0)
    drill = run.run_drill(stage.environment(), plan)
    assert sorted(stage.set_to) == sorted(
        f"redis{number} {value}" for number in (1, 2, 3) for value in (0, 1)
    )
    assert [line.split()[1] for line in stage.set_to] == ["0", "0", "0", "1", "1", "1"]
    assert len(stage.rewritten) == len(stage.set_to)  # a restart would restore the old value
    assert stage.confirmations == [0]
    assert drill.comparison
    assert drill.settings["min_replicas_to_write"] == 0
    assert not drill.fails


def test_min_replicas_is_restored_after_error(stage: Stage) -> None:
    with pytest.raises(NotApplicable):
        stage.drill("never", min_replicas=0)
    assert [line.split()[1] for line in stage.set_to][-3:] == ["1", "1", "1"]


def test_record_has_documented_fields(tmp_path: Path, stage: Stage) -> None:
    rounds: list[Round] = []
    drill = run.run_drill(stage.environment(), DrillPlan("kill", tmp_path), rounds.append)
    record = drill.as_json()
    assert tuple(rounds) == drill.rounds
    assert record.keys() >= {"provider", "fault", "target", "down_after_ms", "verdict", "rounds"}
    (result,) = record["rounds"]
    assert result.keys() >= {
        *("old_master", "new_master", "rto_s", "predicted_s", "phases", "writes", "verdict")
    }
    phases = {
        "sdown_s": 2.0,
        "odown_s": None,
        "elected_s": None,
        "promoted_s": None,
        "visible_s": 2.9,
        "first_write_s": 3.0,
    }
    writes = {
        "attempted": 190,
        "acknowledged": 190,
        "failed": 0,
        "indeterminate": 0,
        "lost": 0,
        "recovered": 0,
    }
    assert result["phases"] | phases == result["phases"]
    assert result["writes"] | writes == result["writes"]
    assert (result["rto_s"], record["down_after_ms"], record["verdict"]) == (3.0, 2000, "valid")
    assert (record["expected"], record["comparison"]) == ("failover", False)
    assert sum(result["series"]["acknowledged"]) == 190


@pytest.mark.parametrize(
    ("plan", "message"),
    [
        (DrillPlan("fire", Path()), "unknown fault `fire`"),
        (DrillPlan("kill", Path(), min_replicas=9), "--min-replicas: at most 2 here"),
        (DrillPlan("kill", Path(), "web1"), "--target: `web1` has no redis here"),
        (DrillPlan("never", Path()), "`never` is not possible here: no means here"),
        (DrillPlan("kill", Path(), clients=("php-sesion",)), "unknown kind of client `php-sesion`"),
    ],
    ids=["fault", "replicas", "no Redis", "no means", "client"],
)
def test_invalid_plan_injects_no_fault(plan: DrillPlan, message: str, stage: Stage) -> None:
    with pytest.raises(RedisHaError, match=f"^{message}"):
        run.run_drill(stage.environment(), plan)
    assert stage.fault_started == []


def test_unknown_target_is_inventory_error(tmp_path: Path, stage: Stage) -> None:
    with pytest.raises(InventoryError):
        run.run_drill(stage.environment(), DrillPlan("kill", tmp_path, "redis9"))


def test_drill_that_did_not_run_is_not_valid(tmp_path: Path, stage: Stage) -> None:
    built, plan = stage.environment(), DrillPlan("kill", tmp_path)
    skipped = run.not_run(built, plan, "no means", applicable=False)
    broken = run.not_run(built, plan, "gone", applicable=True)
    assert (skipped.verdict, skipped.fails) == (CheckResult.NOT_APPLICABLE, False)
    assert (broken.verdict, broken.fails) == (CheckResult.UNKNOWN, True)
    assert skipped.as_json()["reason"] == "no means"


TWO_MASTERS = snapshot([redis_view("redis1", "master"), redis_view("redis2", "master")])


def test_two_masters_keep_their_keys(stage: Stage, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(run, "RECOVERY_LIMIT_S", 0)
    stage.snapshots = [snapshot(), TWO_MASTERS]
    stage.lacks = {"redis2": {"before:7", "before:8"}}
    result = stage.round()
    assert (result.writes.lost, result.writes.unknown, result.verdict) == (
        0,
        0,
        CheckResult.INVALID,
    )
    assert "redis2 lacks 2 writes that redis1 has" in result.problems
    assert stage.removed == []


def test_error_of_unreadable_master_is_reported(stage: Stage) -> None:
    stage.silent = {"redis2": "redis2 is busy with a script (BUSY)"}
    result = stage.round()
    assert (result.writes.lost, result.writes.unknown) == (0, result.writes.acknowledged)
    assert (
        "cannot tell which writes survived: redis2 is master, but its keys could not be read: "
        "redis2 is busy with a script (BUSY)"
    ) in result.problems
    assert result.verdict is CheckResult.INVALID


def test_the_record_names_the_servers(stage: Stage) -> None:
    stage.snapshots = [
        replace(
            item,
            nodes=tuple(replace(view, version="9.1.2", server="Valkey") for view in item.nodes),
        )
        for item in stage.snapshots
    ]
    drill = stage.drill("kill")
    assert (drill.server, drill.versions) == ("Valkey", ("9.1.2",))


def test_old_server_is_refused_before_fault(stage: Stage) -> None:
    first, *others = snapshot().nodes
    stage.snapshots = [snapshot([replace(first, version="6.2.14", server="Redis"), *others])]
    with pytest.raises(UnsupportedVersion, match=r"^Redis 6\.2\.14 on redis1; this needs "):
        stage.drill("kill")
    assert stage.fault_started == []
