"""What is known of a task before it runs: whether it makes changes, and if its options agree."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, TypeVar

from invoke.parser.context import to_flag

from redis_ha.errors import RedisHaError

Declared = TypeVar("Declared")
Values = Mapping[str, Any]
"""The options of a task, by the names of their parameters."""
TO_STDOUT = (("json", "-"), ("textfile", "-"))
"""With these values, options print instead of writing a file."""


@dataclass(frozen=True)
class _ReadOnly:
    when: str
    unless: tuple[str, ...]
    is_dry_run: bool
    changes: Callable[[Values], str]

    def blocker(self, values: Values) -> str:
        """Return the condition under which the task makes changes; empty if it does not apply."""
        if self.when and not values.get(self.when):
            return f" without {to_flag(self.when)}"
        given = (
            name
            for name in self.unless
            if values.get(name) and (name, values[name]) not in TO_STDOUT
        )
        return next((f" with {to_flag(name)}" for name in given), "") or self.changes(values)


def read_only(
    *,
    when: str = "",
    unless: tuple[str, ...] = (),
    is_dry_run: bool = False,
    changes: Callable[[Values], str] = lambda _: "",
) -> Callable[[Declared], Declared]:
    """Declare that a task changes nothing. Put it below the task's decorator.

    Args:
        when: it only reads if this option is set.
        unless: these options make it change something.
        is_dry_run: a dry run sets the option `when`.
        changes: returns another condition under which it makes changes, if that applies.
    """

    def declare(body: Declared) -> Declared:
        vars(body)["read_only"] = _ReadOnly(when, unless, is_dry_run, changes)
        return body

    return declare


def is_changing(task: object, values: Values) -> bool:
    """Return True unless a task has declared that it only reads with these options."""
    declared: _ReadOnly | None = getattr(task, "read_only", None)
    return not declared or bool(declared.blocker(values))


def for_dry_run(name: str, task: object, values: Values) -> Values:
    """Return the options with which a task runs in a dry run.

    Raises:
        RedisHaError: it would change something.
    """
    declared: _ReadOnly | None = getattr(task, "read_only", None)
    if declared and declared.is_dry_run:
        values = {**values, declared.when: True}
    if is_changing(task, values):
        condition = declared.blocker(values) if declared else ""
        raise RedisHaError(
            f"`{name}` makes changes{condition}, and this is a dry run: nothing was changed",
            fix="to run it, remove --dry, INVOKE_RUN_DRY, or `run.dry` in Invoke's configuration",
        )
    return values


def validated_by(check: Callable[[Values], object]) -> Callable[[Declared], Declared]:
    """Declare a check of a task's options, for cases that `needs` and `excludes` cannot express.

    It runs before the first task of the line. Put it below the task's decorator.
    """

    def declare(body: Declared) -> Declared:
        vars(body)["check_options"] = check
        return body

    return declare


def validate(task: object, values: Values) -> None:
    """Run the check that a task has declared for its options."""
    if check := getattr(task, "check_options", None):
        check(values)
