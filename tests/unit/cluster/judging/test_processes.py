"""The state of processes, and why they do not run, copy or write."""

from pathlib import Path

import pytest

from redis_ha.cluster.judging import processes, replication
from redis_ha.cluster.judging.processes import ProcessState
from tests.unit.builders import folders, redis_view, snapshot


@pytest.mark.parametrize(
    ("role", "state", "problem"),
    [
        ("commander", "running", None),
        ("commander", "stopped", None),
        ("redis", "running", None),
        ("redis", "stopped", "web1: redis is not running; `./inv provision.redis` starts it"),
        (
            "redis",
            "unknown",
            "web1: redis is in an unknown state; `./inv provision.redis` starts it",
        ),
    ],
)
def test_stopped_process_is_a_problem_unless_it_is_optional(
    role: str, state: str, problem: str | None
) -> None:
    view = ProcessState("web1", role, role, state, "")
    assert view.problem == problem
    assert processes.process_problems([view]) == ([problem] if problem else [])


STARTS = "1:S 19 Dec 2026 00:00:00.000 * MASTER <-> REPLICA sync started"
NO_LOGIN = (
    "1:S 19 Dec 2026 00:00:00.001 # Unable to AUTH to MASTER: -WRONGPASS invalid username-password "
    "pair or user is disabled."
)
OLD_FORMAT = "1:S 19 Dec 2026 00:00:00.001 # Can't handle RDB format version 12"
FULL = (
    "1:S 19 Dec 2026 00:00:00.001 # Write error or short write writing to the DB dump file needed "
    "for MASTER <-> REPLICA synchronization: No space left on device"
)
DONE = "1:S 19 Dec 2026 00:00:00.002 * MASTER <-> REPLICA sync: Finished with success"


@pytest.mark.parametrize(
    ("lines", "text"),
    [
        ([FULL, STARTS, NO_LOGIN], "its disk is full"),  # the guard holds it again
        ([NO_LOGIN, OLD_FORMAT, STARTS], "it is older than its master"),
        ([OLD_FORMAT, FULL], "its disk is full"),
    ],
)
def test_last_error_counts(lines: list[str], text: str) -> None:
    assert text in str(replication.replica_log_cause(lines))


@pytest.mark.parametrize("lines", [[], [STARTS], [FULL, DONE, STARTS]])
def test_error_before_the_last_copy_does_not_count(lines: list[str]) -> None:
    assert replication.replica_log_cause(lines) is None


def test_wrong_login_of_a_replica_is_named(tmp_path: Path) -> None:
    master = redis_view("redis1", "master", users=("user default on >right +@all",))
    replica = redis_view("redis2", link="down", settings={"masterauth": "wrong"})
    (cause,) = processes.diagnose_stops(folders(tmp_path), snapshot([master, replica]))
    assert cause.problem.endswith(processes.REFUSED)


CONFIG = "/etc/redis/sentinel.conf"


def test_files_of_a_local_node_are_checked_as_the_current_user(tmp_path: Path) -> None:
    environment = folders(tmp_path)
    node = environment.node("redis1")
    for path in ("/etc/redis/redis.conf", CONFIG):
        Path(node.path(path)).parent.mkdir(parents=True, exist_ok=True)
        Path(node.path(path)).touch()
    assert processes.unwritable_on(node) == ()
