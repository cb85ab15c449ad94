"""The generated part of Commands: the help of every task as Markdown."""

import inspect
import re
import textwrap
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping

from redis_ha.cli import namespace, program
from redis_ha.cli.options import COMMON, SERVERS, Flag
from redis_ha.cli.task import CliTask, TaskGroup
from redis_ha.inventory.schema import markdown_table

WIDTH = 100
SHARED = {"an environment": COMMON, "an existing set": SERVERS}
"""The options that the page explains only once, by what they select."""
GUIDES = {
    TaskGroup.ENVIRONMENT: "[Configuration](../configuration.md), [Doctor](doctor.md), "
    "[Clients](clients.md#the-connect-command) and [Existing servers](../existing-servers.md)",
    TaskGroup.INSPECT: "[Monitoring](../monitoring.md), [Memory](memory.md) and "
    "[Ports](network.md#ports)",
    TaskGroup.TEST: "[Drills](../drills.md)",
    TaskGroup.CHANGE: "[Configuration](../configuration.md#how-changes-are-applied), "
    "[Operations](../operations.md), [Access](../access.md) and [Team](../team.md)",
    TaskGroup.RECOVER: "[Backup](../backup.md), [Undo](../undo.md) and "
    "[Team](../team.md#if-the-folder-is-lost)",
    TaskGroup.CONSOLE: "[Web](../web.md#the-console)",
    TaskGroup.SITE: "[Web](../web.md#the-status-page), [TYPO3](typo3.md) and "
    "[Sample site](../typo3-sample-site.md)",
    TaskGroup.MACHINES: "[Vagrant](../vagrant.md)",
}


def markdown() -> str:
    """Return an index, the shared options, and a section for each group."""
    tasks = program.shortest(namespace())
    groups = {group: _entries(tasks, group) for group in TaskGroup}
    index = ((group, ", ".join(map(_link, entries))) for group, entries in groups.items())
    blocks = [markdown_table(("group", "tasks"), index)]
    for subject, options in SHARED.items():
        flags = (flag for flag in tasks["status"].flags if flag.parameter.name in options)
        blocks += [f"### Options for {subject}", _options(flags)]
    for group, entries in groups.items():
        blocks.append(f"## {group.capitalize()}")
        if group in GUIDES:
            blocks.append(_wrapped(f"See also {GUIDES[group]}."))
        for title, members in entries.items():
            blocks += _section(title, members)
    return "\n\n".join(blocks)


def _entries(tasks: Mapping[str, CliTask], group: TaskGroup) -> dict[str, dict[str, CliTask]]:
    """Return the tasks of each heading. A family with a task for each role has one heading."""
    entries = defaultdict(dict)
    for name, task in tasks.items():
        if task.group == group:
            family, dot, _ = name.partition(".")
            is_of_role = dot and family in program.ROLE_FAMILIES
            entries[f"{family}.ROLE" if is_of_role else name][name] = task
    return entries


def _link(name: str) -> str:
    return f"[{name}](#inv-{name.replace('.', '').lower()})"


def _section(title: str, members: Mapping[str, CliTask]) -> Iterator[str]:
    task = next(iter(members.values()))
    words = "".join(f" [{flag.value}]" for flag in task.words)
    text = inspect.getdoc(task)
    if len(members) > 1:
        text = re.sub(rf"\b{task.name}\b", "ROLE", text, count=1)
    yield f"### `./inv {title}`"
    yield _wrapped(_with_code(text))
    if words or len(members) > 1:
        yield "\n".join(("```text", *(f"./inv {name}{words}" for name in members), "```"))
    own, links = {flag.parameter.name: flag for flag in task.flags}, []
    for subject, options in SHARED.items():
        if options.items() <= {name: flag.option for name, flag in own.items()}.items():
            own = {name: flag for name, flag in own.items() if name not in options}
            links.append(f"[{subject}](#options-for-{subject.replace(' ', '-')})")
    if own:
        yield _options(own.values())
    if links:
        yield _wrapped(f"It takes the options for {' or '.join(links)}.")


def _options(flags: Iterable[Flag]) -> str:
    rows = []
    for flag in flags:
        lines = [*map(_with_code, flag.help_lines("default"))]
        default = lines.pop().removeprefix("default: ") if flag.takes_value else "off"
        rows.append((f"`{flag.usage}`", "; ".join(lines), default))
    return markdown_table(("option", "meaning", "default"), rows)


def _with_code(text: str) -> str:
    """Put the options and URLs in a text between backticks."""
    return re.sub(r"`([^`]*)`|(--[a-z][\w-]*|\w+://\S*[\w/\]])", r"`\1\2`", text)


def _wrapped(text: str) -> str:
    line = " ".join(text.split())
    return textwrap.fill(line, WIDTH, break_on_hyphens=False, break_long_words=False)
