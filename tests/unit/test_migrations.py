"""What each release has stored opens whole, and the last release opens what this one stores."""

import json
import os
import subprocess
import sys
from dataclasses import replace

import pytest

from redis_ha import inventory, migrations, secrets, state
from redis_ha.inventory import applied
from redis_ha.inventory.model import tables
from redis_ha.monitor import credentials
from redis_ha.nodes import environment as environments
from redis_ha.nodes import identity
from redis_ha.nodes.accounts import Phase
from redis_ha.operations import secrets_export
from redis_ha.operations.saved_plan import SavedPlan
from redis_ha.provision.records import files
from redis_ha.provision.records.keys import tables_of
from tests import stored
from tests.earlier_releases import COMMITS, LAST, check_out


@pytest.fixture
def sample(release, tmp_path):
    """Return a folder with the files of a release."""
    folder = tmp_path / "sample"
    for name, text in stored.read(release).items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        state.write_private(folder / name, text)
    (folder / "inventory.toml").rename(folder / "sample.toml")
    return folder


@pytest.fixture
def topology(sample):
    return inventory.load(str(sample / "sample.toml"))


def values(document, place=""):
    """Return each value of a document by its place."""
    if not isinstance(document, dict | list):
        return {place: document}
    items = document.items() if isinstance(document, dict) else enumerate(document)
    return {
        key: one for name, item in items for key, one in values(item, f"{place}/{name}").items()
    }


def lost(kind, text, now):
    """Return the places of the stored values that are missing now, although no step drops them."""
    return sorted(dict(values(kind.parse(text)).items() - values(now).items()))


def test_key_that_disappears_without_a_step_is_noticed():
    text = '{"redis": {"restart_grace_s": 600, "port": 6379, "databases": 16}}'
    assert lost(migrations.INVENTORY, text, {"redis": {"port": 6379}}) == ["/redis/databases"]


def test_only_the_later_steps_are_applied():
    kind = migrations.Format([lambda old, key=key: {**old, key: True} for key in "ab"])
    assert kind.parse("{}") == {"a": True, "b": True}
    assert kind.parse('{"format": 1}') == {"b": True}
    assert kind.parse(json.dumps(kind.numbered({}))) == {}
    with pytest.raises(migrations.NewerFormat):
        kind.parse('{"format": 3}')


@pytest.mark.parametrize("release", COMMITS)
def test_state_folder_opens_and_stays_as_it_is(release, sample):
    (folder := state.STATE / "sample").mkdir(parents=True)
    folder = (sample / "state").rename(folder / "local")
    before = {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}
    has_access = release in stored.since("0.2")
    with environments.opened(str(sample / "sample.toml"), "local") as environment:
        passwords = json.loads(before[folder / secrets.FILE])
        assert {name: environment.secrets[name] for name in passwords} == passwords
        assert (environment.phase is Phase.USERS, environment.tls.is_used) == (has_access,) * 2
        assert bool(applied.read(environment.topology, folder)) is has_access
    assert {path: path.read_bytes() for path in before} == before


@pytest.mark.parametrize("release", stored.since("0.2"))
def test_applied_inventory_opens_whole(sample, topology):
    now = json.loads(applied.as_text(applied.read(topology, sample / "state")))
    assert lost(migrations.INVENTORY, (sample / "state/applied.json").read_text(), now) == []


def node_texts(sample):
    paths = {identity.INVENTORY: "node/inventory.json", files.ACCESS_FILE: "node/access.json"}
    return {
        path: (sample / name).read_text() if (sample / name).exists() else None
        for path, name in paths.items()
    }


@pytest.mark.parametrize("release", stored.since("0.2"))
def test_records_of_a_node_open_whole(release, sample, topology):
    texts = node_texts(sample)
    records = files.parse(texts, topology)
    assert records.applied.restored(topology) == applied.read(topology, sample / "state")
    present = {*values(tables_of(topology))}
    assert [place for place in values(records.applied.inventory) if place not in present] == []
    assert records.unrecorded == [
        name
        for name, first in ((migrations.OPERATOR, "0.5.0"), (migrations.HISTORY, "0.6.0"))
        if release not in stored.since(first)
    ]
    again = files.parse(texts | files.render("sample", records), topology)
    assert (again, again.unrecorded) == (records, [])


def test_pending_change_is_migrated_too():
    change = json.loads(stored.read(LAST)["state/applied.json"])
    text = json.dumps({"number": 1, "pending": [{"operator": "anna", "inventory": change}]})
    topology = inventory.load("default")
    records = files.parse({identity.INVENTORY: text, files.ACCESS_FILE: None}, topology)
    assert [node.name for node in records.nodes(topology)] == ["app1", "redis1", "redis2", "redis3"]


@pytest.mark.parametrize("release", stored.since("0.3"))
def test_credentials_open_whole(sample):
    path = sample / "credentials"
    now = json.loads(credentials.read(path).as_json())
    assert lost(migrations.CREDENTIALS, path.read_text(), now) == []


@pytest.mark.parametrize("release", stored.since("0.4.0"))
def test_issued_credentials_stay_current(sample, topology):
    own = credentials.read(sample / "credentials")
    settings = {name: topology.table(tables()[name].kind) for name in ("backup", "monitor")}
    issued = {*json.loads((sample / "state/credentials").read_text())}
    assert issued <= replace(own, **settings).hashes()
    assert not issued <= replace(own, **settings, redis=replace(own.redis, port=6380)).hashes()


@pytest.mark.parametrize("release", stored.since("0.2"))
def test_plan_and_export_open_whole(sample):
    plan, export = sample / "plan", sample / "export"
    assert lost(migrations.PLAN, plan.read_text(), SavedPlan.read(plan).model_dump()) == []
    assert secrets_export._parse(export, export.read_text()) == json.loads(export.read_text())


READ_WITH_A_RELEASE = """
import json, pathlib, sys
from redis_ha import inventory
from redis_ha.inventory.load import restore_inventory
from redis_ha.monitor import credentials
from redis_ha.provision.records import files
texts, topology = json.load(sys.stdin), inventory.load("sample.toml")
records = files.parse(texts)
applied = restore_inventory(topology, texts["applied"])
assert records.applied.restored(topology) == applied
assert credentials.read(pathlib.Path("credentials")).redis == applied.redis
print(*sorted(records.applied.inventory))
"""


@pytest.mark.slow
@pytest.mark.parametrize("release", ["0.11.0"])
def test_downgrade_finds_readable_files(release, sample, topology):
    topology = applied.read(topology, sample / "state")
    records = files.parse(node_texts(sample), topology)
    credentials.read(sample / "credentials").write(sample / "credentials")
    texts = files.render("sample", records) | {"applied": applied.as_text(topology)}
    root = check_out(release, sample / "checkout", "redis_ha", "files")
    output = subprocess.check_output(
        (sys.executable, "-c", READ_WITH_A_RELEASE),
        input=json.dumps(texts),
        text=True,
        cwd=sample,
        env={**os.environ, "PYTHONPATH": str(root)},
    )
    assert output.split() == sorted(records.applied.inventory)
