"""One real server with append-only files, on which the undo runs in this process."""

import shutil
import time
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from itertools import count
from pathlib import Path

import redis

from redis_ha.backup import held_files, history_files
from redis_ha.backup.aof import read_commands
from redis_ha.backup.merge import main
from redis_ha.guard.history import UNDO_FOLDER
from redis_ha.guard.mark import Mark
from redis_ha.providers import local
from redis_ha.wait import wait_until
from tests import bare_server
from tests.bare_server import free_port

PASSWORD = "secret"
MARKS = count(1)
READS = {
    "string": ("GET",),
    "list": ("LRANGE", 0, -1),
    "set": ("SMEMBERS",),
    "hash": ("HGETALL",),
    "zset": ("ZRANGE", 0, -1, "WITHSCORES"),
    "stream": ("XRANGE", "-", "+"),
}


@dataclass(frozen=True)
class Value:
    """The type and the content of a key. Members are a mapping, also those of a set."""

    kind: str = "none"
    content: object = None
    expires_ms: int = -2

    @property
    def members(self) -> dict:
        return self.content if isinstance(self.content, dict) else {}


@dataclass(frozen=True)
class Bench:
    client: redis.Redis
    folder: Path
    port: int

    def __call__(self, *words):
        return self.client.execute_command(*words)

    def run(self, *lines):
        for line in lines:
            self(*line.split())

    def value(self, key) -> Value:
        if (kind := self("TYPE", key)) == "none":
            return Value()
        command, *options = READS[kind]
        content = self(command, key, *options)
        if kind == "set":
            content = dict.fromkeys(content)
        elif kind in ("hash", "zset"):
            values = map(float if kind == "zset" else str, content[1::2])
            content = dict(zip(content[::2], values, strict=True))
        return Value(kind, content, self("PEXPIRETIME", key))

    def info(self, section, field) -> int:
        return int(self("INFO", section).partition(f"\n{field}:")[2].split()[0])

    def reset(self) -> None:
        """Begin with no keys, and with files that have no commands."""
        shutil.rmtree(self.folder / UNDO_FOLDER, ignore_errors=True)
        self.saved_file.unlink(missing_ok=True)
        self.run("FLUSHALL", "SELECT 0", "CONFIG SET maxmemory 0")
        self.rewrite()

    def rewrite(self) -> None:
        self("BGREWRITEAOF")
        wait_until(
            lambda: not self.info("persistence", "aof_rewrite_in_progress"),
            what="a rewrite",
            timeout_s=60,
            interval_s=0.005,
        )

    @property
    def paths(self) -> dict[str, str]:
        manifest = self.folder / "appendonlydir" / "appendonly.aof.manifest"
        return {"history": str(self.folder / "none"), "manifest": str(manifest)}

    def mark(self) -> None:
        """Write a mark as a guard does, a second after the last one."""
        self(*Mark("abc", 1, 1, next(MARKS) * 1000, "def").command)

    def chain(self, ids=()) -> dict:
        chains = history_files.main(**self.paths, now_s=time.time(), ids=ids)
        return max(chains, key=lambda chain: chain["is_current"])

    def deletions(self) -> list[str]:
        """Write a mark, and return the ids of all deletions."""
        self.mark()
        return [deletion["id"] for deletion in self.chain()["deletions"]]

    def undo(self, ids=None, *, is_preview=False) -> dict:
        """Return the report of an undo, by default of the first deletion."""
        ids = ids or self.deletions()[:1]
        held_files.main(**self.paths, begins=ids)
        return main.main(**self.request(ids, self.chain(), is_preview=is_preview))

    def request(self, ids, chain, *, is_preview=False) -> dict:
        (work := self.folder / "work").mkdir(exist_ok=True)
        return {
            **self.paths,
            "chain": chain["name"],
            "ids": ids,
            "folder": str(work),
            "server": [f"--server={local.locate_server()}", "--databases=16"],
            "master": {
                "address": "127.0.0.1",
                "port": self.port,
                "logins": [["wrong"], [PASSWORD]],
            },
            "conflicts": "" if is_preview else str(self.saved_file),
        }

    @property
    def saved_file(self) -> Path:
        return self.folder / "conflicts" / "old.aof"

    def saved(self) -> dict[str, Value]:
        """Return the old values that the undos have saved. This replaces the data."""
        self("FLUSHALL")
        with suppress(FileNotFoundError), self.saved_file.open("rb") as file:
            for words in read_commands(file):
                self(*words)
        return {key: self.value(key) for key in self("KEYS", "*")}


@contextmanager
def running(folder: Path):
    """Start the server that PATH has."""
    port = free_port()
    files = ("--appendonly", "yes", "--appendfsync", "no", "--auto-aof-rewrite-percentage", "0")
    flags = (*files, "--hz", "200", "--requirepass", PASSWORD)
    login = {"password": PASSWORD, "protocol": 2, "retry": None}

    def connect():
        with suppress(redis.ConnectionError):
            return redis.Redis(
                *("127.0.0.1", port),
                **login,
                decode_responses=True,
                encoding_errors="surrogateescape",
                single_connection_client=True,
            )
        return None

    with (
        bare_server.running(folder, "127.0.0.1", port, flags=flags),
        wait_until(connect, what="the server answers", timeout_s=60) as client,
    ):
        client.response_callbacks.clear()
        yield Bench(client, folder, port)
