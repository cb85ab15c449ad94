"""What a drill needs from the proxy, the web node and TYPO3, which are optional services."""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from threading import Event
from typing import NamedTuple, Protocol

from redis_ha.drill.history import Operation
from redis_ha.drill.web_history import EditedPage
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log
from redis_ha.roles import Hook

Kinds = Collection[str]
Sessions = Mapping[str, frozenset[str]]


class ClientProgram(Protocol):
    """A client that runs as a separate program; see `worker.ClientProcess`."""

    @property
    def name(self) -> str:
        """Return its name for messages."""

    @property
    def command(self) -> tuple[str, ...]:
        """Return the command that starts it from this machine."""

    @property
    def servers(self) -> Mapping[str, str]:
        """Return the name of every Redis by address."""

    def config_line(self, prefix: str) -> str:
        """Return its configuration as one line of JSON."""


class Progress(NamedTuple):
    """How much a kind of client has done of what must precede a fault."""

    kind: str
    done: int
    required: int


class WebProgram(ClientProgram, Protocol):
    """The clients on a web node."""

    def warm_up(self, acknowledged: Sequence[Operation]) -> Iterable[Progress]:
        """Return the progress of its kinds of client."""


class VisitedSite(Protocol):
    """The site of `--site`, whose visitors are threads of the load process."""

    @property
    def url(self) -> str:
        """Return its address as the user typed it."""

    def visitors(self, done: Event) -> Iterable[Iterator[Operation]]:
        """Return the requests of each visitor, which continue until `done` is set."""


class ProxySettings(NamedTuple):
    """The port of the proxies, and whether they confirm writes."""

    port: int
    confirms: bool


# The proxy
PROXY_SETTINGS = Hook[Callable[[Inventory], ProxySettings]]("drill", "proxy_settings")

# The web node and the TYPO3 site
DEADLINES = Hook[Callable[[Environment], Mapping[str, float]]]("drill", "deadlines")

# The web node
PHP_COMMAND = Hook[Callable[[Node, str, Iterable[str]], tuple[str, ...]]]("drill", "php_command")
WEB_LOAD = Hook[Callable[[Environment, Node, Kinds, float | None], WebProgram]]("drill", "web_load")
SESSION_HANDLER = Hook[Callable[[Environment], str]]("drill", "session_handler")
SESSIONS = Hook[Callable[[Environment, Node, str], Sessions]]("drill", "drill_sessions")
REMOVE_SESSIONS = Hook[Callable[[Environment, Node, str], None]]("drill", "remove_sessions")
SITE_HOST = Hook[Callable[[str], str]]("site", "host_of")
EXPLORE = Hook[Callable[[Environment, str, float | None, Log], VisitedSite]]("site", "explore")

# The TYPO3 site
ADD_ON = Hook[Callable[[str], Environment | None]]("ddev", "find_add_on")
REQUIRE_FAULT = Hook[Callable[[Environment, str], None]]("ddev", "require_fault")
EDITED_PAGES = Hook[Callable[[Environment, Node, Iterable[str]], dict[str, EditedPage]]](
    "drill", "read_edited_pages"
)
MODES = Hook[Iterable[str]]("settings", "MODES")
MODE = Hook[Callable[[Inventory], str]]("drill", "site_mode")
TEMPORARY_MODE = Hook[Callable[[Environment, str, Log], AbstractContextManager[Environment]]](
    "drill", "temporary_mode"
)
