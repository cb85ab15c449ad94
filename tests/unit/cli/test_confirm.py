"""Confirmation of changes: with an option, or on the terminal."""

import io
import time

import pytest
from rich.console import Console

from redis_ha.cli import output


class Terminal(io.StringIO):
    def isatty(self) -> bool:
        return True


def test_yes_option_confirms_without_question(capsys: pytest.CaptureFixture[str]) -> None:
    assert output.confirm(yes=True)("all is lost")
    assert capsys.readouterr().err == ""


def test_no_confirmation_without_terminal(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO("y\n"))
    assert not output.confirm(yes=False)("all is lost")


@pytest.mark.parametrize(
    ("answer", "confirmed"),
    [("y", True), ("Yes", True), ("n", False), ("", False), ("yellow", False)],
)
def test_answer_is_read_from_terminal(
    answer: str,
    confirmed: bool,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    monkeypatch.setattr("sys.stdin", Terminal(f"{answer}\n"))
    assert output.confirm(yes=False)("all is lost") is confirmed
    assert capsys.readouterr().err == "all is lost. Continue? [y/N] "


@pytest.mark.parametrize("display", [output.Steps, lambda: output.spinner("checking the nodes")])
def test_progress_stops_while_a_question_is_open(display, monkeypatch: pytest.MonkeyPatch) -> None:
    screen, screens = Terminal(), []

    class SlowOperator(Terminal):
        def readline(self, size: int = -1) -> str:
            time.sleep(0.5)
            screens.append(screen.getvalue())
            return "y\n"

    monkeypatch.setattr("sys.stdin", SlowOperator())
    monkeypatch.setattr("sys.stderr", screen)
    monkeypatch.setattr(output, "ERR", Console(file=screen, _environ={"TERM": "xterm"}))
    with display():
        assert output.confirm(yes=False)("all is lost")
    assert screens[0].endswith("all is lost. Continue? [y/N] ")
    assert "checking the nodes" in screen.getvalue().removeprefix(screens[0])
