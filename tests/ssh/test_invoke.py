"""Invoke's options and plain tasks on a machine whose sudo asks for a password."""

import io
import re

import pytest

from redis_ha.providers import passwords
from tests.unit.cli.lines import example_task, extend_tasks, status_of
from tests.unit.nodes.doubles import SUDO

INVENTORY = """
# The stand-in for sudo is not root, and could not read an /etc/redis of this machine.
instance = "example"
[sentinel]
quorum = 1
[redis]
min_replicas_to_write = 0
[[nodes]]
name = "redis1"
address = "192.0.2.11"
login = "server"
roles = ["redis"]
sentinels = [26379]
"""
PROMPT = "--prompt-for-sudo-password"


@pytest.fixture(autouse=True)
def _selected(machine, monkeypatch):
    machine.sudo(f'[ -z "$IS_ROOT" ] || exec "$@"\nexport IS_ROOT=yes{SUDO}')
    machine.start()
    machine.write("one.toml", INVENTORY)
    monkeypatch.chdir(machine.home)
    monkeypatch.setenv("INVOKE_INVENTORY", "one.toml")
    monkeypatch.setenv("INVOKE_PROVIDER", "hosts")
    monkeypatch.setattr("sys.stdin", io.StringIO())
    monkeypatch.setattr("getpass.getpass", lambda _: "geheim ß")
    monkeypatch.setattr(passwords, "entered", {})
    passwords.passwords.cache_clear()
    yield
    passwords.passwords.cache_clear()


def test_prompt_supplies_the_password_and_echo_omits_it(capsys):
    assert status_of("run -- sudo printenv IS_ROOT") == 2
    assert "sudo_password" in capsys.readouterr().err
    assert status_of(f"{PROMPT} --echo run -- sudo printenv IS_ROOT") == 0
    out, err = capsys.readouterr()
    assert out.split() == ["redis1", "│", "yes"]
    assert re.search(r"(?m)^redis1\$ sudo .*printenv IS_ROOT$", err)
    assert "geheim" not in err


def test_example_of_the_manual_runs_through_fabric(machine, capsys):
    extend_tasks(machine.home, example_task())
    assert status_of(f"-r . {PROMPT} disk") == 0
    assert re.fullmatch(r"redis1 \d\S*\n", capsys.readouterr().out)
