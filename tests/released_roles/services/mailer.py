from redis_ha.cluster.judging.processes import ProcessHealth
from redis_ha.cluster.state import Snapshot
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment


def detail(environment: Environment, node: Node) -> str:
    return f"{node.address}:{node.processes.named('mailer').port}"


def tell(environment: Environment, node: Node, snapshot: Snapshot) -> ProcessHealth:
    failed = [state.name for state in snapshot.nodes if state.has_error]
    problem = f"{node.name}: no queue on {', '.join(failed)}" if failed else None
    return ProcessHealth(detail=f"reads {snapshot.majority_master}", problem=problem)


def found_on(node: Node) -> str:
    return node.run("uname").stdout.strip()
