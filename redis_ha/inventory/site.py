"""The folders in which application servers receive the logins of their sites."""

import posixpath
import re
from typing import Annotated, Any, Literal

from pydantic import AfterValidator, SerializerFunctionWrapHandler, model_serializer

from redis_ha.values import Name, TextPattern, Unique, table

SESSIONS_KIND = "php-sessions"
DEFAULT_SITE = "default"
"""The site whose keys have no prefix of their own, as those of all sites up to 0.11.0."""
SITE_NAME = TextPattern(r"^[A-Za-z0-9][A-Za-z0-9-]*$", "letters, digits and `-`, such as `shop`")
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
    name: Annotated[str, SITE_NAME] | None = None
    """With `php-sessions`, the name of the site. Only logins with equal names share their sessions.
    By default it follows from the folder: `etc-shop` for `/etc/shop`."""

    @property
    def site(self) -> str:
        """Return the name of the site. Its whole path counts: many folders are called `config`."""
        return self.name or "-".join(re.findall(r"[A-Za-z0-9]+", self.folder)) or "site"

    @model_serializer(mode="wrap")
    def _without_unset_name(self, serialize: SerializerFunctionWrapHandler) -> dict[str, Any]:
        """Keep a login equal to its record of a release that had no names."""
        return {key: value for key, value in serialize(self).items() if value is not None}


@table
class Site:
    """What the nodes with the role `site` receive."""

    logins: tuple[SiteLogin, ...] = ()
    """One table for each folder."""

    @property
    def session_logins(self) -> list[SiteLogin]:
        return [login for login in self.logins if login.kind == SESSIONS_KIND]

    def logins_on(self, node: str) -> list[SiteLogin]:
        """Return the logins of a node that has the role."""
        return [login for login in self.logins if not login.nodes or node in login.nodes]
