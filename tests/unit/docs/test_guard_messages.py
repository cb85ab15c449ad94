"""The manual explains every message that the guard can write to its log."""

import ast
import re
from collections.abc import Iterator

from redis_ha.templates import PROJECT
from tests.unit.docs.pages import page

GUARD = PROJECT / "redis_ha" / "guard"
SPEAKERS = {"log", "Declined", "NotYet"}
"""The first argument of these calls is a message, or the reason in one."""
TABLES = ("message of the guard", "reason for a step", "reason to decline")
RULES = "rules.py"
"""Every text in this module is a step or the reason for one."""


def text_of(node: ast.AST) -> str:
    """Return a string with `…` for its variable parts; nothing for other code."""
    match node:
        case ast.Constant(str(text)):
            return text
        case ast.JoinedStr(parts):
            return "".join(text_of(part) or "…" for part in parts)
    return ""


def spoken(source: str) -> Iterator[str]:
    """Yield the texts that a module logs, or declines a hand-over with."""
    for node in ast.walk(ast.parse(source)):
        match node:
            case ast.Call(ast.Name(name) | ast.Attribute(attr=name), [text, *_]) if (
                name in SPEAKERS
            ):
                yield text_of(text)


def all_texts(node: ast.AST) -> Iterator[str]:
    """Yield the strings in code, without docstrings."""
    if text := text_of(node):
        yield text
    elif not (isinstance(node, ast.Expr) and text_of(node.value)):
        for child in ast.iter_child_nodes(node):
            yield from all_texts(child)


def messages() -> set[str]:
    """Return the texts of the guard as they can stand between backticks."""
    texts = {text for path in GUARD.glob("*.py") for text in spoken(path.read_text("utf-8"))}
    texts.update(all_texts(ast.parse((GUARD / RULES).read_text("utf-8"))))
    return {re.sub("…+", "…", text).replace("`", "") for text in texts if text}


def explained() -> set[str]:
    rows = (row for title in TABLES for row in page("docs/reference/guard-log.md").rows(title))
    return {text for row in rows for text in re.findall("`([^`]+)`", row[0])}


def test_the_manual_has_exactly_the_messages_of_the_guard() -> None:
    assert len(messages()) > 40
    assert explained() == messages()


def test_a_new_message_is_found() -> None:
    source = 'self._system.log(f"sings to {master}", "sings")\nraise NotYet("it is too early")'
    assert set(spoken(source)) - explained() == {"it is too early", "sings to …"}
