"""The kinds of findings, and their table in the manual."""

import os
import re

from pydantic import TypeAdapter

from redis_ha.errors import Diagnosis
from redis_ha.kinds import Effect, Kind, Needs
from redis_ha.templates import PROJECT

PAGE = PROJECT / "docs/reference/findings.md"
HEADER = "| kind | meaning | `monitor` |\n|---|---|---|\n"
LIMITS = {Needs.NOTHING: "yes", Needs.SSH: "needs SSH", Needs.SECRETS: "only without users"}


def test_the_code_uses_every_kind() -> None:
    texts = (path.read_text("utf-8") for path in (PROJECT / "redis_ha").rglob("*.py"))
    used = {name for text in texts for name in re.findall(r"\bKind\.(\w+)", text)}
    assert {kind.name for kind in Kind} <= used


def test_unknown_kind_in_a_record_is_a_problem() -> None:
    finding = TypeAdapter(Diagnosis).validate_json('{"problem": "x", "kind": "of_later_release"}')
    assert finding.kind.effect is Effect.SERVICE


def section(effect: Effect) -> str:
    rows = "".join(
        f"| `{kind}` | {kind.meaning} | {LIMITS[kind.needs]} |\n"
        for kind in Kind
        if kind.effect is effect and kind is not Kind.OTHER
    )
    return f"\n### {effect.capitalize()}\n\n{HEADER}{rows}"


def test_generated_tables_are_up_to_date() -> None:
    """`GOLDEN=write` updates the page."""
    expected = PAGE.read_text().partition("\n### ")[0] + "".join(map(section, Effect))
    if os.environ.get("GOLDEN") == "write":
        PAGE.write_text(expected)
    assert PAGE.read_text() == expected
