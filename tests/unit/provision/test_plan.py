"""The order in which nodes are changed."""

from collections.abc import Collection

import pytest

from redis_ha import roles
from redis_ha.provision.files import NodeFile, TargetFile
from redis_ha.provision.plan import Stage, Task, plan_stages
from redis_ha.roles import guard
from redis_ha.roles.file import File, Then
from redis_ha.roles.role import Role
from tests.unit.builders import NAMES

REDIS = roles.registry()["redis"]


def task(name: str, role: Role = REDIS, *, changes: bool, then: Then = Then.RESTART) -> Task:
    """Return the work on a node with one file."""
    file = File("some.j2", "/etc/redis/redis.conf", then=then)
    target = TargetFile(role, file, file.path, None)
    current = None if changes else "port 1\n"
    node_file = NodeFile(target, "port 1\n", current, processes_to_restart=(role.name,))
    return Task(name, (role,), (role.name,), (node_file,), is_master=name == "redis2")


def order(
    changed: Collection[str], *, running: bool = True, down: Collection[str] = ()
) -> list[list[str]]:
    tasks = [task(name, changes=name in changed) for name in NAMES]
    return [stage.nodes for stage in plan_stages(tasks, "redis2", running=running, down=down)]


@pytest.mark.parametrize(
    ("changed", "running", "expected"),
    [
        ((), True, [["redis1", "redis2", "redis3"]]),
        (("redis1", "redis2"), False, [["redis1", "redis2", "redis3"]]),
        (("redis1", "redis2", "redis3"), True, [["redis1"], ["redis3"], ["redis2"]]),
        (("redis2", "redis3"), True, [["redis1"], ["redis3"], ["redis2"]]),
        (("redis2",), True, [["redis1", "redis3"], ["redis2"]]),
    ],
    ids=["no change", "nothing runs", "all", "all but one", "the master alone"],
)
def test_running_cluster_is_changed_node_by_node_master_last(
    changed: tuple[str, ...], running: bool, expected: list[list[str]]
) -> None:
    assert order(changed, running=running) == expected


def test_stopped_nodes_are_changed_first() -> None:
    assert order(("redis1", "redis2", "redis3"), down={"redis3"}) == [
        ["redis3"],
        ["redis1"],
        ["redis2"],
    ]


def test_stages_wait_only_after_a_change() -> None:
    waits = [
        stage.waits
        for stage in plan_stages(
            [task("redis1", changes=True), task("redis3", changes=True)], "redis1", running=True
        )
    ]
    assert waits == [True, True]
    (alone,) = plan_stages([task("redis1", changes=True)], "redis1", running=True)
    assert not alone.waits
    (same,) = plan_stages([task(name, changes=False) for name in NAMES], "redis1", running=True)
    assert not same.waits


def test_other_roles_are_changed_in_parallel_after_redis() -> None:
    console = roles.registry()["commander"]
    tasks = [
        task("redis1", console, changes=True),
        task("redis3", console, changes=True),
        task("redis1", changes=True),
        task("redis2", changes=True),
    ]
    stages = plan_stages(tasks, "redis2", running=True)
    assert [(stage.nodes, stage.waits) for stage in stages] == [
        (["redis1"], True),
        (["redis2"], True),
        (["redis1", "redis3"], False),
    ]


@pytest.mark.parametrize(
    ("then", "words"),
    [
        (Then.RESTART, "redis.conf changes; redis restarts"),
        (Then.RELOAD, "redis.conf changes; redis reloads"),
        (Then.NOTHING, "redis.conf changes"),
    ],
)
def test_stage_lists_changed_files_and_affected_processes(then: Then, words: str) -> None:
    tasks = (task("redis2", changes=True, then=then), task("redis3", changes=False))
    assert list(Stage(tasks).lines()) == [
        f"redis2 (master): {words}",
    ]


def test_stage_sums_up_the_code_of_the_guard_and_names_one_action_for_a_process() -> None:
    files = (
        NodeFile(TargetFile(guard.ROLE, file, file.path, None), "new", "old", "", ("guard",))
        for file in (
            File("rules.py", f"{guard.PACKAGE}/rules.py", then=Then.RESTART),
            File("redis-guard", guard.PROGRAM, then=Then.RESTART),
            File("guard.conf", guard.CONFIG, then=Then.RELOAD),
        )
    )
    task = Task("redis1", (guard.ROLE,), ("guard",), tuple(files))
    assert str(task) == "redis1: guard updated; guard.conf changes; guard restarts"


@pytest.mark.parametrize(
    ("current", "then", "action"),
    [
        (None, Then.RESTART, "started"),
        ("port 1\n", Then.RESTART, "restarted"),
        ("port 1\n", Then.RELOAD, "reloaded"),
    ],
)
def test_changes_of_a_script_are_one_line(current: str | None, then: Then, action: str) -> None:
    files = [
        NodeFile(
            TargetFile(REDIS, File("some.j2", f"/etc/{name}", then=then), f"/etc/{name}", None),
            "port 2\n",
            current,
            processes_to_restart=("redis",),
        )
        for name in "abcd"
    ]
    task = Task("redis1", (REDIS,), ("redis",), tuple(files))
    assert task.describe(["a", "redis"]) == f"a installed; redis {action}"
    assert task.describe([*"abcd", "vendor"]) == "4 files installed"
    assert task.describe(["vendor"]) == "vendor changed"
    assert task.describe([]) == ""
