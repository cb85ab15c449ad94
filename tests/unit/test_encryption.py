"""Encrypted files: the private key comes from a file or a command, never from an argument."""

from pathlib import Path

import pytest

from redis_ha import encryption
from redis_ha.encryption import Key
from redis_ha.errors import RedisHaError


def test_private_key_is_no_argument() -> None:
    for key in ({"file": "AGE-SECRET-KEY-1ABC"}, {"command": "echo AGE-SECRET-KEY-1ABC"}):
        with pytest.raises(RedisHaError, match="do not pass the private key") as error:
            Key(**key)
        assert "1ABC" not in str(error.value)


def test_key_is_read_from_a_file_or_a_command(tmp_path: Path) -> None:
    file = tmp_path / "key"
    file.write_text("secret\n")
    assert Key(str(file)).read() == Key(command=f"cat '{file}'").read() == "secret\n"
    with pytest.raises(RedisHaError, match=r"cannot read the key .*: No such file"):
        Key(str(tmp_path / "other")).read()
    with pytest.raises(RedisHaError, match="printed no key: no output"):
        Key(command="true").read()


def test_missing_program_and_missing_key_are_named(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with pytest.raises(RedisHaError, match="is encrypted: pass the private key"):
        encryption.decrypt(tmp_path / "a.age", tmp_path / "a", Key())
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(RedisHaError, match="needs the program `age` on this machine"):
        encryption.encrypt(tmp_path / "a", tmp_path / "a.age", "age1")
