"""Hypervisors, KVM and the description of machines."""

import os
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory
from redis_ha.errors import CommandFailed, ProviderError
from redis_ha.inventory import Inventory
from redis_ha.inventory.networks import Vagrant
from redis_ha.providers import vagrant_host
from redis_ha.providers.vagrant_box import OWN_NAME, BoxImage, own_box
from redis_ha.providers.vagrant_host import (
    AUTOMATIC,
    BOOTED,
    CHOICE_VARIABLE,
    HYPERVISORS,
    Kvm,
    choose_hypervisor,
    describe_machines,
    dotfile_folder,
)
from tests.unit.builders import changed, program

ONE = "3f8e612f-eb52-45dc-b809-a4f2eb49f3f2"
TWO = "67be1201-72b5-48c8-b28e-2741812c8c74"
LISTED = {
    "libvirt": f"{ONE}\n{TWO}\n\n",
    "virtualbox": f'"redis-ha-redis1" {{{ONE}}}\n"other" {{{TWO}}}\n',
}


class Program:
    """A double of virsh or VBoxManage: prints a list, and records other commands."""

    def __init__(self, folder: Path, name: str, listed: str) -> None:
        self._calls = folder / "calls"
        self._calls.touch()
        (folder / "listed").write_text(listed)
        script = folder / name
        script.write_text(
            "#!/bin/sh\n"
            f'case " $* " in *" list "*) exec cat {folder}/listed ;; esac\n'
            f'echo "$*" >>{self._calls}\n'
            'case "$*" in *broken*) echo no such machine >&2; exit 1 ;; esac\n'
        )
        script.chmod(0o755)

    @property
    def calls(self) -> list[str]:
        return [
            line.removeprefix("--connect qemu:///system ")
            for line in self._calls.read_text().splitlines()
        ]


def stand_in(kind: str, folder: Path, monkeypatch: pytest.MonkeyPatch, listed: str = "") -> Program:
    monkeypatch.setenv("PATH", str(folder), prepend=":")
    return Program(folder, HYPERVISORS[kind].program, listed or LISTED[kind])


@pytest.mark.parametrize("kind", HYPERVISORS)
def test_running_machines_are_known_by_id(
    kind: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stand_in(kind, tmp_path, monkeypatch)
    assert HYPERVISORS[kind].running() == {ONE, TWO}


@pytest.mark.parametrize(
    ("kind", "cut", "start"),
    [
        ("libvirt", f"destroy {ONE}", "start another"),
        ("virtualbox", f"controlvm {ONE} poweroff", "startvm another --type headless"),
    ],
)
def test_only_running_machines_are_powered_off(
    kind: str, cut: str, start: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program = stand_in(kind, tmp_path, monkeypatch)
    HYPERVISORS[kind].off([ONE, "another"])
    HYPERVISORS[kind].on([ONE, "another"])
    assert program.calls == [cut, start]


def test_machine_that_does_not_start_is_an_error(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stand_in("libvirt", tmp_path, monkeypatch)
    with pytest.raises(CommandFailed, match="no such machine"):
        HYPERVISORS["libvirt"].on(["broken"])


@pytest.mark.parametrize(
    ("here", "setting", "variable", "existing", "expected"),
    [
        ("VBoxManage virsh", AUTOMATIC, "", "", "virtualbox"),
        ("virsh", AUTOMATIC, "", "", "libvirt"),
        ("", AUTOMATIC, "", "", "virtualbox"),
        ("virsh", "virtualbox", "", "", "virtualbox"),
        ("VBoxManage", "virtualbox", "libvirt", "", "libvirt"),
        ("VBoxManage", "virtualbox", "virtualbox", "libvirt", "libvirt"),
        ("", "libvirt", "", "docker", "libvirt"),
    ],
    ids=[
        *("VirtualBox first", "what is here", "nothing is here", "as the inventory says"),
        *("the variable goes before it", "machines stay where they are", "other machines"),
    ],
)
def test_hypervisor_is_selected_in_this_order(
    here: str,
    setting: str,
    variable: str,
    existing: str,
    expected: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    for name in here.split():
        program(tmp_path, name, "exit 0")
    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setenv(CHOICE_VARIABLE, variable)
    assert choose_hypervisor(existing.split(), setting) == expected


def test_unknown_hypervisor_is_refused(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(CHOICE_VARIABLE, "hyperv")
    message = f"^{CHOICE_VARIABLE}: `hyperv` is not one of virtualbox, libvirt$"
    with pytest.raises(ProviderError, match=message):
        choose_hypervisor((), AUTOMATIC)


@pytest.fixture
def kernel(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return a kernel to try, on a machine that has the device."""
    device, kernel = tmp_path / "kvm", tmp_path / "vmlinuz"
    device.touch()
    kernel.touch()
    monkeypatch.setattr(vagrant_host, "DEVICE", device)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.defpath}")
    return kernel


def qemu(folder: Path, body: str) -> None:
    program(folder, "qemu-system-x86_64", f'echo "$@" >>{folder}/calls\n{body}')


def test_kvm_works_if_a_kernel_boots(kernel: Path) -> None:
    qemu(kernel.parent, f"echo '[ 1.0] {BOOTED}: Unable to mount root fs'")
    assert vagrant_host.find_kvm([kernel]) == Kvm(True, "a kernel boots with it")
    assert "accel=kvm" in (kernel.parent / "calls").read_text()


@pytest.mark.parametrize(
    ("body", "why"),
    [
        ("echo 'KVM internal error. Suberror: 1'", "KVM internal error. Suberror: 1"),
        ("echo 'error: failed to set MSR' >&2; exit 1", "error: failed to set MSR"),
        ("exit 1", "QEMU exited at once"),
    ],
    ids=["of KVM", "of QEMU", "none"],
)
def test_kvm_does_not_work_if_no_kernel_boots(body: str, why: str, kernel: Path) -> None:
    qemu(kernel.parent, body)
    assert vagrant_host.find_kvm([kernel]) == Kvm(False, f"a kernel does not boot with it: {why}")


def test_only_a_success_of_kvm_is_saved_until_the_next_boot(
    kernel: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    qemu(kernel.parent, "exit 1")
    assert not vagrant_host.find_kvm([kernel]).works
    qemu(kernel.parent, f"echo '{BOOTED}'")
    assert vagrant_host.find_kvm([kernel]).works
    qemu(kernel.parent, "exit 1")
    assert vagrant_host.find_kvm([kernel]).works
    other = kernel.parent / "boot_id"
    other.write_text("another\n")
    monkeypatch.setattr(vagrant_host, "BOOT_ID", other)
    assert not vagrant_host.find_kvm([kernel]).works


def test_kvm_needs_qemu(kernel: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", str(kernel.parent))
    assert not vagrant_host.find_kvm([kernel]).works


def test_kvm_is_not_tested_without_the_device(
    kernel: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    qemu(kernel.parent, "exit 1")
    missing = kernel.parent / "nothing"
    monkeypatch.setattr(vagrant_host, "DEVICE", missing)
    assert vagrant_host.find_kvm([kernel]) == Kvm(False, f"{missing} does not exist")
    assert not (kernel.parent / "calls").exists()


@pytest.mark.parametrize(("flag", "works"), [("vmx", True), ("svm", True), ("hypervisor", False)])
def test_processor_decides_without_a_kernel(
    flag: str, works: bool, kernel: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(vagrant_host, "CPU_INFO", kernel.with_name("cpuinfo"))
    vagrant_host.CPU_INFO.write_text(f"flags\t\t: fpu {flag} sse2\n")
    assert vagrant_host.find_kvm([kernel.parent / "none"]).works is works


@pytest.mark.parametrize(("works", "driver"), [(True, "kvm"), (False, "qemu")])
def test_driver_has_libvirts_name(works: bool, driver: str) -> None:
    assert Kvm(works, "").driver == driver


SUBNET = IPv4Network("192.168.57.0/24")


def default(**changes: Any) -> Inventory:
    return changed(inventory.load("default"), vagrant=Vagrant(**changes))


def described(topology: Inventory, **changes: Any) -> dict[str, Any]:
    arguments = {
        "hypervisor": "libvirt",
        "driver": "kvm",
        "box": BoxImage("a/box", "1"),
        "prefix": "ours",
    }
    return describe_machines(topology, subnet=SUBNET, **{**arguments, **changes})


def test_description_has_name_address_and_memory() -> None:
    topology = default(memory_mb=512)
    first, *others = topology.nodes
    description = described(changed(topology, nodes=(changed(first, memory_mb=1024), *others)))
    assert [
        (machine["name"], machine["address"], machine["memory_mb"])
        for machine in description["machines"]
    ] == [
        ("redis1", "192.168.57.11", 1024),
        ("redis2", "192.168.57.12", 512),
        ("redis3", "192.168.57.13", 512),
        ("web1", "192.168.57.21", 512),
    ]


def test_network_is_private_without_a_bridge() -> None:
    assert described(default())["network"] == {
        "kind": "private_network",
        "options": {
            "netmask": "255.255.255.0",
            "libvirt__network_name": "ours",
            "libvirt__dhcp_enabled": False,
            "libvirt__forward_mode": "none",
        },
    }
    bridged = described(default(bridge="br0"))["network"]
    assert bridged["kind"] == "public_network"
    assert bridged["options"] == {
        "netmask": "255.255.255.0",
        "bridge": "br0",
        "dev": "br0",
        "libvirt__type": "bridge",
    }


def test_emulated_processor_is_qemu64() -> None:
    description = described(default(), driver="qemu")
    assert description["libvirt"]["driver"] == "qemu"
    assert description["libvirt"]["cpu_model"] == "qemu64"
    assert {"name": "cx16", "policy": "disable"} in description["cpu_features"]
    assert described(default())["libvirt"] == {"driver": "kvm"}


def test_enterprise_linux_gets_an_emulated_processor_with_all_of_x86_64_v2() -> None:
    description = described(default(system="enterprise-linux-9"), driver="qemu")
    assert (description["libvirt"]["cpu_model"], description["cpu_features"]) == ("Nehalem", [])


def test_emulated_processor_has_cx16_only_if_the_kernel_avoids_it() -> None:
    assert described(default(), driver="qemu", box=own_box())["cpu_features"] == []
    assert described(default(), driver="qemu", box=BoxImage(OWN_NAME))["cpu_features"] != []


def test_every_inventory_has_other_machines() -> None:
    assert dotfile_folder("default") == ".vagrant"
    assert dotfile_folder("two-nodes") == ".vagrant-two-nodes"
