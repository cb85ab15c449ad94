"""Adopted servers: installed by another tool, they keep their units, files and logins."""

from collections.abc import Iterator
from typing import Annotated, Any

from redis_ha.roles.layout import DEFAULT_LAYOUT, Layout
from redis_ha.values import Contradiction, TextPattern, Word, table

_PATH = r"(/[A-Za-z0-9._@+-]+)+"
NodePath = Annotated[str, TextPattern(rf"^{_PATH}$", "an absolute path without spaces")]
LogPath = Annotated[str, TextPattern(rf"^({_PATH})?$", "an absolute path, or nothing")]
Unit = Annotated[str, TextPattern(r"^\w[\w.@-]*\.service$", "a name such as `redis_6379.service`")]
User = Annotated[str, TextPattern(r"^[!-~]*$", "the name of an ACL user, or nothing")]


@table
class Adopted:
    """Servers that another tool installed. `adopt` writes this table."""

    redis_unit: Unit | None = None
    """The systemd unit of Redis. Without this key the servers are not adopted."""
    redis_config: NodePath = "/etc/redis/redis.conf"
    """Its configuration file."""
    redis_log: LogPath = ""
    """Its log file; by default the journal."""
    sentinel_units: tuple[Unit, ...] = ("redis-sentinel.service",)
    """The units of the Sentinels, in the order of `nodes.sentinels`."""
    sentinel_configs: tuple[NodePath, ...] = ("/etc/redis/sentinel.conf",)
    """Their configuration files."""
    sentinel_logs: tuple[LogPath, ...] = ("",)
    """Their log files."""
    data: NodePath = "/var/lib/redis"
    """The data directory of Redis."""
    programs: NodePath = "/usr/bin"
    """The directory that contains redis-server."""
    account: Word = "redis"
    """The system user of the servers."""
    group: Word = "redis"
    """Their group."""
    redis_user: User = ""
    """The ACL user for redis-ha in Redis; by default `default`."""
    sentinel_user: User = ""
    """The same in the Sentinels."""
    kernel: bool = False
    """Whether `provision` gives Redis the kernel settings and open files that it asks for."""

    @property
    def users(self) -> dict[str, str]:
        """Return the ACL users by role."""
        return {"redis": self.redis_user, "sentinel": self.sentinel_user}

    @property
    def layout(self) -> Layout:
        """Return the names of the adopted servers. Their directory does not get our files."""
        return Layout(
            guard_config=f"{DEFAULT_LAYOUT.tool_config}/guard.conf",
            data=self.data,
            programs=self.programs,
            account=self.account,
            group=self.group,
            redis_units=(str(self.redis_unit),),
        )


def is_adopted(topology: Any) -> bool:
    """Return True if another tool installed the servers of an inventory."""
    return topology.table(Adopted).redis_unit is not None


def is_own(topology: Any) -> bool:
    """Return True if redis-ha installs the servers of an inventory."""
    return not is_adopted(topology)


def contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check that the table describes all servers."""
    adopted = topology.table(Adopted)
    if is_own(topology):
        if adopted != Adopted():
            yield Contradiction("adopted.redis_unit", "is needed for the other keys of this table")
        return
    count = max((len(node.sentinels) for node in topology.nodes), default=0)
    for key in ("sentinel_units", "sentinel_configs", "sentinel_logs"):
        if len(getattr(adopted, key)) < count:
            yield Contradiction(
                f"adopted.{key}", f"needs {count} values, one for each Sentinel of a node"
            )
    if any(adopted.users.values()):
        for role in filter(topology.nodes_with, ("commander", "web")):
            yield Contradiction(
                "nodes.roles", f"{role} cannot log in to adopted servers as an ACL user"
            )
    if topology.redis.directives.get("appendonly") not in (True, False, "yes", "no"):
        yield Contradiction(
            "redis.directives.appendonly", "adopted servers need it, with `yes` or `no`"
        )
