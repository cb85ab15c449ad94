"""Each word of a command line takes effect, gets a warning, or is refused before any task runs."""

import pytest
from invoke.tasks import Task

from redis_ha import providers, state
from redis_ha.cli.task import CliTask
from redis_ha.inventory import INVENTORIES
from redis_ha.places import PROJECT
from tests.contract.inv import run
from tests.unit.cli.lines import TASKS, extend_tasks, status_of

PLAIN = '''
from invoke import call, task
from redis_ha.cli.effects import read_only
from redis_ha.cli.parser import remainder

@task(iterable=["tag"], incrementable=["verbose"], optional=["log"], help={"name": "whom"},
      aliases=["hi"], autoprint=True)
def greet(c, name, count=1, tag=None, verbose=0, log=None, color=True, host=""):
    """Greet someone."""
    return name, count, tag, verbose, log, color, host

@task(pre=[environment.up, call(drill.failover, rounds=2)], post=[status.status])
def smoke(c): ...

@task(pre=[logs.logs["redis"], provision.provision["redis"]])
def same_names(c): ...

@task
@read_only()
def touch(c):
    c.run("touch touched")

@task
def purge(c):
    environment.down(c, purge=True)

@task(pre=[call(drill.failover, "hang", "redis2")], autoprint=True)
def words(c):
    return remainder()

@task(pre=[environment.up, call(environment.down, True)])
def miscall(c): ...

for own in (greet, smoke, same_names, touch, purge, words, miscall):
    ns.add_task(own)
'''
CALL = Task.__call__


@pytest.fixture(autouse=True)
def ran(tmp_path, monkeypatch):
    """Record the tasks with their options. Only plain tasks run; `auto` would choose Docker."""
    calls = []

    def record(task, context, **values):
        calls.append((task.name, values))
        return None if isinstance(task, CliTask) else CALL(task, context, **values)

    monkeypatch.setattr(Task, "__call__", record)
    monkeypatch.setattr(providers, "best_available", lambda _: providers.Choice("docker", ""))
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("INVOKE_INVENTORY", raising=False)
    monkeypatch.delenv("INVOKE_PROVIDER", raising=False)
    monkeypatch.chdir(tmp_path)
    extend_tasks(tmp_path, PLAIN)
    (tmp_path / "dry.yaml").write_text("run: {dry: true}")
    (tmp_path / "two.yaml").write_text("inventory: two-nodes")
    return calls


@pytest.fixture
def refusal(ran, capsys):
    """Return a function that expects a line to be refused, and returns the message."""

    def message(line):
        assert (status_of(line), ran) == (2, [])
        (error,) = capsys.readouterr().err.splitlines()
        return error

    return message


REFUSED = {
    "status down --purge --dry": "`down`",
    "-R down --purge": "`down`",
    "down --purge -f dry.yaml": "`down`",
    "down --purge --confirm --dry": "--confirm",
    "down --dry=no": "--dry",
    "restore dump.rdb --dry": "--check",
    "render --to - --dry": "--to",
    "-r . greet --dry ann": "`greet`",
    "-r . smoke --dry": "`up`",
    "up --inventory two-nodes down --purge": "INVOKE_INVENTORY=two-nodes",
    "down --purge up --inventory two-nodes": "INVOKE_INVENTORY=two-nodes",
    "up --inventory two-nodes down --provider local": "INVOKE_INVENTORY=two-nodes",
    "status --inventory two-nodes memory --fill 1": "`memory`",
    "-r . status --inventory two-nodes smoke": "`up`",
    "status --provider local down": "INVOKE_PROVIDER=local",
    "up --provider local down --purge up": "INVOKE_PROVIDER=local",
    "status --sentinels 127.0.0.1 backup": "--sentinels",
    "status --sentinels 127.0.0.1 --provider local": "--provider",
    "backup --credentials file --sentinels 127.0.0.1": "--sentinels",
    "status down --purge --confirm production": "production",
    "provision.sentinel -- --check": "`--`",
    "connect env -- PING": "`--`",
    "-r . words provision -- --check": "`--`",
    "-r . miscall": "purge_data",
    "-- status": "`--`",
    "logs -h redis": "logs redis -h",
    "logs status": "logs status",
    "-f nosuch.yaml sentinel": "nosuch.yaml",
    "-f nosuch.py sentinel": "nosuch.py",
    "-f dry.yaml down --config two.yaml": "--config",
    "down --version": "--version",
    "--version down": "--version",
    "down --list": "--list",
    "down --complete": "--complete",
    "down --print-completion-script bash": "--print-completion-script",
    "down -r .": "-r",
    "down -c other": "-c",
    "-c other down": "other",
    "-r nosuch down": "nosuch",
    "up run -T -1 -- true": "--command-timeout",
    "up run -T soon -- true": "-T",
    "up run --hide all -- true": "hide",
    "-r . up greet": "name",
    "-r . up greet ann --nope": "--nope",
    "-r . up greet ann bob": "bob",
}


@pytest.mark.parametrize("line", REFUSED)
def test_line_is_refused(line, refusal):
    assert REFUSED[line] in refusal(line)


ACCEPTED = {
    "logs -p redis": "redis",
    "up down up": "up down up",
    "up --provider local failover down": "up failover down",
    "up --provider local down up --provider docker down": "up down up down",
    "up down --provider docker": "up down",
    "up --inventory two-nodes status": "up status",
    "up --inventory two-nodes down --inventory default": "up down",
    f"up --inventory '{INVENTORIES}/default.toml' down": "up down",
    "up --inventory two-nodes down --config two.yaml": "up down",
    "down --confirm default": "down",
    "--dry status restore dump.rdb --check monitor --textfile -": "status restore serve",
    "-p -w --write-pyc status --no-dedupe --hide both --": "status",
    f"-r '{PROJECT}' status": "status",
    "run status -T 5 -- true": "run status",
    "-r . hi status failover hang": "greet failover",
    "-r . greet ann greet bob hi eve": "greet greet greet",
    "-r . greet ann logs redis": "greet redis",
    "-r . greet ann status --inventory two-nodes": "greet status",
    "-r . up smoke smoke": "up failover smoke status smoke",
    "-r . --no-dedupe up smoke": "up up failover smoke status",
    "-r . same-names": "redis redis same_names",
}


@pytest.mark.parametrize("line", ACCEPTED)
def test_line_runs_its_tasks(line, ran):
    assert status_of(line) == 0
    assert [name for name, _ in ran] == ACCEPTED[line].split()


WARNED = {
    "-T 600 ports": "--command-timeout (-T)",
    "-F json status": "--list-format",
    "status -D 1": "--list-depth",
    "diff --vendor --verbose": "--verbose",
    "events --sentinels 127.0.0.1 --lines 5": "--lines",
    "monitor --once --textfile - --listen 127.0.0.1:9999": "--listen",
    "test --all --rest": "--rest",
    "typo3.settings --mode sentinel --off --inventory site": "--mode",
    "typo3.settings --watch --host cache --env": "--env",
    "typo3.settings --watch --host cache --caches pages": "--caches",
}


@pytest.mark.parametrize("line", WARNED)
def test_option_without_effect_gets_one_warning(line, ran, capsys):
    assert (status_of(line), len(ran)) == (0, 1)
    (warning,) = capsys.readouterr().err.splitlines()
    assert warning.startswith(f"warning: {WARNED[line]} has no effect")


def test_chain_may_name_the_recorded_provider(refusal):
    state.remember("default", "local")
    assert "`local`" in refusal("status --provider docker down")
    assert status_of("status --provider local down") == 0


def test_variable_wins_over_the_provider_that_up_records(refusal, monkeypatch):
    monkeypatch.setenv("INVOKE_PROVIDER", "hosts")
    assert "`hosts`" in refusal("up --provider local down")


def test_dry_run_of_every_provision_task_is_a_check(ran):
    names = [name for name in TASKS if name.startswith("provision.")]
    assert status_of(f"--dry provision {' '.join(names)}") == 0
    assert [values["check"] for _, values in ran] == [True] * (len(names) + 1)


def test_dry_run_from_a_variable(refusal, monkeypatch):
    monkeypatch.setenv("INVOKE_RUN_DRY", "1")
    assert "`down`" in refusal("status down")


@pytest.mark.parametrize("name", ["invoke.yaml", ".invoke.yaml"])
@pytest.mark.parametrize(
    "content", ["run: {dry: true}", "run: [", "- dry", "run: dry", "inventory: 1"]
)
def test_file_of_the_project_or_the_user(name, content, refusal, tmp_path):
    (tmp_path / name).write_text(content)
    assert ("`down`" if "true" in content else name) in refusal("-r . status down")


def test_tasks_of_another_checkout_are_refused(refusal, tmp_path):
    (tmp_path / "redis_ha").mkdir()
    (tmp_path / "inv").touch()
    assert f"{tmp_path}/inv" in refusal("-r . down")


def test_plain_task_has_all_kinds_of_arguments(capsys):
    assert status_of("-r . greet up -c3 --tag down -t=b -vv --log --no-color -h web1 -e") == 0
    assert capsys.readouterr().out == "('up', 3, ['down', 'b'], 2, True, False, 'web1')\n"


def test_plain_task_takes_the_remainder(capsys):
    assert status_of("-r . words -- -k 'a b'") == 0
    assert capsys.readouterr().out == "['-k', 'a b']\n"


def test_pre_task_takes_its_words_by_position(ran):
    assert status_of("-r . words") == 0
    assert dict(ran)["failover"].items() >= {"fault": "hang", "target": "redis2"}.items()


def test_pre_task_has_its_options_and_defaults(ran):
    assert status_of("-r . smoke") == 0
    assert dict(ran)["failover"].items() >= {"rounds": 2, "fault": "kill"}.items()


@pytest.mark.slow
@pytest.mark.parametrize("flag", ["", "--dry"])
def test_plain_task_has_the_configuration(flag, tmp_path):
    assert run("-r", ".", "touch", *flag.split()).status == 0  # Invoke leaves its pipes open
    assert (tmp_path / "touched").exists() == (not flag)


def test_plain_task_cannot_change_another_environment_than_the_line_names(monkeypatch, capsys):
    monkeypatch.setattr(Task, "__call__", CALL)
    monkeypatch.delattr("redis_ha.nodes.environment.opened")
    assert status_of("-r . purge status --inventory two-nodes") == 2
    assert "INVOKE_INVENTORY=two-nodes" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("--list", "greet"),
        ("help all", "smoke"),
        ("help greet", "whom"),
        ("greet --help", "whom"),
        ("--complete -- inv greet --no", "--no-color"),
    ],
)
def test_plain_task_is_explained(line, expected, ran, capsys):
    assert (status_of(f"-r . {line}"), ran) == (0, [])
    assert expected in capsys.readouterr().out


@pytest.mark.parametrize(
    ("last", "option"),
    [
        ("up --ca ca.pem", "--ca"),
        ("up --from redis://source --ca ca.pem", "--ca"),
        ("up --from redis://source --key key", "--key"),
        ("up --from dump.rdb --data-from redis1", "--data-from"),
        ("provision.redis --save plan", "--save"),
        ("restore dump.rdb --until 12:00", "--until"),
        ("memory --fill 1mb --every", "--every"),
        ("memory --fill 1mb --sentinels sentinel", "--fill"),
        ("status --watch --sentinels sentinel", "--watch"),
        ("status --master other", "--sentinels"),
        ("status --sentinels sentinel --cert cert.pem", "--tls"),
        ("failover --clients ioredis --requests 5", "--requests"),
        ("drill --clients ioredis --requests 5", "--requests"),
    ],
)
def test_contradicting_options_are_refused_before_the_first_task(refusal, last, option):
    assert option in refusal(f"schema {last}")
