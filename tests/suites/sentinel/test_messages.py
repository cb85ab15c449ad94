"""What `monitor.notify` sends about a real set with a proxy, with the real delays."""

import os
import signal
import sys
from contextlib import contextmanager, suppress

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.errors import ServerRefused
from redis_ha.roles import PROXY
from redis_ha.wait import now_s, pause_until, wait_until
from tests.servers import SERVERS
from tests.suites.support.local_set import started

pytestmark = [pytest.mark.night, pytest.mark.timeout(600)]

TABLES = """
[[nodes]]
name = "app1"
host = 21
roles = ["proxy"]

[redis]
maxmemory = "16mb"
maxmemory_policy = "noeviction"

[access]
tls = true

[monitor]
precious = [2]
notify = 'cat >>"$MESSAGES/sent"'
heartbeat = 'echo beat >>"$MESSAGES/beats"'
"""
PROXY_DOWN = "[critical] PROBLEM: app1: the proxy is down"


@pytest.fixture(scope="module")
def folder(tmp_path_factory):
    return tmp_path_factory.mktemp("messages")


@pytest.fixture(scope="module")
def nodes(folder):
    SERVERS[0].provide()  # the bundled one has no TLS
    variables = {**SERVERS[0].variables, "MESSAGES": str(folder)}
    with started(folder / "messages.toml", 133, TABLES, variables) as nodes:
        yield nodes


@pytest.fixture
def proxy(nodes):
    return nodes.environment.node("app1").units


@pytest.fixture(autouse=True)
def monitor(nodes, folder):
    for name in ("sent", "beats"):
        (folder / name).write_text("")
    process = nodes.inv.start(
        "monitor", "--listen", f"{nodes.environment.node('app1').address}:9379"
    )
    try:
        expect(folder / "sent", "[info] STARTED")
        yield process
    finally:
        process.terminate()
        sys.stderr.writelines([*process.communicate(), (folder / "sent").read_text()])


def expect(file, text):
    wait_until(
        lambda: file.exists() and text in file.read_text(), what=text, timeout_s=150, interval_s=0.5
    )


@contextmanager
def master(nodes, database=0):
    node = nodes.environment.node(wait.wait_healthy(nodes.environment).master)
    with redis_client(nodes.environment, node, database=database) as client:
        yield client


def test_restart_reload_and_denied_subscription_send_only_heartbeats(nodes, proxy, folder):
    with master(nodes) as client:
        send(client, "ACL", "SETUSER", "proxy", "-subscribe")
        proxy.restart(PROXY)
        pause_until(now_s() + 55)
        send(client, "ACL", "SETUSER", "proxy", "+subscribe")
    os.kill(proxy.pid(PROXY), signal.SIGHUP)
    pause_until(now_s() + 50)
    assert "proxy" not in (folder / "sent").read_text()
    assert (folder / "beats").read_text().count("beat") in (2, 3)


def test_dead_proxy(nodes, proxy, folder):
    proxy.hold(PROXY)
    proxy.kill(PROXY)
    expect(folder / "sent", PROXY_DOWN)
    assert "CRITICAL - app1: the proxy is down" in nodes.inv("monitor", "--once").out
    nodes.run("up")
    expect(folder / "sent", "[info] RESOLVED: app1: the proxy")


def test_frozen_proxy(proxy, folder):
    pid = proxy.pid(PROXY)
    os.kill(pid, signal.SIGSTOP)
    try:
        expect(folder / "sent", PROXY_DOWN)
    finally:
        os.kill(pid, signal.SIGCONT)


def test_queue_that_keeps_filling_the_master(nodes, folder):
    node = nodes.environment.node(wait.wait_healthy(nodes.environment).master)
    for _ in range(5):
        with suppress(ServerRefused), redis_client(nodes.environment, node) as client:
            for _ in range(100):
                client.setrange(os.urandom(8).hex(), 1_000_000, "x")
        pause_until(now_s() + 13)
        with redis_client(nodes.environment, node) as client:
            client.delete(*client.keys()[:3])
        pause_until(now_s() + 7)
    text = (folder / "sent").read_text()
    assert text.count("[critical] PROBLEM: the set rejects writes") == 1
    assert text.count("rejects writes that need memory") == 1


def test_stopping_monitor_sends_the_waiting_lines(nodes, monitor, folder):
    with master(nodes, database=2) as client:
        client.set("session", "x")
        pause_until(now_s() + 15)
        client.flushdb()
    expect(nodes.environment.folder / "monitor-messages.outbox", "EVENT")
    monitor.terminate()
    assert monitor.wait(60) == 0
    assert "restore --without ID" in (folder / "sent").read_text()
