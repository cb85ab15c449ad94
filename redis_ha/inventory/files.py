"""Reads the TOML files of an inventory, which can extend others, and merges them."""

import re
import tomllib
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, fields, replace
from functools import reduce
from os.path import realpath
from pathlib import Path
from typing import Annotated, Any

from pydantic import Field

from redis_ha import input_files, migrations
from redis_ha.errors import InventoryError
from redis_ha.places import PROJECT, WORKSPACE
from redis_ha.text import Loc, Problem, did_you_mean, key_path
from redis_ha.values import Name, table

Document = dict[str, Any]
MAX_FILES = 32
"""The longest chain of inventories that extend each other."""
MAX_NODES = 500
MAX_VALUES = 5000
"""The most keys and items of lists in an inventory, with those that it extends."""
MAX_DEPTH = 64
"""The most levels of tables and lists."""
DEEP_KEY = re.compile(
    rf"""(?:\.[ \t]*(?:[\w-]+|"(?:[^"\\\n]|\\.)*"|'[^'\n]*')[ \t]*){{{MAX_DEPTH}}}"""
)
"""A key with too many parts. The parser's memory grows with the square of their number."""
TOO_DEEP = f"an inventory has at most {MAX_DEPTH} levels of tables and lists"
MAX_BITS = 64
"""The size of an integer in TOML."""
NODE_HEADER = "each node begins with the line `[[nodes]]`"
SYNTAX = "a line has the form `key = value`, with text in straight quotation marks"


INVENTORIES = WORKSPACE / "inventories"
SAMPLES = PROJECT / "inventories"
"""The inventories of redis-ha. A user's inventory replaces the sample with the same name."""
SUFFIX = ".toml"
NODES = "nodes"
DIRECTIVES = "directives"


@table
class InheritanceHeader:
    """The keys at the top of an inventory that extends another one."""

    extends: (
        Annotated[str, Field(min_length=1, title="a name, or a path that ends in `.toml`")] | None
    ) = None
    """The inventory that this one extends: a name in `inventories/`, or a path relative to this
    file. Tables are merged by key, nodes by name; the values of this file take precedence."""
    without: tuple[Name, ...] = ()
    """The nodes of the extended inventory to leave out."""


INHERITANCE_HEADER = tuple(item.name for item in fields(InheritanceHeader))


@dataclass(frozen=True)
class Source:
    """The unchecked content of one file.

    Args:
        errors: duplicate directives, and the reason why the extended inventory cannot be read.
    """

    path: Path
    data: Document
    errors: tuple[str, ...] = ()

    @property
    def head(self) -> Document:
        """Return the keys of `InheritanceHeader`."""
        return {key: self.data[key] for key in INHERITANCE_HEADER if key in self.data}

    @property
    def extends(self) -> str:
        """Return the name of the extended inventory, empty for none."""
        name = self.data.get("extends")
        return name if isinstance(name, str) else ""

    @property
    def without(self) -> list[Any]:
        """Return the names of the nodes to leave out."""
        names = self.data.get("without")
        return names if isinstance(names, list) else []


EXAMPLE = ".example"
"""The end of the name of a file that is to be copied and edited."""


def inventory_names() -> list[str]:
    """Return the names of all inventories, without examples."""
    return sorted({file.stem for file in _inventory_files() if not file.stem.endswith(EXAMPLE)})


def inheritance_chain(name: str) -> tuple[Source, ...]:
    """Return the file of an inventory, the one that it extends, and so on.

    If one cannot be read, it is missing, and the last source has the error.

    Raises:
        InventoryError: the file of the inventory itself is missing or unreadable, or the
            inventory is too large.
    """
    sources = [_read_source(_inventory_path(name, Path()))]
    while (last := sources[-1]).extends:
        try:
            sources.append(_read_base(sources))
        except InventoryError as error:
            sources[-1] = replace(last, errors=(*last.errors, f"extends: {error}"))
            break
    _check_size(sources)
    return tuple(sources)


def _check_size(sources: Sequence[Source]) -> None:
    lists = (source.data.get(NODES) for source in sources)
    if any(isinstance(nodes, list) and len(nodes) > MAX_NODES for nodes in lists):
        raise InventoryError(f"{sources[0].path}: an inventory has at most {MAX_NODES} nodes")
    count = 0
    for source in sources:
        for loc, value in nested_values(source.data):
            count += 1
            if count > MAX_VALUES:
                problem = f"an inventory has at most {MAX_VALUES} values"
                raise InventoryError(f"{sources[0].path}: {problem}")
            if len(loc) > MAX_DEPTH:
                raise InventoryError(f"{source.path}: {TOO_DEEP}")
            if isinstance(value, int) and value.bit_length() > MAX_BITS:
                problem = f"a number has at most {MAX_BITS} bits"
                raise InventoryError(f"{source.path}: {key_path(loc)}: {problem}")


def nested_values(value: Any, loc: Loc = ()) -> Iterator[tuple[Loc, Any]]:
    """Yield a value, and then all values inside it, each with its place."""
    yield loc, value
    if isinstance(value, dict | list):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from nested_values(item, (*loc, key))


def _read_base(sources: Sequence[Source]) -> Source:
    """Read the inventory that the last source extends.

    Raises:
        InventoryError: it is missing or has a syntax error, or the inventory extends itself.
    """
    last = sources[-1]
    if len(sources) == MAX_FILES:
        raise InventoryError(f"at most {MAX_FILES} inventories can extend each other")
    path = _inventory_path(last.extends, last.path.parent)
    if realpath(path) in [realpath(source.path) for source in sources]:
        raise InventoryError(f"circular: `{last.extends}` extends this inventory")
    base = _read_source(path)
    if base.errors:
        raise InventoryError(f"{path}: {'; '.join(base.errors)}")
    return base


def _inventory_path(name: str, folder: Path) -> Path:
    if "\0" in name:
        raise InventoryError(f"`{name}` is not a valid file name")
    if _is_path(name):
        return folder / name
    paths = (file for file in _inventory_files() if file.stem == name)
    return next(paths, INVENTORIES / f"{name}{SUFFIX}")


def _is_path(name: str) -> bool:
    return name.lower().endswith(SUFFIX)


def _inventory_files() -> Iterator[Path]:
    folders = [folder for folder in (INVENTORIES, SAMPLES) if folder.is_dir()]
    return (file for folder in folders for file in folder.iterdir() if _is_path(file.name))


def _read_source(path: Path) -> Source:
    try:
        text = input_files.read_text(path, input_files.INVENTORY)
    except input_files.Unreadable as error:
        if not error.is_missing:
            raise InventoryError(error) from None
        names = inventory_names()
        raise InventoryError(
            f"{path}: no such inventory{did_you_mean(path.stem, names)}; "
            f"there are {', '.join(names)}"
        ) from None
    data = migrations.INVENTORY.migrated(_parse(path, text))
    return Source(path, _lower_directives(data), tuple(_duplicate_directives(data)))


def _parse(path: Path, text: str) -> Document:
    if DEEP_KEY.search(text):
        raise InventoryError(f"{path}: {TOO_DEEP}")
    try:
        return tomllib.loads(f"{text}\n")  # so that an error in the last line has its number
    except RecursionError:
        raise InventoryError(f"{path}: {TOO_DEEP}") from None
    except ValueError as error:
        # Other messages name their cause, such as a table that occurs twice.
        fix = SYNTAX if str(error).startswith(("Expected", "Invalid")) else ""
        raise InventoryError(f"{path}: not valid TOML: {error}", fix=fix) from None


def _directives(value: Any) -> Document:
    directives = value.get(DIRECTIVES) if isinstance(value, dict) else None
    return directives if isinstance(directives, dict) else {}


def _lower_directives(data: Document) -> Document:
    """Return the data with lower-case names of directives, as servers ignore the case."""
    return {
        key: {**value, DIRECTIVES: {name.lower(): item for name, item in directives.items()}}
        if (directives := _directives(value))
        else value
        for key, value in data.items()
    }


def _duplicate_directives(data: Document) -> Iterator[str]:
    """Yield an error for each directive that a table has in upper and lower case."""
    for key, value in data.items():
        for name, count in Counter(name.lower() for name in _directives(value)).items():
            if count > 1:
                yield f"{key}.{DIRECTIVES}.{name}: appears {count} times, ignoring case"


FileProblem = tuple[Path, Problem]
"""A problem with the file that has it."""


@dataclass(frozen=True)
class Layer:
    """The data of one file, with a table of nodes by name.

    Args:
        names: the names of its nodes in the order of the file.
    """

    path: Path
    data: Document
    names: tuple[str, ...]

    def has(self, keys: Sequence[Any]) -> bool:
        """Return True if the data have a value at this path of keys."""
        value: Any = self.data
        for key in keys:
            if not isinstance(value, dict) or key not in value:
                return False
            value = value[key]
        return True

    def without(self, names: Sequence[Any]) -> "Layer":
        """Return the layer without some of its nodes."""
        if not self.names:
            return self
        nodes = {name: node for name, node in self.data[NODES].items() if name not in names}
        return replace(self, data={**self.data, NODES: nodes})


class Merged:
    """The merged data of an inventory and those that it extends."""

    def __init__(self, sources: Sequence[Source]) -> None:
        """Merge the sources in the order of `inheritance_chain`."""
        self.path = sources[0].path
        self.unknown_nodes: list[FileProblem] = []
        self._layers: list[Layer] = []
        for source in reversed(sources):
            self.unknown_nodes += _unknown_nodes(source, self._layers)
            lower = [layer.without(source.without) for layer in self._layers]
            self._layers = [_read_layer(source), *lower]
        documents = [layer.data for layer in reversed(self._layers)]
        self._merged: Document = reduce(merge, documents, {})

    @property
    def data(self) -> Document:
        """Return the merged data in the form of one file."""
        nodes = self._merged.get(NODES)
        node_list = {NODES: list(nodes.values())} if isinstance(nodes, dict) else {}
        return {**self._merged, **node_list}

    def placed(self, problem: Problem) -> FileProblem:
        """Return a problem of the merged data with its file and its place there."""
        keys = problem.loc
        nodes = self._merged.get(NODES)
        if isinstance(nodes, dict) and keys[:1] == (NODES,) and len(keys) > 1:
            keys = (NODES, list(nodes)[int(keys[1])], *keys[2:])
        for length in range(len(keys), 0, -1):
            if layer := self._layer_with(keys[:length]):
                return layer.path, replace(problem, loc=_loc_in_file(keys, layer))
        return self.path, problem

    def has(self, key: str) -> bool:
        """Return True if a file has a key; `nodes.host` stands for any node's `host`."""
        return key.startswith(NODES) or bool(self._layer_with(key.split(".")))

    def file_of(self, key: str) -> Path:
        """Return the file that sets a key, by default the inventory's own file."""
        layer = self._layer_with(key.split("."))
        return layer.path if layer else self.path

    def _layer_with(self, keys: Sequence[Any]) -> Layer | None:
        """Return the first layer with a value at this path: its value takes precedence."""
        return next((layer for layer in self._layers if layer.has(keys)), None)


def merge(base: Document, upper: Document) -> Document:
    """Return the base with the keys of another table, which take precedence."""
    merged = {**base, **upper}
    for key in base.keys() & upper.keys():
        if isinstance(base[key], dict) and isinstance(upper[key], dict):
            merged[key] = merge(base[key], upper[key])
    return merged


def _read_layer(source: Source) -> Layer:
    data = {key: value for key, value in source.data.items() if key not in INHERITANCE_HEADER}
    if NODES not in data:
        return Layer(source.path, data, ())
    nodes = data[NODES]
    if not isinstance(nodes, list) or not all(isinstance(node, dict) for node in nodes):
        # As text it is rejected later; a table would look like nodes by name.
        return Layer(source.path, {**data, NODES: str(nodes)}, ())
    by_name: Document = {}
    for number, node in enumerate(nodes):
        name = node.get("name")
        if not isinstance(name, str) or name in by_name:
            # A placeholder for a missing or duplicate name, so that the node remains.
            name = f"{source.path}[{number}]"
        by_name[name] = node
    return Layer(source.path, {**data, NODES: by_name}, tuple(by_name))


def _loc_in_file(keys: Loc, layer: Layer) -> Loc:
    """Return a path of keys with the index of a node in the file in place of its name."""
    if keys[:1] == (NODES,) and len(keys) > 1 and keys[1] in layer.names:
        return (NODES, layer.names.index(str(keys[1])), *keys[2:])
    return keys


def _unknown_nodes(source: Source, bases: Sequence[Layer]) -> Iterator[FileProblem]:
    """Yield the nodes in `without` that the extended inventory does not have."""
    nodes = [name for layer in reversed(bases) if layer.names for name in layer.data[NODES]]
    for number, name in enumerate(source.without):
        if name not in nodes:
            names = ", ".join(dict.fromkeys(nodes)) or "none"
            message = f"the extended inventory has no node `{name}`; there are {names}"
            yield source.path, Problem(("without", number), message)
