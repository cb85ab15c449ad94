from redis_ha.endpoint import endpoint
from redis_ha.nodes import Node, loopback
from redis_ha.nodes.environment import Environment
from redis_ha.services.running import Told
from redis_ha.services.snapshot import Snapshot


def detail(environment: Environment, node: Node) -> str:
    return endpoint(loopback(node), node.processes.of_folders().named("board").port)


def tell(environment: Environment, node: Node, snapshot: Snapshot) -> Told:
    ailing = [view.name for view in snapshot.nodes if view.ails or not view.runs]
    problem = f"{node.name}: no notices from {', '.join(ailing)}" if ailing else None
    return Told(f"shows {snapshot.voted_master}", problem=problem)


def found_on(node: Node) -> str:
    return node.run("uname").stdout.strip()
