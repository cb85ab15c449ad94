"""A set with a monitor and a Prometheus, and the conditions of the alerts."""

import json
import os
import time
from collections.abc import Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager
from dataclasses import dataclass, replace
from pathlib import Path
from subprocess import Popen
from unittest.mock import patch

from redis_ha import state
from redis_ha.backup import result
from redis_ha.cluster.changing import data_files, wait
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.cluster.reading.redis_replies import memory_counted
from redis_ha.guard.disk import ALARM, MAINTENANCE
from redis_ha.guard.history import UNDO_FOLDER
from redis_ha.nodes import Node, certificates
from redis_ha.nodes.certificates import join_authorities
from redis_ha.provision.files import DATA
from redis_ha.roles.guard import OLDER_DATA, REPLACED, STATE
from redis_ha.verdict.read import read_verdict
from redis_ha.wait import wait_until
from tests.contract.inv import Result
from tests.prometheus import Prometheus
from tests.suites.support.local_set import LocalSet

PRECIOUS, CACHE = 2, 3
PATIENCE = {"timeout_s": 120, "interval_s": 0.25}


@dataclass(frozen=True)
class Watched(LocalSet):
    """Running nodes that a monitor watches with the credentials of the services."""

    credentials: Path
    monitor: Popen[str]
    prometheus: Prometheus

    @property
    def master(self) -> Node:
        return self.environment.node(str(wait.wait_healthy(self.environment).master))

    @property
    def replicas(self) -> list[Node]:
        master = self.master
        return [node for node in self.environment.redis_nodes if node is not master]

    def send(self, node: Node, *words: str, database: int = 0) -> object:
        with redis_client(self.environment, node, database=database) as client:
            return send(client, *words)

    def until(self, expression: str) -> list[dict]:
        """Wait until an expression has series, and return them."""
        return wait_until(lambda: self.prometheus.query(expression), what=expression, **PATIENCE)

    def back_up(self, after: str = "true") -> Result:
        """Take a backup as the timer does."""
        change_backups(self.credentials, after=after)
        return self.inv("backup", "--credentials", str(self.credentials))

    def flush(self, database: int) -> None:
        """Flush a database whose keys Prometheus has seen."""
        self.send(self.master, "MSET", *map(str, range(200)), database=database)
        self.until("redis_ha_precious_keys" + " >= 100" * (database == PRECIOUS))
        self.send(self.master, "FLUSHDB", database=database)


def change_backups(credentials: Path, **settings: str) -> None:
    content = json.loads(credentials.read_text())
    content["backup"] |= settings
    draft = credentials.with_suffix(".new")
    draft.touch(mode=0o600)
    draft.write_text(json.dumps(content))
    draft.replace(credentials)


@contextmanager
def _changed(watched: Watched, nodes: list[Node], command: str, *values: str) -> Iterator[None]:
    """Send a command with the first value, and after the block with the second one."""
    for node in nodes:
        watched.send(node, *command.split(), values[0])
    try:
        yield
    finally:
        for node in nodes:
            watched.send(node, *command.split(), values[1])


@contextmanager
def _stopped(nodes: list[Node], role: str) -> Iterator[None]:
    units = [(node.units, node.processes.of(role)[0].name) for node in nodes]
    for control, unit in units:
        control.hold(unit)
        control.kill(unit)
    try:
        yield
    finally:
        for control, unit in units:
            control.start(unit)


def priorities_of_zero(watched: Watched):
    return _changed(watched, watched.replicas, "CONFIG SET replica-priority", "0", "100")


def sentinel_without_slaveof(watched: Watched):
    nodes = watched.environment.redis_nodes
    return _changed(watched, nodes, "ACL SETUSER sentinel", "-slaveof", "+slaveof")


def too_few_replicas(watched: Watched):
    return _changed(watched, [watched.master], "CONFIG SET min-replicas-to-write", "5", "1")


def login_refused(watched: Watched):
    return _changed(watched, watched.environment.redis_nodes, "ACL SETUSER monitor", "off", "on")


@contextmanager
def user_only_on_the_master(watched: Watched) -> Iterator[None]:
    master = watched.master
    watched.send(master, "ACL", "SETUSER", "shop", "on")
    yield
    watched.send(master, "ACL", "DELUSER", "shop")


@contextmanager
def snapshot_failed(watched: Watched) -> Iterator[None]:
    node = watched.replicas[0]
    (blocker := Path(node.path("/var/lib/redis/dump.rdb"))).unlink(missing_ok=True)
    blocker.mkdir()
    watched.send(node, "BGSAVE", "SCHEDULE")
    yield
    blocker.rmdir()
    watched.send(node, "SAVE")


@contextmanager
def _with_credentials(watched: Watched, **parts: object) -> Iterator[None]:
    before = watched.credentials.read_text()
    state.write_private(watched.credentials, json.dumps(json.loads(before) | parts))
    yield
    state.write_private(watched.credentials, before)


def connections_rejected(watched: Watched):
    """No server listens on this address. The firewall rejects connections in the same way."""
    nodes = watched.environment.nodes
    return _with_credentials(watched, addresses=dict.fromkeys(nodes, "127.0.208.3"))


def another_ca(watched: Watched):
    store = certificates.Store(watched.credentials.parent, "other")
    tls = json.loads(watched.credentials.read_text())["tls"]
    return _with_credentials(watched, tls=tls | {"trusted": join_authorities(store.complete([]))})


def guards_stopped(watched: Watched):
    return _stopped(watched.environment.redis_nodes, "guard")


def two_sentinels_stopped(watched: Watched):
    return _stopped(watched.replicas, "sentinel")


def master_killed(watched: Watched):
    return _stopped([watched.master], "redis")


@contextmanager
def flushed(watched: Watched) -> Iterator[None]:
    watched.flush(PRECIOUS)
    yield


@contextmanager
def crashes(watched: Watched) -> Iterator[None]:
    node = watched.replicas[0]
    uptime = f'redis_ha_uptime_seconds{{server="{node.name}"}}'
    for count in range(1, 5):
        (uptime_s,) = watched.prometheus.last_values(uptime)
        watched.until(f"{uptime} > {uptime_s} + 1")
        crash_s = time.time()
        node.units.crash("redis")
        # The count may include the restarts of earlier tests, so wait for this one.
        watched.until(f"timestamp({uptime}) - {uptime} > {crash_s} - 1")
        watched.until(f"resets({uptime}[15m]) >= {count}")
    yield
    wait.wait_healthy(watched.environment)


@contextmanager
def data_replaced(watched: Watched) -> Iterator[None]:
    """Leave the records that a guard writes when it keeps data with confirmed writes."""
    record = Path(watched.replicas[0].path(REPLACED), "appendonlydir.replaced-2000-01-01-000000")
    record.parent.mkdir(exist_ok=True)
    alarm = Path(f"{record}{ALARM}")
    alarm.touch()
    record.touch()
    yield
    alarm.unlink()


@contextmanager
def older_data(watched: Watched) -> Iterator[None]:
    """Leave the file that a guard writes when the set resumes with older data."""
    alarm = Path(watched.replicas[0].path(OLDER_DATA))
    alarm.write_text("set.0.1.1000.master\n")
    yield
    alarm.unlink()


@contextmanager
def undo_unfinished(watched: Watched) -> Iterator[None]:
    """Leave the folder in which an undo holds its files."""
    folder = Path(watched.replicas[0].path(DATA), UNDO_FOLDER)
    folder.mkdir()
    yield
    folder.rmdir()


@contextmanager
def disk_nearly_full(watched: Watched) -> Iterator[None]:
    """Report it in place of a guard: local nodes share the disk of this machine."""
    node = watched.replicas[0]
    report = read_verdict(watched.environment).reports[node.name]._replace(free=4)
    with _stopped([node], "guard"), redis_client(watched.environment, node) as client:
        client.client_setname(str(report))
        yield


@contextmanager
def manifest_deleted(watched: Watched) -> Iterator[None]:
    node = watched.replicas[0]
    with redis_client(watched.environment, node) as client:
        data_files.wait_complete(client, node, print)
    Path(node.path(f"{DATA}/appendonlydir/appendonly.aof.manifest")).unlink()
    yield
    watched.send(node, "BGREWRITEAOF")


@contextmanager
def many_clients(watched: Watched) -> Iterator[None]:
    node = watched.replicas[0]
    with ExitStack() as stack:
        for _ in range(100):
            client = stack.enter_context(redis_client(watched.environment, node))
            used = client.info("clients")["connected_clients"]
        with _changed(watched, [node], "CONFIG SET maxclients", str(used + 15), "10000"):
            yield


@contextmanager
def sessions_beside_a_cache(watched: Watched) -> Iterator[None]:
    watched.send(watched.master, "SET", "session:1", "", "EX", "1440", database=PRECIOUS)
    with _nearly_full(watched, ttl_s=86400):
        yield
    watched.send(watched.master, "DEL", "session:1", database=PRECIOUS)


def keys_without_ttl(watched: Watched) -> AbstractContextManager[None]:
    return _nearly_full(watched, ttl_s=None)


@contextmanager
def _nearly_full(watched: Watched, ttl_s: int | None) -> Iterator[None]:
    """Fill 90 % of the memory, so that no write fails."""
    with redis_client(watched.environment, watched.master, database=CACHE) as client:
        client.flushdb()
        while memory_counted(info := client.info("memory")) < 0.9 * info["maxmemory"]:
            client.set(os.urandom(8), "x" * 50_000, ex=ttl_s)
            client.wait(2, 500)
        yield
        client.flushdb()


@contextmanager
def maintenance_of_yesterday(watched: Watched) -> Iterator[None]:
    watched.run("maintenance", "all", "on")
    for node in watched.environment.redis_nodes:
        node.run("touch", "--date=yesterday", node.path(f"{STATE}/{MAINTENANCE}/all"))
    yield
    watched.run("maintenance", "all", "off")


@contextmanager
def certificate_for_a_week(watched: Watched) -> Iterator[None]:
    node, store = watched.replicas[0], certificates.Store(watched.environment.folder, "alerts")
    store.renew([node])
    with patch.object(certificates, "NODE_DAYS", 7):
        store.complete([node])
    path = watched.credentials.with_name("week.pem")
    path.write_text(store.text_for(node))
    store.renew([node])
    _, old = watched.send(node, "CONFIG", "GET", "tls-cert-file")
    watched.send(node, "CONFIG", "SET", "tls-cert-file", str(path), "tls-key-file", str(path))
    yield
    watched.send(node, "CONFIG", "SET", "tls-cert-file", old, "tls-key-file", old)


@contextmanager
def _result_restored(watched: Watched) -> Iterator[Path]:
    path = result.path(watched.credentials.parent, "alerts")
    last = result.read(path)
    yield path
    result.write(path, last)


@contextmanager
def backup_of_two_days_ago(watched: Watched) -> Iterator[None]:
    with _result_restored(watched) as path:
        result.write(path, replace(result.read(path), good_s=time.time() - 2 * 86_400))
        yield


@contextmanager
def backup_refused(watched: Watched) -> Iterator[None]:
    denied = _changed(watched, watched.replicas, "ACL SETUSER backup", "-sync", "+sync")
    with _result_restored(watched), denied:
        assert watched.back_up().status == 2
        yield


@contextmanager
def copy_failed(watched: Watched) -> Iterator[None]:
    with _result_restored(watched):
        assert watched.back_up(after="exit 7").status == 1
        yield


@contextmanager
def monitor_stopped(watched: Watched) -> Iterator[None]:
    watched.monitor.terminate()
    assert watched.monitor.wait(60) == 0
    yield
