"""Output: results go to stdout, everything else to stderr; all of it is readable without colour."""

from __future__ import annotations

import json
import os
import re
import sys
import threading
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from textwrap import TextWrapper
from typing import TYPE_CHECKING, Any, Self

from rich.console import Console, Group
from rich.live import Live
from rich.spinner import Spinner
from rich.table import Table
from rich.text import Text

from redis_ha.cli.streams import show_question
from redis_ha.cli.suggestions import completed
from redis_ha.errors import RedisHaError
from redis_ha.places import CMD, with_manual_paths
from redis_ha.roles.process import killed_message

if TYPE_CHECKING:
    from rich.console import RenderableType

    from redis_ha.nodes.environment import Environment
    from redis_ha.providers import Log
    from redis_ha.provision.scripts import StepResult
    from redis_ha.secrets import Secrets

DOWNGRADE_HELP = "change nodes that were provisioned by a newer release of redis-ha"
EVICT_HELP = "apply a `redis.maxmemory` or a backlog that leaves too little room: Redis evicts keys"
IN_PLACE_HELP = "restart the master in place, without a switchover"
YES_HELP = "do not ask for confirmation of changes that affect users, such as ended sessions"


def confirm(*, yes: bool, question: str = "Continue?") -> Callable[[str], bool]:
    """Return a function that asks for confirmation.

    With `--yes` it returns True without asking. Without a terminal, or if the question cannot be
    shown, it returns False.
    """

    def ask(consequence: str) -> bool:
        if yes or not sys.stdin.isatty():
            return yes
        separator = "\n" if "\n" in consequence else ". "
        with paused_progress():
            text = f"{with_manual_paths(consequence)}{separator}{question} [y/N] "
            is_shown = show_question(text)
            return is_shown and sys.stdin.readline().strip().lower() in ("y", "yes")

    return ask


WIDTH = None if sys.stdout.isatty() else 160
"""Columns of a table in a file or a pipe."""


# Rich would read parts of IPv6 addresses and of keys as markup or emoji: `[fd00:a::1]`, `a:lock:1`.
OUT = Console(markup=False, emoji=False, highlight=False, soft_wrap=True, width=WIDTH)
ERR = Console(stderr=True, markup=False, emoji=False, highlight=False, soft_wrap=True)


def note(text: str) -> None:
    """Print a message to stderr."""
    ERR.print(wrapped(text, ERR), style="dim")


_step_spinners: list[Spinner] = []
"""The spinners that name the last step, which a line of progress outdates."""


def progress(line: str) -> None:
    """Print a line about the progress of the work."""
    for step_spinner in _step_spinners:
        step_spinner.update(text="working …")
    ERR.print(wrapped(f"  {line}", ERR, "    "), style="dim")


def say(text: str, style: str = "") -> None:
    """Print a line of the result."""
    OUT.print(wrapped(text, OUT), style=style)


def listing(title: str, rows: Mapping[str, str]) -> None:
    """Print a title and a list of names with their texts, wrapped with a hanging indent.

    If the names fill more than half of a terminal, each text stands below its name.
    """
    say(title, style="bold")
    width = max(map(len, rows))
    for name, text in rows.items():
        head = f"  {name:<{width}}  "
        if OUT.is_terminal and width > OUT.width / 2:
            OUT.print(f"  {name}")
            head = "      "
        OUT.print(wrapped(head + text, OUT, " " * len(head)))


def next_steps(steps: Iterable[tuple[str, str]]) -> None:
    """Print commands with their purposes, after an empty line."""
    say("")
    listing("Next:", {completed(f"{CMD} {command}"): purpose for command, purpose in steps})


def _resolved(text: str) -> str:
    """Return a text whose commands and manual pages work as they are printed."""
    return with_manual_paths(completed(text))


def wrapped(text: str, console: Console, indent: str = "") -> str:
    """Complete the commands of a text, and break it between words for a terminal.

    Paths, URLs and commands stay whole.
    """
    text = _resolved(text)
    if not console.is_terminal:
        return text
    wrapper = TextWrapper(
        console.width, subsequent_indent=indent, break_long_words=False, break_on_hyphens=False
    )
    joined = re.sub("`[^`]*`", lambda command: command[0].replace(" ", "\0"), text)
    return "\n".join(map(wrapper.fill, joined.split("\n"))).replace("\0", " ")


_verdicts: list[str] = []
"""The verdicts that a terminal shows."""


def verdict(text: str, *, good: bool) -> None:
    """Print the overall result, before the tables with the details."""
    OUT.print(wrapped(text, OUT, "    " if "\n" in text else ""), style="green" if good else "red")
    if OUT.is_terminal:
        _verdicts.append(text)


def error_text(message: str) -> str:
    """Return an error for stderr. In a terminal it leaves out the verdict, and may be empty."""
    if ERR.is_terminal and _verdicts and message.startswith(_verdicts[-1]):
        message = message.removeprefix(_verdicts[-1]).lstrip(";\n ")
    lines = (line if line.startswith(" ") else f"redis-ha: {line}" for line in message.splitlines())
    return "\n".join(wrapped(line, ERR) for line in lines)


def paragraph(text: str, style: str = "") -> Text:
    """Return a text that wraps in a live display."""
    return Text(_resolved(text), style=style, no_wrap=False, overflow="fold")


def show(table: Table) -> None:
    """Print a table and an empty line."""
    OUT.print(table, soft_wrap=False)
    OUT.print()


def table(title: str, columns: Iterable[str], rows: Iterable[Iterable[object]]) -> Table:
    """Return a plain table. `>` before a header marks a column of numbers, `=` one of names.

    In a narrow terminal text wraps; numbers, names and headers stay whole. None is shown as `-`.
    """
    grid = Table(
        title=title or None,
        title_justify="left",
        box=None,
        title_style="bold",
        padding=(0, 1, 0, 0),
        pad_edge=False,
    )
    for column in columns:
        kind = column[:1]
        grid.add_column(
            column.lstrip(">="),
            justify="right" if kind == ">" else "left",
            no_wrap=kind in (">", "="),
            overflow="fold",
        )
    for row in rows:
        cells = ("-" if cell is None else cell for cell in row)
        grid.add_row(
            *(cell if isinstance(cell, Text) else Text(_resolved(str(cell))) for cell in cells)
        )
    return grid


COLOURS = {
    **dict.fromkeys(("ok", "open", "valid", "better"), "green"),
    **dict.fromkeys(("changed", "due", "risky", "unknown"), "yellow"),
    **dict.fromkeys(("no", "failed", "killed", "refused", "filtered"), "red"),
    **dict.fromkeys(("invalid", "wrong", "worse"), "red"),
    **dict.fromkeys(("note", "not applicable", "same"), "dim"),
}
"""Colours of results and verdicts in tables."""


def coloured(word: str) -> Text:
    """Return a result in its colour."""
    return Text(word, style=COLOURS.get(word, ""))


def ok_cell(ok: bool) -> Text:
    """Return the verdict of a check."""
    return coloured("ok" if ok else "no")


def short_path(path: Path) -> Path:
    """Return a path relative to the current folder, if it is inside."""
    folder = Path.cwd()
    return path.relative_to(folder) if path.is_relative_to(folder) else path


def saved(path: Path, kind: str = "record") -> None:
    """Print where a file was saved."""
    note(f"{kind}: {short_path(path)}")


def to_job_summary(markdown: Path) -> None:
    """Add a page to the job summary of GitHub Actions; do nothing elsewhere."""
    if summary := os.environ.get("GITHUB_STEP_SUMMARY"):
        with Path(summary).open("a", encoding="utf-8") as file:
            file.write(markdown.read_text(encoding="utf-8"))


def print_json(data: Any) -> None:
    """Print a record to stdout."""
    json.dump(data, sys.stdout, indent=2)
    sys.stdout.write("\n")


def print_line(data: Any) -> None:
    """Print a record as one line of JSON, at once."""
    sys.stdout.write(f"{json.dumps(data)}\n")
    sys.stdout.flush()


def write_json(path: str, data: Any) -> None:
    """Write a record to a file; `-` is stdout.

    Raises:
        RedisHaError: the file cannot be written.
    """
    if path == "-":
        print_json(data)
        return
    file = Path(path).expanduser()
    try:
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(json.dumps(data, indent=2) + "\n", encoding="utf-8")
    except OSError as error:
        raise RedisHaError(f"--json {path}: {error.strerror}") from None
    note(f"record: {path}")


_displays: list[Live] = []
"""The progress displays on the terminal, the outermost first."""


@contextmanager
def _showing(display: Live) -> Iterator[None]:
    with display:
        _displays.append(display)
        try:
            yield
        finally:
            _displays.remove(display)


@contextmanager
def paused_progress() -> Iterator[None]:
    """Hide all progress displays, which would erase a question and its answer."""
    with ExitStack() as stack:
        for display in reversed(_displays):
            display.stop()
            stack.callback(display.start)
        yield


@contextmanager
def spinner(text: str) -> Iterator[Log]:
    """Show that work is in progress; yield a function that prints progress lines."""
    dots = Spinner("dots", Text(f"{text} …"), style="status.spinner")
    with _working(f"{text} …", lambda: dots, refresh_per_second=12.5):
        yield progress


@contextmanager
def _working(
    text: str, render: Callable[[], RenderableType], refresh_per_second: float = 4
) -> Iterator[None]:
    """Show a live display with the long steps below it. Without a terminal, print a text."""
    from redis_ha.cli.long_steps import LongSteps

    steps = LongSteps()
    with ExitStack() as stack:
        if ERR.is_terminal:
            live = Live(
                console=ERR,
                get_renderable=lambda: Group(render(), steps),
                transient=True,
                refresh_per_second=refresh_per_second,
            )
            stack.enter_context(_showing(live))
        else:
            note(text)
        stack.enter_context(steps.followed(progress, is_terminal=ERR.is_terminal))
        yield


class Steps:
    """The provisioning steps of all nodes.

    Args:
        listed: show the steps that are not ok, on a terminal as a live table. Otherwise a terminal
            shows the last step, and the log has a line for each script.
        verbose: list every step.
    """

    def __init__(self, *, listed: bool = False, verbose: bool = False) -> None:
        self.steps: list[StepResult] = []
        self._listed, self._verbose = listed or verbose, verbose
        self._lock = threading.Lock()
        self._spinner = Spinner("dots", "reading the nodes …" if listed else "checking the nodes …")
        self._display = ExitStack()

    def __enter__(self) -> Self:
        self._display.enter_context(_working(str(self._spinner.text), self._render))
        _step_spinners.append(self._spinner)
        self._display.callback(_step_spinners.remove, self._spinner)
        return self

    def __exit__(self, *error: object) -> None:
        self._display.close()
        if ERR.is_terminal and (listed := self._listed_steps()):
            ERR.print(matrix(listed), soft_wrap=False)

    def add(self, step: StepResult) -> None:
        """Add a step; any thread may call this."""
        from redis_ha.nodes import audit

        with self._lock:
            if step.result == "changed":
                audit.log_change(step.node, step.step)
            self.steps.append(step)
            if ERR.is_terminal:
                self._spinner.update(text=Text(f"{step.node}: {step.step} …"))
            if step.result == "killed":
                progress(killed_message(f"{step.node}: {step.step}"))
            elif self._is_listed(step) and not ERR.is_terminal:
                progress(f"{step.node}: {step.step} {step.result} ({step.seconds:.1f} s)")

    @property
    def summary(self) -> str:
        """Return how many steps changed something, in words."""
        changed = sum(step.result == "changed" for step in self.steps)
        due = sum(step.result == "due" for step in self.steps)
        return f"{len(self.steps)} steps, {changed} changed{f', {due} due' if due else ''}"

    def as_json(self) -> list[dict[str, Any]]:
        """Return the record."""
        return [step.as_json() for step in self.steps]

    def _is_listed(self, step: StepResult) -> bool:
        return self._listed and (self._verbose or step.result != "ok")

    def _listed_steps(self) -> list[StepResult]:
        with self._lock:
            return [*filter(self._is_listed, self.steps)]

    def _render(self) -> RenderableType:
        if listed := self._listed_steps():
            return matrix(listed)
        return self._spinner


def matrix(steps: Sequence[StepResult]) -> Table:
    """Return a row for each step and a column for each node, with the latest result."""
    nodes = sorted({step.node for step in steps})
    results = {(step.step, step.node): step.result for step in steps}
    return table(
        "",
        ("=step", *(f"={node}" for node in nodes)),
        (
            [name, *(coloured(results.get((name, node), "")) for node in nodes)]
            for name in dict.fromkeys(step.step for step in steps)
        ),
    )


@contextmanager
def masked(owner: Environment | Secrets) -> Iterator[None]:
    """Mask the passwords of an environment in error messages."""
    try:
        yield
    except RedisHaError as error:
        mask = owner.masked
        error.revise(lambda item: replace(item, problem=mask(item.problem), fix=mask(item.fix)))
        error.details = [*map(mask, error.details)]
        raise
