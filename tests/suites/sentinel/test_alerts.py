"""The monitor, its alert rules and its dashboard, with a real set and a real Prometheus.

By day the rules do not wait. With `--night` they run unchanged, with a scrape every 15 s.
"""

import json
import re
import shutil
import sys
import time
from contextlib import contextmanager, nullcontext
from pathlib import Path

import pytest
import yaml

from redis_ha import proc
from redis_ha.cluster.reading import acl
from redis_ha.cluster.reading.client import redis_client
from redis_ha.nodes.environment import opened
from redis_ha.nodes.tls import CERTIFICATES, TRUSTED
from redis_ha.templates import read_source
from redis_ha.wait import now_s, pause_until, poll
from tests import periods, prometheus
from tests.contract.inv import Inv, run
from tests.servers import SERVERS
from tests.suites.support import INVENTORIES
from tests.suites.support import watched as conditions
from tests.suites.support.local_set import succeeded
from tests.suites.support.watched import CACHE, PATIENCE, Watched, change_backups

INVENTORY = INVENTORIES / "alerts.toml"
MONITOR, PROMETHEUS = "127.0.208.2:9379", "127.0.208.2:9090"
AT_ONCE = {"for: 30s": "for: 0s", "interval: 5s": "interval: 250ms", "s < 15 or": "s < 0 or"}
AT_ONCE["[5m:1s]"] = "[1m:250ms]"  # a step for each scrape
CASES = {
    conditions.flushed: {"PreciousKeysLost"},
    conditions.backup_of_two_days_ago: {"BackupLate"},
    conditions.backup_refused: {"BackupFailed"},
    conditions.copy_failed: {"BackupNotCopied"},
    conditions.certificate_for_a_week: {"CertificateEnds"},
    conditions.data_replaced: {"DataReplaced"},
    conditions.older_data: {"OlderData"},
    conditions.disk_nearly_full: {"DiskLow"},
    conditions.manifest_deleted: {"FilesDamaged"},
    conditions.many_clients: {"ManyClients"},
    conditions.keys_without_ttl: {"MemoryLow"},
    conditions.sessions_beside_a_cache: {"EvictsPrecious"},
    conditions.maintenance_of_yesterday: {"MaintenanceOverdue", "NoFailover"},
    conditions.undo_unfinished: {"UndoUnfinished"},
    conditions.priorities_of_zero: {"NoFailover", "Problem"},
    conditions.sentinel_without_slaveof: {"NoFailover", "Problem"},
    conditions.guards_stopped: {"GuardDown"},
    conditions.too_few_replicas: {"NoWrites"},
    conditions.two_sentinels_stopped: {"NoFailover", "Problem"},
    conditions.master_killed: {"Failover"},
    conditions.crashes: {"Restarting"},
    conditions.user_only_on_the_master: {"NodesDiffer"},
    conditions.snapshot_failed: {"ServerError"},
    conditions.connections_rejected: {"MonitorBlind", "CannotConnect"},
    conditions.another_ca: {"MonitorBlind", "LoginRefused"},
    conditions.login_refused: {"MonitorBlind", "LoginRefused"},
    conditions.monitor_stopped: {"MonitorBlind"},
}
"""The alerts of each condition, in the order of the tests."""
SERIES = {
    "WritesFlapping": ("redis_ha_accepts_writes", "1x35 0 1 0 1 1", "1x34 0 1 0 1 0 1"),
    "ProxyDown": ('redis_ha_problem{kind="proxy_down"}', "_x39 1 1", "_x30 1x10"),
}
"""The alerts that promtool tests: a series, its values in planned work, and those in an outage."""
AT_NIGHT = {
    "manifest_deleted",
    "many_clients",
    "keys_without_ttl",
    "sessions_beside_a_cache",
    "maintenance_of_yesterday",
    "undo_unfinished",
    "crashes",
    "user_only_on_the_master",
    "snapshot_failed",
    "another_ca",
}


@contextmanager
def serving(inv, *words):
    monitor = inv.start("monitor", *words)
    try:
        yield monitor
    finally:
        monitor.kill()
        sys.stderr.writelines(monitor.communicate())


@pytest.fixture(scope="module")
def watched(is_night, tmp_path_factory):
    folder, server = tmp_path_factory.mktemp("monitoring"), SERVERS[0]
    server.provide()  # the bundled one has no TLS
    inv = Inv(INVENTORY, variables=server.variables)
    rules = Path(succeeded(run("monitor.rules", "--to", str(folder))).out.splitlines()[0])
    for slow, quick in () if is_night else AT_ONCE.items():
        assert slow in rules.read_text()
        rules.write_text(rules.read_text().replace(slow, quick))
    try:
        succeeded(inv("up"))
        succeeded(inv("monitor.services", "--to", str(folder)))
        change_backups(file := folder / "redis-ha-alerts.json", folder=str(folder))
        succeeded(inv("backup", "--credentials", str(file)))
        with (
            serving(inv, "--credentials", str(file), "--listen", MONITOR) as monitor,
            opened(str(INVENTORY), "local") as environment,
            nullcontext() if is_night else periods.quick(environment),
            prometheus.running(folder, PROMETHEUS, MONITOR, "15s" if is_night else "500ms") as real,
        ):
            yield Watched(inv, environment, file, monitor, real)
    finally:
        inv("down", "--purge")


def test_promtool_accepts_rules_and_metrics(watched, tmp_path):
    promtool = prometheus.program("promtool")
    rules, _ = succeeded(run("monitor.rules", "--to", str(tmp_path))).out.splitlines()
    proc.run(promtool, "check", "rules", "--lint-fatal", rules)
    proc.run(promtool, "check", "metrics", input_text=prometheus.get(f"http://{MONITOR}/metrics"))


@pytest.mark.parametrize(
    ("server", "restarts", "alerts"),
    [("redis1", 3, 0), ("redis1", 4, 1), ("redis1:26379", 5, 0), ("redis1:26379", 8, 1)],
)
def test_sentinels_may_restart_for_two_renewals_and_a_restore(tmp_path, server, restarts, alerts):
    series = f'redis_ha_uptime_seconds{{server="{server}"}}'
    values = "900+15x3 " + "5+15x3 " * restarts + "65+15x9"
    check_rule(tmp_path, "Restarting", {series: values}, restarts + 2, alerts)


@pytest.mark.parametrize(("running", "alerts"), [("1x19 0x20", 0), ("0x40", 1)])
def test_restarts_of_a_command_raise_no_alert(tmp_path, running, alerts):
    uptimes = "900+15x3 " + "5+15x3 " * 4 + "65+15x20"
    series = {
        'redis_ha_uptime_seconds{server="redis1"}': uptimes,
        "redis_ha_command_running": running,
    }
    check_rule(tmp_path, "Restarting", series, minute=8, alerts=alerts)


@pytest.mark.parametrize(("planned", "alerts"), [("0x9 1x30", 0), ("0x9 1x9 0x20", 1)])
@pytest.mark.parametrize(
    ("name", "series", "values"),
    [
        ("NoWrites", "redis_ha_accepts_writes", "1x9 0x30"),
        ("MonitorBlind", "redis_ha_up", "1x9 0x30"),
        ("CannotConnect", 'redis_ha_blind{kind="unreachable"}', "_x10 1x30"),
    ],
)
def test_outage_alerts_only_after_its_command(tmp_path, name, series, values, planned, alerts):
    check_rule(tmp_path, name, {series: values, "redis_ha_planned_outage": planned}, 8, alerts)


@pytest.mark.parametrize("name", SERIES)
def test_rule_tells_an_outage_from_planned_work(tmp_path, name):
    series, planned, outage = SERIES[name]
    check_rule(tmp_path, name, {series: planned}, 10, alerts=0)
    check_rule(tmp_path, name, {series: outage}, 10, alerts=1)


def check_rule(tmp_path, name, samples, minute, alerts):
    (tmp_path / "rules.yml").write_text(read_source("monitor/alerts.yml"))
    inputs = [{"series": series, "values": values} for series, values in samples.items()]
    firing = {
        "expr": f'count(ALERTS{{alertname="RedisHa{name}",alertstate="firing"}}) or vector(0)',
        "eval_time": f"{minute}m",
        "exp_samples": [{"labels": "{}", "value": alerts}],
    }
    test = {"interval": "15s", "input_series": inputs, "promql_expr_test": [firing]}
    (tmp_path / "test.yml").write_text(json.dumps({"rule_files": ["rules.yml"], "tests": [test]}))
    proc.run(prometheus.program("promtool"), "test", "rules", str(tmp_path / "test.yml"))


@pytest.mark.parametrize(("flushes", "alerts"), [("0x4 1x20", 1), ("0x12 1x12", 0)])
def test_flush_counts_only_if_the_keys_go_with_it(tmp_path, flushes, alerts):
    series = {'redis_ha_precious_keys{db="1"}': "52x4 20x20", "redis_ha_flushes_total": flushes}
    check_rule(tmp_path, "PreciousKeysLost", series, minute=4, alerts=alerts)


def test_systemd_accepts_the_units(watched):
    units = sorted(map(str, watched.credentials.parent.glob("redis-ha-alerts-*")))
    report = proc.run("systemd-analyze", "verify", *units)
    assert len(units) == 3
    assert "redis-ha-alerts" not in report.stderr


def test_monitor_sends_no_command_that_it_may_not(watched):
    """Before `--sentinels`, which cannot know the rights of its user."""
    watched.until("redis_ha_healthy == 1")
    for node in watched.environment.redis_nodes:
        log = acl.log_entries(watched.send(node, "ACL", "LOG"))
        denied = [one for one in log if one["reason"] != "auth" and one["username"] == "monitor"]
        assert [one["object"] for one in denied] == []


def test_single_check_and_text_file(watched, tmp_path):
    watched.until("redis_ha_healthy == 1")
    environment, file = watched.environment, tmp_path / "redis-ha.prom"
    servers = ("--sentinels", "127.0.208.12", "--user", "monitor", "--sentinel-user", "monitor")
    files = ("--ca", str(environment.folder / CERTIFICATES / TRUSTED), "--textfile", str(file))
    names = ("REDIS_HA_REDIS_PASSWORD", "REDIS_HA_SENTINEL_PASSWORD")
    passwords = dict.fromkeys(names, environment.secrets["user_monitor"])
    succeeded(run("monitor", *servers, *files, **passwords))
    assert re.search(r'redis_ha_master\{node="127.0.208.11".* 1', file.read_text())
    assert file.read_text().count("\nredis_ha_certificate_end") == 6
    with conditions.too_few_replicas(watched):
        check = watched.inv("monitor", "--once")
    assert (check.status, check.out.partition(": ")[0]) == (
        2,
        "REDIS-HA CRITICAL - not accepting writes",
    )
    check = watched.inv("monitor", "--once", "--credentials", str(tmp_path / "missing"))
    assert (check.status, check.out.split()[1]) == (3, "UNKNOWN")


def test_every_alert_has_a_case():
    (group,) = yaml.safe_load(read_source("monitor/alerts.yml"))["groups"]
    names = {rule["alert"].removeprefix("RedisHa") for rule in group["rules"] if "alert" in rule}
    assert names == set().union(SERIES, *CASES.values())


def test_guards_report_the_disk(watched):
    space = shutil.disk_usage(watched.environment.folder)
    ratios = watched.prometheus.last_values("redis_ha_disk_free_ratio")
    assert ratios == pytest.approx([space.free / (space.free + space.used)] * 3, abs=0.05)


def test_switchover_is_no_failover(watched):
    watched.run("switchover")
    watched.until('redis_ha_master_changes_total{kind="switchover"} == 1')
    assert watched.prometheus.last_values('redis_ha_master_changes_total{kind="failover"}') == [0]


def test_scrape_ends_while_a_node_hangs(watched, time_limit):
    node = watched.replicas[0]
    node.units.pause("redis")
    try:
        watched.until('redis_ha_problem{kind="down"}')
        start_s, text = now_s(), prometheus.get(f"http://{MONITOR}/metrics")
        time_limit(now_s() - start_s, 5)
    finally:
        node.units.resume("redis")
    assert f'redis_ha_problem{{kind="down",node="{node.name}",set="alerts"}} 1.0' in text
    assert f'server="{node.name}"' not in text
    watched.until("redis_ha_healthy == 1")


def fill_cache(watched):
    with redis_client(watched.environment, watched.master, database=CACHE) as client:
        for number in range(600):
            client.set(str(number), "x" * 50_000, ex=3600)
            client.wait(2, 500)
        assert client.info("stats")["evicted_keys"] > 0


def rotate(watched):
    """The passwords of the services stay until they have a new file."""
    assert "monitor.services" in watched.inv("secrets.rotate").error
    folder = watched.credentials.parent
    watched.run("monitor.services", "--to", str(folder / "new"))
    change_backups(new := folder / "new" / watched.credentials.name, folder=str(folder))
    new.replace(watched.credentials)
    watched.run("secrets.rotate")


def maintain(watched):
    """A stopped replica leaves no failover, for longer than the alerts wait."""
    node = next(one for one in watched.environment.redis_nodes if one.name != watched.master.name)
    watched.run("maintenance", node.name, "on")
    node.units.hold("redis")
    node.units.kill("redis")
    pause_until(now_s() + 45)
    node.units.start("redis")
    watched.run("maintenance", node.name, "off")


CALM = {
    "idle": lambda _: pause_until(now_s() + 45),
    "full cache": fill_cache,
    "flushed cache": lambda watched: watched.flush(CACHE),
    "switchover": lambda watched: watched.run("switchover"),
    "rolling restart": lambda watched: watched.run("restart", "--rolling"),
    "rotation": rotate,
    "maintenance": maintain,
}


@pytest.mark.night
@pytest.mark.parametrize("work", CALM)
def test_daily_work_raises_no_alert(watched, work):
    watched.until('absent(ALERTS{alertname!="RedisHaDiskLow"})')
    start_s = time.time()
    CALM[work](watched)
    watched.environment.reload_secrets()
    watched.until(f"redis_ha_healthy == 1 and redis_ha_read_timestamp_seconds > {time.time()}")
    pause_until(now_s() + 6)  # the rules have seen that
    is_disk_low = watched.prometheus.query('redis_ha_warning{kind="low_disk"}')
    assert watched.prometheus.fired(start_s) == ({"RedisHaDiskLow"} if is_disk_low else set())


def test_every_query_of_the_dashboard_has_a_result(watched):
    dashboard = json.loads(read_source("monitor/dashboard.json"))
    queries = [target["expr"] for panel in dashboard["panels"] for target in panel["targets"]]
    metric, label = re.findall(r"\w+", dashboard["templating"]["list"][1]["query"])[1:]
    (name,) = {one["metric"][label] for one in watched.until(metric)}
    with conditions.backup_of_two_days_ago(watched):
        for query in queries:
            watched.until(query.replace("$set", name).replace("$__range", "1h"))


def case(condition):
    marks = [pytest.mark.night] if condition.__name__ in AT_NIGHT else []
    return pytest.param(condition, id=condition.__name__, marks=marks)


@pytest.mark.parametrize("condition", [*map(case, CASES)])
def test_condition_raises_its_alert(watched, condition, time_limit):
    alerts = {f"RedisHa{name}" for name in CASES[condition]}
    others = "|".join(alerts - {"RedisHaDiskLow"})  # the disk of this machine may be low
    watched.until(f'redis_ha_healthy == 1 unless on () ALERTS{{alertname=~"{others}"}}')
    watched.until("absent(redis_ha:planned)")
    with condition(watched):
        start_s = now_s()
        fired = poll(watched.prometheus.fired, accept=alerts.issubset, **PATIENCE)
        assert alerts <= fired, prometheus.get(f"http://{MONITOR}/metrics")
        time_limit(now_s() - start_s, 60)
