"""Invoke's own options and a plain task, on a running set."""

import re
import subprocess

import pytest

from redis_ha.cli import namespace, program
from redis_ha.cli.effects import is_changing
from redis_ha.nodes.environment import opened
from tests.contract.inv import run
from tests.unit.cli.lines import example_task, extend_tasks, status_of

TASKS = program.shortest(namespace())
PROVISION = [name for name in TASKS if name.startswith("provision")]
OF_SERVERS = re.compile(r"/(var|run|tmp)/|\.log$|/lock$")
"""The files that a running set writes by itself."""


def changing_lines():
    """Yield each task, or task with an option, that a dry run must refuse."""
    for name, task in TASKS.items():
        if is_changing(task, {}) and name not in PROVISION:
            yield name
        for flag in task.flags if hasattr(task, "read_only") else ():
            if flag.parameter.name in task.read_only.unless:
                needed = " ".join(flag.option.needs[:1])
                yield f"{name} {needed} {flag.name} {'1' if flag.takes_value else ''}"


@pytest.fixture
def snapshot(inv, tmp_path, monkeypatch):
    """Select the set, and return a function that reads its files and the ids of its processes."""
    monkeypatch.setenv("INVOKE_INVENTORY", str(inv.inventory))
    monkeypatch.setenv("INVOKE_PROVIDER", "local")
    monkeypatch.chdir(tmp_path)

    def read():
        state = (path for path in inv.folder.rglob("*") if not path.is_symlink())
        stable = (
            path for path in state if not OF_SERVERS.search(f"/{path.relative_to(inv.folder)}")
        )
        files = {
            path: path.read_bytes() for path in (*stable, *tmp_path.rglob("*")) if path.is_file()
        }
        pids = [node.units.pid(process.name) for node in nodes for process in node.servers]
        assert all(pids)
        assert "redis.conf" in {path.name for path in files}
        return files, pids

    with opened(str(inv.inventory), "local") as environment:
        nodes = environment.server_nodes
        yield read


def test_dry_run_refuses_every_changing_task(snapshot, monkeypatch, capsys):
    lines, before = [*changing_lines(), "down --purge"], snapshot()
    assert {"up", "restore", "backup", "failover", "run", "engine.stop"} < {*lines}
    # If this test fails, it must not install or stop anything on this machine.
    monkeypatch.setattr(subprocess.Popen, "__init__", lambda *_, **__: pytest.fail("a process"))
    for line in lines:
        assert status_of(f"{line} --dry") == 2, line
        assert "dry run" in capsys.readouterr().err, line
    assert snapshot() == before


def test_dry_provision_only_shows_the_change(inv, snapshot):
    original, before = inv.inventory.read_text(), snapshot()
    inv.inventory.write_text(original.replace("256mb", "300mb"))
    try:
        result = inv("provision", "--dry")
    finally:
        inv.inventory.write_text(original)
    assert result.status == 0, result.err
    assert "maxmemory" in result.out
    assert snapshot() == before


def test_echo_names_the_node_and_masks_passwords(inv):
    result = inv("run", "--echo", "--", "true", *inv.secrets)
    assert (result.status, result.out) == (0, "")
    assert re.search(r"(?m)^redis2\$ .* true '\*+'", result.err)
    assert not [secret for secret in inv.secrets if secret in result.err]


def test_run_has_a_timeout(inv):
    result = inv("run", "-T", "1", "--", "sleep", "30")
    assert result.status == 1
    assert "redis1 (timed out)" in result.error


def test_run_only_warns_and_hides_a_stream(inv):
    script = "echo visible; echo hidden >&2; exit 3"
    result = inv("run", "-w", "--hide", "err", "--node", "redis1", "--", "sh", "-c", script)
    assert (result.status, result.out.split()) == (0, ["redis1", "│", "visible"])
    assert "status 3" in result.err


def test_shell_runs_a_command_and_the_chain_continues(inv, tmp_path):
    result = inv("shell", "redis2", "schema", "--", "touch", str(tmp_path / "a b"))
    assert (tmp_path / "a b").exists()
    assert "$schema" in result.record


def test_credentials_must_belong_to_the_named_inventory(inv, bare, tmp_path):
    assert inv("monitor.services", "--to", str(tmp_path)).status == 0
    (file,) = tmp_path.glob("*.json")
    args = ("backup", "--credentials", str(file), "--to", str(tmp_path / "backups"))
    refused = bare(*args)
    assert (refused.status, (tmp_path / "backups").exists()) == (2, False)
    assert "--inventory" in refused.error
    assert (inv(*args).status, (tmp_path / "backups").exists()) == (0, True)


def test_advice_names_the_inventory_of_a_configuration_file(bare, tmp_path):
    (tmp_path / "bare.yaml").write_text(f"inventory: {bare.inventory}\nprovider: local")
    result = run("shell", "--config", str(tmp_path / "bare.yaml"))
    assert f"--inventory {bare.inventory}" in result.error


def test_example_of_the_manual_on_local_nodes(inv, tmp_path):
    extend_tasks(tmp_path, example_task())
    result = run("-r", str(tmp_path), "disk", "--path", "etc", INVOKE_INVENTORY=str(inv.inventory))
    assert result.status == 0, result.err
    assert re.search(r"(?m)^redis3 \d", result.out)
