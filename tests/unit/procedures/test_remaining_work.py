"""`status` names what is left to do after a change of the inventory or of a package."""

import pytest

from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.operations import lifecycle
from redis_ha.provision import programs
from redis_ha.provision.scripts import ScriptRun
from redis_ha.verdict.read import read_verdict
from tests.unit.procedures.fake.node import FakeNode
from tests.unit.procedures.operators import team
from tests.unit.procedures.sets import KEYS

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


def test_added_nodes_cause_findings_while_the_inventory_keeps_the_old_limits(team):
    anna = team[0].edit((1, 2, 3, 4, 5))
    replicas, quorum = lifecycle.up(anna.run(ScriptRun.for_servers)).remaining
    assert "`redis.min_replicas_to_write = 2`" in replicas
    assert "`sentinel.quorum = 3`" in quorum
    assert findings(anna) == ["few_confirmations", "outgrown"]
    assert len(read_verdict(anna.environment).problems) == 1
    anna.edit(quorum=3, min_replicas_to_write=2).up()
    assert findings(anna) == []


def test_limits_rise_only_once_the_new_nodes_have_joined(team):
    anna = team[0].edit((1, 2, 3, 4, 5), quorum=3, min_replicas_to_write=2)
    fake, seen = anna.fake, []

    def limits():
        snapshot = query.read_snapshot(anna.environment)
        quorums = {one.settings["quorum"] for one in snapshot.sentinels if not one.error}
        return snapshot.masters[0].settings["min-replicas-to-write"], quorums

    fake.after("redis5 start redis", lambda: seen.append(limits()))
    anna.up()
    assert (seen, limits(), findings(anna)) == ([("1", {2})], ("2", {3}), [])
    assert not [event for event in fake.events if " restart redis" in event]


@pytest.mark.parametrize(
    "setting", ["appendonly no", "min-replicas-to-write 0", "min-replicas-max-lag 0"]
)
def test_weaker_durability_is_not_healthy_and_blocks_nothing(team, setting):
    anna = team[0]
    with redis_client(anna.environment, anna.environment.node("redis3")) as client:
        client.config_set(*setting.split())
    (problem,) = read_verdict(anna.environment).problems
    assert str(problem).startswith(f"redis3 runs with `{setting}`")
    anna.fake.run("switchover", to="redis2")
    anna.up()
    assert findings(anna) == []


@pytest.mark.parametrize(
    ("task", "options"), [("switchover", {}), ("restart", {"rolling": True}), ("up", {})]
)
def test_five_nodes_with_the_former_limits_are_not_healthy_and_block_nothing(team, task, options):
    anna = team[0].edit((1, 2, 3, 4, 5))
    anna.up()
    anna.fake.topology = anna.edit(quorum=3, min_replicas_to_write=2).topology
    assert {"weak_durability", "sentinel_setting"} <= {*findings(anna)}
    anna.fake.run(task, **options)
    assert anna.fake.keys() == [KEYS] * 5


def test_stronger_setting_that_is_not_applied_yet_is_no_problem(team):
    assert read_verdict(team[0].edit(min_replicas_to_write=2).environment).problems == []


@pytest.mark.parametrize(
    ("state", "replaced_s", "count"), [("active", 11, 3), ("active", 10, 0), ("inactive", 11, 0)]
)
def test_server_that_is_older_than_its_program_is_a_warning(
    fake, monkeypatch, state, replaced_s, count
):
    replies = {"env": [UNIT.format(state)], "stat": [str(replaced_s)]}
    monkeypatch.setattr(FakeNode, "_query", lambda _, words: replies[words[0]])
    assert len(programs.diagnose(fake.environment)) == count
