"""The provider `vagrant`, with doubles of Vagrant and virsh on PATH."""

import json
import os
import subprocess
from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any
from uuid import uuid4

import pytest

from redis_ha import inventory, state
from redis_ha.errors import ProviderError
from redis_ha.inventory import Inventory
from redis_ha.inventory.networks import Vagrant
from redis_ha.providers import PowerControl, Ssh, ssh_keys, vagrant, vagrant_box, vagrant_host
from redis_ha.providers.vagrant import VagrantProvider
from redis_ha.providers.vagrant_box import BoxImage
from redis_ha.providers.vagrant_host import CHOICE_VARIABLE
from redis_ha.templates import PROJECT
from tests.unit.builders import changed, program

SSH_CONFIG = PROJECT / "tests" / "golden" / "vagrant" / "ssh-config.txt"
NAMES = ["redis1", "redis2", "redis3", "web1"]
VAGRANT = """
echo "vagrant $*" >>{calls}
[ -r "$REDIS_HA_MACHINES" ] || {{ echo "the Vagrantfile has nothing to read" >&2; exit 1; }}
dot=$VAGRANT_DOTFILE_PATH/machines
case $1 in
up)
	[ ! -e {broken} ] || {{ cat {broken} >&2; exit 1; }}
	number=1
	for name in redis1 redis2 redis3 web1; do
		mkdir -p "$dot/$name/libvirt"
		id=00000000-0000-0000-0000-00000000000$number
		echo "$id" >"$dot/$name/libvirt/id"
		touch "{running}/$id"
		number=$((number + 1))
	done
	;;
ssh-config) cat {ssh_config} ;;
halt)
	[ ! -e {hangs} ] || exec sleep 60
	rm "{running}/$(cat "$dot/$2/libvirt/id")"
	;;
destroy) rm -r "$dot" ;;
esac
"""
VIRSH = """
shift 2
case $1 in
list) exec ls {running} ;;
start) touch "{running}/$2" ;;
destroy) rm "{running}/$2" ;;
esac
echo "virsh $*" >>{calls}
"""


class Host:
    """A double of a machine with Vagrant and libvirt."""

    def __init__(self, folder: Path) -> None:
        self.folder, self.programs = folder, folder / "bin"
        self.files = {name: folder / name for name in ("calls", "running", "broken", "hangs")}
        self.files["calls"].touch()
        self.files["running"].mkdir()
        program(self.programs, "vagrant", VAGRANT.format(**self.files, ssh_config=SSH_CONFIG))
        program(self.programs, "virsh", VIRSH.format(**self.files))
        self.messages: list[str] = []

    def provider(self, **changes: Any) -> VagrantProvider:
        return VagrantProvider(self.topology(**changes))

    def topology(self, **changes: Any) -> Inventory:
        default = inventory.load("default")
        settings = {"network": IPv4Network("192.168.57.0/24"), **changes}
        return changed(default, vagrant=changed(default.table(Vagrant), **settings))

    def up(self, **changes: Any) -> VagrantProvider:
        provider = self.provider(**changes)
        provider.up(self.messages.append)
        return provider

    def calls(self) -> list[str]:
        """Return the commands since the last call."""
        lines = self.files["calls"].read_text().splitlines()
        self.files["calls"].write_text("")
        return lines


@pytest.fixture
def host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Host:
    machine_host = Host(tmp_path)
    monkeypatch.setenv("PATH", f"{machine_host.programs}:{os.defpath}")
    monkeypatch.delenv(CHOICE_VARIABLE, raising=False)
    monkeypatch.setattr(vagrant, "FOLDER", tmp_path)
    monkeypatch.setattr(vagrant, "overlap", lambda *_: None)
    monkeypatch.setattr(vagrant_host, "find_kvm", lambda _: vagrant_host.Kvm(False, "no /dev/kvm"))
    monkeypatch.setattr(vagrant_box, "is_present", lambda *_: True)
    monkeypatch.setattr(ssh_keys, "accepts_logins", lambda *_: True)
    monkeypatch.setattr(ssh_keys, "read_host_key", lambda *_: "ssh-ed25519 AAAA")
    return machine_host


UP = "vagrant up --no-provision --provider libvirt"


def test_machines_are_created_once_with_a_warning_about_emulation(host: Host) -> None:
    provider = host.up()
    assert host.calls() == [UP, "vagrant ssh-config"]
    assert host.messages == [
        "software emulation, many times slower than KVM: no /dev/kvm",
        "libvirt: machines of redis-ha/debian-13 on 192.168.57.0/24",
    ]
    assert provider.is_up()
    provider.up(host.messages.append)
    assert host.calls() == []


def test_hosts_have_their_addresses_and_known_keys(host: Host) -> None:
    first = host.up().hosts()[0]
    assert (first.spec.name, first.address) == ("redis1", "192.168.57.11")
    assert isinstance(first.access, Ssh)
    assert (first.access.address, first.access.port) == ("192.168.57.11", 22)
    assert first.access.user == "vagrant"
    assert first.access.key.name == "private_key"
    known = first.access.known_hosts.read_text().splitlines()
    assert known[0] == "192.168.57.11 ssh-ed25519 AAAA"
    assert len(known) == len(NAMES)


def test_missing_machines_have_addresses(host: Host) -> None:
    first = host.provider().hosts()[0]
    assert first.address == "192.168.57.11"
    assert not host.provider().is_up()


def test_stopped_machines_are_started_without_vagrant(host: Host) -> None:
    host.up().down(purge=False)
    halts = {line for line in host.calls() if line.startswith("vagrant halt")}
    assert halts == {f"vagrant halt {name}" for name in NAMES}
    assert not host.provider().is_up()
    host.messages.clear()
    host.up()
    assert [line.split()[:2] for line in host.calls()] == [["virsh", "start"]] * 4
    assert host.messages[1:] == [
        "starting the existing machines",
        *(f"{name}: booted" for name in NAMES),
    ]


def test_machine_that_does_not_shut_down_is_powered_off(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(vagrant, "HALT_S", 0.3)
    provider = host.up()
    host.files["hangs"].touch()
    host.calls()
    provider.down(purge=False)
    assert sum(line.startswith("virsh destroy ") for line in host.calls()) == len(NAMES)
    assert not list(host.files["running"].iterdir())


def test_changed_machines_need_vagrant_up(host: Host) -> None:
    host.up()
    for machine in host.files["running"].iterdir():
        machine.unlink()
    host.calls()
    host.up(memory_mb=1024)
    assert host.calls() == [UP, "vagrant ssh-config"]


def test_existing_machines_keep_their_box(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(vagrant_box, "choose", lambda *_: BoxImage("redis-ha/debian-13", "13.0.1"))
    host.up().down(purge=False)
    host.calls()
    monkeypatch.setattr(vagrant_box, "choose", lambda *_: BoxImage("redis-ha/debian-13", "13.0.2"))
    monkeypatch.setattr(vagrant_box, "is_present", lambda *_: False)
    host.up()
    assert [line.split()[:2] for line in host.calls()] == [["virsh", "start"]] * 4


def test_interrupted_up_is_continued(host: Host) -> None:
    host.files["broken"].write_text("The disk is full.\n\nSee the log.\n")
    with pytest.raises(ProviderError, match=r"^vagrant: The disk is full\. \(.*/vagrant\.log\)$"):
        host.up()
    host.files["broken"].unlink()
    assert host.up().is_up()


def test_hypervisor_cuts_and_restores_power(host: Host) -> None:
    provider = host.up()
    assert isinstance(provider, PowerControl)
    host.calls()
    provider.cut_power(["redis2"])
    assert host.calls() == ["virsh destroy 00000000-0000-0000-0000-000000000002"]
    assert not provider.is_up()
    provider.restore_power(["redis2", "redis1"])
    assert host.calls() == ["virsh start 00000000-0000-0000-0000-000000000002"]
    assert provider.is_up()


def test_power_cut_of_a_missing_machine_is_refused(host: Host) -> None:
    with pytest.raises(ProviderError, match=r"the node redis1 does not exist; `\./inv up`"):
        host.provider().cut_power(["redis1"])


@pytest.mark.parametrize("purge", [False, True])
def test_down_logs_a_line_before_it_waits_for_vagrant(host: Host, purge: bool) -> None:
    provider = host.up()
    was_up: list[bool] = []
    provider.down(purge=purge, log=lambda _: was_up.append(provider.is_up()))
    assert was_up == [True]


def test_purge_removes_all_files(host: Host) -> None:
    provider = host.up()
    provider.down(purge=True)
    assert "vagrant destroy --force" in host.calls()
    assert not (host.folder / ".vagrant").exists()
    assert not provider.ids()
    provider.down(purge=True)  # a second call changes nothing
    assert not any(line.startswith("vagrant") for line in host.calls())


def test_network_of_this_machine_is_refused(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(vagrant, "overlap", lambda *_: "eth0 (192.168.57.0/24)")
    with pytest.raises(ProviderError, match=r"is taken by eth0 .*; set \[vagrant\] network"):
        host.up()
    assert host.calls() == []


@pytest.mark.parametrize(
    ("program", "hypervisor", "says"),
    [
        ("vagrant", "", "`vagrant` is not installed; `sudo ./inv vagrant.install` installs it"),
        (
            "virsh",
            "libvirt",
            "libvirt is not installed .*; `sudo ./inv vagrant.install` installs it",
        ),
        (
            "virsh",
            "",
            "VirtualBox is not installed .*; install it, or use libvirt: `sudo ./inv vagrant",
        ),
    ],
)
def test_missing_program_is_named(
    program: str, hypervisor: str, says: str, host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    (host.programs / program).unlink()
    monkeypatch.setenv("PATH", str(host.programs))
    monkeypatch.setenv(CHOICE_VARIABLE, hypervisor)
    with pytest.raises(ProviderError, match=f"^{says}"):
        host.up()


def test_missing_box_is_built_and_tested_with_kvm(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    built: list[object] = []
    monkeypatch.setattr(
        vagrant_host, "find_kvm", lambda _: vagrant_host.Kvm(not built, "it does not boot")
    )
    monkeypatch.setattr(vagrant_box, "is_present", lambda *_: False)
    monkeypatch.setattr(vagrant_box, "build", built.append)
    host.up()
    assert len(built) == 1
    assert host.messages[0] == "software emulation, many times slower than KVM: it does not boot"


def test_box_of_the_inventory_is_not_built(host: Host, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(vagrant_box, "is_present", lambda *_: False)
    assert host.provider().needs_build()
    assert not host.provider(box="our/box").needs_build()


def test_machines_of_an_earlier_release_keep_their_box(host: Host) -> None:
    provider = host.up()
    file = state.folder("default", "vagrant") / "machines.json"
    machines = json.loads(file.read_text()) | {"box": "debian/trixie64", "box_version": "13.1"}
    del machines["box_url"], machines["box_checksum"]
    file.write_text(json.dumps(machines))
    assert provider.box() == BoxImage("debian/trixie64", "13.1")


def test_description_for_the_vagrantfile_is_json(host: Host) -> None:
    description = json.loads(host.provider().described())
    assert description["provider"] == "libvirt"
    assert [entry["name"] for entry in description["machines"]] == NAMES


def test_down_stops_no_machine_that_a_silent_hypervisor_has_hidden(
    host: Host, monkeypatch: pytest.MonkeyPatch
) -> None:
    provider = host.up()
    hidden = host.files["running"].rename(host.folder / "hidden")
    monkeypatch.setattr(
        vagrant_host, "start_services", lambda _: hidden.rename(host.files["running"])
    )
    with pytest.raises(ProviderError, match="the hypervisor did not answer at first"):
        provider.down(purge=False)
    assert provider.is_up()


def test_machine_counts_as_running_while_its_hypervisor_does_not_answer() -> None:
    hypervisor = replace(vagrant_host.HYPERVISORS["libvirt"], list_running=("false",))
    machine = str(uuid4())
    with subprocess.Popen(("sh", "-c", "read _", "qemu", "-uuid", machine), stdin=subprocess.PIPE):
        assert machine in hypervisor.running()
    assert machine not in hypervisor.running()
