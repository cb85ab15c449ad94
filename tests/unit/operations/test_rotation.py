"""redis_ha/operations/rotation.py: what is refused before anything changes, and who is named."""

from pathlib import Path

import pytest

from redis_ha import secrets
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.nodes.accounts import Phase, save_phase
from redis_ha.operations import rotation
from tests.unit import builders


def entry(reason: str, user: str, age_s: float, address: str) -> list[str]:
    info = f"id=7 addr={address} laddr=10.0.0.1:6379 name="
    pairs = {"reason": reason, "username": user, "age-seconds": str(age_s), "client-info": info}
    return [word for pair in pairs.items() for word in pair]


def test_only_new_refused_logins_count() -> None:
    log = [
        entry("auth", "app", 1.5, "10.0.0.5:4711"),
        entry("auth", "app", 9.0, "10.0.0.6:4711"),
        entry("command", "app", 1.0, "10.0.0.7:4711"),
        entry("auth", "console", 0.5, "[fd00::1]:4711"),
    ]
    assert list(rotation._refused_logins(log, 2.0)) == [
        ("app", "10.0.0.5"),
        ("console", "fd00::1"),
    ]


def test_rotation_waits_for_the_end_of_a_change_of_users(tmp_path: Path) -> None:
    built = builders.folders(tmp_path)
    save_phase(tmp_path, Phase.ADDING)
    with pytest.raises(NotApplicable, match="change of ACL users has not ended"):
        rotation.rotate(built, "", print, print)


def test_without_users_only_the_password_of_default_changes(tmp_path: Path) -> None:
    built = builders.folders(tmp_path)
    assert rotation.user_names(built) == ["default"]
    with pytest.raises(RedisHaError, match="no user `app`"):
        rotation.rotate(built, "app", print, print)


def test_unknown_user_is_refused(tmp_path: Path) -> None:
    built = builders.folders(tmp_path)
    save_phase(tmp_path, Phase.USERS)
    with pytest.raises(RedisHaError, match=r"no user `ap` \(did you mean `app`\?\)"):
        rotation.rotate(built, "ap", print, print)
    assert not (tmp_path / secrets.FILE).exists()


def test_password_of_default_is_that_of_both_servers(tmp_path: Path) -> None:
    assert rotation._secrets_of("default") == ("redis", "sentinel")
    built = builders.folders(tmp_path)
    save_phase(tmp_path, Phase.USERS)
    assert rotation._users_of(built, {"sentinel", "user_app"}) == ["app", "default"]
