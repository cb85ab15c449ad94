"""The rule about transactions that a server loads as the user `default`."""

from dataclasses import replace

import pytest

from redis_ha.doctor import loading
from redis_ha.nodes.accounts import Phase
from redis_ha.provision import files
from tests.unit.builders import folders, redis_view, snapshot

ADMIN = "admin on #1 ~* &* +@all"
APPLICATION = "~* &* +@all -@admin -@dangerous +flushdb"


def kinds(*users, **options):
    return [finding.kind for finding in findings(*users, **options)]


def findings(*users, version="Redis 7.0.15", appends=1):
    product, number = version.split()
    server = replace(
        redis_view("redis1", info={"aof_enabled": appends}),
        server=product,
        version=number,
        users=tuple(f"user {user}" for user in users),
    )
    return loading.skipped_commands(snapshot([server]))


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


def test_shipped_users_get_a_note_that_names_the_case(tmp_path):
    built = folders(tmp_path).planned(Phase.USERS)
    context = files.context_for(built, built.node("redis1"), "redis1")
    users = [line.removeprefix("user ") for line in files.user_lines(context, "redis")]
    (note,) = findings(*users)
    assert (note.severity, "operator runs FLUSHALL or SWAPDB" in note.why) == ("note", True)
    (risk,) = findings("default on #2 ~* +@all -del", ADMIN)
    assert risk.severity == "risky"
