"""After a power cut at any byte, each transaction is whole or absent, and later writes stay."""

import os
import shutil
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from random import Random

import pytest
import redis

from redis_ha import proc
from redis_ha.backup.merge.protocol import encode
from redis_ha.guard.mark import Mark
from redis_ha.wait import wait_until
from tests.bare_server import free_port
from tests.servers import SERVERS, Server
from tests.soak.disk import Disk
from tests.soak.nodes import MACHINE, Setup, started
from tests.soak.writer import KEY, RETURNS_S, Writer, in_memory
from tests.suites.support.bare_sets import provided
from tests.suites.support.guard_case import Case
from tests.suites.support.local_set import succeeded
from tests.unit.backup.half_transactions import install_repair

DATABASES, CUTS_PER_FILE = 3, 10
BAIT = encode([("MULTI",), ("SELECT", 1), ("SET", "a", "b"), ("EXEC",)]).decode()
TRAFFIC = [
    encode([command]).decode()
    for command in [
        *[("SET", "a", "b")] * 9,
        *(("MULTI",), ("EXEC",), ("SELECT", 0), ("SELECT", 1)),
        Mark("abc", 1, 1, 1, "def").command,
    ]
]
ENDINGS = [
    "",
    *(encode([("MULTI",), ("SET", "a", "b")]).decode()[:size] for size in (15, 30, -2, -2)),
]
"""Without its last line break, a value continues seamlessly into the real commands."""
SCRIPT = """
for at = 1, #ARGV, 3 do
  redis.call('SELECT', ARGV[at])
  redis.call('SET', ARGV[at + 1], ARGV[at + 2])
end"""
Write = dict[tuple[int, str], str]
"""The values that one command, transaction or script sets, by database and key."""


@dataclass(frozen=True)
class Machine:
    """A server that starts as its unit starts it."""

    server: Server
    folder: Path
    mends: bool

    @property
    def file(self) -> Path:
        return self.folder / "appendonlydir/appendonly.aof.1.incr.aof"

    def mend(self) -> str:
        """Run the repair, and return what it prints."""
        script = install_repair(self.folder / "programs")
        return proc.run("bash", str(script), str(self.folder)).stdout

    @contextmanager
    def running(self) -> Iterator[redis.Redis]:
        if self.mends:
            self.mend()
        port, program = free_port(), str(self.server.folder / "bin/redis-server")
        place = ("--bind", "127.0.0.1", "--port", str(port), "--dir", str(self.folder))
        files = ("--appendonly", "yes", "--appendfsync", "no", "--save", "", "--hz", "200")

        def connect() -> redis.Redis | None:
            with suppress(redis.ConnectionError):
                client = redis.Redis("127.0.0.1", port, decode_responses=True, retry=None)
                return client if client.dbsize() >= 0 else None
            return None

        with (
            proc.background(program, *place, *files),
            wait_until(connect, what="the server", timeout_s=60, interval_s=0.01) as client,
        ):
            yield client


def write(client: redis.Redis, chance: Random, values: Sequence[str] = ()) -> Write:
    """Send a transaction, a script or a single command."""
    values = values or (
        *("short", "x" * chance.randrange(300), BAIT[chance.randrange(9) :], "\0" * 9),
        "y" * chance.choice([1] * 30 + [50_000]),
    )
    kind = chance.choice(["transaction", "script", "command"])
    new = {
        (chance.randrange(DATABASES), chance.randbytes(8).hex()): chance.choice(values)
        for _ in range(1 if kind == "command" else chance.randint(2, 6))
    }
    if kind == "script":
        client.eval(SCRIPT, 0, *(word for place, value in new.items() for word in (*place, value)))
        return new
    pipeline = client.pipeline(transaction=kind == "transaction")
    for (database, key), value in new.items():
        pipeline.execute_command("SELECT", database).set(key, value)
    pipeline.execute()
    return new


def read(client: redis.Redis) -> Write:
    found: Write = {}
    for database in range(DATABASES):
        keys = client.pipeline(transaction=False).select(database).keys().execute()[-1]
        found |= {
            (database, key): value for key, value in zip(keys, client.mget(keys), strict=True)
        }
    return found


def faults(machine: Machine, chance: Random) -> Iterator[str]:
    """Write, cut, start, write and start again, several times; yield what is wrong."""
    expected: Write = {}
    for number in range(CUTS_PER_FILE + 1):
        with machine.running() as client:
            if read(client) != expected:
                yield "the second start has other data than the server had"
                return
            if number == CUTS_PER_FILE:
                return
            start = machine.file.stat().st_size
            ends = [
                (write(client, chance), machine.file.stat().st_size)
                for _ in range(chance.randint(1, 5))
            ]
        cut = chance.randrange(start, ends[-1][1])
        os.truncate(machine.file, cut)
        os.truncate(machine.file, cut + chance.choice([0, 0, 100]) * machine.mends)  # zeros
        for values, end in ends:
            expected |= values if end <= cut else {}
        with machine.running() as client:
            if read(client) != expected:
                yield f"the first start after a cut at {cut} has not just the whole transactions"
            for _ in range(chance.randint(1, 3)):
                expected |= write(client, chance)


def traffic(chance: Random) -> str:
    """Return up to 200 kB of recorded traffic, which may begin and end anywhere."""
    pieces = chance.choices(TRAFFIC, k=chance.choice([1, 30, 1500, 6000]))
    text = "".join([*pieces, chance.choice(ENDINGS)])[-200_000:]
    return chance.choice(["", "\r\n"]) + text


def write_traffic(machine: Machine, chance: Random) -> list[tuple[Write, int]]:
    """Write a file, and stop cleanly; return each write with the size of the file after it."""
    with machine.running() as client:
        writes = [
            (write(client, chance, (traffic(chance), "short")), machine.file.stat().st_size)
            for _ in range(chance.randint(2, 8))
        ]
        client.select(0)
        for key, value in (("traffic", traffic(chance)), ("later", "short")):
            client.set(key, value)  # no real transaction follows
            writes.append(({(0, key): value}, machine.file.stat().st_size))
        client.shutdown()
    return writes


def traffic_faults(machine: Machine, chance: Random) -> Iterator[str]:
    """Start after a clean stop, after a cut, and after later writes; yield what is wrong."""
    writes = write_traffic(machine, chance)
    content = machine.file.read_bytes()
    if machine.mend() or machine.file.read_bytes() != content:
        yield "the repair has changed a file after a clean stop"
    cut = chance.randrange(len(content))
    if chance.random() < 0.5:  # where the file seems to end with a whole command
        cut = content.rfind(b"\r\n*", 0, cut) + 2
    os.truncate(machine.file, cut)
    expected = {key: value for new, end in writes if end <= cut for key, value in new.items()}
    for start in ("first", "second"):
        with machine.running() as client:
            if read(client) != expected:
                yield f"the {start} start after a cut at {cut} has not just the whole transactions"
            expected |= write(client, chance)


@pytest.fixture
def machine_of(tmp_path: Path, monkeypatch: pytest.MonkeyPatch):
    def make(server: Server, seed: int, *, mends: bool = True) -> Machine:
        for name, value in provided(server).items():
            monkeypatch.setenv(name, value)
        (folder := tmp_path / str(seed)).mkdir()
        return Machine(server, folder, mends)

    return make


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("cuts", [10, pytest.param(500, marks=pytest.mark.night)])
@pytest.mark.parametrize("server", SERVERS, ids=lambda server: server.name)
def test_transactions_are_whole_or_absent(machine_of, server: Server, cuts: int) -> None:
    for seed in range(cuts // CUTS_PER_FILE):
        assert [*faults(machine_of(server, seed), Random(seed))] == [], f"seed {seed}"


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("files", [4, pytest.param(500, marks=pytest.mark.night)])
@pytest.mark.parametrize("server", SERVERS, ids=lambda server: server.name)
def test_no_value_is_taken_for_commands(machine_of, server: Server, files: int) -> None:
    for seed in range(files):
        machine = machine_of(server, seed)
        assert [*traffic_faults(machine, Random(seed))] == [], f"seed {seed}"
        shutil.rmtree(machine.folder)


def test_server_alone_applies_half_a_transaction_or_drops_writes(machine_of) -> None:
    assert [*faults(machine_of(SERVERS[0], 0, mends=False), Random(0))]


BY_TIER = [SERVERS[0], *(pytest.param(one, marks=pytest.mark.night) for one in SERVERS[1:])]


def write_to_all(case: Case) -> set[int]:
    """Return the numbers of new writes, when all nodes have them."""
    before = case.writer.confirmed.copy()
    assert case.writer.write(50)
    wait_until(
        lambda: all(case.writer.confirmed <= in_memory(case.nodes, name) for name in case.replicas),
        what="both replicas have the writes",
        timeout_s=RETURNS_S,
    )
    return case.writer.confirmed - before


@pytest.mark.timeout(600)
@pytest.mark.parametrize("server", BY_TIER, ids=lambda server: server.name)
def test_master_with_a_torn_older_file_does_not_look_up_to_date(server: Server) -> None:
    """All machines lose power as a rewrite begins."""
    with started(Setup(), variables=provided(server)) as nodes:
        writer = Writer(nodes)
        assert writer.write()
        master = wait_until(nodes.master, what="a master", timeout_s=RETURNS_S)
        case = Case(nodes, writer, master, [name for name in nodes.names if name != master])
        disk = Disk(nodes, master)
        earlier = write_to_all(case)
        (older,) = disk.data.glob("appendonlydir/*.incr.aof")
        assert nodes.ask(master, "CONFIG", "SET", "rdb-key-save-delay", "1000000")
        assert nodes.ask(master, "BGREWRITEAOF")
        write_to_all(case)
        case.wait_written()
        nodes.kill(nodes.names, *MACHINE)

        content = older.read_bytes()
        first = next(key for key in KEY.finditer(content) if int(key[1]) in earlier)
        older.write_bytes(content[: first.start()])
        succeeded(nodes.run("up"))

        case.assert_nothing_lost()
        assert ".cut" in " ".join(nodes.run("status", "--json").record["warnings"])
