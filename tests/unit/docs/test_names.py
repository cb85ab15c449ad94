"""The faults, keys, variables, files and messages in the documentation exist."""

import re
import subprocess
from collections.abc import Iterator
from dataclasses import fields
from functools import cache
from typing import Any

import pytest

from redis_ha import secrets
from redis_ha.cli import namespace
from redis_ha.faults import FAULTS, planned, processes
from redis_ha.inventory import INVENTORIES, NodeSpec
from redis_ha.inventory.model import tables
from redis_ha.monitor.metrics import METRICS
from redis_ha.templates import PROJECT
from tests.unit.docs.pages import Page, page, pages

DOTTED = re.compile(r"([a-z]+)\.([a-z][a-z_-]*)")
FILE_ENDINGS = {
    "conf",
    "css",
    "csv",
    "html",
    "json",
    "log",
    "md",
    "php",
    "py",
    "service",
    "sh",
    "toml",
    "xml",
}
VARIABLE = re.compile(r"\b([A-Z][A-Z0-9]*(?:_[A-Z0-9]+)+)(?==|$)")
OPTION_USAGE = re.compile(r"^--[a-z-]+ [A-Z_]+$")
OURS = re.compile(r"\bREDIS_HA_[A-Z_]+\b")
INTERNAL = {"REDIS_HA_MACHINES", "REDIS_HA_ROOT_CMD", "REDIS_HA_SERVER", "REDIS_HA_SESSIONS"}
"""Variables that `./inv` and its rendered files pass to other programs."""
PASSWORDS = {f"REDIS_HA_{name.upper()}_PASSWORD" for name in secrets.names()}
FOLDERS = ("benchmarks", "docker", "docs", "files", "inventories", "provision", "redis_ha")
FILE = re.compile(rf"(?:{'|'.join((*FOLDERS, 'requirements', 'tests', 'vagrant'))})/[\w./*-]+")
PLACEHOLDER = re.compile(r"\b[A-Z]{2,}\b")
SYMPTOMS = "# A\n\n| what you see | what to do |\n|---|---|\n"


@cache
def keys() -> set[str]:
    """Return every key of an inventory, with its table."""
    kinds: dict[str, Any] = {name: table.kind for name, table in tables().items()}
    kinds["nodes"] = NodeSpec
    return {f"{name}.{item.name}" for name, kind in kinds.items() for item in fields(kind)}


@cache
def sources() -> str:
    """Return the text of all files except documentation and tests."""
    listed = subprocess.run(
        ("git", "ls-files", "--", ":!*.md", ":!docs", ":!tests", ":!requirements", ":!files"),
        cwd=PROJECT,
        capture_output=True,
        text=True,
        check=True,
    ).stdout
    files = (PROJECT / name for name in (*listed.splitlines(), "files/connect/env.j2"))
    text = "\n".join(file.read_text(encoding="utf-8") for file in files if file.is_file())
    return text.replace("{ROOT_CMD}", "sudo ./inv").replace("{CMD}", "./inv")


def wrong_names(document: Page) -> Iterator[str]:
    """Yield words with a dot that look like a key or a task and are neither."""
    tasks = set(namespace().task_names)
    groups = {
        name.partition(".")[0] for name in (*keys(), *(item for item in tasks if "." in item))
    }
    for span in document.spans:
        found = DOTTED.fullmatch(span)
        looks_so = found and found[1] in groups and found[2] not in FILE_ENDINGS
        if looks_so and span not in keys() | tasks:
            yield f"{document.name}: `{span}` is no key of an inventory and no task"


def wrong_variables(document: Page) -> Iterator[str]:
    """Yield the environment variables that no program reads, and no job on the page."""
    code = "".join(token.content for token in document.tokens if token.info == "yaml")
    own = re.findall(r"printenv (\w+)", code)
    for span in document.spans:
        for name in VARIABLE.findall(OPTION_USAGE.sub("", span)):
            if name not in (*PASSWORDS, *own) and name not in sources():
                yield f"{document.name}: nothing reads {name}"


def wrong_files(document: Page) -> Iterator[str]:
    """Yield the paths that do not exist in the checkout."""
    for span in document.spans:
        named = FILE.fullmatch(span) and not PLACEHOLDER.search(span)
        if named and not any(PROJECT.glob(span.rstrip("/"))):
            yield f"{document.name}: there is no {span}"


def wrong_messages(document: Page) -> Iterator[str]:
    """Yield the documented messages that are not in the source; `…` matches any text."""
    for row in document.rows("what you see"):
        for message in re.findall(r"`([^`]*)`", row[0]):
            for part in re.split(r"…|\b[A-Z]{2,}(?::PORT)?\b", message):
                if len(words := part.strip(" :()")) > 3 and words not in sources():
                    yield f"{document.name}: no source says `{words}`"


@pytest.mark.parametrize("document", pages(), ids=lambda item: item.name)
def test_documented_names_exist(document: Page) -> None:
    checks = (wrong_names, wrong_variables, wrong_files, wrong_messages)
    assert [problem for check in checks for problem in check(document)] == []


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("`redis.nosuch`", "`redis.nosuch` is no key of an inventory and no task"),
        ("`logs.nosuch`", "`logs.nosuch` is no key of an inventory and no task"),
        ("`REDIS_HA_NOSUCH=1 ./inv up`", "nothing reads REDIS_HA_NOSUCH"),
        ("`redis_ha/nosuch.py`", "there is no redis_ha/nosuch.py"),
        (f"{SYMPTOMS}| `no such moon …` | c |\n", "no source says `no such moon`"),
    ],
)
def test_unknown_name_is_reported(text: str, problem: str) -> None:
    document = Page("a.md", text)
    checks = (wrong_names, wrong_variables, wrong_files, wrong_messages)
    found = [item for check in checks for item in check(document)]
    assert f"a.md: {problem}" in found


def test_existing_name_is_accepted() -> None:
    spans = "`redis.port` `redis.conf` `logs.redis` `redis_ha/` `inventories/NAME.toml`"
    document = Page("a.md", spans)
    assert [*wrong_names(document), *wrong_files(document)] == []


def faults_in(document: Page) -> dict[str, tuple[str, str]]:
    """Return the default target of each fault, and whether local nodes support the fault."""
    rows = document.rows("fault")
    return {row[0].strip("`"): (row[2].strip("`"), row[3]) for row in rows}


def test_table_of_faults_matches_the_code() -> None:
    everywhere = (None, planned.planned_obstacle, processes.cold_obstacle)
    assert faults_in(page("docs/reference/drills.md")) == {
        name: (fault.target, "yes" if fault.obstacle in everywhere else "no")
        for name, fault in FAULTS.items()
    }


def named_faults(document: Page) -> set[str]:
    """Return the faults that a page's commands ask for."""
    words = " ".join(document.code)
    asked = re.findall(r"--faults? ([a-z][a-z,-]*)", words)
    return {name for item in asked for name in item.split(",")}


def test_faults_in_documented_commands_exist() -> None:
    named = {name for item in pages() for name in named_faults(item)}
    assert named
    assert named <= set(FAULTS)
    assert named_faults(Page("a.md", "`./inv drill --faults kill,nosuch`")) - set(FAULTS) == {
        "nosuch"
    }


def test_the_inventories_that_ship_are_described() -> None:
    rows = page("docs/configuration.md").rows("inventory")
    assert {row[0].strip("`") for row in rows} == {path.stem for path in INVENTORIES.glob("*.toml")}


def test_every_environment_variable_is_documented() -> None:
    described = set(page("docs/reference/commands.md").names("variable"))
    assert set(OURS.findall(sources())) - INTERNAL <= described


def judged(document: Page) -> str:
    """Return the settings in the table of the doctor's rules."""
    return "\n".join(row[0] for row in document.rows("looked at"))


def test_doctor_page_lists_exactly_the_settings_of_the_rules() -> None:
    shown = judged(page("docs/reference/doctor.md"))
    patterns = ("doctor/*rules.py", "optional/*/doctor.py")
    files = (file for pattern in patterns for file in (PROJECT / "redis_ha").glob(pattern))
    text = "\n".join(file.read_text() for file in files)
    named = re.findall(r'\bFinding\(\s*"([A-Za-z._-]+)', text)
    assert len(named) > 10
    assert [name for name in named if name not in shown] == []
    assert [span for span in re.findall(r"`([^`]+)`", shown) if span not in text] == []
    assert judged(Page("a.md", "# A\n\n| looked at | b |\n|---|---|\n| `x` | c |\n")) == "`x`"


def unlisted(index: Page, names: list[str]) -> list[str]:
    """Return the pages that the index does not link."""
    others = (name for name in names if "/" in name and name != index.name)
    return [name for name in others if f"]({name.removeprefix('docs/')})" not in index.text]


def test_every_page_is_listed() -> None:
    assert unlisted(page("docs/README.md"), [item.name for item in pages()]) == []
    assert unlisted(Page("docs/README.md", "[a](a.md)"), ["docs/a.md", "docs/b.md"]) == [
        "docs/b.md"
    ]


def test_manual_has_every_metric_and_alert() -> None:
    document = page("docs/reference/metrics.md")
    rules = (PROJECT / "files/monitor/alerts.yml").read_text()
    assert document.names("metric") == list(METRICS)
    alerts = re.findall(r"alert: (\w+).*?severity: (\w+)", rules, re.DOTALL)
    assert [(row[0].strip("`"), row[1]) for row in document.rows("alert")] == alerts
