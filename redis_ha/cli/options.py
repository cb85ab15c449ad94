"""Options of tasks: their help texts, choices, numbers and defaults."""

import inspect
import math
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from dataclasses import dataclass
from importlib import import_module

from invoke.parser.context import to_flag

from redis_ha.errors import RedisHaError
from redis_ha.roles import TYPO3
from redis_ha.text import shorten

Names = Callable[[str], Iterable[str]]
"""Returns the choices; takes the inventory, by name or path."""


@dataclass(frozen=True)
class Choices:
    """The values that an option accepts.

    Args:
        more: describes other accepted values; empty for none.
    """

    names: Names
    more: str = ""


def names_in(module: str, *constants: str) -> Names:
    """Return the names in constants of a module, which is imported when they are needed."""

    def names(_: str) -> Iterator[str]:
        for constant in constants:
            value = getattr(import_module(f"redis_ha.{module}"), constant)
            yield from [value] if isinstance(value, str) else value

    return names


def _inventories(_: str) -> Iterable[str]:
    from redis_ha.inventory import files

    return files.inventory_names()


def _nodes(inventory: str) -> Iterable[str]:
    from redis_ha.inventory import load

    return [node.name for node in load(inventory).nodes]


def nodes_with(role: str) -> Choices:
    """Return the nodes with a role as choices."""

    def names(inventory: str) -> Iterable[str]:
        from redis_ha.inventory import load

        return [node.name for node in load(inventory).nodes_with(role)]

    return Choices(names)


def _targets(inventory: str) -> Iterable[str]:
    from redis_ha.inventory import load
    from redis_ha.inventory.node import TARGETS

    nodes = load(inventory).server_nodes
    sentinels = [f"{node.name}:{port}" for node in nodes for port in node.sentinels]
    return (*TARGETS, *(node.name for node in nodes), *sentinels)


def _modes(_: str) -> Iterable[str]:
    from redis_ha.drill import hooks

    return hooks.MODES.required_of(TYPO3)


SEVERAL = "several, separated by commas"
PROVIDERS = Choices(names_in("providers", "AUTO", "PROVIDERS"))
INVENTORIES = Choices(_inventories, "the path of a .toml file")
FAULTS = Choices(names_in("faults", "FAULTS"))
FAULT_LIST = Choices(names_in("faults", "ALL_FAULTS", "FAULTS"), f"FAULT:TARGET; {SEVERAL}")
CLIENTS = Choices(names_in("drill.load", "CLIENT_KINDS"), SEVERAL)
COMPARED = Choices(FAULT_LIST.names, SEVERAL)
NODES = Choices(_nodes)
REDIS_NODES = nodes_with("redis")
TARGETS = Choices(_targets)
MODES = Choices(_modes)


@dataclass(frozen=True)
class Number:
    """A number within bounds.

    Args:
        words: the accepted numbers in words.
        low: the minimum.
        high: the maximum.
        kind: `int` accepts whole numbers only.
    """

    words: str
    low: float
    high: float
    kind: type[int] | type[float] = int

    def read(self, text: str) -> int | float | None:
        """Return the number in a text, None if it is not an accepted one."""
        plain = text.isascii() and "_" not in text and text == text.strip()
        try:
            number = self.kind(text) if plain else None
        except ValueError:
            return None
        return number if number is not None and self.low <= number <= self.high else None

    def required(self, name: str, text: str) -> int | float:
        """Return the number in the value of an option.

        Raises:
            RedisHaError: the value is not a number, or out of bounds.
        """
        number = self.read(text)
        if number is None:
            raise RedisHaError(f"{name}: takes {self.words}, not `{shorten(text)}`")
        return number


def whole(low: int, high: int) -> Number:
    """Return the whole numbers from `low` to `high`."""
    return Number(f"a whole number from {low} to {high}", low, high)


SHARE = Number("a share above 0 and up to 1, such as 0.2", math.nextafter(0, 1), 1, float)


@dataclass(frozen=True)
class Option:
    """The description of an option; its name and default come from the parameter.

    Args:
        text: the help text.
        choices: the accepted values, None for any text.
        default: describes the default if the parameter's own default is empty.
        value: the placeholder of the value in the help; by default the name of the option.
        number: the accepted numbers, None for an option without a number.
        is_switch: whether an option without a parameter takes no value.
        needs: it is refused without at least one of these options, such as `--check`.
        excludes: it is refused together with any of these options.
        ignored_with: any of these options makes it pointless but harmless, which is a warning.
    """

    text: str
    choices: Choices | None = None
    default: str = ""
    value: str = ""
    number: Number | None = None
    is_switch: bool = False
    needs: tuple[str, ...] = ()
    excludes: tuple[str, ...] = ()
    ignored_with: tuple[str, ...] = ()


COMMON = {
    "provider": Option("where the nodes run", PROVIDERS, "auto"),
    "inventory": Option("the environment", INVENTORIES, "default"),
}
"""The options of every task with an environment.

The variables INVOKE_PROVIDER and INVOKE_INVENTORY change their defaults.
"""


SENTINELS = ("--sentinels",)
SERVERS: Mapping[str, Option] = {
    "sentinels": Option(
        "inspect an existing set instead: one or more of its Sentinels, separated by commas",
        default="the nodes of the inventory",
        value="ADDRESS[:PORT]",
    ),
    "master": Option(
        "the name of the master, if these Sentinels monitor several",
        default="the only one",
        value="NAME",
        needs=SENTINELS,
    ),
    "user": Option(
        "the ACL user for its Redis servers", default="default", value="NAME", needs=SENTINELS
    ),
    "sentinel_user": Option(
        "the ACL user for its Sentinels", default="default", value="NAME", needs=SENTINELS
    ),
    "password_file": Option(
        "a file that only you can read, with the Redis password on the first line and the "
        "Sentinel password on the second",
        default="REDIS_HA_REDIS_PASSWORD and REDIS_HA_SENTINEL_PASSWORD, or a prompt",
        value="FILE",
        needs=SENTINELS,
    ),
    "tls": Option("connect with TLS", is_switch=True, needs=SENTINELS),
    "ca": Option(
        "the CA of their certificates; implies --tls",
        default="the CAs of this system",
        value="FILE",
        needs=SENTINELS,
    ),
    "cert": Option(
        "a client certificate, if they ask for one",
        default="none",
        value="FILE",
        needs=("--tls", "--ca"),
    ),
    "key": Option(
        "its key", default="in the file of the certificate", value="FILE", needs=("--cert",)
    ),
}
"""The options for existing servers."""
CREDENTIALS = {
    "credentials": Option(
        "a file written by `monitor.services`, instead of the inventory",
        default="none",
        value="FILE",
        excludes=tuple(map(to_flag, SERVERS)),
    )
}


@dataclass(frozen=True)
class Flag:
    """An option on the command line, with its description and its parameter."""

    parameter: inspect.Parameter
    option: Option

    @property
    def name(self) -> str:
        """Return the name with its dashes."""
        return f"--{self.parameter.name.strip('_').replace('_', '-')}"

    @property
    def takes_value(self) -> bool:
        """Return True if the option has a value."""
        return self.parameter.default is not False

    @property
    def value(self) -> str:
        """Return the placeholder of the value."""
        return self.option.value or self.name.strip("-").replace("-", "_").upper()

    @property
    def usage(self) -> str:
        """Return the name with the placeholder of the value."""
        return f"{self.name} {self.value}" if self.takes_value else self.name

    @property
    def default(self) -> str:
        """Return the default in words."""
        if not self.takes_value:
            return "no"
        return self.option.default or str(self.parameter.default)

    def as_text(self) -> inspect.Parameter:
        """Return the parameter, with a text as default if the option is a number."""
        default = self.parameter.default
        if self.option.number:
            return self.parameter.replace(default="" if default is None else str(default))
        return self.parameter

    def read(self, text: str) -> str | int | float:
        """Convert the value from the command line.

        Raises:
            RedisHaError: the option does not accept it.
        """
        if not text:
            raise RedisHaError(f"`{self.name}` needs a value: {self.usage}")
        return self.option.number.required(self.name, text) if self.option.number else text

    def check_among(self, given: Collection[str]) -> list[str]:
        """Compare the option with the other typed options of its task; return the warnings.

        Raises:
            RedisHaError: it needs another one, or excludes one.
        """
        needs = self.option.needs
        if needs and not any(name in given for name in needs):
            raise RedisHaError(f"{self.name} only works with {' or '.join(needs)}")
        if excluded := [name for name in self.option.excludes if name in given]:
            raise RedisHaError(f"{self.name} does not work with {excluded[0]}", fix="omit one")
        others = [name for name in self.option.ignored_with if name in given]
        return [f"{self.name} has no effect with {name}" for name in others[:1]]

    def help_lines(self, inventory: str) -> Iterator[str]:
        """Yield the help text, the accepted values and the default."""
        yield self.option.text
        if number := self.option.number:
            yield number.words
        if choices := self.option.choices:
            names = ", ".join(choices.names(inventory))
            yield f"one of {names}{f'; or {choices.more}' if choices.more else ''}"
        if self.takes_value:
            yield f"default: {self.default}"


def flags(
    parameters: list[inspect.Parameter], options: Mapping[str, str | Option]
) -> tuple[Flag, ...]:
    """Return the options of a task, in the order of its parameters."""
    described = ((parameter, options[parameter.name]) for parameter in parameters)
    return tuple(
        Flag(parameter, Option(option) if isinstance(option, str) else option)
        for parameter, option in described
    )
