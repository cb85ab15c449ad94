"""`status`, `monitor`, `doctor` and `heal` agree on every state, and its fix works."""

import json
import ssl
from contextlib import suppress
from dataclasses import replace

import pytest

from redis_ha import recover
from redis_ha.backup import rdb
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.doctor import run as doctor
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.guard.disk import ALARM
from redis_ha.guard.drain import FULL_PROXY
from redis_ha.kinds import DIFFERENCES, Kind, Needs
from redis_ha.operations import maintenance, rotation, status
from redis_ha.provision import apply, plan
from redis_ha.roles.guard import OLDER_DATA, REPLACED
from tests.unit.builders import kinds
from tests.unit.procedures import sets
from tests.unit.procedures.fake import connection
from tests.unit.procedures.fake.world import Refused
from tests.unit.procedures.steps import change_redis, finder, scraper, up

NAMES = ("redis1", "redis2", "redis3")


pytestmark = pytest.mark.usefixtures("addresses")


def stop(process, *names):
    return lambda fake: [fake.machine(name).stop(process) for name in names]


def set_on(name, setting, value):
    return lambda fake: fake.redis(name).set(setting, value)


def set_user(name, process, user, *rules):
    return lambda fake: fake.machine(name).running[process].set_user(user, rules)


def report(name, **fields):
    """Let a Redis have other values in its INFO."""

    def change(fake):
        info = fake.redis(name).info
        fake.redis(name).info = lambda: info() | fields

    return change


def crowd(process):
    """Give a server of redis2 most of the connections that `maxclients` allows by default."""

    def change(fake):
        server = fake.machine("redis2").running[process]
        info = server.info
        server.info = lambda: (
            info()
            | {
                "connected_clients": 9200,
                "maxclients": server.settings.get("maxclients", 10_000),
            }
        )

    return change


def fill(fake):
    server, info = fake.master, fake.master.info
    server.info = lambda: (
        info()
        | {
            "used_memory": 300 << 20,
            "maxmemory": server.settings["maxmemory"],
            "maxmemory_policy": server.settings["maxmemory-policy"],
        }
    )


def inventory(min_replicas=1, priority=100):
    def change(fake):
        first, *others = fake.topology.nodes
        nodes = (first, *(replace(node, priority=priority) for node in others))
        fake.topology = replace(fake.topology, nodes=nodes)
        fake.change(replace(fake.topology.redis, min_replicas_to_write=min_replicas))
        fake.provision()

    return change


def power_off(fake):
    for process in [*fake.machine("redis3").running]:
        fake.machine("redis3").stop(process)
    fake.machine("redis3").is_reachable = False


def delete_user(fake):
    server = fake.redis("redis2")
    server.set_user("shop", ["on", "&*"])
    server.rewrite()
    server.answer(None, ["ACL", "DELUSER", "shop"])


def full_proxy(fake):
    with redis_client(fake.environment, fake.environment.node("redis1")) as client:
        client.client_setname(f"{FULL_PROXY}web1")
        server = fake.redis("redis1")
        (own,) = (one for one in server.clients if one.name.startswith(FULL_PROXY))
    server.clients.append(own)


def alarm(fake):
    fake.machine("redis2").files |= {f"{REPLACED}/old": b"", f"{REPLACED}/old{ALARM}": b""}


def older_data(fake):
    fake.machine("redis1").files[OLDER_DATA] = b"set.0.1.1000.master"


def cut_file(fake):
    fake.machine("redis2").files["/var/lib/redis/appendonlydir/a.1.incr.aof.23.cut"] = b"*1"


def unfinished_rotation(fake):
    fake.add_application("app", fake.environment.secrets["user_app"])
    rotation.rotate(fake.environment, "app", fake.on_step, fake.log)


STATES = {
    "healthy": (lambda fake: None, set(), True),
    "a replica is stopped": (stop("redis", "redis3"), {"down", "start"}, False),
    "all Redis are stopped": (stop("redis", *NAMES), {"down", "start", "masters"}, False),
    "a Sentinel is stopped": (stop("sentinel", "redis3"), {"down", "start"}, True),
    "two Sentinels are stopped": (
        stop("sentinel", "redis2", "redis3"),
        {"down", "start", "no_quorum"},
        False,
    ),
    "the master's guard is stopped": (stop("guard", "redis1"), {"unguarded"}, True),
    "the set has older data": (older_data, {"older_data"}, True),
    "a machine is off": (power_off, {"down"}, False),
    "a wrong masterauth": (
        set_on("redis3", "masterauth", "x"),
        {"replica_login", "changed"},
        False,
    ),
    "too many replicas are needed": (
        set_on("redis1", "min-replicas-to-write", "5"),
        {"min_replicas", "changed"},
        True,
    ),
    "a setting is changed": (set_on("redis2", "maxmemory", "1gb"), {"changed"}, True),
    "a user is deleted only in memory": (delete_user, {"changed"}, True),
    "a setting differs": (set_on("redis2", "maxclients", "77"), {"setting_differs"}, True),
    "Sentinel lacks a right": (
        set_user("redis2", "redis", "sentinel", "-slaveof"),
        {"sentinel_rights", "changed", "rules_differ"},
        False,
    ),
    "the other Sentinels lack a right": (
        set_user("redis2", "sentinel", "peer", "-publish"),
        {"server_rights", "changed"},
        True,
    ),
    "only the master has a user": (
        set_user("redis1", "redis", "shop", "on"),
        {"user_differs"},
        True,
    ),
    "a newer replica": (report("redis2", redis_version="8.2.0"), {"version_differs"}, True),
    "a clock is behind": (report("redis2", server_time_usec=10**15), {"clock_differs"}, True),
    "a rewrite has failed": (
        report("redis2", aof_last_bgrewrite_status="err"),
        {"server_error"},
        True,
    ),
    "the master is full": (fill, {"memory"}, True),
    "a Sentinel has many clients": (crowd("sentinel"), {"many_clients"}, True),
    "a Redis has many clients": (crowd("redis"), {"many_clients"}, True),
    "a proxy is full": (full_proxy, {"proxy_full"}, True),
    "an alarm": (alarm, {"replaced_data"}, True),
    "a cut file": (cut_file, {"cut_files"}, True),
    "an unfinished rotation": (unfinished_rotation, {"old_passwords"}, True),
    "maintenance": (
        lambda fake: maintenance.begin(fake.environment, "all", fake.log),
        {"maintenance"},
        False,
    ),
    "writes need all nodes": (inventory(min_replicas=2), {"layout"}, False),
    "no replica has a priority": (inventory(priority=0), {"layout"}, False),
}
"""For each state: what causes it, the kinds of its findings, and whether a failover would work."""


@pytest.mark.parametrize(("cause", "expected", "is_ready"), STATES.values(), ids=STATES)
def test_four_commands_agree(fake, monkeypatch, cause, expected, is_ready):
    cause(fake)
    fake.sleep(20)
    current = status.read_status(fake.environment)
    found, record = current.found, current.as_json(fake.environment)
    assert ({one.kind for one in found.findings}, record["failover_ready"]) == (expected, is_ready)

    samples = scraper(fake)()
    visible = {
        f"{'problem' if one in found.problems else 'warning'} {one.kind} {one.node}".strip()
        for one in found.findings
        if one.kind.needs is Needs.NOTHING
    }
    assert {name for name in samples if name.startswith(("problem", "warning"))} == visible
    secret = {kind for kind in Kind if kind.needs is Needs.SECRETS}
    if expected.isdisjoint({*secret, Kind.SERVER_RIGHTS}):
        assert (samples["healthy"], samples["failover_ready"]) == (record["healthy"], is_ready)

    failover, *checks = doctor.verdict_checks(doctor.examine_environment(fake.environment))
    in_settings = {*DIFFERENCES, Kind.MANY_CLIENTS}
    assert ({check.name for check in checks}, failover.ok) == (expected - in_settings, is_ready)
    assert any(check.is_blocking for check in checks) is not record["healthy"]

    monkeypatch.setattr(recover, "repair", lambda *_: None)  # `heal` has to see the same state
    monkeypatch.setattr(recover, "settle", lambda *_: raise_(CheckFailed("it has waited")))
    assert status.heal(fake.environment, fake.log).as_json(fake.environment) == record


def edit(**settings):
    def follow(fake):
        change_redis(fake, **settings)
        up(fake)

    return follow


def allow_more_sentinel_clients(fake):
    fake.change(replace(fake.topology.sentinel, directives={"maxclients": 20_000}))
    up(fake)


def provision_guard(fake):
    apply.provision(fake.environment, plan.with_dependencies("guard"), fake.on_step, fake.log)


def upgrade(fake):
    for machine in map(fake.machine, NAMES):
        machine.version, machine.has_update = "8.2.0", machine.name != "redis2"
    fake.upgrade()


def finish_rotation(fake):
    (application,) = fake.world.applications
    application.login = "app", fake.environment.secrets["user_app"]
    fake.sleep(600)
    rotation.rotate(fake.environment, "", fake.on_step, fake.log)


UP = "`./inv up`", up
PROVISION = "`./inv provision`", lambda fake: fake.provision()
ACKNOWLEDGE = (
    "`./inv heal --acknowledge`",
    lambda fake: status.heal(fake.environment, fake.log, acknowledge=True),
)
FIXES = {
    "a replica is stopped": UP,
    "all Redis are stopped": UP,
    "a Sentinel is stopped": UP,
    "two Sentinels are stopped": UP,
    "the master's guard is stopped": ("`./inv provision.guard`", provision_guard),
    "the set has older data": ACKNOWLEDGE,
    "a wrong masterauth": PROVISION,
    "too many replicas are needed": PROVISION,
    "a setting is changed": PROVISION,
    "a user is deleted only in memory": PROVISION,
    "a setting differs": ("`redis.directives`", edit(directives={"maxclients": 5000})),
    "Sentinel lacks a right": PROVISION,
    "the other Sentinels lack a right": PROVISION,
    "a newer replica": ("`./inv upgrade`", upgrade),
    "the master is full": ("`redis.maxmemory`", edit(maxmemory="1gb")),
    "a Sentinel has many clients": ("raise the limit", allow_more_sentinel_clients),
    "a Redis has many clients": ("raise the limit", edit(directives={"maxclients": 20_000})),
    "an alarm": ACKNOWLEDGE,
    "an unfinished rotation": ("`./inv secrets.rotate`", finish_rotation),
    "maintenance": (
        "`./inv maintenance all off`",
        lambda fake: maintenance.end(fake.environment, "all"),
    ),
    "writes need all nodes": ("lower that number", edit(min_replicas_to_write=1)),
    "no replica has a priority": ("`priority` above 0", inventory()),
}
"""For each state: a part of its advice, and how an operator follows it."""
NEEDS_A_PERSON = {
    "a machine is off",
    "only the master has a user",
    "a clock is behind",
    "a rewrite has failed",
    "a cut file",
}
NEEDS_A_REAL_PROXY = {"a proxy is full"}


def test_no_fix_is_forgotten():
    assert STATES.keys() == {"healthy", *FIXES, *NEEDS_A_PERSON, *NEEDS_A_REAL_PROXY}


def keep_writing(fake):
    """Try a write after each change of the set. Return the keys that a replica confirms."""
    react, confirmed = fake.world.react, set()

    def write():
        react()
        key = f"write:{len(fake.events)}"
        for server in fake.world.servers():
            if server.role == "master" and server.paused_until_s <= fake.world.now_s:
                with suppress(Refused):
                    server.write(key, "value")
        fake.world.settle()
        copies = fake.keys()
        if sum(key in copy for copy in copies) > 1:
            confirmed.add(key)

    fake.world.react = write
    return confirmed


@pytest.mark.parametrize("state", FIXES)
def test_advice_ends_the_finding(fake, state):
    (cause, *_), (advice, follow) = STATES[state], FIXES[state]
    cause(fake)
    fake.sleep(20)
    assert any(advice in one.fix for one in status.read_status(fake.environment).found.findings)
    confirmed = keep_writing(fake)
    follow(fake)
    fake.sleep(20)
    fake.world.react()
    assert [*map(str, status.read_status(fake.environment).found.findings)] == []
    assert confirmed
    copies = fake.keys()
    assert [{*sets.KEYS, *confirmed} - copy.keys() for copy in copies] == [set()] * 3


@pytest.mark.parametrize("setting", [{"maxmemory": "1gb"}, {"maxmemory_policy": "allkeys-lru"}])
def test_full_master_takes_a_setting_after_its_replicas_and_keeps_running(fake, setting):
    fill(fake)
    edit(**setting)(fake)
    changed = [event.split()[0] for event in fake.events if "CONFIG SET" in event]
    assert (changed, fake.restarts()) == (["redis2", "redis3", "redis1"], [])


def raise_(error):
    raise error


def test_layout_without_a_failover_keeps_its_exit_status(fake):
    inventory(min_replicas=2)(fake)
    record = fake.status()
    assert (record["healthy"], record["failover_ready"]) == (True, False)
    assert record["warnings"][0].startswith("this set can never fail over: ")


def test_record_has_no_password_or_hash(fake):
    fake.redis("redis2").set_user("app", [">another-password"])
    text = json.dumps(fake.status())
    (hashed, *_) = fake.redis("redis2").users["app"].hashes
    assert "user app: also has #" in text
    assert not any(word in text for word in (hashed, fake.environment.secrets["user_replica"]))


@pytest.fixture
def clock_set_back(fake, monkeypatch):
    """Stall the Sentinel of redis3 until it restarts."""
    read, stalled = query.read_snapshot, fake.machine("redis3").running["sentinel"]

    def read_snapshot(*arguments, **options):
        snapshot = read(*arguments, **options)
        *others, third = snapshot.sentinels
        if stalled in fake.world.servers():
            third = replace(third, master_seen=replace(third.master_seen, unheard_s=-3600))
        return replace(snapshot, sentinels=(*others, third))

    monkeypatch.setattr(query, "read_snapshot", read_snapshot)
    monkeypatch.setattr(recover, "repair", lambda *_: None)


@pytest.mark.usefixtures("clock_set_back")
def test_heal_leaves_a_sentinel_running_that_refuses_its_file(fake):
    fake.machine("redis3").files["/etc/redis/sentinel.conf"] += b"tcp-keepalve 60\n"
    with pytest.raises(RedisHaError, match=r"redis3: .*left running; correct /etc/redis/sentinel"):
        status.heal(fake.environment, fake.log)
    assert [event for event in fake.events if " stop " in event] == []


@pytest.mark.usefixtures("clock_set_back")
def test_heal_restarts_a_sentinel_whose_clock_was_set_back(fake):
    problems = status.read_status(fake.environment).found.problems
    assert kinds(problems) == [("clock_set_back", "redis3")]
    assert status.heal(fake.environment, fake.log).problems == []
    assert [event for event in fake.events if " stop " in event] == ["redis3 stop sentinel"]


BLIND = {
    "unreachable": ConnectionRefusedError(111, "Connection refused"),
    "untrusted": ssl.SSLError(1, "certificate verify failed"),
}


@pytest.mark.parametrize(("kind", "error"), BLIND.items(), ids=BLIND)
def test_set_that_cannot_be_seen_is_not_reported_as_down(empty, monkeypatch, tmp_path, kind, error):
    fake = sets.with_tls(empty)
    monkeypatch.setattr(connection.Connection, "_connect", lambda _: raise_(error))
    samples = scraper(fake)()
    assert (samples["up"], samples[f"blind {kind}"]) == (0, 1)
    assert "accepts_writes" not in samples
    assert kinds(status.read_status(fake.environment).found.problems) == [(kind, "")]
    with pytest.raises(CheckFailed) as caught:
        rdb.take(finder(fake)(), tmp_path)
    assert caught.value.diagnosis.kind == kind


def test_refused_password_is_a_third_reason(fake):
    for server in fake.world.servers():
        server.set_user("monitor", ["off"])
    assert scraper(fake)()["blind password"] == 1


def test_status_knows_from_the_nodes_that_all_servers_have_stopped(fake):
    for process in ("sentinel", "redis"):
        stop(process, *NAMES)(fake)
    assert {one.kind for one in status.read_status(fake.environment).found.problems} == {
        "down",
        "start",
    }
