"""Parse and complete the command line before Invoke reads it."""

import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from copy import copy
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from invoke.exceptions import ParseError
from invoke.parser.context import ParserContext
from invoke.parser.parser import Parser
from invoke.tasks import Task

from redis_ha.cli.options import INVENTORIES, Flag
from redis_ha.cli.task import CliTask, flags_of
from redis_ha.errors import RedisHaError
from redis_ha.places import CMD
from redis_ha.text import did_you_mean, unknown_name

ALL = f"`{CMD}` lists all tasks"
INVENTORY = "--inventory"
GLOBAL_OPTIONS = ("--help", "--list", "--print-completion-script", "--version")
"""The useful ones among Invoke's own options."""
BEFORE_TASKS = ("collection", "search-root")
"""Invoke's options that select the tasks."""

SHORT_OPTIONS = {"-f": "--follow", "-y": "--yes"}
OTHER_TOOLS = {
    "start": "up",
    "setup": "up",
    "deploy": "up",
    "apply": "provision",
    "stop": "down",
    "halt": "down",
    "poweroff": "down",
    "destroy": "down --purge",
    "delete": "down --purge",
    "list": "status",
    "describe": "status",
    "ps": "status",
    "ssh": "shell",
    "hostmanager": "hosts",
    "reload": "restart",
    "suspend": "down",
    "exec": "run -- COMMAND",
    "snapshot": "backup",
    "version": "--version",
    "launch": "web.open",
    "pause": "maintenance all on",
    "resume": "maintenance all off",
}
"""Commands of DDEV, Kamal, Patroni, Compose and Vagrant, with the equivalent tasks."""
TAKE_COMMANDS = ("connect", "run", "shell")
"""The tasks that read the arguments after `--`."""


def context_of(task: Task[Any], name: str, *aliases: str) -> ParserContext:
    """Return a task as Invoke's parser needs it."""
    task = copy(task)
    task.help = dict(task.help)  # `get_arguments` empties it
    return ParserContext(name, aliases, task.get_arguments(ignore_unknown_help=True))


@dataclass
class Line:
    """A command line, translated for Invoke: `logs redis` becomes `logs.redis`.

    Args:
        tasks: all tasks by all of their names.
        core: Invoke's own options. Those that follow a task are set here.
        words: the translated line without them.
        start: the index of the current task in `words`.
        explained: the tasks that are followed by `--help`.
        task: the task to which the next words belong.
        family: the first word of tasks with two words, such as `logs`.
        open: the option that expects a value.
        given: the options of the task that the line already has.
        warnings: one for each option that has no effect.
    """

    tasks: Mapping[str, Task[Any]]
    core: ParserContext = field(default_factory=ParserContext)
    explained: list[str] = field(default_factory=list)
    start: int = 0
    words: list[str] = field(default_factory=list)
    task: Task[Any] | None = None
    name: str = ""
    family: str = ""
    open: Flag | None = None
    given: set[str] = field(default_factory=set)
    inventory: str = ""
    warnings: list[str] = field(default_factory=list)

    def add(self, words: Iterable[str]) -> None:
        """Parse more words.

        Raises:
            RedisHaError: a word is not valid in its place.
        """
        rest = iter(words)
        for word in rest:
            if self.open:
                self._add_value("" if self._is_option(word) else word)  # as in `--confirm --dry`
            elif self._is_for_plain_task(word):
                self.words.append(word)
            elif word.startswith("-") and word != "-":
                self._add_option(word, rest)
            else:
                self._add_word(word)

    def finish(self) -> list[str]:
        """Return the translated line.

        Raises:
            RedisHaError: the line is incomplete.
        """
        if self.open:
            raise RedisHaError(f"`{self.open.name}` needs a value: {self.open.usage}")
        if self.family and not self.task:
            names = " or ".join(self.members)
            raise RedisHaError(f"`{self.family}` needs a second word: {names}")
        self._check_options()
        return self.words

    @property
    def members(self) -> list[str]:
        """Return the second words of the current family: `redis`, `sentinel` … after `logs`."""
        return [name.partition(".")[2] for name in self.tasks if name.startswith(f"{self.family}.")]

    @property
    def free(self) -> list[Flag]:
        """Return the options that a plain word can still set, the next one first."""
        flags = self.task.words if isinstance(self.task, CliTask) else ()
        return [flag for flag in flags if flag.name not in self.given]

    def _is_option(self, word: str) -> bool:
        name = word.partition("=")[0]
        return name in self.core.flags or name in self._flags

    def _is_for_plain_task(self, word: str) -> bool:
        """Ask Invoke whether a word is an argument of the current task, if that is a plain one."""
        if not self.task or isinstance(self.task, CliTask):
            return False
        context = context_of(self.task, self.name)
        if self._is_option(word) and word.partition("=")[0] not in context.flags:
            return False
        try:
            parser = Parser([context], ParserContext(), ignore_unknown=True)
            return not parser.parse_argv([*self.words[self.start :], word]).unparsed
        except ParseError:  # it needs more arguments
            return True

    def _check_options(self) -> None:
        for name, flag in self._flags.items():
            if name in self.given and not self.explained:
                self.warnings += flag.check_among(self.given)

    def _add_core_option(self, word: str, rest: Iterator[str]) -> None:
        name, equals, value = word.partition("=")
        argument = self.core.flags[name]
        if argument.name == "help":
            self.explained.append(self.name)
        elif argument.name in BEFORE_TASKS:
            raise RedisHaError(f"`{name}` must come before the first task")
        elif argument.takes_value and not argument.optional:
            self._set_core_value(name, value if equals else next(rest, ""))
        elif equals:
            raise RedisHaError(f"`{name}` takes no value")
        else:
            argument.set_value(True, cast=False)

    def _set_core_value(self, name: str, value: str) -> None:
        argument = self.core.flags[name]
        if not value or self._is_option(value):
            raise RedisHaError(f"`{name}` needs a value")
        if argument.got_value:
            raise RedisHaError(f"`{name}` is given twice")
        try:
            argument.value = value
        except ValueError:
            raise RedisHaError(f"`{name}` takes a whole number") from None

    def _add_value(self, word: str) -> None:
        if self.open:
            self.open.read(word)
            if self.open.name == INVENTORY:
                self.inventory = word
        self.words.append(word)
        self.open = None

    def _add_option(self, word: str, rest: Iterator[str]) -> None:
        name, equals, value = word.partition("=")
        needs_task = name in ("-h", "--help", *SHORT_OPTIONS) or name not in self.core.flags
        if self.family and not self.task and needs_task:
            example = f"{CMD} {self.family} {self.members[0]} {word}"
            raise RedisHaError(f"options follow the second word of `{self.family}`: `{example}`")
        if SHORT_OPTIONS.get(name) in self._flags:
            name = SHORT_OPTIONS[name]
        if name in self.core.flags and name not in self._flags:
            self._add_core_option(word, rest)
            return
        flag = self._find_flag(name)
        self.family = ""
        if name in self.given and flag.takes_value:
            raise RedisHaError(f"`{name}` is given twice")
        if equals and not flag.takes_value:
            raise RedisHaError(f"`{name}` takes no value")
        self.given.add(name)
        self.words.append(name)
        self.open = flag if flag.takes_value else None
        if equals:
            self._add_value(value)

    @property
    def _flags(self) -> dict[str, Flag]:
        return {flag.name: flag for flag in flags_of(self.task)}

    def _find_flag(self, name: str) -> Flag:
        if name in self._flags:
            return self._flags[name]
        if self.task:
            hint = did_you_mean(name, [*self._flags, "--help"])
            if name in ("--dry-run", "--check") and self.name.partition(".")[0] in (
                "up",
                "provision",
            ):
                hint = " (did you mean `provision --check`?)"
            raise RedisHaError(
                f"`{self.name}` has no option `{name}`{hint}; see `{CMD} help {self.name}`"
            )
        is_task_option = any(
            name == flag.name for task in self.tasks.values() for flag in flags_of(task)
        )
        hint = "; put it after the task" if is_task_option else did_you_mean(name, GLOBAL_OPTIONS)
        raise RedisHaError(f"unknown global option `{name}`{hint}; {ALL}")

    def _add_word(self, word: str) -> None:
        full_name = f"{self.family}.{word}"
        if (
            self.family
            and full_name in self.tasks
            and (not self.task or self.words[-1] == self.name)
        ):
            if self.task:
                self.words.pop()
            self._start_task(full_name)
        elif self.family and not self.task:
            hint, names = did_you_mean(word, self.members), ", ".join(self.members)
            raise RedisHaError(f"unknown task `{self.family} {word}`{hint}; choose from {names}")
        elif word in self.tasks and not self._is_choice(word):
            self._start_task(word, family=word)
        elif self.free:
            flag = self.free[0]
            flag.read(word)
            self.given.add(flag.name)
            self.words += [flag.name, word]
            self.family = ""
        elif any(name.startswith(f"{word}.") for name in self.tasks):
            self._check_options()
            self.task, self.family = None, word
        else:
            raise RedisHaError(self._unknown_word(word))

    def _unknown_word(self, word: str) -> str:
        if self.name in TAKE_COMMANDS:
            return (
                f"unknown task `{word}`; put a command after `--`: `{CMD} {self.name} -- COMMAND`"
            )
        if INVENTORY in self._flags and _is_inventory(word):
            return f"unknown task `{word}` (did you mean `{self.name} {INVENTORY} {word}`?); {ALL}"
        if word in OTHER_TOOLS:
            return f"unknown task `{word}` (did you mean `{OTHER_TOOLS[word]}`?); {ALL}"
        hint = did_you_mean(word, first_words(self.tasks))
        if isinstance(self.task, CliTask) and self.task.words and not hint:
            values = " and ".join(f"one {flag.value}" for flag in self.task.words)
            return f"`{self.name}` takes {values}, and `{word}` is not a task; {ALL}"
        return f"unknown task `{word}`{hint}; {ALL}"

    def _is_choice(self, word: str) -> bool:
        """Return True if a task name is the previous task's argument: `drill switchover`."""
        if not self.free or self.words[-1] != self.name:
            return False
        choices = self.free[0].option.choices
        with suppress(RedisHaError):  # an unreadable inventory has no nodes
            return choices is not None and word in choices.names(self.inventory)
        return False

    def _start_task(self, name: str, family: str = "") -> None:
        self._check_options()
        self.start = len(self.words)
        self.words.append(name)
        self.task, self.name, self.family, self.given = self.tasks[name], name, family, set()


def _is_inventory(word: str) -> bool:
    return word.lower().endswith(".toml") or word in INVENTORIES.names("")


def remainder() -> list[str]:
    """Return the words after `--`. Invoke would join them."""
    return sys.argv[sys.argv.index("--") + 1 :] if "--" in sys.argv else []


def first_words(tasks: Iterable[str]) -> Sequence[str]:
    """Return the words with which a command can start, in order."""
    return list(dict.fromkeys(word for name in tasks for word in (name, name.partition(".")[0])))


SCRIPTS = Path(__file__).parent / "shells"
HELP = "help"


def script(shell: str) -> str:
    """Return the completion script of a shell.

    Raises:
        RedisHaError: there is none for this shell.
    """
    scripts = {path.suffix.removeprefix("."): path for path in sorted(SCRIPTS.iterdir())}
    if shell not in scripts:
        raise RedisHaError(unknown_name("shell", shell, scripts))
    return scripts[shell].read_text(encoding="utf-8")


def candidates(words: Sequence[str], line: Line) -> list[str]:
    """Return the completions of the last word. Those of the current task hide all others.

    Args:
        words: the typed words without the program's name.
        line: an empty line to parse them into.
    """
    *before, current = words or [""]
    with suppress(RedisHaError):  # complete the last word even after a wrong one
        line.add(before[1:] if before[:1] == [HELP] else before)
    own = [word for word in _next_words(line, current) if word.startswith(current)]
    return own or [word for word in _other_words(line, current) if word.startswith(current)]


def _other_words(line: Line, current: str) -> Iterable[str]:
    """Return Invoke's options or the next task, except where the shell should offer files."""
    if not current or line.open or (line.family and not line.task):
        return ()
    if current.startswith("-"):
        return line.core.flag_names()
    return () if line.free and not line.free[0].option.choices else first_words(line.tasks)


def _next_words(line: Line, current: str) -> Iterable[str]:
    if line.open:
        return _values(line.open, line.inventory, current)
    if current.startswith("-"):
        return _options(line, current)
    if line.free and line.free[0].option.choices:
        return [*line.members, *_values(line.free[0], line.inventory, current)]
    if line.task or line.family:
        return [*line.members, *(flag.name for flag in _unused_flags(line))]
    return [*first_words(line.tasks), HELP]


def _options(line: Line, current: str) -> Iterator[str]:
    if not line.task:
        yield from GLOBAL_OPTIONS
    elif not isinstance(line.task, CliTask):
        yield from context_of(line.task, line.name).flag_names()
    for flag in _unused_flags(line):
        yield flag.name
        if current.startswith(start := f"{flag.name}="):
            value = current.removeprefix(start)
            yield from (f"{start}{choice}" for choice in _values(flag, line.inventory, value))


def _unused_flags(line: Line) -> list[Flag]:
    return [flag for flag in flags_of(line.task) if flag.name not in line.given]


def _values(flag: Flag, inventory: str, current: str) -> list[str]:
    """Return the choices of an option, each after the complete items of a list: `kill,hang`."""
    items = current[: current.rfind(",") + 1]
    with suppress(RedisHaError):  # an unreadable inventory has no nodes
        choices = flag.option.choices
        return [f"{items}{name}" for name in choices.names(inventory)] if choices else []
    return []
