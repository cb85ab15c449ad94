"""Real servers in trouble: the message names the cause, and its advice works."""

import re
import time
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import replace
from pathlib import Path

import pytest
import redis

from redis_ha.cluster.judging import replication
from redis_ha.cluster.state import RedisState
from redis_ha.errors import Diagnosis
from redis_ha.version import Version
from redis_ha.wait import wait_until
from tests import bare_server
from tests.contract.existing_servers import ONE_PASSWORD, PORT
from tests.servers import SERVERS, WITH_CONDA, Server, from_conda_forge
from tests.suites.support.bare_sets import (
    ALL,
    FAVOURITE,
    FOLLOWER,
    MASTER,
    NETWORK,
    BareSet,
    running,
)

pytestmark = [pytest.mark.night, pytest.mark.timeout(300)]

SET = BareSet(first=201)
REDIS_6 = Server(Version("Redis", "6.2"), from_conda_forge, WITH_CONDA)


@pytest.fixture(params=[SERVERS[0], SERVERS[-1]], ids=lambda server: server.name)
def servers(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[BareSet]:
    with running(tmp_path, SET, server=request.param):
        yield SET


def wait_for_problem(servers: BareSet, text: str, meanwhile=lambda: None) -> Diagnosis:
    def problems() -> list[Diagnosis]:
        meanwhile()
        verdict = servers.verdict()
        return [*verdict.problems, *verdict.warnings]

    found = wait_until(
        problems,
        accept=lambda found: any(re.search(text, str(problem)) for problem in found),
        show=lambda found: "; ".join(map(str, found)),
        what=f"a problem says `{text}`",
        timeout_s=60,
    )
    return next(problem for problem in found if re.search(text, str(problem)))


def begin_slow_copy(servers: BareSet, *replicas: int, seconds: int) -> None:
    """Let replicas lose their history. A snapshot takes this many seconds."""
    with servers.redis_client(MASTER) as client:
        client.mset({f"key{number}": "value" for number in range(100)})
        client.config_set("rdb-key-save-delay", 10_000 * seconds)
    servers.to_redis(replicas, "REPLICAOF", "NO", "ONE")
    servers.to_redis(replicas, "REPLICAOF", servers.addresses[MASTER], PORT)


def test_copies_that_exceed_the_output_buffer(servers: BareSet) -> None:
    begin_slow_copy(servers, FOLLOWER, seconds=2)
    with servers.redis_client(MASTER) as client:
        client.config_set("client-output-buffer-limit", "replica 100kb 0 0")
        client.config_set("repl-backlog-size", "16kb")
        client.config_set("min-replicas-to-write", 0)
        cause = r"started \d+ full syncs.*`client-output-buffer-limit replica`"
        wait_for_problem(servers, cause, lambda: client.set("large", "x" * 60_000))
    log = Path(servers.info(MASTER)["config_file"]).with_name("redis.log").read_text().splitlines()
    replica = RedisState("follower", servers.addresses[FOLLOWER], "replica", PORT, 100)
    assert "overflow the master's output buffer" in replication.master_log_cause(log, replica)


def test_writes_wait_for_a_snapshot_that_hangs(servers: BareSet) -> None:
    begin_slow_copy(servers, FAVOURITE, FOLLOWER, seconds=100)
    wait_for_problem(servers, r"NOREPLICAS\); writes resume after the full sync to 127")
    wait_for_problem(servers, r"link to its master is down: .*snapshot has been running for \d+ s")


def test_replica_of_a_replica(servers: BareSet, tmp_path: Path) -> None:
    address, above = f"{NETWORK}.204", servers.addresses[FOLLOWER]
    text = f"{ONE_PASSWORD}replicaof {above} {PORT}\nreplica-announce-ip {address}"
    with ExitStack() as stack:
        stack.enter_context(bare_server.running(tmp_path / "chained", address, PORT, text))
        wait_for_problem(servers, f"replica {address}:{PORT} replicates from the replica {above}")
        assert servers.verdict().is_ready


def test_events_name_a_slow_command_without_its_values(servers: BareSet) -> None:
    rounds = 10**6  # the clock of a script stands still in Valkey 9.1
    with servers.redis_client(MASTER) as client:
        while not any(entry["duration"] >= 500_000 for entry in client.slowlog_get()):
            client.eval(f"for _ = 1, {rounds} do end", 1, "secret-key", "secret-value")
            rounds *= 2
    result = servers.examine("events")
    assert result.out.count("its Redis was blocked: EVAL from 127") == 1
    assert "secret" not in result.out


def test_memory_names_the_scripts_that_evict_keys(tmp_path: Path) -> None:
    """Later versions than Redis 7.2 keep only 500 scripts."""
    with running(tmp_path, SET, server=SERVERS[0]), SET.redis_client(MASTER) as client:
        client.config_set("maxmemory", "8mb", "maxmemory-policy", "volatile-ttl")
        pipeline = client.pipeline(transaction=False)
        for number in range(2000):
            pipeline.set(f"session:{number}", "x" * 1000, ex=3600)
        for number in range(1000):
            pipeline.eval(f"return {number} --{'x' * 5000}", 0)
        pipeline.execute()
        assert client.info("stats")["evicted_keys"] > 0
        record = SET.examine("memory", "--json").record
    assert "scripts" in [finding["name"] for finding in record["findings"]]
    assert record["advice"]["maxmemory"] == record["server"]["maxmemory"]


def test_sentinels_that_noticed_the_loss_too_late(servers: BareSet) -> None:
    servers.to_sentinels(ALL, "SENTINEL", "DEBUG", "TILT-PERIOD", 1000, "TILT-TRIGGER", 1)
    servers.kill_redis(MASTER)
    servers.hurry(down_after_ms=500)
    time.sleep(8)  # more than ten times down-after
    servers.to_sentinels(ALL, "SENTINEL", "DEBUG", "TILT-TRIGGER", 600_000)
    problem = wait_for_problem(servers, "will not promote any replica: it noticed the loss")
    assert not servers.has_failed_over()
    for command in re.findall("`(.+?)`", problem.fix):
        with suppress(redis.ResponseError):  # INPROG: the Sentinel has begun by itself
            servers.to_sentinels((servers.addresses.index(problem.node),), *command.split())
    wait_until(servers.has_failed_over, what="the advice leads to a failover", timeout_s=60)


def test_protected_mode(tmp_path: Path) -> None:
    """For Redis 7.0, only 127.0.0.1 is local. This machine connects from there."""
    servers = replace(
        SET,
        settings="protected-mode no",
        sentinel=f"bind-source-addr {SET.addresses[0]}",
        login=("", ""),
        sentinel_login=("", ""),
    )
    with running(tmp_path, servers, server=SERVERS[0]):
        servers.to_redis((FOLLOWER,), "CONFIG", "SET", "protected-mode", "yes")
        for kind in ("normal", "pubsub"):
            servers.to_redis((FOLLOWER,), "CLIENT", "KILL", "TYPE", kind)
        wait_for_problem(servers, f"cannot use {servers.addresses[FOLLOWER]}: protected mode")


def test_commands_read_redis_6_before_and_after_a_failover(tmp_path: Path) -> None:
    with running(tmp_path, SET, server=REDIS_6):
        for task in ("status", "memory", "events"):
            result = SET.examine(task)
            assert result.status == 0, result.err
        assert "a failover would work now" in SET.examine("doctor").out
        SET.kill_redis(MASTER)
        SET.hurry()
        wait_until(SET.has_failed_over, what="a failover", timeout_s=60)
        new = SET.addresses[FAVOURITE]
        wait_until(
            lambda: SET.examine("events").out,
            accept=lambda text: f"reports {new}:{PORT} as master" in text,
            what="events name the new master",
            timeout_s=60,
        )
