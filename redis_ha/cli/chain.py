"""The tasks of a command line in their order, with their `pre` and `post` tasks."""

from collections.abc import Iterable

from invoke.collection import Collection
from invoke.config import Config
from invoke.context import Context
from invoke.executor import Executor
from invoke.parser.context import ParserContext
from invoke.tasks import Call

from redis_ha.cli.effects import Values, for_dry_run, is_changing, validate
from redis_ha.cli.options import COMMON
from redis_ha.cli.task import CliTask, ConflictingContext, EnvironmentOptions
from redis_ha.errors import RedisHaError


class Step(Call):
    """A task that is about to run.

    Attributes:
        values: all its options, with their defaults.
        is_ours: False for a plain task of Invoke.
        selection: the environment that it gets; None if it has no --inventory.
        conflict: the error if this plain task uses the default environment.

    Raises:
        RedisHaError: its options contradict each other, or it would make changes in a dry run.
    """

    def __init__(self, call: Call, name: str, config: Config) -> None:
        super().__init__(call.task, call.called_as, call.args, call.kwargs)
        values = for_dry_run(name, call.task, _values(call)) if config.run.dry else _values(call)
        validate(call.task, values)
        self.name, self.values = name, values
        self.is_ours = isinstance(call.task, CliTask)
        self.is_changing = is_changing(call.task, values)
        self.selection: EnvironmentOptions | None = None
        self.conflict: RedisHaError | None = None
        if self.is_ours and values.keys() >= COMMON.keys():
            self.selection = EnvironmentOptions.of(config, values["inventory"], values["provider"])

    def make_context(self, config: Config) -> Context:
        if not self.conflict:
            return Context(config)
        context = ConflictingContext(config)
        context.conflict = self.conflict
        return context


class Chain(Executor):
    """Runs each task as often as it is typed, and `pre` and `post` tasks once."""

    def __init__(
        self, collection: Collection, config: Config, tasks: Iterable[ParserContext]
    ) -> None:
        super().__init__(collection, config)
        config.load_collection(collection.configuration())
        config.load_shell_env()
        calls = Executor(collection, config).expand_calls(self.normalize(tuple(tasks)))
        self.steps = [*map(self._step, self.dedupe(calls) if config.tasks.dedupe else calls)]

    def expand_calls(self, calls: list[Call]) -> list[Call]:
        """Return the steps, which have been expanded and checked by now."""
        del calls
        return [*self.steps]

    def dedupe(self, calls: list[Call]) -> list[Call]:
        """Drop the repetitions that were not typed."""
        keys = [(call.task, _values(call)) for call in calls]
        return [
            call for at, call in enumerate(calls) if call.called_as or keys[at] not in keys[:at]
        ]

    def _step(self, call: Call) -> Step:
        self.config.load_collection(self.collection.configuration(call.called_as))
        names = (name for name in self.collection.task_names if self.collection[name] == call.task)
        return Step(call, call.called_as or next(names, call.task.name), self.config)


def _values(call: Call) -> Values:
    """Return the arguments of a call with the defaults, which Invoke adds only to typed tasks."""
    if isinstance(call.task, CliTask):
        return call.task.values(call.args, call.kwargs)
    bound = call.task.argspec(call.task.body).bind_partial(*call.args, **call.kwargs)
    bound.apply_defaults()
    return bound.arguments
