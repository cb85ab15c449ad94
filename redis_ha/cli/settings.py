"""Invoke's configuration: our defaults, and errors that name the file."""

from collections.abc import Callable
from os import PathLike
from pathlib import Path
from typing import Any

from invoke.config import Config, merge_dicts

from redis_ha.cli.options import COMMON, Number
from redis_ha.errors import RedisHaError
from redis_ha.places import PROJECT, WORKSPACE

Loader = Callable[..., Any]
SECONDS = Number("a number of seconds up to a week", 0, 7 * 86400, float)


def _validating(load: Loader) -> Loader:
    def validated(config: Config, path: Any) -> Any:
        try:
            data = load(config, path)
            _validate(data or {})
        except OSError:
            raise  # Invoke skips a missing file
        except Exception as error:  # a file in Python can raise anything
            reason = " ".join(str(error).split())
            raise RedisHaError(f"{path}: not a valid configuration: {reason}") from None
        return data

    return validated


def _validate(data: object) -> None:
    if not isinstance(data, dict):
        raise TypeError("expected keys with values")
    for key, default in Settings.global_defaults().items():
        if not isinstance(data.get(key, default), type(default)):
            raise TypeError(f"`{key}` takes {'a name' if key in COMMON else 'keys with values'}")
    merge_dicts(Settings.global_defaults(), data)


class Settings(Config):
    """Invoke's configuration, with the defaults of --provider and --inventory."""

    _load_yaml = _load_yml = _validating(Config._load_yaml)
    _load_json = _validating(Config._load_json)
    _load_py = _validating(Config._load_py)

    @staticmethod
    def global_defaults() -> dict[str, Any]:
        """Return the defaults, which Invoke's files and variables override."""
        defaults = {name: option.default for name, option in COMMON.items()}
        return merge_dicts(Config.global_defaults(), defaults)

    def set_project_location(self, path: PathLike[str] | str | None) -> None:
        """Read `invoke.yaml` in the user's project, not beside an installed `tasks.py`."""
        is_ours = path and Path(path).resolve() == PROJECT
        super().set_project_location(WORKSPACE if is_ours else path)

    def load_runtime(self, merge: bool = True) -> None:
        """Read the file of `--config`. Invoke would ignore a missing one."""
        super().load_runtime(merge)
        if (path := self._runtime_path) and not Path(path).expanduser().exists():
            raise RedisHaError(f"{path}: no such configuration file")


def is_inherited(config: Config, key: str, value: str) -> bool:
    """Return True if the user's next command gets this value without any option."""
    return value == config.get(key) and key not in (config._runtime or {})


def command_timeout(config: Config) -> float:
    """Return the value of `--command-timeout` in seconds, 0 if it is not set."""
    return SECONDS.required("--command-timeout", str(config.timeouts.command or 0))
