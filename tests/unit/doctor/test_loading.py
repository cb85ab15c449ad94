"""The rule about transactions that a server loads as the user `default`."""

from dataclasses import replace

import pytest

from redis_ha.doctor import loading
from tests.unit.builders import redis_view, snapshot

ADMIN = "admin on #1 ~* &* +@all"
APPLICATION = "~* &* +@all -@admin -@dangerous +flushdb"


def kinds(*users, version="Redis 7.0.15", appends=1):
    product, number = version.split()
    server = replace(
        redis_view("redis1", info={"aof_enabled": appends}),
        server=product,
        version=number,
        users=tuple(f"user {user}" for user in users),
    )
    return [finding.kind for finding in loading.skipped_commands(snapshot([server]))]


@pytest.mark.parametrize(
    ("default", "other", "kind"),
    [
        ("off resetchannels -@all", ADMIN, loading.OFF),
        (f"off {APPLICATION}", ADMIN, loading.OFF),
        (f"on #2 {APPLICATION}", ADMIN, loading.ON),
        ("on #2 ~a:* +@all", "b on #1 ~b:* -@all +set", loading.ON),
        ("on #2 ~* -@all +set", "b on #1 -@all (~b:* -@all +del)", loading.ON),
        ("off ~* &* +@all", ADMIN, None),
        (f"on #2 {APPLICATION}", f"app on #1 {APPLICATION}", None),
        (f"on #2 {APPLICATION}", "admin off ~* +@all", None),
        ("off -@all", "monitor on #1 ~* -@all +@read +config", None),
    ],
)
def test_default_needs_the_rights_of_all_users_who_write(default, other, kind):
    assert kinds(f"default {default}", other) == ([kind] if kind else [])


@pytest.mark.parametrize(
    ("version", "is_affected"),
    [
        ("Redis 8.0.2", True),
        ("Redis 8.6.0", False),
        ("Valkey 9.1.0", True),
        ("Valkey 9.1.2", False),
    ],
)
def test_only_affected_versions_get_a_warning(version, is_affected):
    assert bool(kinds("default off -@all", ADMIN, version=version)) is is_affected


def test_server_without_an_append_only_file_or_readable_users_gets_none():
    assert kinds("default off -@all", ADMIN, appends=0) == kinds() == []
