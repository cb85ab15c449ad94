"""The formats in which servers and containers get their environment variables."""

import base64
import json
import re
import shlex
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from typing import Any

import yaml


class Verbatim(str):
    """A value in which `$` refers to no other variable."""

    __slots__ = ()


Assignment = tuple[str, str | None]
"""A name and its value; None if the file only says where the value comes from."""
INCLUDE = "another file"
"""In place of a name: the value is the path of a file with further variables."""
NAME = r"[A-Za-z_]\w*"
QUOTED_NAME = rf"[\"']?(?P<name>{NAME})[\"']?"
QUOTED = r"\"(?:\\.|[^\"\\])*\"|'[^']*'"
ESCAPES = {'"': '"', "\\": "\\", "$": "$", "n": "\n"}
COMMENT_LINE = re.compile(r"^[ \t]*[#;].*\n?", re.MULTILINE)
CONTINUATION = re.compile(r"\\[ \t]*\n")


def _unquote(text: str) -> str:
    if not re.fullmatch(QUOTED, text := text.strip()):
        return text
    if text.startswith("'"):
        return Verbatim(text[1:-1])
    value = re.sub(r"\\(.)", lambda escape: ESCAPES.get(escape[1], escape[0]), text[1:-1])
    return Verbatim(value) if "\\$" in text else value


def _one(match: re.Match[str]) -> Iterator[Assignment]:
    yield match["name"], _unquote(match["value"])


def _one_of_server(match: re.Match[str]) -> Iterator[Assignment]:
    """Read a directive of php-fpm or nginx, where `$NAME` is a variable of the server itself."""
    value = _unquote(match["value"])
    yield match["name"], None if re.fullmatch(rf"\${NAME}", value) else value


def _several(match: re.Match[str]) -> Iterator[Assignment]:
    try:
        pairs = shlex.split(match["pairs"])
    except ValueError:  # a quote is not closed
        pairs = match["pairs"].split()
    for name, sign, value in (pair.partition("=") for pair in pairs):
        if sign and re.fullmatch(NAME, name):
            yield name, value


def _included(match: re.Match[str]) -> Iterator[Assignment]:
    yield INCLUDE, match["path"].strip()


STATEMENTS: Mapping[str, Callable[[re.Match[str]], Iterator[Assignment]]] = {
    # php-fpm
    rf"env\[{QUOTED_NAME}\] *= *(?P<value>{QUOTED}|[^;\n]*)": _one_of_server,
    # nginx
    rf"fastcgi_param\s+{QUOTED_NAME}\s+(?P<value>{QUOTED}|[^;\s]*)": _one_of_server,
    # Apache
    rf"(?i:SetEnv) +{QUOTED_NAME} +(?P<value>{QUOTED}|\S*)": _one,
    # systemd
    r"EnvironmentFile *= *-?(?P<path>.+)": _included,
    r"Environment *= *(?P<pairs>.*=.*)": _several,
    # Dockerfile
    rf"(?i:ENV) +(?P<pairs>{NAME}=.*)": _several,
    rf"(?i:ENV) +(?P<name>{NAME}) +(?P<value>{QUOTED}|.*)": _one,
    # shell scripts and .env
    rf"export +(?P<pairs>{NAME}=(?:{QUOTED}|[^\s\"']*) +{NAME}=.*)": _several,
    rf"(?:export +|declare -x +)?(?P<name>{NAME}) *=(?P<value> *(?:{QUOTED})|(?:(?! #).)*)": _one,
}
"""The reader of each kind of statement. A space in a pattern also stands for a tab."""
READERS = {
    re.compile(r"\s*" + pattern.replace(" ", r"[ \t]")): reader
    for pattern, reader in STATEMENTS.items()
}
OTHER_STATEMENT = re.compile(r".*?(?=\bfastcgi_param\s)(?<=[;{\s])|.*\n?")
"""The rest of a line. nginx allows further directives in it."""


def in_statements(text: str) -> Iterator[Assignment]:
    """Yield the variables of `.env`, a shell script, a Dockerfile or a server's configuration."""
    text = CONTINUATION.sub("", COMMENT_LINE.sub("", text))
    position = 0
    while position < len(text):
        for pattern, reader in READERS.items():
            if match := pattern.match(text, position):
                yield from reader(match)
                break
        else:
            match = OTHER_STATEMENT.match(text, position)
        position = max(match.end() if match else 0, position + 1)


class _TextLoader(yaml.SafeLoader):
    """Keeps values as they are written, so that `0123` stays a password, and ignores tags."""


def _as_text(_loader: yaml.SafeLoader, node: yaml.Node) -> Any:
    return node.value


def _without_tag(loader: yaml.SafeLoader, _tag: str, node: yaml.Node) -> Any:
    if isinstance(node, yaml.MappingNode):
        return loader.construct_mapping(node)
    return loader.construct_sequence(node) if isinstance(node, yaml.SequenceNode) else None


for _kind in ("bool", "int", "float", "timestamp", "value"):
    _TextLoader.add_constructor(f"tag:yaml.org,2002:{_kind}", _as_text)
_TextLoader.add_multi_constructor("!", _without_tag)

VARIABLE_KEYS = re.compile(
    r"web_environment|(extra)?env(ironment)?(var(iable)?s)?|(string)?data", re.IGNORECASE
)
"""Keys with variables in files of Compose, Kubernetes, Helm, Platform.sh and DDEV."""
CONSTANT = re.compile(r"[A-Z][A-Z0-9]*(_[A-Z0-9]+)+")
"""A name that can only belong to a variable."""
DDEV_FILES = {"IS_DDEV_PROJECT": "true"}


def load_documents(text: str) -> list[Any]:
    """Return the documents of a YAML or JSON file.

    Raises:
        yaml.YAMLError: it is neither.
    """
    with suppress(ValueError):  # YAML refuses JSON that is indented with tabs
        return [json.loads(text, parse_int=str, parse_float=str)]
    return list(yaml.load_all(text, _TextLoader))


def in_documents(text: str) -> Iterator[Assignment]:
    """Yield the variables, those of the first container last, because the last value counts.

    Raises:
        yaml.YAMLError: the text is neither YAML nor JSON.
    """
    documents = load_documents(text)
    if any(isinstance(part, Mapping) and "web_environment" in part for part in documents):
        yield from DDEV_FILES.items()
    yield from reversed(list(_nested_variables(documents)))


def _nested_variables(node: Any) -> Iterator[Assignment]:
    """Yield the variables at any depth of a document, those that take precedence first."""
    if isinstance(node, list):
        for item in node:
            yield from _nested_variables(item)
    elif isinstance(node, Mapping):
        is_secret = node.get("kind") == "Secret"
        for key, value in node.items():
            if VARIABLE_KEYS.fullmatch(str(key)):
                found = _listed_variables(value)
                is_encoded = is_secret and key == "data"
                yield from ((name, _decode(text)) for name, text in found) if is_encoded else found
            elif CONSTANT.fullmatch(str(key)) and not isinstance(value, (Mapping, list)):
                yield str(key), _plain_value(value)
            else:
                yield from _nested_variables(value)
        yield from _env_files(node.get("env_file") or [])


def _env_files(node: Any) -> Iterator[Assignment]:
    for item in reversed(node if isinstance(node, list) else [node]):
        yield INCLUDE, _plain_value(item.get("path") if isinstance(item, Mapping) else item)


def _mapped_variables(node: Mapping[Any, Any]) -> Iterator[Assignment]:
    for name, value in node.items():
        if not isinstance(value, Mapping):
            yield str(name), _plain_value(value)
        elif CONSTANT.fullmatch(str(name)):
            yield str(name), _plain_value(value.get("value"))
        else:
            yield from _nested_variables({name: value})


def _listed_variables(node: Any) -> Iterator[Assignment]:
    if isinstance(node, Mapping):
        yield from _mapped_variables(node)
    if not isinstance(node, list):
        return
    for item in node:
        if isinstance(item, Mapping) and "name" in item:
            yield str(item["name"]), _plain_value(item.get("value"))
        elif isinstance(item, str):
            name, sign, value = item.partition("=")
            yield name, _plain_value(value) if sign else None


def _plain_value(value: object) -> str | None:
    """Return a value as a string; None if it is missing, or a Helm placeholder."""
    if isinstance(value, bool):
        return str(value).lower()
    return value if isinstance(value, str) and not re.search(r"\{\{.*\}\}", value) else None


def _decode(text: str | None) -> str | None:
    """Return the text of a value in a Kubernetes secret."""
    if text is None:
        return None
    try:
        return Verbatim(base64.b64decode("".join(text.split()), validate=True).decode())
    except ValueError:
        return None
