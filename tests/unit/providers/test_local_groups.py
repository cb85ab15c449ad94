"""A running supervisord follows the inventory. It is the real one, and the servers only sleep."""

import os
import socket
from dataclasses import replace
from ipaddress import IPv4Network

import pytest

from redis_ha import inventory, state
from redis_ha.errors import ProviderError
from redis_ha.inventory.applied import as_text
from redis_ha.inventory.networks import Local
from redis_ha.providers import Restarts, no_log
from redis_ha.providers.local import LocalProvider
from tests.unit.builders import program

pytestmark = pytest.mark.slow

NETWORK = IPv4Network(f"127.9.{os.getpid() % 250}.0/24")
SERVER = '[ "$1" != --version ] || exec echo "Redis server v=8.0.2 sha=0:0"; exec sleep 120'


def provider_with(**sentinels):
    """Return a provider for nodes such as `redis1`, with the ports of their Sentinels."""
    default = inventory.load("default").with_tables(Local(network=NETWORK))
    first = replace(default.nodes[0], roles=("redis",))
    nodes = (
        replace(first, name=name, host=10 + int(name[-1]), sentinels=ports)
        for name, ports in sentinels.items()
    )
    return LocalProvider(replace(default, name=f"groups{os.getpid()}", nodes=tuple(nodes)))


@pytest.fixture
def pids(own_state, tmp_path, monkeypatch):
    """Start the Sentinels of redis1 and redis2; return a function that lists what runs."""
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}:{os.defpath}")
    program(tmp_path / "bin", "redis-server", SERVER)
    provider = provider_with(redis1=(26379,), redis2=(26379,))
    provider.up(no_log)
    try:
        for name in ("redis1", "redis2"):
            (provider._folder / name / "etc/redis/sentinel.conf").touch()
            provider._supervisor._call("startProcess", f"{name}:sentinel")
        yield provider._supervisor._pids
    finally:
        provider.down(purge=True)


def test_nodes_come_and_go_while_the_others_keep_running(pids):
    before = pids()
    provider = provider_with(redis1=(26379,), redis3=(26379,))
    assert provider.pending_restarts() == Restarts(before=("redis3",))
    provider.up(no_log)
    assert (provider.pending_restarts(), provider._supervisor.runs("redis2:sentinel")) == (
        Restarts(),
        False,
    )
    assert pids() == {"redis1:sentinel": before["redis1:sentinel"]}
    assert provider._supervisor.processes()["redis3:sentinel"] == "STOPPED"


def test_node_with_a_new_process_restarts_alone(pids):
    before = pids()
    provider = provider_with(redis1=(26379,), redis2=(26379, 26380))
    provider.up(no_log)
    assert (pids(), provider.pending_restarts()) == (before, Restarts(before=("redis2",)))
    provider.restart_node("redis2", no_log)
    assert {name: pid == before[name] for name, pid in pids().items()} == {
        "redis1:sentinel": True,
        "redis2:sentinel": False,
    }
    assert provider.pending_restarts() == Restarts()


def test_all_nodes_stop_if_one_cannot_restart_without_new_files(pids):
    provider = provider_with(redis1=(26379,), redis2=(26379, 26380))
    (provider._folder / "redis2/etc/redis/sentinel.conf").unlink()
    assert provider.pending_restarts().all_at_once
    provider.up(no_log)
    assert (pids(), provider.pending_restarts()) == ({}, Restarts())


def test_new_command_stays_pending_until_the_node_restarts(pids, tmp_path, monkeypatch):
    program(tmp_path / "newer", "redis-server", SERVER)
    monkeypatch.setenv("PATH", f"{tmp_path / 'newer'}:{os.defpath}")
    before, provider = pids(), provider_with(redis1=(26379,), redis2=(26379,))
    assert provider.pending_restarts() == Restarts(after=("redis1", "redis2"))
    provider.up(no_log)
    assert pids() == before
    provider.restart_node("redis1", no_log)
    assert provider.pending_restarts() == Restarts(after=("redis2",))


def test_port_of_a_process_that_leaves_may_go_to_another_one(pids):
    old = provider_with(redis1=(26379,), redis2=(26379,))._topology
    (state.folder(old.name, "local") / state.APPLIED).write_text(as_text(old))
    new = provider_with(redis1=(26379,), redis2=())._topology
    provider = LocalProvider(new.with_tables(replace(new.redis, port=26379)))
    with socket.create_server((str(NETWORK[12]), 26379)):
        provider.check()
    provider = provider_with(redis1=(26379,), redis2=(26379, 26380))
    with (
        socket.create_server((str(NETWORK[12]), 26380)),
        pytest.raises(ProviderError, match=":26380 cannot be used"),
    ):
        provider.check()
