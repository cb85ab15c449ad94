"""The rules of an ACL user in the form that fits the version of a server.

Since 7.2 a server lists the rules that it was given. Redis 7.0 keeps only the set of permitted
commands, and derives other rules from it for ACL LIST and CONFIG REWRITE. So it gets the derived
rules from the start. Then its file, its users and the inventory compare equal.
"""

import tomllib
from collections.abc import Iterable, Iterator, Sequence
from fnmatch import fnmatchcase
from functools import cache

from redis_ha.templates import read_source
from redis_ha.version import Version

KEEPS_RULES = (7, 2)
"""The first version that lists rules as they were given."""
NEWER_RULES = frozenset({"+client|setinfo"})
"""The rules of the templates that Redis 7.0 refuses."""
CATEGORIES = "access/redis-7.0-categories.toml"

Commands = frozenset[str]


def split_rules(args: Iterable[str]) -> list[str]:
    """Return the rules in the arguments of a `user` line. A selector is one rule."""
    rules: list[str] = []
    for arg in args:
        if rules and is_selector(rules[-1]) and not rules[-1].endswith(")"):
            rules[-1] += f" {arg}"
        else:
            rules.append(arg)
    return rules


def is_selector(rule: str) -> bool:
    """Return True for a set of permissions in parentheses."""
    return rule.startswith("(")


def selector_rules(selector: str) -> list[str]:
    """Return the rules between the parentheses of a selector."""
    return selector.removeprefix("(").removesuffix(")").split()


def permission_sets(args: Iterable[str]) -> list[list[str]]:
    """Return the root permissions of a user, followed by the rules of each selector."""
    rules = split_rules(args)
    root = [rule for rule in rules if not is_selector(rule)]
    return [root, *map(selector_rules, filter(is_selector, rules))]


def for_server(line: str, role: str, version: Version | None) -> str:
    """Return the line of a user for a Redis or a Sentinel; an unknown version counts as new.

    Rules for commands that Redis 7.0 does not have are kept. Either they belong to a module, or the
    server reports them in its error.
    """
    if version is None or version.numbers >= KEEPS_RULES:
        return line
    keyword, name, *rules = (rule for rule in split_rules(line.split()) if rule not in NEWER_RULES)
    known = [rule for rule in rules if rule[0] in "+-" and _commands(role, rule[1:])]
    other = [rule for rule in rules if rule not in known]
    verbatim = [rule for rule in other if rule[0] in "+-" or is_selector(rule)]
    login = [rule for rule in other if rule not in verbatim]
    return " ".join([keyword, name, *login, *_derived_rules(role, known), *verbatim])


def permitted_writes(rules: Sequence[str]) -> Commands:
    """Return the commands of Redis 7.0 with which a user with these rules may write."""
    return permitted_commands(rules) & _commands("redis", "@write")


def permitted_commands(rules: Sequence[str]) -> Commands:
    """Return the commands of Redis 7.0 that these rules permit, not counting selectors."""
    return _permitted("redis", [rule for rule in split_rules(rules) if rule[0] in "+-"])


def may_publish(args: Iterable[str], channel: str) -> bool:
    """Return True if a user with this line of ACL LIST may publish on a channel."""
    return any(
        fnmatchcase(channel, rule[1:].replace("[^", "[!"))
        for rules in permission_sets(args)
        if "publish" in permitted_commands(rules)
        for rule in rules
        if rule.startswith("&")
    )


def _derived_rules(role: str, rules: Sequence[str]) -> Iterator[str]:
    """Yield the rules that Redis 7.0 lists: `@all`, then categories, then single commands."""
    everything, permitted = _commands(role, "@all"), _permitted(role, rules)
    if "+@all" in rules:
        derived = ["+@all", *(f"-@{name}" for name in _cover(role, everything - permitted))]
    else:
        derived = ["-@all", *(f"+@{name}" for name in _cover(role, permitted))]
    yield from derived
    granted = _permitted(role, derived)
    for command in sorted(everything):  # a command comes before its subcommands
        if (command in permitted) != (command in granted):
            rule = f"{'+' if command in permitted else '-'}{command}"
            granted = _permitted(role, [rule], granted)
            yield rule


def _cover(role: str, commands: Commands) -> Iterator[str]:
    """Yield the categories that consist mostly of these commands, the best fit first."""
    while fitting := [
        (len(members - commands), -len(members & commands), position, name)
        for position, (name, members) in enumerate(_categories(role).items())
        if len(members & commands) > len(members - commands)
    ]:
        name = min(fitting)[-1]
        commands -= _commands(role, f"@{name}")
        yield name


def _permitted(role: str, rules: Sequence[str], before: Commands = frozenset()) -> Commands:
    """Return the commands that a user may run after these rules."""
    permitted = before
    for rule in rules:
        commands = _commands(role, rule[1:])
        permitted = permitted | commands if rule[0] == "+" else permitted - commands
    return permitted


@cache
def _commands(role: str, name: str) -> Commands:
    """Return the commands that a name or a `@category` stands for, with their subcommands."""
    categories = _categories(role)
    everything = frozenset().union(*categories.values())
    if name == "@all":
        return everything
    named = categories.get(name[1:], frozenset()) if name.startswith("@") else {name}
    return frozenset(
        rule for rule in everything if rule in named or rule.partition("|")[0] in named
    )


@cache
def _categories(role: str) -> dict[str, Commands]:
    table = tomllib.loads(read_source(CATEGORIES))[role]
    return {name: frozenset(commands.split()) for name, commands in table.items()}
