"""Reads the TOML files of an inventory, which can extend others, and merges them."""

import re
import tomllib
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, fields, replace
from functools import reduce
from pathlib import Path
from typing import Annotated, Any

from pydantic import Field

from redis_ha import input_files, migrations
from redis_ha.errors import InventoryError
from redis_ha.places import PROJECT, WORKSPACE
from redis_ha.text import MAX_ERRORS, Loc, Problem, did_you_mean
from redis_ha.values import Name, table

Document = dict[str, Any]
MAX_FILES = 32
"""The longest chain of inventories that extend each other."""
MAX_NODES = 500
MAX_VALUES = 5000
"""The most keys and items of lists in an inventory, with those that it extends."""
LINE_NUMBER = re.compile(r"at line (\d+), column")
STATEMENT = re.compile(r"\s*[^\s\[\]#][^\[{]*$")
"""A key with a value in one line, which can be removed without an effect on other lines."""
NODE_HEADER = "each node begins with the line `[[nodes]]`"
CAUSES = {
    r"\s*\[\s*nodes\s*\]": NODE_HEADER,
    r"\s*```": "this line is Markdown, not TOML",
    r".*[“”„‟‘’‚‛«»]": "quotation marks are `\"` or `'`, not typographic ones",
    r".*[\u00a0\u2007\u202f\u200b]": "it contains a no-break space",
    r"\s*[\w.\"'-]+\s*:": "`=` separates a key from its value, not `:`",
    r"[^=]*=\s*(?i:yes|no|on|off|true|false)\s*(#|$)": "write `true` or `false`",
    r"[^=]*=\s*0\d": "a number must not begin with 0",
    r"[^=]*=[^#]*[,;]\s*(#|$)": "a line must not end with `,` or `;`",
    r'[^=]*=\s*"[^"]*\\': "text with a backslash needs single quotes",
    r"[^=]*=\s*[^\s\"'\[{#]": "text needs quotation marks",
}
"""Explanations of common syntax errors by the pattern of the line; the first match is used."""
REPEATS = {
    "Cannot declare": "the file has this table already; move these keys to the existing one",
    "Cannot overwrite a value": "the file sets this already; change the existing line instead",
}
"""Advice for a table or a key that occurs twice, by the start of the parser's message."""


def _explained(error: str, line: str) -> str:
    """Return a syntax error with its likely cause."""
    causes = [cause for pattern, cause in CAUSES.items() if re.match(pattern, line)]
    if NODE_HEADER not in causes:
        causes = [fix for start, fix in REPEATS.items() if error.startswith(start)] or causes
    return ": ".join([error, *causes[:1]])


def parse_document(text: str) -> tuple[Document, tuple[str, ...]]:
    """Return the data and the syntax errors of a text; lines with an error are skipped.

    Raises:
        ValueError: a number has more digits than Python reads.
        RecursionError: the nesting of lists or tables is too deep.
    """
    lines, errors = text.split("\n"), list[str]()
    while len(errors) < MAX_ERRORS:
        try:
            # The extra line end gives an error in the last line a line number.
            return tomllib.loads("\n".join([*lines, ""])), tuple(errors)
        except tomllib.TOMLDecodeError as error:
            match = LINE_NUMBER.search(str(error))
            number = int(match[1]) - 1 if match else len(lines)
            line = lines[number] if number < len(lines) else ""
            errors.append(_explained(str(error), line))
            if not STATEMENT.match(line):
                break
            lines[number] = ""
    return {}, tuple(errors)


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
        errors: syntax errors and duplicate directives, which `data` does not have, and the reason
            why the extended inventory cannot be read.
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
    values: list[Any] = [source.data for source in sources]
    for value in values:  # it grows by the content of each table and list
        if isinstance(value, dict | list):
            values += value.values() if isinstance(value, dict) else value
    if len(values) > MAX_VALUES:
        raise InventoryError(f"{sources[0].path}: an inventory has at most {MAX_VALUES} values")


def _read_base(sources: Sequence[Source]) -> Source:
    """Read the inventory that the last source extends.

    Raises:
        InventoryError: it is missing or has a syntax error, or the inventory extends itself.
    """
    last = sources[-1]
    if len(sources) == MAX_FILES:
        raise InventoryError(f"at most {MAX_FILES} inventories can extend each other")
    path = _inventory_path(last.extends, last.path.parent)
    if path.resolve() in [source.path.resolve() for source in sources]:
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
        data, syntax_errors = parse_document(input_files.read_text(path, input_files.INVENTORY))
        errors = [f"not valid TOML: {error}" for error in syntax_errors]
        data = migrations.INVENTORY.migrated(data)
        return Source(path, _lower_directives(data), (*errors, *_duplicate_directives(data)))
    except input_files.Unreadable as error:
        if not error.is_missing:
            raise InventoryError(error) from None
        names = inventory_names()
        raise InventoryError(
            f"{path}: no such inventory{did_you_mean(path.stem, names)}; "
            f"there are {', '.join(names)}"
        ) from None
    except RecursionError:
        raise InventoryError(
            f"{path}: not valid TOML: lists or tables are nested too deeply"
        ) from None
    except ValueError as error:  # a number with too many digits for Python
        raise InventoryError(f"{path}: not valid TOML: {error}") from None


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
