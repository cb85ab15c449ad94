"""Scheduled suites that run "each task" list a new one at once, not after a failed night."""

from redis_ha.cli import namespace, program
from redis_ha.cli.effects import is_changing
from tests.suites.support import bad_night, long_loads, neighbours


def changing(tasks):
    return {name for name, task in tasks.items() if is_changing(task, {})}


def by_full_name():
    collection = namespace()
    return {name: collection[name] for name in collection.task_names}


def test_long_loads_classifies_each_changing_task():
    names = changing(program.shortest(namespace()))
    others = names - long_loads.SCENARIOS.keys() - long_loads.SAME_WAITS.keys()
    assert others == long_loads.START_NO_REDIS


def test_bad_night_lists_each_changing_task():
    left_out = {*" ".join(bad_night.LEFT_OUT.values()).split()}
    names = changing(by_full_name())
    expected = {name for name in names if not {name, name.split(".")[0]} & left_out}
    assert expected == {*bad_night.TASKS}


def test_several_sets_lists_each_changing_task():
    tasks = by_full_name()
    with_provider = {
        name
        for name in changing(tasks)
        if any(argument.name == "provider" for argument in tasks[name].get_arguments())
    }
    listed = {line.split()[0] for line, _ in neighbours.COMMANDS}
    assert with_provider - listed == {"upgrade"}  # it has a test of its own
