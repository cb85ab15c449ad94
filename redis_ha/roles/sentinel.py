"""The Sentinels, which monitor the master and replace it. A node may have several."""

from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from math import ceil
from pathlib import Path
from typing import Annotated, Any

from pydantic import BeforeValidator, Field, WithJsonSchema

from redis_ha import input_files
from redis_ha.roles import redis
from redis_ha.roles.adopted import Adopted, is_adopted, is_own
from redis_ha.roles.connection import Connection, Outside
from redis_ha.roles.file import UNITS, File
from redis_ha.roles.layout import DEFAULT_LAYOUT, Layout
from redis_ha.roles.process import Process, Program
from redis_ha.roles.redis import ACCOUNT, FOLDER
from redis_ha.roles.role import Role, Spec, Topology
from redis_ha.templates import read_source, render
from redis_ha.values import (
    HOUR_MS,
    Contradiction,
    Directives,
    Positive,
    ScriptPath,
    Setting,
    Word,
    settings_of,
    table,
)

UNIT_CONFIGS = {
    DEFAULT_LAYOUT.unit("sentinel"): "sentinel.conf",
    DEFAULT_LAYOUT.unit("sentinel@"): "sentinel-%i.conf",
}
"""The unit of a node's first Sentinel and the template for the others, with their files."""
SCRIPT_NAMES = {
    "notification_script": "notification.sh",
    "client_reconfig_script": "client-reconfig.sh",
}
"""The names of the scripts on the nodes, by their key in `[sentinel]`."""


def script_text(key: str, topology: Any) -> str | None:
    """Return the text of a script, None if the inventory does not set its key."""
    path = _script_path(topology, key)
    return input_files.read_text(path, input_files.SCRIPT) if path else None


def timeout_drop_in(topology: Any) -> str | None:
    """Return the systemd setting that allows scripts, None if there are none."""
    has_scripts = any(_script_path(topology, key) for key in SCRIPT_NAMES)
    return render("sentinel/20-scripts.conf.j2", layout=topology.layout) if has_scripts else None


SCRIPT_FILES = (
    *(
        File("", f"{FOLDER}/{name}", mode=0o750, group=ACCOUNT, made=partial(script_text, key))
        for key, name in SCRIPT_NAMES.items()
    ),
    *(
        File(
            "",
            f"{UNITS}/{unit}.d/20-scripts.conf",
            only_machines=True,
            made=timeout_drop_in,
        )
        for unit in UNIT_CONFIGS
    ),
)


def script_contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check that Sentinel can run the scripts."""
    for key in SCRIPT_NAMES:
        if not (path := _script_path(topology, key)):
            continue
        try:
            if input_files.read_text(path, input_files.SCRIPT).startswith("#!"):
                continue
            problem = "the first line must name a program, such as `#!/bin/sh`"
        except input_files.Unreadable as error:
            problem = error.reason
        yield Contradiction(f"sentinel.{key}", f"{path}: {problem}")


def _script_path(topology: Any, key: str) -> Path | None:
    name = getattr(topology.sentinel, key)
    return Path(topology.path.parent, name) if name else None


NAME = "sentinel"
REBOOT = "sentinel master-reboot-down-after-period"
"""With this directive a Sentinel treats a restarted master as down while it loads its data."""
REBOOT_NAMES = (REBOOT, "sentinel primary-reboot-down-after-period")
"""Its names in Redis and in Valkey."""
REBOOT_MS = 2000
"""A Sentinel pings once a second, and may notice the restart just after a ping. With 1000 it would
treat a master as down that has already loaded its data."""
INFO_MS = 2000
"""The interval of INFO from Sentinels to servers; Sentinel's default is 10 s."""
QUICK_INFO_MS = 1000
"""The same with the hand-over, whose short ping period makes an INFO too old after 2 s."""
PING_MS = 1000
"""Sentinel's own interval of PING. It uses `down-after-milliseconds` if that is shorter."""
QUICK_PING_MS = 400
"""The same with the hand-over. A leader never promotes a replica whose last INFO is older than five
of these periods. With `QUICK_INFO_MS`, that leaves a busy replica a second for its reply.

The interval at which a Sentinel asks its peers is unchanged: it forgets their answers after five of
those intervals, and the Sentinel that completes the quorum asks at once anyway."""


FAILOVER_TIMEOUT_MS = 10000
COPY_BYTES_PER_S = 50 * 2**20
"""Speed of a full sync over a network of 1 Gbit/s, including loading."""
AUTO_SCHEMA = {
    "type": ["integer", "string"],
    "minimum": 1000,
    "maximum": HOUR_MS,
    "pattern": "^auto$",
    "title": f"1000–{HOUR_MS}, or `auto`",
}


def full_syncs_s(redis_count: int, at_once: int, size: int) -> int:
    """Return the time in which all replicas get the data of a new master."""
    return ceil(ceil(max(0, redis_count - 2) / max(1, at_once)) * size / COPY_BYTES_PER_S)


@table
class Sentinel:
    """Settings of all Sentinels; times in milliseconds."""

    quorum: Annotated[Positive, Setting("sentinel monitor", asks_when_lowered=True)] = 2
    """The number of Sentinels that must agree that the master is down. With more than three nodes,
    the default is a majority."""
    master_name: Word = "mymaster"
    """The name by which clients ask the Sentinels for the master."""
    down_after_ms: Annotated[
        int, Field(ge=100, le=HOUR_MS), Setting("sentinel down-after-milliseconds")
    ] = 2000
    """A Sentinel considers a server down if it has not replied for this time, in milliseconds."""
    failover_timeout_ms: Annotated[
        int,
        Field(ge=1000, le=HOUR_MS),
        BeforeValidator(lambda value: FAILOVER_TIMEOUT_MS if redis.is_auto(value) else value),
        WithJsonSchema(AUTO_SCHEMA),
        Setting("sentinel failover-timeout"),
    ] = FAILOVER_TIMEOUT_MS
    """The timeout of a failover, in milliseconds. After twice this time the Sentinels try again.
    With `auto` it is the time for the full syncs after a failover, but at least the default."""
    parallel_syncs: Annotated[int, Field(ge=1, le=1000), Setting("sentinel parallel-syncs")] = 1
    """The number of replicas that sync with a new master at the same time."""
    handover: bool | None = None
    """Whether the guard of a master that crashes or stops collects the votes and promotes a replica
    at once. Without this key, a new set gets the hand-over, and any other keeps what it has."""
    notification_script: Annotated[ScriptPath, Setting("sentinel notification-script")] = ""
    """A script that each Sentinel runs for every warning, with the event and its description. The
    path is relative to the inventory's folder."""
    client_reconfig_script: Annotated[ScriptPath, Setting("sentinel client-reconfig-script")] = ""
    """A script that each Sentinel runs when another node becomes master. Its arguments are the
    master's name, `leader` or `observer`, `start`, and address and port of the old and of the new
    master."""

    directives: Directives = Field(default_factory=dict)
    """More directives for sentinel.conf, such as `loglevel = "warning"`. Names with a space need
    quotes: `"sentinel master-reboot-down-after-period" = "mymaster 5000"`."""

    @property
    def lines(self) -> tuple[str, ...]:
        """Return the lines for `directives`, and a default that they may replace."""
        is_set = any(name in self.directives for name in REBOOT_NAMES)
        default = {} if is_set else {REBOOT: f"{self.master_name} {REBOOT_MS}"}
        return redis.directive_lines({**default, **self.directives})

    @property
    def reboot_ms(self) -> int:
        """Return how long a restarted master may load its data; 0 for no limit."""
        values = [self.directives[name] for name in REBOOT_NAMES if name in self.directives]
        master, _, period = str(values[0]).partition(" ") if values else (self.master_name, "", "")
        if master != self.master_name:
            return 0
        return int(period) if period.isdigit() else REBOOT_MS

    @property
    def down_after_s(self) -> float:
        return self.down_after_ms / 1000

    @property
    def info_ms(self) -> int:
        """Return the interval of INFO that redis-ha sets."""
        return QUICK_INFO_MS if self.handover else INFO_MS

    @property
    def ping_ms(self) -> int:
        """Return the interval of PING that redis-ha sets."""
        return QUICK_PING_MS if self.handover else PING_MS


SETTINGS = settings_of(NAME, Sentinel)
SENTINEL_KEYS = {
    "bind": "",
    "port": "nodes.sentinels",
    "protected-mode": "",
    "daemonize": "",
    "logfile": "",
    "dir": "",
    "requirepass": "REDIS_HA_SENTINEL_PASSWORD",
    "sentinel sentinel-pass": "REDIS_HA_SENTINEL_PASSWORD",
    "sentinel resolve-hostnames": "",
    "sentinel announce-hostnames": "",
    "sentinel announce-ip": "",
    "sentinel announce-port": "nodes.sentinels",
    "sentinel deny-scripts-reconfig": "",
    "sentinel auth-pass": "REDIS_HA_REDIS_PASSWORD",
    **{setting.directive: key for key, setting in SETTINGS.items()},
}
"""Like `REDIS_KEYS`, for sentinel.conf."""


def processes(spec: Spec, topology: Topology) -> tuple[Process, ...]:
    """Return the Sentinels of a node. All but the first have the port in their names."""
    own = tuple(
        _process(topology.layout, port, is_first=not number)
        for number, port in enumerate(spec.sentinels)
    )
    if is_own(topology):
        return own
    adopted = topology.table(Adopted)
    places = adopted.sentinel_units, adopted.sentinel_configs, adopted.sentinel_logs
    return tuple(
        replace(process, units=(unit,), config=config, logfile=log, adopted=adopted)
        for process, unit, config, log in zip(own, *places, strict=False)
    )


def _process(layout: Layout, port: int, *, is_first: bool) -> Process:
    name = NAME if is_first else f"{NAME}-{port}"
    config = layout.path(redis.CONFIG.format(process=name))
    return Process(
        role=NAME,
        name=name,
        units=(layout.unit(NAME if is_first else f"{NAME}@{port}"),),
        port=port,
        port_key="nodes.sentinels",
        config=config,
        program=Program(("redis-server", f"{{root}}{config}", "--sentinel")),
    )


DROP_IN = "sentinel/10-redis-ha.conf.j2"
PERIODS_SCRIPT = "sentinel/info-period.sh"


def _drop_in(config: str, topology: Any) -> str:
    return render(DROP_IN, layout=topology.layout, config=config)


def _periods_script(topology: Any) -> str:
    """Return the script that sets the periods of a new Sentinel process."""
    settings, text = topology.sentinel, read_source(PERIODS_SCRIPT)
    text = text.replace(f"INFO_MS={INFO_MS}", f"INFO_MS={settings.info_ms}")
    return text.replace(f"PING_MS={PING_MS}", f"PING_MS={settings.ping_ms}")


def contradictions(topology: Any) -> Iterator[Contradiction]:
    """Check directives, quorum and scripts."""
    settings = topology.table(Sentinel)
    without_prefix = {name.removeprefix(f"{NAME} "): key for name, key in SENTINEL_KEYS.items()}
    rendered = without_prefix | SENTINEL_KEYS
    yield from redis.directive_contradictions(NAME, settings.directives, rendered)
    count = sum(len(node.sentinels) for node in topology.nodes)
    if not count:
        yield Contradiction(
            "nodes.sentinels", "no node has a Sentinel: add `sentinels = [26379]` to three nodes"
        )
    elif settings.quorum > count:
        yield Contradiction("sentinel.quorum", f"at most {count} (the number of Sentinels)")
    for node in topology.nodes:
        if NAME in node.roles and not node.sentinels:
            yield Contradiction(
                "nodes.sentinels", f"{node.name} has the role sentinel, and needs a port"
            )
    yield from script_contradictions(topology)


ROLE = Role(
    name=NAME,
    table=Sentinel,
    contradictions=contradictions,
    stands_on=lambda spec: bool(spec.sentinels),
    processes=processes,
    files=(
        *SCRIPT_FILES,
        redis.configuration("sentinel/redis-sentinel.conf.j2"),
        redis.configuration("adopted/sentinel.conf.j2", is_adopted),
        redis.address_script(NAME),
        redis.config_script(NAME, "sentinel/redis-sentinel.conf.j2"),
        redis.unit_hook(NAME, is_own),
        *(redis.unit_of_instance(unit, config) for unit, config in UNIT_CONFIGS.items()),
        File(
            PERIODS_SCRIPT,
            f"{DEFAULT_LAYOUT.scripts}/info-period.sh",
            mode=0o755,
            only_machines=True,
            made=_periods_script,
            needed=is_own,
        ),
        *(
            File(
                DROP_IN,
                DEFAULT_LAYOUT.drop_in_of(unit),
                only_machines=True,
                made=partial(_drop_in, config),
                needed=is_own,
            )
            for unit, config in UNIT_CONFIGS.items()
        ),
    ),
    prepare=redis.ROLE.prepare,
    configure=redis.ROLE.configure,
    secrets=(NAME,),
    is_clustered=True,
    connections=lambda _: (
        Connection(redis.NAME, "monitoring"),
        Connection(NAME, "votes"),
        Connection(NAME, "application", Outside.NETWORKS),
        Connection(NAME, "administration", Outside.OPERATOR),
    ),
)
