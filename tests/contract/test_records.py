"""The JSON records of commands: their keys and the exit status.

Records may have more keys than those listed here.
"""

import re
from pathlib import Path

import pytest

from tests.contract import record_fields
from tests.contract.inv import Inv
from tests.suites.support.writes_under_load import LIGHT_LOAD

STATUS = {"provider", "inventory", "healthy", "problems", "master", "nodes", "sentinels"}
NODE = {"name", "address", "role", "port", "priority", "link", "offset", "lag_bytes", "version"}
SENTINEL = {"node", "port", "master", "quorum_ok"}
STEP = {"node", "step", "result", "seconds"}
DRILL = {"provider", "fault", "target", "down_after_ms", "verdict", "rounds"}
PROGRAM = {"name", "ok", "detail", "needed", "mend", "kind"}
SETTING = {*PROGRAM, "severity", "now", "where"}
ROUND = {"old_master", "new_master", "rto_s", "predicted_s", "phases", "writes", "verdict"}
PHASES = {"sdown_s", "odown_s", "elected_s", "promoted_s", "visible_s", "first_write_s"}
WRITES = {"attempted", "acknowledged", "failed", "indeterminate", "lost", "recovered"}


def test_status_record_of_a_healthy_cluster(inv: Inv) -> None:
    result = inv("status", "--json")
    record = result.record
    assert (result.status, record["healthy"], record["problems"]) == (0, True, [])
    assert set(record) >= STATUS
    assert all(set(node) >= NODE for node in record["nodes"])
    assert all(set(sentinel) >= SENTINEL for sentinel in record["sentinels"])
    assert (record["provider"], record["inventory"]) == ("local", "contract")
    roles = sorted((node["role"], node["link"]) for node in record["nodes"] if node["link"])
    assert roles == [("replica", "up")] * 2
    assert {sentinel["master"] for sentinel in record["sentinels"]} == {record["master"]}


def test_failover_record_and_provision_keeps_the_new_master(inv: Inv, tmp_path: Path) -> None:
    failover = inv("failover", "--load", str(LIGHT_LOAD), "--json", "-")
    record = failover.record
    assert (failover.status, record["verdict"]) == (0, "valid"), failover.err
    assert set(record) >= DRILL
    (round_,) = record["rounds"]
    assert set(round_) >= ROUND
    assert set(round_["phases"]) >= PHASES
    assert set(round_["writes"]) >= WRITES
    assert round_["writes"]["lost"] == 0 < round_["writes"]["acknowledged"]
    provision = inv("provision", "--json", str(tmp_path / "steps.json"))
    assert re.fullmatch(r"\d+ steps, 0 changed\n", provision.out)
    assert inv("status", "--json").record["master"] == round_["new_master"] != round_["old_master"]


def test_status_record_with_a_stopped_replica(inv: Inv) -> None:
    master = inv("status", "--json").record["master"]
    replica = "redis3" if master != "redis3" else "redis2"
    inv.supervisor("stop", f"{replica}:redis")  # supervisord does not restart it
    try:
        result = inv("status", "--json")
        record = result.record
        assert (result.status, record["healthy"]) == (1, False)
        assert f"{replica} is down" in record["problems"]
        assert {node["name"]: node["role"] for node in record["nodes"]}[replica] == "down"
        assert f"{replica} is down" in result.error
    finally:
        up = inv("up")
    assert up.status == 0, up.err
    assert inv("status", "--json").record["master"] == master


def test_second_provision_changes_nothing(inv: Inv) -> None:
    result = inv("provision", "--json", "-")
    steps = result.record
    assert result.status == 0
    assert all(set(step) >= STEP for step in steps)
    assert {step["node"] for step in steps} >= {"redis1", "redis2", "redis3"}
    assert {step["result"] for step in steps} == {"ok"}


def test_diff_shows_drift_and_provision_removes_it(inv: Inv) -> None:
    assert inv("diff").status == 0
    file = inv.folder / "redis2/etc/redis/redis.conf"
    file.write_text(file.read_text() + "databases 32\n")
    diff = inv("diff", "--json")
    record = diff.record
    differing = [difference for difference in record["files"] if difference["differences"]]
    assert (diff.status, record["drift"]) == (1, True)
    assert [(difference["node"], difference["path"]) for difference in differing] == [
        ("redis2", "/etc/redis/redis.conf")
    ]
    assert differing[0]["differences"] == ["databases: 16, 32 instead of 16"]
    assert diff.error == "redis-ha: drift on redis2; `./inv provision` applies the inventory"
    provision = inv("provision", "--json", "-")
    changed = {(step["node"], step["step"]) for step in provision.record if step["result"] != "ok"}
    assert (provision.status, changed) == (0, {("redis2", "settings")})
    assert inv("diff", "--json").record["drift"] is False


def test_up_restores_a_deleted_sentinel_file_with_its_id(inv: Inv) -> None:
    (inv.folder / "redis3/etc/redis/sentinel.conf").unlink()
    assert inv("diff").error.startswith("redis-ha: drift on redis3")
    assert inv("up").status == 0  # it checks the number of Sentinels


def test_doctor_record_has_programs_and_settings(inv: Inv) -> None:
    result = inv("doctor", "--json")
    keys = {"program": PROGRAM, "setting": SETTING}
    assert result.status == 0, result.err
    assert all(set(check) >= keys[check["kind"]] for check in result.record)
    settings = [check for check in result.record if check["kind"] == "setting"]
    settings = [check for check in settings if check["name"] != "user default"]  # of some versions
    assert [(check["name"], check["severity"]) for check in settings] == [
        ("client.retry_budget_ms", "note")
    ]


def test_doctor_exits_with_1_for_a_wrong_setting_on_a_node(inv: Inv) -> None:
    file = inv.folder / "redis2/etc/redis/redis.conf"
    before = file.read_text()
    file.write_text(before.replace("appendonly yes", "appendonly no"))
    try:
        result = inv("doctor")
    finally:
        file.write_text(before)
    assert result.status == 1
    assert result.error == 'redis-ha: wrong: appendonly no, with save "" (redis2)'


@pytest.mark.parametrize(
    ("section", "words"),
    [
        ("status", ("status", "--json")),
        ("provision", ("provision", "--json", "-")),
        ("diff", ("diff", "--json")),
    ],
)
def test_documentation_has_every_field(section: str, words: tuple[str, ...], inv: Inv) -> None:
    documented = record_fields.documented_fields(section)
    assert len(documented) > 3
    assert record_fields.differences(documented, inv(*words).record) == set()


def test_record_fields_finds_differences() -> None:
    page = "\n## a\n\n| field | meaning |\n|---|---|\n| `x[].y`, `z` | w |\n| `e[].f` | w |\n"
    documented = record_fields.documented_fields("a", page)
    assert documented == {"x[].y", "x[].z", "e[].f"}
    assert record_fields.differences(documented, {"x": [{"y": 1, "z": 2}], "e": []}) == set()
    assert record_fields.differences(documented, {"x": [{"y": 1, "b": 2}], "e": []}) == {
        "x[].z",
        "x[].b",
    }
