"""The passwords of an environment."""

from pathlib import Path

import bcrypt
import pytest

from redis_ha import secrets
from redis_ha.errors import RedisHaError
from redis_ha.secrets import Secrets

THREE = Secrets({"one": "one-password", "two": "two-password", "three": "three-password"})


def having(stored: Secrets, **others: str) -> Secrets:
    return Secrets({name: others.get(name, stored[name]) for name in secrets.names()})


def saved(folder: Path, more: tuple[str, ...] = ()) -> Secrets:
    loaded = secrets.load(folder, more)
    loaded.save(folder)
    return loaded


def test_loading_saves_no_password(tmp_path: Path) -> None:
    secrets.load(tmp_path)
    assert not (tmp_path / secrets.FILE).exists()


def test_passwords_that_another_command_has_saved_are_not_replaced(tmp_path: Path) -> None:
    late, first = secrets.load(tmp_path), saved(tmp_path)
    with pytest.raises(RedisHaError, match="has just changed"):
        late.save(tmp_path)
    assert secrets.load(tmp_path) == first


def test_passwords_are_generated_once_in_a_private_file(tmp_path: Path) -> None:
    first = saved(tmp_path)
    assert min(len(first.redis), len(first.sentinel)) >= 24
    assert first.redis != first.sentinel
    assert secrets.load(tmp_path) == first
    assert (tmp_path / secrets.FILE).stat().st_mode & 0o777 == 0o600


def test_every_environment_has_other_passwords(tmp_path: Path) -> None:
    (tmp_path / "other").mkdir()
    assert secrets.load(tmp_path) != secrets.load(tmp_path / "other")


def test_password_in_a_variable_takes_precedence_and_is_not_saved(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    stored = saved(tmp_path)
    monkeypatch.setenv("REDIS_HA_REDIS_PASSWORD", "from-outside")
    assert secrets.load(tmp_path) == having(stored, redis="from-outside")
    monkeypatch.setenv("REDIS_HA_SENTINEL_PASSWORD", "from-there")
    assert secrets.load(tmp_path) == having(stored, redis="from-outside", sentinel="from-there")
    assert "from-" not in (tmp_path / secrets.FILE).read_text()


@pytest.mark.parametrize(
    "value",
    [
        "seven77",
        "has space",
        'quote"quote',
        "quote'quote",
        "back\\slash",
        "two\nlines",
        "pässwörter",
    ],
)
@pytest.mark.parametrize("name", ["REDIS", "SENTINEL", "USER_SENTINEL", "USER_PEER"])
def test_password_that_sentinel_cannot_save_is_refused(
    name: str, value: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(f"REDIS_HA_{name}_PASSWORD", value)
    with pytest.raises(
        RedisHaError, match=f"^REDIS_HA_{name}_PASSWORD: needs at least 8"
    ) as caught:
        secrets.load(tmp_path)
    assert value not in str(caught.value)


@pytest.mark.parametrize(
    "value", ["seven77", "two\nlines", "pässwörter", " at the start", "at the end "]
)
def test_invalid_password_is_refused(
    value: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("REDIS_HA_USER_APP_PASSWORD", value)
    with pytest.raises(
        RedisHaError, match=r"^REDIS_HA_USER_APP_PASSWORD: needs at least 8"
    ) as caught:
        secrets.load(tmp_path)
    assert value not in str(caught.value)


ODD = """a,b+c#d&e%f$HOME "g'"""


@pytest.mark.parametrize("name", ["user_app", "user_operator", "commander"])
def test_other_passwords_may_have_any_printable_character(
    name: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv(f"REDIS_HA_{name.upper()}_PASSWORD", ODD)
    assert secrets.load(tmp_path)[name] == ODD


def test_users_of_the_inventory_get_passwords(tmp_path: Path) -> None:
    loaded = saved(tmp_path, ("user_shop",))
    assert len(loaded["user_shop"]) == 32
    assert secrets.load(tmp_path)["user_shop"] == loaded["user_shop"]


def test_new_role_gets_a_password_and_the_others_stay(
    tmp_path: Path,
) -> None:
    (tmp_path / secrets.FILE).write_text('{"redis": "first", "sentinel": "second"}')
    loaded = saved(tmp_path)
    assert (loaded.redis, loaded.sentinel) == ("first", "second")
    assert len(loaded["commander"]) == 32
    assert secrets.load(tmp_path) == loaded


@pytest.mark.parametrize("text", ["{", "[]", '{"redis": "a"}', '{"redis": "a", "other": "b"}'])
def test_damaged_passwords_are_an_error_with_a_fix(text: str, tmp_path: Path) -> None:
    (tmp_path / secrets.FILE).write_text(text)
    with pytest.raises(RedisHaError, match=r"secrets\.json: damaged; .* `\./inv down --purge`"):
        secrets.load(tmp_path)


def test_passwords_are_masked() -> None:
    text = THREE.masked("a one-password b two-password c three-password d")
    assert text == "a ******** b ******** c ******** d"


def test_longer_password_is_masked_first() -> None:
    masked = Secrets({"one": "password", "two": "password-and-more"}).masked
    assert masked("password-and-more") == "********"


def test_repr_has_no_password() -> None:
    shown = f"{THREE!r}"
    assert "password" not in shown


@pytest.mark.parametrize(
    "value",
    ["$2b$12$" + "a" * 53, "#" + "0123456789abcdef" * 4],
    ids=["bcrypt", "an ACL user's"],
)
def test_hashes_are_masked(value: str) -> None:
    assert THREE.masked(f"user {value} on") == "user ******** on"
    assert THREE.masked(value[:-1]) == value[:-1]


@pytest.mark.parametrize(
    ("line", "shown"),
    [
        ("masterauth NewSecret12345", "masterauth ********"),
        ('requirepass "New Secret12345"', "requirepass ********"),
        ("sentinel auth-pass mymaster NewSecret12345", "sentinel auth-pass mymaster ********"),
        ("sentinel sentinel-pass NewSecret12345", "sentinel sentinel-pass ********"),
        ("tls-key-file-pass NewSecret12345", "tls-key-file-pass ********"),
        ("-primaryauth NewSecret12345", "-primaryauth ********"),
        ("user shop on >NewSecret12345 ~* +@all", "user shop on >******** ~* +@all"),
    ],
)
def test_passwords_in_settings_are_masked(line: str, shown: str) -> None:
    text = "port 6379\n{}\nappendonly yes\n"
    assert THREE.masked(text.format(line)) == text.format(shown)


@pytest.mark.parametrize(
    ("line", "shown"),
    [
        (">>> 'requirepass \"New12345\" more'", ">>> 'requirepass ******** more'"),
        (
            "1:M 24 Dec 2026 12:00:00.000 # Error loading ACL rule '>New12345' for the user 'shop'",
            "1:M 24 Dec 2026 12:00:00.000 # Error loading ACL rule '>********' for the user 'shop'",
        ),
        (
            "users.acl:3: Error in applying operation '#New12345': Syntax error",
            "users.acl:3: Error in applying operation '#********': Syntax error",
        ),
        (
            "1:X 24 Dec 2026 12:00:00.000 # +set master m 10.0.0.1 6379 auth-pass New12345",
            "1:X 24 Dec 2026 12:00:00.000 # +set master m 10.0.0.1 6379 auth-pass ********",
        ),
        ("MASTER <-> REPLICA sync started", "MASTER <-> REPLICA sync started"),
    ],
)
def test_passwords_in_log_lines_are_masked(line: str, shown: str) -> None:
    assert THREE.masked(line) == shown


def test_text_without_passwords_is_not_changed() -> None:
    message = "redis1: masterauth and requirepass need a restart; its `auth-pass` is wrong there"
    assert THREE.masked(message) == message


def test_current_hash_is_reused_if_it_matches() -> None:
    current = bcrypt.hashpw(b"word", bcrypt.gensalt(4)).decode()
    assert secrets.reuse_hash("word", current) == current


@pytest.mark.parametrize(
    "current",
    ["", "no hash", bcrypt.hashpw(b"other", bcrypt.gensalt(4)).decode()],
    ids=["empty", "no hash", "another"],
)
def test_new_hash_if_the_current_one_does_not_match(current: str) -> None:
    new = secrets.reuse_hash("word", current)
    assert new != current
    assert bcrypt.checkpw(b"word", new.encode())


def test_hash_is_checked_once(monkeypatch: pytest.MonkeyPatch) -> None:
    current = bcrypt.hashpw(b"once", bcrypt.gensalt(4)).decode()
    assert secrets.reuse_hash("once", current) == current
    monkeypatch.delattr(bcrypt, "checkpw")
    assert secrets.reuse_hash("once", current) == current


def test_rotation_keeps_the_old_password_until_its_end(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    before = saved(tmp_path)
    prepared = secrets.prepare_rotation(tmp_path, ["user_app"])
    assert secrets.load(tmp_path)["user_app"] == before["user_app"]
    assert secrets.prepare_rotation(tmp_path, ["user_app"]) == prepared
    secrets.begin_rotation(tmp_path, ["user_app"])
    during = secrets.load(tmp_path)
    assert during.rotating == ("user_app",)
    assert during.old("user_app") == before["user_app"]
    assert during["user_app"] == prepared["user_app"] != before["user_app"]
    assert before["user_app"] not in during.masked(f"a {before['user_app']} b")
    assert during.without_old().rotating == ()
    secrets.end_rotation(tmp_path, ["user_app"])
    after = secrets.load(tmp_path)
    assert (after["user_app"], after.old("user_app")) == (during["user_app"], None)
    monkeypatch.setenv("REDIS_HA_USER_APP_PASSWORD", "from-outside")
    with pytest.raises(RedisHaError, match="REDIS_HA_USER_APP_PASSWORD overrides this password"):
        secrets.prepare_rotation(tmp_path, ["user_app"])
    assert secrets.load(tmp_path).rotating == ()
