"""What all tasks have in common: they select an environment, and ignore no option."""

import shutil
from pathlib import Path

import pytest

from redis_ha import providers
from redis_ha.errors import CheckFailed
from redis_ha.templates import PROJECT
from tests.options.checklist import covers
from tests.options.command_line import tasks_with

CONFLICTS = {
    "drill --requests 5": "--requests",
    "failover --requests 5": "--requests",
    "render redis1 --to manual": "--to",
    "restore saved.rdb --key key --key-command true": "--key-command",
    "secrets.import team.age --key key --key-command true": "--key-command",
    "typo3.settings --off --watch": "--watch",
    "typo3.settings --socket /run/cache.sock --host cache.example": "--socket",
    "up --key key": "--key",
    "up --key-command true": "--key-command",
}
"""Lines that would do something other than was typed, and the option that the error names."""


@covers(f"{' '.join(tasks_with('--inventory'))} --inventory --provider", only_options=True)
def test_task_opens_the_named_environment(inv, task, monkeypatch):
    def stop(provider, topology, *_):
        raise CheckFailed(f"opened {topology.name} on {provider}")

    monkeypatch.setattr(providers, "make_provider", stop)
    command = "-- true" if task == "run" else ""
    result = inv(f"{task} --inventory two-nodes --provider vagrant {command}", status=1)
    assert "opened two-nodes on vagrant" in result.error


@pytest.mark.parametrize("task", tasks_with("--confirm"))
def test_name_of_another_environment_confirms_nothing(inv, fake, task):
    assert "--confirm" in inv(f"{task} --confirm production", status=2).error
    assert fake.events == []


@pytest.mark.parametrize("line", CONFLICTS)
def test_conflict_is_refused_before_any_task_runs(inv, fake, line):
    assert CONFLICTS[line] in inv(f"restart {line}", status=2).error
    assert fake.events == []


@pytest.mark.parametrize(
    ("line", "option"),
    [
        ("drill switchover --compare switchover", "--compare"),
        ("drill --clients ioredis --requests 5", "--requests"),
        ("failover --clients ioredis --requests 5", "--requests"),
    ],
)
def test_task_refuses_an_option_that_it_would_not_use(inv, fake, line, option):
    assert option in inv(line, status=2).error
    assert fake.events == []


@pytest.mark.parametrize(
    "line", ["typo3.extension --to", "drill --list-faults --json", "report kill.json --output"]
)
def test_tilde_after_an_equals_sign_is_the_home_directory(inv, line, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    shutil.copy(PROJECT / "docs/evidence/01-kill-master.json", "kill.json")
    inv(f"{line}=~/result")
    assert Path("result").exists()
