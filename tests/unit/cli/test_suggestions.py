"""Suggested commands select the environment that they are suggested for."""

import pytest

from redis_ha.cli import namespace, program, suggestions

SELECTION = {"--inventory": "my shop.toml", "--provider": "local"}
ADDED = "--inventory 'my shop.toml' --provider local"


@pytest.fixture(autouse=True)
def _tasks():
    suggestions.register(program.environment_tasks(program.by_name(namespace())))


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("./inv down --purge", f"./inv down --purge {ADDED}"),
        ("`./inv up`, or `./inv logs.redis`", f"`./inv up {ADDED}`, or `./inv logs.redis {ADDED}`"),
        ("`./inv connect -- PING`", f"`./inv connect {ADDED} -- PING`"),
        ("`./inv up --provider docker`", "`./inv up --provider docker --inventory 'my shop.toml'`"),
    ],
)
def test_command_gets_the_options_that_it_lacks(text, expected):
    with suggestions.selecting(SELECTION):
        assert suggestions.completed(text) == expected
        assert suggestions.completed(expected) == expected
    assert suggestions.completed(text) == text


@pytest.mark.parametrize(
    "text",
    [
        "`./inv help up` shows all",
        "`./inv` shows all",
        "`./inv schema --keys`",
        "`./inv backup --sentinels 192.0.2.1`",
        "redis1: ./inv up was interrupted",
    ],
)
def test_other_text_stays(text):
    with suggestions.selecting(SELECTION):
        assert suggestions.completed(text) == text
