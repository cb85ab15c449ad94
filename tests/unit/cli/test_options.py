"""Help texts, choices and numbers."""

import inspect

import pytest

from redis_ha.cli import namespace, options, program
from redis_ha.cli.options import SHARE, Flag, Number, Option, whole
from redis_ha.errors import RedisHaError
from redis_ha.faults import FAULTS

TASKS = program.shortest(namespace())
FLAGS = [(f"{name} {flag.name}", flag) for name, task in TASKS.items() for flag in task.flags]
NAMED = ("fault", "faults", "node", "to", "target", "provider", "inventory")
INVENTORY = "default"


@pytest.mark.parametrize(("name", "flag"), FLAGS, ids=[name for name, _ in FLAGS])
def test_every_option_has_a_text_and_a_default(name: str, flag: Flag) -> None:
    text, *accepted = flag.help_lines(INVENTORY)
    assert text, name
    assert "default" not in text
    if flag.takes_value:
        assert accepted.pop().removeprefix("default: ")
    assert len(accepted) == bool(flag.option.choices) + bool(flag.option.number)


@pytest.mark.parametrize(
    "flag",
    [
        pytest.param(flag, id=name)
        for name, flag in FLAGS
        if flag.parameter.name in NAMED and flag.value != "FOLDER"
    ],
)
def test_options_for_names_list_the_choices(flag: Flag) -> None:
    choices = flag.option.choices
    assert choices
    assert f"one of {', '.join(choices.names(INVENTORY))}" in "\n".join(flag.help_lines(INVENTORY))


def create_flag(default: object, option: Option) -> Flag:
    kind = inspect.Parameter.KEYWORD_ONLY
    return Flag(inspect.Parameter("some_word", kind, default=default), option)


@pytest.mark.parametrize(
    ("default", "option", "usage", "shown"),
    [
        (False, Option("do"), "--some-word", "no"),
        (3, Option("do", value="N"), "--some-word N", "3"),
        ("x", Option("do"), "--some-word SOME_WORD", "x"),
        ("", Option("do", default="the first"), "--some-word SOME_WORD", "the first"),
    ],
)
def test_usage_and_default_of_an_option(
    default: object, option: Option, usage: str, shown: str
) -> None:
    flag = create_flag(default, option)
    assert (flag.usage, flag.default) == (usage, shown)


def test_choices_come_from_the_inventory() -> None:
    assert list(options.REDIS_NODES.names("two-nodes")) == ["redis1", "redis2"]
    assert list(options.nodes_with("commander").names("default")) == ["redis1"]
    assert set(options.FAULTS.names("default")) == set(FAULTS)
    assert "redis2:26380" in options.TARGETS.names("two-nodes")


ROUNDS = whole(1, 1000)


@pytest.mark.parametrize(
    ("number", "text", "value"),
    [(ROUNDS, "1", 1), (ROUNDS, "1000", 1000), (SHARE, "1", 1), (SHARE, "0.2", 0.2)],
)
def test_number_within_bounds_is_accepted(number: Number, text: str, value: float) -> None:
    assert number.required("--option", text) == value


INVALID_NUMBERS = [
    "",
    "x",
    "0",
    "-1",
    "1001",
    "1e99",
    "nan",
    "inf",
    "-0",
    "²",
    "١",
    "1_0",
    " 1",
    "9" * 5000,
]


@pytest.mark.parametrize("number", [ROUNDS, SHARE], ids=["whole", "share"])
@pytest.mark.parametrize("text", INVALID_NUMBERS, ids=[text[:5] for text in INVALID_NUMBERS])
def test_other_text_is_refused_in_short_line(number: Number, text: str) -> None:
    with pytest.raises(RedisHaError) as caught:
        number.required("--option", text)
    message = str(caught.value)
    assert message.startswith(f"--option: takes {number.words}, not `")
    assert len(message) < 200


def test_whole_number_has_no_decimal_point() -> None:
    assert ROUNDS.read("1.0") is None
