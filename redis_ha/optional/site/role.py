"""An application server that receives the logins of its sites. The role has no process."""

from collections.abc import Iterator
from typing import Any

from redis_ha import roles
from redis_ha.inventory.site import SESSIONS_KIND, Site
from redis_ha.optional.proxy.role import Proxy
from redis_ha.roles import users
from redis_ha.roles.connection import Connection
from redis_ha.roles.role import Role, Spec
from redis_ha.values import Contradiction, duplicates

NAME = roles.SITE
KEY = "site.logins"


def contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check that the logins fit the nodes."""
    nodes = topology.nodes_with(NAME)
    named = {name for login in topology.table(Site).logins for name in login.nodes}
    for name in sorted(named - {node.name for node in nodes}):
        yield Contradiction(f"{KEY}.nodes", f"`{name}` is not a node with the role {NAME}")
    if topology.table(Site).logins and not nodes and not named:
        yield Contradiction(KEY, f"add `{NAME}` to the `roles` of the sites' servers")
    if any(login.name and login.kind != SESSIONS_KIND for login in topology.table(Site).logins):
        yield Contradiction(
            f"{KEY}.name", "a TYPO3 site gets its name from `typo3.settings --site`"
        )
    yield from dict.fromkeys(problem for node in nodes for problem in _problems(topology, node))


def _problems(topology: Any, node: Spec) -> Iterator[Contradiction]:
    logins = topology.table(Site).logins_on(node.name)
    if not logins:
        yield Contradiction(KEY, f"{node.name} has the role {NAME}, so it needs a `[[{KEY}]]`")
    yield from duplicates(KEY, [f"{login.kind} in {login.folder}" for login in logins])
    certificates = f"{topology.layout.tool_config}/tls"
    if any(login.folder == certificates for login in logins):
        yield Contradiction(f"{KEY}.folder", f"{certificates} is for the node's own certificates")
    has_handler = roles.PROXY in node.roles and topology.table(Proxy).php_sessions
    if not has_handler and any(login.kind == SESSIONS_KIND for login in logins):
        yield Contradiction(
            KEY, f"PHP sessions need the role proxy on {node.name}, and `proxy.php_sessions = true`"
        )


ROLE = Role(
    name=NAME,
    table=Site,
    contradictions=contradictions,
    after=("redis", "sentinel", roles.PROXY),
    optional="login for the sites",
    connections=lambda _: (
        Connection("redis", "site"),
        Connection("sentinel", "address of the master"),
    ),
    users=(users.APP,),
    serves_applications=True,
    keeps_own_ca=True,
    suits_named_set=True,
)
