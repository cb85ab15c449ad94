"""Containers as existing servers for the provider `hosts`.

Their user needs a password for sudo, and logs in only through a jump host. They have IPv6 addresses
if the Docker engine allows that.
"""

import os
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from redis_ha import ports, state
from redis_ha.concurrency import for_each
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment, opened
from redis_ha.providers import docker_image, ssh_keys
from redis_ha.templates import PROJECT
from redis_ha.wait import poll, wait_until
from tests.contract import places
from tests.contract.inv import Inv, Result
from tests.earlier_releases import check_out
from tests.manual.reader import Reader
from tests.suites.support import FILES

PREPARE = "tests/suites/support/files/hosts/prepare.sh"
ENTERPRISE = PROJECT / "tests/suites/support/files/hosts/enterprise.Dockerfile"
LIBRARY = "provision/common/lib.sh"
USER, PASSWORD = "olga", "Schloß und Riegel"
JUMP = "jump"
NAME = f"suite-{os.getpid()}"
"""The name of the set. Suites that run side by side must not share its state folder."""
SETTINGS = """\
[hosts]
user = "{user}"
key = "{folder}/key"
jump = "{jump}"
sudo_password = "file:{folder}/password"
allow = {allow}
"""
NODE = """
[[nodes]]
name = "redis{number}"
address = "{address}"
roles = ["redis"]
sentinels = [26379]
"""


@dataclass(frozen=True)
class Machines:
    """The containers, and what their owner has.

    Args:
        addresses: by name, for each other.
        folder: for the inventories, the key and the password.
    """

    environment: Environment
    addresses: dict[str, str]
    folder: Path

    @property
    def jump(self) -> Node:
        return self.environment.node(JUMP)

    def inventory(self, more: str = "", **changes: str) -> Inv:
        """Write an inventory with more lines after those of [hosts]; return the command for it."""
        values = {"user": USER, "folder": self.folder, "jump": self.jump.address}
        values |= {"allow": '["failover"]', **changes}
        servers = [address for name, address in self.addresses.items() if name != JUMP]
        nodes = (NODE.format(number=n, address=address) for n, address in enumerate(servers, 1))
        path = self.folder / f"{NAME}.toml"
        path.write_text(SETTINGS.format(**values) + more + "".join(nodes))
        return Inv(path, "hosts")

    def accept_host_keys(self) -> None:
        """Do what the owner does after comparing the fingerprints."""
        keys = {
            address: ssh_keys.ensure_key(self.environment.folder / f"host_{name}_ed25519")[1]
            for name, node in self.environment.nodes.items()
            for address in (node.address, self.addresses[name])
        }
        ssh_keys.write_known_hosts(state.folder(NAME, "hosts") / "known_hosts", keys)


@contextmanager
def ipv6(environment: Environment) -> Iterator[dict[str, str]]:
    """Give the containers IPv6 addresses, or yield those that they have."""
    nodes = environment.nodes.values()
    network = f"{project(environment)}-ipv6"
    # Linux would leave out a group that is 0, and the addresses are compared as text.
    prefix = f"fd00:216:1{environment.node(JUMP).address.split('.')[2]}::"
    created = docker("network", "create", "--ipv6", "--subnet", f"{prefix}/64", network)
    try:
        if created:
            for node in nodes:
                address = f"{prefix}{node.spec.host}"
                target = container(environment, node)
                assert docker("network", "connect", "--ip6", address, network, target)
            # Linux uses the bridge's address only after it has checked for duplicates.
            wait_until(
                lambda: ports.own_address(address) == f"{prefix}1",
                what="this machine has its address in the IPv6 network",
                timeout_s=30,
            )
        yield {
            node.name: f"{prefix}{node.spec.host}" if created else node.address for node in nodes
        }
    finally:
        if created:
            for node in nodes:
                docker("network", "disconnect", "--force", network, container(environment, node))
            docker("network", "rm", network)


def docker(*words: str) -> str:
    """Run a command of Docker; return its output, or nothing if it fails."""
    result = subprocess.run(["docker", *words], capture_output=True, text=True, check=False)
    return (result.stdout.strip() or "done") if result.returncode == 0 else ""


def freeze(container_name: str) -> None:
    """Pause a container. With cgroups v1, Docker gives up if its processes are slow to stop."""
    wait_until(lambda: docker("pause", container_name), what="Docker pauses it", timeout_s=60)


def project(environment: Environment) -> str:
    """Return the name of the Compose project."""
    provider: Any = environment.provider
    return str(provider._project)


def container(environment: Environment, node: Node) -> str:
    """Return the name of a node's container."""
    return f"{project(environment)}-{node.name}-1"


def new_machines(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Machines]:
    option, folder = request.config.getoption, tmp_path_factory.mktemp("owner")
    with opened(option("--inventory"), option("--provider")) as environment:
        start(environment)
        try:
            with ipv6(environment) as addresses:
                machines = Machines(environment, addresses, folder)
                prepare(machines)
                yield machines
        finally:
            shutil.rmtree(state.STATE / NAME, ignore_errors=True)
            if not option("--keep"):
                environment.provider.down(purge=True)


machines = pytest.fixture(scope="module", name="machines")(new_machines)


def start(environment: Environment) -> None:
    """Start the containers. `REDIS_HA_BASE_IMAGE` may name AlmaLinux, which has its own recipe."""
    with pytest.MonkeyPatch.context() as patch:
        if "almalinux" in os.environ.get("REDIS_HA_BASE_IMAGE", ""):
            files = {**docker_image._build_context(), "Dockerfile": ENTERPRISE.read_bytes()}
            patch.setattr(docker_image, "_build_context", lambda: files)
        environment.provider.up(print)


def prepare(machines: Machines) -> None:
    """Create the user on all machines."""
    _, public = ssh_keys.ensure_key(machines.folder / "key")
    (machines.folder / "password").touch(0o600)
    (machines.folder / "password").write_text(f"{PASSWORD}\n")
    files = {path: (PROJECT / path).read_bytes() for path in (PREPARE, LIBRARY)}
    files |= {"key": f"{public}\n".encode(), "password": PASSWORD.encode()}

    def prepare_one(node: Node) -> None:
        only_from = () if node.name == JUMP else ("--only-from", machines.addresses[JUMP])
        with node.upload(files) as folder:
            given = ("--password", f"{folder}/password", "--key", f"{folder}/key")
            script = f"{folder}/{PREPARE}"
            node.run("bash", script, "--user", USER, *given, *only_from, sudo=True)

    for_each(machines.environment.nodes.values(), prepare_one)


def enter_servers(reader: Reader, machines: Machines, tables: str = "") -> None:
    """Edit the example of `init --production`, and accept the host keys.

    Its application server and `[access]` are deleted, because the suites bring their own.
    """
    own = machines.inventory(allow='["failover", "down --purge-data"]').inventory.read_text()
    addresses = (address for name, address in machines.addresses.items() if name != JUMP)
    path = reader.folder / "inventories/production.toml"
    text = re.sub(r"^(\[hosts\]|user =|login =).*", "", path.read_text(), flags=re.MULTILINE)
    text = re.sub(r"^(\[access\]|tls =|allow_from =).*", "", text, flags=re.MULTILINE)
    text = re.sub(r"192\.0\.2\.\d+", lambda _: next(addresses), text.rpartition("[[nodes]]")[0])
    path.write_text(text + own.partition("[[nodes]]")[0] + tables)
    machines.accept_host_keys()
    folder = reader.folder / ".state/production/hosts"
    folder.mkdir(parents=True, exist_ok=True)
    shutil.copy(state.folder(NAME, "hosts") / "known_hosts", folder)


def install_release(inv: Inv, root: Path, release: str) -> None:
    """Run `up` of a release, from a checkout in an empty folder."""
    check_out(release, root)
    places.make_venv(root)
    (root / ".state").symlink_to(state.STATE)
    subprocess.run((root / "inv", "up", *inv.options), cwd=root, check=True)


def repack(nodes: list[Node], *args: str) -> None:
    """Offer newer packages of Redis. Three emulated machines on two cores need 90 s."""

    def run(node: Node) -> None:
        with node.upload({"repack.sh": (FILES / "repack.sh").read_bytes()}) as folder:
            node.run("bash", f"{folder}/repack.sh", *args, sudo=True, timeout_s=300)

    for_each(nodes, run)


def shell(machines: Machines, command: str, name: str = "server3") -> str:
    """Run a command as root, without the network."""
    target = container(machines.environment, machines.environment.node(name))
    return subprocess.check_output(("docker", "exec", target, "bash", "-ec", command), text=True)


def reboot(machines: Machines, *names: str) -> None:
    """Shut machines down, and start them when all are off. `docker restart` would take turns."""
    nodes = [*map(machines.environment.node, names)]
    containers = [container(machines.environment, node) for node in nodes]
    assert docker("stop", *containers)
    assert docker("start", *containers)
    for node in nodes:
        node.close()


def wait_for_status(inv: Inv, text: str = "") -> dict[str, Any]:
    """Return the record of `status` once it has no problem, or only problems with this text."""

    def is_expected(result: Result) -> bool:
        if not text:
            return result.status == 0
        return result.status == 1 and all(text in line for line in result.record["problems"])

    result = poll(lambda: inv("status", "--json"), accept=is_expected, timeout_s=180, interval_s=2)
    assert is_expected(result), result.err
    return result.record


def check_late_disk(inv: Inv) -> None:
    """Move the data of a node to a disk, and mount it only after many refused starts."""

    def run(command: str) -> str:
        return node.run("bash", "-ec", command, sudo=True).stdout

    with opened(str(inv.inventory), inv.provider) as environment:
        node = environment.redis_nodes[-1]
        data, disk = node.layout.data, f"/srv/{node.layout.prefix}"
        unit = node.processes.named("redis").unit
        run(f"systemctl stop {unit}; cp -a {data} {disk}")
        run(f"echo '{disk} {data} none bind,nofail' >>/etc/fstab; systemctl daemon-reload")
        node.units.restart("guard")
        node.units.restart("sentinel")
        run(f"! systemctl start {unit}")
        assert f"{node.name}: the data disk is not mounted at {data}" in inv("status").error
        wait_until(
            lambda: int(run(f"systemctl show --property=NRestarts --value {unit}")) > 5,
            what="more attempts than systemd's default limit",
            timeout_s=60,
        )
        run(f"mount {data}")
    wait_for_status(inv)
