"""The progress of provisioning."""

import io

import pytest
from rich.console import Console

from redis_ha.cli import output
from redis_ha.errors import RedisHaError
from redis_ha.provision.scripts import StepResult
from redis_ha.secrets import Secrets
from redis_ha.wait import wait_until

STEPS = [
    StepResult("redis1", "packages", "ok", 0.1),
    StepResult("redis2", "packages", "changed", 2.0),
    StepResult("redis1", "redis.conf", "failed", 0.1),
    StepResult("redis1", "redis", "due", 0.1),
    StepResult("redis1", "redis", "changed", 0.2),
]


def test_passwords_are_masked_in_the_details_of_an_error() -> None:
    with pytest.raises(RedisHaError) as caught, output.masked(Secrets({"redis": "hunter2"})):
        raise RedisHaError("services are down", details=["web1: hunter2 is rejected"])
    assert "is rejected" in str(caught.value)
    assert "hunter2" not in str(caught.value)


def test_steps_are_shown_as_table() -> None:
    console = Console(file=io.StringIO(), width=80, no_color=True)
    with console.capture() as shown:
        console.print(output.matrix(STEPS))
    assert [line.split() for line in shown.get().splitlines()] == [
        ["step", "redis1", "redis2"],
        ["packages", "ok", "changed"],
        ["redis.conf", "failed"],
        ["redis", "changed"],
    ]


@pytest.mark.parametrize("verbose", [False, True])
def test_steps_are_lines_without_terminal(
    verbose: bool, capsys: pytest.CaptureFixture[str]
) -> None:
    with output.Steps(listed=True, verbose=verbose) as steps:
        for step in STEPS[:2]:
            steps.add(step)
    assert capsys.readouterr().err.splitlines() == [
        "reading the nodes …",
        *["  redis1: packages ok (0.1 s)"] * verbose,
        "  redis2: packages changed (2.0 s)",
    ]
    assert steps.summary == "2 steps, 1 changed"


def test_only_killed_processes_are_named_if_steps_are_not_listed(
    capsys: pytest.CaptureFixture[str],
) -> None:
    with output.Steps() as steps:
        for result in ("ok", "changed", "killed"):
            steps.add(StepResult("redis1", "redis", result, 0.1))
    assert capsys.readouterr().err.splitlines() == [
        "checking the nodes …",
        "  redis1: redis did not stop within 30 s: killed",
    ]
    assert [step["result"] for step in steps.as_json()] == ["ok", "changed", "killed"]


@pytest.mark.parametrize(
    ("result", "line"),
    [
        ("changed", "redis1: redis changed (1.5 s)"),
        ("killed", "redis1: redis did not stop within 30 s: killed"),
    ],
)
def test_step_is_shown_in_one_line(
    result: str, line: str, capsys: pytest.CaptureFixture[str]
) -> None:
    output.Steps(listed=True).add(StepResult("redis1", "redis", result, 1.5))
    assert capsys.readouterr().err.strip() == line


def test_spinner_drops_the_last_step_when_other_work_begins(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    screen = io.StringIO()
    console = Console(file=screen, force_terminal=True, _environ={"TERM": "xterm"})
    monkeypatch.setattr(output, "ERR", console)
    with output.Steps() as steps:
        steps.add(STEPS[0])
        wait_until(lambda: "redis1" in screen.getvalue(), what="the step is shown", timeout_s=30)
        output.progress("packing the console")
    assert "working" in screen.getvalue().rpartition("redis1")[2]
