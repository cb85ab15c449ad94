"""Failover drills under load: no acknowledged write may be lost."""

import re
import shutil
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import replace
from functools import partial
from itertools import pairwise
from pathlib import Path
from threading import Event

import pytest
import redis

from redis_ha import faults, report
from redis_ha.cli.drill_tables import round_line
from redis_ha.cluster.changing import wait
from redis_ha.cluster.changing.handover import turned_off
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query, redis_replies
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.concurrency import for_each
from redis_ha.drill import load as drill_load
from redis_ha.drill import run
from redis_ha.drill.checks import SplitBrain
from redis_ha.drill.plan import DrillPlan
from redis_ha.drill.record import Drill, Round
from redis_ha.errors import CheckFailed, NotApplicable
from redis_ha.faults import Fault, planned
from redis_ha.faults.target import REDIS, Target
from redis_ha.guard.disk import STAY
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.providers import loses_cache
from redis_ha.provision import apply
from redis_ha.provision.plan import required_roles
from redis_ha.roles import guard
from redis_ha.roles.redis import Syncing, syncing
from redis_ha.wait import now_s, pause_until
from tests.suites.conftest import SaveRecord
from tests.suites.support.output import print_round
from tests.suites.support.steps import restart_by_systemd
from tests.suites.support.uncooperative_sentinels import longer_failover_timeout, split_the_vote
from tests.suites.support.writes_under_load import (
    FULL_LOAD,
    light_share,
    longest_pause_s,
    slowdown,
    under_load,
)

PHASES = ("sdown_s", "odown_s", "elected_s", "visible_s", "first_write_s")
TOLERANCE_S = 0.5
"""The tolerance for the order of phases: the listener may record events late."""
MACHINE_FAULTS = ("power", "partition", "partition-groups")
"""Faults that local nodes do not support."""
machines_only = pytest.mark.only_on(
    "docker", "vagrant", reason="local nodes have no power or network of their own"
)
fast_processors_only = pytest.mark.not_emulated(reason="a hand-over takes seconds on them")
FAILOVER_FAULTS = ("kill", "crash", "hang", "host", "power", "partition", "partition-groups")
"""Faults that lead to a new master. This suite has one round of each."""
MEASURED = "kill"
"""The fault whose times are comparable with those of `./inv failover`."""


def run_round(
    environment: Environment,
    save_record: SaveRecord,
    fault: str,
    load: float | None = None,
    *,
    handover: bool = False,
) -> Drill:
    """Run a drill with one round and save its record."""
    plan = DrillPlan(fault, report.HISTORIES, load=load, handover=handover)
    drill = run.run_drill(environment, plan, print_round)
    save_record("failover", drill.as_json(), f"{fault}: {round_line(drill.rounds[0])}")
    return drill


@pytest.mark.only_on("local", reason="machines support these faults")
@pytest.mark.parametrize("fault", MACHINE_FAULTS)
def test_local_nodes_refuse_faults_that_need_machines(environment: Environment, fault: str) -> None:
    with pytest.raises(NotApplicable, match=f"^`{fault}` is not possible here: local nodes "):
        run.run_drill(environment, DrillPlan(fault, report.HISTORIES))
    assert health.diagnose(query.read_snapshot(environment)) == []


@pytest.fixture
def load(request: pytest.FixtureRequest, environment: Environment, fault: str) -> float | None:
    """Return the load as a share of the full load, None for all of it.

    Only the measured fault gets the full load. It needs Sentinels with default periods, and so do
    drills with a cut network: otherwise the old master stops too late.
    """
    if fault == MEASURED or faults.named(fault).is_partition:
        request.getfixturevalue("default_periods_until_healed")
        return None if fault == MEASURED else light_share(environment)
    return float(request.getfixturevalue("light_load"))


@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    "fault",
    [
        pytest.param(fault, marks=machines_only if fault in MACHINE_FAULTS else ())
        for fault in FAILOVER_FAULTS
    ],
)
def test_a_replica_is_promoted_and_no_write_is_lost(
    environment: Environment, save_record: SaveRecord, fault: str, load: float | None, time_limit
) -> None:
    assert_failover(run_round(environment, save_record, fault, load), time_limit)


@contextmanager
def hang_with_split_vote(target: Target) -> Iterator[float]:
    """The votes have to outlast the injection, which takes 20 s on emulated machines."""
    environment = target.environment
    with longer_failover_timeout(environment, slowdown(environment)):
        at_s = now_s()
        split_the_vote(environment, target.master)
        with faults.inject("hang", target):
            yield at_s


@pytest.mark.timeout(300)
def test_a_guard_takes_over_after_a_split_vote(
    environment: Environment,
    save_record: SaveRecord,
    light_load: float,
    monkeypatch: pytest.MonkeyPatch,
    time_limit,
) -> None:
    """Any failover can meet one by chance, most often if only two Sentinels are left."""
    fault = Fault("", hang_with_split_vote, is_silent=True)
    monkeypatch.setitem(faults.FAULTS, "split-vote", fault)
    drill = run_round(environment, save_record, "split-vote", light_load)
    (round_,) = drill.rounds
    assert (round_.has_split_vote, round_.elections, round_.phases.elected_s) == (True, 1, None)
    assert_failover(drill, time_limit)


def assert_failover(drill: Drill, time_limit) -> None:
    """Assert that a replica has replaced the master without a loss, through all phases in order."""
    (round_,) = drill.rounds
    assert (round_.writes.lost, round_.problems, drill.verdict) == (0, (), "valid")
    assert round_.new_master != round_.old_master
    if faults.named(drill.fault).is_partition:
        assert round_.overlap == SplitBrain(writes=0)
    optional = {"elected_s"} if round_.has_split_vote else set()
    if drill.fault == "crash":
        # A guard may take over before a Sentinel reports the master down, or is elected.
        optional = {"sdown_s", "odown_s", "elected_s"}
    times = vars(round_.phases)
    missing = {name for name, at_s in times.items() if at_s is None}
    assert missing <= optional, "\n".join(map(str, round_.events))
    for at_s, next_s in pairwise(times[phase] for phase in PHASES if phase not in optional):
        time_limit(at_s, next_s + TOLERANCE_S)


UNSYNCED_S = 2.0
"""The writes that `appendfsync everysec` may lose: those of a second, or of two on a slow disk."""


@pytest.mark.timeout(300)
@pytest.mark.parametrize("fault", ["replicas-gone", "cold-start"])
def test_writes_resume_after_an_outage_of_all_nodes_and_none_is_lost(
    environment: Environment, save_record: SaveRecord, fault: str, light_load: float
) -> None:
    drill = run_round(environment, save_record, fault, light_load)
    (round_,) = drill.rounds
    may_lose = loses_cache(environment.provider) and syncing(environment.topology) is Syncing.NONE
    if round_.writes.lost and fault == "cold-start" and may_lose:
        assert_lost_only_unsynced_writes(drill)
    else:
        assert (round_.writes.lost, round_.problems, drill.verdict) == (0, (), "valid")


def assert_lost_only_unsynced_writes(drill: Drill) -> None:
    (round_,) = drill.rounds
    assert all(loss.from_s > -UNSYNCED_S and loss.to_s < 1 for loss in round_.losses)
    assert [problem.partition(" the last ")[0] for problem in round_.problems] == [
        "all nodes lost power before"
    ]
    assert drill.verdict == "invalid"


def losing_nodes(round_: Round) -> set[str | None]:
    """Return the nodes that acknowledged lost writes. The clients of a proxy do not know them."""
    return {loss.node for loss in round_.losses if loss.client != "proxy"}


TWO_MASTERS_S = 1.0
"""In this time one master acknowledges about 300 writes that the other one does not get."""


@contextmanager
def failover_with_a_late_guard(target: Target) -> Iterator[float]:
    """Send SENTINEL FAILOVER, and pause the old master's guard: it may step down within 0.2 s."""
    (master,) = target.nodes
    master.node.units.pause("guard")
    try:
        with planned.sentinel_failover(target) as at_s:
            wait.wait_for(target.environment, lambda snapshot: len(snapshot.masters) == 2)
            pause_until(now_s() + TWO_MASTERS_S * slowdown(target.environment))
    finally:
        master.node.units.resume("guard")
    yield at_s


@pytest.mark.usefixtures("default_periods_until_healed")
@pytest.mark.timeout(300)
def test_a_drill_without_min_replicas_reports_the_lost_writes(
    environment: Environment, save_record: SaveRecord, monkeypatch: pytest.MonkeyPatch
) -> None:
    fault = replace(faults.named("sentinel-failover"), inject=failover_with_a_late_guard)
    monkeypatch.setitem(faults.FAULTS, "sentinel-failover", fault)
    share = light_share(environment)
    plan = DrillPlan("sentinel-failover", report.HISTORIES, min_replicas=0, load=share)
    drill = run.run_drill(environment, plan, print_round)
    (round_,) = drill.rounds
    save_record("failover-lossy", drill.as_json(), f"sentinel-failover: {round_.writes.lost} lost")
    assert drill.verdict == "invalid"
    # The old master acknowledged writes until it became a replica of the new one.
    assert round_.writes.lost == sum(
        loss.count for loss in round_.losses if loss.client == "sentinel"
    )
    assert losing_nodes(round_) == {round_.old_master}
    assert round_.writes.lost > 100


# --- an endless script


@contextmanager
def endless_script(target: Target) -> Iterator[float]:
    """Run an endless script on the master; a Sentinel may end it."""
    (master,) = target.nodes
    with redis_client(target.environment, master.node) as client, ExitStack() as stack:
        at_s = now_s()
        stack.callback(redis_replies.kill_script, target.environment, master.node)
        with suppress(redis.TimeoutError):  # it never replies
            send(client, "EVAL", "while true do end", "0")
        yield at_s


@pytest.fixture
def short_busy_threshold(environment: Environment) -> Iterator[None]:
    """Let every Redis reply BUSY after a second, so that Sentinels end the script."""

    def set_threshold(milliseconds: int) -> None:
        for node in environment.redis_nodes:
            with redis_client(environment, node) as client:
                client.config_set("busy-reply-threshold", milliseconds)
                client.config_rewrite()  # a failover may have saved the previous value

    set_threshold(1000)
    yield
    set_threshold(5000)


@pytest.mark.usefixtures("short_busy_threshold", "quick_sentinels")
@pytest.mark.timeout(300)
def test_a_script_that_a_sentinel_ends_may_lose_only_later_writes_to_the_old_master(
    environment: Environment, save_record: SaveRecord, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A Sentinel may end the script during the failover. Then both masters accept writes.

    If it ends the script before others report the master as down, the master stays.
    """
    fault = Fault("", endless_script, frozenset({REDIS}), is_silent=True)
    monkeypatch.setitem(faults.FAULTS, "script", fault)
    drill = run_round(environment, save_record, "script", light_share(environment))
    (round_,) = drill.rounds
    assert round_.new_master is not None
    assert round_.new_master != round_.old_master or not round_.losses
    assert losing_nodes(round_) <= {round_.old_master}
    assert all(loss.from_s > 0 for loss in round_.losses)
    confirmed = sum(loss.count for loss in round_.losses if loss.client == "sentinel")
    assert round_.writes.lost == confirmed
    lost = confirmed + round_.lost_through_proxy
    assert (drill.verdict == "invalid") is bool(lost or round_.problems)


# --- drills that end with two masters


def sentinel_user(environment: Environment) -> str:
    return environment.accounts.of("redis", "sentinel").user or "default"


@contextmanager
def second_master(target: Target) -> Iterator[float]:
    """Turn the target into a second master that refuses commands of Sentinels, also afterwards."""
    (replica,) = target.nodes
    hold_and_kill(replica.node, "guard")
    with redis_client(target.environment, replica.node) as client:
        send(client, "REPLICAOF", "NO", "ONE")
        send(client, "ACL", "SETUSER", sentinel_user(target.environment), "-replicaof", "-slaveof")
    yield now_s()


@contextmanager
def second_master_without_sentinels(target: Target) -> Iterator[float]:
    """Do the same, and then stop all Sentinels: without them, one timeout ends a writer."""
    with second_master(target) as at_s:
        pause_until(at_s + TWO_MASTERS_S * slowdown(target.environment))
        on_sentinels(target.environment, hold_and_kill)
        yield at_s


def on_sentinels(environment: Environment, action: Callable[[Node, str], object]) -> None:
    def on_node(node: Node) -> None:
        for process in node.processes.of("sentinel"):
            action(node, process.name)

    for_each(environment.sentinel_nodes, on_node)


def hold_and_kill(node: Node, unit: str) -> None:
    node.units.hold(unit)
    node.units.kill(unit)


@pytest.fixture
def two_masters(environment: Environment) -> Iterator[Callable[[str], Round]]:
    """Return a function that runs a drill with a second master; restore the roles at the end."""
    new_faults = {
        "second-master": Fault("", second_master, frozenset({REDIS}), target="replica"),
        "no-sentinels": Fault(
            "", second_master_without_sentinels, frozenset({REDIS}), target="replica"
        ),
    }
    before = wait.wait_settled(environment)
    with pytest.MonkeyPatch.context() as patch, ExitStack() as healing:
        patch.setattr(run, "RECOVERY_LIMIT_S", 2.0)
        for name, fault in new_faults.items():
            patch.setitem(faults.FAULTS, name, fault)
        healing.callback(wait.wait_settled, environment)
        healing.callback(restore_roles, environment, environment.node(str(before.master)))

        def run_round(name: str) -> Round:
            plan = DrillPlan(name, report.HISTORIES, load=light_share(environment))
            (round_,) = run.run_drill(environment, plan, print_round).rounds
            return round_

        yield run_round


def restore_roles(environment: Environment, master: Node) -> None:
    """Let every node replicate from the master again, and start guards and Sentinels."""
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            right = "+slaveof" if environment.accounts.has_users else "+@all"
            send(client, "ACL", "SETUSER", sentinel_user(environment), right)
            if node is not master:
                send(client, "REPLICAOF", master.address, str(environment.topology.redis.port))
        node.units.start("guard")
    on_sentinels(environment, lambda node, unit: node.units.start(unit))


def missing_writes(round_: Round, name: str, source: str) -> int:
    """Return the number of writes that a node lacks, from the problems of a round."""
    pattern = re.compile(rf"{name} lacks (\d+) .*{re.escape(source)}")
    return next(int(match[1]) for match in map(pattern.fullmatch, round_.problems) if match)


@pytest.mark.usefixtures("quick_sentinels")
@pytest.mark.timeout(300)
def test_with_two_masters_writes_are_counted_on_the_one_that_sentinels_name(
    two_masters: Callable[[str], Round],
) -> None:
    round_ = two_masters("second-master")
    (second,) = round_.targets
    assert (round_.new_master, round_.verdict) == (None, "invalid")
    assert (round_.writes.lost, round_.writes.unknown) == (0, 0)
    assert round_.writes.acknowledged > 100
    assert missing_writes(round_, second, f"writes that {round_.old_master} has") > 100


@pytest.mark.usefixtures("quick_sentinels")
@pytest.mark.timeout(300)
def test_with_two_masters_and_no_sentinels_missing_writes_are_unknown_not_lost(
    two_masters: Callable[[str], Round],
) -> None:
    round_ = two_masters("no-sentinels")
    (second,) = round_.targets
    assert (round_.new_master, round_.verdict) == (None, "invalid")
    assert (round_.writes.lost, round_.losses) == (0, ())
    assert 100 < round_.writes.unknown < round_.writes.acknowledged
    assert missing_writes(round_, second, "writes that were acknowledged") >= round_.writes.unknown
    assert any(
        problem.startswith("cannot tell which writes survived: no majority of Sentinels names a ")
        for problem in round_.problems
    )


# --- drills that cannot start

FREE_BYTES = {"full": -1, "full after some writes": 20_000}


@pytest.fixture
def nearly_full(environment: Environment, request: pytest.FixtureRequest) -> Iterator[Node]:
    """Leave the master this many bytes, and let it evict nothing; yield its node."""
    master, done = environment.node(str(wait.wait_settled(environment).master)), Event()

    def stay_full(client: redis.Redis, keys: int, limit: int) -> None:
        """Lower the limit after the first write. Shrinking client buffers would make room again."""
        while not done.wait(0.01):
            if client.dbsize() > keys:
                client.config_set("maxmemory", limit)
                return

    with redis_client(environment, master) as client, ThreadPoolExecutor() as pool:
        settings = client.config_get("maxmemory*")
        used = int(client.info("memory")["used_memory"])
        client.config_set("maxmemory-policy", "noeviction")
        client.config_set("maxmemory", used + request.param)
        watcher = pool.submit(stay_full, client, client.dbsize(), used // 2)
        yield master
        done.set()
        watcher.result()
        for name in ("maxmemory", "maxmemory-policy"):
            client.config_set(name, str(settings[name]))


@pytest.mark.usefixtures("quick_sentinels")
@pytest.mark.timeout(120)
@pytest.mark.parametrize("nearly_full", FREE_BYTES.values(), ids=FREE_BYTES, indirect=True)
def test_a_drill_with_a_master_without_memory_fails_before_the_fault(
    environment: Environment, nearly_full: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(wait, "STUCK_S", 0.5)
    monkeypatch.setattr(drill_load, "STEADY_S", 12)  # the load has to start within it
    with pytest.raises(CheckFailed) as error:
        run.run_drill(environment, DrillPlan("kill", report.HISTORIES), print_round)
    assert error.value.exit_status == 1
    for words in (nearly_full.name, "OOM", "raise `redis.maxmemory` or delete keys"):
        assert words in str(error.value)
    assert "does not answer" not in str(error.value)
    assert query.read_snapshot(environment).master == nearly_full.name


@pytest.fixture(scope="module")
def with_handover(environment: Environment) -> Iterator[Environment]:
    """Turn `sentinel.handover` on, because an older environment does not have it."""
    changed = environment.with_handover(is_on=True)
    apply.provision(changed, required_roles(), lambda _: None)
    yield changed
    apply.provision(environment, required_roles(), lambda _: None)


@fast_processors_only
@pytest.mark.timeout(600)
@pytest.mark.parametrize(("fault", "limit_s"), [("switchover", 0.3), ("kill", 0.6)])
def test_the_guard_hands_over_and_no_write_is_lost(
    with_handover: Environment, save_record: SaveRecord, fault: str, limit_s: float, time_limit
) -> None:
    drill = run_round(with_handover, save_record, fault, light_share(with_handover), handover=True)
    (round_,) = drill.rounds
    assert (round_.problems, drill.verdict) == ((), "valid")
    if fault == "switchover":
        assert {figures.lost for figures in round_.clients.values()} == {0}
    time_limit(round_.rto_s, limit_s)  # on a busy machine the guard may leave it to Sentinel


@pytest.mark.timeout(300)
def test_a_drill_says_why_the_guard_has_declined(
    with_handover: Environment, save_record: SaveRecord, light_load: float
) -> None:
    master = with_handover.node(str(wait.wait_settled(with_handover).master))
    with turned_off(with_handover, master):
        drill = run_round(with_handover, save_record, "kill", light_load, handover=True)
    (round_,) = drill.rounds
    assert "turned the hand-over off" in str(round_.declined)
    assert round_.predicted_s > with_handover.topology.sentinel.down_after_s


@pytest.mark.night
@pytest.mark.timeout(300)
def test_a_client_that_keeps_its_connection_writes_again_after_a_hang(
    environment: Environment, light_load: float
) -> None:
    plan = DrillPlan("hang", report.HISTORIES, load=light_load, clients=("ioredis",))
    (round_,) = run.run_drill(environment, plan, print_round).rounds
    assert round_.problems == ()
    assert round_.clients["ioredis"].first_write_s is not None


@pytest.mark.only_on("local", reason="on machines, systemd creates the guard's folder")
def test_the_hand_over_can_be_turned_off_before_the_guard_has_a_folder(
    with_handover: Environment,
) -> None:
    """The guard creates it for its first note, three seconds after the first `up`."""
    master = with_handover.node(str(wait.wait_healthy(with_handover).master))
    folder = Path(master.path(guard.STATE))
    if folder.exists():
        shutil.rmtree(folder.rename(folder.with_name("removed")))
    with turned_off(with_handover, master):
        assert (folder / STAY).exists()


@machines_only
@fast_processors_only
@pytest.mark.night
@pytest.mark.parametrize("command", ["restart redis-server", "reboot"])
def test_a_master_that_systemd_stops_hands_over_first(
    with_handover: Environment, save_record: SaveRecord, command: str, time_limit
) -> None:
    master = with_handover.node(str(wait.wait_settled(with_handover).master))
    stop = partial(restart_by_systemd, with_handover, master, command)
    writes = under_load(with_handover, stop, "handover-stop", confirmations=0, share=FULL_LOAD)
    assert (writes.lost, writes.acknowledged > 0) == (0, True)
    assert wait.wait_healthy(with_handover).master != master.name
    pause_s = longest_pause_s("handover-stop")
    save_record("handover", {command: pause_s}, f"systemctl {command}: {pause_s:.2f} s")
    time_limit(pause_s, 0.5)
    if command != "reboot":  # the journal may not survive one
        log = master.run(*master.units.log_command(REDIS, 200, follow=False)).stdout
        assert '"held_s"' in log
