from redis_ha import roles
from redis_ha.nodes.group import each
from redis_ha.providers import Tell
from redis_ha.tool import located
from redis_ha.wait import wait_until


def title(environment):
    return environment.topology.table(roles.module("roles", "board").Board).title


def obstacle(environment):
    return "no such title" if title(environment) == "Blocked" or not located("bash") else None


def consent(environment):
    return "all notices are removed" if title(environment) == "Empty" else None


def payloads(environment, nodes, tell: Tell, *, is_check):
    tell(f"packing notices, check: {is_check}")
    return each(nodes, lambda node: {"notices": f"for {node.name}".encode()})


def facts(environment, node):
    return {"kernel": node.run("uname").stdout.strip()}


def variables(environment, node, held):
    return {"kernel": held["kernel"], "users": ["ann", "bob"]}


def settle(environment, node):
    wait_until(lambda: node.units.is_active("board"), what="the board runs", timeout_s=30)
    node.run("touch", node.path("/srv/board/settled"))
