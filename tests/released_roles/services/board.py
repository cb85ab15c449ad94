from redis_ha.cluster.judging.processes import ProcessHealth


def detail(environment, node):
    return f"{node.address}:{node.processes.named('board').port}"


def tell(environment, node, snapshot):
    failed = [state.name for state in snapshot.nodes if state.has_error]
    problem = f"{node.name}: no notices from {', '.join(failed)}" if failed else None
    return ProcessHealth(f"shows {snapshot.majority_master}", problem=problem)


def found_on(node):
    return node.run("uname").stdout.strip()
