"""The guard: a service on each Redis node. Sentinel can only promote a Redis that has all data."""

from redis_ha.roles import redis
from redis_ha.roles.adopted import is_adopted
from redis_ha.roles.file import File, Then, unit
from redis_ha.roles.process import Process, Program
from redis_ha.roles.role import Role, Spec, Topology

NAME = "guard"
CONFIG = f"{redis.FOLDER}/guard.conf"
ADOPTED_CONFIG = "/etc/redis-ha/guard.conf"
CANDIDATE = 100
"""The `replica-priority` of all replicas that Sentinel may promote. They have the same one, so that
Sentinel selects the replica with the newest data."""
SCRIPT = "/usr/local/lib/redis-ha/guard.sh"


def processes(spec: Spec, topology: Topology) -> tuple[Process, ...]:
    """Return the guard of a node."""
    del spec
    config = ADOPTED_CONFIG if is_adopted(topology) else CONFIG
    program = Program((f"{{root}}{SCRIPT}", f"{{root}}{CONFIG}"))
    return (
        Process(
            role=NAME, name=NAME, units=("redis-guard.service",), config=config, program=program
        ),
    )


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
        File("guard/guard.sh", SCRIPT, mode=0o755, then=Then.RESTART),
        unit("guard/redis-guard.service.j2"),
    ),
)
