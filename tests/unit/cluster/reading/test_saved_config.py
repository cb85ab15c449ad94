"""CONFIG REWRITE, and differences between a file and the memory of its server."""

from pathlib import Path
from typing import Any

import pytest
import redis

from redis_ha.cluster.changing import persist
from redis_ha.cluster.changing.persist import ConfigFile
from redis_ha.errors import Unwritable
from tests.unit import builders


class Pipeline:
    """Returns the same reply to every command."""

    def __init__(self, answer: object) -> None:
        self.commands: list[tuple[str, ...]] = []
        self._answer = answer

    def config_get(self, name):
        return {name: "/var/lib/redis"}

    def pipeline(self, **_: object) -> Pipeline:
        return self

    def execute_command(self, *words: str) -> None:
        self.commands.append(words)

    def execute(self, **_: object) -> list[object]:
        return [self._answer] * len(self.commands)


def rewrite(tmp_path: Path, answer: object) -> list[tuple[str, ...]]:
    client: Any = Pipeline(answer)
    node = builders.folders(tmp_path).node("redis1")
    persist.rewrite_config(client, {"maxmemory": ("1", "2")}, node)
    return client.commands  # type: ignore[no-any-return]


def test_server_has_the_values_of_its_file_during_a_rewrite(tmp_path: Path) -> None:
    assert rewrite(tmp_path, "OK") == [
        ("CONFIG", "SET", "maxmemory", "1"),
        ("CONFIG", "REWRITE"),
        ("CONFIG", "SET", "maxmemory", "2"),
    ]


def test_error_names_a_file_that_cannot_be_written(tmp_path: Path) -> None:
    full = redis.ResponseError("Rewriting config file: No space left on device")
    with pytest.raises(Unwritable, match=r"^redis1: cannot write .*/redis.conf: No space left"):
        rewrite(tmp_path, full)
    with pytest.raises(redis.ResponseError, match="BUSY"):
        rewrite(tmp_path, redis.ResponseError("BUSY"))


def test_included_files_count() -> None:
    file = ConfigFile("maxmemory 1\nreplicaof a 1\n", "hz 20\nmaxmemory 9\n")
    settings = {"maxmemory": "2", "hz": "10", "replicaof": "b 1", "timeout": "5"}
    assert file.differing(settings) == {"maxmemory": ("1", "2"), "hz": ("20", "10")}
