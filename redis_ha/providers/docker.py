"""Docker nodes: Compose services that run systemd and sshd, and are used over SSH.

Containers are never recreated, because Compose would replace their data too. Images are named by a
hash of their content, so checkouts share them, and a changed one is built for the next new
environment. The image of web nodes has their packages, which are slow to install.

The checkout's path and the inventory select a subnet from a pool. A collision is reported before
anything is created.
"""

import json
import os
import shutil
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property
from ipaddress import IPv4Network, ip_network
from pathlib import Path
from typing import TYPE_CHECKING, Any, TypeVar

from redis_ha import inventory, proc, roles, state
from redis_ha.archive import Entry, tar
from redis_ha.errors import CommandFailed, ProviderError
from redis_ha.inventory.networks import Docker
from redis_ha.places import CMD, ROOT_CMD
from redis_ha.providers import (
    ExistingNode,
    Host,
    Log,
    Provider,
    Ssh,
    change_of,
    docker_engine,
    no_log,
    relocation,
    ssh_keys,
    subnet_of,
    with_applied_roles,
)
from redis_ha.providers.docker_engine import BASE_SYSTEM, WITHOUT_DOCKER
from redis_ha.providers.relocation import COMPOSE, SERVICE

if TYPE_CHECKING:
    from docker import DockerClient
    from docker.models.containers import Container

Machine = TypeVar("Machine")


def existing_containers(machines: Mapping[str, Machine], names: Sequence[str]) -> list[Machine]:
    """Return the containers or machines of these nodes, in this order.

    Raises:
        ProviderError: one does not exist.
    """
    for name in names:
        if name not in machines:
            raise ProviderError(f"the node {name} does not exist; `{CMD} up` creates it")
    return [machines[name] for name in names]


SERVICE_LABEL = "com.docker.compose.service"
USER, USER_ID = "ops", 1000
BOOT_S = 60
SIGKILL_STATUS = 137
NO_COMPOSE = ("unknown shorthand flag", "unknown command", "is not a docker command")
"""Error messages of `docker compose -f …` without the Compose plugin."""
NETWORK_DOWN = "ip link set eth0 down"
PURGE_HINT = f"`{CMD} down --purge` removes them"
BASE_VARIABLE = "REDIS_HA_BASE_IMAGE"


def base_image(system: str) -> str:
    """Return the base image for a Debian release."""
    return os.environ.get(BASE_VARIABLE) or f"debian:{system}-slim"


class DockerProvider(Provider):
    """Runs the nodes of an inventory as containers of one Compose project."""

    name = "docker"
    loses_cache = False
    keeps_names = True

    def __init__(self, topology: inventory.Inventory) -> None:
        self._topology = topology
        self._folder = state.folder(topology.name, self.name)
        self._compose = self._folder / COMPOSE
        number = relocation.number_of(topology.name, self.name)
        self._subnet = subnet_of(topology.table(Docker).subnet, number, topology.highest_host)
        self._project = f"redis-ha-{topology.name}-{number:08x}"

    @cached_property
    def _client(self) -> "DockerClient":
        import docker  # slow, and `status` needs none of it
        from docker.errors import DockerException

        try:
            # The SDK ignores the Docker context.
            variables = {**os.environ, "DOCKER_HOST": docker_engine.context_address()}
            client = docker.from_env(timeout=600, environment=variables)
            client.ping()
        except DockerException as error:
            raise docker_engine.engine_error(str(error)) from None
        return client

    def hosts(self) -> tuple[Host, ...]:
        return tuple(
            Host(
                spec,
                self._address(spec),
                Ssh(self._address(spec), USER, self._key, self._folder / "known_hosts"),
            )
            for spec in self._topology.nodes
        )

    def running(self) -> frozenset[str]:
        entries = self._entries().items()
        return frozenset(name for name, entry in entries if entry["State"] == "running")

    def is_up(self) -> bool:
        return self.running() >= {spec.name for spec in self._topology.nodes}

    def up(self, log: Log) -> None:
        if not self._compose.exists() and self._entries():
            # The keys and passwords of the nodes are lost.
            raise ProviderError(f"{self._folder} was removed while its nodes exist; {PURGE_HINT}")
        change_of(self)
        if self.is_up():
            self._check_containers()
        else:
            _check_engine()
            self._start(log)
        # Running nodes may have started a moment ago.
        self._wait_for_ssh([spec.name for spec in self._topology.nodes])

    def _start(self, log: Log) -> None:
        images = self.ensure_images(log)
        self._check_subnet()
        host_keys = {self._address(spec): self._host_key(spec)[1] for spec in self._topology.nodes}
        ssh_keys.write_known_hosts(self._folder / "known_hosts", host_keys)
        state.write_private(self._compose, json.dumps(self._services(images), indent=2))
        log(f"starting the nodes of {self._project} on {self._subnet}")
        for container in self._containers().values():
            if container.status == "paused":
                container.unpause()
        self._run_compose("up", "--no-start", "--no-recreate", "--quiet-pull")
        self._check_containers()
        containers = self._containers()
        for spec in self._topology.nodes:
            self._install_keys(spec, containers[spec.name])
        self._run_compose("start")

    def _wait_for_ssh(self, names: Sequence[str]) -> None:
        for name in names:
            ssh_keys.wait_for_sshd(name, self._address(self._topology.node(name)), timeout_s=BOOT_S)

    def cut_power(self, names: Sequence[str]) -> None:
        containers = existing_containers(self._containers(), names)
        with ThreadPoolExecutor(max_workers=len(containers) or 1) as pool:
            list(pool.map(_kill_container, containers))

    def restore_power(self, names: Sequence[str]) -> None:
        containers = existing_containers(self._containers(), names)
        for container in containers:
            if container.status == "paused":
                container.unpause()
            container.start()
        self._wait_for_ssh(names)

    def down(self, *, purge: bool, log: Log = no_log) -> None:
        if self._compose.exists() or self._entries():
            if purge:
                log("removing the containers and their data")
                self._run_compose("down", "--volumes", "--remove-orphans", "--timeout", "0")
            else:
                self._stop(log)
        if purge:
            shutil.rmtree(self._folder, ignore_errors=True)

    def _stop(self, log: Log) -> None:
        running = self.running()
        log("waiting for the containers to shut down")
        self._run_compose("stop")
        for name, container in self._containers().items():
            if name in running and container.attrs["State"]["ExitCode"] == SIGKILL_STATUS:
                log(f"{name} did not stop in time: killed")

    @property
    def _key(self) -> Path:
        return self._folder / "id_ed25519"

    def _host_key(self, spec: inventory.NodeSpec) -> tuple[str, str]:
        return ssh_keys.ensure_key(self._folder / f"host_{spec.name}_ed25519")

    def _address(self, spec: inventory.NodeSpec) -> str:
        return str(self._subnet[spec.host])

    def ensure_images(self, log: Log) -> dict[str, str]:
        """Return the image of each node, and build missing ones. Some roles are preinstalled."""
        scripts = {
            spec.name: tuple(
                script for role in roles.of(spec) if role.in_image for script in role.prepare
            )
            for spec in self._topology.nodes
        }
        from redis_ha.providers import docker_image

        images = {
            names: docker_image.ensure_image(self._client, log, self._base, names)
            for names in dict.fromkeys(scripts.values())
        }
        return {name: images[names] for name, names in scripts.items()}

    @property
    def _base(self) -> str:
        return base_image(self._topology.table(Docker).system)

    def _services(self, images: Mapping[str, str]) -> dict[str, object]:
        """Return the Compose file, which extends the service in `docker/compose.yaml`."""
        return {
            "name": self._project,
            "services": {
                spec.name: {
                    "extends": {"file": str(SERVICE), "service": "node"},
                    "image": images[spec.name],
                    "hostname": spec.name,
                    "networks": {"nodes": {"ipv4_address": self._address(spec)}},
                }
                for spec in self._topology.nodes
            },
            "networks": {"nodes": {"ipam": {"config": [{"subnet": str(self._subnet)}]}}},
        }

    @property
    def _label(self) -> str:
        return f"com.docker.compose.project={self._project}"

    def _entries(self) -> dict[str, dict[str, Any]]:
        """Return the engine's entry of each container, by node."""
        entries = docker_engine.list_containers(self._label)
        return {entry["Labels"][SERVICE_LABEL]: entry for entry in entries}

    def _containers(self) -> "dict[str, Container]":
        """Return the containers as objects of the SDK, which can change them."""
        containers = self._client.containers.list(all=True, filters={"label": self._label})
        return {container.labels[SERVICE_LABEL]: container for container in containers}

    def existing_nodes(self) -> tuple[ExistingNode, ...]:
        network = f"{self._project}_nodes"
        nodes = (
            ExistingNode(name, settings["IPAMConfig"]["IPv4Address"])
            for name, entry in self._entries().items()
            if (settings := entry["NetworkSettings"]["Networks"].get(network))
        )
        return with_applied_roles(nodes, self._folder, self._subnet)

    def _install_keys(self, spec: inventory.NodeSpec, container: "Container") -> None:
        """Copy the host key and the authorized key to a stopped container."""
        if container.status == "running":
            return
        private, public = self._host_key(spec)
        _, authorized = ssh_keys.ensure_key(self._key)
        entries = {
            "etc/ssh/ssh_host_ed25519_key": Entry(private.encode()),
            "etc/ssh/ssh_host_ed25519_key.pub": Entry(public.encode(), 0o644),
            "home/ops/.ssh/authorized_keys": Entry(f"{authorized}\n".encode(), 0o600, USER_ID),
        }
        container.put_archive("/", tar(entries))

    def _check_subnet(self) -> None:
        """Check that no other Docker network overlaps the subnet.

        Raises:
            ProviderError: one does.
        """
        for network in self._client.networks.list():
            if network.name == f"{self._project}_nodes":
                continue
            for config in (network.attrs["IPAM"] or {}).get("Config") or []:
                other = ip_network(config["Subnet"])
                if isinstance(other, IPv4Network) and other.overlaps(self._subnet):
                    raise ProviderError(
                        f"the subnet {self._subnet} is taken by the Docker network "
                        f"`{network.name}` ({config['Subnet']}); set [docker] subnet in the "
                        "inventory to another one"
                    )

    def _check_containers(self) -> None:
        """Check that the containers have the base image and the address of the inventory.

        Raises:
            ProviderError: one does not.
        """
        entries = self._entries()
        for spec in self._topology.nodes:
            entry = entries[spec.name]
            base = entry["Labels"].get(BASE_SYSTEM, self._base)
            networks = entry["NetworkSettings"]["Networks"]
            address = networks[f"{self._project}_nodes"]["IPAMConfig"]["IPv4Address"]
            for relation, actual, expected in (
                ("from", base, self._base),
                ("with the address", address, self._address(spec)),
            ):
                if actual != expected:
                    raise ProviderError(
                        f"{spec.name} was created {relation} {actual}, the inventory says "
                        f"{expected}; {PURGE_HINT}"
                    )

    def _run_compose(self, *arguments: str) -> None:
        # Without the file Compose finds the containers by their labels, which is enough for `down`.
        file = ("-f", str(self._compose)) if self._compose.exists() else ()
        try:
            proc.run("docker", "compose", *file, "-p", self._project, *arguments, timeout_s=300)
        except CommandFailed as error:
            raise ProviderError(_compose_error(error.output)) from None


def _check_engine() -> None:
    """Check that this machine can reach containers and has a usable Docker Compose.

    Raises:
        ProviderError: it cannot.
    """
    engine = docker_engine.find_engine()
    problem = engine.refusal if engine.problem else docker_engine.compose_problem()
    if problem:
        raise ProviderError(f"{problem}; {WITHOUT_DOCKER}")


def _kill_container(container: "Container") -> None:
    if container.status == "running":
        # First the network: otherwise the kernel would close all connections properly.
        container.exec_run(NETWORK_DOWN)
        container.kill()


def _compose_error(output: str) -> str:
    """Return the relevant line of Compose's output."""
    lines = [line.strip() for line in output.splitlines() if line.strip()]
    text = next((line for line in reversed(lines) if "rror" in line), (lines or ["no output"])[-1])
    if "Pool overlaps" in text:
        return f"the subnet of the inventory is taken on this machine ({text})"
    if any(message in output for message in NO_COMPOSE):
        return f"Docker Compose v2 is missing; `{ROOT_CMD} engine.install` installs it"
    return f"docker compose: {text}"
