"""What a drill needs of the web node and the TYPO3 site. They offer it in their modules `drill`."""

from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import AbstractContextManager

from redis_ha.drill.web.edits import EditedPage
from redis_ha.drill.web.web_clients import SiteLoad, WebLoad
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log
from redis_ha.roles import Hook

Kinds = Collection[str]
Sessions = Mapping[str, frozenset[str]]

# The web node and the TYPO3 site
DEADLINES = Hook[Callable[[Environment], Mapping[str, float]]]("drill", "deadlines")

# The web node
PHP_COMMAND = Hook[Callable[[Node, str, Iterable[str]], tuple[str, ...]]]("drill", "php_command")
WEB_LOAD = Hook[Callable[[Environment, Node, Kinds, float], WebLoad]]("drill", "web_load")
SESSION_HANDLER = Hook[Callable[[Environment], str]]("drill", "session_handler")
SESSIONS = Hook[Callable[[Environment, Node, str], Sessions]]("drill", "drill_sessions")
REMOVE_SESSIONS = Hook[Callable[[Environment, Node, str], None]]("drill", "remove_sessions")

# The TYPO3 site
SITE_LOAD = Hook[Callable[[Environment, Node, Kinds, float], SiteLoad | None]]("drill", "site_load")
EDITED_PAGES = Hook[Callable[[Environment, Node, Iterable[str]], dict[str, EditedPage]]](
    "drill", "read_edited_pages"
)
MODES = Hook[Iterable[str]]("settings", "MODES")
MODE = Hook[Callable[[Inventory], str]]("drill", "site_mode")
TEMPORARY_MODE = Hook[Callable[[Environment, str, Log], AbstractContextManager[Environment]]](
    "drill", "temporary_mode"
)
