"""The program `./inv`: Invoke with its own task list, help and command line."""

import gc
import inspect
import os
import re
import signal
import sys
import textwrap
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from functools import cached_property
from typing import Any

from invoke.collection import Collection
from invoke.config import Config, merge_dicts
from invoke.exceptions import Exit, ParseError, UnknownFileType
from invoke.parser.context import ParserContext
from invoke.parser.parser import Parser
from invoke.program import Program

from redis_ha import roles, source_version
from redis_ha.cli import parser
from redis_ha.cli.options import COMMON
from redis_ha.cli.output import error_text
from redis_ha.cli.parser import ALL, HELP, Line
from redis_ha.cli.task import CliTask, TaskGroup, errors_as_exit
from redis_ha.errors import RedisHaError
from redis_ha.places import CMD, IS_CHECKOUT, NAME, WORKSPACE
from redis_ha.templates import PROJECT
from redis_ha.text import printable, unknown_name

OUTPUT_FOLDERS = (".state", "reports")


def give_to_user() -> None:
    """Give files that root created to the owner of the workspace, who continues with them."""
    owner = WORKSPACE.stat()
    if os.geteuid() != 0 or owner.st_uid == 0:
        return
    folders = [path for name in OUTPUT_FOLDERS if (path := WORKSPACE / name).exists()]
    for path in [*folders, *(path for folder in folders for path in folder.rglob("*"))]:
        if path.lstat().st_uid == 0:
            os.chown(path, owner.st_uid, owner.st_gid, follow_symlinks=False)


def by_name(tasks: Collection) -> dict[str, CliTask]:
    """Return all tasks by all of their names.

    Raises:
        RedisHaError: a task of an external role does not use this project's decorators.
    """
    return {name: task for names, task in _with_names(tasks) for name in names}


def shortest(tasks: Collection) -> dict[str, CliTask]:
    """Return all tasks by their shortest names: `report` instead of `report.make`."""
    return {min(names, key=len): task for names, task in _with_names(tasks)}


def _with_names(tasks: Collection) -> Iterator[tuple[list[str], CliTask]]:
    for name, aliases in tasks.task_names.items():
        task = tasks[name]
        if not isinstance(task, CliTask):
            raise RedisHaError(f"task `{name}`: use the decorator `task` of redis_ha.cli.task")
        yield [name, *aliases], task


WIDTH = 78
"""The maximum length of a line."""
EVERYDAY = {
    "First steps": ("up", "connect", "status", "failover", "report", "doctor", "init", "down"),
    "Every day": (
        *("provision", "provision.ROLE", "diff", "monitor", "logs.ROLE", "events", "switchover"),
        *("maintenance", "restart", "upgrade", "backup", "history", "restore"),
    ),
}
"""The tasks that the list explains, in order. It only names the others."""
ROLE_FAMILIES = {
    "provision": "Apply the inventory to one role only",
    "logs": "Show the logs of a role on all nodes, sorted by time",
}
"""The families with a task for each role; each takes one line."""
OF_CHECKOUT = ("test", "ci")
EVERY_TASK = "all"
FOOTER = (
    f"`{CMD} help TASK` explains a task, `{CMD} help {EVERY_TASK}` lists every task.",
    f"Tab completion: source <({CMD} --print-completion-script bash)",
)
GAP = "  "


def list_lines(tasks: Mapping[str, CliTask]) -> Iterator[str]:
    """Yield the task list, the everyday tasks first; takes the tasks by their shortest names."""
    summaries = {name: task.summary for name, task in tasks.items()}
    summaries |= {f"{family}.ROLE": text for family, text in ROLE_FAMILIES.items()}
    everyday = [name for names in EVERYDAY.values() for name in names if name in summaries]
    yield "Runs Redis with Sentinel, and tests that a failover loses no data."
    yield f"Usage: {CMD} TASK [options]"
    for heading, names in EVERYDAY.items():
        yield from ("", heading)
        rows = {name: summaries[name] for name in names if name in summaries}
        yield from _rows(rows, max(map(len, everyday)))
    of_roles = {f"{family}.{role}" for family in ROLE_FAMILIES for role in roles.names()}
    others = {name: task for name, task in tasks.items() if name not in {*everyday, *of_roles}}
    yield from ("", "More tasks")
    yield from _rows({group: ", ".join(names) for group, names in _by_group(others).items()})
    yield ""
    yield from _wrap("ROLE is one of ", f"{', '.join(roles.names())}.")
    yield from FOOTER


def full_list_lines(tasks: Mapping[str, CliTask]) -> Iterator[str]:
    """Yield every task with its summary, in groups."""
    for group, names in _by_group(tasks).items():
        yield group.capitalize()
        yield from _rows({name: tasks[name].summary for name in names}, max(map(len, tasks)))
        yield ""
    yield f"`{CMD} help TASK` explains a task and its options."


def _by_group(tasks: Mapping[str, CliTask]) -> dict[str, list[str]]:
    usable = [name for name in tasks if IS_CHECKOUT or name not in OF_CHECKOUT]
    groups = {group: [name for name in usable if tasks[name].group is group] for group in TaskGroup}
    return {str(group): names for group, names in groups.items() if names}


def _rows(texts: Mapping[str, str], width: int = 0) -> Iterator[str]:
    width = max([width, *map(len, texts)])
    for name, text in texts.items():
        yield from _wrap(f"{GAP}{name:<{width}}{GAP}", text)


def _wrap(head: str, text: str) -> Iterator[str]:
    """Yield a text to the right of its head, in lines of `WIDTH`."""
    yield from textwrap.wrap(
        text, WIDTH, initial_indent=head, subsequent_indent=" " * len(head), break_on_hyphens=False
    )


def prepare_streams() -> None:
    """Replace characters that the terminal cannot print by question marks."""
    for stream in (sys.stdout, sys.stderr):
        if hasattr(stream, "reconfigure"):  # tests replace the streams
            stream.reconfigure(errors="replace")


def flush_output() -> OSError | None:
    """Write buffered output; return the error if that fails, except for a closed pipe."""
    failure = None
    for stream in (sys.stdout, sys.stderr):
        try:
            if stream:
                stream.flush()
        except OSError as error:
            # Otherwise Python flushes again at exit and prints a second error.
            os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())
            failure = failure or (None if isinstance(error, BrokenPipeError) else error)
    return failure


def usage_lines(name: str, task: CliTask, inventory: str) -> Iterator[str]:
    """Yield the help of a task.

    Args:
        name: the shortest name of the task.
        inventory: provides the node names among the choices.
    """
    words = "".join(f" [{flag.value}]" for flag in task.words)
    yield f"Usage: {CMD} {name}{words}{' [options]' if task.flags else ''}"
    yield ""
    yield from (inspect.getdoc(task) or "").splitlines()
    width = max((len(flag.usage) for flag in task.flags), default=0)
    for flag in task.flags:
        yield ""
        head = f"{GAP}{flag.usage:<{width}}{GAP}"
        for text in flag.help_lines(inventory):
            yield from _wrap(head, text)
            head = " " * len(head)


LIST_FORMATS = ("flat", "nested", "json")
"""The formats of Invoke's task lists."""


class Settings(Config):
    """Invoke's configuration, with the defaults of --provider and --inventory."""

    @staticmethod
    def global_defaults() -> dict[str, Any]:
        """Return the defaults, which Invoke's files and variables override."""
        defaults = {name: option.default for name, option in COMMON.items()}
        return merge_dicts(Config.global_defaults(), defaults)


class CommandLine(Program):
    """Invoke's program. A wrong command line exits with status 2, not Invoke's 1."""

    def parse_core(self, argv: list[str] | None) -> None:
        """Parse the options before the first task."""
        is_off = sys.dont_write_bytecode
        with _errors_in_one_line():
            super().parse_core(argv)
        # Invoke would let each command compile all modules again. Root must leave no files of its
        # own in the checkout of a user.
        sys.dont_write_bytecode = is_off or PROJECT.stat().st_uid != os.geteuid()

    def parse_core_args(self) -> None:
        """Parse Invoke's own options; print a completion script, which needs no task."""
        super().parse_core_args()
        if shell := self.args["print-completion-script"].value:
            _print_lines(parser.script(shell).splitlines())
            raise Exit

    def parse_tasks(self) -> None:
        """Parse the tasks and their options."""
        with _errors_in_one_line():
            self._print_requested_help()
            line = self._parse(self.core.unparsed)
            self.core.unparsed[:] = line.finish()
            super().parse_tasks()

    def _make_parser(self) -> Parser:
        """Return a parser for the typed tasks. Invoke would prepare the options of all tasks."""
        contexts = [
            ParserContext(name, aliases, task.get_arguments())
            for (name, *aliases), task in _with_names(self.collection)
            if {name, *aliases} & set(self.core.unparsed)
        ]
        return Parser(contexts, self.initial_context)

    def parse_cleanup(self) -> None:
        """Handle completion, lists and help."""
        with _errors_in_one_line():
            if self.args.complete.value:
                words = self.argv[self.argv.index("--") + 2 :] if "--" in self.argv else []
                _print_lines(parser.candidates(words, self.tasks_by_name, self.inventory))
                raise Exit
            self._check_list_options()
            super().parse_cleanup()

    def update_config(self, merge: bool = True) -> None:
        """Read the configuration file given on the command line."""
        with _errors_in_one_line():
            super().update_config(merge)

    def no_tasks_given(self) -> None:
        """Print the task list."""
        self.list_flat()
        raise Exit

    def print_version(self) -> None:
        """Print the version with its commit."""
        from importlib import metadata

        _print_lines([f"{NAME} {source_version() if IS_CHECKOUT else metadata.version(NAME)}"])

    def print_help(self) -> None:
        """Print the task list."""
        self.load_collection()
        self.list_root = None
        self.list_flat()

    def list_flat(self) -> None:
        """Print the task list in groups; Invoke prints the list for a single family."""
        if self.list_root:
            super().list_flat()
        else:
            _print_lines(list_lines(shortest(self.collection)))

    def print_task_help(self, name: str) -> None:
        """Print the help of a task."""
        task = self.tasks_by_name[name]
        names = (other for other, same in self.tasks_by_name.items() if same is task)
        _print_lines(usage_lines(min(names, key=len), task, self.inventory))

    @cached_property
    def tasks_by_name(self) -> dict[str, CliTask]:
        """Return all tasks by all of their names."""
        return by_name(self.collection)

    @property
    def inventory(self) -> str:
        """Return the default inventory."""
        self.config.load_shell_env()
        return str(self.config.inventory)

    def _print_requested_help(self) -> None:
        """Handle `help TASK` and `--help TASK`."""
        words, task = self.core.unparsed, self.args.help.value
        if words[:1] == [HELP]:
            words = words[1:]
        elif task:
            words = [task, *words]
        else:
            return
        if words == [EVERY_TASK]:
            _print_lines(full_list_lines(shortest(self.collection)))
            raise Exit
        line = self._parse(words)
        line.finish()
        if line.task:
            self.print_task_help(line.name)
        else:
            self.list_flat()
        raise Exit

    def _parse(self, words: Iterable[str]) -> Line:
        line = Line(self.tasks_by_name, frozenset(self.initial_context.flags))
        line.add(words)
        return line

    def _check_list_options(self) -> None:
        family, name = self.args.list.value, self.args["list-format"].value
        if isinstance(family, str) and family not in self.collection.collections:
            raise RedisHaError(unknown_name("task family", family, self.collection.collections))
        if name not in LIST_FORMATS:
            raise RedisHaError(unknown_name("list format", name, LIST_FORMATS))


def _print_lines(lines: Iterable[str]) -> None:
    sys.stdout.writelines(f"{line}\n" for line in lines)


@contextmanager
def _errors_in_one_line() -> Iterator[None]:
    """Exit with a one-line error and status 2 if the command line is wrong."""
    try:
        with errors_as_exit():
            yield
    except (ParseError, UnknownFileType, ValueError) as error:
        missing = re.search(r"Argument: ([\w-]+).* needed value", str(error))
        reason = f"`--{missing[1]}` needs a value" if missing else str(error).rstrip("!")
        raise Exit(error_text(f"{printable(reason)}; {ALL}"), code=2) from None
    except Exit as error:
        if error.code in (0, 2):
            raise
        # Invoke's message about a list that it cannot print.
        raise Exit(error_text(f"{printable(error.message or str(error))}; {ALL}"), code=2) from None


def print_error(error: RedisHaError) -> int:
    """Print an error in one line and return its exit status."""
    with suppress(OSError):  # stderr is closed
        sys.stderr.write(f"redis-ha: {error}\n")
    return error.exit_status


GC_OBJECTS = 300_000
"""The threshold of the garbage collector. At the default of 700, a short command spends a tenth of
its time scanning imported modules, which are never freed."""


def main() -> None:
    """Run the tasks of the command line."""
    # SIGTERM and SIGHUP (a cancelled job, `timeout`, a closed terminal) act like Ctrl-C, after
    # which a drill reverts its fault. `nohup` ignores SIGHUP; that stays.
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if signal.getsignal(signal.SIGHUP) is not signal.SIG_IGN:
        signal.signal(signal.SIGHUP, signal.default_int_handler)
    prepare_streams()
    gc.set_threshold(GC_OBJECTS)
    try:
        status = _run_tasks()
    finally:
        gc.freeze()  # otherwise Python searches all modules for garbage at exit
        give_to_user()
    has_error_line = status == RedisHaError.exit_status
    if (failure := flush_output()) and not has_error_line:
        status = print_error(RedisHaError(failure.strerror))
        flush_output()  # stderr may be on the same full disk
    sys.exit(status)


def _run_tasks() -> int | str | None:
    """Run the tasks, and return the argument for `sys.exit`."""
    try:
        CommandLine(name=NAME, binary="inv", config_class=Settings).run()
    except SystemExit as end:
        return end.code
    except RedisHaError as error:  # the tasks cannot be loaded
        return print_error(error)
    except OSError as error:  # the last output cannot be written
        return print_error(RedisHaError(error.strerror))
    return 0


if __name__ == "__main__":
    main()
