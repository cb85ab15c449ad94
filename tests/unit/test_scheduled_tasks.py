"""Scheduled suites that run "each task" list a new one at once, not after a failed night."""

import tasks
from redis_ha.cli import namespace, program
from redis_ha.cli.effects import is_changing
from tests.suites.support import bad_night, long_loads, neighbours


def test_long_loads_classifies_each_changing_task():
    by_name = program.shortest(namespace())
    changing = {name for name, task in by_name.items() if is_changing(task.body, {})}
    others = changing - long_loads.SCENARIOS.keys() - long_loads.SAME_WAITS.keys()
    assert others == long_loads.START_NO_REDIS


def test_bad_night_lists_each_changing_task():
    left_out = {*" ".join(bad_night.LEFT_OUT.values()).split()}
    changing = (name for name in tasks.ns.task_names if is_changing(tasks.ns[name], {}))
    expected = {name for name in changing if not {name, name.split(".")[0]} & left_out}
    assert expected == {*bad_night.TASKS}


def test_several_sets_lists_each_changing_task():
    collection = namespace()
    changing = {
        name
        for name in collection.task_names
        if is_changing(collection[name], {})
        and any(argument.name == "provider" for argument in collection[name].get_arguments())
    }
    listed = {line.split()[0] for line, _ in neighbours.COMMANDS}
    assert changing - listed == {"upgrade"}  # it has a test of its own
