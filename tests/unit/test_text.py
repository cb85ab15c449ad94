"""Text for messages."""

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.text import LONGEST, did_you_mean, endpoint, printable, shorten, unknown_name


def test_similar_name_is_suggested() -> None:
    assert did_you_mean("kil", ["hang", "kill"]) == " (did you mean `kill`?)"
    assert did_you_mean("KILL", ["hang", "kill"]) == " (did you mean `kill`?)"
    assert did_you_mean("xyz", ["hang", "kill"]) == ""


def test_error_for_an_unknown_name_has_all_names() -> None:
    message = unknown_name("fault", "hnag", iter(["kill", "hang"]))
    assert message == "unknown fault `hnag` (did you mean `hang`?); choose from kill, hang"


def test_ipv6_address_with_a_port_has_brackets() -> None:
    assert endpoint("10.0.0.1", 6379) == "10.0.0.1:6379"
    assert endpoint("redis1.example", 6379) == "redis1.example:6379"
    assert endpoint("fd00::1", 6379) == "[fd00::1]:6379"


SHOWN = {
    "plain": ("redis1 is up", "redis1 is up"),
    "other letters": ("Prüfung 東京", "Prüfung 東京"),
    "a line break": ("a\nb\r\nc", "a\\nb\\r\\nc"),
    "a colour": ("\x1b[31mred", "\\x1b[31mred"),
    "a title of the window": ("\x1b]0;x\x07", "\\x1b]0;x\\x07"),
    "one byte that steers": ("\x9b31m", "\\x9b31m"),
    "direction of writing": ("abc\u202etxt.exe\u2066", "abc\\u202etxt.exe\\u2066"),
    "nothing to see": ("re\u200bdis\ufeff", "re\\u200bdis\\ufeff"),
    "a line break of Unicode": ("a\u2028b\x85c", "a\\u2028b\\x85c"),
    "no text": ("\udcff\x00", "\\udcff\\x00"),
}


@pytest.mark.parametrize(("text", "escaped"), SHOWN.values(), ids=SHOWN)
def test_control_characters_are_escaped(text: str, escaped: str) -> None:
    assert printable(text) == escaped
    assert str(RedisHaError(text)) == escaped


def test_allowed_characters_are_not_escaped() -> None:
    assert printable("a\tb\x07", allowed="\t") == "a\tb\\x07"


def test_long_value_is_truncated() -> None:
    assert shorten("a  b\n c") == "a b c"
    assert shorten("x" * LONGEST) == "x" * LONGEST
    assert shorten("x" * (LONGEST + 1)) == "x" * LONGEST + "…"
    assert shorten(f"x{' ' * 1000}y") == "x…"
