"""What only the nodes know: whether processes run, and why they do not run, copy or write."""

from redis_ha.cluster.judging import processes
from redis_ha.cluster.reading import query
from redis_ha.verdict.read import read_verdict
from tests.unit.builders import kinds

CONFIG = "/etc/redis/sentinel.conf"
FULL = (
    "1:S 19 Dec 2026 00:00:00.001 # Write error or short write writing to the DB dump file needed "
    "for MASTER <-> REPLICA synchronization: No space left on device"
)


def stops(fake):
    return kinds(processes.diagnose_stops(fake.environment, query.read_snapshot(fake.environment)))


def test_process_runs_or_has_stopped_or_is_unknown(fake):
    fake.machine("redis2").stop("guard")
    fake.machine("redis3").is_reachable = False
    states = {state.node: state.state for state in processes.read_processes(fake.environment)}
    assert states == {"redis1": "running", "redis2": "stopped", "redis3": "unknown"}


def test_stopped_server_has_a_reason_if_its_node_takes_commands(fake):
    assert stops(fake) == []
    fake.machine("redis2").stop("sentinel")
    fake.machine("redis3").stop("redis")
    fake.machine("redis3").is_reachable = False
    assert stops(fake) == [("start", "redis2")]


def test_log_explains_only_a_replica_without_a_link(fake):
    fake.machine("redis2").log["redis"] = fake.machine("redis3").log["redis"] = FULL
    fake.redis("redis2").close_links()
    assert stops(fake) == [("copy", "redis2")]


def test_unwritable_file_is_a_problem(fake):
    fake.machine("redis1").unwritable = fake.machine("redis2").unwritable = [CONFIG]
    fake.machine("redis2").is_reachable = False
    (problem,) = processes.diagnose_files(fake.environment)
    assert (problem.kind, problem.node, CONFIG in problem.problem) == ("unwritable", "redis1", True)


def test_status_says_how_to_start_a_server_that_stays_down(fake):
    fake.machine("redis3").stop("redis")
    assert any("inv up`" in problem.fix for problem in read_verdict(fake.environment).problems)
