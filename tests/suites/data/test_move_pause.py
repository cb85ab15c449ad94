"""Measure the pause of a move with many data, beside the route with a dump."""

import threading
import time
from contextlib import contextmanager, suppress

import pytest
import redis
from redis.sentinel import Sentinel

from tests.suites.support import move
from tests.suites.support.local_set import succeeded
from tests.suites.support.move import SourceServer, running, writing

pytestmark = [pytest.mark.night, pytest.mark.timeout(1500)]

NETWORK = 87
LIMIT_S = 5
TABLES = '[redis]\nmaxmemory = "2gb"\n'
VALUE_BYTES = 1000


@contextmanager
def filled_source(folder, megabytes):
    options = ("--enable-debug-command", "yes", "--rdbcompression", "no")
    with running(SourceServer(folder, f"{move.network(NETWORK)}.99", options)) as source:
        source("DEBUG", "POPULATE", megabytes * 1_000_000 // VALUE_BYTES, "key", VALUE_BYTES)
        yield source


@contextmanager
def first_confirmed_write(nodes):
    """Write as a prepared application does; yield a list for the time of the first success."""
    lines = succeeded(nodes.inv("connect", "env", "--no-cache")).out.splitlines()
    settings = dict(line.replace("'", "").partition("=")[::2] for line in lines)
    addresses = [entry.split(":") for entry in settings["REDIS_SENTINELS"].split(",")]
    options = {"protocol": 2, "retry": None, "socket_timeout": 1}
    login = {"username": "app", "password": settings["REDIS_SENTINEL_PASSWORD"]}
    sentinels = Sentinel(
        [(host, int(port)) for host, port in addresses], sentinel_kwargs=options | login, **options
    )
    master = sentinels.master_for(
        settings["REDIS_MASTER_NAME"], username="app", password=settings["REDIS_PASSWORD"]
    )
    times, stop = [], threading.Event()

    def write():
        while not times and not stop.wait(0.02):
            with suppress(redis.RedisError):
                # The new data are there if this key is.
                if master.exists("key:0") and master.set("first", 1) and master.wait(1, 500):
                    times.append(time.monotonic())

    thread = threading.Thread(target=write)
    thread.start()
    try:
        yield times
    finally:
        stop.wait(1)
        stop.set()
        thread.join()
        for client in (master, *sentinels.sentinels):
            client.close()


@pytest.mark.parametrize("megabytes", [100, 1000])
def test_pause_of_a_move(tmp_path, time_limit, megabytes):
    with (
        filled_source(tmp_path / "source", megabytes) as source,
        move.new_set(tmp_path / "move-pause.toml", NETWORK, TABLES) as nodes,
    ):
        with (
            writing(source, pause_s=0.001) as writes,
            nodes.asking(source.url) as question,
            first_confirmed_write(nodes) as times,
        ):
            succeeded(question.answer("y"))
        assert nodes.missing(writes) == 0
    pause_s = times[0] - writes.last_s
    print(f"\nmove, {megabytes} MB: {pause_s:.1f} s, {len(writes.confirmed)} writes")  # noqa: T201
    assert pause_s > 0
    time_limit(pause_s, LIMIT_S)


@pytest.mark.parametrize("megabytes", [100, 1000])
def test_pause_with_a_dump(tmp_path, megabytes):
    with (
        filled_source(tmp_path / "source", megabytes) as source,
        move.new_set(tmp_path / "move-pause.toml", NETWORK, TABLES) as nodes,
    ):
        succeeded(nodes.inv("up"))
        with first_confirmed_write(nodes) as times:
            with writing(source) as writes:
                time.sleep(1)
            source("SAVE")
            succeeded(nodes.inv("restore", str(source.folder / "dump.rdb"), "--yes"))
        assert nodes.missing(writes) == 0
    print(f"\ndump, {megabytes} MB: {times[0] - writes.last_s:.1f} s")  # noqa: T201
