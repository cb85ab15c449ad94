"""The nodes' names and addresses as a managed block of a hosts file."""

from collections.abc import Iterator

from redis_ha import proc
from redis_ha.concurrency import for_each
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.templates import PROJECT

SCRIPT = "provision/common/hosts.sh"
BLOCK = "hosts"
"""The file in the state folder with a copy of the block in this machine's hosts file."""


def lines(environment: Environment) -> list[str]:
    """Return the entries, aligned."""
    return [f"{node.address:<15} {node.name}" for node in environment.nodes.values()]


def write(environment: Environment, *, local: bool) -> Iterator[str]:
    """Write the block on every node that has its own hosts file; yield the changed machines.

    Args:
        local: also write it to this machine's hosts file.

    Raises:
        RedisHaError: this machine's hosts file is not writable.
    """
    block = "".join(f"{line}\n" for line in lines(environment)).encode()
    instance = environment.topology.instance

    def write_on(node: Node) -> None:
        with uploaded(node, SCRIPT, {"block": block}) as script:
            name = f"nodes of {instance}" if instance else "nodes"
            script.run("--block", f"{script.folder}/block", "--name", name)

    yield from for_each([node for node in environment.nodes.values() if node.is_machine], write_on)
    if local:
        _write_here(environment, block)
        yield "this machine"


def forget(environment: Environment) -> None:
    """Remove the block from this machine's hosts file, if it was written there.

    Raises:
        RedisHaError: this machine's hosts file is not writable.
    """
    if (environment.folder / BLOCK).exists():
        _write_here(environment, b"")


def _write_here(environment: Environment, block: bytes) -> None:
    name = f"{environment.topology.name}-{environment.choice.name}"
    file = environment.folder / BLOCK
    file.write_bytes(block)
    flags = ("--block", str(file), "--name", name)
    result = proc.run("bash", str(PROJECT / SCRIPT), *flags, check=False)
    if not result.ok:
        raise RedisHaError(result.stderr.strip())
