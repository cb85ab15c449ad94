"""The program `./inv`: Invoke with its own task list, help and command line."""

import gc
import inspect
import locale
import os
import re
import signal
import sys
import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from functools import cached_property
from pathlib import Path
from typing import Any

from invoke.collection import Collection
from invoke.exceptions import Exit, ParseError, UnknownFileType
from invoke.parser.parser import Parser
from invoke.program import Program
from invoke.runners import normalize_hide
from invoke.tasks import Task
from invoke.util import helpline

from redis_ha import debug, interrupt, roles, source_version
from redis_ha.cli import parser, suggestions
from redis_ha.cli.chain import Chain, Step
from redis_ha.cli.output import error_text, note
from redis_ha.cli.parser import ALL, HELP, TAKE_COMMANDS, Line
from redis_ha.cli.settings import Settings, command_timeout
from redis_ha.cli.streams import flush_output, prepare_streams
from redis_ha.cli.task import CliTask, TaskGroup, errors_as_exit, flags_of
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


def by_name(tasks: Collection) -> dict[str, Task[Any]]:
    """Return all tasks by all of their names."""
    return {name: task for names, task in _with_names(tasks) for name in names}


def shortest(tasks: Collection) -> dict[str, Task[Any]]:
    """Return all tasks by their shortest names: `report` instead of `report.make`."""
    return {
        min(names, key=len) if isinstance(task, CliTask) else names[0]: task
        for names, task in _with_names(tasks)
    }


def environment_tasks(tasks: Mapping[str, Task[Any]]) -> Iterator[str]:
    """Yield the names of the tasks that take `--inventory`."""
    for name, task in tasks.items():
        if any(flag.name == parser.INVENTORY for flag in flags_of(task)):
            yield name


def _with_names(tasks: Collection) -> Iterator[tuple[list[str], Task[Any]]]:
    for name, aliases in tasks.task_names.items():
        yield [name, *aliases], tasks[name]


def summary(task: Task[Any]) -> str:
    """Return the first line of a task's docstring."""
    return (helpline(task) or "").rstrip(".")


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
OWN_TASKS = "your tasks"
"""The group of plain tasks of Invoke."""
EVERY_TASK = "all"
FOOTER = (
    f"`{CMD} help TASK` explains a task, `{CMD} help {EVERY_TASK}` lists every task.",
    f"Tab completion: source <({CMD} --print-completion-script bash)",
)
GAP = "  "


def list_lines(tasks: Mapping[str, Task[Any]]) -> Iterator[str]:
    """Yield the task list, the everyday tasks first; takes the tasks by their shortest names."""
    summaries = {name: summary(task) for name, task in tasks.items()}
    summaries |= {f"{family}.ROLE": text for family, text in ROLE_FAMILIES.items()}
    everyday = [name for names in EVERYDAY.values() for name in names if name in summaries]
    yield "Runs Redis with Sentinel, and tests that a failover loses no confirmed write."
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


def full_list_lines(tasks: Mapping[str, Task[Any]]) -> Iterator[str]:
    """Yield every task with its summary, in groups."""
    for group, names in _by_group(tasks).items():
        yield group.capitalize()
        yield from _rows({name: summary(tasks[name]) for name in names}, max(map(len, tasks)))
        yield ""
    yield f"`{CMD} help TASK` explains a task and its options."


def _by_group(tasks: Mapping[str, Task[Any]]) -> dict[str, list[str]]:
    usable = [name for name in tasks if IS_CHECKOUT or name not in OF_CHECKOUT]
    groups = {
        group: [name for name in usable if getattr(tasks[name], "group", OWN_TASKS) == group]
        for group in (*TaskGroup, OWN_TASKS)
    }
    return {str(group): names for group, names in groups.items() if names}


def _rows(texts: Mapping[str, str], width: int = 0) -> Iterator[str]:
    width = max([width, *map(len, texts)])
    for name, text in texts.items():
        yield from _wrap(f"{GAP}{name:<{width}}{GAP}", text)


def _wrap(head: str, text: str) -> Iterator[str]:
    """Yield a text to the right of its head, in lines of `WIDTH`."""
    yield from textwrap.wrap(
        text, WIDTH, initial_indent=head, subsequent_indent=" " * len(head), break_on_hyphens=False
    ) or [head.rstrip()]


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
WITHOUT_TASKS = ("complete", "list", "print-completion-script", "version")
"""Invoke's options that print something instead of running tasks."""


class CommandLine(Program):
    """Invoke's program. A wrong command line exits with status 2, not Invoke's 1."""

    def create_config(self) -> None:
        """Read the configuration of the system and the user."""
        with _errors_in_one_line():
            super().create_config()

    def load_collection(self) -> None:
        """Load our `tasks.py`, unless the line names another folder."""
        root = self.args["search-root"]
        root.value = str(Path(root.value or PROJECT).expanduser().absolute())
        with _errors_in_one_line():
            if not Path(root.value).is_dir():
                raise RedisHaError(f"--search-root: {root.value} is not a directory")
            super().load_collection()
            folder = Path(self.collection.loaded_from).resolve()
            if folder != PROJECT and (folder / "inv").exists() and (folder / "redis_ha").exists():
                problem = "--search-root names another checkout, which has its own environments"
                raise RedisHaError(problem, fix=f"run {folder / 'inv'}")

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
        if self.args.debug.value or os.environ.get("INVOKE_DEBUG"):
            debug.enable()  # before Invoke turns on the logs of all libraries
        self._refuse_skipped_tasks()
        if shell := self.args["print-completion-script"].value:
            _print_lines(parser.script(shell).splitlines())
            raise Exit

    def parse_tasks(self) -> None:
        """Parse the tasks and their options."""
        with _errors_in_one_line():
            self._print_requested_help()
            self.line = line = self._parse(self.core.unparsed)
            self.core.unparsed[:] = line.finish()
            if line.explained:
                self.print_task_help(line.explained[-1])
                raise Exit
            self._refuse_skipped_tasks()
            super().parse_tasks()
        if self.args.debug.value:
            debug.enable()

    def _make_parser(self) -> Parser:
        """Return a parser for the typed tasks. Invoke would prepare the options of all tasks."""
        contexts = [
            parser.context_of(task, *names)
            for names, task in _with_names(self.collection)
            if {*names} & {*self.core.unparsed}
        ]
        return Parser(contexts, self.initial_context)

    def parse_cleanup(self) -> None:
        """Handle completion, lists and help."""
        with _errors_in_one_line():
            if self.args.complete.value:
                words = self.argv[self.argv.index("--") + 2 :] if "--" in self.argv else []
                line = Line(self.tasks_by_name, self.initial_context, inventory=self.inventory)
                _print_lines(parser.candidates(words, line))
                raise Exit
            self._check_list_options()
            super().parse_cleanup()

    def update_config(self, merge: bool = True) -> None:
        """Apply Invoke's own options, and read the configuration file that they name."""
        with _errors_in_one_line():
            try:
                super().update_config(merge)
            except EOFError:
                raise RedisHaError("--prompt-for-sudo-password got no password") from None
        if self.args["prompt-for-sudo-password"].value:
            from redis_ha.providers import passwords

            passwords.entered["sudo_password"] = self.config.sudo.password

    def execute(self) -> None:
        """Check the whole line, and then run its tasks."""
        with _errors_in_one_line():
            chain = Chain(self.collection, self.config, self.tasks)
            self._check_command_options(chain.steps)
            if any(step.selection for step in chain.steps):
                from redis_ha.cli import selection  # slow to import

                selection.check(chain.steps, self.config)
        for warning in (*self.line.warnings, *self._unused_core_options(chain.steps)):
            note(f"warning: {warning}")
        suggestions.register(environment_tasks(self.tasks_by_name))
        chain.execute(*self.tasks)

    def no_tasks_given(self) -> None:
        """Print the task list."""
        self._check_command_options(())
        self.list_tasks()
        raise Exit

    def print_version(self) -> None:
        """Print the version with its commit."""
        from importlib import metadata

        _print_lines([f"{NAME} {source_version() if IS_CHECKOUT else metadata.version(NAME)}"])

    def print_help(self) -> None:
        """Print the task list."""
        self.load_collection()
        self.list_root = self.list_depth = None
        self.list_flat()

    def list_flat(self) -> None:
        """Print the task list in groups; Invoke prints a single family, or a limited depth."""
        if self.list_root or self.list_depth:
            super().list_flat()
        else:
            _print_lines(list_lines(shortest(self.collection)))

    def print_task_help(self, name: str) -> None:
        """Print the help of a task."""
        task = self.tasks_by_name[name]
        if not isinstance(task, CliTask):
            self.parser = Parser([parser.context_of(task, name)])
            super().print_task_help(name)
            return
        names = (other for other, same in self.tasks_by_name.items() if same is task)
        _print_lines(usage_lines(min(names, key=len), task, self.inventory))

    @cached_property
    def tasks_by_name(self) -> dict[str, Task[Any]]:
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
        line = Line(self.tasks_by_name, self.core[0])
        line.add(words)
        return line

    def _refuse_skipped_tasks(self) -> None:
        for name in WITHOUT_TASKS:
            if self.args[name].got_value and self.core.unparsed:
                first = self.core.unparsed[0]
                raise RedisHaError(f"--{name} does not work with `{first}`", fix="omit one")

    def _check_command_options(self, steps: Sequence[Step]) -> None:
        """Refuse arguments after `--` that no task would use: they may be meant as its options."""
        normalize_hide(self.config.run.hide)  # both raise an error for a wrong value
        command_timeout(self.config)
        has_taker = any(
            step.name in TAKE_COMMANDS and not step.values.get("form") for step in steps
        )
        follows_plain_task = self.line.task and not isinstance(self.line.task, CliTask)
        if self.core.remainder and not (has_taker or follows_plain_task):
            raise RedisHaError(
                "only `run`, `shell`, `connect` without a form, and your own tasks take arguments "
                "after `--`",
                fix="a task's options follow it directly",
            )

    def _unused_core_options(self, steps: Sequence[Step]) -> Iterator[str]:
        has_timeout = any(step.name == "run" or not step.is_ours for step in steps)
        if self.args["command-timeout"].value and not has_timeout:
            yield f"--command-timeout (-T) has no effect here; use `timeout SECONDS {CMD} …`"
        for name in ("list-depth", "list-format"):
            if self.args[name].got_value:
                yield f"--{name} has no effect without --list"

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
    signal.signal(signal.SIGTERM, interrupt.on_signal)
    for number in (signal.SIGINT, signal.SIGHUP):
        if signal.getsignal(number) is not signal.SIG_IGN:
            signal.signal(number, interrupt.on_signal)
    prepare_streams()
    _replace_missing_locale()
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


def _replace_missing_locale() -> None:
    """Servers on this machine inherit the locale, and Redis 8 exits if it is not installed."""
    try:
        locale.setlocale(locale.LC_COLLATE, "")
    except locale.Error:
        os.environ.pop("LC_ALL", None)
        os.environ["LC_COLLATE"] = "C"


def _run_tasks() -> int | str | None:
    """Run the tasks, and return the argument for `sys.exit`."""
    try:
        CommandLine(name=NAME, binary=CMD, config_class=Settings).run()
    except SystemExit as end:
        return end.code
    except RedisHaError as error:  # the tasks cannot be loaded
        return print_error(error)
    except OSError as error:  # the last output cannot be written
        return print_error(RedisHaError(error.strerror))
    return 0


if __name__ == "__main__":
    main()
