"""Which tasks and options have a test.

A test names its subject with `covers`, and fails unless it has typed it. `untested` compares the
subjects of all tests with the collection.
"""

from collections.abc import Callable, Iterable, Sequence
from functools import wraps
from itertools import takewhile
from typing import Any

import pytest
from invoke.collection import Collection

from redis_ha.errors import RedisHaError

Test = Callable[..., None]
GENERATED = ("logs", "provision")
"""The families with a task for each role. Their members share the tests of their options."""

_typed: set[tuple[str, str]] = set()
"""Each word that the running test has typed, with its task."""


def record(args: Sequence[str], status: int) -> None:
    """Record a command line with one task. A refused line shows no effect, so it does not count."""
    if status != RedisHaError.exit_status:
        _typed.update((args[0], arg) for arg in takewhile("--".__ne__, args))


def covers(subject: str, *, only_options: bool = False) -> Callable[[Test], Test]:
    """Declare that a test asserts the effect of a task and of options: `backup --to --json`.

    With several tasks, the test runs for each of them, and takes the parameter `task`.

    Args:
        only_options: the test stops the task before its work, so the task needs another test.
    """
    options = [word for word in subject.split() if word.startswith("--")]
    tasks = [word for word in subject.split() if word not in options]

    def decorate(test: Test) -> Test:
        @wraps(test)
        def checked(*instance: Any, **fixtures: Any) -> None:
            _typed.clear()
            test(*instance, **fixtures)
            task = fixtures.get("task", tasks[0])
            missing = [word for word in (task, *options) if (task, word) not in _typed]
            assert not missing, f"no accepted line of `{task}` had {', '.join(missing)}"

        checked.covered = dict.fromkeys(tasks, options)
        checked.only_options = only_options
        return pytest.mark.parametrize("task", tasks)(checked) if len(tasks) > 1 else checked

    return decorate


def options_of(collection: Collection, task: str) -> list[str]:
    """Return the options of a task, as Invoke sees them."""
    return [f"--{argument.names[0]}" for argument in collection[task].get_arguments()]


def untested(collection: Collection, tests: Iterable[Test]) -> set[str]:
    """Return the tasks and options that none of these tests covers."""
    missing: set[str] = set()
    full_names = {}
    for name, aliases in collection.task_names.items():
        missing |= {name, *_entries(name, options_of(collection, name))}
        full_names |= dict.fromkeys((name, *aliases), name)
    for test in tests:
        for name, options in getattr(test, "covered", {}).items():
            missing -= _entries(full_names[name], options)
            if not test.only_options:
                missing.discard(full_names[name])
    return missing


def _entries(task: str, options: Iterable[str]) -> set[str]:
    family = task.partition(".")[0]
    owner = family if family in GENERATED else task
    return {f"{owner} {option}" for option in options}
