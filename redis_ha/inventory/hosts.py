"""Existing machines: the table of the provider `hosts`, addresses, logins and passwords."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, Field

from redis_ha.values import Contradiction, TextPattern, Unique, duplicates, table


def _check_address(text: str) -> str:
    """Return an address in its usual form."""
    try:
        address = ip_address(text)
    except ValueError:
        raise ValueError("takes an address such as `10.0.0.11`; host names go in `login`") from None
    if address.is_loopback or address.is_unspecified or address.is_multicast or "%" in text:
        raise ValueError("takes an address at which the other nodes can reach this one")
    return str(address)


MachineAddress = Annotated[
    str,
    AfterValidator(_check_address),
    Field(
        json_schema_extra={
            "pattern": r"^[0-9a-fA-F.:]+$",
            "title": "an address such as `10.0.0.11` or `fd00::11`",
        }
    ),
]
_PLACE = (
    r"([^\s@,:\[\]]+@)?(\[[0-9a-fA-F:.]+\]|[0-9a-fA-F]*(:[0-9a-fA-F]*){2,}|[^\s@,:\[\]-][^\s@,:\[\]]*)"
    r"(:[0-9]{1,5})?"
)
LoginText = Annotated[
    str,
    TextPattern(rf"^({_PLACE})?$", "`USER@HOST:PORT` or an alias; user and port are optional"),
]
JumpText = Annotated[
    str,
    TextPattern(rf"^({_PLACE}(,{_PLACE})*)?$", "`USER@HOST:PORT`, several separated by commas"),
]


@dataclass(frozen=True)
class SshAddress:
    """A place to log in, as it is written.

    Args:
        host: a name, an address, or an alias of the SSH configuration.
        user: empty if it is not given.
        port: None if it is not given.
    """

    host: str
    user: str = ""
    port: int | None = None

    @classmethod
    def read(cls, text: str) -> "SshAddress":
        """Parse `USER@HOST:PORT`."""
        user, _, place = text.rpartition("@")
        if match := re.fullmatch(r"\[(.+)\](?::(\d+))?", place):
            return cls(match[1], user, int(match[2]) if match[2] else None)
        if place.count(":") != 1:  # a name, or an IPv6 address without a port
            return cls(place, user)
        host, _, port = place.partition(":")
        return cls(host, user, int(port))


PROMPT = "prompt"
_SOURCE = re.compile(r"(?P<kind>env|file|command):\s*(?P<value>\S.*)")
SOURCE_WORDS = "`prompt`, `env:NAME`, `file:PATH` or `command:COMMAND`"
PasswordSource = Annotated[
    str,
    Field(
        json_schema_extra={
            "pattern": r"^(prompt|(env|file|command):\s*\S.*)$",
            "title": SOURCE_WORDS,
        }
    ),
]
"""The source of a password. `hosts_contradictions` checks it. Its message leaves out the value,
which may be the password itself."""


def read_source(text: str) -> tuple[str, str] | None:
    """Return the kind and the value of a password's source; None if it is not valid."""
    if text == PROMPT:
        return PROMPT, ""
    match = _SOURCE.fullmatch(text)
    return (match["kind"], match["value"]) if match else None


DisturbingCommand = Literal[
    "benchmark",
    "down",
    "down --purge",
    "down --purge-data",
    "drill",
    "failover",
    "memory --fill",
    "restart",
    "restore",
    "write-and-read",
]


@table
class Hosts:
    """The existing machines."""

    user: Annotated[str, TextPattern(r"^[^\s@:,]*$", "the name of a user")] = ""
    """The SSH user; by default the one in `~/.ssh/config`, or your own user name."""
    port: Annotated[int, Field(ge=1, le=65535)] | None = None
    """The SSH port; by default the one in `~/.ssh/config`, or 22."""
    key: str = ""
    """The private key file. Without it, the keys in the agent and in `~/.ssh` are tried."""
    jump: JumpText = ""
    """The jump hosts, as for `ssh -J`."""
    password: PasswordSource = PROMPT
    """The source of the SSH password, for machines that accept no key."""
    passphrase: PasswordSource = PROMPT
    """The source of the key's passphrase."""
    sudo_password: PasswordSource = PROMPT
    """The source of the sudo password, if sudo asks for one."""
    allow: Annotated[tuple[DisturbingCommand, ...], *Unique] = ()
    """Commands that disturb clients or delete data, and are allowed here. Each also needs
    `--confirm` with the name of the environment."""
    packages: Annotated[str, TextPattern(r"^(/[^\x00-\x1f,]*)?$", "an absolute path")] = ""
    """A directory on each machine with package files, used instead of its repositories."""
    package_wait_s: Annotated[int, Field(ge=0, le=300)] = 120
    """How long to wait for another package manager to finish, in seconds."""


PASSWORDS = ("password", "passphrase", "sudo_password")


def hosts_contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check the addresses of existing machines, and the sources of passwords."""
    settings = topology.table(Hosts)
    for key in PASSWORDS:
        if read_source(getattr(settings, key)) is None:
            yield Contradiction(f"hosts.{key}", f"takes {SOURCE_WORDS}, not the password itself")
    addresses = {node.name: node.address for node in topology.nodes if node.address}
    if not addresses:
        return
    if missing := [node.name for node in topology.nodes if not node.address]:
        yield Contradiction(
            "nodes.address", f"{', '.join(missing)} has none, but other nodes have one"
        )
    yield from duplicates("nodes.address", addresses.values())
    if len({":" in address for address in addresses.values()}) > 1:
        yield Contradiction("nodes.address", "takes either IPv4 or IPv6 for all nodes")


FIRST_NUMBER = 11


def with_host_numbers(nodes: Any) -> Any:
    """Return the tables of nodes, with a host number for each that has only an address.

    So the inventory of existing machines can also be tried on containers.
    """
    if not isinstance(nodes, Sequence) or not all(isinstance(node, Mapping) for node in nodes):
        return nodes  # reading it reports the error
    used = {str(node.get("host")) for node in nodes}
    free = (n for n in range(FIRST_NUMBER, FIRST_NUMBER + 2 * len(nodes)) if str(n) not in used)
    return [
        {**node, "host": next(free)} if "address" in node and "host" not in node else node
        for node in nodes
    ]
