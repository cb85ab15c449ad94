"""Real snapshots, which the server of this machine writes."""

import pytest
import redis

from redis_ha import proc
from redis_ha.providers import local
from redis_ha.wait import wait_until
from tests.php.servers import free_port


@pytest.fixture(scope="session")
def write_snapshot(tmp_path_factory):
    """Return a function that gives the snapshot after some commands."""
    folder, port = tmp_path_factory.mktemp("snapshots"), free_port()
    options = ("--bind", "127.0.0.1", "--port", str(port), "--dir", str(folder))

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
        proc.background(str(local.locate_server()), *options, "--databases", "64"),
        redis.Redis("127.0.0.1", port, retry=None) as client,
    ):
        wait_until(answers, what="the server answers", timeout_s=60)
        yield write
