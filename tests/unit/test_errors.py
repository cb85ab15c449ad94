from dataclasses import replace

import pytest

from redis_ha.errors import (
    CheckFailed,
    CommandFailed,
    Diagnosis,
    InventoryError,
    ProviderError,
    RedisHaError,
    SeveralFailed,
    TimedOut,
    Unreachable,
    WrongPassword,
)


@pytest.mark.parametrize(
    ("error", "status"),
    [
        (RedisHaError, 2),
        (InventoryError, 2),
        (ProviderError, 2),
        (Unreachable, 2),
        (WrongPassword, 2),
        (CheckFailed, 1),
        (TimedOut, 1),
    ],
)
def test_errors_have_the_documented_exit_status(error: type[RedisHaError], status: int) -> None:
    assert error("text").exit_status == status


def test_error_of_a_command_has_node_status_and_last_lines() -> None:
    error = CommandFailed("redis1", ("tar", "-xf", "a.tar"), 3, "one\ntwo\n three \nfour\n\n")
    assert str(error) == "redis1: `tar -xf a.tar` exited with status 3: two | three | four"
    assert error.exit_status == 2


def test_error_of_a_command_without_output() -> None:
    assert str(CommandFailed("here", ("false",), 1, " \n")).endswith("with status 1: no output")


@pytest.mark.parametrize(
    ("diagnosis", "sentence"),
    [
        (Diagnosis("no master"), "no master"),
        (Diagnosis("no SSH", node="redis1", fix="start it"), "redis1: no SSH; start it"),
        (Diagnosis("is down", "Sentinel redis1:26379", "redis1"), "Sentinel redis1:26379 is down"),
    ],
)
def test_sentence_is_made_of_the_fields(diagnosis: Diagnosis, sentence: str) -> None:
    assert str(diagnosis) == str(RedisHaError(diagnosis)) == sentence


def test_every_error_has_the_fields() -> None:
    assert RedisHaError("a; b").diagnosis == Diagnosis("a; b")
    error = Unreachable("is down", server="redis1", fix="start it")
    assert error.diagnosis == Diagnosis("is down", "redis1", fix="start it")


def test_revised_error_keeps_nothing_of_its_old_text() -> None:
    error = SeveralFailed({"redis1": Unreachable("secret"), "redis2": Unreachable("secret")})
    error.revise(lambda diagnosis: replace(diagnosis, problem="***"))
    assert str(error) == "redis1: ***; redis2: ***"
    assert "secret" not in repr(error)


SEVERAL: dict[str, tuple[dict[str, RedisHaError], str]] = {
    "each has its own reason": (
        {"redis1": CommandFailed("redis1", ("tar",), 2, "full"), "redis3": Unreachable("no SSH")},
        "redis1: `tar` exited with status 2: full; redis3: no SSH",
    ),
    "a server is named once": (
        {
            "redis1": Unreachable("is late", server="redis1 (10.0.0.1:6379)"),
            "redis1:26379": Unreachable("is late", server="Sentinel redis1:26379"),
        },
        "redis1 (10.0.0.1:6379) is late; Sentinel redis1:26379 is late",
    ),
    "the work for a node fails on another machine": (
        {"redis1": TimedOut("late", node="here"), "redis2": TimedOut("late", node="redis2")},
        "redis1: here: late; redis2: late",
    ),
    "the same fix comes once": (
        {name: WrongPassword(Diagnosis("refuses", name, fix="set it")) for name in ("a", "b")},
        "a refuses; b refuses; set it",
    ),
    "different fixes stay": (
        {"redis1": CheckFailed("late", fix="wait"), "redis2": CheckFailed("late", fix="go")},
        "redis1: late; wait; redis2: late; go",
    ),
    "a fix of one is not a fix of all": (
        {"redis1": CheckFailed("late", fix="wait"), "redis2": CheckFailed("late; wait")},
        "redis1: late; wait; redis2: late; wait",
    ),
}


@pytest.mark.parametrize(("failed", "text"), SEVERAL.values(), ids=SEVERAL)
def test_errors_of_several_nodes_are_one_line(failed: dict[str, RedisHaError], text: str) -> None:
    assert str(SeveralFailed(failed)) == text


@pytest.mark.parametrize(
    ("failed", "status"),
    [
        ((CheckFailed("a"), TimedOut("b")), 1),
        ((TimedOut("a"), Unreachable("b")), 2),
        ((Unreachable("a"), TimedOut("b")), 2),
    ],
)
def test_highest_exit_status_of_several_errors_counts(
    failed: tuple[RedisHaError, ...], status: int
) -> None:
    errors = {f"redis{number}": error for number, error in enumerate(failed)}
    assert SeveralFailed(errors).exit_status == status


def test_several_errors_keep_the_details_of_each_node() -> None:
    error = SeveralFailed({name: RedisHaError("no", details=[f"{name}.aof"]) for name in "ab"})
    assert str(error).splitlines()[1:] == ["  a: a.aof", "  b: b.aof"]
