"""Certificates that another tool renews on the nodes. The servers only need to reload them."""

from collections.abc import Iterator

from cryptography import x509

from redis_ha.cluster.reading.certificates import served_certificates
from redis_ha.concurrency import for_each
from redis_ha.errors import CommandFailed, RedisHaError
from redis_ha.nodes import Node, uploaded
from redis_ha.nodes.certificates import hexadecimal, join_authorities
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import NODE_CA
from redis_ha.roles.sentinel import NAME as SENTINEL
from redis_ha.text import last_line

SCRIPT = "provision/redis/certificate.sh"


def read_serial(node: Node) -> str:
    """Return the serial number of a node's certificate, in hexadecimal.

    Raises:
        RedisHaError: the certificate is not valid for the node.
    """
    with uploaded(node, SCRIPT) as script:
        try:
            output = script.run("--address", node.address, *node.provision_flags()).stdout
        except CommandFailed as error:
            reason = last_line(error.output).partition(": ")[2]
            raise RedisHaError(f"access.certificates: {node.name}: {reason}") from None
    return hexadecimal(x509.load_pem_x509_certificate(output.encode()).serial_number)


def read_authorities(environment: Environment) -> str:
    """Validate the certificates of all nodes, and return their CAs.

    Raises:
        RedisHaError: a certificate is not valid for its node; nothing was changed.
    """
    nodes = environment.server_nodes
    for_each(nodes, read_serial)
    texts = for_each(nodes, lambda node: node.read(node.path(NODE_CA))[node.path(NODE_CA)] or "")
    return join_authorities(*texts.values())


def outdated_sentinels(environment: Environment) -> Iterator[tuple[Node, str]]:
    """Yield the node and process name of each Sentinel that still serves an old certificate."""
    shown = {entry.server: entry.serial for entry in served_certificates(environment)}
    for node in environment.sentinel_nodes:
        serial = read_serial(node)
        for process in node.processes.of(SENTINEL):
            if shown[f"Sentinel {node.name}:{process.port}"] not in ("", serial):
                yield node, process.name
