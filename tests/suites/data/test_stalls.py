"""Commands wait for a server that stalls, and still repair or stop one that hangs for good."""

import json
import re
from pathlib import Path

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import liveness
from redis_ha.cluster.reading.client import all_servers, redis_client, send
from redis_ha.cluster.reading.liveness import Liveness
from redis_ha.cluster.reading.patience import patient
from redis_ha.wait import wait_until
from tests.suites.support.local_set import started
from tests.suites.support.stalls import stalled
from tests.suites.support.writes_under_load import under_load

NETWORK = 171
SETTINGS = '[redis]\nmaxmemory = "100mb"\ndatabases = 16\n'
KEYS = {f"private-key:{number}": "private-value" for number in range(1000)}
WAITING = "does not answer; waiting for it"
FOR_GOOD_S = 3600
night = pytest.mark.night
pytestmark = pytest.mark.timeout(600)


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    with started(tmp_path_factory.mktemp("set") / "stalls.toml", NETWORK, SETTINGS) as nodes:
        yield nodes


def master_client(nodes):
    environment = nodes.environment
    return redis_client(environment, environment.node(wait.wait_healthy(environment).master))


@patient()
def write_keys(nodes):
    with master_client(nodes) as client:
        client.mset(KEYS)
        wait_until(lambda: client.wait(2, 500) == 2, what="both replicas confirm", timeout_s=60)


@patient()
def count_keys(nodes):
    with master_client(nodes) as client:
        return client.exists(*KEYS)


def raise_setting(nodes, key):
    path = nodes.environment.topology.path
    pattern = rf'({key} = "?)(\d+)'
    path.write_text(re.sub(pattern, lambda old: f"{old[1]}{int(old[2]) + 1}", path.read_text()))


def starts(nodes):
    """Return how often each Redis and each Sentinel has started."""
    logs = (Path(one.node.path(one.process.log)) for one in all_servers(nodes.environment))
    return [log.read_text().count("just started") for log in logs]


def test_down_saves_the_data_of_stalled_servers_and_debug_shows_why(nodes):
    for node in nodes.environment.redis_nodes:
        with patient(), redis_client(nodes.environment, node) as client:
            send(client, "CONFIG", "SET", "appendonly", "no")
    write_keys(nodes)
    with stalled(nodes.environment, "master", "replica"):
        log = nodes.run("down", "--debug").err
    log += nodes.run("up", "--debug").err
    assert count_keys(nodes) == len(KEYS)
    assert "redis2 may stop for a stop of all servers" in log
    assert re.search(r":6379: CONFIG SET: ok in \d+ ms", log)
    assert re.search(r"redis1: provision/redis/2-configure.sh: status 0 in \d+ ms", log)
    passwords = json.loads((nodes.environment.folder / "secrets.json").read_text()).values()
    assert [text for text in ("private-", *passwords) if text in log] == []


def test_own_node_tells_a_silent_server_from_one_that_answers(nodes):
    environment = nodes.environment
    with stalled(environment, "replica", seconds=FOR_GOOD_S) as (node, _):
        redis, sentinel = (one for one in all_servers(environment) if one.node is node)
        assert liveness.examine(environment, redis) is Liveness.SLOW
        assert liveness.examine(environment, sentinel) is Liveness.CUT_OFF


@night
@pytest.mark.parametrize("role", ["master", "replica"])
@pytest.mark.parametrize(
    ("commands", "restarts"),
    [
        (["provision"], 0),
        (["up"], 0),
        (["restart --rolling"], 1),
        (["secrets.rotate"], 0),
        (["down", "up"], 1),
    ],
    ids=["provision", "up", "restart", "rotate", "down"],
)
def test_stall_loses_no_write_and_restarts_nothing_more(nodes, commands, restarts, role):
    environment, before, results = nodes.environment, starts(nodes), []
    if commands in (["provision"], ["up"]):
        raise_setting(nodes, "maxmemory")

    def run():
        with stalled(environment, role):
            results.extend(nodes.inv(*command.split()) for command in commands)
        environment.reload_secrets()

    writes = under_load(environment, run, "stalls")
    print(f"lost {writes.lost} of {writes.acknowledged}")  # noqa: T201 - the figure for Results
    assert writes.lost == 0
    assert WAITING in results[0].err
    if commands == ["secrets.rotate"]:  # the writer has kept its old password
        assert "clients may still use old passwords" in results.pop().err
        nodes.run("secrets.rotate", "--finish")
        environment.reload_secrets()
    assert [result.err for result in results if result.status] == []
    assert starts(nodes) == [count + restarts for count in before]


@night
@pytest.mark.parametrize(
    ("role", "commands"),
    [
        ("replica", ["up"]),
        ("master", ["provision --in-place"]),
        ("master", ["restart --rolling"]),
        ("replica", ["restart"]),
        ("replica", ["down", "up"]),
    ],
    ids=["up", "in place", "rolling", "restart", "down"],
)
def test_hung_servers_are_restarted_with_a_warning(nodes, role, commands):
    write_keys(nodes)
    raise_setting(nodes, "databases")
    with stalled(nodes.environment, role, seconds=FOR_GOOD_S) as hung:
        first, *_ = (nodes.run(*command.split()) for command in commands)
        assert count_keys(nodes) == len(KEYS)
    assert all(f"{node.name} is hung; settings and users" in first.err for node in hung)
