"""`status` names what is left to do after a change of the inventory or of a package."""

import pytest

from redis_ha.operations import lifecycle
from redis_ha.provision import programs
from redis_ha.provision.scripts import ScriptRun
from redis_ha.verdict.read import read_verdict
from tests.unit.procedures.fake.node import FakeNode
from tests.unit.procedures.operators import team

__all__ = ["team"]
UNIT = """\
ExecMainStartTimestamp=Thu 1970-01-01 00:00:10 UTC
ExecStart={{ path=/usr/bin/redis-server ; argv[]=/usr/bin/redis-server /etc/redis/redis.conf }}
Id=redis-server.service
ActiveState={}"""


def findings(operator):
    return [finding.kind for finding in read_verdict(operator.environment).findings]


@pytest.mark.parametrize("numbers", [(4, 2, 3), (1, 2, 4)], ids=["master", "replica"])
def test_replacement_that_is_not_applied_is_the_only_finding(team, numbers):
    anna = team[0].edit(numbers)
    assert findings(anna) == ["not_applied"]
    assert "cannot tell" in read_verdict(anna.environment).failover_line
    anna.up()
    assert findings(anna) == []


def test_inventory_that_is_not_applied_hides_no_outage(team):
    anna = team[0].edit((1, 2, 4))
    anna.fake.machine("redis2").stop("redis")
    assert {"not_applied", "down"} <= {*findings(anna)}


def test_access_that_is_not_applied_is_a_warning(team):
    verdict = read_verdict(team[0].edit(access={"tls": True}).environment)
    assert verdict.problems == []
    assert "not applied yet ([access] `tls`" in str(verdict.warnings[0])


def test_added_nodes_cause_warnings_until_the_limits_are_raised(team):
    anna = team[0].edit((1, 2, 3, 4, 5))
    replicas, quorum = lifecycle.up(anna.run(ScriptRun.for_servers)).remaining
    assert "`redis.min_replicas_to_write = 2`" in replicas
    assert "`sentinel.quorum = 3`" in quorum
    assert findings(anna) == ["outgrown"] * 2
    anna.edit(quorum=3, min_replicas_to_write=2).up()
    assert findings(anna) == []


@pytest.mark.parametrize(
    ("state", "replaced_s", "count"), [("active", 11, 3), ("active", 10, 0), ("inactive", 11, 0)]
)
def test_server_that_is_older_than_its_program_is_a_warning(
    fake, monkeypatch, state, replaced_s, count
):
    replies = {"env": [UNIT.format(state)], "stat": [str(replaced_s)]}
    monkeypatch.setattr(FakeNode, "_query", lambda _, words: replies[words[0]])
    assert len(programs.diagnose(fake.environment)) == count
