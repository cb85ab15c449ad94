"""Nodes that another release of redis-ha has installed."""

import pytest

from redis_ha import __version__
from redis_ha.errors import NotApplicable
from redis_ha.nodes.tls import NODE_CERTIFICATE
from redis_ha.operations import drift, lifecycle
from redis_ha.operations.status import read_status
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles import guard
from tests.unit.builders import kinds
from tests.unit.procedures import sets


def record(fake, text):
    for machine in fake.world.machines.values():
        machine.remove(guard.RELEASE)
        if text:
            machine.files[guard.RELEASE] = text.encode()


def findings(fake):
    return read_status(fake.environment).found.findings


def up(fake):
    lifecycle.up(ScriptRun.for_servers(fake.environment, fake.on_step, fake.log))


def test_record_has_no_commit(fake):
    assert fake.machine("redis1").text(guard.RELEASE) == f"{__version__}\n"
    assert findings(fake) == []


@pytest.mark.parametrize("text", ["", "0.0.9\n", "damaged"])
def test_older_nodes_are_healthy_with_one_line_until_up(fake, text):
    record(fake, text)
    for server in fake.world.servers():
        server.set_user("app", ["-info"])
    (finding,) = findings(fake)
    assert (finding.kind, finding.fix) == ("release", "run `./inv up`")
    assert fake.status()["healthy"]
    up(fake)
    assert (findings(fake), fake.restarts()) == ([], [])


def test_release_without_guards_needs_none(fake):
    record(fake, "")
    for machine in fake.world.machines.values():
        machine.stop("guard")
        machine.remove(guard.PROGRAM)
    assert kinds(findings(fake)) == [("release", "")]


def test_stopped_guard_of_an_older_release_is_a_problem(fake):
    record(fake, "")
    fake.machine("redis2").stop("guard")
    assert ("unguarded", "redis2") in kinds(findings(fake))


def test_new_machines_have_no_release(empty):
    assert "release" not in dict(kinds(findings(empty)))


@pytest.mark.parametrize("is_running", [True, False])
def test_newer_nodes_change_only_with_the_flag(fake, is_running):
    if not is_running:
        lifecycle.down(fake.environment)
    record(fake, "99.0.0\n")
    fake.forget_events()
    with pytest.raises(NotApplicable, match=r"redis-ha 99\.0\.0 provisioned .* --downgrade"):
        up(fake)
    assert fake.events == []
    fake.run("up", downgrade=True)
    assert findings(fake) == []


def test_newer_nodes_can_be_read_but_not_locked_for_a_change(fake):
    record(fake, "99.0.0\n")
    assert kinds(findings(fake)) == [("release", "")]
    with fake.environment.changing(only_here=True):
        fake.provision(is_check=True)
    with pytest.raises(NotApplicable), fake.environment.changing():
        pytest.fail("the change has begun")


CAUSES = {
    "nothing": lambda fake: None,
    "the record": lambda fake: record(fake, ""),
    "the guard": lambda fake: fake.machine("redis2").files.update({guard.PROGRAM: b"old"}),
    "a restart": lambda fake: fake.machine("redis3").files.update(
        {"/var/lib/redis-ha/due/guard": b"restart"}
    ),
    "a certificate": lambda fake: fake.machine("redis2").remove(NODE_CERTIFICATE),
}


@pytest.mark.parametrize("cause", CAUSES)
def test_check_diff_and_up_agree(empty, cause):
    fake = sets.with_tls(empty)
    CAUSES[cause](fake)
    report = drift.examine(fake.environment)
    fake.provision(is_check=True)
    due = {(step.node, step.step) for step in fake.steps if step.result == "due"}
    assert {(one["node"], one["step"]) for one in report.as_json()["due"]} == due
    assert (report.plan, bool(report.drifted)) == (fake.lines, cause != "nothing")
    fake.forget_events()
    up(fake)
    assert {(step.node, step.step) for step in fake.steps if step.result == "changed"} == due
    assert drift.examine(fake.environment).drifted == []
