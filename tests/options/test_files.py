"""Tasks that need no nodes, and only read and write files."""

import json
import tomllib
from pathlib import Path
from zipfile import ZipFile

import pytest

from redis_ha.faults import FAULTS
from redis_ha.inventory import files
from redis_ha.templates import PROJECT
from tests.options.checklist import covers

KILL = "records/01-kill-master.json"


@pytest.fixture
def records():
    Path("records").symlink_to(PROJECT / "docs/evidence")


@covers("init --production")
def test_init_writes_an_inventory(inv, tmp_path, monkeypatch):
    monkeypatch.setattr(files, "INVENTORIES", tmp_path)
    inv("init")
    inv("init --production")
    assert "hosts" not in tomllib.loads(Path("default.toml").read_text())
    production = tomllib.loads(Path("production.toml").read_text())
    assert "hosts" in production
    assert production["sentinel"]["down_after_ms"] == 2500


@covers("schema --keys")
def test_schema_as_json_and_as_a_table(inv):
    assert "redis" in inv("schema").record["properties"]
    assert "maxmemory` |" in inv("schema --keys").out


@covers("render --to")
def test_render_writes_a_folder_for_each_machine(inv):
    inv("render --to manual --provider docker")
    assert {path.name for path in Path("manual").iterdir()} >= {"README.md", "redis1", "redis3"}


@covers("monitor.rules --to")
def test_alert_rules_are_written(inv):
    inv("monitor.rules --to rules")
    assert "alert:" in Path("rules/redis-ha-alerts.yml").read_text()


@covers("typo3.extension --to")
def test_extension_is_packed(inv):
    inv("typo3.extension --to packages")
    with ZipFile(*Path("packages").glob("*.zip")) as package:
        assert "composer.json" in package.namelist()


@covers("typo3.ddev --to")
def test_add_on_is_written(inv):
    inv("typo3.ddev --to add-on")
    assert Path("add-on/install.yaml").is_file()


@covers("drill --list-faults --json")
def test_faults_are_listed_without_nodes(inv):
    inv("drill --list-faults --json faults.json")
    assert [row["fault"] for row in json.loads(Path("faults.json").read_text())] == [*FAULTS]


@covers("judge --folder --json")
def test_recorded_drill_is_judged(inv, records):
    (drill,) = inv(f"judge --folder {KILL} --json").record
    assert (drill["fault"], drill["today"]) == ("kill", "valid")


@covers("report --from --output")
def test_report_is_written(inv, records):
    inv(f"report --from {KILL} --output pages")
    assert "kill" in Path("pages/report.md").read_text()


@covers("report.timeline --from --round --output")
def test_timeline_shows_the_selected_round(inv, records):
    drill = json.loads(Path(KILL).read_text())
    drill["rounds"].append(drill["rounds"][0] | {"rto_s": 7.77})
    Path("two.json").write_text(json.dumps(drill))
    for number in (1, 2):
        inv(f"report.timeline --from two.json --round {number} --output {number}.svg")
    assert ["7.77 s" in Path(name).read_text() for name in ("1.svg", "2.svg")] == [False, True]


@covers("report.compare --before --after --json")
def test_lost_write_is_worse_only_afterwards(inv, records):
    drill = json.loads(Path(KILL).read_text())
    drill["rounds"][0]["writes"]["lost"] = 1
    Path("lost.json").write_text(json.dumps(drill))
    inv(f"report.compare --after {KILL} --before lost.json")
    worse = inv(f"report.compare --before {KILL} --after lost.json --json", status=1)
    assert "worse" in [change["word"] for change in worse.record["pairs"][0]["changes"]]
