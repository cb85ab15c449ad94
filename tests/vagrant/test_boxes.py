"""Our boxes are built, Vagrant adds them, and the disk for VirtualBox boots.

VirtualBox itself does not run here. QEMU gets the kinds of controller and network card that the
box asks VirtualBox for.
"""

import json
import socket
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from xml.etree import ElementTree

import pytest

from redis_ha import proc
from redis_ha.providers import ssh_keys, vagrant_box

pytestmark = [pytest.mark.night, pytest.mark.timeout(1800)]

OVF = "{http://schemas.dmtf.org/ovf/envelope/1}"
RASD = "{http://schemas.dmtf.org/wbem/wscim/1/cim-schema/2/CIM_ResourceAllocationSettingData}"
CONTROLLER, CARD, DISK = "5", "10", "17"
"""OVF's numbers for these kinds of hardware."""
GEMS = Path("/usr/share/rubygems-integration/all/gems")


@pytest.fixture(scope="module")
def box(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Return the folder of the box for VirtualBox in a new home of Vagrant."""
    home = tmp_path_factory.mktemp("vagrant")
    built = vagrant_box.build(print)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("VAGRANT_HOME", str(home))
        proc.run("vagrant", "box", "add", "--provider=virtualbox", built.url, cwd=home)
    (metadata,) = home.glob(f"boxes/*/{built.version}/**/virtualbox/metadata.json")
    return metadata.parent


def hardware(box: Path) -> dict[str, dict[str, str]]:
    """Return the fields of each piece of hardware in the OVF file, by its kind."""
    items = (
        {field.tag.removeprefix(RASD): field.text for field in item}
        for item in ElementTree.parse(box / "box.ovf").iter(f"{OVF}Item")
    )
    return {item["ResourceType"]: item for item in items}


def test_the_ovf_file_describes_the_disk_of_the_box(box: Path) -> None:
    envelope = ElementTree.parse(box / "box.ovf")
    (file,), (disk,) = envelope.iter(f"{OVF}File"), envelope.iter(f"{OVF}Disk")
    path = box / file.attrib[f"{OVF}href"]
    image = json.loads(proc.run("qemu-img", "info", "--output=json", str(path)).stdout)
    assert disk.attrib[f"{OVF}fileRef"] == file.attrib[f"{OVF}id"]
    assert int(disk.attrib[f"{OVF}capacity"]) == image["virtual-size"]
    assert disk.attrib[f"{OVF}format"].endswith(image["format-specific"]["data"]["create-type"])
    items = hardware(box)
    assert items[DISK]["HostResource"] == f"ovf:/disk/{disk.attrib[f'{OVF}diskId']}"
    assert items[DISK]["Parent"] == items[CONTROLLER]["InstanceID"]
    assert items[CARD]["Connection"] == "NAT"


@contextmanager
def booted(box: Path, console: Path) -> Iterator[int]:
    """Boot the disk on an IDE controller, with two virtio cards; yield the port of its SSH."""
    assert hardware(box)[CONTROLLER]["ResourceSubType"] == "PIIX4"
    assert 'default_nic_type = "virtio"' in (box / "Vagrantfile").read_text()
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    command = (
        *("qemu-system-x86_64", "-machine", "pc", "-cpu", "qemu64", "-m", "768"),
        *("-nodefaults", "-display", "none", "-serial", f"file:{console}", "-snapshot"),
        *("-device", "piix4-ide,id=controller", "-device", "ide-hd,bus=controller.0,drive=disk"),
        *("-drive", f"file={box / 'box.vmdk'},format=vmdk,if=none,id=disk"),
        # VirtualBox has its first two cards in these slots
        *("-device", "virtio-net-pci,netdev=nat,addr=3"),
        *("-device", "virtio-net-pci,netdev=private,addr=8"),
        *("-netdev", f"user,id=nat,restrict=on,hostfwd=tcp:127.0.0.1:{port}-:22"),
        *("-netdev", "hubport,id=private,hubid=0"),
    )
    with subprocess.Popen(command, stdin=subprocess.DEVNULL) as qemu:
        try:
            ssh_keys.wait_for_sshd("the box", "127.0.0.1", port, timeout_s=ssh_keys.BOOT_S)
            yield port
        finally:
            qemu.kill()


def test_the_disk_boots_and_accepts_the_login_of_vagrant(box: Path, tmp_path: Path) -> None:
    key = tmp_path / "key"
    key.touch(0o600)
    key.write_bytes(next(GEMS.glob("vagrant-[0-9]*/keys/vagrant")).read_bytes())
    options = ("StrictHostKeyChecking=no", f"UserKnownHostsFile={tmp_path}/hosts", "BatchMode=yes")
    with booted(box, tmp_path / "console") as port:

        def ssh(command: str) -> list[str]:
            words = ("-F", "none", "-i", str(key), "-p", str(port), *(f"-o{o}" for o in options))
            return proc.run("ssh", *words, "vagrant@127.0.0.1", command).stdout.split()

        assert ssh("sudo whoami") == ["root"]
        assert ssh("findmnt --noheadings --output SOURCE /") == ["/dev/sda2"]
        assert ssh("ls /sys/class/net") == ["eth0", "eth1", "lo"]
        assert "cx16" not in ssh("cat /proc/cpuinfo")
