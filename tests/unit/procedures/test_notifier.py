"""What the monitor sends about the fake set, and when."""

import re

import pytest

from redis_ha.backup import result
from redis_ha.inventory.model import Backup, Monitor
from redis_ha.kinds import Kind
from redis_ha.monitor.notifier import INTERVAL_S, Notifier
from redis_ha.monitor.proxies import Proxies
from redis_ha.monitor.rules import rule_for, rules
from redis_ha.monitor.store import Store
from redis_ha.operations import maintenance
from redis_ha.places import PROJECT
from redis_ha.provision.records.keys import tables_of
from redis_ha.templates import read_source
from tests.unit.procedures.steps import finder, lose

pytestmark = pytest.mark.usefixtures("addresses")


class Lines(list):
    command = state = ""

    def add(self, text, **_):
        self.append(text)


@pytest.fixture
def watch(fake):
    """Return a function that lets time pass, and returns the new lines without their fixes."""
    fake.change(
        Monitor(notify="send TOKEN", heartbeat="ping TOKEN", precious=(5,)), Backup(folder=".")
    )
    lines = Lines()
    notifier = Notifier(finder(fake), lines, Proxies(Store()))

    def watch(seconds=INTERVAL_S):
        lines.clear()
        for _ in range(seconds // INTERVAL_S):
            notifier.check()
            fake.sleep(INTERVAL_S)
        return [line.partition("; ")[0] for line in lines]

    watch.lines = lines
    assert watch() == ["[info] STARTED: the monitor is running"]
    return watch


def test_dead_node_has_one_line_when_it_has_lasted_and_one_at_its_end(fake, watch):
    fake.machine("redis3").stop("redis")
    assert watch(30) == []
    assert watch(20) == ["[warning] PROBLEM: redis3 is down"]
    fake.machine("redis3").start("redis")
    assert watch(60) == ["[info] RESOLVED: redis3 is down"]


def test_failover_is_reported_at_once(fake, watch):
    lose(fake, "redis1")
    assert watch(10) == ["[warning] EVENT: redis2 has replaced redis1 as master in a failover"]


def test_maintenance_excuses_only_its_node(fake, watch):
    maintenance.begin(fake.environment, "redis3", fake.log)
    lose(fake, "redis3")
    assert watch(40) == []
    fake.machine("redis2").stop("sentinel")
    (line,) = watch(40)
    assert line.startswith("[warning] PROBLEM: Sentinel redis2")


def test_restart_loop_does_not_pass_for_planned_work(fake, watch):
    lines = []
    for _ in range(12):
        fake.machine("redis3").restart("redis")
        lines += watch()
    assert lines == ["[warning] PROBLEM: redis3 keeps restarting"]


@pytest.mark.parametrize(("uptime_s", "count"), [(100, 0), (1000, 1)])
def test_loading_is_planned_only_after_a_start(fake, watch, uptime_s, count):
    info = fake.redis("redis3").info
    fake.redis("redis3").info = lambda: info() | {"loading": 1, "uptime_in_seconds": uptime_s}
    assert ["redis3 is loading" in line for line in watch(40)] == [True] * count


def test_blind_monitor_says_so_and_resolves_nothing(fake, watch):
    fake.machine("redis3").stop("guard")
    problem = "redis3: guard is not connected to its Redis, and a failover needs the guards"
    assert watch(40) == [f"[warning] PROBLEM: {problem}"]
    for server in fake.world.servers():
        server.set_user("monitor", ["off"])
    (line,) = watch(50)
    assert line.startswith("[critical] PROBLEM: the monitor cannot read the set")


@pytest.mark.parametrize(("keys", "flushes", "count"), [(10, 1, 1), (10, 0, 0), (1000, 0, 1)])
def test_loss_of_precious_keys_is_reported_once(fake, watch, keys, flushes, count):
    info = fake.master.info
    fake.master.info = lambda: info() | {"db5": f"keys={keys},expires=0"}
    watch()
    fake.master.info = lambda: info() | {"cmdstat_flushdb": f"calls={flushes},usec=1"}
    assert (
        watch(10)
        == [f"[critical] EVENT: database 5 has lost {keys:,} of its {keys:,} keys"] * count
    )


@pytest.mark.parametrize(("age_s", "names_backup"), [(0, True), (300, False)])
def test_loss_of_keys_on_new_servers_names_the_backup(fake, watch, age_s, names_backup):
    fake.sleep(age_s)
    info = fake.master.info
    fake.master.info = lambda: info() | {"db5": "keys=1000,expires=0"}
    watch()
    fake.master.info = info
    watch(10)
    (line,) = watch.lines
    assert ("restore BACKUP" in line) == names_backup


def with_info(fake, **fields):
    info = fake.master.info
    fake.master.info = lambda: info() | fields


@pytest.mark.parametrize(("keys", "count"), [(52, 0), (1020, 1)])
def test_eviction_is_not_blamed_on_a_later_flush(fake, watch, keys, count):
    with_info(fake, db5=f"keys={keys},expires={keys}", evicted_keys=0)
    watch()
    with_info(fake, db5="keys=20,expires=20", evicted_keys=keys)
    assert ["while Redis evicted" in line for line in watch(60)] == [True] * count
    with_info(fake, cmdstat_flushdb="calls=1,usec=1")
    assert watch(10) == []


def test_eviction_warning_outlasts_the_last_precious_key(fake, watch):
    cache = "keys=900,expires=900,avg_ttl=86400000"
    with_info(fake, maxmemory=100, used_memory=99, maxmemory_policy="volatile-ttl", db3=cache)
    without_sessions = fake.master.info
    with_info(fake, db5="keys=20,expires=20,avg_ttl=1440000")
    watch()
    fake.master.info = without_sessions
    (line,) = watch(80)
    assert "PROBLEM: the memory is nearly full" in line
    with_info(fake, db5="keys=20,expires=20,avg_ttl=172800000")
    (line,) = watch(60)
    assert "RESOLVED: the memory is nearly full" in line


def test_secrets_reach_neither_a_message_nor_the_nodes(fake, watch, tmp_path):
    password = fake.environment.secrets["user_monitor"]
    last = result.BackupResult(error=password, after_error="TOKEN")
    result.write(result.path(tmp_path, fake.topology.name), last)
    failed, not_copied = watch()
    assert password not in failed
    assert "TOKEN" not in not_copied + str(tables_of(fake.topology))


def test_stopped_set_is_not_blamed_on_the_monitor(fake, watch):
    for name in fake.environment.nodes:
        lose(fake, name)
    assert watch(40) == ["[critical] PROBLEM: no Redis or Sentinel answers"]


def test_heartbeat_needs_a_readable_set_but_not_a_healthy_one(fake):
    fake.change(Monitor(heartbeat="ping"))
    notifier, commands = Notifier(finder(fake), outbox := Lines(), Proxies(Store())), []
    for name in ("redis3", "redis2", "redis1"):
        lose(fake, name)
        notifier.check()
        commands.append(outbox.heartbeat)
    assert (commands, outbox) == (["ping", "ping", ""], [])


def test_every_rule_reaches_notify_or_is_marked():
    by_kind = {rule.name for rule in map(rule_for, Kind) if rule}
    code = "".join(path.read_text() for path in PROJECT.glob("redis_ha/monitor/*.py"))
    by_name = set(re.findall(r'"(RedisHa\w+)"', code))
    marked = re.findall(r"alert: (\w+) # Prometheus only", read_source("monitor/alerts.yml"))
    assert rules().keys() - by_kind - by_name == set(marked)
