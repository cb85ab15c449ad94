"""The monitor and its services on the fake set."""

import json
import stat
import time
from dataclasses import replace

import pytest

from redis_ha.backup import rdb, result
from redis_ha.cluster.judging import existing
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.inventory.access import Access
from redis_ha.inventory.model import Backup, Monitor
from redis_ha.monitor import credentials, reading, source
from redis_ha.monitor.check import Check, State
from redis_ha.monitor.services import Machine, write_services
from redis_ha.nodes import certificates
from redis_ha.operations import renewal, rotation
from redis_ha.secrets import Secrets
from tests.unit.procedures import sets
from tests.unit.procedures.steps import finder, scraper

MACHINE = Machine("/opt/redis ha/bin/redis-ha", "ops", "127.0.0.1:9379")


pytestmark = pytest.mark.usefixtures("addresses")


def check(fake):
    return Check.of(reading.read(finder(fake)()))


@pytest.mark.parametrize(
    "begin", [sets.with_users, sets.with_one_password, sets.with_tls, sets.adopted]
)
def test_healthy_set_is_read_without_a_change_or_a_refused_login(empty, begin):
    fake = begin(empty)
    samples = scraper(fake)()
    ones = ("up", "healthy", "failover_ready", "accepts_writes", "master redis1", "guard_up redis3")
    assert [samples[name] for name in ones] == [1] * len(ones)
    assert not [name for name in samples if name.startswith("problem")]
    ends = [name for name in samples if name.startswith("certificate")]
    assert len(ends) == (6 if begin is sets.with_tls else 0)
    assert (fake.events, fake.world.refused_logins) == ([], [])
    assert str(check(fake)).startswith("REDIS-HA OK - healthy: redis")


def test_dead_node_has_no_old_values_and_is_logged_once(fake):
    scrape = scraper(fake)
    assert "uptime_seconds redis3" in scrape()
    fake.machine("redis3").stop("redis")
    scrape()
    samples = scrape()
    assert (samples["problem down redis3"], samples["failover_ready"]) == (1, 0)
    assert "uptime_seconds redis3" not in samples
    assert [line.split(";")[0] for line in fake.lines] == ["redis3 is down"]


def test_refused_login_leaves_no_verdict(fake):
    scrape = scraper(fake)
    scrape()
    for server in fake.world.servers():
        server.set_user("monitor", ["off"])
    samples = scrape()
    assert samples["up"] == 0
    assert not samples.keys() & {"healthy", "failover_ready", "master redis1"}


def test_existing_servers_are_followed_without_the_given_sentinel(empty):
    fake, given = sets.foreign(empty), [existing.Endpoint("192.0.2.13", 26379)]
    login = existing.ExistingLogin(
        Secrets({"redis": sets.PASSWORD, "sentinel": ""}), connect=fake.connect
    )
    find = source.of_sentinels(existing.discover(given, "", login), given)
    assert Check.of(reading.read(find())).state is State.OK
    fake.machine("redis3").stop("sentinel")
    problems = reading.read(source.adjusted(find(), (1,), "")).verdict.problems
    assert ("down", "192.0.2.13") in [(problem.kind, problem.node) for problem in problems]


def test_check_warns_while_a_failover_works_and_is_critical_without(fake):
    fake.machine("redis3").stop("sentinel")
    assert check(fake).state is State.WARNING
    fake.machine("redis2").stop("sentinel")
    assert str(check(fake)).startswith("REDIS-HA CRITICAL - a failover would not work: ")


def test_nagios_output_escapes_pipes_and_newlines():
    text = str(Check(State.WARNING, "+config|rewrite\nnext", ("problems=1",)))
    assert (text.count("|"), text.count("\n")) == (1, 0)


@pytest.mark.parametrize(
    ("hours", "age_h", "errors", "kinds"),
    [
        (None, None, {}, []),
        (None, 100, {}, []),
        (6, None, {}, ["backup_late"]),
        (6, 6.5, {}, []),
        (6, 7.5, {}, ["backup_late"]),
        (6, 1, {"error": "refused"}, ["backup_failed"]),
        (6, 1, {"after_error": "status 1"}, ["backup_not_copied"]),
        (6, 1, {"file": "a.rdb", "keys": None}, ["backup_not_loaded"]),
        (6, 1, {"file": "a.rdb", "keys": 0}, []),
    ],
)
def test_problems_of_backups(fake, tmp_path, hours, age_h, errors, kinds):
    fake.change(Monitor(backup_hours=hours), Backup(folder="."))
    last = result.BackupResult(good_s=age_h and time.time() - age_h * 3600, **errors)
    result.write(result.path(tmp_path, fake.topology.name), last)
    assert [problem.kind for problem in reading.read(finder(fake)()).findings] == kinds


def issue(fake, folder):
    write_services(fake.environment, MACHINE, folder)
    return folder / f"redis-ha-{fake.topology.name}.json"


def opened(fake, file, user):
    return replace(credentials.read(file).open(user), connect=fake.connect)


def test_services_have_only_their_two_passwords(fake, tmp_path):
    file = issue(fake, tmp_path / "out")
    passwords = json.loads((fake.environment.folder / "secrets.json").read_text())
    found = {
        (path.name, name)
        for path in file.parent.iterdir()
        for name, password in passwords.items()
        if password in path.read_text()
    }
    assert found == {(file.name, "user_monitor"), (file.name, "user_backup")}
    assert stat.S_IMODE(file.stat().st_mode) == 0o600
    assert rdb.take(opened(fake, file, "backup"), tmp_path).path.exists()


@pytest.mark.parametrize(
    ("begin", "users"),
    [(sets.with_users, {"monitor", "backup"}), (sets.with_one_password, {"default"})],
)
def test_rotation_keeps_the_passwords_of_services_until_they_have_new_ones(
    empty, tmp_path, begin, users
):
    fake = begin(empty)

    def rotate():
        return rotation.rotate(fake.environment, "", fake.on_step, fake.log)

    def works(file):
        return reading.read(opened(fake, file, "monitor")).verdict.is_ready

    old = issue(fake, tmp_path / "old")
    assert rotate().waiting.keys() == users
    assert works(old)
    new = issue(fake, tmp_path / "new")
    assert (rotate().waiting, works(new)) == ({}, True)
    with pytest.raises(RedisHaError, match="refuses the password"):
        works(old)


def test_no_services_before_up(empty, tmp_path):
    with pytest.raises(NotApplicable, match="no servers yet"):
        issue(empty, tmp_path)


def test_damaged_or_readable_credentials_are_refused_without_their_text(fake, tmp_path):
    file, password = issue(fake, tmp_path), fake.environment.secrets["user_monitor"]
    file.write_text(file.read_text().replace('"phase"', '"other"'))
    with pytest.raises(RedisHaError, match="not a valid credentials file") as caught:
        credentials.read(file)
    assert password not in str(caught.value)
    file.chmod(0o640)
    with pytest.raises(RedisHaError, match="other users can read this file"):
        credentials.read(file)


def test_set_without_backups_gets_no_timer_and_no_warning(fake, tmp_path):
    fake.change(Monitor(backup_hours=0))
    commands = write_services(fake.environment, MACHINE, tmp_path)
    assert "-backup." not in " ".join(commands)
    assert reading.read(opened(fake, issue(fake, tmp_path), "monitor")).warnings == []


def test_expiring_ca_is_a_warning_until_it_is_replaced(empty, monkeypatch):
    empty.change(Access(users=False, tls=True))
    with monkeypatch.context() as patch:
        patch.setattr(certificates, "CA_DAYS", 20)
        empty.provision()
    assert scraper(empty)()["warning certificate_ends the CA"] == 1
    renewal.replace_authority(empty.environment, empty.on_step, empty.log, bool)
    assert "warning certificate_ends the CA" not in scraper(empty)()
