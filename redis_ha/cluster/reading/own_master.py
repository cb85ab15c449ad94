"""Decide which of the masters that a Sentinel monitors is ours.

A Sentinel may also monitor other sets, even on our machines, and may know ours by a former name.
Only address and port tell them apart.

The port is that of the inventory, or the one last applied to the node. The name saved in the file
can be out of date, so it never justifies a removal.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from redis_ha.cluster.reading import config_file

Masters = Mapping[str, Collection[tuple[str, ...]]]
"""By master name: the address and port of that master, and of its replicas."""


@dataclass(frozen=True)
class OwnServers:
    """How to recognize our Redis servers.

    Args:
        name: the master name in the inventory.
        ports: the port in the inventory, and those that the node has had last.
    """

    name: str
    addresses: Collection[str]
    ports: Collection[str]


@dataclass(frozen=True)
class OwnMaster:
    """The names of our master in one Sentinel.

    Args:
        former_names: its names other than the one in the inventory.
        doubt: why it is not certain which master is ours; if set, there are no former names.
    """

    former_names: tuple[str, ...] = ()
    doubt: str = ""


def identify(own: OwnServers, masters: Masters, recorded_name: str = "") -> OwnMaster:
    """Find our master among the masters that a Sentinel monitors.

    Args:
        recorded_name: the name for which its file was rendered. It may be out of date, so it can
            only raise a doubt.
    """
    ports = {
        name: {port for address, port in servers if address in own.addresses and port in own.ports}
        for name, servers in masters.items()
    }
    matches = tuple(name for name in masters if ports[name] and name != own.name)
    if ports.get(own.name):
        return OwnMaster(tuple(name for name in matches if ports[name] & ports[own.name]))
    if matches and own.name in masters:
        return OwnMaster(doubt=f"the Sentinel already monitors another Redis as {own.name}")
    if matches and not set.intersection(*(ports[name] for name in matches)):
        return OwnMaster(
            doubt=f"{' and '.join(matches)} both point to this set's nodes, on different ports"
        )
    if not matches and own.name not in masters and recorded_name in masters:
        return OwnMaster(
            doubt=f"{recorded_name} was its name, but now has a different address or port"
        )
    return OwnMaster(matches)


def in_config(own: OwnServers, text: str) -> OwnMaster:
    """Find our master in the configuration file of a Sentinel."""
    settings = config_file.parse_config(text)
    masters = {
        name: {
            values[:2]
            for word in ("monitor", "known-replica", "known-slave")
            for values in settings.get(("sentinel", word, name), ())
            if values[1:]
        }
        for name in config_file.master_names(text)
    }
    return identify(own, masters, "".join(config_file.comments(text, config_file.MASTER)[-1:]))
