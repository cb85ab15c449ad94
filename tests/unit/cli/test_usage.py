"""The help of a task."""

import pytest

from redis_ha.cli import namespace, program
from redis_ha.cli.program import WIDTH

TASKS = program.by_name(namespace())


def test_help_of_failover() -> None:
    lines = list(program.usage_lines("failover", TASKS["failover"], "default"))
    assert lines[0] == "Usage: ./inv failover [FAULT] [TARGET] [options]"
    assert "Inject a fault under load and check every write." in lines
    start = next(number for number, line in enumerate(lines) if "--fault FAULT" in line)
    text = " ".join(lines[start : lines.index("", start)])
    assert "one of" in text
    assert "kill, hang," in text.replace("  ", "")
    assert text.endswith("default: kill")


@pytest.mark.parametrize("name", TASKS)
def test_lines_of_help_fit_the_width(name: str) -> None:
    lines = list(program.usage_lines(name, TASKS[name], "default"))
    assert [line for line in lines if len(line) > WIDTH] == []


def test_usage_of_a_task_without_options() -> None:
    assert next(program.usage_lines("ci", TASKS["ci"], "default")) == "Usage: ./inv ci"


def test_help_names_the_task_as_it_is_typed_and_no_default_of_a_switch(capsys) -> None:
    with pytest.raises(SystemExit):
        program.CommandLine(namespace=namespace(), config_class=program.Settings).run(
            ["inv", "provision", "-h"]
        )
    text = capsys.readouterr().out
    assert text.startswith("Usage: ./inv provision [options]\n")
    assert "default: no\n" not in text
