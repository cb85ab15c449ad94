"""The list of tasks: complete, in groups, and narrow enough for every terminal."""

from collections import Counter

import pytest

from redis_ha.cli import namespace, program
from redis_ha.cli.task import CliTask, TaskGroup, task

TASKS = program.shortest(namespace())
LINES = list(program.full_list_lines(TASKS))
SHORT = list(program.list_lines(TASKS))


def below(heading: str) -> list[str]:
    """Return the names of the tasks below a heading."""
    rest = LINES[LINES.index(heading) + 1 :]
    return [line.split()[0] for line in rest[: rest.index("")]]


def test_every_task_is_in_one_group() -> None:
    shown = [name for group in TaskGroup for name in below(group.capitalize())]
    assert Counter(shown) == Counter(TASKS.keys())


def test_the_short_list_starts_with_the_first_steps_and_names_every_task() -> None:
    first = SHORT[SHORT.index("First steps") + 1 :][:3]
    assert [line.split()[0] for line in first] == ["up", "connect", "status"]
    assert len(SHORT) <= 50
    words = {word.strip(",") for line in SHORT for word in line.split()}
    assert {name for names in program.EVERYDAY.values() for name in names} <= words
    assert {name.split(".")[0] for name in TASKS.keys() - words} == {"provision", "logs"}


def test_an_installation_lists_no_tests(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "  development  test, ci, schema" in SHORT
    monkeypatch.setattr(program, "IS_CHECKOUT", False)
    assert "  development  schema" in program.list_lines(TASKS)


def test_no_line_is_wider_than_78_columns() -> None:
    assert [line for line in (*LINES, *SHORT) if len(line) > 78] == []


@pytest.mark.parametrize("name", TASKS)
def test_every_task_has_a_summary_of_one_line(name: str) -> None:
    (line,) = (line for line in LINES if line.startswith(f"  {name} "))
    assert line.endswith(program.summary(TASKS[name]))


def test_a_long_summary_wraps_below_itself() -> None:
    @task(TaskGroup.INSPECT)
    def long() -> None:
        """Do."""

    long.__doc__ = "word " * 30
    lines = list(program.full_list_lines({"long": long}))
    start = next(number for number, line in enumerate(lines) if line.startswith("  long"))
    assert lines[start + 1].startswith("        word")
    assert [line for line in lines if len(line) > program.WIDTH] == []


def test_groups_come_from_the_declarations() -> None:
    assert below("Recover")[:4] == ["heal", "reset-master", "backup", "restore"]
    assert {name for name, item in TASKS.items() if item.group is TaskGroup.CONSOLE} == {
        "commander.open",
        "commander.package",
    }
    assert all(isinstance(item, CliTask) for item in TASKS.values())
