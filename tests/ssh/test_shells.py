"""Commands under the login shells and the sudo of other people."""

import subprocess
from pathlib import Path

import pytest

from redis_ha.cli.commands import _run_on_node
from redis_ha.errors import CheckFailed, Unreachable
from redis_ha.nodes import audit
from tests.unit.nodes.doubles import AWKWARD, SUDO

WORDS = (*AWKWARD, "!!", "a!b", "\\\\", "\\n", "\\c", "%s", "~", "{a,b}", "end\n")
PROFILES = {
    ".bashrc": "echo Welcome; printf 'no line end'; echo Note >&2; umask 077",
    ".cshrc": "echo Welcome; printf 'no line end'; umask 077",
}
SETTINGS = {"sudo_password": "env:SECRET"}


@pytest.fixture(params=["bash", "tcsh"])
def node(request, machine, programs, monkeypatch):
    """A node with a talkative login shell, umask 077, and a password for sudo."""
    monkeypatch.setenv("SECRET", "geheim ß")
    for name, text in PROFILES.items():
        machine.write(name, text)
    machine.sudo(SUDO)
    machine.start(shell={"bash": "/bin/bash", "tcsh": programs / "tcsh"}[request.param])
    node = machine.node(**SETTINGS)
    assert b"Welcome" in subprocess.check_output(node.piped("true"))
    return node


def test_commands_get_their_words_and_return_only_their_output(node):
    for sudo in (False, True):
        result = node.run("printf", "%s\\0", *WORDS, sudo=sudo)
        assert (result.stdout.split("\0")[:-1], result.stderr) == ([*WORDS], "")
        fed = node.feed("one\nä", "sh", "-c", "cat\necho no! >&2", sudo=sudo)
        assert (fed.stdout, fed.stderr) == ("one\nä", "no!\n")
    lines = []
    node.run("echo", "a line", on_line=lines.append)
    assert lines == ["a line"]


def test_files_and_the_lock(node, machine, monkeypatch):
    monkeypatch.setattr(audit, "LOCK", str(machine.home / "lock"))
    monkeypatch.setattr(audit, "LOG", str(machine.home / "log"))
    with audit.locked([node]), node.upload({"a": b"one"}) as folder:
        assert node.read(f"{folder}/a") == {f"{folder}/a": "one"}
    assert not Path(folder).exists()
    assert [entry.result for entry in audit.read([node])[0]] == ["ok"]


def test_root_makes_folders_that_servers_can_read(node):
    masks = [node.run("sh", "-c", "umask", sudo=sudo).stdout for sudo in (False, True)]
    assert masks == ["0077\n", "0022\n"]


def test_list_of_processes_is_no_prompt_of_sudo(node, machine):
    machine.sudo(SUDO.replace('exec "$@"', '"$@"; exit'))
    output = node.run("sh", "-c", "echo first; ps -ww -eo args", sudo=True).stdout
    assert output.startswith("first\n")
    assert "sudo -S -p" in output


@pytest.mark.parametrize("has_input", [False, True])
def test_run_gives_sudo_its_password(machine, monkeypatch, has_input):
    monkeypatch.setenv("SECRET", "geheim ß")
    machine.sudo(f'[ -z "$IS_ROOT" ] || exec "$@"\nexport IS_ROOT=yes{SUDO}')
    machine.start()
    machine.write("input", "text")
    with (machine.home / "input").open() as file:
        monkeypatch.setattr("sys.stdin", file)
        words = ("sudo", "sh", "-c", "echo $IS_ROOT; cat")
        result = _run_on_node(words, has_input, machine.node(**SETTINGS))
    assert result.stdout == ("yes\ntext\n" if has_input else "yes\n")


@pytest.mark.parametrize(
    ("script", "message"),
    [
        (
            "echo 'sudo: sorry, you must have a tty to run sudo' >&2; exit 1",
            "sudo needs a terminal (`requiretty`): add `Defaults:ops !requiretty` with `visudo`",
        ),
        ("exit 127", "sudo is not installed: install it, or log in as root"),
    ],
)
def test_unusable_sudo_has_its_reason(machine, script, message):
    machine.sudo(script)
    machine.start()
    with pytest.raises(CheckFailed) as caught:
        machine.provider().require_logins()
    assert str(caught.value) == f"redis1: {message}"


def test_account_without_commands_has_its_reason(machine):
    machine.start("ForceCommand echo Please log in as admin")
    with pytest.raises(Unreachable, match=r"^redis1: ops cannot run commands: Please log in as"):
        machine.node().read("/etc/hostname")
