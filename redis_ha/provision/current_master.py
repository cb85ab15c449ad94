"""Find the master to render the files for: ask the servers, or else read their files."""

from collections import Counter

from redis_ha.cluster.reading import config_file, own_master
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.provision import files as provision_files


def find_master(environment: Environment, snapshot: Snapshot) -> str:
    """Return the name of the master for the nodes' configuration.

    This is the last known master, or else the first one in the inventory. If its data are not the
    newest, the guards replace it.
    """
    return named_master(environment, snapshot) or environment.topology.first_master.name


def named_master(environment: Environment, snapshot: Snapshot) -> str | None:
    """Return the last known master, or None if it is unknown.

    The Sentinels decide. If none responds, use the master of the running replicas, or the only
    running master. If no Redis is running, use the configuration files of the Sentinels.
    """
    if master := snapshot.named_master():
        return master
    addresses = Counter(server.follows for server in snapshot.replicas if server.follows)
    for address, _ in addresses.most_common():
        if node := environment.node_at(str(address)):
            return node.name
    return snapshot.master or master_in_files(environment)


def master_in_files(environment: Environment) -> str | None:
    """Return the master in the Sentinel configuration with the highest epoch.

    Return None if two files have that epoch but different masters.
    """
    files = for_each(environment.sentinel_nodes, provision_files.read_configs)
    masters = []
    for node in environment.sentinel_nodes:
        texts = (files[node.name][name] for name in node.processes.of("sentinel").names)
        for text in filter(None, texts):
            epoch, address = _monitored_address(environment, node, text)
            if master := environment.node_at(address):
                masters.append((epoch, master.name))
    newest = {name for epoch, name in masters if epoch == max(masters)[0]}
    return newest.pop() if len(newest) == 1 else None


def _monitored_address(environment: Environment, node: Node, text: str) -> tuple[int, str]:
    """Return the configuration epoch and the address of the master in a Sentinel's file.

    The file may still use an old master name.
    """
    settings = config_file.parse_config(text)
    name = environment.topology.sentinel.master_name
    if (*config_file.MONITOR, name) not in settings:
        master = own_master.in_config(provision_files.own_servers(environment, node), text)
        name = next(iter(master.former_names), name)
    epoch = settings.get(("sentinel", "config-epoch", name), (("0",),))
    monitor = settings.get((*config_file.MONITOR, name), ((),))
    return int(epoch[0][0]), "".join(monitor[-1][:1])
