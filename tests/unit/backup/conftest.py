"""Real snapshots, which the server of this machine writes."""

import pytest
import redis

from redis_ha.wait import wait_until
from tests import bare_server
from tests.bare_server import free_port


@pytest.fixture(scope="session")
def write_snapshot(tmp_path_factory):
    """Return a function that gives the snapshot after some commands."""
    folder, port = tmp_path_factory.mktemp("snapshots"), free_port()

    def answers():
        try:
            return client.ping()
        except redis.ConnectionError:
            return False

    def write(*commands):
        for command in ("FLUSHALL", "SELECT 0", *commands, "SAVE"):
            client.execute_command(*command.split())
        return (folder / "dump.rdb").read_bytes()

    with (
        bare_server.running(folder, "127.0.0.1", port, "databases 64"),
        redis.Redis("127.0.0.1", port, retry=None) as client,
    ):
        wait_until(answers, what="the server answers", timeout_s=60)
        yield write
