"""Checks for virtual machines, with fake programs."""

import os
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory
from redis_ha.doctor import host
from redis_ha.doctor.host import available_mb, hostmanager_check
from redis_ha.finding import Requirement
from redis_ha.inventory.networks import Vagrant
from redis_ha.providers import vagrant, vagrant_box, vagrant_host
from redis_ha.providers.vagrant_host import CHOICE_VARIABLE
from redis_ha.templates import PROJECT
from tests.unit.builders import changed, program

PLUGINS = (PROJECT / "tests/golden/vagrant/plugin-list.txt").read_text(encoding="utf-8")
MEMINFO = "MemTotal:       24000000 kB\nMemAvailable:   {} kB\n"


class Machine:
    """A machine that fulfils all requirements until a test changes it."""

    def __init__(self, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self._folder, self._patch = folder, monkeypatch
        self.memory = folder / "meminfo"
        self.free(20_000_000)
        self.plugins(PLUGINS)
        program(folder, "virsh", "exit 0")

    def free(self, kilobytes: int) -> None:
        self.memory.write_text(MEMINFO.format(kilobytes))

    def plugins(self, output: str) -> None:
        program(self._folder, "vagrant", f"/bin/cat <<'END'\n{output}END")

    def program(self, name: str, body: str) -> None:
        program(self._folder, name, body)

    def remove(self, name: str) -> None:
        (self._folder / name).unlink()

    def checks(self, **changes: Any) -> dict[str, Requirement]:
        default = inventory.load("default")
        topology = changed(default, vagrant=changed(default.table(Vagrant), **changes))
        return {check.name: check for check in host.examine_host(topology)}


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Machine:
    machine = Machine(tmp_path, monkeypatch)
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv(CHOICE_VARIABLE, "libvirt")
    monkeypatch.setattr(vagrant, "FOLDER", tmp_path)
    monkeypatch.setattr(host, "MEMORY", machine.memory)
    monkeypatch.setattr(host, "overlap", lambda *_: None)
    monkeypatch.setattr(
        vagrant_host, "find_kvm", lambda _: vagrant_host.Kvm(True, "a kernel boots with it")
    )
    monkeypatch.setattr(vagrant_box, "is_present", lambda *_: True)
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    return machine


def test_complete_machine_has_no_problem(machine: Machine) -> None:
    checks = machine.checks()
    assert [name for name, check in checks.items() if not check.ok] == []
    assert list(checks) == [
        *("libvirt", "KVM", "libvirtd", "plugin vagrant-libvirt", "plugin vagrant-hostmanager"),
        *("memory", "network of the machines", "box"),
    ]


def test_missing_hypervisor_blocks(machine: Machine) -> None:
    machine.remove("virsh")
    check = machine.checks()["libvirt"]
    assert check.is_blocking
    assert check.mend == "sudo ./inv vagrant.install"


def test_unknown_hypervisor_is_the_only_finding(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(CHOICE_VARIABLE, "hyperv")
    (check,) = machine.checks().values()
    assert check.is_blocking
    assert check.mend == f"unset {CHOICE_VARIABLE}"


def test_missing_plugin_blocks(machine: Machine) -> None:
    machine.plugins("No plugins installed.\n")
    checks = machine.checks()
    assert checks["plugin vagrant-libvirt"].is_blocking
    assert "vagrant plugin install vagrant-libvirt" in checks["plugin vagrant-libvirt"].mend
    assert "`./inv hosts` does the same" in checks["plugin vagrant-hostmanager"].detail


def test_emulated_machines_need_more_memory(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine.free(4_500_000)
    assert machine.checks()["memory"].ok
    monkeypatch.setattr(
        vagrant_host, "find_kvm", lambda _: vagrant_host.Kvm(False, "/dev/kvm does not exist")
    )
    checks = machine.checks()
    assert not checks["KVM"].ok
    assert not checks["KVM"].is_blocking
    assert "software emulation instead: /dev/kvm does not exist" in checks["KVM"].detail
    assert checks["memory"].is_blocking
    assert "4 machines with 3072 MB in total need about 6144 MB" in checks["memory"].detail
    assert machine.checks(memory_mb=512)["memory"].ok


def test_libvirtd_that_does_not_answer_blocks_only_without_root(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine.program("virsh", "exit 1")
    assert not machine.checks()["libvirtd"].is_blocking  # `up` starts them where root may
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    assert machine.checks()["libvirtd"].is_blocking


def test_users_without_root_need_the_group(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    monkeypatch.setattr(host, "GROUP", "no-such-group")
    check = machine.checks()["group no-such-group"]
    assert check.is_blocking
    assert check.mend.startswith("sudo adduser ")


def test_network_of_this_machine_blocks(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(host, "overlap", lambda *_: "eth0 (192.168.57.0/24)")
    check = machine.checks(network=IPv4Network("192.168.57.0/24"))["network of the machines"]
    assert check.is_blocking
    assert check.detail == "192.168.57.0/24 is taken by eth0 (192.168.57.0/24)"


def test_missing_box_does_not_block(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(vagrant_box, "is_present", lambda *_: False)
    check = machine.checks()["box"]
    assert not check.ok
    assert not check.is_blocking
    assert "./inv vagrant.box" in check.mend


@pytest.mark.parametrize(
    ("version", "faulty"), [("1.8.9", True), ("1.8.10", False), ("1.7.0", True), ("2.0.0", False)]
)
def test_faulty_plugin_versions_are_reported(version: str, faulty: bool) -> None:
    check = hostmanager_check(f"vagrant-hostmanager ({version}, global)\n")
    assert check.ok
    assert ("Ruby 3" in check.detail) is faulty


def test_available_memory_is_read_from_meminfo() -> None:
    assert available_mb(MEMINFO.format(2048)) == 2
