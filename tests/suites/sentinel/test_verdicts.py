"""The verdict "a failover would work" against the truth: ask for it, kill the master, compare."""

import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from redis_ha.cluster.state import HEARD_S
from redis_ha.verdict.model import Verdict
from redis_ha.wait import poll
from tests.contract.existing_servers import (
    AUTH_PASS,
    ONE_PASSWORD,
    OPERATOR,
    PORT,
    SENTINEL,
    SENTINEL_PORT,
    SENTINEL_USERS,
    SOUND,
    USERS,
    run_id,
)
from tests.servers import SERVERS
from tests.suites.support.bare_sets import (
    ALL,
    FAVOURITE,
    FOLLOWER,
    MASTER,
    NETWORK,
    BareSet,
    running,
)

pytestmark = pytest.mark.timeout(300)

FIRST, SECOND, BOTH = (FAVOURITE,), (FOLLOWER,), (FAVOURITE, FOLLOWER)
PLAIN = BareSet()
WITH_USERS = BareSet(
    settings=SOUND + USERS.replace(" +failover", ""),
    sentinel=SENTINEL_USERS,
    login=OPERATOR,
    sentinel_login=OPERATOR,
)
NO_LIMIT = BareSet(settings=f"{SOUND}{ONE_PASSWORD}min-replicas-to-write 0")
OPEN = BareSet(
    settings=f"{SOUND}protected-mode no", sentinel="", login=("", ""), sentinel_login=("", "")
)
RENAMED = BareSet(
    settings=f"{SOUND}{ONE_PASSWORD}rename-command CONFIG hidden",
    sentinel=f"{SENTINEL}{AUTH_PASS}sentinel rename-command {{master}} CONFIG hidden",
)
Plant = Callable[[BareSet], object]


def remembering(sentinels: int = 0, replicas: int = 0) -> BareSet:
    """Return a set whose Sentinels know servers that are gone."""
    lines = [
        f"sentinel known-sentinel {{master}} {NETWORK}.{240 + at} {SENTINEL_PORT} {run_id(9 + at)}"
        for at in range(sentinels)
    ]
    lines += [f"sentinel known-replica {{master}} {NETWORK}.240 {PORT}"] * replicas
    return BareSet(sentinel=SENTINEL + AUTH_PASS + "\n".join(lines))


def setting(numbers: tuple[int, ...], *words: object) -> Plant:
    return lambda servers: servers.to_redis(numbers, "CONFIG", "SET", *words)


def user(numbers: tuple[int, ...], *words: str) -> Plant:
    return lambda servers: servers.to_redis(numbers, "ACL", "SETUSER", *words)


def to_sentinels(numbers: tuple[int, ...], command: str) -> Plant:
    return lambda servers: servers.to_sentinels(numbers, *command.split())


def fail_snapshots(servers: BareSet) -> None:
    """On both replicas, a folder has the name of the snapshot."""
    for number in BOTH:
        path = Path(servers.info(number)["config_file"]).with_name("dump.rdb")
        path.unlink(missing_ok=True)
        path.mkdir()
    servers.to_redis(BOTH, "CONFIG", "SET", "save", "3600 1")
    servers.to_redis(BOTH, "BGSAVE", "SCHEDULE")


@dataclass(frozen=True)
class Case:
    """A set with one fault at most.

    Args:
        obstacle: the kind of the first obstacle, empty if a failover works.
        problem: the kind of a problem that names the fault, if there has to be one.
    """

    servers: BareSet
    plant: Plant = id
    obstacle: str = ""
    problem: str = ""


WRONG = ("masterauth", "wrong")
NO_VOTE = "ACL SETUSER peer -sentinel|is-master-down-by-addr"
CASES = {
    "sound": Case(PLAIN),
    "sound, with users": Case(WITH_USERS),
    "sound, without passwords": Case(OPEN),
    "sound, with quorum 3": Case(replace(PLAIN, quorum=3)),
    "CONFIG is renamed, and the Sentinels know it": Case(RENAMED),
    "one Sentinel is dead": Case(PLAIN, lambda one: one.kill_sentinels(0), problem="down"),
    "one Sentinel is remembered": Case(remembering(sentinels=1), problem="remembered_sentinel"),
    "one replica is remembered": Case(remembering(replicas=1), problem="remembered_replica"),
    "one replica has priority 0": Case(PLAIN, setting(FIRST, "replica-priority", 0)),
    "one replica is dead, and none is needed": Case(NO_LIMIT, lambda one: one.kill_redis(*FIRST)),
    "wrong masterauth on the successor": Case(PLAIN, setting(FIRST, *WRONG), "", "replica_login"),
    "wrong masterauth on the master": Case(PLAIN, setting((MASTER,), *WRONG), "", "replica_login"),
    "the follower needs two replicas": Case(
        PLAIN, setting(SECOND, "min-replicas-to-write", 2), problem="standby_setting"
    ),
    "three Sentinels have one id": Case(
        replace(PLAIN, is_acquainted=False), id, "no_majority", "same_myid"
    ),
    "two Sentinels are dead": Case(PLAIN, lambda one: one.kill_sentinels(0, 1), "no_majority"),
    "quorum 3, and one Sentinel is dead": Case(
        replace(PLAIN, quorum=3), lambda one: one.kill_sentinels(0), "no_majority"
    ),
    "quorum 4": Case(replace(PLAIN, quorum=4), id, "no_majority", "no_quorum"),
    "three Sentinels are remembered": Case(remembering(sentinels=3), id, "no_majority"),
    "two Sentinels are in TILT": Case(
        PLAIN, to_sentinels((0, 1), "SENTINEL DEBUG TILT-TRIGGER 1"), "no_majority", "tilt"
    ),
    "Sentinels deny their vote": Case(
        WITH_USERS, to_sentinels(ALL, NO_VOTE), "no_majority", "sentinel_rights"
    ),
    "wrong sentinel-pass": Case(
        PLAIN, to_sentinels(ALL, "SENTINEL CONFIG SET sentinel-pass wrong"), "no_majority"
    ),
    "wrong auth-pass": Case(
        PLAIN, to_sentinels(ALL, "SENTINEL SET mymaster auth-pass wrong"), "no_majority"
    ),
    "both replicas are dead": Case(NO_LIMIT, lambda one: one.kill_redis(*BOTH), "no_candidate"),
    "both replicas have priority 0": Case(
        PLAIN, setting(BOTH, "replica-priority", 0), "no_candidate", "no_candidate"
    ),
    "both replicas answer MISCONF": Case(PLAIN, fail_snapshots, "no_candidate", "disk"),
    "the successor denies SLAVEOF": Case(
        WITH_USERS, user(FIRST, "sentinel", "-slaveof"), "no_promotion", "user_rights"
    ),
    "the follower denies CONFIG REWRITE": Case(
        WITH_USERS, user(SECOND, "sentinel", "-config|rewrite"), "no_follower", "user_rights"
    ),
    "wrong masterauth on both replicas": Case(
        PLAIN, setting(BOTH, *WRONG), "no_follower", "replica_login"
    ),
    "needless masterauth": Case(OPEN, setting(SECOND, *WRONG), "no_follower", "replica_login"),
    "the successor denies PSYNC": Case(
        WITH_USERS, user(FIRST, "replica", "-psync"), "no_follower", "replica_login"
    ),
    "the successor has disabled the user of replicas": Case(
        WITH_USERS, user(FIRST, "replica", "off"), "no_follower", "replica_login"
    ),
    "one replica is dead, and one is needed": Case(
        PLAIN, lambda one: one.kill_redis(*SECOND), "no_writes"
    ),
    "the successor needs two replicas": Case(
        PLAIN, setting(FIRST, "min-replicas-to-write", 2), "no_writes", "standby_setting"
    ),
    "the successor has too little memory": Case(
        PLAIN, setting(FIRST, "maxmemory", "100kb"), "no_writes", "standby_setting"
    ),
}
LATE_S = 7
"""A set gets this much more time than the slowest one that works: enough for two elections."""
AT_ONCE = 6
"""The sets that run side by side. More would disturb other suites."""
BY_DAY = (
    "sound, with users",
    "CONFIG is renamed, and the Sentinels know it",
    "three Sentinels have one id",
    "wrong masterauth on both replicas",
    "the successor denies SLAVEOF",
    "one replica is dead, and one is needed",
)
NAMES = [*BY_DAY, *(name for name in CASES if name not in BY_DAY)]
GROUPS = [
    pytest.param(
        server,
        NAMES[start : start + AT_ONCE],
        id=f"{server.name if server else 'default'}-{start // AT_ONCE}",
        marks=[pytest.mark.night] if server or start else [],
    )
    for server in (None, *SERVERS)
    for start in range(0, len(NAMES), AT_ONCE)
]


@pytest.mark.parametrize(("server", "names"), GROUPS)
def test_verdict_agrees_with_what_happens(server, names: list[str], tmp_path: Path) -> None:
    sets = {name: replace(CASES[name].servers, first=1 + 3 * at) for at, name in enumerate(names)}
    with running(tmp_path, *sets.values(), server=server):
        for name, servers in sets.items():
            CASES[name].plant(servers)
        time.sleep(HEARD_S + 1)
        verdicts = {name: servers.verdict() for name, servers in sets.items()}
        for servers in sets.values():
            servers.kill_redis(MASTER)
            servers.hurry()
        ready = [name for name in names if verdicts[name].is_ready]
        worked = [name for name in ready if poll(sets[name].has_failed_over, timeout_s=60)]
        time.sleep(LATE_S)
        worked += [name for name in names if name not in ready and sets[name].has_failed_over()]
    assert worked == ready
    for name, verdict in verdicts.items():
        check_reasons(name, verdict)


def check_reasons(name: str, verdict: Verdict) -> None:
    case, kinds = CASES[name], {problem.kind for problem in verdict.problems}
    assert next((obstacle.kind for obstacle in verdict.obstacles), "") == case.obstacle, name
    assert case.problem in {"", *kinds}, name
    assert "network" not in kinds, name
    if name.startswith("sound") or case.servers is RENAMED:
        assert kinds == set(), name
    has_condition = verdict.failover_text.endswith("if the Sentinels use the renamed commands")
    assert has_condition is (case.servers is RENAMED), name
