"""The environment variables of a TYPO3 site, from configuration files of containers and servers."""

import base64
import re
import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from pathlib import Path
from typing import Any

import yaml

from redis_ha import input_files
from redis_ha.errors import RedisHaError
from redis_ha.optional.typo3.check.site import RedisUse, Site
from redis_ha.text import shorten

NAME = r"[A-Za-z_]\w*"
LINE_FORMS = tuple(
    re.compile(form.replace("NAME", f"(?P<name>{NAME})"))
    for form in (
        r"env\[NAME\]\s*=\s*(?P<value>.*)",  # PHP-FPM
        r"SetEnv\s+NAME\s+(?P<value>.*)",  # Apache
        r"fastcgi_param\s+NAME\s+(?P<value>.*?);?",  # nginx
        r"ENV\s+NAME\s+(?P<value>.*)",  # Dockerfile
        r"(?:export\s+)?NAME\s*=\s*(?P<value>.*)",  # .env and shell scripts
    )
)
PAIRS = re.compile(r"(?:Environment=|ENV\s+)(.*=.*)")
"""A line of systemd or of a Dockerfile with several variables."""
VALUE = re.compile(r"\"((?:\\.|[^\"\\])*)\"|'([^']*)'|((?:(?!\s#).)*)")
"""A quoted value, or the text up to a comment."""
REFERENCE = re.compile(rf"\$\{{({NAME})(?::?-([^}}]*))?\}}|\$({NAME})")
DATA_FILES = {".yaml", ".yml", ".json"}
VARIABLE_KEYS = re.compile(
    r"web_environment|(extra)?env(ironment)?(var(iable)?s)?|(string)?data", re.IGNORECASE
)
"""Keys with variables in files of Compose, Kubernetes, Helm, Platform.sh and DDEV."""
CONSTANT = re.compile(r"[A-Z][A-Z0-9]*(_[A-Z0-9]+)+")
"""A name that can only be that of a variable."""
Variables = dict[str, str | None]
"""Values by name; None if the file only says where a value comes from, such as a secret."""
DDEV_FILES = {"IS_DDEV_PROJECT": "true"}
ENCODINGS = {b"\xff\xfe": "utf-16", b"\xfe\xff": "utf-16", b"\xef\xbb\xbf": "utf-8-sig"}


def read_variables(path: Path) -> Variables:
    """Return the variables in a file.

    Raises:
        RedisHaError: the file is not readable, or contains no variables.
    """
    try:
        text = _read_text(path)
    except input_files.Unreadable as error:
        raise RedisHaError(f"--env {error}") from error
    reader = _read_data if path.suffix.lower() in DATA_FILES else _read_lines
    variables: Variables = {}
    try:
        for name, value in reader(text):
            variables[name] = variables.get(name) if value is None else value
    except yaml.YAMLError as error:
        raise RedisHaError(f"--env {path}: not valid YAML: {shorten(str(error))}") from error
    if not variables:
        raise RedisHaError(f"--env {path}: contains no variables such as NAME=VALUE")
    return _resolve(variables, path)


def _read_text(path: Path) -> str:
    content = input_files.read_bytes(path, input_files.SETTINGS)
    encoding = next((ENCODINGS[mark] for mark in ENCODINGS if content.startswith(mark)), "utf-8")
    try:
        return content.decode(encoding)
    except UnicodeDecodeError:
        return content.decode("cp1252", errors="replace")


def _read_lines(text: str) -> Iterator[tuple[str, str]]:
    for line in map(str.strip, text.splitlines()):
        if pairs := PAIRS.fullmatch(line):
            words = (word.partition("=") for word in shlex.split(pairs[1]))
            yield from ((name, value) for name, sign, value in words if sign)
        elif match := next(filter(None, (form.fullmatch(line) for form in LINE_FORMS)), None):
            yield match["name"], _unquote(match["value"])


def _unquote(text: str) -> str:
    match = VALUE.match(text.strip())
    if not match:
        return text
    double, single, bare = match.groups()
    if double is not None:
        return re.sub(r"\\(.)", r"\1", double)
    return single if single is not None else (bare or "").strip()


def _read_data(text: str) -> Iterator[tuple[str, str | None]]:
    """Yield the variables, those of the first container last, because the last value counts."""
    documents = list(yaml.safe_load_all(text))
    if any(isinstance(part, Mapping) and "web_environment" in part for part in documents):
        yield from DDEV_FILES.items()
    yield from reversed(list(_nested_variables(documents)))


def _nested_variables(node: Any) -> Iterator[tuple[str, str | None]]:
    """Yield the variables at any depth of a document."""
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


def _listed_variables(node: Any) -> Iterator[tuple[str, str | None]]:
    if isinstance(node, Mapping):
        for name, value in node.items():
            if isinstance(value, Mapping):
                yield from _nested_variables({name: value})
            else:
                yield str(name), _plain_value(value)
    if not isinstance(node, list):
        return
    for item in node:
        if isinstance(item, Mapping) and "name" in item:
            yield str(item["name"]), _plain_value(item.get("value"))
        elif isinstance(item, str):
            name, sign, value = item.partition("=")
            yield name, value if sign else None


def _plain_value(value: object) -> str | None:
    return str(value).lower() if isinstance(value, bool) else None if value is None else str(value)


def _decode(text: str | None) -> str | None:
    """Return the text of a value in a Kubernetes secret."""
    try:
        return base64.b64decode(text or "", validate=True).decode()
    except ValueError:
        return None


def _resolve(variables: Variables, path: Path) -> Variables:
    """Replace references to variables of the same file, and of `.env` in its folder."""
    env_file = path.with_name(".env")
    others = dict(_read_lines(_read_text(env_file))) if env_file.is_file() else {}
    known = {**variables, **others}

    def value(reference: re.Match[str]) -> str:
        name, default, bare = reference.groups()
        return known.get(name or bare) or default or reference[0]  # `$` may be part of a password

    def is_unknown(reference: re.Match[str]) -> bool:
        name, default, _ = reference.groups()
        return bool(name) and default is None and not known.get(name)

    return {
        name: others.get(name)
        if text is None or any(map(is_unknown, REFERENCE.finditer(text)))
        else REFERENCE.sub(value, text)
        for name, text in variables.items()
    }


CONTAINER_SCHEME = "docker://"
CONTAINER_FORM = f"{CONTAINER_SCHEME}CONTAINER[/PATH]"
CONTAINER_ADDRESS = re.compile(
    rf"{CONTAINER_SCHEME}(?P<name>[A-Za-z0-9][A-Za-z0-9_.-]*)(?P<folder>/.*)?"
)
EXEC = ("docker", "exec", "-i")
INSPECT = ("docker", "inspect", "--type", "container", "--format", "{{json .Config.Env}}")
DDEV = Path(".ddev/config.yaml")
DDEV_ROOT = "/var/www/html"


@dataclass(frozen=True)
class Container:
    """A folder in a container, by default its working directory."""

    name: str
    folder: str = "."


def read_container(address: str) -> Container:
    """Return the container and the folder of an address.

    Raises:
        RedisHaError: the address is not valid.
    """
    match = CONTAINER_ADDRESS.fullmatch(address)
    if not match:
        raise RedisHaError(f"{shorten(address)}: not an address such as {CONTAINER_FORM}")
    return Container(match["name"], match["folder"] or ".")


def ddev_container(folder: Path) -> Container | None:
    """Return the web container of a DDEV project, None if the folder is no such project."""
    if not (path := folder / DDEV).is_file():
        return None
    settings = yaml.safe_load(_read_text(path)) or {}
    name = settings.get("name") or folder.resolve().name
    return Container(f"ddev-{name}-web", DDEV_ROOT)


FIRST_MARK, MARK_STEP = 2_130_710_000, 100
"""Numbers that replace missing variables. As IP addresses they are in 127.0.0.0/8."""
NULL = "null"
TYPO3_VARIABLES = ("TYPO3_CONTEXT", "TYPO3_PATH_")
"""TYPO3 itself uses these, and fails if they are numbers."""


def mark_missing(site: Site, given: Mapping[str, str | None]) -> dict[str, int]:
    """Return a number for each missing variable, if the settings contain Redis.

    Args:
        given: the variables of the site. Others are not set there, so that only those with an
            unknown value are missing.
    """
    names = site.variables.missing if site.variables.names_redis else ()
    marked = (
        name
        for name in names
        if not name.startswith(TYPO3_VARIABLES) and (not given or name in given)
    )
    return {name: FIRST_MARK + index * MARK_STEP for index, name in enumerate(marked)}


def join_missing(site: Site, marked: Site) -> Site:
    """Return a site with the caches, sessions and locks that depend on missing variables.

    Args:
        marked: the same site, read with a number for each missing variable.
    """
    return replace(
        site,
        caches=_join_parts(site.caches, marked.caches),
        sessions=_join_parts(site.sessions, marked.sessions),
        locks=_join_parts(site.locks, marked.locks),
    )


def _join_parts(parts: Iterable[RedisUse], marked: Iterable[RedisUse]) -> tuple[RedisUse, ...]:
    known = {part.name: part for part in parts}
    for part in marked:
        original = known.get(part.name)
        known[part.name] = _with_variables(original, part) if original else _without_null(part)
    return tuple(known.values())


def _without_null(part: RedisUse) -> RedisUse:
    """Remove options that are null because a number replaced JSON or a URL."""
    options = {name: value for name, value in part.options.items() if value.kind != NULL}
    return replace(part, options=options)


def _with_variables(part: RedisUse, marked: RedisUse) -> RedisUse:
    """Replace the options that depend on missing variables by those with the variables' names."""
    options = {name: value for name, value in marked.options.items() if value.variables}
    return replace(part, options={**part.options, **options})
