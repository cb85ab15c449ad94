"""The guard: a service on each Redis node that decides if its Redis may sync or take over."""

import os
import sys
from pathlib import Path

from redis_ha import __version__, guard
from redis_ha.guard import disk, rules
from redis_ha.roles import redis, sentinel
from redis_ha.roles.connection import Connection
from redis_ha.roles.file import File, Then, copies, unit
from redis_ha.roles.layout import DEFAULT_LAYOUT
from redis_ha.roles.process import Process, Program
from redis_ha.roles.role import Role, Spec, Topology

NAME = "guard"
CONFIG = DEFAULT_LAYOUT.guard_config
CANDIDATE = rules.CANDIDATE
"""The `replica-priority` of all replicas that Sentinel may promote. They share one value, so that
Sentinel selects the replica with the newest data."""
PROGRAM = f"{DEFAULT_LAYOUT.scripts}/redis-guard"
LOCAL_PYTHON = (os.path.realpath(sys.executable), "-ES")
PACKAGE = f"{DEFAULT_LAYOUT.scripts}/redis_guard"
RELEASE = f"{DEFAULT_LAYOUT.scripts}/release"
"""Holds the redis-ha version that installed the node, the same for all commits of a release."""
OLD_SCRIPT = f"{DEFAULT_LAYOUT.scripts}/guard.sh"
STATE = f"{DEFAULT_LAYOUT.state}/guard"
NOTE, CHOSEN, REPLACED = (f"{STATE}/{name}" for name in (disk.NOTE, disk.CHOSEN, disk.REPLACED))
OLDER_DATA = f"{STATE}/{disk.OLDER_DATA}"
OLD_NOTE = f"{DEFAULT_LAYOUT.state}/replication"
"""The note that guards of earlier releases wrote."""


def processes(spec: Spec, topology: Topology) -> tuple[Process, ...]:
    """Return the guard of a node."""
    del spec
    layout = topology.layout
    config, units = layout.guard_config, (layout.unit(NAME),)
    argv = (f"{{root}}{layout.path(PROGRAM)}", f"{{root}}{config}")
    program = Program(argv, wrapper=LOCAL_PYTHON)
    return (Process(role=NAME, name=NAME, units=units, config=config, program=program),)


ROLE = Role(
    name=NAME,
    after=("redis", "sentinel"),
    stands_on=redis.ROLE.is_on,
    processes=processes,
    files=(
        File(
            "guard/guard.conf.j2",
            CONFIG,
            mode=0o640,
            owner=redis.ACCOUNT,
            group=redis.ACCOUNT,
            then=Then.RESTART,
        ),
        *copies(Path(guard.__file__).parent, ["*.py"], PACKAGE, then=Then.RESTART),
        File("guard/redis-guard", PROGRAM, mode=0o755, then=Then.RESTART),
        unit("guard/redis-guard.service.j2"),
        File("", RELEASE, made=lambda _: f"{__version__}\n"),
    ),
    prepare=("provision/guard/1-provision.sh",),
    configure=redis.ROLE.configure,  # a Redis that starts stays held until its guard runs
    connections=lambda _: (Connection(redis.NAME, NAME), Connection(sentinel.NAME, NAME)),
    has_tls_fallback=True,
)
