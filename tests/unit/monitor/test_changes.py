import pytest

from redis_ha.cluster.state import RedisState, SentinelState, Snapshot
from redis_ha.monitor import changes

CASES = {
    "no change": (["A b", "a b", "A b"], 0, 0),
    "failover": (["A b", "a b", "a B"], 1, 0),
    "switchover": (["A b", "a1 B1"], 0, 1),
    "seen before the promotion": (["A b", "A b1", "A B1", "a1 B1"], 0, 1),
    "after a restart with the same count": (["A b1", "a B1+"], 0, 1),
    "trace of an earlier switchover": (["A b1", "a B1"], 1, 0),
    "failed switchover": (["A b", *["A b1"] * 5, "a B1"], 1, 0),
    "failover back at once": (["A b", "a1 B1", "A1 b1"], 1, 1),
    "the same after a late end of the pause": (["A b", "a0. B1", "a1. B1", "A1. b1"], 1, 1),
    "back after a renewed pause": (["A b", "a1.. B1", "a1.. B1", "A2.. b2.."], 0, 2),
    "aborted hand-over": (["A b", "a* B1", "A b1"], 0, 0),
    "aborted hand-over, then through Sentinel": (["A b", "a* B1", "A b1", "a B2"], 0, 1),
    "the old master resumes for a moment": (["A b", "a B1", "A b1*", "a B1"], 0, 1),
    "failover that the Sentinels announce late": (["A b", "a* B", "a B"], 1, 0),
}
"""A snapshot every 15 s. A master has a capital letter.

Then come the count of CLIENT UNPAUSE, a dot for each CLIENT PAUSE, and + after a restart. The
Sentinel names the server with a star, or else the master.
"""


def server(word: str) -> RedisState:
    info = {"run_id": word.count("+"), "cmdstat_client|unpause": {"calls": word[1:2] or 0}}
    info["cmdstat_client|pause"] = {"calls": word.count(".")}
    role = "master" if word[0].isupper() else "replica"
    return RedisState(word[0].lower(), "", role, 6379, 100, info=info)


def snapshot(text: str) -> Snapshot:
    named = max(text.split(), key=lambda word: ("*" in word, word[0].isupper()))
    sentinel = SentinelState("a", 26379, named[0].lower(), True)
    return Snapshot(tuple(map(server, text.replace("*", "").split())), (sentinel,), 1)


@pytest.mark.parametrize(("snapshots", "failovers", "switchovers"), CASES.values(), ids=CASES)
def test_changes_are_counted_by_kind(monkeypatch, snapshots, failovers, switchovers):
    counter = changes.MasterChanges()
    for number, text in enumerate(snapshots):
        monkeypatch.setattr(changes, "now_s", lambda number=number: 15 * number)
        counter.observe(snapshot(text))
    assert counter.counts == {"failover": failovers, "switchover": switchovers}
