"""The rules of users for each version of a server. The suite `servers` asks real ones."""

import pytest

from redis_ha.cluster.reading.acl_rules import for_server, permitted_writes
from redis_ha.cluster.reading.config_file import user_rules
from redis_ha.version import Version

OLDEST = Version("Redis", "7.0.15")
LOGIN = "user shop on #0a ~shop:* resetchannels"
LISTED = {
    "all but the dangerous commands": (
        "redis",
        "+@all -@admin -@dangerous +info +keys +flushdb +role +sort +sort_ro",
        "+@all -@admin -restore-asking -swapdb -flushall -restore +role -migrate",
    ),
    "categories and subcommands": (
        "redis",
        "-@all +@read +@connection +@transaction -@admin -@dangerous +info +role",
        "-@all +@transaction +@read +@connection -keys +role -sort_ro -client|kill -client|unpause "
        "-client|no-evict -client|list -client|unblock -client|pause +info",
    ),
    "a newer command": ("redis", "-@all +ping +client|setinfo +command", "-@all +ping +command"),
    "most of a category of Sentinel": (
        "sentinel",
        "-@all +ping +subscribe +psubscribe +unsubscribe +punsubscribe",
        "-@all +@pubsub -publish +ping",
    ),
}
"""A role, the rules of a user, and what ACL LIST of Redis 7.0.15 has for them."""


@pytest.mark.parametrize(("role", "rules", "listed"), LISTED.values(), ids=LISTED)
def test_redis_7_0_gets_the_rules_that_it_lists(role: str, rules: str, listed: str) -> None:
    line = for_server(f"{LOGIN} {rules}", role, OLDEST)
    assert line.startswith(f"{LOGIN} {rules.split(maxsplit=1)[0]} ")
    assert sorted(line.split()) == sorted(f"{LOGIN} {listed}".split())


def test_unknown_command_is_left_to_the_server() -> None:
    line = f"{LOGIN} -@all +get +json.get"
    assert for_server(line, "redis", OLDEST) == line


@pytest.mark.parametrize("version", [Version("Redis", "7.2.0"), Version("Valkey", "8.0.1"), None])
def test_newer_servers_get_the_rules_unchanged(version: Version | None) -> None:
    line = f"{LOGIN} +@all -@dangerous +client|setinfo"
    assert for_server(line, "redis", version) == line


def test_rule_that_valkey_9_1_0_adds_is_no_difference() -> None:
    assert user_rules(["on", "~*", "alldbs", "+@all"]) == user_rules(["on", "~*", "+@all"])


def test_selector_is_one_rule() -> None:
    line = f"{LOGIN} +@all -publish (resetchannels &a -@all +publish)"
    assert for_server(line, "redis", OLDEST) == line
    assert "set" in permitted_writes(line.split())
    assert user_rules(["(alldbs", "&a", "-@all", "+get)"]) == user_rules(["(&a +get)"])
    assert user_rules(["&a", "(~*", "&b", "+get)"]) != user_rules(["&b", "(~*", "&a", "+get)"])
