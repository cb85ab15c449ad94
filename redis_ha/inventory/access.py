"""Access to the servers: ACL users, and the networks that may connect."""

import json
from collections.abc import Iterator
from typing import Annotated, Any

from pydantic import (
    Field,
    GetCoreSchemaHandler,
    GetJsonSchemaHandler,
    TypeAdapter,
)
from pydantic_core import CoreSchema, core_schema

from redis_ha.roles.adopted import is_adopted
from redis_ha.roles.users import DEFAULT, USERS
from redis_ha.values import (
    AnyNetwork,
    Contradiction,
    TextPattern,
    Unique,
    duplicates,
    table,
)

UserName = Annotated[
    str,
    TextPattern(
        r"^[a-z][a-z0-9_]{0,30}$", "up to 31 lower-case letters, digits and `_`, a letter first"
    ),
]
RulePattern = Annotated[
    str,
    TextPattern(
        r"^[^\s\"'\\\x00-\x1f\x7f]{1,200}$", "a pattern with `*`, `?`, `[…]`, without spaces"
    ),
]
"""A pattern for keys or channels in an ACL rule."""
FolderPath = Annotated[
    str,
    TextPattern(
        r"^([^\x00-\x1f\x7f ][^\x00-\x1f\x7f]{0,250})?$",
        "the path of a directory next to the inventory, or empty",
    ),
]
CommandName = Annotated[
    str,
    TextPattern(r"^[a-z][a-z._-]*(\|[a-z-]+)?$", "a command such as `sort` or `client|list`"),
]


@table
class ApplicationUser:
    """An ACL user of an application."""

    name: UserName
    """Its name. The password is generated."""
    keys: Annotated[tuple[RulePattern, ...], Field(min_length=1), *Unique] = ("*",)
    """Patterns of the keys that it may use, such as `shop:*`."""
    channels: Annotated[tuple[RulePattern, ...], *Unique] = ()
    """Patterns of the channels to which it may subscribe and publish."""
    read_only: bool = False
    """Whether it may only read."""
    commands: Annotated[tuple[CommandName, ...], *Unique] = ()
    """Additional commands that it may use."""
    database: int | None = None
    """Always refused, with the reason: Redis cannot limit a user to a database."""


class _SwitchOrList:
    """Makes a list of tables also accept `true` and `false`, also in quotes."""

    def __get_pydantic_core_schema__(
        self, source: type[Any], handler: GetCoreSchemaHandler
    ) -> CoreSchema:
        tables = TypeAdapter(source)

        def read(value: Any, _: object) -> Any:
            if isinstance(value, tuple):  # not from a file
                return value
            switch = {"true": True, "false": False}.get(str(value).lower())
            if switch is None and not isinstance(value, list):
                raise ValueError("takes `true`, `false` or a list of tables")
            # Pydantic has converted the value, and would reject it as not JSON.
            return tables.validate_json(json.dumps(value)) if switch is None else switch

        schema = handler(source)
        write = core_schema.wrap_serializer_function_ser_schema(
            lambda value, as_list: value if isinstance(value, bool) else as_list(value),
            schema=schema,
        )
        return core_schema.no_info_wrap_validator_function(read, schema, serialization=write)

    def __get_pydantic_json_schema__(
        self, schema: CoreSchema, handler: GetJsonSchemaHandler
    ) -> dict[str, Any]:
        return {**handler(schema), "type": ["boolean", "array"]}


@table
class Access:
    """Who may reach the servers, and with which rights."""

    allow_from: Annotated[tuple[AnyNetwork, ...], *Unique] = ()
    """Networks that may reach Redis, Sentinel and the console, besides the nodes and the
    operators' machines; `["nodes"]` admits only those. Without this key no port is closed. Does not
    apply to local nodes."""
    users: Annotated[tuple[ApplicationUser, ...], _SwitchOrList()] | None = None
    """Whether every program logs in as its own ACL user; `[[access.users]]` tables add users
    for applications. Without this key, a new set gets users, and an existing one is unchanged."""
    tls: bool = False
    """Whether Redis and Sentinel accept only TLS connections. Local nodes need a server built
    with TLS."""
    certificates: FolderPath = ""
    """A directory next to the inventory with your own certificates: `ca.crt`, and `NODE.crt` and
    `NODE.key` for each node; or `on-nodes` if something else puts them on the nodes. Without this
    key redis-ha creates a CA and the certificates."""
    default: bool = True
    """Whether clients may log in with a password alone. With users they have the rights of an
    application, and `RESTORE`."""
    restore: bool | None = Field(default=None, exclude=True)  # not stored: the users show it
    """Whether `app` and the users of `[[access.users]]` may run `RESTORE`, `FUNCTION RESTORE`
    and `FUNCTION FLUSH`. Without this key they may not in a new set, and an existing one is
    unchanged."""

    @property
    def applications(self) -> tuple[ApplicationUser, ...]:
        """Return the users of the inventory."""
        return self.users if isinstance(self.users, tuple) else ()

    @property
    def wants_users(self) -> bool | None:
        """Return True if there should be users; None to keep what is there."""
        return self.users if isinstance(self.users, bool | None) else True


OF_ALL_KEYS = frozenset({"flushdb", "flushall", "keys", "scan", "randomkey", "swapdb"})
"""Commands whose effect no key pattern limits."""
OWN_REDIS = "give this application its own Redis, with another inventory"
USER_DIRECTIVES = {
    "redis": ("masteruser",),
    "sentinel": ("sentinel auth-user", "sentinel sentinel-user"),
}
"""Directives that `access.users` sets."""
ON_NODES = "on-nodes"
"""As `access.certificates`: something else renews the certificates on the nodes."""
TLS_PREFIX = "tls-"
"""The beginning of the directives that `access.tls` sets."""


def starts_with_users(topology: Any) -> bool:
    """Return True if new nodes get users: unless the inventory turns them off or has its own."""
    has_logins = is_adopted(topology) or any(_own_logins(topology))
    return topology.table(Access).wants_users is not False and not has_logins


def _own_logins(topology: Any) -> Iterator[str]:
    """Yield the keys with which an inventory sets the user of replicas or Sentinels."""
    for name, directives in USER_DIRECTIVES.items():
        for directive in {*directives} & {*getattr(topology, name).directives}:
            yield f"{name}.directives.{directive}"


def access_contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check the users, and the directives that they set."""
    access = topology.table(Access)
    yield from duplicates("access.users.name", [user.name for user in access.applications])
    for number, user in enumerate(access.applications):
        yield from _user_problems(f"access.users[{number}]", user)
    if access.wants_users is False and not access.default:
        yield Contradiction("access.default", "without users, `default` is the only one")
    if access.wants_users:
        yield from (Contradiction(key, "is set by access.users") for key in _own_logins(topology))
    yield from _tls_problems(topology, access)


def _tls_problems(topology: Any, access: Access) -> Iterator[Contradiction]:
    """Yield keys that contradict `access.tls`."""
    if access.certificates and not access.tls:
        yield Contradiction("access.certificates", "needs `tls = true`")
    if not access.tls:
        return
    for name in USER_DIRECTIVES:
        for directive in getattr(topology, name).directives:
            if directive.startswith(TLS_PREFIX):
                yield Contradiction(f"{name}.directives.{directive}", "is set by access.tls")


def _user_problems(key: str, user: ApplicationUser) -> Iterator[Contradiction]:
    """Yield reserved user names, and restrictions that Redis cannot enforce."""
    if user.name in (*USERS, DEFAULT):
        yield Contradiction(
            f"{key}.name", f"`{user.name}` is reserved for redis-ha; choose another name"
        )
    if user.database is not None:
        yield Contradiction(
            f"{key}.database",
            f"Redis cannot limit a user to a database; use `keys`, or {OWN_REDIS}",
        )
    if "*" not in user.keys and (wide := sorted(OF_ALL_KEYS & {*user.commands})):
        yield Contradiction(
            f"{key}.commands",
            f"Redis cannot limit {', '.join(wide).upper()} to `keys`; {OWN_REDIS}",
        )
