"""Steps that several suites take on a running set."""

from contextlib import suppress

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import connection, redis_client, send
from redis_ha.errors import Unreachable
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment, opened
from redis_ha.providers import PowerControl
from redis_ha.provision import apply, plan
from redis_ha.provision.request import ProvisionRequest
from redis_ha.wait import now_s, pause_until

SHUTDOWN_S = 8


def restart_by_systemd(environment: Environment, node: Node, command: str) -> None:
    """Run a command of `systemctl` that may reboot the node, and bring the node back."""
    assert isinstance(environment.provider, PowerControl)
    with suppress(Unreachable):
        node.run("systemctl", *command.split(), sudo=True, check=False)
    pause_until(now_s() + SHUTDOWN_S)
    environment.provider.restore_power([node.name])  # a container does not start again by itself
    node.close()


def on_master(inv, *command):
    with opened(str(inv.inventory), inv.provider) as environment:
        master = environment.node(query.read_snapshot(environment).master)
        with redis_client(environment, master) as client:
            return client.execute_command(*command)


def provision(environment: Environment) -> list[str]:
    """Apply the inventory with all roles; return the results of its steps."""
    results: list[str] = []
    apply.provision(
        environment,
        plan.available_roles(environment),
        lambda step: results.append(step.result),
        print,
        ProvisionRequest(confirm_tls=lambda _: True),
    )
    return results


TAKES_OVER_S = 60
"""After an election without a winner, Sentinel repeats it 20 s later."""


def acl_log(environment: Environment, *words: str) -> list[str]:
    """Return the refused logins and commands of all servers, without those of held ones."""
    entries = []
    for node in environment.redis_nodes:
        for role, port in (("redis", 6379), ("sentinel", node.spec.sentinels[0])):
            options = environment.client_options(role)
            with connection(node.name, node.address, port, **options) as client:
                reply = send(client, "ACL", "LOG", *words)
                entries += [f"{node.name} {role}: {entry}" for entry in reply if entry != "O"]
    return [] if words else [entry for entry in entries if "'username', 'held" not in entry]


def kill_master(environment: Environment) -> None:
    """Kill the master, and start it again when another node has taken over."""
    old = environment.node(str(query.read_snapshot(environment).master))
    old.units.hold("redis")
    old.units.kill("redis")
    snapshot = wait.wait_at_most(
        environment, lambda now: now.master not in (None, old.name), TAKES_OVER_S
    )
    old.units.start("redis")
    assert snapshot.master not in (None, old.name)
    wait.wait_healthy(environment)
