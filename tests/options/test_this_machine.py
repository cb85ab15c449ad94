"""Tasks that install and run programs on this machine. They must not change it.

So Docker gets namespaces of its own. libvirt, apt, npm and the build of the box are stand-ins: the
sessions `boxes` and `commander` run the real ones.
"""

import json
import os
import subprocess
from pathlib import Path

import pytest

from redis_ha.optional.commander import provision as commander
from redis_ha.providers import vagrant_box
from tests.options.checklist import covers
from tests.options.command_line import Shell
from tests.runner import run as runner

ADVISORY = {"name": "left-pad", "title": "Pads too much", "severity": "high", "url": ""}
NAMESPACES = ("--mount", "--net", "--pid")
HOLD_NAMESPACES = """
for folder in /run /var/log /var/lib/docker /etc/docker; do mount -t tmpfs none "$folder"; done
echo ready
read -r _
"""


@pytest.fixture
def stand_in(tmp_path, monkeypatch):
    """Return a function that puts a shell script in the place of a program."""
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)

    def write(name, script):
        (tmp_path / name).touch(0o700)
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        return tmp_path / name

    return write


@pytest.fixture
def sessions(inv, monkeypatch):
    """Return a function that returns which of two sessions a line starts."""

    def of(line):
        runs = []
        monkeypatch.setattr(runner, "run_all", runs.extend)
        inv(line)
        return {run.name for run in runs} & {"lint", "contract"}

    return of


@covers("test --all --rest")
def test_options_select_the_tiers(inv, sessions):
    assert sessions("test") == {"lint"}
    assert sessions("test --rest") == {"contract"}
    assert sessions("test --all") == {"lint", "contract"}


@covers("ci")
def test_ci_runs_both_tiers(sessions):
    assert sessions("ci") == {"lint", "contract"}


@covers("commander.package --audit")
def test_existing_package_is_audited_on_request(inv, stand_in, monkeypatch):
    Path("package").touch()
    monkeypatch.setattr(commander, "_cached_path", lambda: Path("package"))
    stand_in("npm", f"echo '{json.dumps({'vulnerabilities': {'left-pad': {'via': [ADVISORY]}}})}'")
    assert "left-pad" not in inv("commander.package").out
    assert "left-pad" in inv("commander.package --audit").out
    stand_in("npm", "exit 1")
    assert "npm audit" in inv("commander.package --audit", status=2).error


@pytest.fixture
def libvirt(stand_in, tmp_path, monkeypatch):
    """Let libvirt answer, and the build of the box leave a file `built`."""
    stand_in("vagrant", "")
    stand_in("virsh", "")
    monkeypatch.setenv("VAGRANT_HOME", str(tmp_path))
    monkeypatch.setenv("VAGRANT_DEFAULT_PROVIDER", "libvirt")
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setattr(vagrant_box, "BUILD_SCRIPT", stand_in("build", 'mkdir "$2"; touch built'))


@covers("vagrant.install")
def test_installed_packages_and_a_running_libvirt_are_kept(inv, libvirt, stand_in):
    stand_in("apt-get", "exit 1")
    stand_in("dpkg-query", """shift 3; printf 'installed %s\\n' "$@" """)
    assert inv("vagrant.install").err.splitlines() == [":: packages ok", ":: libvirt ok"]


@covers("vagrant.box")
def test_box_is_built(inv, libvirt):
    inv("vagrant.box")
    assert vagrant_box.is_present(vagrant_box.own_box(), "libvirt")


@covers("vagrant.machines --prepare")
def test_box_is_built_for_the_machines_on_request(inv, libvirt):
    assert '"redis3"' in inv("vagrant.machines").out
    assert not Path("built").exists()
    inv("vagrant.machines --prepare")
    assert Path("built").exists()


@pytest.fixture
def without_engine(tmp_path):
    """Return a shell that sees none of the processes, sockets and data of this machine's Docker."""
    command = ("unshare", *NAMESPACES, "--kill-child", "--mount-proc", "sh", "-ec", HOLD_NAMESPACES)
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as holder:
        assert holder.stdout.readline() == b"ready\n"
        first = subprocess.check_output(("pgrep", "--parent", str(holder.pid)), text=True).strip()
        variables = dict.fromkeys(("CGROUPS", "DOCKER_CONFIG"), str(tmp_path))
        yield Shell(variables, under=("nsenter", *NAMESPACES, "--target", first))


def has_engine(shell):
    command = (*shell.under, "docker", "--host", "unix:///run/docker.sock", "version")
    return subprocess.run(command, capture_output=True, check=False).returncode == 0


@pytest.mark.night
@pytest.mark.needs("Docker")
@pytest.mark.needs("a root process")
@covers("engine.install engine.stop")
def test_engine_starts_and_stops(without_engine, task):
    assert not has_engine(without_engine)
    without_engine("engine.install")
    assert has_engine(without_engine)
    without_engine(task)
    assert has_engine(without_engine) == (task == "engine.install")
