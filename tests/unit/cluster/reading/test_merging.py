"""New text for configuration files: unmanaged lines stay."""

from hashlib import sha256

import pytest

from redis_ha.cluster.reading.config_file import (
    FORMER_NAME,
    MASTER,
    config_lines,
    merge_config,
    restore_lines,
    setting_differences,
    unmanaged,
)

HEAD = "# Managed by redis-ha: change the inventory\n"
REDIS = f"{HEAD}port 6379\nrequirepass secret\nmaxmemory 1mb\n"
CHANGED = REDIS.replace("1mb", "2mb")
SENTINEL = f"{HEAD}port 26379\nsentinel monitor mymaster 10.0.0.1 6379 2\n"
HASH = sha256(b"secret").hexdigest()
OTHERS_MASTER = (
    "sentinel monitor others 10.9.0.1 6379 1\n"
    "sentinel auth-pass others else\n"
    "sentinel notification-script others /opt/tell.sh\n"
    "sentinel known-replica others 10.9.0.2 6379\n"
    "sentinel config-epoch others 7\n"
)

KEPT = {
    "a user": (REDIS, "user app on >pw ~* +@all\n"),
    "a file of users": (REDIS, "aclfile /etc/redis/users.acl\n"),
    "a module": (REDIS, "loadmodule /opt/one.so a b\nloadmodule /opt/two.so\n"),
    "a file": (REDIS, "include /etc/redis/more.conf\n"),
    "a directive": (REDIS, "maxclients 5000\n"),
    "one with several lines": (REDIS, 'rename-command FLUSHALL ""\nrename-command KEYS k\n'),
    "a restricted default user": (REDIS, f"user default on #{HASH} ~* &* +@all -flushall\n"),
    "another master": (SENTINEL, OTHERS_MASTER),
    "a user of our master": (SENTINEL, "sentinel auth-user mymaster watcher\n"),
    "a user of a Sentinel": (SENTINEL, "user app on >pw +@all\n"),
    "a setting of a Sentinel": (SENTINEL, "sentinel sentinel-user peer\nloglevel verbose\n"),
}
DROPPED = {
    "the default user": (REDIS, f"user default on sanitize-payload #{HASH} ~* &* +@all\n"),
    "the default user of another password": (REDIS, "user default on #00 ~* +@read\n"),
    "its last master": (REDIS, "replicaof 10.0.0.9 6379\n"),
    "a script of before": (SENTINEL, "sentinel notification-script mymaster /etc/redis/n.sh\n"),
    "a former name of our master": (
        f"{SENTINEL}{FORMER_NAME}before\n",
        "sentinel monitor before 10.0.0.1 6379 2\nsentinel auth-pass before pw\n",
    ),
    "half a line": (SENTINEL, "sentinel\nsentinel monitor\n"),
}


@pytest.mark.parametrize(("wanted", "others"), KEPT.values(), ids=KEPT)
def test_unmanaged_lines_are_no_difference_and_stay(wanted: str, others: str) -> None:
    assert setting_differences(wanted, wanted + others) == []
    assert merge_config(wanted, wanted + others) == wanted + others
    changed = wanted.replace("port", "timeout 5\nport")
    assert merge_config(changed, wanted + others) == changed + others
    assert "".join(f"{line}\n" for line in config_lines(wanted, wanted + others)) == others


@pytest.mark.parametrize(("wanted", "former"), DROPPED.values(), ids=DROPPED)
def test_old_lines_of_this_project_and_of_the_server_do_not_stay(wanted: str, former: str) -> None:
    changed = wanted.replace("port", "timeout 5\nport")
    assert merge_config(changed, wanted + former) == changed
    assert config_lines(wanted, wanted + former) == ()


def test_an_earlier_name_with_another_port_is_dropped_and_other_masters_stay() -> None:
    before = f"{HEAD}{MASTER}before\nport 26379\nsentinel monitor before 10.0.0.1 6380 2\n"
    wanted = f"{SENTINEL}{FORMER_NAME}before\n"
    assert merge_config(wanted, before + OTHERS_MASTER) == wanted + OTHERS_MASTER


def test_another_master_may_take_the_name_that_ours_had_before_a_manual_change() -> None:
    current = f"{SENTINEL}{MASTER}others\n{FORMER_NAME}others\n{OTHERS_MASTER}"
    assert merge_config(SENTINEL, current) == current


def test_file_of_another_origin_has_no_unmanaged_lines() -> None:
    assert unmanaged(REDIS, "port 1\nmaxclients 5000\n") == frozenset()


def test_modules_of_a_package_stay() -> None:
    modules = "loadmodule /usr/lib/redis/modules/rejson.so\nloadmodule /a/redisearch.so\n"
    text = merge_config(REDIS, f"port 1\nsupervised auto\n{modules}")
    assert text == REDIS + modules
    assert merge_config(CHANGED, text) == CHANGED + modules
    assert merge_config(REDIS, "port 1\nmaxclients 5000\n") == REDIS


def test_unmanaged_line_above_the_rendered_lines_stays_there() -> None:
    before = f"{HEAD}include /a.conf\nport 6379\nmaxmemory 1mb\ninclude /b.conf\n"
    merged = merge_config(CHANGED, before)
    assert merged == f"include /a.conf\n{CHANGED}include /b.conf\n"
    assert merge_config(CHANGED, merged) == merged


def test_directive_that_left_the_inventory_is_removed() -> None:
    both = "# Directives of the inventory: maxclients, timeout\n"
    adopted = f"{REDIS}{both}maxclients 1\ntimeout 5\n"
    assert merge_config(adopted, REDIS) == adopted
    fewer = f"{REDIS}# Directives of the inventory: maxclients\nmaxclients 1\n"
    assert [str(diff) for diff in setting_differences(fewer, adopted)] == [
        "timeout: 5 instead of not set"
    ]
    assert merge_config(fewer, adopted) == fewer
    assert merge_config(REDIS, f"{adopted}hz 20\n") == f"{REDIS}hz 20\n"


def test_unmanaged_line_that_enters_the_inventory_is_no_difference() -> None:
    adopted = f"{REDIS}# Directives of the inventory: maxclients\nmaxclients 1\n"
    by_hand = f"{REDIS}maxclients 1\n"
    assert setting_differences(adopted, by_hand) == []
    assert merge_config(adopted, by_hand) == adopted


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("", "maxclients 5000\n"),
        ("maxclients 10000\n", "maxclients 5000\n"),
        ("user a on\n", "user a on\nmaxclients 5000\n"),
    ],
    ids=["lost", "rewritten", "beside others"],
)
def test_kept_line_replaces_its_rewritten_form(before: str, after: str) -> None:
    saved = ["maxclients 5000"]
    assert merge_config(REDIS, REDIS + before, saved_lines=saved) == REDIS + after
    assert merge_config(REDIS, REDIS + after, saved_lines=saved) == REDIS + after


def test_sentinel_keeps_its_state_of_every_master() -> None:
    learned = "sentinel myid ab\nsentinel known-replica mymaster 10.0.0.2 6379\n"
    moved = SENTINEL.replace("10.0.0.1", "10.0.0.2")
    initial_state = "sentinel known-replica mymaster 10.0.0.1 6379\n"
    merged = merge_config(moved, SENTINEL + learned + OTHERS_MASTER, initial_state)
    assert merged == moved + "sentinel myid ab\n" + initial_state + OTHERS_MASTER


BEFORE = f"{REDIS}loadmodule /a.so\ninclude /a.conf\nuser app on #00\nreplicaof 10.0.0.1 6379\n"
RESTORED = {
    "all as it was": (BEFORE, BEFORE),
    "of an included file": (f"{BEFORE}hz 20\n", BEFORE),
    "what was only in memory": (f"{BEFORE}timeout 9\nuser b on\n",) * 2,
    "a setting that was not read": (
        BEFORE.replace("1mb", "9mb"),
        BEFORE,
    ),
    "a module that was not read": (BEFORE.replace("loadmodule /a.so\n", ""), None),
    "a user that was not read": (BEFORE.replace("user app on #00\n", ""), None),
    "the rules of a user": (BEFORE.replace("#00", "#11"),) * 2,
    "its master": (BEFORE.replace("10.0.0.1", "10.0.0.2"),) * 2,
}


@pytest.mark.parametrize(("after", "expected"), RESTORED.values(), ids=RESTORED)
def test_lines_that_the_server_had_not_read_are_restored(after: str, expected: str | None) -> None:
    restored = restore_lines(BEFORE, after, "hz 20\nmaxmemory 1mb\n", but=["replicaof"])
    assert (
        restored == expected
        if expected
        else sorted(restored.splitlines()) == sorted(BEFORE.splitlines())
    )


def test_users_are_removed_if_the_acl_file_was_not_read() -> None:
    before = f"{REDIS}aclfile /a.acl\n"
    assert (
        restore_lines(before, f"{before}user default on\nuser app on\n".replace("/a.acl", '""'))
        == before
    )


def test_state_and_master_of_a_sentinel_are_not_restored() -> None:
    before = f"{SENTINEL}sentinel myid a\nloglevel verbose\nuser app on #00\n"
    after = before.replace("10.0.0.1", "10.0.0.2").replace("myid a", "myid b")
    assert restore_lines(before, after.replace("verbose", "notice")) == after
