"""The environment variables of a TYPO3 site, from configuration files of containers and servers."""

import os
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace
from pathlib import Path

import yaml

from redis_ha import input_files
from redis_ha.errors import RedisHaError
from redis_ha.optional.typo3.check import variable_formats as formats
from redis_ha.optional.typo3.check.site import RedisUse, Site
from redis_ha.optional.typo3.check.variable_formats import NAME, Assignment, Verbatim
from redis_ha.text import shorten

REFERENCE = re.compile(
    rf"\$\$|\$\{{(?P<name>{NAME})(?::?-(?P<default>[^}}]*)|:?\?[^}}]*)?\}}|\$(?P<bare>{NAME})"
)
COMPOSE = re.compile(r"^services:", re.MULTILINE)
DATA_FILES = {".yaml", ".yml", ".json"}
Variables = dict[str, str | None]
"""Values by name; None if the file only says where a value comes from, such as a secret."""


def read_variables(path: Path) -> Variables:
    """Return the variables in a file, and in the files of variables that it includes.

    Raises:
        RedisHaError: the file is not readable, or contains no variables.
    """
    variables: Variables = {}
    try:
        text = _read_text(path)
        for name, value in _with_included(_assignments(text, path), path.parent):
            variables[name] = variables.get(name) if value is None else value
        beside = dict(_read_optional(path.parent / ".env")) if path.name != ".env" else {}
    except input_files.Unreadable as error:
        raise RedisHaError(f"--env {error}") from error
    if not variables:
        raise RedisHaError(f"--env {path}: contains no variables such as NAME=VALUE")
    return _resolve(variables, beside, is_compose=bool(COMPOSE.search(text)))


def _read_text(path: Path) -> str:
    return input_files.read_text(path, input_files.SETTINGS)


def _assignments(text: str, path: Path) -> list[Assignment]:
    if DATA_FILES & {suffix.lower() for suffix in path.suffixes}:
        with _parsing(path, text):
            return list(formats.in_documents(text))
    if assignments := list(formats.in_statements(text)):
        return assignments
    with suppress(input_files.Unreadable), _parsing(path, text):  # a pipe has no suffix
        return list(formats.in_documents(text))
    return []


@contextmanager
def _parsing(path: Path, text: str) -> Iterator[None]:
    """Turn the errors of a YAML or JSON file into one line, which quotes no password."""
    try:
        yield
    except (yaml.YAMLError, ValueError, RecursionError) as error:
        mark = getattr(error, "problem_mark", None)
        reason = "not valid YAML" + (f" in line {mark.line + 1}" if mark else "")
        if "{{" in text:
            reason += "; for a Helm template, pass the output of `helm template`"
        raise input_files.Unreadable(path, reason) from None


def _with_included(assignments: Iterable[Assignment], folder: Path) -> Iterator[Assignment]:
    for name, value in assignments:
        if name != formats.INCLUDE:
            yield name, value
        elif value:
            yield from _read_optional(folder / value)


def _read_optional(path: Path) -> list[Assignment]:
    """Return the variables of a file such as `.env`, which may exist only on the server.

    One that only root may read counts as missing too.
    """
    if not (os.access(path, os.R_OK) and path.is_file()):
        return []
    return [pair for pair in formats.in_statements(_read_text(path)) if pair[0] != formats.INCLUDE]


def _resolve(variables: Variables, beside: Variables, *, is_compose: bool) -> Variables:
    """Replace references to earlier variables of the file, and to those of `.env` beside it."""
    resolved: Variables = {}

    def value(reference: re.Match[str]) -> str:
        name = reference["name"] or reference["bare"]
        if not name:
            return "$" if is_compose else reference[0]
        known = beside.get(name) or resolved.get(name) or reference["default"]
        if known is None and reference["name"]:
            raise KeyError(name)
        return reference[0] if known is None else known  # `$` may be part of a password

    # Values without references come first, so that the order in the file does not matter for them.
    for name, text in sorted(variables.items(), key=lambda item: "$" in (item[1] or "")):
        if text is None or isinstance(text, Verbatim):
            resolved[name] = beside.get(name) if text is None else text
            continue
        try:
            resolved[name] = REFERENCE.sub(value, text)
        except KeyError:
            resolved[name] = beside.get(name)
    return resolved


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
    """Return the web container of a DDEV project, None if the folder is not one.

    Raises:
        RedisHaError: its configuration cannot be read.
    """
    if not (path := folder / DDEV).is_file():
        return None
    with _parsing(path, text := _read_text(path)):
        documents = formats.load_documents(text)
    names = (part.get("name") for part in documents if isinstance(part, Mapping))
    name = next(names, None) or folder.resolve().name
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
