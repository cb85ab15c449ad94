"""Behind the proxy, a planned change is a short delay: each command runs once, and none fails."""

import json
import os
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from itertools import chain, count, product
from pathlib import Path
from signal import SIGKILL
from threading import Event

import pytest
import redis

from redis_ha.cluster.changing import handover, switchover, wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.guard import drain
from redis_ha.guard.heir import YOUNG_S
from redis_ha.guard.server import has_child
from redis_ha.nodes.environment import Environment
from redis_ha.roles import guard
from redis_ha.wait import now_s, pause_until, wait_until
from tests.earlier_releases import check_out
from tests.servers import SERVERS
from tests.suites.conftest import SUMMARY
from tests.suites.support import interrupted_handover, proxy_clients
from tests.suites.support.applications import ACCESS, PROXY_NODE
from tests.suites.support.local_set import LocalSet, started
from tests.suites.support.proxy_writers import Connection, answered_writes

pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]

NETWORK = 118
SETS = list(product((SERVERS[0], SERVERS[-1]), ACCESS))
REWRITE_S, KEYS = 6, 100


@pytest.fixture(scope="module")
def programs(tmp_path_factory) -> Path:
    return proxy_clients.install(tmp_path_factory.mktemp("requests"))


@pytest.fixture(scope="module", params=SETS, ids=lambda one: f"{one[0].name}-{one[1]}")
def nodes(request, tmp_path_factory) -> Iterator[LocalSet]:
    server, access = request.param
    server.provide()
    inventory = tmp_path_factory.mktemp("drain") / "drain.toml"
    with started(inventory, NETWORK, PROXY_NODE + ACCESS[access], server.variables) as nodes:
        yield nodes


@pytest.fixture
def limit(nodes, request, time_limit):
    """Return a function that reports a time and checks it. With TLS, it allows a second more."""

    def check(seconds: float, limit_s: float) -> None:
        request.config.stash.setdefault(SUMMARY, []).append(f"{request.node.name}: {seconds:.2f} s")
        time_limit(seconds, limit_s + nodes.environment.tls.is_used)

    return check


def through_proxy(environment: Environment) -> closing[Connection]:
    return closing(Connection((environment.node("web1").address, 6379), environment.secrets.redis))


def write(environment: Environment) -> None:
    def attempt() -> bool:
        with suppress(OSError), through_proxy(environment) as client:
            return bool(client.send("INCR", "writes"))
        return False

    wait_until(attempt, what="a write through the proxy", timeout_s=30, interval_s=0.01)


@contextmanager
def rewriting(environment: Environment) -> Iterator[None]:
    """Begin the block just after all servers have forked, and wait for the children after it."""

    def have_finished() -> bool:
        servers = wait.wait_healthy(environment)
        return not any(has_child(one.info) for one in (*servers.masters, *servers.replicas))

    with through_proxy(environment) as client:
        client.send("FLUSHDB")  # each key prolongs the rewrite
        for number in range(KEYS):
            client.send("SET", f"key{number}", "value")
    pause_until(now_s() + YOUNG_S + 1)
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            client.config_set("rdb-key-save-delay", REWRITE_S * 1_000_000 // KEYS)
            client.bgrewriteaof()
            client.config_set("rdb-key-save-delay", 0)
    yield
    wait_until(have_finished, what="the rewrites end", timeout_s=60)


def test_clients_that_never_retry_see_only_a_delay(nodes, programs, rounds, limit):
    with proxy_clients.running(programs, nodes.environment) as requests:
        for _ in range(rounds):
            assert switchover.switch_over(nodes.environment).timing.by_handover
            requests.wait_for_more()
        delay_s = requests.delay_s
        nodes.run("restart", "--rolling")
    limit(delay_s, 0.2)


def test_guard_of_the_last_release_drains_the_proxy(nodes, tmp_path):
    """`up` may have reached the application servers, but not all guards."""
    environment, earlier = (
        nodes.environment,
        check_out("0.11.0", tmp_path, "guard", below="redis_ha"),
    )
    code = "import sys, guard.main; guard.main.hand_over(sys.argv[1])"
    with answered_writes(environment) as writers:
        for _ in range(3):
            config = environment.node(wait.wait_settled(environment).master).path(guard.CONFIG)
            result = subprocess.check_output((sys.executable, "-c", code, config), cwd=earlier)
            assert "master" in json.loads(result)
            writers[0].wait_for_more()


def test_clients_with_the_new_password_notice_no_rotation(nodes, programs):
    """A client with the old password keeps the first run from finishing."""
    environment, login = nodes.environment, nodes.environment.accounts.of("redis", "app")
    with through_proxy(environment) as client:
        client.send(*login.auth)
        assert nodes.inv("secrets.rotate", "--only", "app").status == 1
    environment.reload_secrets()
    with proxy_clients.running(programs, environment):
        for user in ("app", "proxy", "replica"):
            assert f"removed: {user}" in nodes.run("secrets.rotate", "--only", user).out
    environment.reload_secrets()


def test_clients_notice_no_change_of_tls_and_no_new_ca(nodes, programs):
    inventory = nodes.inv.inventory
    text = inventory.read_text()
    plain = text.removesuffix(ACCESS["tls"])
    with proxy_clients.running(programs, nodes.environment):
        inventory.write_text(plain + ACCESS["tls"])
        nodes.run("up")
        nodes.run("certificates.renew", "--ca")
        nodes.run("switchover")
        inventory.write_text(text)
        nodes.run("up")


def test_proxy_listens_to_the_new_master_when_a_switchover_ends(nodes):
    """Otherwise a second switchover could not drain it."""
    environment = nodes.environment
    for _ in range(3):
        master = environment.node(switchover.switch_over(environment).new_master)
        with redis_client(environment, master) as client:
            assert drain.LISTENER in [one["name"] for one in client.client_list("pubsub")]


def test_no_write_runs_without_its_reply(nodes, rounds):
    with answered_writes(nodes.environment) as writers:
        for _ in range(rounds):
            assert switchover.switch_over(nodes.environment).timing.by_handover
            writers[0].wait_for_more()
        nodes.run("restart", "--rolling")


def test_transactions_scripts_and_blocking_pops_get_their_replies(nodes):
    """Each job that the producers know of reaches the worker once, and no other does."""
    environment, numbers, has_ended = nodes.environment, count(), Event()

    def transaction(client: Connection) -> str:
        client.send("MULTI")
        client.send("RPUSH", "jobs", job := str(next(numbers)))
        client.send("EXEC")
        return job

    def script(client: Connection) -> str:
        code = "redis.call('RPUSH', KEYS[1], ARGV[1]) return ARGV[1]"
        return client.send("EVAL", code, "1", "jobs", str(next(numbers)))

    def pop(client: Connection) -> str:
        return client.send("BLPOP", "jobs", "1").removeprefix("jobs ")

    def repeat(command) -> list[str]:
        jobs = []
        with through_proxy(environment) as client:
            while not has_ended.is_set():
                jobs += command(client).split()
        return jobs

    with ThreadPoolExecutor() as pool, ExitStack() as stack:
        stack.callback(has_ended.set)
        pushed, popped = pool.map(repeat, (transaction, script)), pool.map(repeat, (pop, pop))
        for _ in range(5):
            nodes.run("switchover")
        write(environment)
    with through_proxy(environment) as client:
        waiting = client.send("LRANGE", "jobs", "0", "-1").split()
        client.send("DEL", "jobs")
    assert sorted(chain(*pushed)) == sorted(chain(*popped, waiting)) != []


@pytest.mark.parametrize("step", interrupted_handover.PROXY_STEPS)
def test_frozen_handover_cuts_no_request_when_it_wakes(nodes, programs, step):
    environment = nodes.environment
    master = environment.node(wait.wait_settled(environment).master)
    with proxy_clients.running(programs, environment), answered_writes(environment):
        with interrupted_handover.frozen(Path(master.path(guard.CONFIG)), step):
            pause_until(now_s() + 4)
        assert wait.wait_healthy(environment).master != master.name


def test_subscriber_is_closed_because_it_may_miss_messages(nodes):
    with through_proxy(nodes.environment) as client:
        client.send("SUBSCRIBE", "news")
        nodes.run("switchover")
        with pytest.raises(ConnectionError):
            client.send("PING")


def test_application_cannot_send_the_messages(nodes):
    with through_proxy(nodes.environment) as client, pytest.raises(OSError, match="NOPERM"):
        client.send("PUBLISH", drain.CHANNEL + client.server, drain.HOLD)


def test_rewrite_does_not_slow_a_planned_handover(nodes, programs, limit):
    environment = nodes.environment
    before = wait.wait_healthy(environment)
    with proxy_clients.running(programs, environment) as requests, rewriting(environment):
        result = handover.request(environment.node(before.master), before.replicas[0].address)
    limit(requests.delay_s, 1)
    limit(requests.delay_s - result.held_s, 0.3)


def test_rewrite_does_not_slow_the_handover_after_a_crash(nodes, limit):
    environment = nodes.environment
    master = wait.wait_healthy(environment).masters[0]
    with rewriting(environment):
        start_s = now_s()
        os.kill(master.info["process_id"], SIGKILL)  # its child lives on
        write(environment)
        pause_s = now_s() - start_s
        nodes.run("up")
    limit(pause_s, 1)


def test_switchover_during_a_rewrite_leaves_no_direct_client_hanging(nodes):
    environment = nodes.environment
    master = environment.node(wait.wait_healthy(environment).master)
    with redis_client(environment, master, name=None) as client:
        connection = client.connection_pool.get_connection()
        with rewriting(environment):
            switchover.switch_over(environment)
            with pytest.raises(redis.ConnectionError):
                connection.can_read(timeout=0.1)
