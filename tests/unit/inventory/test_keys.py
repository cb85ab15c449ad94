import os

import pytest

from redis_ha import inventory
from redis_ha.inventory.schema import InventoryKey, allowed_values, inventory_keys, keys_as_markdown
from redis_ha.nodes import handover_switch
from redis_ha.templates import PROJECT

PAGE = PROJECT / "docs/reference/keys.md"
BEGIN, END = "<!-- keys: begin -->\n", "<!-- keys: end -->"


def test_documentation_has_the_current_keys() -> None:
    before, rest = PAGE.read_text().split(BEGIN)
    table, after = rest.split(END)
    if os.environ.get("GOLDEN") == "write":
        PAGE.write_text(f"{before}{BEGIN}{keys_as_markdown()}{END}{after}")
        table = keys_as_markdown()
    assert table == keys_as_markdown(), (
        "GOLDEN=write .venv/bin/pytest tests/unit/inventory renews it"
    )


def test_row_of_a_key_has_default_and_allowed_values() -> None:
    rows = {key.name: key for key in inventory_keys()}
    assert rows["redis.databases"] == InventoryKey(
        "redis.databases", "`16`", "1–1024", "The number of databases."
    )
    assert rows["nodes.name"].default == "required"
    assert rows["nodes.host"].default == "none"  # an address can take its place
    assert rows["nodes.memory_mb"].default == "none"
    assert rows["extends"].allowed == "a name, or a path that ends in `.toml`"


def test_documented_default_lag_is_the_one_that_a_new_set_gets() -> None:
    new_set = handover_switch.with_value(inventory.load("default"), is_on=True)
    (row,) = (key for key in inventory_keys() if key.name == "redis.min_replicas_max_lag")
    assert row.default == f"`{new_set.redis.min_replicas_max_lag}`"


def test_keys_are_grouped_by_table() -> None:
    _, top, *tables = keys_as_markdown().split("## ")
    assert "`extends`" in top
    for heading, _, _, _, *rows in (table.strip().splitlines() for table in tables):
        assert {row.partition(".")[0] for row in rows} == {f"| `{heading.strip('`[]')}"}
    assert "Has no effect" not in "".join(tables)


def test_example_of_the_page_is_an_inventory(tmp_path) -> None:
    file = tmp_path / "example.toml"
    file.write_text(PAGE.read_text().partition("```toml")[2].partition("```")[0])
    assert inventory.load(str(file)).redis.maxmemory == "1gb"


def test_bar_in_a_text_does_not_split_its_row() -> None:
    assert r"`client\|list`" in keys_as_markdown()


ALLOWED = {
    "title": ({"title": "a size", "type": "string"}, "a size"),
    "words": ({"enum": ["a", "b"], "type": "string"}, "`a`, `b`"),
    "range": ({"type": "integer", "minimum": 0, "maximum": 9}, "0–9"),
    "from": ({"type": "integer", "minimum": 0}, "0 or more"),
    "to": ({"type": "number", "maximum": 9}, "9 or less"),
    "number": ({"type": "number"}, "a number"),
    "truth": ({"type": "boolean"}, "`true`, `false`"),
    "text": ({"type": "string"}, "text"),
    "list": ({"type": "array", "items": {"type": "integer", "minimum": 1}}, "a list: 1 or more"),
}


@pytest.mark.parametrize(("definition", "words"), ALLOWED.values(), ids=ALLOWED)
def test_allowed_values_are_described(definition: dict[str, object], words: str) -> None:
    assert allowed_values(definition) == words
