"""The credentials of a node with the role `monitor`."""

import os
import time
from dataclasses import replace
from unittest.mock import Mock

import pytest

from redis_ha.backup.result import BackupResult
from redis_ha.inventory.access import Access
from redis_ha.inventory.model import Backup, Monitor
from redis_ha.monitor import credentials, delivery, reading, setup, symptoms
from redis_ha.monitor.notifier import Notifier
from redis_ha.monitor.trends import Trends
from redis_ha.nodes import audit, planned_stop
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.tls import Tls, TlsPhase
from redis_ha.optional.monitor import findings, provision, service
from redis_ha.provision import application_servers
from redis_ha.provision.access import clients
from tests.unit.procedures.steps import lose


@pytest.fixture
def node(fake):
    nodes = fake.topology.nodes
    app1 = replace(nodes[0], name="app1", host=21, roles=("monitor",), sentinels=())
    fake.topology = replace(fake.topology, nodes=(*nodes, app1))
    return fake.environment.node("app1")


@pytest.mark.parametrize("phase", [Phase.USERS, Phase.ADDING])
def test_node_gets_only_its_two_passwords(fake, node, phase):
    own, secrets = (
        provision.node_credentials(fake.environment.planned(phase), node),
        fake.environment.secrets,
    )
    passwords = {login.password for logins in own.logins.values() for login in logins}
    assert passwords == {secrets["user_monitor"], secrets["user_backup"]}


def test_password_for_everything_needs_consent(fake, node):
    assert provision.consent(fake.environment) is None
    fake.change(Access(users=False))
    assert "app1 gets the password that allows everything" in provision.consent(fake.environment)


def test_credentials_follow_the_nodes_ca(fake, node, tmp_path):
    own, ca = provision.node_credentials(fake.environment, node), tmp_path / "ca.crt"
    own = replace(own, tls=Tls(TlsPhase.TLS), node=replace(own.node, ca_file=str(ca)))
    own.write(path := tmp_path / "credentials.json")
    for text in ("old", "old and new"):
        ca.write_text(text)
        assert credentials.read(path).tls.trusted == text


@pytest.mark.parametrize(("age_s", "is_excused"), [(60, True), (1000, False)])
def test_change_of_nodes_excuses_a_stopped_server_for_a_while(
    fake, node, tmp_path, age_s, is_excused
):
    fake.sleep(60)
    fake.machine("redis3").stop("redis")
    (marker := tmp_path / "changing").touch()
    os.utime(marker, (time.time() - age_s,) * 2)
    own = provision.node_credentials(fake.environment, node).node
    now = reading.read(fake.environment.without(["app1"]))
    now = replace(now, node=replace(own, change_marker=str(marker)))
    found = (one for one in symptoms.of_reading(now) if "redis3 is down" in str(one.finding))
    assert next(found).is_excused is is_excused


@pytest.mark.parametrize("phase", [Phase.USERS, Phase.ONE_PASSWORD])
@pytest.mark.parametrize("user", ["app", "monitor", "default"])
def test_role_hides_no_client_on_its_node(fake, node, phase, user):
    source = f"{node.address}:40000"
    connections = {source: {"addr": source, "user": user}}
    assert clients._direct(fake.environment.planned(phase), node, connections) == {source}


@pytest.mark.usefixtures("in_production")
def test_unreachable_node_holds_back_only_its_own_passwords(fake, node):
    living = fake.environment.without(["app1"])
    users = ("app", "backup", "monitor")
    holders = [application_servers.with_password_of(living, user) for user in users]
    assert holders == [[], ["app1"], ["app1"]]


@pytest.mark.parametrize(
    ("locked_s", "renewed_s", "is_running"), [(7200, 5, True), (60, 40, False), (15_000, 5, False)]
)
def test_command_counts_while_it_renews_its_lock(
    tmp_path, monkeypatch, locked_s, renewed_s, is_running
):
    monkeypatch.setattr(audit, "LOCK", str(tmp_path / "lock"))
    assert not credentials.is_command_running()
    for name, age_s in (("lock", locked_s), ("lock.lease", renewed_s)):
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (time.time() - age_s,) * 2)
    assert credentials.is_command_running() is is_running


@pytest.mark.parametrize(
    ("locked_s", "renewed_s", "is_expected"), [(700, 5, True), (60, 5, False), (700, 40, False)]
)
def test_outage_is_expected_only_under_the_command_that_has_announced_it(
    tmp_path, monkeypatch, locked_s, renewed_s, is_expected
):
    monkeypatch.setattr(audit, "LOCK", str(tmp_path / "lock"))
    for name, age_s in (("lock", locked_s), ("lock.lease", renewed_s), (planned_stop.NAME, 600)):
        (tmp_path / name).touch()
        os.utime(tmp_path / name, (time.time() - age_s,) * 2)
    own = credentials.MonitorNode("app1", "", "", str(tmp_path / "changing"))
    assert own.expects_outage() is is_expected


@pytest.mark.parametrize("is_planned", [True, False])
def test_only_a_planned_outage_excuses_a_set_without_writes(fake, is_planned):
    fake.sleep(60)
    for name in ("redis2", "redis3"):
        fake.machine(name).stop("redis")
    fake.sleep(10)
    now = replace(read(fake, has_command=True), is_outage_planned=is_planned)
    alerts = {one.rule.name for one in symptoms.of_reading(now) if not one.is_excused}
    assert alerts == (set() if is_planned else {"RedisHaNoWrites", "RedisHaProblem"})


@pytest.mark.parametrize(
    ("error", "heartbeat", "messages"),
    [(reading.PlannedOutage, "ping", 0), (reading.AllSilent, "", 1)],
)
def test_planned_outage_keeps_the_heartbeat(fake, monkeypatch, error, heartbeat, messages):
    fake.change(Monitor(notify="send", heartbeat="ping"))
    monkeypatch.setattr(reading, "read", Mock(side_effect=error("nothing answers")))
    outbox = Mock(command="send")
    notifier = Notifier(lambda: fake.environment, outbox, Mock())
    for _ in range(3):
        notifier.check()
        fake.sleep(60)
    assert (outbox.heartbeat, outbox.add.call_count) == (heartbeat, messages)


def read(fake, *, has_command):
    return replace(reading.read(fake.environment), has_command=has_command)


@pytest.mark.parametrize("has_command", [True, False])
def test_command_excuses_restarts_and_stopped_servers(fake, has_command):
    trends = Trends()
    for _ in range(5):
        fake.machine("redis3").restart("redis")
        trends.observe(read(fake, has_command=has_command))
        fake.sleep(60)
    fake.machine("redis3").stop("redis")
    found = [*trends.symptoms(), *symptoms.of_reading(read(fake, has_command=has_command))]
    alerts = {one.rule.name for one in found if not one.is_excused}
    assert alerts == (set() if has_command else {"RedisHaRestarting", "RedisHaProblem"})


@pytest.mark.parametrize(
    ("has_command", "is_new", "count"), [(True, True, 0), (True, False, 2), (False, True, 2)]
)
def test_only_a_new_start_by_a_command_is_no_failover_or_loss(fake, has_command, is_new, count):
    fake.change(Monitor(precious=(5,)))
    trends, before = Trends(), read(fake, has_command=has_command)
    for server in before.verdict.snapshot.nodes:
        server.info["db5"] = {"keys": 2000}
        server.info["run_id"] += "-earlier" * is_new
    trends.observe(before)
    lose(fake, "redis1")
    fake.sleep(10)
    assert len(trends.observe(read(fake, has_command=has_command))) == count


@pytest.mark.usefixtures("in_production")
def test_status_reports_the_backups_and_messages_of_an_installed_monitor(fake, node, monkeypatch):
    fake.change(Monitor(notify="send"))
    failed = delivery.Attempt("", "ended with status 7")
    attempts = dict.fromkeys((delivery.NOTIFY, delivery.HEARTBEAT), failed)
    monkeypatch.setattr(service, "attempts", lambda *_: attempts)
    monkeypatch.setattr(service, "last_backup", lambda *_: BackupResult(uncopied_s=1))
    assert [*findings.diagnose(fake.environment)] == []
    monkeypatch.setattr(findings, "read_file", lambda *_: "[Unit]")
    kinds = [warning.kind for warning in findings.diagnose(fake.environment)]
    assert kinds == ["backup_not_copied", "backup_late", "not_delivered"]


@pytest.mark.usefixtures("in_production", "node")
@pytest.mark.parametrize(
    ("notify", "after", "expected"),
    [
        ("", "", ["alerts", "backups"]),
        ("curl -fsS http://localhost/hook", "copy", ["monitor.notify"]),
        ("curl -fsSL --max-redirs 0 http://localhost/hook", "copy", []),
    ],
)
def test_open_steps_name_what_a_person_has_to_provide(fake, notify, after, expected):
    fake.change(Monitor(notify=notify), Backup(after=after))
    assert [step.setting for step in setup.open_steps(fake.environment)] == expected
