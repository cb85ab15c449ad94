"""Every command that the documentation names exists, with the options that it names."""

import os
import re
from collections.abc import Iterator
from functools import cache
from unittest.mock import patch

import nox.registry
import pytest

from redis_ha.cli import namespace, program
from redis_ha.cli.task import TaskGroup
from redis_ha.templates import PROJECT
from tests.unit.docs import task_reference
from tests.unit.docs.pages import Page, page, pages

COMMAND = re.compile(r"(?:\./inv|(?<!from )\binvoke)\s+([^&|]*)")
SESSION = re.compile(r"\bnox -s ['\"]?([\w(),]+)")
OPTION = re.compile(r"(--[a-z][a-z0-9-]*)")
PLACEHOLDER = re.compile(r"[A-Z]{2}|…")
"""The prefixes of placeholders."""
OF_INVOKE = {*program.CommandLine().initial_context.flags, "help"}
OF_OTHERS = {
    "--keep": "tests/suites",
    "--shrink-minutes": "tests/soak",
    "--checkout": "tests/soak",
    "--handover": "tests/soak",
    "--server": "tests/comparison",
    "--parallel": "tests/runner/release.py",
    "--reset": "tests/runner/release.py",
    "--upgrade": "requirements/lock.sh",
    "--root": "provision/",
    "--no-recreate": "docker compose",
}
"""Options of other programs that pages mention without a command."""


@cache
def tasks() -> dict[str, set[str]]:
    """Return the options of every task, by each name that it has."""
    top, known = namespace(), dict[str, set[str]]()
    for name, others in top.task_names.items():
        flags = {f"--{flag}" for item in top[name].get_arguments() for flag in item.names}
        known |= dict.fromkeys((name, *others), flags)
    return known


@cache
def sessions() -> set[str]:
    """Return every session of Nox, with and without its parameter."""
    with patch("sys.argv", ["nox"]):
        import noxfile

    del noxfile  # it has registered them
    known = set()
    for name, session in nox.registry.get().items():
        known |= {name, *(f"{name}({item})" for item in getattr(session, "parametrize", ()))}
    return known


def wrong_commands(document: Page) -> Iterator[str]:
    """Yield the tasks, and the options of tasks, that a page names and that do not exist."""
    for code in document.code:
        for words in COMMAND.findall(code):
            yield from (f"{document.name}: {why}" for why in _wrong(words))


def _wrong(words: str) -> Iterator[str]:
    task, *rest = words.replace(".ROLE", ".redis").replace("[", " ").replace("]", " ").split()
    if task in OF_INVOKE or PLACEHOLDER.match(task):
        return
    if rest and (joined := f"{task}.{rest[0]}") in tasks():
        task = joined
    if task not in tasks():
        yield f"no task `{task}`"
        return
    ours = rest[: rest.index("--")] if "--" in rest else rest
    for option in OPTION.findall(" ".join(ours)):
        if option not in tasks()[task] | OF_INVOKE:
            yield f"`{task}` has no option {option}"


def wrong_options(document: Page) -> Iterator[str]:
    """Yield the unknown options that a page mentions without a command."""
    known = set().union(*tasks().values(), OF_INVOKE, OF_OTHERS)
    for code in document.spans:
        if (found := OPTION.match(code)) and found[1] not in known:
            yield f"{document.name}: no task has the option {found[1]}"


def wrong_sessions(document: Page) -> Iterator[str]:
    """Yield the sessions of Nox that a page names and that do not exist."""
    for code in document.code:
        for name in SESSION.findall(code):
            if name not in sessions() and not PLACEHOLDER.match(name):
                yield f"{document.name}: no session `{name}`"


@pytest.mark.parametrize("document", pages(), ids=lambda item: item.name)
def test_documented_commands_exist(document: Page) -> None:
    checks = (wrong_commands, wrong_options, wrong_sessions)
    assert [problem for check in checks for problem in check(document)] == []


def test_commands_are_found_in_the_pages() -> None:
    named = [words for code in page("README.md").code for words in COMMAND.findall(code)]
    assert {"up", "failover"} < {words.split()[0] for words in named}


def test_command_reference_has_the_current_help() -> None:
    path = PROJECT / "docs/reference/commands.md"
    before, _, after = re.split(r"(?<=tasks: begin -->\n)|(?=<!-- tasks: end)", path.read_text())
    expected = f"{before}{task_reference.markdown()}\n{after}"
    if os.environ.get("GOLDEN") == "write":
        path.write_text(expected)
    is_current = path.read_text() == expected  # a diff of the page would take long
    assert is_current, "`GOLDEN=write .venv/bin/pytest tests/unit/docs/test_commands.py` renews it"


def test_command_reference_has_every_option() -> None:
    spans = {*page("docs/reference/commands.md").spans}
    every_task = program.shortest(namespace()).values()
    assert {flag.usage for task in every_task for flag in task.flags} - spans == set()


def test_command_reference_has_the_groups_of_the_task_list() -> None:
    sections = re.split(r"^## ", page("docs/reference/commands.md").text, flags=re.MULTILINE)
    texts = {title: text for title, _, text in (item.partition("\n") for item in sections)}
    assert [title for title in texts if title.lower() in set(TaskGroup)] == [
        group.capitalize() for group in TaskGroup
    ]
    for name, task in program.shortest(namespace()).items():
        assert _stands_in(name, texts[task.group.capitalize()]), name


def without_record(text: str) -> list[str]:
    """Return the tasks with `--json` whose record a text does not name."""
    printing = [name for name, flags in tasks().items() if "--json" in flags]
    short = {name.replace("provision.all", "provision") for name in printing}
    return [name for name in sorted(short) if f"`{name}`" not in text and "provision." not in name]


def test_every_record_that_a_task_prints_is_described() -> None:
    text = page("docs/reference/records.md").text
    assert without_record(text) == []
    assert without_record(text.replace("`events`", "")) == ["events"]


def _stands_in(task: str, text: str) -> bool:
    return re.search(rf"\./inv {re.escape(task)}(?![\w.-])", text) is not None


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("`./inv nosuch`", "no task `nosuch`"),
        ("`./inv logs nosuch`", "no task `logs`"),
        ("`sudo ./inv engine.nosuch`", "no task `engine.nosuch`"),
        ("`./inv status [--nosuch]`", "`status` has no option --nosuch"),
        ("`invoke status --nosuch`", "`status` has no option --nosuch"),
        ("```console\n$ ./inv down --force\n```\n", "`down` has no option --force"),
        ("| a |\n|---|\n| `./inv down --json` |\n", "`down` has no option --json"),
        ("`.venv/bin/nox -s nosuch`", "no session `nosuch`"),
        ("`nox -s 'failover(moon)'`", "no session `failover(moon)`"),
        ("`--nosuch NAME` chooses", "no task has the option --nosuch"),
    ],
)
def test_unknown_command_is_reported(text: str, problem: str) -> None:
    document = Page("a.md", text)
    (found,) = [*wrong_commands(document), *wrong_options(document), *wrong_sessions(document)]
    assert found == f"a.md: {problem}"


@pytest.mark.parametrize(
    "text",
    [
        "`./inv TASK …`, `./inv --help TASK`, `./inv run [--node NODE] -- ls --all`",
        "`./inv help status`, `./inv logs redis --lines 5`, `./inv failover hang`",
        "```console\n$ ./inv up     # not --this\n```\n",
        "`.venv/bin/nox -s 'failover(docker)'`, `nox -s unit`, `nox -s SESSION`, `--provider NAME`",
    ],
)
def test_existing_command_is_accepted(text: str) -> None:
    document = Page("a.md", text)
    assert [*wrong_commands(document), *wrong_options(document), *wrong_sessions(document)] == []


def test_undocumented_task_is_reported() -> None:
    assert not _stands_in("up", "./inv up.nosuch ./inv upgrade")
    assert _stands_in("up", "./inv upgrade ./inv up")
