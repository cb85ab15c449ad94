"""The names that a set has on its nodes: directories, units and system users.

Python and templates read them from a `Layout`. Scripts source `SCRIPT`, which each upload replaces
with the node's values. Constants and roles use the default paths, and `path` translates them.
"""

import re
import shlex
from dataclasses import asdict, dataclass

from redis_ha.roles.file import UNITS

SCRIPT = "provision/common/layout.sh"
INSTANCE = re.compile(r"^(?!(ha|web|commander)$)[a-z][a-z0-9]{0,11}$")
"""The names of instances. The exceptions are taken, and firewalld limits the length."""
INSTANCES = "/var/lib/redis-sets"
"""The directory with an entry for each named set of a machine."""
DIRECTORIES = ("config", "tool_config", "proxy_config", "state", "scripts")
UNIT_PATH = re.compile(rf"{UNITS}/redis-(?P<service>\w+@?)\.service(?P<drop_in>\.d/.+)?")
MONITOR_PATH = re.compile(rf"(/etc|/opt|{UNITS})/redis-ha-(monitor|backup)\b")


@dataclass(frozen=True)
class Layout:
    """The names of one set. The defaults follow the distribution's packages.

    Args:
        instance: the inventory key of that name; empty for the set without a name.
        config: the directory with the files of Redis and Sentinel.
        tool_config: the directory with the certificates and the firewall rules.
        state: the directory with the records of redis-ha and of the guard.
        scripts: the directory with the programs of redis-ha.
        programs: the directory with redis-server; empty if that is on PATH.
        prefix: the start of the names of units.
        redis_units: the possible names of Redis's unit. Debian has `redis-server` with the alias
            `redis`, Enterprise Linux has `redis`.
        drop_in: the name of our drop-in for the unit of a server.
        label: the start of the names of markers, uploads and timers.
        firewall: the name of the firewalld policy, and the start of that of the nftables table.
        product: the start of the names of the packages; empty if the machine decides.
    """

    instance: str = ""
    config: str = "/etc/redis"
    tool_config: str = "/etc/redis-ha"
    guard_config: str = "/etc/redis/guard.conf"
    proxy_config: str = "/etc/redis-proxy"
    data: str = "/var/lib/redis"
    state: str = "/var/lib/redis-ha"
    scripts: str = "/usr/local/lib/redis-ha"
    programs: str = ""
    account: str = "redis"
    group: str = "redis"
    proxy_account: str = "redis-ha-proxy"
    prefix: str = "redis"
    redis_units: tuple[str, ...] = ("redis.service", "redis-server.service")
    drop_in: str = "10-redis-ha.conf"
    label: str = "redis-ha"
    firewall: str = "redis_ha"
    product: str = ""

    @classmethod
    def of(cls, instance: str) -> "Layout":
        """Return the names of an instance.

        None matches what a purge or `leave` of the set without a name deletes, in any release.
        """
        if not instance:
            return cls()
        name, etc = f"redis-{instance}", f"/etc/redis-sets/{instance}"
        return cls(
            instance=instance,
            config=f"{etc}/redis",
            tool_config=etc,
            guard_config=f"{etc}/redis/guard.conf",
            proxy_config=f"{etc}/proxy",
            data=f"{INSTANCES}/{instance}/data",
            state=f"{INSTANCES}/{instance}/state",
            scripts=f"/usr/local/lib/redis-sets/{instance}",
            account=name,
            group=name,
            proxy_account=f"{name}-proxy",
            prefix=name,
            redis_units=(f"{name}-server.service",),
            drop_in="10-redis-set.conf",
            label=name,
            firewall=f"redis_{instance}",
        )

    @property
    def owner(self) -> str:
        """Return the user and the group of the servers, as `chown` takes them."""
        return f"{self.account}:{self.group}"

    @property
    def monitor_account(self) -> str:
        return f"{self.label}-monitor"

    @property
    def as_redis(self) -> tuple[str, ...]:
        """Return the prefix with which root runs a command as the user of the servers."""
        return ("setpriv", f"--reuid={self.account}", f"--regid={self.group}", "--init-groups")

    @property
    def data_mounts(self) -> list[str]:
        """Return the names that systemd would give to mounts at and above the data directory."""
        escaped = re.sub(r"[^\w./]", lambda match: f"\\x{ord(match[0]):02x}", self.data)
        parts = escaped.strip("/").split("/")
        return [f"{'-'.join(parts[:depth])}.mount" for depth in range(1, len(parts) + 1)]

    def unit(self, service: str) -> str:
        """Return the unit of a service, such as `guard` or `sentinel@26380`."""
        return f"{self.prefix}-{service}.service"

    def drop_in_of(self, unit: str) -> str:
        """Return the path of our drop-in for the unit of a server."""
        return f"{UNITS}/{unit}.d/{self.drop_in}"

    def path(self, default: str) -> str:
        """Return this set's path for one of the default layout. Any other path is unchanged."""
        # Not what is below the data directory: an adopted server may keep anything there.
        exact = {
            DEFAULT_LAYOUT.data: self.data,
            DEFAULT_LAYOUT.guard_config: self.guard_config,
            DEFAULT_LAYOUT.drop_in_of(DEFAULT_LAYOUT.redis_units[0]): self.drop_in_of(
                self.redis_units[0]
            ),
        }
        if default in exact:
            return exact[default]
        if MONITOR_PATH.match(default):
            return default.replace(DEFAULT_LAYOUT.label, self.label, 1)
        if match := UNIT_PATH.fullmatch(default):
            drop_in = (match["drop_in"] or "").replace(DEFAULT_LAYOUT.drop_in, self.drop_in)
            return f"{UNITS}/{self.unit(match['service'])}{drop_in}"
        for name in DIRECTORIES:
            directory = getattr(DEFAULT_LAYOUT, name)
            if f"{default}/".startswith(f"{directory}/"):
                return default.replace(directory, getattr(self, name), 1)
        return default

    def ownership(self, owner: str, group: str) -> tuple[str, str]:
        """Return this set's owner and group for those of a file in the default layout."""
        groups = {
            DEFAULT_LAYOUT.group: self.group,
            DEFAULT_LAYOUT.proxy_account: self.proxy_account,
        }
        owners = {
            DEFAULT_LAYOUT.account: self.account,
            DEFAULT_LAYOUT.monitor_account: self.monitor_account,
        }
        return owners.get(owner, owner), groups.get(group, group)

    def as_upload(self) -> dict[str, bytes]:
        """Return `SCRIPT` with these names."""
        values = asdict(self) | {"redis_units": ",".join(self.redis_units)}
        lines = (f"SET_{name.upper()}={shlex.quote(value)}\n" for name, value in values.items())
        return {SCRIPT: "".join(lines).encode()}


DEFAULT_LAYOUT = Layout()
PROXY_CONFIG = f"{DEFAULT_LAYOUT.proxy_config}/proxy.json"
HAPROXY_CONFIG = f"{DEFAULT_LAYOUT.proxy_config}/haproxy.cfg"
"""What a node of a release up to 0.11.0 has instead, until `up` replaces its proxy."""
