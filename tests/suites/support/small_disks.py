"""Give nodes small file systems for their data, and fill them. Local nodes need root for that."""

import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager

from redis_ha.cluster.changing import data_files, restart, wait
from redis_ha.cluster.reading.client import redis_client, with_long_timeout
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision.files import DATA

AS_ROOT = ("sudo", "--non-interactive") if os.geteuid() else ()
SOURCE = "redis-ha-test"


@contextmanager
def small_disks(
    environment: Environment, size_mib: int, nodes: Sequence[Node] = ()
) -> Iterator[None]:
    """Move the data of these nodes, or of all, to file systems of their own, and back."""
    nodes = nodes or environment.redis_nodes
    rewrite(environment)
    try:
        _move_data(environment, nodes, "mount", "-t", "tmpfs", "-o", f"size={size_mib}m", SOURCE)
        # A slow move starts an election, and Valkey keeps its votes.
        restart.reset_sentinels(environment, wait.wait_healthy(environment), print)
        yield
    finally:
        _move_data(environment, [*filter(_is_mounted, nodes)], "umount", "--lazy")


def rewrite(environment: Environment) -> None:
    """Have each Redis rewrite its files. Only a file that a rewrite has opened can get a hole."""
    for node in environment.redis_nodes:
        with redis_client(with_long_timeout(environment), node) as client:
            data_files.write(client, node, data_files.REWRITE)


@contextmanager
def filled(nodes: Sequence[Node]) -> Iterator[None]:
    """Keep the small disks of these nodes full."""
    for node in nodes:
        assert _is_mounted(node)
        # Otherwise the guard would free space by deleting these files.
        node.run("find", node.path(DATA), "-path", "*.replaced-*", "-delete", sudo=True)
    with ExitStack() as stack:
        for node in nodes:
            ballast = node.path(f"{DATA}/ballast")
            stack.callback(node.run, "rm", ballast, sudo=True)
            result = node.run(
                "dd", "if=/dev/zero", f"of={ballast}", "bs=1M", sudo=True, check=False
            )
            assert not result.ok
        yield


def _is_mounted(node: Node) -> bool:
    return SOURCE in node.run("findmnt", "-no", "SOURCE", node.path(DATA), check=False).stdout


def _move_data(environment: Environment, nodes: Sequence[Node], *command: str) -> None:
    """Carry the data across a command that changes the file system of their directory."""
    running = [node for node in nodes if node.name in environment.provider.running()]
    with ExitStack() as stack:
        for unit in ("guard", "redis"):
            for node in (node for node in running if node.units.is_active(unit)):
                stack.callback(node.units.start, unit)
                node.units.hold(unit)
                node.units.kill(unit)
        for node in nodes:
            folder = node.path(DATA)
            for args in (
                ("cp", "-a", folder, f"{folder}-copy"),
                ("find", folder, "-mindepth", "1", "-delete"),
                (*command, folder),
                ("cp", "-aT", f"{folder}-copy", folder),
                ("rm", "-r", f"{folder}-copy"),
            ):
                node.run(*AS_ROOT, *args, sudo=True)
