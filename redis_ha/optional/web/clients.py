"""Clients on the web node: visitors of its pages, and holders of session locks.

The program php/bin/visitors.php on the node runs them; `worker.ClientProcess` starts it by SSH.
"""

import json
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import asdict, dataclass, field

from redis_ha.drill.history import Operation
from redis_ha.drill.hooks import Progress
from redis_ha.drill.web_history import EDITOR, LOCK, PAGE, SESSION, VISITOR
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.roles import Hook

VISITORS, REQUESTS_PER_S, LOCKS = 25, 50.0, 3
"""Defaults: visitors, page requests per second, and sessions with a shared lock."""
SITE_REQUESTS_PER_S = 20.0
"""Default of page requests per second for a TYPO3 site."""
WARM_PAGES = {SESSION: 50, PAGE: 50, EDITOR: 3}
"""Pages that each kind needs before a fault: after 3 the editor has logged in."""
LOGGED_IN_PAGES = 2
"""Pages that prove a visitor's login: the first is only the reply to the form."""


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

    def warm_up(self, acknowledged: Sequence[Operation]) -> Iterator[Progress]:
        """Yield the progress of pages and of logins.

        Every visitor must have logged in: a fault during a login would look like a lost session.
        """
        counts = Counter(op.kind for op in acknowledged)
        for kind in (kind for kind in self.kinds if kind in WARM_PAGES):
            yield Progress(kind, counts[kind], WARM_PAGES[kind])
        if self.typo3 and VISITOR in self.kinds:
            pages = Counter(op.client for op in acknowledged if op.kind == VISITOR)
            logged_in = sum(count >= LOGGED_IN_PAGES for count in pages.values())
            yield Progress(VISITOR, logged_in, self.typo3.visitors)


SITE_LOAD = Hook[Callable[[Environment, Node, Collection[str], float], SiteLoad | None]](
    "drill", "site_load"
)
