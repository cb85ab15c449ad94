"""The folders in which application servers receive the logins of their sites."""

import posixpath
from typing import Annotated, Literal

from pydantic import AfterValidator

from redis_ha.values import Name, TextPattern, Unique, table

Folder = Annotated[
    str,
    TextPattern(
        r"^(/+\.?[A-Za-z0-9_][A-Za-z0-9._@+-]*)+/*$",
        "an absolute path such as `/etc/site`, without spaces or `..`",
    ),
    AfterValidator(lambda path: posixpath.normpath(f"/{path.lstrip('/')}")),
]
Group = Annotated[
    str, TextPattern(r"^[A-Za-z0-9_][A-Za-z0-9._@-]{0,62}$", "the name or the number of a group")
]


@table
class SiteLogin:
    """The login of one site."""

    kind: Literal["typo3", "php-sessions"]
    """`typo3` installs `redis-password`, `sentinel-password` and, with TLS, `ca.crt`.
    `php-sessions` installs `sessions.json`."""
    folder: Folder
    """The folder for these files, outside the document root. No part of it may be a link."""
    group: Group
    """The group of the site's PHP. Only this group can read the files."""
    nodes: Annotated[tuple[Name, ...], *Unique] = ()
    """The nodes that get this login; by default all with the role `site`."""


@table
class Site:
    """What the nodes with the role `site` receive."""

    logins: tuple[SiteLogin, ...] = ()
    """One table for each folder."""

    def logins_on(self, node: str) -> list[SiteLogin]:
        """Return the logins of a node that has the role."""
        return [login for login in self.logins if not login.nodes or node in login.nodes]
