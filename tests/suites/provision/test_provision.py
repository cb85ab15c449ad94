"""`provision` is idempotent, keeps the master after a failover, and reports damaged data."""

import os
import re
import shlex
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace

import pytest

from redis_ha import recover
from redis_ha import report as report_module
from redis_ha.cluster.changing import data_files, wait
from redis_ha.cluster.judging import processes
from redis_ha.cluster.reading import config_file, query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.drill import run
from redis_ha.drill.plan import DrillPlan
from redis_ha.errors import NotStarted, RedisHaError, Unreachable
from redis_ha.nodes import Node, systemd
from redis_ha.nodes.environment import Environment
from redis_ha.operations import checks, drift
from redis_ha.providers import supervisor
from redis_ha.provision import apply, plan
from redis_ha.provision import files as provision_files
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.scripts import StepResult
from redis_ha.wait import poll, wait_until
from tests.alike import addressed, elsewhere
from tests.suites.support.writes_under_load import LIGHT_LOAD
from tests.unit.backup.half_transactions import commands

pytestmark = pytest.mark.usefixtures("quick_sentinels")

Task = Callable[[Environment, Node], None]


def provision(environment: Environment) -> list[StepResult]:
    steps: list[StepResult] = []
    apply.provision(environment, plan.available_roles(environment), steps.append)
    return steps


def changed_steps(steps: list[StepResult]) -> list[StepResult]:
    return [step for step in steps if step.result != "ok"]


def sentinel_id(node: Node) -> object:
    return config_file.parse_config(str(provision_files.read_configs(node)["sentinel"]))[
        "sentinel", "myid"
    ]


def test_second_provision_changes_nothing(environment: Environment) -> None:
    provision(environment)
    steps = provision(environment)
    assert len(steps) >= 6 * len(environment.redis_nodes)
    assert changed_steps(steps) == []


OTHER_PROVIDERS = {"docker": "vagrant", "vagrant": "docker", "local": "docker"}
LOCAL_KEYS = {("bind",), ("dir",)}
"""The settings that differ on local nodes."""


def test_configurations_of_all_providers_differ_only_in_addresses(environment: Environment) -> None:
    other = elsewhere(environment, OTHER_PROVIDERS[environment.choice.name])
    master = str(query.read_snapshot(environment).master)
    for node in environment.redis_nodes:
        configs = provision_files.read_configs(node)
        context = provision_files.context_for(other, other.node(node.name), master)
        own = provision_files.context_for(environment, node, master)
        context = context.for_version(own.server_version())
        for process, text in provision_files.server_configs(context).items():
            expected = addressed(text, other, environment)
            differences = config_file.setting_differences(expected, str(configs[process]))
            assert {difference.key for difference in differences} == (
                set() if node.is_machine else LOCAL_KEYS
            )


@pytest.mark.timeout(300)
def test_provision_keeps_the_master_after_a_failover(environment: Environment) -> None:
    ids = {node.name: sentinel_id(node) for node in environment.sentinel_nodes}
    (round_,) = run.run_drill(
        environment, DrillPlan("kill", report_module.HISTORIES, load=LIGHT_LOAD)
    ).rounds
    assert changed_steps(provision(environment)) == []
    snapshot = query.read_snapshot(environment)
    assert snapshot.master == round_.new_master != round_.old_master
    assert {node.name: sentinel_id(node) for node in environment.sentinel_nodes} == ids


def test_drift_is_fixed_only_on_its_node(environment: Environment) -> None:
    replica = environment.node(query.read_snapshot(environment).replicas[0].name)
    file = replica.path("/etc/redis/redis.conf")
    replica.run("sed", "-i", "$ a databases 32", file, sudo=True)
    report = drift.examine(environment)
    assert report.drifted == [replica.name]
    steps = changed_steps(provision(environment))
    assert {step.node for step in steps} == {replica.name}
    assert {step.step for step in steps} == {"settings"}  # only the file was wrong
    assert drift.examine(environment).drifted == []
    assert wait.wait_healthy(environment).master


def test_configuration_files_are_private(environment: Environment) -> None:
    for node in environment.redis_nodes:
        for process in node.servers:
            path = node.path(process.config)
            mode = node.run("stat", "-c", "%a", path, sudo=True).stdout.strip()
            assert mode in ("600", "640"), f"{node.name}: {path} has the mode {mode}"


@pytest.mark.only_on("docker", reason="only containers could share a cgroup")
def test_nodes_share_no_cgroup(environment: Environment) -> None:
    """Otherwise the stop of a service may wait for the same service of another node."""
    files = "/sys/fs/cgroup/{,unified/}system.slice/systemd-journald.service/cgroup.procs"
    for node in environment.redis_nodes:
        pids = node.run("bash", "-c", f"cat {files}", check=False).stdout.split()
        assert pids
        assert "0" not in pids  # a process of another PID namespace


@pytest.mark.timeout(300)
def test_reset_master_makes_the_preferred_node_master(environment: Environment) -> None:
    checks.reset_master(environment)
    preferred = environment.topology.first_master.name
    assert wait.wait_settled(environment).master == preferred
    assert checks.reset_master(environment) == f"{preferred} is master already"


def test_redis_starts_with_a_file_that_a_power_cut_has_torn(environment: Environment) -> None:
    node = environment.node(query.read_snapshot(environment).replicas[0].name)
    folder = node.path("/var/lib/redis/appendonlydir")
    node.units.hold("redis")
    node.units.kill("redis")
    files = node.run("find", folder, "-name", "*.incr.aof", sudo=True).stdout.split()
    newest = max(files, key=lambda file: int(file.split(".")[-3]))
    torn = b"*1\r\n$5\r\nMULTI\r\n*2\r\n$3\r\nDEL\r\n$1\r\na\r\n*2\r\n$3\r\nDE"
    append = ("dd", f"of={newest}", "oflag=append", "conv=notrunc", "status=none")
    node.feed(lambda file: file.write(torn + bytes(4096)), *append, sudo=True).checked(node.name)
    node.units.start("redis")
    assert wait.wait_healthy(environment).master
    sizes = node.run("find", folder, "-name", "*.cut", "-printf", "%s\\n", sudo=True).stdout
    node.run("find", folder, "-name", "*.cut", "-delete", sudo=True)
    assert str(len(torn)) in sizes.split()


@pytest.mark.only_on("docker", reason="`cut_files` covers local nodes")
def test_unit_sets_aside_the_writes_after_a_torn_file(environment: Environment) -> None:
    node = environment.node(query.read_snapshot(environment).replicas[0].name)
    folder = node.path("/var/lib/redis/appendonlydir")
    node.units.hold("redis")
    node.units.kill("redis")
    files = node.run("find", folder, "-name", "*.incr.aof", sudo=True).stdout.split()
    older = max(files, key=lambda file: int(file.split(".")[-3]))
    number = int(older.split(".")[-3]) + 1
    later = f"appendonly.aof.{number}.incr.aof"
    additions = {
        older: "*2\r\n$3\r\nDE",
        f"{folder}/{later}": "*3\r\n$3\r\nSET\r\n$5\r\nlater\r\n$1\r\n1\r\n",
        f"{folder}/appendonly.aof.manifest": f"file {later} seq {number} type i\n",
    }
    for path, text in additions.items():
        node.run("sh", "-c", 'printf %s "$1" >>"$2"', "sh", text, path, sudo=True)
        node.run("chown", "redis:redis", path, sudo=True)
    node.units.start("redis")
    assert wait.wait_healthy(environment).master
    cut = node.run(
        "find", folder, "-name", "*.cut", "-user", "redis", "-print", "-delete", sudo=True
    )
    assert f"{folder}/{later}." in cut.stdout


@pytest.mark.only_on("docker", reason="only units call setpriv")
def test_redis_starts_although_setpriv_fails(environment: Environment) -> None:
    node = environment.node(query.read_snapshot(environment).replicas[0].name)
    node.run("chmod", "a-x", "/usr/bin/setpriv", sudo=True)
    try:
        node.units.restart("redis")
    finally:
        node.run("chmod", "a+x", "/usr/bin/setpriv", sudo=True)
    assert wait.wait_healthy(environment).master


@contextmanager
def damaged_replica(environment: Environment, command: str) -> Iterator[Node]:
    """Stop Redis on a replica, and run a command that damages its newest data file, `FILE`.

    If the test does not repair the file, the replica copies its data again for the next tests.
    """
    node = environment.node(wait.wait_healthy(environment).replicas[0].name)
    # Other suites may have left a long file, which would slow each start.
    with redis_client(environment, node) as client:
        data_files.write(client, node, data_files.REWRITE)
    folder = node.path("/var/lib/redis/appendonlydir")
    node.units.hold("redis")
    node.units.kill("redis")
    kind = "base.rdb" if "base" in command else "incr.aof"
    newest = f"$(ls -t '{folder}'/*.{kind} | head -n 1)"
    node.run("bash", "-c", command.replace("FILE", f'"{newest}"'), sudo=True)
    try:
        yield node
    finally:
        if not node.units.is_active("redis"):
            node.run("rm", "-rf", folder, sudo=True)
            provision(environment)


def start(environment: Environment, node: Node) -> None:
    node.units.start("redis")
    wait.require_loaded(environment, node)


def restart(environment: Environment, node: Node) -> None:
    node.units.restart("redis")
    wait.require_loaded(environment, node)


def provision_all(environment: Environment, _: Node) -> None:
    provision(environment)


def heal(environment: Environment, _: Node) -> None:
    recover.heal(environment, print)


DAMAGES = {
    "append-only file": (
        "printf 'GARBAGE\\r\\n%.0s' {1..100} >>FILE",
        "Bad file format reading the append only file",
        "--fix",
        (provision_all, restart),
    ),
    "snapshot": ("truncate -s 60 FILE # base", "n RDB reading", "mv ", (heal,)),
}
"""The command that damages a file, the error in the log, a part of the fix, and tasks that report
the error."""


UNCLEAR_GAP = commands("SELECT 0, MULTI, SELECT 1, DEL a, SELECT 0, DEL b, MULTI, SELECT 2")
OBSTACLES = {
    "unclear gap": (
        f"printf %s {shlex.quote(UNCLEAR_GAP.decode())} >>FILE",
        "Redis must not start",
        "printf ",
        (provision_all,),
    ),
    "file of root": ("chown root: FILE", "Permission denied", "chown ", (provision_all,)),
}
"""The same for what depends on the unit and its user."""
WITH_UNIT = pytest.mark.only_on("docker", "vagrant", reason="local nodes have no unit")


@pytest.mark.timeout(300)
@pytest.mark.parametrize(
    ("command", "error", "fix", "tasks"),
    [*DAMAGES.values(), *(pytest.param(*case, marks=WITH_UNIT) for case in OBSTACLES.values())],
    ids=[*DAMAGES, *OBSTACLES],
)
def test_damaged_data_are_reported_with_the_error_of_redis_and_the_fix(
    environment: Environment, command: str, error: str, fix: str, tasks: tuple[Task, ...]
) -> None:
    with damaged_replica(environment, command) as node:
        with pytest.raises(NotStarted, match=f"^{node.name}: redis is not running; "):
            start(environment, node)
        (message,) = wait_until(  # systemd tries a few times, and the log is written with a delay
            lambda: [
                *map(str, processes.diagnose_stops(environment, query.read_snapshot(environment)))
            ],
            accept=lambda reasons: len(reasons) == 1 and re.search(error, reasons[0]) is not None,
            what="the reason in the log",
            timeout_s=60,
        )
        for task in tasks:
            with pytest.raises(RedisHaError, match=re.escape(message)):
                task(environment, node)
        fix_command = next(part for part in message.split("`")[1::2] if fix in part)
        node.run("bash", "-c", f"yes | {fix_command}")
        provision(environment)
        assert wait.wait_healthy(environment).master != node.name


SLOW_COMMAND = r"*3\r\n$5\r\nDEBUG\r\n$5\r\nSLEEP\r\n$1\r\n3\r\n"
LATE_DAMAGE = f"printf '{SLOW_COMMAND}GARBAGE\\r\\n' >>FILE"


@pytest.mark.only_on("local", reason="systemd waits for the load, so the start itself fails")
def test_redis_stays_stopped_after_damage_at_the_end_of_a_long_load(
    environment: Environment,
) -> None:
    with damaged_replica(environment, LATE_DAMAGE) as node:
        node.units.start("redis")
        wait_until(lambda: not node.units.pid("redis"), what="the end of Redis", timeout_s=60)
        assert not poll(lambda: node.units.pid("redis"), timeout_s=2)
        (reason,) = processes.diagnose_stops(environment, query.read_snapshot(environment))
        assert "Bad file format" in str(reason)
        with pytest.raises(NotStarted, match=f"^{node.name}: redis is not running; .* Bad file"):
            provision(environment)


STOP_TIMEOUT_S = 3
ENDLESS_SCRIPT = "redis.call('SET', KEYS[1], '', 'EX', 600) while true do end"


@pytest.fixture
def short_stop_timeout(environment: Environment, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Kill a Redis that does not stop after 3 s instead of 30 s."""
    monkeypatch.setattr(supervisor, "STOPS_S", STOP_TIMEOUT_S)
    monkeypatch.setattr(systemd, "STOPS_S", STOP_TIMEOUT_S)
    machines = [node for node in environment.redis_nodes if node.is_machine]
    write = (
        f'mkdir -p "$1" && printf "[Service]\nTimeoutStopSec={STOP_TIMEOUT_S}\n" >"$1/99-soon.conf"'
    )

    def on_machines(script: str) -> None:
        for node in machines:
            folder = f"/run/systemd/system/{node.processes.named('redis').unit}.d"
            node.run("sh", "-c", f"{script} && systemctl daemon-reload", "sh", folder, sudo=True)

    on_machines(write)
    yield
    on_machines('rm "$1/99-soon.conf"')


@pytest.mark.usefixtures("short_stop_timeout")
@pytest.mark.timeout(300)
def test_restart_kills_a_busy_redis_after_its_stop_timeout(environment: Environment) -> None:
    node = environment.node(str(wait.wait_healthy(environment).master))
    with suppress(Unreachable), redis_client(environment, node) as client:
        send(client, "EVAL", ENDLESS_SCRIPT, "1", "redis-ha:busy")
    assert node.units.restart("redis")
    wait.wait_healthy(environment)
    assert not node.units.restart("redis")
    wait.wait_healthy(environment)


@contextmanager
def read_only(node: Node, path: str) -> Iterator[str]:
    """Make a folder of a node read-only; yield the pattern of the error."""
    folder = node.path(path)
    if node.is_machine or os.geteuid() == 0:
        node.run("mount", "--bind", folder, folder, sudo=True)
        node.run("mount", "-o", "remount,bind,ro", folder, sudo=True)
        undo, reason = ["umount", folder], "Read-only file system"
    else:
        node.run("chmod", "500", folder)
        undo, reason = ["chmod", "700", folder], "Permission denied"
    try:
        yield f"{node.name}: .*cannot write {folder}.*: {reason}"
    finally:
        node.run(*undo, sudo=True)


@pytest.mark.parametrize("path", ["/etc/redis", "/tmp"])
def test_provision_reports_a_read_only_folder_with_the_reason(
    environment: Environment, path: str
) -> None:
    node = environment.node(wait.wait_healthy(environment).replicas[0].name)
    node.run("sed", "-i", "$ a databases 32", node.path("/etc/redis/redis.conf"), sudo=True)
    node.units.restart("redis")  # now Redis runs with this value, and only a restart changes it
    wait.wait_healthy(environment)
    with read_only(node, path) as error, pytest.raises(RedisHaError, match=error):
        provision(environment)
    steps = {step.step for step in changed_steps(provision(environment)) if step.node == node.name}
    assert steps >= {"redis.conf", "redis"}
    wait.wait_healthy(environment)


def full_syncs(environment: Environment) -> dict[str, int]:
    """Return the number of full synchronizations that each Redis has served."""
    return {view.name: view.info["sync_full"] for view in query.read_snapshot(environment).nodes}


def test_provision_check_causes_no_full_synchronization(environment: Environment) -> None:
    wait.wait_healthy(environment)
    redis = replace(environment.topology.redis, maxmemory="200mb")
    counts = full_syncs(environment)
    apply.provision(
        environment.with_tables(redis),
        plan.required_roles(),
        lambda _: None,
        request=ProvisionRequest(is_check=True),
    )
    assert full_syncs(environment) == counts
