"""What `status` says about servers that only this machine cannot reach, and when it says it."""

from dataclasses import replace

import pytest

from redis_ha.cli.status import lines_between, require_healthy
from redis_ha.cluster.judging import witnesses
from redis_ha.cluster.reading import client, query
from redis_ha.errors import CheckFailed, Unreachable
from redis_ha.guard.disk import ALARM
from redis_ha.monitor import reading
from redis_ha.operations.status import read_status
from redis_ha.roles.guard import REPLACED
from tests.unit.builders import kinds
from tests.unit.procedures import sets
from tests.unit.procedures.steps import lose

NAMES = ("redis1", "redis2", "redis3")


def with_delay(fake, delay_s, names, ports=(6379, 26379)):
    """Return the environment of a machine with a slow link to some servers."""
    slow = {(fake.machine(name).address, port) for name in names for port in ports}

    def connect(address, port, *login, timeout_s=client.TIMEOUT_S, **options):
        is_late = (address, port) in slow and timeout_s < delay_s
        return fake.connect(address, 1 if is_late else port, *login, **options)

    return fake.environment.with_connect(connect)


def refusal(environment, status):
    with pytest.raises(CheckFailed) as caught:
        require_healthy(environment, status)
    return str(caught.value)


@pytest.mark.parametrize("names", [NAMES, NAMES[:1], NAMES[2:]], ids=str)
def test_slow_link_gets_a_second_try(fake, names):
    status = read_status(with_delay(fake, 3, names))
    assert (status.verdict, status.found.is_ready) == ("healthy: redis1 is master", True)


@pytest.mark.parametrize("name", ["redis1", "redis3"])
@pytest.mark.parametrize("cause", ["login", "reply"])
def test_server_that_the_sentinels_reach_is_not_down(in_production, fake, name, cause):
    environment = with_delay(fake, 60, [name] if cause == "reply" else [])
    fake.machine(name).is_reachable = cause == "reply"
    status = read_status(environment)
    message = refusal(environment, status)
    assert kinds(status.found.findings) == [("unreachable", name)] * 2
    assert f"{name} answers the Sentinels, but this machine cannot reach it" in message
    assert "`" not in message
    assert status.found.failover_line == "this machine cannot tell whether a failover would work"
    assert "down" not in {node.role for node in status.snapshot.nodes}


def test_failover_works_without_the_word_of_one_sentinel(fake):
    found = read_status(with_delay(fake, 60, ["redis3"], [26379])).found
    assert (kinds(found.findings), found.is_ready) == ([("unreachable", "redis3")], True)


def test_no_login_to_any_machine_is_no_outage(in_production, fake):
    for machine in fake.world.machines.values():
        machine.is_reachable = False
    environment = fake.environment
    status = read_status(environment)
    assert kinds(status.found.findings) == [("unreachable", "")]
    assert " up`" not in refusal(environment, status)


@pytest.mark.parametrize(
    ("provider", "advice"), [("docker", "up` starts them"), ("hosts", "or replace it")]
)
def test_advice_for_a_lost_machine_fits_the_provider(empty, provider, advice):
    empty.provider = provider
    lose(sets.with_users(empty), "redis3")
    environment = empty.environment
    assert advice in refusal(environment, read_status(environment))


def test_monitor_is_blind_without_the_master(fake):
    with pytest.raises(Unreachable, match="redis1 answers the Sentinels"):
        reading.read(with_delay(fake, 60, ["redis1"]))


@pytest.mark.parametrize(("silence_s", "role"), [(0, "unknown"), (5, "down")])
def test_link_of_a_replica_counts_while_it_carries_data(fake, silence_s, role):
    snapshot = query.read_snapshot(with_delay(fake, 60, ["redis1"]))
    info = {"master_port": 6379, "master_last_io_seconds_ago": silence_s}
    nodes = tuple(replace(node, info=info) for node in snapshot.nodes)
    seen = witnesses.with_unreachable(replace(snapshot, nodes=nodes, sentinels=()))
    assert seen.nodes[0].role == role


def test_watch_prints_each_change_of_the_verdict(fake):
    machine, statuses = fake.machine("redis2"), [read_status(fake.environment)]

    def printed():
        fake.sleep(20)
        statuses.append(read_status(fake.environment))
        return "\n".join(lines_between(*statuses[-2:]))

    assert printed() == ""
    machine.stop("guard")
    problem = "redis2: guard is not running, and a failover needs the guards"
    assert printed().endswith(f"{problem}; `./inv provision.guard` starts it")
    assert (len(statuses[-1].problems), printed()) == (1, "")
    machine.start("guard")
    assert printed().endswith("\nhealthy: redis1 is master")
    fake.redis("redis2").set("maxmemory", "1gb")
    assert "redis2: redis was changed at run time" in printed()
    machine.files |= {f"{REPLACED}/old": b"", f"{REPLACED}/old{ALARM}": b""}
    assert "not healthy: redis2: a full sync replaced data" in printed()
