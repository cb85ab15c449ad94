"""What remains of HAProxy, the proxy of releases up to 0.11.0, until `up` has replaced it.

provision/proxy/haproxy.sh makes that change.
"""

import re

from redis_ha.errors import NotApplicable
from redis_ha.nodes import Node, loopback, read_file
from redis_ha.optional.proxy.role import STATUS
from redis_ha.roles.layout import HAPROXY_CONFIG
from redis_ha.templates import FILES

TEMPLATE = FILES / "proxy/haproxy.cfg.j2"
MASTER = re.compile(
    r"^redis,(?!hold,|hold_2,|BACKEND,)([^,]+?)(?:_tls)?,(?:[^,]*,){15}(?!DOWN)", re.M
)
"""Matches the row of a status page for the server that gets the connections."""


def is_on(node: Node) -> bool:
    """Return True if a node still has HAProxy's configuration."""
    return bool(read_file(node, HAPROXY_CONFIG))


def read_master(node: Node, status_port: int, timeout_s: float) -> str | None:
    """Return the node to which HAProxy forwards, according to the script of its release."""
    arguments = (node.path(STATUS), loopback(node), str(status_port), node.path(HAPROXY_CONFIG))
    match = MASTER.search(node.run("bash", *arguments, timeout_s=timeout_s).stdout)
    return match[1] if match else None


def require_no_template() -> None:
    """Check that no edited template is left over: Git keeps it at an update.

    Raises:
        NotApplicable: there is one.
    """
    if TEMPLATE.exists():
        raise NotApplicable(
            f"{TEMPLATE} has no effect, because the proxy is no longer HAProxy",
            fix="check that you can do without your edits, or set them in `[proxy]`; then delete "
            "the file",
        )
