"""Vagrant reads vagrant/Vagrantfile; no machine is created and no hypervisor is needed."""

import json
import os
import subprocess
import tarfile
from hashlib import sha256
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory
from redis_ha.errors import ProviderError
from redis_ha.inventory import Inventory
from redis_ha.inventory.networks import Vagrant
from redis_ha.providers import vagrant as providers_vagrant
from redis_ha.providers import vagrant_box, vagrant_host
from redis_ha.providers.vagrant_host import CHOICE_VARIABLE
from redis_ha.templates import PROJECT
from tests.unit.builders import changed

SUBNET = IPv4Network("192.168.57.0/24")
DRIVERS = {"kvm": "libvirt", "qemu": "libvirt", "none": "virtualbox"}
IGNORE_PROVIDER = ("validate", "--ignore-provider")
"""Skips the checks that need the hypervisor."""
VALID = "Vagrantfile validated successfully."


def describe(topology: Inventory, driver: str = "qemu") -> dict[str, Any]:
    kind = DRIVERS[driver]
    return vagrant_host.describe_machines(
        topology,
        hypervisor=kind,
        driver="kvm" if driver == "none" else driver,
        box=vagrant_box.choose(topology.table(Vagrant), kind),
        subnet=SUBNET,
        prefix="redis-ha-test",
    )


def vagrant(folder: Path, machines: dict[str, Any], *words: str) -> str:
    """Run Vagrant with a description of machines, and return its output."""
    file = folder / "machines.json"
    file.write_text(json.dumps(machines))
    dot = folder / str(machines["dotfile"])
    return providers_vagrant.VagrantCommand(dot, folder / "log").run(*words, machines=file)


CASES = [*(("default", driver) for driver in DRIVERS), ("two-nodes", "qemu")]


@pytest.mark.parametrize(("name", "driver"), CASES)
def test_vagrantfile_is_valid_for_every_hypervisor(name: str, driver: str, tmp_path: Path) -> None:
    words = ("validate",) if DRIVERS[driver] == "libvirt" else IGNORE_PROVIDER
    assert VALID in vagrant(tmp_path, describe(inventory.load(name), driver), *words)


@pytest.mark.parametrize(
    ("settings", "command"),
    [
        ({"system": "enterprise-linux-9"}, ("validate",)),
        ({"box": "a/box", "box_version": "1.0"}, ("validate",)),
        ({"bridge": "br0"}, IGNORE_PROVIDER),  # only the daemon of libvirt knows its bridges
    ],
    ids=["Enterprise Linux", "box", "bridge"],
)
@pytest.mark.night
def test_vagrantfile_is_valid_for_every_setting(
    settings: dict[str, Any], command: tuple[str, ...], tmp_path: Path
) -> None:
    default = inventory.load("default")
    topology = changed(default, vagrant=changed(default.table(Vagrant), **settings))
    assert VALID in vagrant(tmp_path, describe(topology), *command)


def up_with_a_box_file(folder: Path, checksum: str) -> str:
    """Return the error of `vagrant up` with a box that has no disk."""
    (folder / "metadata.json").write_text('{"provider": "libvirt"}')
    file = folder / "our box.box"
    with tarfile.open(file, "w") as archive:
        archive.add(folder / "metadata.json", "metadata.json")
    settings = Vagrant(
        box=str(file), box_checksum=checksum or sha256(file.read_bytes()).hexdigest()
    )
    machines = describe(changed(inventory.load("default"), vagrant=settings))
    machines["libvirt"] |= {"uri": "test:///default"}  # libvirt's own double of a hypervisor
    with pytest.raises(ProviderError) as error:
        vagrant(folder, machines, "up", "redis1")
    return str(error.value)


@pytest.mark.parametrize("checksum", ["", "0" * 64], ids=["right", "wrong"])
@pytest.mark.night
def test_vagrant_adds_a_box_file_only_with_its_checksum(
    checksum: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("VAGRANT_HOME", str(tmp_path / "home"))
    error = up_with_a_box_file(tmp_path, checksum)
    is_added = any(tmp_path.glob("home/boxes/redis-ha-*/**/metadata.json"))
    assert (is_added, "checksum" in error.partition("(")[0]) == (not checksum, bool(checksum))


def test_vagrantfile_has_a_machine_for_every_node(tmp_path: Path) -> None:
    topology = inventory.load("two-nodes")
    output = vagrant(tmp_path, describe(topology), "status", "--machine-readable")
    states = {
        name: state
        for _, name, key, state, *_ in (line.split(",") for line in output.splitlines())
        if key == "state"
    }
    assert states == {node.name: "not_created" for node in topology.nodes}


@pytest.mark.parametrize(
    ("wrong", "message"),
    [
        ({"libvirt": {"no_such_setting": "x"}}, "no_such_setting"),
        (
            {"network": {"kind": "none", "options": {}}},
            "Network type 'none' is invalid",
        ),
    ],
    ids=["unknown setting", "unknown kind of network"],
)
def test_vagrant_refuses_an_unknown_setting(
    wrong: dict[str, Any], message: str, tmp_path: Path
) -> None:
    machines = {**describe(inventory.load("default")), **wrong}
    with pytest.raises(ProviderError, match=message):
        vagrant(tmp_path, machines, "validate")


def run_vagrant(folder: Path, *words: str, **settings: str) -> subprocess.CompletedProcess[str]:
    """Run the command `vagrant` without `./inv`."""
    variables = {CHOICE_VARIABLE: "libvirt", "VAGRANT_DOTFILE_PATH": str(folder / ".vagrant")}
    return subprocess.run(
        ("vagrant", *words),
        cwd=PROJECT / "vagrant",
        env={**os.environ, **variables, **settings},
        capture_output=True,
        text=True,
        check=False,
    )


def test_vagrant_without_inv_reads_the_inventory(tmp_path: Path) -> None:
    process = run_vagrant(tmp_path, "validate")
    assert (process.returncode, process.stderr) == (0, "")
    assert VALID in process.stdout


def test_vagrant_without_inv_reports_an_unknown_inventory(tmp_path: Path) -> None:
    process = run_vagrant(tmp_path, "validate", INVOKE_INVENTORY="nosuch")
    assert process.returncode != 0
    assert "no such inventory" in process.stderr


def test_vagrant_without_inv_refuses_the_folder_of_another_inventory(tmp_path: Path) -> None:
    process = run_vagrant(tmp_path, "validate", INVOKE_INVENTORY="two-nodes")
    assert process.returncode != 0
    assert "VAGRANT_DOTFILE_PATH=.vagrant-two-nodes vagrant" in process.stderr
