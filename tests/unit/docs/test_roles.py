"""docs/development/roles.md lists all fields and all optional functions of a role."""

import re
from dataclasses import fields
from importlib import import_module
from pathlib import Path
from typing import Any

import pytest

from redis_ha.roles.connection import Connection
from redis_ha.roles.file import File
from redis_ha.roles.process import Process
from redis_ha.roles.role import Role
from tests.released import capabilities
from tests.unit.docs.pages import Page, page

ROLES = page("docs/development/roles.md")


@pytest.mark.parametrize("kind", [Role, File, Process, Connection])
def test_the_page_has_every_field(kind: Any) -> None:
    assert ROLES.names(f"field of `{kind.__name__}`") == [field.name for field in fields(kind)]


def offered(written: Page) -> set[tuple[str, str]]:
    """Return folder and name of each documented optional function."""
    rows = written.rows("in the folder")
    return {(row[0].strip("`"), name) for row in rows for name in re.findall(r"`(\w+)`", row[1])}


def test_the_page_has_every_optional_function() -> None:
    hooks = (hook.split(": ") for hook in capabilities())
    # Only the built-in services take part in drills, print settings, and add findings.
    built_in = ("drill", "site", "ddev", "settings", "findings")
    asked = {(layer, name) for layer, name in hooks if layer not in built_in}
    assert len(asked) > 5
    assert offered(ROLES) == asked


def test_the_page_has_present_import_paths() -> None:
    rows = ROLES.rows("module")
    assert rows
    for module, names in rows:
        source = Path(str(import_module(module.strip("`")).__file__)).read_text("utf-8")
        for name in re.findall(r"`(\w+)`", names):
            assert re.search(rf"^(class |def )?{name}\b", source, re.MULTILINE), name


def test_undocumented_part_of_a_role_is_reported() -> None:
    written = Page("a.md", "# A\n\n| in the folder | name |\n|---|---|\n| `cli` | `TASKS`, `X` |\n")
    assert offered(written) == {("cli", "TASKS"), ("cli", "X")}
    assert written.names("in the folder") == ["cli"]
