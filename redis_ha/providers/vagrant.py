"""Vagrant nodes: virtual machines of VirtualBox or libvirt, used over SSH."""

import json
import os
import re
import shutil
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Network
from pathlib import Path

from redis_ha import inventory, proc, state
from redis_ha.errors import CommandFailed, ProviderError
from redis_ha.inventory.networks import Vagrant
from redis_ha.places import WORKSPACE
from redis_ha.providers import (
    ExistingNode,
    Host,
    Log,
    Provider,
    Ssh,
    change_of,
    no_log,
    overlap,
    relocation,
    subnet_of,
    vagrant_box,
    vagrant_host,
    with_applied_roles,
)
from redis_ha.providers.docker import existing_containers
from redis_ha.providers.ssh_keys import SshAccess
from redis_ha.providers.vagrant_box import BoxImage
from redis_ha.providers.vagrant_host import HYPERVISORS, Hypervisor, choose_hypervisor
from redis_ha.templates import PROJECT

PROGRESS = {
    "Adding box": "fetching the box",
    "Uploading base box image": "copying the box",
    "Importing base box": "copying the box",
    "Cloning VM": "copying the box",
    "Starting domain": "starting",
    "Booting VM": "starting",
    "Machine booted and ready": "booted",
    "Configuring and enabling network": "configuring the network",
}
"""The progress messages for lines of Vagrant's output, by the prefix of the line."""
MACHINE_LINE = re.compile(r"^==> (?P<machine>[\w.-]+): (?P<text>.*)")
SENTENCE_ENDS = re.compile(r"(?<=[.!])\s+(?=[A-Z])")
CAUSE = re.compile(r"^(?:Error|Message): (.*)", re.MULTILINE)
INTRODUCTIONS = (
    "The error message is shown below",
    "The reason is shown below",
    "The output of the command",
    "Stdout from the command:",
    "Stderr from the command:",
    "please read the error message",
    "error occurred",
    "There are errors in the configuration",
    "Vagrant failed to initialize",
    "Vagrant attempted to execute",
)
"""Paragraphs with these phrases only introduce an error, and do not give its reason."""


def progress_line(line: str) -> str | None:
    """Return the progress message for a line of Vagrant's output, None for other lines."""
    if match := MACHINE_LINE.match(line):
        for start, message in PROGRESS.items():
            if match["text"].startswith(start):
                return f"{match['machine']}: {message}"
    return None


def error_summary(output: str) -> str:
    """Return the sentence with the reason of an error, and its cause, in one line."""
    paragraphs = [" ".join(text.split()) for text in re.split(r"\n\s*\n", output.strip())]
    reasons = [
        text for text in paragraphs if text and not any(start in text for start in INTRODUCTIONS)
    ]
    sentence = SENTENCE_ENDS.split((reasons or paragraphs)[0])[0] or "no output"
    causes = CAUSE.findall(output)
    return f"{sentence.rstrip('.')}: {causes[-1]}" if causes else sentence


VAGRANT_FOLDER = PROJECT / "vagrant"
"""The folder of the Vagrantfile."""
UP_S = 3600


@dataclass(frozen=True)
class VagrantCommand:
    """Runs Vagrant for one environment.

    Args:
        dot: the folder for Vagrant's data (VAGRANT_DOTFILE_PATH).
        log_file: the file that receives all output.
    """

    dot: Path
    log_file: Path

    def run(
        self, *arguments: str, machines: Path, log: Log | None = None, timeout_s: float = UP_S
    ) -> str:
        """Run a command and return its output.

        Args:
            machines: the file that describes the machines to the Vagrantfile.
            log: receives the progress.

        Raises:
            ProviderError: it failed; the message has the reason and the path of the log file.
            CommandFailed: it timed out.
        """
        variables = {
            "VAGRANT_DOTFILE_PATH": str(self.dot),
            "VAGRANT_CHECKPOINT_DISABLE": "1",
            "REDIS_HA_MACHINES": str(machines),
        }
        with self.log_file.open("a", buffering=1, encoding="utf-8") as file:
            file.write(f"$ vagrant {' '.join(arguments)}\n")

            def on_line(line: str) -> None:
                file.write(f"{line}\n")
                if log and (message := progress_line(line)):
                    log(message)

            result = proc.run(
                *("vagrant", *arguments),
                cwd=VAGRANT_FOLDER,
                env={**os.environ, **variables},
                check=False,
                timeout_s=timeout_s,
                on_line=on_line,
            )
            file.write(result.stderr)
        if not result.ok:
            reason = error_summary(result.stderr or result.stdout)
            raise ProviderError(f"vagrant: {reason} ({self.log_file})")
        return result.stdout

    def ids(self, kind: str) -> dict[str, str]:
        """Return the hypervisor's id of each existing machine by name."""
        texts = {
            path.parent.parent.name: path.read_text(encoding="utf-8").strip()
            for path in self.dot.glob(f"machines/*/{kind}/id")
        }
        return {name: text for name, text in texts.items() if text}

    def kinds(self) -> set[str]:
        """Return the hypervisors of existing machines, by Vagrant's names."""
        return {path.parent.name for path in self.dot.glob("machines/*/*/id")}


FOLDER = WORKSPACE / "vagrant"
"""The parent of the folders for Vagrant's data."""
USER = "vagrant"
HALT_S = 120
"""The shutdown timeout. Four emulated machines on two cores take 40 s."""


class VagrantProvider(Provider):
    """Runs the nodes of an inventory as machines of one Vagrant environment."""

    name = "vagrant"
    loses_cache = True
    keeps_names = True

    def __init__(self, topology: inventory.Inventory) -> None:
        self._topology = topology
        self._folder = state.folder(topology.name, self.name)
        dot = FOLDER / vagrant_host.dotfile_folder(topology.name)
        self._vagrant = VagrantCommand(dot, self._folder / "vagrant.log")
        number = relocation.number_of(topology.name, self.name)
        pool = topology.table(Vagrant).network
        self._subnet = subnet_of(pool, number, topology.highest_host)
        self._prefix = f"redis-ha-{topology.name}-{number:08x}"
        addresses = {spec.name: self._address(spec) for spec in topology.nodes}
        self._ssh = SshAccess(self._folder, addresses)
        self._machines = self._folder / "machines.json"

    @property
    def kind(self) -> str:
        """Return the hypervisor by Vagrant's name.

        Raises:
            ProviderError: VAGRANT_DEFAULT_PROVIDER names an unsupported one.
        """
        return choose_hypervisor(self._vagrant.kinds(), self._topology.table(Vagrant).provider)

    @property
    def hypervisor(self) -> Hypervisor:
        """Return the commands of the hypervisor."""
        return HYPERVISORS[self.kind]

    @property
    def subnet(self) -> IPv4Network:
        """Return the network of the machines."""
        return self._subnet

    def hosts(self) -> tuple[Host, ...]:
        logins = self._ssh.logins()
        return tuple(
            Host(spec, self._address(spec), logins.get(spec.name) or self._future_login(spec))
            for spec in self._topology.nodes
        )

    def running(self) -> frozenset[str]:
        if not (ids := self.ids()):
            return frozenset()
        running = self.hypervisor.running()
        return frozenset(name for name, machine in ids.items() if machine in running)

    def is_up(self) -> bool:
        return self.running() >= set(self._names)

    def existing_nodes(self) -> tuple[ExistingNode, ...]:
        if not (self._machines.exists() and (ids := self.ids())):
            return ()
        machines = json.loads(self._machines.read_text(encoding="utf-8"))["machines"]
        nodes = (
            ExistingNode(machine["name"], machine["address"])
            for machine in machines
            if machine["name"] in ids
        )
        return with_applied_roles(nodes, self._folder, self._subnet)

    def ids(self) -> dict[str, str]:
        """Return the hypervisor's id of each existing machine by node."""
        return self._vagrant.ids(self.kind)

    def up(self, log: Log) -> None:
        vagrant_host.require_programs(self.kind)
        vagrant_host.start_services(self.kind)
        change_of(self)
        on_boot = no_log if self.is_up() else self._start(log)
        if not self._ssh.logins().keys() >= self.ids().keys():
            if not self._machines.exists():
                self._describe_machines()
            self._ssh.save(self._vagrant.run("ssh-config", machines=self._machines))
        self._ssh.wait(self._names, on_boot)
        self._ssh.pin_host_keys(self.ids())

    def _start(self, log: Log) -> Log:
        """Start the machines; run the slow `vagrant up` only if they differ from the inventory.

        Returns:
            The function that reports booted machines; `vagrant up` has reported them itself.
        """
        current = self._machines.read_text(encoding="utf-8") if self._machines.exists() else ""
        logins, ids = self._ssh.logins().keys(), self.ids().keys()
        if current == self.described() and logins == ids == set(self._names):
            self.log_emulation(log)
            log("starting the existing machines")
            self._power_on(list(self.ids()))
            return log
        self._vagrant_up(log)
        return no_log

    def _vagrant_up(self, log: Log) -> None:
        """Create missing machines, apply changes and start all."""
        if not self.ids() and (
            interface := overlap(self._subnet, self._topology.table(Vagrant).bridge)
        ):
            raise ProviderError(
                f"the network {self._subnet} is taken by {interface}; set [vagrant] network in the "
                "inventory to another one"
            )
        if self.needs_build():
            vagrant_box.build(log)
        self.log_emulation(log)  # after the box, which has the kernel for the test of KVM
        self._ssh.delete()  # after an interrupted run the machines count as incomplete
        self._describe_machines()
        log(f"{self.hypervisor.name}: machines of {self.box().name} on {self._subnet}")
        arguments = ("up", "--no-provision", "--provider", self.kind)
        self._vagrant.run(*arguments, machines=self._machines, log=log)

    def _describe_machines(self) -> None:
        """Write the file that the Vagrantfile reads."""
        state.write_private(self._machines, self.described())

    def log_emulation(self, log: Log) -> None:
        """Log a warning if the machines run without hardware virtualisation."""
        kvm = self._virtual
        if not kvm.works:
            log(f"software emulation, many times slower than KVM: {kvm.why}")

    @property
    def _virtual(self) -> vagrant_host.Kvm:
        """Return whether KVM works. VirtualBox does not need it."""
        return (
            vagrant_host.find_kvm(vagrant_box.kernels())
            if self.kind == "libvirt"
            else vagrant_host.Kvm(True, "")
        )

    def described(self) -> str:
        """Return the JSON that describes the machines to the Vagrantfile."""
        machines = vagrant_host.describe_machines(
            self._topology,
            hypervisor=self.kind,
            driver=self._virtual.driver,
            box=self.box(),
            subnet=self._subnet,
            prefix=self._prefix,
        )
        return json.dumps(machines, indent=2)

    def box(self) -> BoxImage:
        """Return the box of the existing machines, otherwise the best available one."""
        if self.ids() and self._machines.exists():
            saved = json.loads(self._machines.read_text(encoding="utf-8"))
            source = (saved.get("box_url", ""), saved.get("box_checksum", ""))
            return BoxImage(saved["box"], saved["box_version"], *source)
        return vagrant_box.choose(self._topology.table(Vagrant), self.kind)

    def prepare(self, log: Log) -> None:
        """Do what a plain `vagrant up` cannot: start libvirt, and build our own box."""
        vagrant_host.require_programs(self.kind)
        vagrant_host.start_services(self.kind)
        if self.needs_build():
            vagrant_box.build(log)

    def needs_build(self) -> bool:
        """Return True if our own box has to be built before Vagrant can create the machines."""
        return not self.ids() and vagrant_box.needs_build(self.box(), self.kind)

    def cut_power(self, names: Sequence[str]) -> None:
        self.hypervisor.off(existing_containers(self.ids(), names))

    def restore_power(self, names: Sequence[str]) -> None:
        self._power_on(names)
        self._ssh.wait(names)

    def down(self, *, purge: bool, log: Log = no_log) -> None:
        vagrant_host.require_programs(self.kind)
        if self.ids():
            known = self.running()  # it may miss some while the hypervisor does not answer
            vagrant_host.start_services(self.kind)
            if not purge and self.running() - known:
                problem = "the hypervisor did not answer at first, so no server has saved its data"
                raise ProviderError(problem, fix="the machines keep running: repeat the command")
            if not self._machines.exists():
                self._describe_machines()
            if purge:
                log("destroying the machines")
                self._vagrant.run("destroy", "--force", machines=self._machines)
            else:
                log(f"waiting up to {HALT_S} s for the machines to shut down")
                self._halt()
        if purge:
            shutil.rmtree(self._vagrant.dot, ignore_errors=True)
            shutil.rmtree(self._folder, ignore_errors=True)
            vagrant_host.stop_services()

    def _halt(self) -> None:
        """Shut down all machines in parallel; power off those that do not stop in time."""

        def halt(name: str) -> None:
            # Without a timeout Vagrant waits forever if a machine stops during the command.
            with suppress(CommandFailed):
                self._vagrant.run("halt", name, machines=self._machines, timeout_s=HALT_S)

        ids = self.ids()
        with ThreadPoolExecutor(max_workers=len(ids)) as pool:
            list(pool.map(halt, ids))
        self.hypervisor.off(ids.values())

    @property
    def _names(self) -> list[str]:
        return [spec.name for spec in self._topology.nodes]

    def _address(self, spec: inventory.NodeSpec) -> str:
        return vagrant_host.machine_address(self._subnet, spec)

    def _future_login(self, spec: inventory.NodeSpec) -> Ssh:
        """Return the login that a machine will have after its creation."""
        key = self._vagrant.dot / "machines" / spec.name / self.kind / "private_key"
        return Ssh(self._address(spec), USER, key, self._ssh.known_hosts)

    def _power_on(self, names: Sequence[str]) -> None:
        self.hypervisor.on(existing_containers(self.ids(), names))
