"""Clients on the web node: visitors of its pages, and holders of session locks.

The program php/bin/visitors.php on the node runs them; `worker.ClientProcess` starts it by SSH.
"""

import json
from collections.abc import Collection
from dataclasses import asdict, dataclass, field

from redis_ha.drill.history import SITE_PAGE
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.roles import TYPO3, WEB

SESSION, LOCK = "php-session", "php-lock"
PAGE, VISITOR, EDITOR = "typo3-page", "typo3-visitor", "typo3-editor"
OF_PAGE = (SESSION, LOCK)
"""Kinds of client that need a web node without a TYPO3 site."""
VISIT_KINDS = (*OF_PAGE, PAGE, VISITOR, EDITOR)
"""Kinds of client that need a web node."""
NOW, BACKEND = "typo3-now", "typo3-backend"
"""Further kinds in the history of a TYPO3 site: with `typo3-page` the page with an uncached part,
with `typo3-editor` the backend pages that save nothing."""
OF_SITE = (PAGE, NOW, VISITOR, BACKEND, EDITOR)
ALL_KINDS = (*OF_PAGE, *OF_SITE, SITE_PAGE)
"""All kinds of web clients in histories."""
LOGGED_OUT = "logged out"
"""The error of a page whose visitor lost the session and got a new one."""
WENT_BACK = "counter went back"
"""The error of a page with an older session than on an earlier page."""
OLD_TEXT = "old text"
"""The error of a page with an older text than one that was saved before the request."""


@dataclass(frozen=True)
class SiteLoad:
    """The load of a TYPO3 site.

    Args:
        kinds: kinds of client, of `PAGE`, `VISITOR`, `EDITOR`.
        requests_per_s: page requests per second of all kinds together; each kind has a fixed share.
        visitors: number of visitors with a login.
        editor_password, visitor_password: of the accounts `editor` and `visitor`.
        pages: the paths of the pages to request in a project of one's own; empty for the sample.
        first_record, cookies: of the users that were added to the project.
    """

    kinds: tuple[str, ...]
    requests_per_s: float
    editor_password: str = field(repr=False)
    visitor_password: str = field(repr=False)
    visitors: int = 10
    pages: tuple[str, ...] = ()
    first_record: int = 0
    cookies: tuple[str, ...] = field(default=(), repr=False)


@dataclass(frozen=True)
class WebLoad:
    """The load of one web node.

    Args:
        node: its name.
        command: runs the program on the node, from this machine.
        address: address of its pages, as seen from the node.
        servers: the name of every Redis by address.
        visitors: number of visitors with a session each.
        requests_per_s: their page requests per second, all together.
        locks: number of sessions whose lock two requests share in turn.
        typo3: load of its TYPO3 site.
    """

    node: str
    command: tuple[str, ...]
    address: str
    port: int
    servers: dict[str, str]
    visitors: int = 0
    requests_per_s: float = 50.0
    locks: int = 0
    typo3: SiteLoad | None = None

    @property
    def kinds(self) -> tuple[str, ...]:
        """Return the kinds of client in this load."""
        counts = {SESSION: self.visitors, LOCK: self.locks}
        kinds = (kind for kind, count in counts.items() if count)
        return (*kinds, *(self.typo3.kinds if self.typo3 else ()))

    @property
    def name(self) -> str:
        return self.node

    def config_line(self, prefix: str) -> str:
        """Return the configuration for the program as JSON in one line."""
        return json.dumps({**asdict(self), "prefix": prefix})


VISITORS, REQUESTS_PER_S, LOCKS = 25, 50.0, 3
"""Defaults: visitors, page requests per second, and sessions with a shared lock."""
SITE_REQUESTS_PER_S = 20.0
"""Default of page requests per second for a TYPO3 site."""


def require_site(environment: Environment, kinds: Collection[str]) -> list[Node]:
    """Return the node for these kinds of client; none without any kind.

    Raises:
        RedisHaError: there is no web node.
    """
    role = TYPO3 if set(kinds) & set(OF_SITE) else WEB
    nodes = environment.nodes_with(role) if kinds else []
    if kinds and not nodes:
        raise RedisHaError(
            f"--clients: {', '.join(kinds)}: no node of `{environment.topology.name}` has the role "
            f"`{role}`"
        )
    return nodes[:1]
