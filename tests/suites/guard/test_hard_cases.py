"""The guards on a full set, beside an application's functions, and with Sentinels that resist.

The tests see the guards only from outside. Those of one process share three local nodes. By day
they run the oldest server, which refuses most while it is full. A failed test leaves the logs of
its nodes in `reports/soak`. The comparison with Sentinel alone has the cases that are about time.
"""

from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from functools import partial
from signal import SIGCONT, SIGSTOP

import pytest

from redis_ha.cluster.reading.client import send
from redis_ha.guard import mark
from redis_ha.nodes.environment import opened
from redis_ha.wait import now_s, pause_until, wait_until
from tests import periods
from tests.comparison.clients import Clients
from tests.servers import SERVERS
from tests.soak.nodes import GUARD, HANDS_OVER_AFTER_S, MACHINE, MIB, REDIS, Nodes, Setup, started
from tests.soak.writer import MSET_WHEN_FULL, RETURNS_S, Writer
from tests.suites.support import uncooperative_sentinels
from tests.suites.support.bare_sets import provided
from tests.suites.support.guard_case import Case
from tests.suites.support.local_set import succeeded

pytestmark = pytest.mark.timeout(600)
night = pytest.mark.night

SETUP = Setup(maxmemory_mb=16, down_after_s=4, handover=True)
"""The guard's time limits grow with `down_after_s`, and a busy machine must meet them."""
OLDEST, NEWEST_REDIS, *_ = SERVERS
MARKS_S = 0.5
"""The time in which a guard marks new writes."""
Shared = tuple[ExitStack, list[Writer]]


@pytest.fixture(
    scope="module",
    params=[
        pytest.param(one, id=one.name, marks=() if one is OLDEST else night) for one in SERVERS
    ],
)
def variables(request: pytest.FixtureRequest) -> dict[str, str]:
    return provided(request.param)


@pytest.fixture(scope="module")
def shared(variables: dict[str, str]) -> Iterator[Shared]:
    """Return the running nodes of a server with their writer, if there are any."""
    with ExitStack() as stack:
        yield stack, []


@pytest.fixture
def case(
    shared: Shared, variables: dict[str, str], request: pytest.FixtureRequest
) -> Iterator[Case]:
    """Return the nodes of the last test, or new ones if it has failed."""
    stack, writers = shared
    if not writers:
        nodes = stack.enter_context(started(SETUP, variables=variables))
        environment = stack.enter_context(opened(str(nodes.inventory), nodes.provider))
        stack.enter_context(periods.quick(environment))
        writers.append(Writer(nodes))
    failures = request.session.testsfailed
    yield healthy(writers[0])
    if request.session.testsfailed > failures:
        writers.pop().nodes.save_logs(request.node.name)
        stack.close()


def healthy(writer: Writer) -> Case:
    assert writer.write()
    master = wait_until(writer.nodes.master, what="a master", timeout_s=RETURNS_S)
    return Case(writer.nodes, writer, master, [one for one in writer.nodes.names if one != master])


def fill(case: Case) -> None:
    wait_until(case.writer.fill, what="the master takes the ballast", timeout_s=RETURNS_S)
    case.write()
    assert case.nodes.ask(case.master, "SET", "refused", "x") is None


def make_room(case: Case) -> None:
    wait_until(case.writer.make_room, what="a master deletes the ballast", timeout_s=RETURNS_S)


def let_master_age() -> None:
    pause_until(now_s() + HANDS_OVER_AFTER_S + MARKS_S)


def test_full_set_keeps_the_writes_of_a_short_term(case: Case) -> None:
    """The first master returns with more writes, but none of them was confirmed."""
    nodes, first = case.nodes, case.master
    fill(case)
    pause_until(now_s() + MARKS_S)
    nodes.signal(SIGSTOP, case.replicas, GUARD)  # the replicas stay away
    with nodes.client(first) as client:
        pipeline = client.pipeline(transaction=False)
        send(pipeline, "EVAL", MSET_WHEN_FULL, "0", "unconfirmed", "x" * 5000)
        send(pipeline, "CLIENT", "KILL", "TYPE", "replica")
        pipeline.execute()
    nodes.kill([first], REDIS, GUARD)
    nodes.signal(SIGCONT, case.replicas, GUARD)
    assert case.writer.write(keys=20)
    second = nodes.master()
    nodes.kill([second], REDIS, GUARD)
    nodes.start([first], REDIS, GUARD)
    pause_until(now_s() + 1.5)
    nodes.start([second], REDIS, GUARD)
    make_room(case)
    case.assert_nothing_lost()


def test_full_master_steps_down_after_a_freeze(case: Case) -> None:
    nodes = case.nodes
    fill(case)
    nodes.signal(SIGSTOP, [case.master], REDIS)
    case.write()
    nodes.signal(SIGCONT, [case.master], REDIS)
    wait_until(lambda: nodes.is_linked(case.master), what="it is a replica", timeout_s=RETURNS_S)
    make_room(case)
    case.assert_nothing_lost(may_alarm=False)


@night
def test_full_set_switches_over(case: Case) -> None:
    fill(case)
    case.nodes.hand_over(case.master)
    case.write()
    assert case.nodes.master() != case.master
    make_room(case)
    case.assert_nothing_lost(may_alarm=False)


def test_full_set_changes_its_users_and_gets_more_memory() -> None:
    """The users change first, while Redis 8.8 still refuses the Sentinels' `SUBSCRIBE`."""
    with started(SETUP, variables=provided(NEWEST_REDIS)) as nodes:
        case = healthy(Writer(nodes))
        fill(case)
        nodes.setup = replace(SETUP, users=False, maxmemory_mb=64)
        succeeded(nodes.run("up", "--yes"))
        succeeded(nodes.run("status"))
        assert nodes.ask(case.master, "ACL", "USERS") == ["default"]
        case.assert_nothing_lost(may_alarm=False)


@pytest.mark.parametrize("interruption", ["guard", pytest.param("connection", marks=night)])
def test_interrupted_mark_leaves_maxmemory(case: Case, interruption: str) -> None:
    """A pause holds the guard's next write, and its connection ends meanwhile."""
    nodes, master = case.nodes, case.master
    fill(case)
    with nodes.client(master) as client:
        pipeline = client.pipeline(transaction=False)
        send(pipeline, "EVAL", MSET_WHEN_FULL, "0", "unmarked", "x")
        send(pipeline, "CLIENT", "PAUSE", "10000", "WRITE")
        pipeline.execute()
        wait_until(
            lambda: client.info("clients")["blocked_clients"],
            what="the pause holds a client",
            timeout_s=RETURNS_S,
            interval_s=0.01,
        )
        pause_until(now_s() + MARKS_S)
        if interruption == "guard":
            nodes.kill([master], GUARD)
        send(client, "CLIENT", "KILL", "USER", GUARD)
        send(client, "CLIENT", "UNPAUSE")
    assert {nodes.info(name)["maxmemory"] for name in nodes.names} == {SETUP.maxmemory_mb * MIB}
    make_room(case)
    case.assert_nothing_lost(may_alarm=False)


def dump_of(nodes: Nodes, name: str) -> str:
    return nodes.ask(name, "FUNCTION", "DUMP", user="app")


def wait_for_mark(case: Case, replicas: list[str]) -> None:
    """Wait until the master has a mark, and the replicas have the same one in their files."""
    pause_until(now_s() + MARKS_S)
    wait_until(
        lambda: {case.nodes.ask(name, *mark.READ) for name in (case.master, *replicas)},
        accept=lambda marks: len(marks) == 1 and None not in marks,
        what="the master and its replicas have one mark",
        timeout_s=RETURNS_S,
    )
    case.wait_written()


def assert_failover_works_after(case: Case, *words: str) -> None:
    """An application runs a command that one replica misses, and then the master crashes."""
    nodes, absent = case.nodes, case.replicas[-1]
    wait_for_mark(case, case.replicas)
    nodes.kill([absent], REDIS)
    case.write()
    assert nodes.ask(case.master, *words, user="app")
    case.write()
    wait_for_mark(case, case.replicas[:-1])
    nodes.kill([case.master], REDIS)
    nodes.start([absent], REDIS)
    case.write()
    case.assert_nothing_lost(may_alarm=False)


def test_functions_of_another_set_do_not_stop_a_failover(
    case: Case, variables: dict[str, str]
) -> None:
    with started(Setup(size=1, min_replicas=0), variables=variables) as other:
        assert Writer(other).write()
        pause_until(now_s() + MARKS_S)
        dump = dump_of(other, other.names[0])
    assert_failover_works_after(case, "FUNCTION", "RESTORE", dump, "REPLACE")


@night
@pytest.mark.parametrize("policy", ["REPLACE", "FLUSH"])
def test_old_functions_do_not_stop_a_failover(case: Case, policy: str) -> None:
    dump = dump_of(case.nodes, case.master)
    with case.writer.running():
        pause_until(now_s() + 5)  # all guards note a later mark
    assert_failover_works_after(case, "FUNCTION", "RESTORE", dump, policy)


@pytest.mark.parametrize("words", ["FLUSH", pytest.param("DELETE redis_ha", marks=night)])
def test_removed_functions_do_not_stop_a_failover(case: Case, words: str) -> None:
    assert_failover_works_after(case, "FUNCTION", *words.split())


@night
def test_crash_right_after_function_flush_is_followed_by_a_failover(case: Case) -> None:
    nodes = case.nodes
    nodes.signal(SIGSTOP, [case.master], GUARD)
    assert nodes.ask(case.master, "FUNCTION", "FLUSH", user="app")
    case.write()
    case.fail_over(REDIS, GUARD)
    case.assert_nothing_lost(may_alarm=False)


RESISTANCE = {
    "refuse the vote": uncooperative_sentinels.in_later_epoch,
    "ignore the announcement": uncooperative_sentinels.ignoring_announcements,
    "forbid the vote": partial(
        uncooperative_sentinels.without_right, right=f"sentinel|{uncooperative_sentinels.VOTE}"
    ),
    "forbid the announcement": partial(uncooperative_sentinels.without_right, right="publish"),
}
RESISTANCE_BY_DAY = ("refuse the vote", "ignore the announcement")


@pytest.mark.parametrize("end", ["stop", pytest.param("crash", marks=night)])
@pytest.mark.parametrize(
    "resistance",
    [pytest.param(name, marks=() if name in RESISTANCE_BY_DAY else night) for name in RESISTANCE],
)
def test_failover_follows_although_sentinels_resist(case: Case, resistance: str, end: str) -> None:
    with RESISTANCE[resistance](case.nodes), case.writer.running():
        let_master_age()
        if end == "stop":
            case.nodes.hand_over(case.master)
        assert case.fail_over(REDIS) != case.master
    case.assert_nothing_lost(may_alarm=False)


def errors_of_a_switchover(case: Case) -> frozenset[str]:
    nodes = case.nodes
    with opened(str(nodes.inventory), nodes.provider) as environment:
        clients = Clients(environment, is_patient=False)
        with clients.running():
            succeeded(nodes.run("switchover"))
            case.write()
    return clients.error_kinds()


def test_new_master_has_a_replica_when_clients_find_it(case: Case) -> None:
    """A busy machine may miss the limit of the guard's wait. `handover_rounds` demands more."""
    clean = sum("NOREPLICAS" not in errors_of_a_switchover(case) for _ in range(4))
    assert clean >= 2
    case.assert_nothing_lost(may_alarm=False)


@contextmanager
def slow_copies(case: Case) -> Iterator[None]:
    """Let the replicas save and load a full copy in about a second each, as with many data."""

    def set_delay(microseconds: int) -> None:
        settings = ("rdb-key-save-delay", str(microseconds), "key-load-delay", str(microseconds))
        for name in case.replicas:
            command = partial(case.nodes.ask, name, "CONFIG", "SET", *settings)
            wait_until(command, what=f"{name} takes the delay", timeout_s=RETURNS_S)

    set_delay(1_000_000 // len(case.writer.confirmed))
    yield
    set_delay(0)


def test_master_returns_last_with_unconfirmed_writes_and_no_alarm(case: Case) -> None:
    """The new master writes its first mark while its only witness loads a full copy."""
    nodes, (successor, witness) = case.nodes, case.replicas
    wait_for_mark(case, case.replicas)
    full_syncs = nodes.info(successor)["sync_full"]
    nodes.signal(SIGSTOP, case.replicas, GUARD)  # a replica that loses its link stays away
    assert nodes.ask(witness, "CLIENT", "KILL", "TYPE", "master")
    next_offset = nodes.info(witness)["master_repl_offset"] + 1
    while nodes.info(successor)["repl_backlog_first_byte_offset"] <= next_offset:
        assert nodes.ask(case.master, "SET", "padding", "x" * (MIB // 4), user="app")
    assert nodes.ask(case.master, "DEL", "padding", user="app")
    case.write()
    wait_for_mark(case, [successor])
    with nodes.client(case.master) as client:
        pipeline = client.pipeline(transaction=False)
        send(pipeline, "SET", "unconfirmed", "x" * 5000)
        send(pipeline, "CLIENT", "KILL", "TYPE", "replica")
        pipeline.execute()
    nodes.kill([case.master], REDIS)
    with slow_copies(case):
        nodes.signal(SIGCONT, case.replicas, GUARD)
        case.write()
    assert nodes.info(successor)["sync_full"] > full_syncs
    case.assert_nothing_lost(may_alarm=False)


@night
def test_crashes_under_load_leave_nothing_in_status(case: Case) -> None:
    """A killed master may have a write that no replica got. Only the record names its files."""
    nodes = case.nodes
    for _ in range(4):
        succeeded(nodes.run("failover", "--load", "0.2"))
    case.assert_nothing_lost(may_alarm=False)
    status = nodes.run("status")
    assert ".replaced-" not in status.out + status.err


@night
def test_newer_server_is_not_promoted_if_an_older_one_has_all_data() -> None:
    """The older servers could never copy it."""
    provided(NEWEST_REDIS)
    with started(SETUP, variables=provided(OLDEST)) as nodes:
        _, newer, older = nodes.names
        nodes.change_command(newer, str(OLDEST.folder), str(NEWEST_REDIS.folder))
        nodes.start([newer], *MACHINE)
        case = healthy(Writer(nodes))
        case.assert_nothing_lost()
        assert nodes.info(newer)["redis_version"].startswith(NEWEST_REDIS.version.number)
        let_master_age()
        assert case.fail_over(REDIS) == older
