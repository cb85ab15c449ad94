"""A source server with writers, and a new set of local nodes that moves in from it."""

import fnmatch
import json
import os
import pty
import re
import shlex
import signal
import subprocess
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field, replace
from pathlib import Path

import redis

from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client
from redis_ha.errors import RedisHaError
from redis_ha.nodes.environment import Environment, opened
from redis_ha.wait import wait_until
from tests import bare_server, servers
from tests.contract import inv as inv_module
from tests.contract.inv import Inv
from tests.suites.support.bare_sets import provided
from tests.suites.support.local_set import NODES, succeeded
from tests.suites.support.writer import Writer

PASSWORD = "source-password-0123456789"
PORT, SENTINEL_PORT = 6399, 26399
MASTER_NAME = "old"
MODULE = Path(__file__).with_name("files") / "json-module.c"
REDIS_7, REDIS_8, VALKEY_9 = servers.SERVERS
END_SESSIONS = "End them after the restore? [y/N] "
KILLER = """
import os, signal
from importlib import import_module

module, path, moment = "{point}".split(":")
*owners, name = path.split(".")
owner = import_module("redis_ha." + module)
for part in owners:
    owner = getattr(owner, part)
function = getattr(owner, name)

def die(*arguments, **options):
    if moment == "after":
        function(*arguments, **options)
    os.kill(os.getpid(), signal.SIGKILL)

setattr(owner, name, die)
"""
"""Kills a command before or after one function."""
PROGRAM = """
import runpy
runpy.run_module("redis_ha.cli.program", run_name="__main__", alter_sys=True)
"""


@dataclass
class SourceServer:
    """A single Redis without persistence, as teams run it before a move."""

    folder: Path
    host: str
    options: tuple[str, ...] = ()
    password: str = ""
    server: servers.Server = REDIS_7
    tls: Mapping[str, object] = field(default_factory=dict)
    process: subprocess.Popen | None = None
    config: str = ""

    @property
    def url(self) -> str:
        return f"{'rediss' if self.tls else 'redis'}://{self.host}:{PORT}"

    def client(self, database: int = 0) -> redis.Redis:
        options = {"db": database, "password": self.password or None, **self.tls}
        return redis.Redis(self.host, PORT, protocol=2, retry=None, socket_timeout=60, **options)

    def __call__(self, *args):
        with self.client() as client:
            return client.execute_command(*args)

    def access_table(self, network: str) -> str:
        """Return an `[access]` with TLS, whose firewall admits a network and this source's clients.

        Docker's masquerading can give them another address of this machine.
        """
        address = self("CLIENT INFO")["addr"].partition(":")[0]
        networks = json.dumps(sorted({network, f"{address}/32"}))
        return f"[access]\ntls = true\nallow_from = {networks}\n"

    def start(self) -> None:
        flags = (
            *(("--port", "0", "--tls-port", str(PORT)) if self.tls else ()),
            *("--save", "", "--protected-mode", "no", "--repl-diskless-sync-delay", "0"),
            *("--requirepass", self.password, *self.options),
        )
        self.process = bare_server.start(
            self.folder, self.host, PORT, self.config, flags=flags, variables=provided(self.server)
        )
        wait_until(self._answers, what="the source answers", timeout_s=30)

    def _answers(self) -> bool:
        with suppress(redis.ConnectionError):
            return self("PING")
        return False

    def stop(self) -> None:
        bare_server.stop(self.process)

    def restart_empty(self) -> None:
        self.stop()
        (self.folder / "dump.rdb").unlink(missing_ok=True)
        self.start()

    def takes_writes(self) -> bool:
        with self.client() as client:
            return takes_writes(client)

    def settings(self) -> dict:
        with self.client() as client:
            return client.config_get("*")


def takes_writes(client: redis.Redis) -> bool:
    try:
        client.delete("absent")
    except redis.ResponseError:
        return False
    return True


@contextmanager
def running(source: SourceServer) -> Iterator[SourceServer]:
    source.start()
    try:
        yield source
    finally:
        source.stop()


@contextmanager
def watched(source: SourceServer) -> Iterator[redis.Redis]:
    """Run a Sentinel that can fail the source over on its own, and yield its client."""
    config = (
        f"sentinel monitor {MASTER_NAME} {source.host} {PORT} 1\n"
        f"sentinel down-after-milliseconds {MASTER_NAME} 2000"
    )
    place, variables = (source.folder, source.host, SENTINEL_PORT), provided(source.server)
    with (
        bare_server.running(*place, config, role="sentinel", variables=variables),
        redis.Redis(source.host, SENTINEL_PORT, protocol=2) as client,
    ):
        yield client


def writing(source: SourceServer, pause_s: float = 0.005) -> Writer:
    """Write to the source. It may have no replica, so its own reply confirms a write."""
    return Writer(source.client, interval_s=pause_s, wait_ms=0)


@dataclass(frozen=True)
class NewSet:
    """An inventory whose nodes do not exist yet."""

    inv: Inv

    @contextmanager
    def environment(self) -> Iterator[Environment]:
        with opened(str(self.inv.inventory), self.inv.provider) as environment:
            yield environment

    @contextmanager
    def client(self, name: str = "", database: int = 0) -> Iterator[redis.Redis]:
        """Connect to a node, by default to the master."""
        with self.environment() as environment:
            node = environment.node(name or query.read_snapshot(environment).master)
            with redis_client(environment, node, database=database) as client:
                yield client

    def has(self, name: str, key: str) -> bool:
        with suppress(RedisHaError), self.client(name) as client:
            return bool(client.exists(key))
        return False

    def missing(self, writer: Writer, name: str = "") -> int:
        with self.client(name) as client:
            return writer.count_lost(client)

    def writable_nodes(self) -> list[str]:
        with self.environment() as environment:
            masters = query.read_snapshot(environment, requires_password=False).masters
        return [master.name for master in masters if not master.refusal]

    def files_with(self, text: str) -> list[Path]:
        files = (path for path in self.inv.folder.rglob("*") if path.is_file())
        return [path for path in files if text.encode() in path.read_bytes()]

    def patched(self, code: str, *args: str, **variables: str) -> inv_module.Result:
        """Run a command after some lines of Python."""
        options = (*inv_module.COMMAND[3:], *args, *self.inv.options)
        result = subprocess.run(
            [sys.executable, "-c", code + PROGRAM, *options],
            env=inv_module.environment(**self.inv.variables, **variables),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=False,
            text=True,
        )
        return inv_module.Result(result.returncode, result.stdout, result.stderr)

    def killed(self, point: str, *args: str, **variables: str) -> None:
        """Run a command that is killed at `MODULE:FUNCTION:before` or `:after`."""
        result = self.patched(KILLER.format(point=point), *args, **variables)
        assert result.status == -signal.SIGKILL, result.err

    @contextmanager
    def in_terminal(self, *args: str, typed_ahead: str = "") -> Iterator["Question"]:
        """Start a command in a terminal, and wait for its question or its end."""
        keyboard, terminal = pty.openpty()
        os.write(keyboard, typed_ahead.encode())
        with self.inv.start(*args, stdin=terminal) as process:
            try:
                question = Question(process, keyboard)
                question.wait()
                yield question
            finally:
                process.kill()
                os.close(keyboard)
                os.close(terminal)

    @contextmanager
    def asking(self, *args: str, typed_ahead: str = "") -> Iterator["Question"]:
        """Start a move in a terminal, and wait for its question."""
        with self.in_terminal("up", "--from", *args, typed_ahead=typed_ahead) as question:
            assert question.is_open, question.text
            yield question

    def follow(self, message: str, pattern: str) -> inv_module.Result:
        """Run the task that a message advises, and answer yes. It has to succeed."""
        message = re.sub(r" --(inventory|provider) [^ `]+", "", message)  # `inv` adds them
        with self.in_terminal(*shlex.split(advised(message, f"./inv {pattern}"))[1:]) as question:
            if question.is_open:
                question.answer_and_wait("y")
            if question.text.endswith(END_SESSIONS):  # a move keeps them
                question.answer_and_wait("n")
            result = question.result()
        return succeeded(replace(result, err=question.text + result.err))


def advised(message: str, pattern: str) -> str:
    """Return the first command in backticks that matches a pattern with wildcards."""
    commands = fnmatch.filter(re.findall("`([^`]+)`", message), pattern)
    assert commands, message
    return commands[0]


def reopen(source: SourceServer, message: str, typed: str = "") -> None:
    """Run the `redis-cli` command of a message in a shell. It has to reopen the source."""
    assert not source.takes_writes()
    command = ["sh", "-c", advised(message, "redis-cli *")]
    variables = {**os.environ, **provided(source.server)}
    subprocess.run(command, input=f"{typed}\n", text=True, env=variables, check=True, timeout=60)
    assert source.takes_writes()


def password_options(folder: Path) -> tuple[str, str]:
    """Write the source's password to a private file."""
    (path := folder / "source password").write_text(f"{PASSWORD}\n")
    path.chmod(0o600)
    return "--password-file", str(path)


@dataclass
class Question:
    """A move that waits for its answer."""

    process: subprocess.Popen
    keyboard: int
    text: str = ""

    @property
    def is_open(self) -> bool:
        return self.text.endswith("[y/N] ")

    def wait(self) -> None:
        """Read the output until the command asks, or has ended."""
        while not self.is_open and (character := self.process.stderr.read(1)):
            self.text += character

    def answer_and_wait(self, text: str) -> None:
        os.write(self.keyboard, f"{text}\n".encode())
        self.text += f"{text}\n"
        self.wait()

    def answer(self, text: str) -> inv_module.Result:
        os.write(self.keyboard, f"{text}\n".encode())
        return self.result()

    def result(self) -> inv_module.Result:
        out, err = self.process.communicate(timeout=inv_module.TIMEOUT_S)
        return inv_module.Result(self.process.returncode, out, err)


def network(number: int) -> str:
    """Return the first three bytes of loopback addresses that no parallel test uses."""
    return f"127.{number}.{os.getpid() % 250}"


@contextmanager
def new_set(
    inventory: Path, number: int, tables: str = "", server: servers.Server = REDIS_7
) -> Iterator[NewSet]:
    """Write an inventory, and remove its nodes after the block."""
    local = f'[local]\nnetwork = "{network(number)}.0/24"'
    inventory.write_text(f"{NODES.read_text()}\n{local}\n{tables}")
    inv = Inv(inventory, variables=provided(server))
    if inv.folder.exists():  # of a run that was killed
        inv("down", "--purge")
    try:
        yield NewSet(inv)
    finally:
        inv("down", "--purge")
