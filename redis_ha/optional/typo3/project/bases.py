"""The addresses in TYPO3's site configurations, for a copy that has only one host."""

import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from glob import escape, glob
from pathlib import Path
from urllib.parse import urlsplit

import yaml

from redis_ha.errors import RedisHaError
from redis_ha.input_files import SETTINGS, read_text
from redis_ha.text import shorten

BASE, VARIANTS, LANGUAGES = "base", "baseVariants", "languages"
ROOT = "/"
PATH = re.compile(r"/[\w./~-]*")
PLACEHOLDER = re.compile(r"%[^%]+%")
EXTENSION_PATH = re.compile(r"EXT:(\w+)/(.*)")
Fields = dict[str, yaml.Node]
Documents = dict[Path, yaml.MappingNode]


def localise_bases(folder: Path, sites: Iterable[Path], extensions: Mapping[str, Path]) -> None:
    """Replace the bases in site configurations, and in the files that they import, with paths.

    A base keeps its path if no other one has it. Everything else stays as it is written, because
    TYPO3 reads YAML differently from Python: `no` is a language there.

    Args:
        folder: the copy. No file outside of it changes.
        extensions: the folders of its own extensions, by their keys.

    Raises:
        RedisHaError: a configuration is not valid YAML.
    """
    files = {site: _with_imports(folder, site, extensions) for site in sites}
    taken: set[str] = set()
    for site in sorted(files, key=lambda site: (_root_page(files[site]), site)):
        base = _free_path(_setting(files[site], BASE), [ROOT, f"/{site.parent.name}/"], taken)
        documents = {
            path: document
            for path, document in files[site].items()
            if path == site or _fields(document).keys() & {BASE, VARIANTS, LANGUAGES}
        }
        for document in documents.values():
            document.value = list(_without_bases(document))
        _set_base(documents[site], base)
        _localise_languages(node for each in documents.values() for node in _items(each, LANGUAGES))
        for path, document in documents.items():
            path.write_text(yaml.serialize(document, allow_unicode=True), encoding="utf-8")


def _with_imports(folder: Path, site: Path, extensions: Mapping[str, Path]) -> Documents:
    """Return a configuration, followed by the files of the copy that it imports."""
    documents = {site: _read(folder, site)}
    pending, visited = [site], {site.resolve()}
    while pending:
        parent = pending.pop()
        for path in _imports(parent, documents[parent], extensions):
            if path not in visited and path.is_relative_to(folder.resolve()):
                visited.add(path)
                with suppress(RedisHaError):  # TYPO3 skips a broken import too
                    documents[path] = _read(folder.resolve(), path)
                    pending.append(path)
    return documents


def _imports(
    parent: Path, document: yaml.MappingNode, extensions: Mapping[str, Path]
) -> Iterator[Path]:
    """Yield the files that a document may import, the one that overrides the others first."""
    for entry in reversed(_items(document, "imports")):
        folder, pattern = parent.parent, PLACEHOLDER.sub("*", _text(_fields(entry).get("resource")))
        if (match := EXTENSION_PATH.fullmatch(pattern)) and match[1] in extensions:
            folder, pattern = extensions[match[1]], match[2]
        names = glob(str(Path(escape(str(folder)), pattern)))  # noqa: PTH207 - it may be absolute
        yield from (Path(name).resolve() for name in sorted(names, reverse=True))


def _read(folder: Path, path: Path) -> yaml.MappingNode:
    name = path.relative_to(folder)
    try:
        document = yaml.compose(read_text(path, SETTINGS), Loader=yaml.SafeLoader)
    except yaml.YAMLError as error:
        reason = shorten(" ".join(str(error).split()))
        raise RedisHaError(f"{name}: not valid YAML: {reason}") from None
    if not isinstance(document, yaml.MappingNode):
        raise RedisHaError(f"{name}: not a YAML mapping")
    return document


def _items(document: yaml.MappingNode, key: str) -> list[yaml.MappingNode]:
    """Return the entries of a list, which may be written with numbers as keys."""
    node = _fields(document).get(key)
    items = node.value if isinstance(node, yaml.SequenceNode) else []
    if isinstance(node, yaml.MappingNode):
        items = _fields(node).values()
    return [item for item in items if isinstance(item, yaml.MappingNode)]


def _localise_languages(languages: Iterable[yaml.MappingNode]) -> None:
    taken: set[str] = set()
    for language in languages:
        fields = _fields(language)
        if not fields.keys() & {BASE, VARIANTS, "languageId"}:
            continue  # it changes other keys of an imported language
        code = _text(fields.get("locale"))[:2].lower() or "language"
        number = _text(fields.get("languageId")) or "0"
        others = [*([ROOT] if number == "0" else []), f"/{code}/", f"/{code}-{number}/"]
        _set_base(language, _free_path(_text(fields.get(BASE)), others, taken))


def _free_path(base: str, others: Iterable[str], taken: set[str]) -> str:
    """Return the path of a base, or the first of the others that is free, and take it."""
    paths = [path for path in (_path(base), *others) if path]
    path = next((path for path in paths if path not in taken), paths[-1])
    taken.add(path)
    return path


def _path(base: str) -> str:
    """Return the path in a base; empty if it depends on a variable, or belongs to another host."""
    try:
        parts = urlsplit(base)
    except ValueError:
        return ""
    path = f"/{parts.path.strip('/')}/".replace("//", "/")
    return path if PATH.fullmatch(path) and (path != ROOT or not parts.netloc) else ""


def _root_page(documents: Documents) -> int:
    number = _setting(documents, "rootPageId")
    return int(number) if number.isdecimal() else 0


def _setting(documents: Documents, key: str) -> str:
    """Return the first value of a key in a configuration and its imports."""
    return next(filter(None, (_text(_fields(each).get(key)) for each in documents.values())), "")


def _fields(node: yaml.MappingNode) -> Fields:
    return {_text(key): value for key, value in node.value}


def _text(node: yaml.Node | None) -> str:
    return str(node.value) if isinstance(node, yaml.ScalarNode) else ""


def _set_base(node: yaml.MappingNode, path: str) -> None:
    node.value = [*_without_bases(node), (_scalar(BASE), _scalar(path))]


def _without_bases(node: yaml.MappingNode) -> Iterator[tuple[yaml.Node, yaml.Node]]:
    return ((key, value) for key, value in node.value if _text(key) not in {BASE, VARIANTS})


def _scalar(text: str) -> yaml.ScalarNode:
    return yaml.ScalarNode("tag:yaml.org,2002:str", text)
