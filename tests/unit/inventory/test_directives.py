"""Directives of an inventory: rendered, or refused where a template has them already."""

from dataclasses import fields
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.cluster.reading.config_file import TLS_DIRECTIVES, parse_config
from redis_ha.errors import InventoryError
from redis_ha.inventory.access import USER_DIRECTIVES
from redis_ha.provision import files
from redis_ha.roles import redis, registry
from redis_ha.roles.redis import DEFAULT_DIRECTIVES
from redis_ha.roles.sentinel import SENTINEL_KEYS
from redis_ha.templates import FILES
from tests.unit.inventory import toml

NODE = {"name": "redis1", "host": 11, "roles": ["redis"], "sentinels": [26379]}
ALONE = {"redis": {"min_replicas_to_write": 0}, "sentinel": {"quorum": 1}}


def planned(folder: Path, table: str, directives: dict[str, object]) -> str:
    """Return the configuration of a table's server with these directives."""
    path = folder / "some.toml"
    tables = {**ALONE, table: {**ALONE[table], "directives": directives}}
    path.write_text(toml.document({**tables, "nodes": [NODE]}), encoding="utf-8")
    return files.planned_texts(inventory.load(str(path)))["redis1"][table]


@pytest.mark.parametrize(
    ("table", "directives", "line"),
    [
        ("redis", {"maxclients": 5000}, "maxclients 5000"),
        ("redis", {"activedefrag": True}, "activedefrag yes"),
        ("redis", {"tcp-keepalive": 30}, "tcp-keepalive 30"),
        ("redis", {"notify-keyspace-events": ""}, 'notify-keyspace-events ""'),
        ("redis", {"oom-score-adj-values": "0 200 800"}, "oom-score-adj-values 0 200 800"),
        ("sentinel", {"loglevel": "warning"}, "loglevel warning"),
        ("sentinel", {"sentinel auth-user": "mymaster me"}, "sentinel auth-user mymaster me"),
    ],
)
def test_directives_are_rendered_and_listed(
    table: str, directives: dict[str, object], line: str, tmp_path: Path
) -> None:
    text = planned(tmp_path, table, directives)
    assert f"# Directives of the inventory: {', '.join(directives)}\n" in text
    assert text.splitlines().count(line) == 1
    assert text.count("tcp-keepalive") == (table == "redis") + ("tcp-keepalive" in directives)


def test_directives_ignore_the_case(tmp_path: Path) -> None:
    assert "maxclients 9" in planned(tmp_path, "redis", {"MaxClients": 9}).splitlines()
    lines = planned(tmp_path, "sentinel", {"SENTINEL auth-user": "mymaster me"}).splitlines()
    assert "sentinel auth-user mymaster me" in lines


def test_duplicate_directive_is_refused(tmp_path: Path) -> None:
    with pytest.raises(InventoryError, match=r"redis\.directives\.timeout: appears 2 times"):
        planned(tmp_path, "redis", {"timeout": 1, "Timeout": 2})


REFUSED = {
    "a key": ("redis", "maxmemory", "is set by redis.maxmemory"),
    "an old name": ("redis", "slave-priority", "is set by nodes.priority"),
    "ours": ("redis", "appendonly", "has a fixed value in redis-ha"),
    "users": ("redis", "user", "add it to the server's own file, where it stays"),
    "Sentinel's": ("redis", "sentinel auth-user", "belongs to sentinel.directives"),
    "Sentinel's own": (
        "sentinel",
        "sentinel down-after-milliseconds",
        "is set by sentinel.down_after_ms",
    ),
}


@pytest.mark.parametrize(("table", "name", "why"), REFUSED.values(), ids=REFUSED)
def test_directive_of_the_template_is_refused(
    table: str, name: str, why: str, tmp_path: Path
) -> None:
    with pytest.raises(InventoryError, match=why) as refused:
        planned(tmp_path, table, {name: "1"})
    assert f"{table}.directives.{name}: " in str(refused.value)


@pytest.mark.parametrize(
    ("name", "harmless", "harmful"),
    [("replica-announced", "yes", "no"), ("replica-announce-port", 6379, 7000)],
)
def test_replicas_must_announce_themselves(
    name: str, harmless: object, harmful: object, tmp_path: Path
) -> None:
    planned(tmp_path, "redis", {name: harmless})
    with pytest.raises(InventoryError, match=f"{name}: would keep the Sentinels from listing"):
        planned(tmp_path, "redis", {name: harmful})


@pytest.mark.parametrize("value", ["lz4", "ZSTD"])
def test_snapshots_must_stay_readable(value: str, tmp_path: Path) -> None:
    planned(tmp_path, "redis", {"rdbcompression": False})
    with pytest.raises(InventoryError, match="rdbcompression: backups and restores cannot read"):
        planned(tmp_path, "redis", {"rdbcompression": value})


@pytest.mark.parametrize(
    ("directives", "why"),
    [
        ({"Max Clients": 1}, "the name of a directive"),
        ({"timeout": "1\nport 1"}, "or one line of up to 500 characters"),
        ({"timeout": 1.5}, "redis.directives.timeout"),
        ({"timeout": [1]}, "redis.directives.timeout"),
        ({"repl-backlog-size": "0.5gb"}, "such as `512mb`"),
        ({"repl-backlog-size": "1G"}, "counts towards redis.maxmemory"),
    ],
    ids=["a name", "a second line", "a fraction", "a list", "no size", "too large"],
)
def test_invalid_directive_is_refused(
    directives: dict[str, object], why: str, tmp_path: Path
) -> None:
    with pytest.raises(InventoryError, match=why):
        planned(tmp_path, "redis", directives)


@pytest.mark.parametrize(
    ("source", "names"),
    [
        (
            "redis/redis.conf.j2",
            {*redis.REDIS_KEYS, *DEFAULT_DIRECTIVES, *USER_DIRECTIVES["redis"], *TLS_DIRECTIVES}
            | {"replica-serve-stale-data"},
        ),
        (
            "sentinel/redis-sentinel.conf.j2",
            {*SENTINEL_KEYS, *USER_DIRECTIVES["sentinel"], *TLS_DIRECTIVES},
        ),
    ],
)
def test_directives_of_templates_are_known(source: str, names: set[str]) -> None:
    text = (FILES / source).read_text()
    lines = [line for line in text.splitlines() if line[:1] not in ("{", "#", "")]
    keys = [key[:2] if key[0] == "sentinel" else key[:1] for key in parse_config("\n".join(lines))]
    assert {" ".join(key) for key in keys} | {*DEFAULT_DIRECTIVES} & names == names


def test_suggested_keys_exist() -> None:
    names = {**redis.REDIS_KEYS, **SENTINEL_KEYS}.values()
    suggestions = {name for name in names if "." in name and not name.startswith("nodes.")}
    keys = {
        f"{name}.{item.name}"
        for name, role in registry().items()
        if role.table
        for item in fields(role.table)
    }
    assert len(suggestions) > 5
    assert suggestions - keys == set()
