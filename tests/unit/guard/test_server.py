"""Each check between a guard's decision and the command to its own Redis."""

import pytest

from redis_ha.guard.mark import Mark
from redis_ha.guard.stream import Refused
from tests.unit.guard.simulation import faults
from tests.unit.guard.simulation.redis_server import LIMIT

pytestmark = pytest.mark.slow

MARK = Mark("set", 9, 9, 9, "master")
LIFT = "CONFIG SET maxmemory 0"


@pytest.fixture
def bench(start):
    return start()


def receive_a_write(redis):
    redis.offset += 1


@pytest.mark.parametrize(
    ("change", "joins"),
    [(lambda _: None, True), (lambda redis: redis.promote(), False), (receive_a_write, False)],
    ids=["the same", "promoted", "more data"],
)
def test_server_joins_only_as_it_was_compared_and_is_held_again(bench, change, joins):
    master, replica, _ = bench.nodes
    bench.world.is_idle = True
    replica.redis.follow(None)

    def join(guard):
        compared = guard.own.read()
        change(replica.redis)
        guard.own.join(master.address, compared, 1)

    bench.in_place_of_guard(replica, join)
    assert bool(bench.sent(replica, "REPLICAOF 10")) is joins
    assert bool(replica.redis.link) is joins
    assert replica.redis.is_held


def test_new_process_does_not_join_by_the_comparison_of_the_last_one(bench):
    master, replica, _ = bench.nodes

    def join(guard):
        compared = guard.own.read()._replace(run_id="earlier")
        guard.own.join(master.address, compared, 1)

    bench.in_place_of_guard(replica, join)
    assert not bench.sent(replica, "REPLICAOF")


def test_handshake_that_does_not_end_is_held_again(bench):
    master, replica, _ = bench.nodes
    faults.hang(master)
    assert not bench.in_place_of_guard(
        replica, lambda guard: guard.own.join(master.address, guard.own.read(), 1)
    )
    assert replica.redis.is_held


@pytest.mark.parametrize(
    "interfere",
    [lambda redis, other: redis.follow(other), lambda redis, _: redis.drop_clients()],
    ids=["another master", "closed connection"],
)
def test_server_is_held_at_once_if_a_sentinel_interrupts_its_handshake(bench, interfere):
    master, replica, other = bench.nodes
    faults.hang(master)
    faults.hang(other)
    bench.clock.after(0.1, interfere, replica.redis, other)
    start_s = bench.clock.now
    bench.in_place_of_guard(
        replica, lambda guard: guard.own.join(master.address, guard.own.read(), 1)
    )
    assert replica.redis.is_held
    assert bench.clock.now - start_s < 0.5


def replace_reply(redis, words, reply):
    """Let a server give another reply, or an error, to the commands that begin with these words."""
    answer = redis.answer

    def other_answer(stream, command):
        if command[: len(words)] != words:
            return answer(stream, command)
        if isinstance(reply, Refused):
            raise reply
        return reply

    redis.answer = other_answer


def test_refusal_is_not_read_as_a_state(bench):
    master = bench.nodes[0]
    replace_reply(master.redis, ("CONFIG", "GET"), Refused("BUSY Redis is busy running a script"))
    with pytest.raises(Refused, match="BUSY"):
        bench.in_place_of_guard(master, lambda guard: guard.own.read())


def test_server_without_a_password_is_held_and_released(bench):
    replica = bench.nodes[1]
    settings = replica.redis.settings
    settings |= {"masteruser": "", "masterauth": ""}
    bench.run(0.5)
    assert (settings["masteruser"], settings["masterauth"]) == ("held:", "held")
    replica.redis.follow(None)
    bench.run_until(lambda: replica.redis.is_linked)
    assert bench.sent(replica, "CONFIG SET masteruser  masterauth ; REPLICAOF")


@pytest.mark.parametrize(
    ("earlier", "steps_down"), [({}, True), ({"replicas": 1}, False), ({"run_id": "x"}, False)]
)
def test_master_steps_down_only_as_it_was_compared(bench, earlier, steps_down):
    master = bench.nodes[0]
    redis, kills = master.redis, master.redis.client_kills

    def step_down(guard):
        guard.own.step_down(guard.own.read()._replace(**earlier))
        return redis.is_master, redis.settings["replica-priority"], len(redis.links)

    expected = (False, "0", 0) if steps_down else (True, "100", 2)
    assert bench.in_place_of_guard(master, step_down) == expected
    assert (redis.client_kills > kills) is steps_down


@pytest.mark.parametrize(
    ("fault", "has_ended"), [(faults.wait, False), (faults.hang, False), (faults.crash, True)]
)
def test_only_a_refused_connection_shows_the_end_of_the_process(bench, fault, has_ended):
    fault(master := bench.nodes[0])
    start_s = bench.clock.now
    assert bench.in_place_of_guard(master, lambda guard: guard.own.has_ended()) is has_ended
    assert bench.clock.now - start_s < 2


def test_connections_of_applications_are_closed_and_those_of_guards_stay(bench):
    replica = bench.nodes[1]
    bench.world.is_idle = True

    def drop(guard):
        bench.world.kept_connection = replica.redis, replica.redis.client_kills
        guard.own.read()
        guard.own.drop_applications()

    bench.in_place_of_guard(replica, drop)
    assert not bench.world.has_client(replica.redis)
    assert [packet.text for packet in bench.sent(replica, "KILL")] == ["CLIENT KILL ID 0"]


@pytest.mark.parametrize(
    ("client", "is_closed"),
    [
        ("name=redis-ha age=5 flags=N cmd=info", False),
        ("name=sentinel-1-cmd age=5 flags=N cmd=ping", False),
        ("name= age=5 flags=M cmd=set", False),
        ("name= age=5 flags=S cmd=replconf", False),
        ("name= age=0 flags=N cmd=auth", False),
        ("name= age=1 flags=N cmd=auth", False),
        ("name= age=2 flags=N cmd=auth", True),
        ("name= age=0 flags=N cmd=set", True),
    ],
)
def test_links_and_logins_are_no_applications(bench, client, is_closed):
    replica = bench.nodes[1]
    replace_reply(replica.redis, ("CLIENT", "LIST"), f"id=1 addr= {client}\n")
    bench.in_place_of_guard(
        replica, lambda guard: (guard.own.read(), guard.own.drop_applications())
    )
    assert bool(bench.sent(replica, "KILL ID")) is is_closed


def mark(guard):
    guard.own.read()
    guard.own.write_mark(MARK)


def test_refused_mark_is_an_error(bench):
    with pytest.raises(Refused, match="READONLY"):
        bench.in_place_of_guard(bench.nodes[1], mark)


def test_pause_holds_the_packet_for_a_full_master_before_it_lifts_the_limit(bench):
    master = bench.nodes[0]
    faults.fill_up(master)
    bench.before(master, LIFT, lambda: setattr(master.redis, "paused_until_s", bench.clock.now + 5))
    with pytest.raises(TimeoutError):
        bench.in_place_of_guard(master, mark)
    assert master.redis.settings["maxmemory"] == LIMIT


def test_new_limit_of_an_operator_survives_the_mark(bench):
    master = bench.nodes[0]
    faults.fill_up(master)
    bench.before(master, LIFT, lambda: master.redis.settings.update(maxmemory="7"))
    bench.in_place_of_guard(master, mark)
    assert master.redis.settings["maxmemory"] == "7"
    assert master.redis.data.mark == str(MARK)


def test_copy_needs_a_new_mark_although_no_client_writes(bench):
    master, replica, _ = bench.nodes
    bench.world.is_idle = True
    faults.empty_disk(replica)
    bench.run(1)
    faults.boot(replica)
    bench.run(2)
    assert bench.sent(master, "FUNCTION LOAD")[-1].at_s > bench.sent(replica, "^joining")[0].at_s
