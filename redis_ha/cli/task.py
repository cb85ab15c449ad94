"""Decorators for tasks: group in the list, options, environment, exit status."""

from __future__ import annotations

import inspect
import shlex
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from copy import copy
from dataclasses import dataclass, field
from enum import StrEnum
from functools import partial, wraps
from pathlib import Path
from types import MappingProxyType
from typing import TYPE_CHECKING, Any, cast

from invoke.config import Config
from invoke.context import Context
from invoke.exceptions import Exit
from invoke.tasks import Task

from redis_ha import debug
from redis_ha.cli import suggestions
from redis_ha.cli.effects import for_dry_run, is_changing, validate
from redis_ha.cli.options import COMMON, CREDENTIALS, SERVERS, Flag, Option, flags
from redis_ha.cli.output import ERR, confirm, error_text, masked, note
from redis_ha.cli.settings import is_inherited
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.places import CMD, IS_CHECKOUT, WORKSPACE
from redis_ha.text import printable

if TYPE_CHECKING:
    from redis_ha.cluster.judging.existing import ExistingSet
    from redis_ha.nodes.environment import Environment


class TaskGroup(StrEnum):
    """The headings of the task list, in order."""

    ENVIRONMENT = "environment"
    INSPECT = "inspect"
    TEST = "test"
    CHANGE = "change"
    RECOVER = "recover"
    CONSOLE = "console"
    SITE = "site"
    MACHINES = "machines"
    DEVELOPMENT = "development"


Body = Callable[..., object]
Options = Mapping[str, str | Option]
"""Help texts or declarations of options, by the names of their parameters."""


@contextmanager
def errors_as_exit() -> Iterator[None]:
    """Turn an error into one line on stderr and an exit status."""
    try:
        yield
    except RedisHaError as error:
        debug.log_causes(error)
        raise Exit(error_text(str(error)), code=error.exit_status) from None
    except KeyboardInterrupt:
        raise Exit("redis-ha: interrupted; repeat the command to continue", code=2) from None
    except OSError as error:
        debug.log_causes(error)
        path = f"{error.filename}: " if error.filename else ""
        raise Exit(f"redis-ha: {printable(path)}{error.strerror or error}", code=2) from None


class CliTask(Task[Any]):
    """A task with a group, and with options that describe their values.

    Args:
        words: options whose names may be omitted, in order: `failover hang`.
    """

    def __init__(
        self,
        body: Body,
        *,
        group: TaskGroup,
        flags: tuple[Flag, ...],
        words: tuple[str, ...],
        **invoke_options: Any,
    ) -> None:
        super().__init__(body, **invoke_options)
        self.group, self.flags = group, flags
        by_parameter = {flag.parameter.name: flag for flag in flags}
        self.words = tuple(by_parameter[word] for word in words)

    def values(self, words: Sequence[Any], given: Mapping[str, Any]) -> dict[str, Any]:
        """Return all options of a call. As on the command line, only `words` need no name.

        Raises:
            RedisHaError: the task does not take these arguments.
        """
        defaults = {flag.parameter.name: flag.as_text().default for flag in self.flags}
        names = [flag.parameter.name for flag in self.words if flag.parameter.name not in given]
        if len(words) > len(names) or given.keys() - defaults.keys():
            problem = f"`{self.name}` is called with an argument that it does not take"
            raise RedisHaError(problem, fix=f"its keywords are {', '.join(defaults) or 'none'}")
        return {**defaults, **dict(zip(names, words, strict=False)), **given}

    def __call__(self, context: Context, /, *words: Any, **given: Any) -> None:
        """Run the task: from the command line, as a `pre` task, or from another task."""
        with errors_as_exit():
            values = self.values(words, given)
            if context.config.run.dry:
                values = {**for_dry_run(self.name, self, values)}
            validate(self, values)
            super().__call__(context, **_convert(values, self.flags))

    def __eq__(self, other: object) -> bool:
        """Compare the functions. Invoke compares their code, which our wrappers share."""
        return isinstance(other, CliTask) and self.body is other.body

    __hash__ = Task.__hash__

    def __deepcopy__(self, memo: dict[int, Any]) -> CliTask:
        """Share the options, which never change: Invoke copies all tasks at each start."""
        return copy(self)


def flags_of(task: Task[Any] | None) -> tuple[Flag, ...]:
    """Return the options of one of our tasks. Those of a plain task are left to Invoke."""
    return task.flags if isinstance(task, CliTask) else ()


def task(
    group: TaskGroup,
    help: Options | None = None,  # noqa: A002 - Invoke's name for it
    words: tuple[str, ...] = (),
) -> Callable[[Body], CliTask]:
    """Turn a function into a task that needs no environment.

    Args:
        help: the help text of each option.
        words: options whose names may be omitted, in order.
    """

    def decorate(body: Body) -> CliTask:
        options = flags(_parameters(body, skip=0), help or {})

        @wraps(body)
        def run(context: Context, **values: Any) -> None:
            del context
            body(**values)

        return _create_task(run, group, options, words)

    return decorate


@dataclass(frozen=True)
class EnvironmentOptions:
    """The values of --inventory and --provider; the environment is not open yet.

    Args:
        typed: which of the two were given to the task.
        config: Invoke's configuration.
    """

    inventory: str
    provider: str
    typed: tuple[str, ...] = field(default=(), compare=False)
    config: Config = field(default_factory=partial(Config, lazy=True), compare=False, repr=False)

    @classmethod
    def of(cls, config: Config, inventory: str = "", provider: str = "") -> EnvironmentOptions:
        """Return the options of a task, with the defaults from Invoke's configuration."""
        given = {"inventory": inventory, "provider": provider}
        typed = tuple(name for name, value in given.items() if value)
        return cls(inventory or config.inventory, provider or config.provider, typed, config)

    @property
    def for_suggestions(self) -> dict[str, str]:
        """Return the options that another command needs to select the same environment."""
        values = {"inventory": self.inventory, "provider": self.provider}
        return {
            f"--{name}": value
            for name, value in values.items()
            if not is_inherited(self.config, name, value)
        }

    @contextmanager
    def opened(self, *, takes_over: bool = False) -> Iterator[Environment]:
        """Open the environment and print its provider.

        Args:
            takes_over: do not ask before taking over the machines of a moved project.

        Raises:
            RedisHaError: there is no such inventory or provider.
        """
        from redis_ha.nodes import echo
        from redis_ha.nodes.environment import opened  # slow to import, and `--list` needs none
        from redis_ha.providers import ExistingMachines, routes

        with (
            opened(self.inventory, self.provider, note, confirm(yes=takes_over)) as environment,
            masked(environment),
            echo.to(partial(_echo, environment), partial(_echo_output, environment))
            if self.config.run.echo
            else nullcontext(),
        ):
            if Path.cwd() != WORKSPACE and not IS_CHECKOUT:
                note(f"project: {WORKSPACE}")
            note(f"provider: {environment.choice.name} ({environment.choice.why})")
            try:
                yield environment
            except (RedisHaError, Exit):
                if obstacle := routes.obstacle():
                    note(obstacle)
                raise
            finally:
                if isinstance(environment.provider, ExistingMachines):
                    for problem in environment.provider.problems.values():
                        note(problem)


class ConflictingContext(Context):
    """The context of a plain task whose command line names another environment than the default.

    That is an error only if the task turns out to use the environment.
    """

    conflict = RedisHaError()


def require_default_intended(context: Context) -> None:
    """Refuse the default environment to a plain task if its command line names another one."""
    if isinstance(context, ConflictingContext):
        raise context.conflict


def _echo(environment: Environment, node: str, argv: Sequence[str]) -> None:
    command = shlex.join(_without_passwords(environment, argv))
    ERR.print(f"{node}$ {printable(command)}", style="dim")


def _echo_output(environment: Environment, node: str, line: str) -> None:
    (line,) = _without_passwords(environment, [line.expandtabs()])
    ERR.print(f"{node}> {printable(line)}", style="dim")


def _without_passwords(environment: Environment, texts: Sequence[str]) -> list[str]:
    from redis_ha import secrets

    texts = [*map(environment.masked, texts)]
    with suppress(RedisHaError):  # a damaged file
        # The task may not have read the passwords yet, or may have replaced them.
        texts = [*map(secrets.load(environment.folder).masked, texts)]
    return texts


def environment_task(
    group: TaskGroup,
    help: Options | None = None,  # noqa: A002 - Invoke's name for it
    words: tuple[str, ...] = (),
    takes_over_with: str = "",
) -> Callable[[Body], CliTask]:
    """Turn a function into a task. Its first parameter is an open `Environment`; see `task`.

    Args:
        takes_over_with: the option that confirms taking over the machines of a moved project.
    """

    def decorate(body: Body) -> CliTask:
        @wraps(body)
        def with_environment(options: EnvironmentOptions, **values: Any) -> None:
            takes_over = bool(values.get(takes_over_with))
            with options.opened(takes_over=takes_over) as environment:
                body(environment, **values)

        return lazy_environment_task(group, help, words)(with_environment)

    return decorate


def server_task(
    group: TaskGroup,
    help: Options,  # noqa: A002 - Invoke's name for it
    user: str = "",
) -> Callable[[Body], CliTask]:
    """Turn a function into a task for the nodes of an inventory or for existing servers.

    Its first parameter is an open `Environment`, with `--sentinels` an `ExistingSet`.

    Args:
        user: the ACL user of the task in a credentials file; it then takes `--credentials`.
    """

    def decorate(body: Body) -> CliTask:
        @wraps(body)
        def with_environment(options: EnvironmentOptions, **values: Any) -> None:
            servers = {name: values.pop(name, "") for name in SERVERS}
            opened: AbstractContextManager[Environment] = options.opened()
            if any(servers.values()):
                from redis_ha.cli import existing

                opened = existing.opened(servers)
            if file := values.pop("credentials", ""):
                from redis_ha.monitor import credentials

                opened = nullcontext(credentials.read(Path(file).expanduser()).open(user))
            with opened as environment:
                body(environment, **values)

        more = {**SERVERS, **CREDENTIALS} if user else SERVERS
        return lazy_environment_task(group, help, more=more)(with_environment)

    return decorate


def require_servers(environment: Environment) -> Environment:
    """Check that the nodes run; return the environment without unreachable application servers.

    Raises:
        RedisHaError: as for `Environment.require_up`.
    """
    from redis_ha.cluster.changing import reachable

    environment = reachable.without_application_servers(environment, note)
    try:
        environment.require_up()
    except CheckFailed as error:  # existing machines do not accept the login
        way_on = (
            "this command needs every machine with a Redis or a Sentinel; if one is lost, remove "
            f"or replace it in the inventory, run `{CMD} up`, and repeat the command"
        )
        error.details = [*error.details, way_on]
        raise
    return environment


def existing_set(environment: Environment) -> ExistingSet | None:
    """Return the environment if it stands for existing servers, else None."""
    from redis_ha.providers import EXISTING

    return cast("ExistingSet", environment) if environment.choice.name == EXISTING else None


def role_tasks(
    roles: Iterable[str],
    group: TaskGroup,
    help: Options,  # noqa: A002 - Invoke's name for it
) -> Callable[[Body], dict[str, CliTask]]:
    """Turn a function into a task for each role. It takes the role's name after the environment.

    In its docstring `ROLE` stands for the name.
    """

    def decorate(body: Body) -> dict[str, CliTask]:
        return {role: environment_task(group, help)(_for_role(body, role)) for role in roles}

    return decorate


def _for_role(body: Body, role: str) -> Body:
    def for_role(environment: Environment, **values: Any) -> None:
        body(environment, role, **values)

    vars(for_role).update(vars(body))  # as `wraps` does, for `read_only`
    environment, _, *options = inspect.signature(body).parameters.values()
    for_role.__signature__ = inspect.Signature([environment, *options])  # type: ignore[attr-defined]
    for_role.__name__, for_role.__doc__ = role, str(body.__doc__).replace("ROLE", role)
    return for_role


def lazy_environment_task(
    group: TaskGroup,
    help: Options | None = None,  # noqa: A002 - Invoke's name for it
    words: tuple[str, ...] = (),
    more: Mapping[str, Option] = MappingProxyType({}),
) -> Callable[[Body], CliTask]:
    """Turn a function into a task that opens its environment only if it needs one.

    Its first parameter is an `EnvironmentOptions`.

    Args:
        more: options that are not parameters of the function; it takes them as keywords.
    """

    def decorate(body: Body) -> CliTask:
        common = {**more, **COMMON}
        parameters = [
            inspect.Parameter(
                name, inspect.Parameter.KEYWORD_ONLY, default=False if option.is_switch else ""
            )
            for name, option in common.items()
        ]
        options = flags([*_parameters(body, skip=1), *parameters], {**common, **(help or {})})

        @wraps(body)
        def run(context: Context, provider: str, inventory: str, **values: Any) -> None:
            chosen = EnvironmentOptions.of(context.config, inventory, provider)
            if is_changing(body, values) and not chosen.typed:
                require_default_intended(context)
            with suggestions.selecting(chosen.for_suggestions), errors_as_exit():
                body(chosen, **values)

        return _create_task(run, group, options, words)

    return decorate


def _parameters(body: Body, skip: int) -> list[inspect.Parameter]:
    parameters = list(inspect.signature(body).parameters.values())[skip:]
    named = (item for item in parameters if item.kind is not item.VAR_KEYWORD)
    return [item.replace(kind=inspect.Parameter.KEYWORD_ONLY) for item in named]


def _create_task(
    run: Body, group: TaskGroup, options: tuple[Flag, ...], words: tuple[str, ...]
) -> CliTask:
    """Create a task for Invoke. Numbers are text there: Invoke would accept invalid ones."""
    context = inspect.Parameter("context", inspect.Parameter.POSITIONAL_OR_KEYWORD)
    parameters = [context, *(option.as_text() for option in options)]
    run.__signature__ = inspect.Signature(parameters)  # type: ignore[attr-defined]
    return CliTask(
        run,
        group=group,
        flags=options,
        words=words,
        help={flag.parameter.name.strip("_"): flag.option.text for flag in options},
        positional=[],
        auto_shortflags=False,
    )


def _convert(values: dict[str, Any], options: tuple[Flag, ...]) -> dict[str, Any]:
    """Convert the text of numeric options to numbers, and empty text to None."""
    numeric = {flag.parameter.name: flag for flag in options if flag.option.number}
    return {
        name: (None if value in ("", None) else numeric[name].read(str(value)))
        if name in numeric
        else value
        for name, value in values.items()
    }
