"""Commands check before they change, and do only what their plan shows."""

from contextlib import suppress
from dataclasses import replace

import pytest

import tasks
from redis_ha import faults
from redis_ha.cli.effects import is_changing
from redis_ha.drill.plan import DrillPlan, before_drills
from redis_ha.errors import RedisHaError
from redis_ha.faults.target import make_target
from redis_ha.inventory.hosts import Hosts
from redis_ha.inventory.model import Backup
from redis_ha.provision import pending_edits
from tests.unit.procedures import sets, table
from tests.unit.procedures.fake import config
from tests.unit.procedures.steps import NODES, change_redis, damage
from tests.unit.procedures.table import PROCEDURES, Procedure, task

TYPO = {"tcp-keepalve": "60"}
REVERT = r"correct or revert `redis\.directives\.tcp-keepalve` in "
RESTORED = [{"of": "yesterday"}] * 3
FORMS = {
    "up": ("live setting", "restart", "users on", "TLS on", "removal", "chosen data"),
    "provision.all": ("restart in place", "TLS off", "first provision of adopted servers"),
    "restart": ("rolling restart", "restart of all"),
    "upgrade": ("upgrade",),
    "restore": ("restore", "restore of a time", "undo"),
    "secrets.rotate": ("rotation of users", "rotation of one password"),
    "secrets.recover": ("recovery of secrets",),
    "certificates.renew": ("renewal", "new CA"),
    "maintenance": ("maintenance",),
    "leave": ("leave",),
}
"""The procedures of the tasks that need options, or a certain set."""
NOT_ON_THE_FAKE = {
    *("failover", "drill", "benchmark", "write-and-read"),  # their load needs real servers
    *("shell", "run", "connect", "hosts"),  # they run other programs
    *("init", "adopt", "engine", "vagrant", "test", "ci", "report", "judge", "monitor"),
    *("commander", "web", "typo3", "site"),  # fake machines have no such services
}
"""Tasks and collections that the fake set cannot run. Any new task is tried."""


def changing_commands():
    for name in tasks.ns.task_names:
        if name in FORMS:
            yield from (pytest.param(PROCEDURES[form], id=form) for form in FORMS[name])
        elif is_changing(tasks.ns[name], {}) and name.split(".")[0] not in {
            "down",
            *NOT_ON_THE_FAKE,
        }:
            yield pytest.param(Procedure(sets.with_one_password, task(name)), id=name)


def servers(fake):
    return {(server.machine.name, server.process) for server in fake.world.servers()}


@pytest.mark.parametrize("stopped", [(), ("redis3",)], ids=["healthy", "a replica down"])
@pytest.mark.parametrize("procedure", list(changing_commands()))
def test_refused_directive_leaves_every_server_running(empty, procedure, stopped):
    procedure.prepare(empty)
    for name in stopped:
        empty.machine(name).stop("redis")
    change_redis(empty, directives={**empty.topology.redis.directives, **TYPO})
    before = servers(empty)
    with suppress(RedisHaError):
        procedure.run(empty)
    assert servers(empty) >= before
    assert all(server.restarted() for server in empty.world.servers())


@pytest.mark.parametrize("command", [table.up, table.provision, table.check])
def test_refusal_names_the_key_and_comes_before_the_first_change(empty, command):
    PROCEDURES["TLS on"].prepare(empty)
    change_redis(empty, directives={"timeout": 5, **TYPO})
    with pytest.raises(RedisHaError, match=REVERT):
        command(empty)
    assert empty.events == []


def test_down_needs_no_valid_inventory(empty):
    PROCEDURES["down and up"].prepare(empty)
    change_redis(empty, directives=TYPO)
    table.down(empty)
    assert servers(empty) == set()


KEEPING_FILES = (*FORMS["restart"], "upgrade", "restore", "restore of a time", "renewal", "new CA")


@pytest.mark.parametrize("name", [*KEEPING_FILES, "undo", *FORMS["secrets.rotate"]])
def test_edits_stay_pending(empty, name):
    PROCEDURES[name].prepare(empty)
    change_redis(empty, databases=32, maxmemory="100mb", directives={**TYPO, "appenddirname": "a"})
    empty.change(replace(empty.topology.sentinel, down_after_ms=4000, quorum=3))
    edits = pending_edits.of_servers(empty.environment)
    PROCEDURES[name].run(empty)
    assert (pending_edits.of_servers(empty.environment), len(edits)) == (edits, 6)
    assert empty.master.settings["databases"] == "16"
    assert empty.master.keys


@pytest.mark.parametrize("name", [*KEEPING_FILES, "recovery of secrets"])
def test_server_that_refuses_its_installed_file_is_left_running(empty, name):
    PROCEDURES[name].prepare(empty)
    damage(empty, ["redis3"], "sentinel", lambda text: text + b"tcp-keepalve 60\n")
    with pytest.raises(RedisHaError, match=r"redis3: .*left running; correct /etc/redis/sentinel"):
        PROCEDURES[name].run(empty)
    assert empty.events == []


@pytest.mark.parametrize("name", ["failover", "drill"])
def test_drill_kills_no_server_that_refuses_its_installed_file(empty, name):
    Procedure(sets.with_one_password, tables=(Hosts(allow=(name,)),)).prepare(empty)
    damage(empty, ["redis1"], "redis", lambda text: text + b"tcp-keepalve 60\n")
    with pytest.raises(RedisHaError, match=r"redis1: .*left running; correct /etc/redis/redis"):
        empty.run(name, confirm="default")
    assert empty.events == []


def test_drill_of_a_setting_leaves_edits_pending(fake, tmp_path):
    change_redis(fake, databases=32, directives=TYPO)
    environment = before_drills(fake.environment, [DrillPlan("setting", tmp_path)], fake.log)
    fault = faults.named("setting")
    target = make_target(environment, "master", fault.affects, "redis1")
    with fault.setup(environment), fault.inject(target):
        assert fake.master.settings["databases"] == "16"
    assert pending_edits.of_servers(fake.environment) == [
        "redis.databases",
        "redis.directives.tcp-keepalve",
    ]
    assert fake.restarts() == []


def test_upgrade_tests_the_file_with_the_new_package_before_the_restart(empty, monkeypatch):
    PROCEDURES["upgrade"].prepare(empty)
    empty.after("redis2 upgrade", monkeypatch.delitem, config.DEFAULTS, "lazyfree-lazy-user-flush")
    with pytest.raises(RedisHaError, match=r"stopped at redis2: .*left running"):
        empty.run("upgrade")
    assert empty.restarts() == []


def test_rotation_lists_the_edits_that_it_applies(empty):
    PROCEDURES["rotation of users"].prepare(empty)
    empty.change(Backup(history_hours=3))
    empty.run("secrets.rotate", only="backup")
    assert empty.lines[1] == "this also applies `backup.history_hours` of the inventory"


@pytest.fixture
def fake(empty):
    PROCEDURES["restore"].prepare(empty)
    return empty


def stop_replica(fake):
    fake.machine("redis3").stop("redis")


def stop_after_switchover(fake):
    fake.run("switchover")
    table.down(fake)


@pytest.mark.parametrize("stop", [stop_replica, stop_after_switchover])
def test_restore_needs_neither_a_healthy_set_nor_a_valid_edit(fake, stop):
    stop(fake)
    change_redis(fake, directives=TYPO)
    table.restore(fake)
    assert (fake.keys(), fake.problems(), fake.master.machine.name) == (RESTORED, [], "redis1")


def test_restore_lists_the_edits_if_a_node_lacks_its_file(fake):
    damage(fake, ["redis3"], "redis", lambda _: None)
    change_redis(fake, databases=32)
    table.restore(fake)
    step = "3. apply the inventory, because redis3 lacks /etc/redis/redis.conf"
    assert f"{step}; this changes `redis.databases`" in fake.lines
    assert (fake.keys(), fake.master.settings["databases"]) == (RESTORED, "32")
    assert fake.restarts() == [*NODES]


def lose_file_and_add_typo(fake):
    damage(fake, ["redis3"], "redis", lambda _: None)
    change_redis(fake, directives=TYPO)


def drop_node(fake):
    fake.topology = replace(fake.topology, nodes=fake.topology.nodes[:2])


REFUSED_EDITS = {
    REVERT: lose_file_and_add_typo,
    "revert `nodes`": drop_node,
    "`redis.port` yet": lambda fake: change_redis(fake, port=6380),
    "`sentinel.master_name` yet": lambda fake: fake.change(
        replace(fake.topology.sentinel, master_name="shop")
    ),
}


@pytest.mark.parametrize("check", [True, False])
@pytest.mark.parametrize("message", REFUSED_EDITS)
def test_restore_and_its_check_name_the_key_to_revert(fake, message, check):
    REFUSED_EDITS[message](fake)
    with pytest.raises(RedisHaError, match=message):
        table.restore(fake, check=check)
    assert fake.events == []


def test_edit_stays_pending_where_provision_keeps_no_record(empty):
    fake = sets.with_one_password(empty)
    fake.change(replace(fake.topology.sentinel, down_after_ms=4000))
    fake.run("restart")
    assert pending_edits.of_servers(fake.environment) == ["sentinel.down_after_ms"]


def test_setting_that_was_changed_on_the_servers_is_no_edit(fake):
    damage(fake, NODES, "redis", lambda text: text.replace(b"databases 16", b"databases 20"))
    assert pending_edits.of_servers(fake.environment) == ["redis.databases"]
    assert pending_edits.left_pending(fake.environment).topology == fake.topology
