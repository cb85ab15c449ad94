"""Checks of this machine for the provider `vagrant`."""

from __future__ import annotations

import getpass
import grp
import os
import re
import shutil
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING

from redis_ha import proc
from redis_ha.errors import RedisHaError
from redis_ha.finding import Requirement
from redis_ha.inventory import Inventory
from redis_ha.inventory.networks import Vagrant
from redis_ha.places import CMD, ROOT_CMD
from redis_ha.providers import overlap, vagrant_box, vagrant_host
from redis_ha.providers.vagrant_host import CHOICE_VARIABLE, Hypervisor

if TYPE_CHECKING:
    from redis_ha.providers.vagrant import VagrantProvider


INSTALL = f"{ROOT_CMD} vagrant.install"
GROUP = "libvirt"
MEMORY = Path("/proc/meminfo")
EMULATED, VIRTUAL = 2.0, 1.2
"""Memory that a virtual machine takes on this host, as a multiple of its own memory. An emulated
machine of 768 MB took 1.5 GB."""
FAULTY = re.compile(r"vagrant-hostmanager \((1\.[0-7]\.|1\.8\.[0-9]\b)")
"""These versions fail on Ruby 3."""
PLUGIN = "vagrant-libvirt"


def examine_host(topology: Inventory) -> Iterator[Requirement]:
    """Yield the checks for the provider `vagrant`."""
    from redis_ha.providers.vagrant import VagrantProvider

    provider = VagrantProvider(topology)
    try:
        hypervisor = provider.hypervisor
    except RedisHaError as error:
        yield Requirement("hypervisor", False, str(error), True, f"unset {CHOICE_VARIABLE}")
        return
    factor, is_libvirt = VIRTUAL, hypervisor.program == "virsh"
    yield _hypervisor_program(hypervisor)
    if is_libvirt:
        kvm = vagrant_host.find_kvm(vagrant_box.kernels())
        factor = VIRTUAL if kvm.works else EMULATED
        yield from _libvirt_checks(hypervisor, kvm)
    yield from _plugin_checks(needed=is_libvirt)
    if not provider.ids():
        yield _memory_check(topology, factor)
        yield _network_check(topology, provider)
        yield _box_check(provider)


def _hypervisor_program(hypervisor: Hypervisor) -> Requirement:
    path = shutil.which(hypervisor.program)
    detail = path or f"`{hypervisor.program}` is not on PATH"
    install = f"install VirtualBox, or {CHOICE_VARIABLE}=libvirt"
    mend = INSTALL if hypervisor.program == "virsh" else install
    return Requirement(hypervisor.name, bool(path), detail, True, mend)


def _libvirt_checks(hypervisor: Hypervisor, kvm: vagrant_host.Kvm) -> Iterator[Requirement]:
    detail = kvm.why if kvm.works else f"software emulation instead: {kvm.why}"
    mend = "a host with hardware virtualization or nested virtualization"
    yield Requirement("KVM", kvm.works, detail, False, mend)
    if os.geteuid():
        is_member = GROUP in {grp.getgrgid(group).gr_name for group in os.getgroups()}
        detail = "you are a member" if is_member else "you are not a member"
        mend = f"sudo adduser {getpass.getuser()} {GROUP}, then log in again"
        yield Requirement(f"group {GROUP}", is_member, detail, True, mend)
    if shutil.which(hypervisor.program):
        answers = hypervisor.answers()
        detail = "answers" if answers else "does not answer"
        # As root, `up` starts the daemon.
        yield Requirement("libvirtd", answers, detail, bool(os.geteuid()), INSTALL)


def _plugin_checks(*, needed: bool) -> Iterator[Requirement]:
    if not shutil.which("vagrant"):
        return
    output = proc.run("vagrant", "plugin", "list", check=False).stdout
    plugin = next((line for line in output.splitlines() if line.startswith(PLUGIN)), "")
    if needed or plugin:
        mend = f"{INSTALL}, or vagrant plugin install {PLUGIN}"
        detail = plugin or "not installed"
        yield Requirement(f"plugin {PLUGIN}", bool(plugin), detail, needed, mend)
    yield hostmanager_check(output)


def hostmanager_check(plugin_list: str) -> Requirement:
    """Return the state of vagrant-hostmanager from the output of `vagrant plugin list`."""
    plugin = next(
        (line for line in plugin_list.splitlines() if line.startswith("vagrant-host")), ""
    )
    detail = plugin or f"not installed; `{CMD} hosts` does the same"
    if FAULTY.match(plugin):
        detail += "; this version fails on Ruby 3, the Vagrantfile of redis-ha works around it"
    return Requirement("plugin vagrant-hostmanager", True, detail, False, "")


def _memory_check(topology: Inventory, factor: float) -> Requirement:
    total = sum(node.memory_mb or topology.table(Vagrant).memory_mb for node in topology.nodes)
    needed, free = round(total * factor), available_mb(MEMORY.read_text(encoding="utf-8"))
    machines = f"{len(topology.nodes)} machines with {total} MB in total"
    detail = f"{free} MB free, {machines} need about {needed} MB"
    mend = "a lower [vagrant] memory_mb, or fewer nodes"
    return Requirement("memory", free >= needed, detail, True, mend)


def available_mb(meminfo: str) -> int:
    """Return the memory that is available without swapping, from the text of /proc/meminfo."""
    fields = dict(line.split(":", 1) for line in meminfo.splitlines() if ":" in line)
    return int(fields["MemAvailable"].split()[0]) // 1024


def _network_check(topology: Inventory, provider: VagrantProvider) -> Requirement:
    user = overlap(provider.subnet, topology.table(Vagrant).bridge)
    detail = f"{provider.subnet} is {f'taken by {user}' if user else 'free'}"
    mend = "another [vagrant] network in the inventory"
    return Requirement("network of the machines", not user, detail, True, mend)


def _box_check(provider: VagrantProvider) -> Requirement:
    box = provider.box()
    is_present = vagrant_box.is_present(box, provider.kind)
    if provider.needs_build():
        detail, mend = "is not built yet", f"{ROOT_CMD} vagrant.box"
    else:
        detail, mend = "is not downloaded yet", f"the first `{CMD} up` downloads it"
    name = f"{box.name} {box.version}".strip()
    return Requirement("box", is_present, name if is_present else f"{name} {detail}", False, mend)
