from redis_ha import roles


def title(environment):
    return environment.topology.table(roles.module("roles", "board").Board).title


def obstacle(environment):
    return "no such title" if title(environment) == "Blocked" else None


def consent(environment):
    return "all notices are removed" if title(environment) == "Empty" else None


def payloads(environment, nodes, log, *, is_check):
    log(f"packing notices, check: {is_check}")
    return {node.name: {"notices": f"for {node.name}".encode()} for node in nodes}


def facts(environment, node):
    return {"kernel": node.run("uname").stdout.strip()}


def variables(environment, node, held):
    return {"kernel": held["kernel"], "users": ["ann", "bob"]}


def settle(environment, node):
    node.run("touch", node.path("/srv/board/settled"))


def install_logins(run):
    run.log("the board has its login")
