"""The files of roles: templates in `files/` and scripts in `provision/`."""

from __future__ import annotations

import json
import os
import re
import shlex
import sys
import traceback
from contextlib import suppress
from functools import cache
from importlib import util
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING

from redis_ha import places
from redis_ha.errors import RedisHaError
from redis_ha.text import bracketed, endpoint

if TYPE_CHECKING:
    from jinja2 import BytecodeCache, Environment
    from jinja2.bccache import Bucket

EXTRA_ROLES = "REDIS_HA_ROLES"
"""The variable with a folder of additional roles, which has the layout of the project."""


def extra_folder() -> Path | None:
    """Return the folder of additional roles, None without one.

    Raises:
        RedisHaError: the folder does not exist.
    """
    if not (name := os.environ.get(EXTRA_ROLES)):
        return None
    path = Path(name)
    if not path.is_dir():
        raise RedisHaError(f"{EXTRA_ROLES}: no such directory: {path}")
    return path.resolve()


def role_folders() -> list[Path]:
    """Return the project's folder and the folder of additional roles."""
    extra = extra_folder()
    return [PROJECT, extra] if extra else [PROJECT]


def load_extra_role(name: str, path: Path) -> ModuleType:
    """Load a module of an additional role.

    Raises:
        RedisHaError: it cannot be loaded; the message gives the file and the line.
    """
    spec = util.spec_from_file_location(name, path)
    if spec is None or spec.loader is None:
        raise RedisHaError(f"{path}: not a Python module")
    module = util.module_from_spec(spec)
    sys.modules[name] = module
    try:
        spec.loader.exec_module(module)
    except RedisHaError:
        raise
    except Exception as error:
        raise RedisHaError(_load_error(path, error)) from None
    return module


def _load_error(path: Path, error: Exception) -> str:
    """Return the message for a module that cannot be loaded, with its file and line."""
    frames = traceback.extract_tb(error.__traceback__)
    places = [f"{path}:{frame.lineno}" for frame in frames if frame.filename == str(path)]
    if isinstance(error, SyntaxError) and error.lineno:
        places.append(f"{error.filename}:{error.lineno}")
    message = error.msg if isinstance(error, SyntaxError) else " ".join(str(error).split())
    return f"{places[-1] if places else path}: {type(error).__name__}: {message}"


PROJECT = places.PROJECT
FILES = PROJECT / "files"


def folders() -> tuple[Path, ...]:
    """Return the folders with the templates of all roles."""
    return tuple(path / "files" for path in role_folders())


PLAIN = re.compile(r"[A-Za-z0-9/._-]+")


def redis_word(text: object) -> str:
    """Return a word for redis.conf, in quotes if necessary."""
    word = str(text)
    return word if PLAIN.fullmatch(word) else '"' + re.sub(r'(["\\])', r"\\\1", word) + '"'


def _of_supervisord(text: object) -> str:
    """Return text for supervisord.conf, which expands `%(NAME)s`."""
    return str(text).replace("%", "%%")


def _of_php(text: object) -> str:
    """Return a single-quoted string for PHP."""
    return "'" + re.sub(r"(['\\\\])", r"\\\1", str(text)) + "'"


def _bytecode_cache() -> BytecodeCache:
    """Keep compiled templates beside the compiled modules: compiling them takes 0.1 s.

    An installed package keeps none, because pip would not remove them.
    """
    from jinja2 import FileSystemBytecodeCache, __version__

    class Cache(FileSystemBytecodeCache):
        def dump_bytecode(self, bucket: Bucket) -> None:
            if places.IS_CHECKOUT and not sys.dont_write_bytecode:
                with suppress(OSError):  # a read-only checkout, or a full disk
                    super().dump_bytecode(bucket)

    # Jinja notices a changed template, but not a change of the options in this file.
    version = f"{__version__}-{Path(__file__).stat().st_mtime_ns}"
    return Cache(str(Path(util.cache_from_source(__file__)).parent), f"%s.jinja-{version}")


@cache
def _environment(folders: tuple[Path, ...]) -> Environment:
    from jinja2 import Environment, FileSystemLoader, StrictUndefined

    environment = Environment(
        loader=FileSystemLoader(folders),
        bytecode_cache=_bytecode_cache(),
        undefined=StrictUndefined,
        keep_trailing_newline=True,
        trim_blocks=True,
        lstrip_blocks=True,
        autoescape=False,  # noqa: S701 - configuration files, not HTML
    )
    environment.filters |= {
        "word": redis_word,
        "supervised": _of_supervisord,
        "bracketed": bracketed,
        "json": lambda text: json.dumps(str(text), ensure_ascii=False),
    }
    environment.filters |= {"php": _of_php, "quoted": shlex.quote, "at": endpoint}
    return environment


def render(template: str, /, **context: object) -> str:
    """Render the template `files/TEMPLATE`.

    Raises:
        RedisHaError: it has a syntax error, or uses a variable that `context` does not have.
    """
    from jinja2 import TemplateError

    try:
        return _environment(folders()).get_template(template).render(**context)
    except TemplateError as error:
        frames = traceback.extract_tb(error.__traceback__)
        lines = ["", *(f":{frame.lineno}" for frame in frames if frame.filename.endswith(template))]
        raise RedisHaError(f"files/{template}{lines[-1]}: {error.message}") from error


def read_source(name: str) -> str:
    """Return the unchanged text of `files/NAME`."""
    paths = (folder / name for folder in folders())
    return next(path for path in paths if path.exists()).read_text(encoding="utf-8")


COMMON = "provision/common"


def scripts(*names: str) -> dict[str, bytes]:
    """Return the scripts in the folders of these scripts and the common ones, by path."""
    script_folders = {COMMON, *(name.rpartition("/")[0] for name in names)}
    paths = {
        f"{folder}/{path.name}": path
        for root in role_folders()
        for folder in sorted(script_folders)
        for path in (root / folder).glob("*.sh")
    }
    return {name: path.read_bytes() for name, path in paths.items()}
