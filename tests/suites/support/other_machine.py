"""Containers in the network of the nodes that do not belong to the environment."""

from ipaddress import IPv4Address
from typing import Any

from redis_ha import proc
from redis_ha.nodes.environment import Environment

OUTSIDER, CLIENT = 100, 200
"""Host numbers of containers in the network of the nodes."""
ASK = """
exec 3<>"/dev/tcp/{address}/{port}" || exit
printf '{command}\\r\\n' >&3
read -r -t 5 reply <&3
echo "$reply"
"""
ASK_WITH_TLS = """
printf '{command}\\r\\n' | timeout 2 openssl s_client -quiet -connect "{address}:{port}"
"""
REFUSED = "Connection refused"


def address_of(environment: Environment, host: int) -> str:
    """Return the address with this host number in the network of the nodes."""
    first = environment.node("redis1")
    return str(IPv4Address(first.address) + host - first.spec.host)


class Container:
    """A machine in the network of the nodes that does not belong to the environment."""

    def __init__(self, environment: Environment, host: int) -> None:
        provider: Any = environment.provider
        node = provider._containers()["redis1"]
        (network,) = node.attrs["NetworkSettings"]["Networks"]
        self.address = address_of(environment, host)
        where = ("--network", network, "--ip", self.address, "--entrypoint", "sleep")
        result = proc.run("docker", "run", "--detach", "--rm", *where, node.image.id, "600")
        self._id = result.checked("here").stdout.strip()

    def ask(self, address: str, port: int, command: str = "PING", *, tls: bool = False) -> str:
        """Return the reply to a command, or the reason why there is no connection."""
        script = (ASK_WITH_TLS if tls else ASK).format(address=address, port=port, command=command)
        shell = ("docker", "exec", "--interactive", self._id, "bash")
        result = proc.run(*shell, input_text=script, check=False, timeout_s=20)
        return REFUSED if REFUSED in result.stderr else (result.stdout + result.stderr).strip()

    def remove(self) -> None:
        proc.run("docker", "rm", "--force", self._id)
