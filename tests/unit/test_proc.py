import os
import shlex
import subprocess
import sys
import time
from pathlib import Path

import pytest

from redis_ha import proc
from redis_ha.errors import CommandFailed, ProviderError
from redis_ha.wait import wait_until


def test_output_and_errors_are_separate() -> None:
    result = proc.run("sh", "-c", "echo out; echo err >&2")
    assert (result.status, result.stdout, result.stderr) == (0, "out\n", "err\n")
    assert result.ok


def test_arguments_are_not_changed() -> None:
    words = ("a b", "$HOME", "it's", '"', "*", "")
    assert proc.run("printf", "%s\n", *words).stdout.splitlines() == list(words)


def test_command_reads_only_its_input_text() -> None:
    assert proc.run("cat").stdout == ""
    text = "ä line\n" * 50_000
    assert proc.run("cat", input_text=text).stdout == text
    assert proc.run("true", input_text=text).ok


def test_command_has_the_requested_folder_and_environment(tmp_path: Path) -> None:
    result = proc.run(
        "sh", "-c", "pwd; echo $WORD", cwd=tmp_path, env={**os.environ, "WORD": "given"}
    )
    assert result.stdout == f"{tmp_path}\ngiven\n"


def test_error_has_the_node_and_standard_error() -> None:
    with pytest.raises(CommandFailed, match=r"redis1: .* exited with status 7: broken$") as caught:
        proc.run("sh", "-c", "echo fine; echo broken >&2; exit 7", where="redis1")
    assert caught.value.status == 7


def test_error_has_standard_output_if_standard_error_is_empty() -> None:
    with pytest.raises(CommandFailed, match=r"status 1: reason$"):
        proc.run("sh", "-c", "echo reason; exit 1")


def test_unchecked_command_returns_its_exit_status() -> None:
    result = proc.run("false", check=False)
    assert (result.ok, result.status) == (False, 1)


def test_missing_program_is_named() -> None:
    with pytest.raises(ProviderError, match="here: cannot run `no-such-program`: No such file"):
        proc.run("no-such-program")


@pytest.mark.parametrize("script", ["exec sleep 60", "sleep 60; true"], ids=["itself", "its child"])
def test_command_that_times_out_is_killed(script: str) -> None:
    start = time.monotonic()
    with pytest.raises(CommandFailed, match=r"status 124: still running after 0\.1 s"):
        proc.run("sh", "-c", script, timeout_s=0.1)
    assert time.monotonic() - start < 60


def test_lines_are_passed_on_while_the_command_runs(tmp_path: Path) -> None:
    lines: list[str] = []
    goes_on = tmp_path / "goes-on"

    def on_line(line: str) -> None:
        lines.append(line)
        goes_on.touch()

    wait = f"echo first; until [ -e '{goes_on}' ]; do sleep 0.01; done; printf second"
    result = proc.run("sh", "-c", wait, timeout_s=10, on_line=on_line)
    assert lines == ["first", "second"]
    assert result.stdout == "first\nsecond"


def test_command_is_killed_if_the_callback_fails(tmp_path: Path) -> None:
    pid = tmp_path / "pid"

    def interrupt(line: str) -> None:
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        proc.run("sh", "-c", f"echo $$ >'{pid}'; echo line; exec sleep 20", on_line=interrupt)
    assert not Path(f"/proc/{pid.read_text().strip()}").exists()


def test_invalid_bytes_in_output_are_replaced() -> None:
    assert proc.run("printf", r"a\377b").stdout == "a\N{REPLACEMENT CHARACTER}b"


def test_background_command_ends_with_its_block(tmp_path: Path) -> None:
    file = tmp_path / "pid"
    file.touch()
    with proc.background("sh", "-c", f"echo $$ >{file}; sleep 60 & wait") as running:
        pid = wait_until(file.read_text, what="it has begun", timeout_s=10)
        assert not running.has_ended()
    assert not Path(f"/proc/{pid.strip()}").exists()


def test_failed_background_command_has_a_reason() -> None:
    with proc.background("sh", "-c", "echo first >&2; echo the reason >&2; exit 3") as running:
        wait_until(running.has_ended, what="it has ended", timeout_s=10)
        assert running.last_error_line() == "the reason"


def test_missing_background_program_is_an_error() -> None:
    with (
        pytest.raises(ProviderError, match="here: cannot run `no-such-program`"),
        proc.background("no-such-program"),
    ):
        pass


INPUT = "import sys; from redis_ha import proc; print(proc.is_input_of_shell())"
SCRIPTS = {
    "a loop": ('while read -r _; do "$@"; done', "True\nTrue\n"),
    "a program in a loop": ('while read -r _; do timeout 9 "$@"; done', "True\nTrue\n"),
    "a pipe": ('echo yes | "$@"', "False\n"),
    "a program in a pipe": ('echo yes | timeout 9 "$@"', "False\n"),
    "a file": ('"$@" <"$0"', "False\n"),
}


@pytest.mark.parametrize(("script", "output"), SCRIPTS.values(), ids=SCRIPTS)
def test_input_of_a_shell_is_recognised(script: str, output: str) -> None:
    command = ("bash", "-c", f"{script}; true", __file__, sys.executable, "-c", INPUT)
    assert proc.run(*command, input_text="one\ntwo\n").stdout == output


def in_terminal(program: str, typed: str) -> str:
    """Run Python code in a terminal of its own; return what that shows."""
    ours, theirs = os.openpty()
    code = f"import os; os.login_tty(0); {program}"
    with os.fdopen(ours, "r+b", buffering=0) as terminal, os.fdopen(theirs, "rb") as device:
        terminal.write(typed.encode())
        subprocess.run([sys.executable, "-c", code], stdin=device, timeout=60, check=False)
        os.write(theirs, b"END")
        shown = b""
        while not shown.endswith(b"END"):
            shown += terminal.read(4096)
    return shown.decode()


ASKS = "printf Passphrase: >&2; read -r word </dev/tty; echo unlocked-by-$word"
READERS = {
    "--key-command": f"from redis_ha.encryption import Key; print(Key(command={ASKS!r}).read())",
    "a password": "from redis_ha.providers.passwords import SOURCES; "
    f"print(SOURCES['command']({shlex.join(['sh', '-c', ASKS])!r}))",
}


@pytest.mark.parametrize("program", READERS.values(), ids=READERS)
def test_command_for_a_secret_can_ask_for_a_passphrase(program: str) -> None:
    assert "Passphrase:unlocked-by-sesame" in in_terminal(program, "sesame\n")


def test_prompt_without_an_answer_times_out() -> None:
    program = "from redis_ha import proc; proc.run('cat', may_prompt=True, timeout_s=0.1)"
    assert "still running after 0.1 s" in in_terminal(program, "")
