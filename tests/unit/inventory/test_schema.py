"""The JSON Schema accepts the same inventories as the loader."""

import json
import os
import re
import tomllib
from dataclasses import fields
from pathlib import Path
from typing import Any

import pytest
from jsonschema import Draft202012Validator

from redis_ha import inventory
from redis_ha.errors import InventoryError
from redis_ha.inventory import INVENTORIES
from redis_ha.inventory.files import InheritanceHeader
from redis_ha.inventory.model import tables
from redis_ha.inventory.node import NodeSpec
from redis_ha.inventory.schema import field_meanings, schema
from redis_ha.templates import PROJECT

FILE = PROJECT / "docs" / "inventory.schema.json"
FIRST_LINE = "#:schema "
OURS = sorted(INVENTORIES.glob("*.toml"))
ONE = '[sentinel]\nquorum = 1\n[redis]\nmin_replicas_to_write = 0\n[[nodes]]\nname = "redis1"\n'
FINE = f'{ONE}host = 11\nroles = ["redis"]\nsentinels = [26379]\n'


@pytest.fixture(scope="module")
def validator() -> Any:
    document = schema()
    Draft202012Validator.check_schema(document)
    return Draft202012Validator(document)


def test_documentation_has_the_current_schema() -> None:
    text = json.dumps(schema(), indent=2) + "\n"
    if os.environ.get("GOLDEN") == "write":
        FILE.write_text(text)
    assert FILE.read_text() == text, "GOLDEN=write .venv/bin/pytest tests/unit/inventory renews it"


@pytest.mark.parametrize("path", OURS, ids=lambda path: path.stem)
def test_sample_inventories_match_the_schema(path: Path, validator: Any) -> None:
    text = path.read_text()
    first = text.splitlines()[0]
    assert first.startswith(FIRST_LINE)
    assert (path.parent / first.removeprefix(FIRST_LINE)).resolve() == FILE
    assert list(validator.iter_errors(tomllib.loads(text))) == []


def test_example_of_the_documentation_is_valid(validator: Any, tmp_path: Path) -> None:
    page = (PROJECT / "docs" / "configuration.md").read_text()
    (text,) = re.findall(r"```toml\n(.*?)```", page, re.DOTALL)
    assert list(validator.iter_errors(tomllib.loads(text))) == []
    assert [node.name for node in read(text, tmp_path).nodes] == [
        "redis1",
        "redis2",
        "redis3",
        "redis4",
        "redis5",
    ]


BROKEN = {
    "unknown table": f"{FINE}[colours]\nred = 1\n",
    "unknown key of a table": f"{FINE}[client]\ncolour = 1\n",
    "unknown key of a node": f"{FINE}colour = 1\n",
    "missing key": f'{ONE}roles = ["redis"]\n',
    "unknown role": f'{ONE}host = 11\nroles = ["db"]\n',
    "no role": f"{ONE}host = 11\nroles = []\n",
    "text instead of a number": f'{FINE}[client]\nretry_budget_ms = "one"\n',
    "a truth instead of a number": f"{FINE}[client]\nretry_budget_ms = true\n",
    "below the range": f"{FINE}priority = -1\n",
    "above the range": f"{FINE}priority = 1001\n",
    "no port": f"{FINE}[commander]\nport = 70000\n",
    "not one of the words": f'{FINE}[vagrant]\nprovider = "xen"\n',
    "no network": f'{FINE}[docker]\nsubnet = "10.0.0.0/99"\n',
    "an IPv6 network": f'{FINE}[docker]\nsubnet = "fd00::/64"\n',
    "no name of a host": FINE.replace('"redis1"', '"Redis_1"'),
    "nodes that are no list": "nodes = 3\n",
    "no nodes": "nodes = []\n",
    "a word of commands": FINE.replace('"redis1"', '"master"'),
    "no name of a host, by its end": FINE.replace('"redis1"', '"redis-"'),
    "a role twice": FINE.replace('["redis"]', '["redis", "redis"]'),
    "a Sentinel twice": FINE.replace("[26379]", "[26379, 26379]"),
    "a port of root's": f"{FINE}[commander]\nport = 1023\n",
    "a host far away": FINE.replace("host = 11", "host = 131071"),
    "memory for no key": f'{FINE}[redis]\nmaxmemory = "999kb"\n'.replace(
        "[redis]\nmin_replicas_to_write = 0\n", "", 1
    ),
    "a day of silence": FINE.replace("quorum = 1", "quorum = 1\ndown_after_ms = 86400000"),
    "a failover without end": FINE.replace(
        "quorum = 1", "quorum = 1\nfailover_timeout_ms = 9999999"
    ),
    "replicas without number": FINE.replace("quorum = 1", "quorum = 1\nparallel_syncs = 1001"),
    "a master by an option": FINE.replace("quorum = 1", 'quorum = 1\nmaster_name = "-x"'),
    "a way up": f'{FINE}[commander]\nurl_prefix = "/../x"\n',
    "a number for a network": f"{FINE}[commander]\nallow_from = [1]\n",
    "a network twice": f'{FINE}[commander]\nallow_from = ["10.0.0.0/8", "10.0.0.0/8"]\n',
    "a network without end": f'{FINE}[access]\nallow_from = ["10.0.0.0/24/"]\n',
    "more processors than there are": f"{FINE}[vagrant]\ncpus = 65\n",
    "more memory than there is": f"{FINE}memory_mb = 1048577\n",
    "nothing": "",
    "extends no text": f"extends = 3\n{FINE}",
    "without what it extends": f'without = ["web1"]\n{FINE}',
}


def test_base_inventory_of_the_cases_is_valid(validator: Any, tmp_path: Path) -> None:
    assert list(validator.iter_errors(tomllib.loads(FINE))) == []
    assert read(FINE, tmp_path).name == "mine"


def read(text: str, folder: Path) -> inventory.Inventory:
    path = folder / "mine.toml"
    path.write_text(text)
    return inventory.load(str(path))


@pytest.mark.parametrize("text", BROKEN.values(), ids=BROKEN)
def test_schema_refuses_what_load_refuses(text: str, validator: Any, tmp_path: Path) -> None:
    assert list(validator.iter_errors(tomllib.loads(text))) != []
    with pytest.raises(InventoryError):
        read(text, tmp_path)


@pytest.mark.parametrize(
    "text",
    [
        'extends = "default"\n',
        'extends = "default"\nwithout = ["web1"]\n',
        'extends = "default"\n[[nodes]]\nname = "redis1"\npriority = 1\n',
    ],
)
def test_inventory_with_extends_needs_fewer_keys(text: str, validator: Any, tmp_path: Path) -> None:
    assert list(validator.iter_errors(tomllib.loads(text))) == []
    assert len(read(text, tmp_path).redis_nodes) == 3


def test_node_needs_a_name_with_extends(validator: Any) -> None:
    text = 'extends = "default"\n[[nodes]]\npriority = 1\n'
    assert list(validator.iter_errors(tomllib.loads(text))) != []


@pytest.mark.parametrize(
    "kind",
    [*(table.kind for table in tables().values()), NodeSpec, InheritanceHeader],
    ids=lambda kind: str(kind.__name__),
)
def test_every_key_has_a_description(kind: type[Any]) -> None:
    assert set(field_meanings(kind)) == {item.name for item in fields(kind)}
    assert [text for text in field_meanings(kind).values() if not text.endswith(".")] == []


def test_schema_has_the_table_of_an_additional_role(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("REDIS_HA_ROLES", str(PROJECT / "tests" / "roles"))
    document = schema()
    assert document["properties"]["greeter"] == {"$ref": "#/$defs/Greeter"}
    assert document["$defs"]["Greeter"]["properties"]["port"] == {
        "type": "integer",
        "minimum": 1024,
        "maximum": 65535,
        "default": 8099,
        "description": "Where it listens.",
    }
    assert "greeter" in document["$defs"]["Node"]["properties"]["roles"]["items"]["enum"]
    made_up = PROJECT / "tests" / "suites" / "inventories" / "made-up-role.toml"
    data = tomllib.loads(made_up.read_text())
    assert list(Draft202012Validator(document).iter_errors(data)) == []
    assert list(Draft202012Validator(json.loads(FILE.read_text())).iter_errors(data)) != []
