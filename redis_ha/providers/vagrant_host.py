"""Hypervisors, KVM, and the description of machines for `vagrant/Vagrantfile`."""

import json
import os
import re
import shutil
from collections.abc import Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import asdict, dataclass
from ipaddress import IPv4Network
from itertools import pairwise
from pathlib import Path
from typing import Any

from redis_ha import proc, state
from redis_ha.errors import CommandFailed, ProviderError, RedisHaError
from redis_ha.inventory import Inventory, NodeSpec
from redis_ha.inventory.networks import Vagrant
from redis_ha.places import ROOT_CMD
from redis_ha.providers.vagrant_box import OWN_SYSTEM, BoxImage
from redis_ha.templates import PROJECT
from redis_ha.text import last_line

URI = os.environ.get("LIBVIRT_DEFAULT_URI", "qemu:///system")
UUID = re.compile(r"[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}")
MACHINE = "ID"
"""The placeholder for a machine's id in the commands below."""
AUTOMATIC = "auto"
CHOICE_VARIABLE = "VAGRANT_DEFAULT_PROVIDER"
"""Vagrant's variable, which takes precedence over the inventory."""


@dataclass(frozen=True)
class Hypervisor:
    """A hypervisor and its commands, with `MACHINE` in place of a machine's id."""

    name: str
    program: str
    list_running: tuple[str, ...]
    cut_power: tuple[str, ...]
    start: tuple[str, ...]

    def running(self) -> set[str]:
        """Return the ids of all running machines.

        They outlive the daemon of a hypervisor. If it does not answer, their processes tell.

        Raises:
            ProviderError: the program is missing.
        """
        result = proc.run(*self.list_running, check=False)
        return set(UUID.findall(result.stdout if result.ok else " ".join(_machine_processes())))

    def answers(self) -> bool:
        """Return True if the hypervisor answers.

        Raises:
            ProviderError: the program is missing.
        """
        return proc.run(*self.list_running, check=False).ok

    def off(self, ids: Collection[str]) -> None:
        """Power off these machines if they are running."""
        running = self.running().intersection(ids)
        with ThreadPoolExecutor(max_workers=len(running) or 1) as pool:
            list(pool.map(lambda machine: _run(self.cut_power, machine), running))

    def on(self, ids: Collection[str]) -> None:
        """Start these machines in this order unless they run."""
        running = self.running()
        for machine in ids:
            if machine not in running:
                _run(self.start, machine)


def _run(command: tuple[str, ...], machine: str) -> None:
    proc.run(*(machine if word == MACHINE else word for word in command))


VIRSH = ("virsh", "--connect", URI)
HYPERVISORS = {
    "virtualbox": Hypervisor(
        "VirtualBox",
        "VBoxManage",
        ("VBoxManage", "list", "runningvms"),
        ("VBoxManage", "controlvm", MACHINE, "poweroff"),
        ("VBoxManage", "startvm", MACHINE, "--type", "headless"),
    ),
    "libvirt": Hypervisor(
        "libvirt",
        "virsh",
        (*VIRSH, "list", "--uuid", "--state-running"),
        (*VIRSH, "destroy", MACHINE),
        (*VIRSH, "start", MACHINE),
    ),
}
"""The hypervisors by Vagrant's names, in order of preference."""


def choose_hypervisor(existing: Collection[str], setting: str) -> str:
    """Return the hypervisor to use, by Vagrant's name.

    Args:
        existing: the hypervisors of existing machines, which take precedence.
        setting: the hypervisor of the inventory; `auto` is the first installed one.

    Raises:
        ProviderError: VAGRANT_DEFAULT_PROVIDER names an unsupported one.
    """
    for name in HYPERVISORS:
        if name in existing:
            return name
    name = os.environ.get(CHOICE_VARIABLE) or setting
    if name == AUTOMATIC:
        installed = (name for name, item in HYPERVISORS.items() if shutil.which(item.program))
        return next(installed, next(iter(HYPERVISORS)))
    if name not in HYPERVISORS:
        raise ProviderError(f"{CHOICE_VARIABLE}: `{name}` is not one of {', '.join(HYPERVISORS)}")
    return name


DEVICE = Path("/dev/kvm")
CPU_INFO = Path("/proc/cpuinfo")
BOOT_ID = Path("/proc/sys/kernel/random/boot_id")
BOOTED = "Kernel panic - not syncing: VFS"
"""The message of a kernel that has booted and finds no root file system."""
PROBE_S = 15
"""With KVM a kernel needs one or two seconds."""
QEMU = ("qemu-system-x86_64", "-machine", "q35,accel=kvm", "-cpu", "host", "-m", "256")
MINIMAL_MACHINE = ("-nodefaults", "-display", "none", "-serial", "stdio", "-no-reboot")


@dataclass(frozen=True)
class Kvm:
    """Whether KVM works, and the reason."""

    works: bool
    why: str

    @property
    def driver(self) -> str:
        """Return libvirt's name of the virtualisation driver."""
        return "kvm" if self.works else "qemu"


def find_kvm(kernels: Sequence[Path]) -> Kvm:
    """Return whether KVM works. A success is saved until this machine boots again.

    A failure is not saved: its cause may be a missing QEMU, or a busy machine.

    Args:
        kernels: kernels for the test, which uses the first readable one.
    """
    if not os.access(DEVICE, os.R_OK | os.W_OK):
        problem = "is not accessible to this user" if DEVICE.exists() else "does not exist"
        return Kvm(False, f"{DEVICE} {problem}")
    kernel = next((path for path in kernels if os.access(path, os.R_OK)), None)
    if kernel is None:
        if not {"vmx", "svm"} & {*CPU_INFO.read_text(encoding="utf-8").split()}:
            return Kvm(False, "the processor has neither vmx nor svm")
        return Kvm(True, f"{DEVICE} exists; no readable kernel for a test")
    file = state.STATE / "kvm.json"
    boot = BOOT_ID.read_text(encoding="utf-8").strip()
    saved = json.loads(file.read_text(encoding="utf-8")) if file.exists() else {}
    if saved.pop("boot", None) == boot and saved["works"]:
        return Kvm(**saved)
    result = probe_kvm(kernel)
    if result.works:
        state.STATE.mkdir(mode=0o700, exist_ok=True)
        state.write_private(file, json.dumps({"boot": boot, **asdict(result)}))
    return result


def probe_kvm(kernel: Path) -> Kvm:
    """Test whether a kernel boots with KVM, without a disk."""
    lines: list[str] = []
    options = ("-kernel", str(kernel), "-append", "console=ttyS0 panic=-1")
    try:
        result = proc.run(
            *QEMU, *MINIMAL_MACHINE, *options, check=False, timeout_s=PROBE_S, on_line=lines.append
        )
    except CommandFailed:
        return Kvm(False, f"a kernel does not boot with it within {PROBE_S} s")
    except RedisHaError as error:  # QEMU is missing
        return Kvm(False, str(error))
    if any(BOOTED in line for line in lines):
        return Kvm(True, "a kernel boots with it")
    errors = [line for line in [*lines, *result.stderr.splitlines()] if "rror" in line]
    return Kvm(False, f"a kernel does not boot with it: {(errors or ['QEMU exited at once'])[0]}")


GUESTS = {"debian-13": "debian", "enterprise-linux-9": "redhat"}
"""Vagrant's names of the systems. Without them it would detect the system of each machine."""
EMULATED_MODELS = {"debian-13": "qemu64", "enterprise-linux-9": "Nehalem"}
"""The emulated processor of each system. Enterprise Linux 9 does not boot below x86-64-v2."""


def machine_address(subnet: IPv4Network, spec: NodeSpec) -> str:
    """Return the address of a machine in the environment's network."""
    return str(subnet[spec.host])


def dotfile_folder(name: str) -> str:
    """Return the name of the folder for Vagrant's data of an inventory."""
    return ".vagrant" if name == "default" else f".vagrant-{name}"


def describe_machines(
    topology: Inventory,
    *,
    hypervisor: str,
    driver: str,
    box: BoxImage,
    subnet: IPv4Network,
    prefix: str,
) -> dict[str, Any]:
    """Return the description of the machines for the Vagrantfile.

    Args:
        driver: the driver of libvirt: `kvm` or `qemu`.
        prefix: makes the names of machines and networks unique on the hypervisor.
    """
    settings = topology.table(Vagrant)
    return {
        "dotfile": dotfile_folder(topology.name),
        "provider": hypervisor,
        "prefix": prefix,
        "box": box.name,
        "box_version": box.version or ">= 0",
        "box_url": box.url,
        "box_checksum": box.checksum,
        "guest": GUESTS[settings.system],
        "network": _network_options(settings.bridge, subnet, prefix),
        "libvirt": _processor(driver, settings.system),
        "cpu_features": _cpu_features(driver, settings.system, box),
        "machines": [
            {
                "name": spec.name,
                "address": machine_address(subnet, spec),
                "memory_mb": spec.memory_mb or settings.memory_mb,
                "cpus": settings.cpus,
            }
            for spec in topology.nodes
        ],
    }


def _processor(driver: str, system: str) -> dict[str, str]:
    """Return the settings of vagrant-libvirt for KVM, or for software emulation."""
    if driver == "kvm":
        return {"driver": driver}
    model = EMULATED_MODELS[system]
    return {"driver": driver, "cpu_mode": "custom", "cpu_model": model, "cpu_fallback": "allow"}


def _cpu_features(driver: str, system: str, box: BoxImage) -> list[dict[str, str]]:
    """Return the CPU features to disable for an emulated machine.

    An emulated cmpxchg16b can make a kernel panic, but some programs do not start without it. Our
    own box's kernel avoids the instruction, and x86-64-v2 requires it, so only other Debian boxes
    lose it.
    """
    if driver == "kvm" or box.is_own_build or system != OWN_SYSTEM:
        return []
    return [{"name": "cx16", "policy": "disable"}]


def _network_options(bridge: str, subnet: IPv4Network, prefix: str) -> dict[str, Any]:
    netmask = {"netmask": str(subnet.netmask)}
    if bridge:
        # VirtualBox reads `bridge`. It would pass a plain `type` on to the guest.
        libvirt = {"dev": bridge, "libvirt__type": "bridge"}
        return {"kind": "public_network", "options": {**netmask, "bridge": bridge, **libvirt}}
    return {
        "kind": "private_network",
        "options": {
            **netmask,
            "libvirt__network_name": prefix,
            "libvirt__dhcp_enabled": False,
            "libvirt__forward_mode": "none",
        },
    }


HOST_SCRIPT = PROJECT / "provision" / "vagrant" / "host.sh"
COMMAND = f"`{ROOT_CMD} vagrant.install`"
INSTALL_VAGRANT = f"{COMMAND} installs it"


def require_programs(kind: str) -> None:
    """Check that Vagrant and the hypervisor are installed.

    Raises:
        ProviderError: one is missing.
    """
    if not shutil.which("vagrant"):
        raise ProviderError(f"`vagrant` is not installed; {INSTALL_VAGRANT}")
    hypervisor = HYPERVISORS[kind]
    if not shutil.which(hypervisor.program):
        libvirt = f"install it, or use libvirt: {COMMAND}, then {CHOICE_VARIABLE}=libvirt"
        hint = INSTALL_VAGRANT if kind == "libvirt" else libvirt
        raise ProviderError(
            f"{hypervisor.name} is not installed (no `{hypervisor.program}`); {hint}"
        )


def _machine_processes() -> Iterator[str]:
    """Yield the arguments with which QEMU and VirtualBox name the machines that they run."""
    for file in Path("/proc").glob("[0-9]*/cmdline"):
        with suppress(OSError):  # the process has exited
            args = file.read_text(errors="replace").split("\0")
            yield from (value for flag, value in pairwise(args) if flag in ("-uuid", "--startvm"))


def start_services(kind: str) -> None:
    """Start the daemons of libvirt if they do not run.

    Raises:
        ProviderError: they do not start.
    """
    if kind == "libvirt" and not HYPERVISORS[kind].answers():
        _run_host_script("start")


def stop_services() -> None:
    """Stop the daemons that `start_services` has started."""
    _run_host_script("stop", check=False)


def _run_host_script(verb: str, *, check: bool = True) -> None:
    try:
        proc.run("bash", str(HOST_SCRIPT), verb, check=check, timeout_s=120)
    except CommandFailed as error:
        raise ProviderError(last_line(error.output)) from None
