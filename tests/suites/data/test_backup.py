"""A backup disturbs no client, and all nodes have its data after `restore`."""

import subprocess
from pathlib import Path

import pytest

from redis_ha import report
from redis_ha.backup import rdb, restore, transfer, trial
from redis_ha.backup.merge.protocol import encode
from redis_ha.backup.source import opened
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.drill import run
from redis_ha.drill.plan import DrillPlan
from redis_ha.encryption import Key
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.guard import mark
from redis_ha.inventory.model import Backup
from redis_ha.nodes.environment import Environment
from tests.suites.support.output import print_round
from tests.suites.support.without_guards import without_guards
from tests.suites.support.writes_under_load import under_load

KEYS, PREFIX = 500, "backup:"
BEFORE, AFTER = "before", "after"
LONGEST_S = 60
"""The longest time without writes during a restore; usually it takes a few seconds."""


@pytest.fixture
def keys(environment: Environment) -> list[str]:
    """Return the names of keys with the value `BEFORE`."""
    names = [f"{PREFIX}{number}" for number in range(KEYS)]
    write(environment, dict.fromkeys(names, BEFORE))
    return names


def write(environment: Environment, values: dict[str, str]) -> None:
    master = environment.node(str(query.read_snapshot(environment).master))
    with redis_client(environment, master) as client:
        client.mset(values)
        assert client.wait(len(environment.redis_nodes) - 1, 900)


def values(environment: Environment, names: list[str]) -> dict[str, set[object]]:
    """Return the different values of keys on each node."""
    found = {}
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            found[node.name] = set(client.mget(names))
    return found


@pytest.mark.usefixtures("quick_sentinels")
def test_restore_replaces_the_data_of_all_nodes(
    environment: Environment, keys: list[str], tmp_path: Path
) -> None:
    files: list[rdb.BackupFile] = []
    writes = under_load(
        environment, lambda: files.append(rdb.take(environment, tmp_path)), "backup"
    )
    assert (writes.lost, writes.failed, writes.verdict) == (0, 0, "valid")
    (file,) = files
    assert file.path.stat().st_mode & 0o777 == 0o600
    assert file.keys is not None
    assert file.keys >= KEYS

    write(environment, {**dict.fromkeys(keys, AFTER), f"{PREFIX}new": AFTER})
    lines: list[str] = []
    restore.restore(environment, file, lambda _: None, lines.append)
    assert f"a temporary server has loaded {file.keys:,} keys" in lines[1]
    names = [node.name for node in environment.redis_nodes]
    assert values(environment, keys) == {name: {BEFORE} for name in names}
    assert values(environment, [f"{PREFIX}new"]) == {name: {None} for name in names}


def make_key(file: Path) -> str:
    """Create a private key; return the public one."""
    subprocess.run(["age-keygen", "-o", file], check=True, capture_output=True)
    text = subprocess.run(["age-keygen", "-y", file], check=True, capture_output=True, text=True)
    return text.stdout.strip()


def test_only_the_owner_of_the_key_can_read_an_encrypted_backup(
    environment: Environment, keys: list[str], tmp_path: Path
) -> None:
    own, other = tmp_path / "own.key", tmp_path / "other.key"
    recipient, _ = make_key(own), make_key(other)
    folder = tmp_path / "backups"
    file = rdb.take(environment.with_tables(Backup(recipient=recipient)), folder)
    assert [*folder.glob("*.rdb*"), *folder.glob("*.part*")] == [file.path]
    assert file.path.stat().st_mode & 0o777 == 0o600
    assert BEFORE.encode() not in file.path.read_bytes()
    with opened(file.path, Key(str(own))) as source:
        assert keys[0].encode() in source.path.read_bytes()
    assert not source.path.exists()
    with pytest.raises(RedisHaError, match="no identity matched"):
        opened(file.path, Key(str(other))).__enter__()


@pytest.mark.usefixtures("quick_sentinels")
def test_restore_takes_append_only_files_of_another_redis(
    environment: Environment, tmp_path: Path
) -> None:
    names = [f"{PREFIX}{number}" for number in range(KEYS)]
    commands = [("SELECT", "0"), *(("SET", name, BEFORE) for name in names)]
    parts = [[f"*{len(words)}", *(f"${len(w)}\r\n{w}" for w in words), ""] for words in commands]
    path = tmp_path / "appendonly.aof"
    path.write_bytes("".join("\r\n".join(part) for part in parts).encode())
    with opened(path, Key()) as source:
        restore.restore(environment, source, lambda _: None, print)
    assert values(environment, names) == {node.name: {BEFORE} for node in environment.redis_nodes}


def test_drill_finds_every_write_after_a_restore(
    environment: Environment, light_load: float, time_limit
) -> None:
    plan = DrillPlan("restore", report.HISTORIES, load=light_load)
    (round_,) = run.run_drill(environment, plan, print_round).rounds
    assert (round_.writes.lost, round_.problems, round_.verdict) == (0, (), "valid")
    assert round_.rto_s > 0
    time_limit(round_.rto_s, LONGEST_S)


def test_a_damaged_backup_is_refused_before_any_change(
    environment: Environment, keys: list[str], tmp_path: Path
) -> None:
    assert keys
    file = rdb.take(environment, tmp_path)
    content = bytearray(file.path.read_bytes())
    content[len(content) // 2] ^= 0xFF
    file.path.write_bytes(content)
    with pytest.raises(RedisHaError, match="cannot load"):
        restore.restore(environment, file, lambda _: None, print)
    assert values(environment, keys) == {node.name: {BEFORE} for node in environment.redis_nodes}


@pytest.mark.usefixtures("quick_sentinels")
def test_old_data_come_back_if_the_set_does_not_come_up(
    environment: Environment, keys: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    path = tmp_path / "dump.rdb"
    path.write_bytes(b"REDIS0009\xfe\x3f\0\x01a\x01b\xff" + bytes(8))  # a key in database 63
    monkeypatch.setattr(trial, "load_on", lambda *_, **__: trial.Trial())
    monkeypatch.setattr(restore, "COMES_UP_S", 0)
    with opened(path, Key()) as source, pytest.raises(RedisHaError, match=r"old data again$"):
        restore.restore(environment, source, lambda _: None, print)
    assert values(environment, keys) == {node.name: {BEFORE} for node in environment.redis_nodes}
    write(environment, {keys[0]: AFTER})


def test_no_backup_comes_from_the_master(environment: Environment, tmp_path: Path) -> None:
    replicas = [
        environment.node(server.name) for server in query.read_snapshot(environment).replicas
    ]
    with without_guards(*replicas):
        for node in replicas:
            with redis_client(environment, node) as client:
                send(client, "REPLICAOF", "127.0.0.1", "1")
        with pytest.raises(CheckFailed, match="no replica is in sync"):
            rdb.take(environment, tmp_path)
    wait.wait_healthy(environment)
    assert [path.suffix for path in tmp_path.iterdir()] == [".json"]


def test_small_machine_gets_a_checked_backup_in_one_transfer(
    environment: Environment, keys: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    wait.wait_healthy(environment)
    with monkeypatch.context() as patch:
        patch.setattr(rdb, "spare_memory", lambda: 0)
        patch.setattr(trial, "load_here", lambda *_: trial.Trial(obstacle="too little memory"))
        if environment.redis_nodes[0].is_machine:
            patch.delattr(transfer, "upload")
        file = rdb.take(environment, tmp_path)
    assert (file.keys or 0) >= len(keys)
    with restore.planned(environment, file, lambda _: None, is_check=True) as plan:
        assert sum((plan.keys_afterwards or {}).values()) >= len(keys)
    for node in environment.redis_nodes:
        assert transfer.SCRATCH not in node.run("ls", node.path(node.layout.data), sudo=True).stdout


def test_mark_shows_that_a_renamed_backup_is_of_another_set(
    environment: Environment, tmp_path: Path
) -> None:
    def question(path: Path) -> str:
        with (
            opened(path, Key()) as data,
            restore.planned(environment, data, lambda _: None, is_check=True) as plan,
        ):
            return plan.question

    wait.wait_healthy(environment)
    assert "another set" not in question(rdb.take(environment, tmp_path).path)
    code = mark.CODE % str(mark.Mark("0123abcd", 1, 1, 1, "0123abcd"))
    (other := tmp_path / "other.aof").write_bytes(encode([("FUNCTION", "LOAD", code)]))
    assert "another set" in question(other)
