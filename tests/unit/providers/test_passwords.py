"""Where passwords come from."""

import io
from pathlib import Path

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.inventory.hosts import Hosts
from redis_ha.providers.passwords import Passwords

PASSWORD = "Schloß und Riegel"


def read(source: str) -> str:
    return Passwords(Hosts(sudo_password=source)).get("sudo_password", "sudo on redis1")


@pytest.fixture
def file(tmp_path: Path) -> Path:
    path = tmp_path / "a file"
    path.touch(0o600)
    path.write_text(f"{PASSWORD}\r\nmore\n", encoding="utf-8")
    return path


def test_password_comes_from_each_source(file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SUDO", PASSWORD)
    assert read("env:SUDO") == PASSWORD
    assert read(f"file:{file}") == PASSWORD
    assert read(f"command:cat '{file}'") == PASSWORD


def test_command_runs_once(tmp_path: Path) -> None:
    calls = tmp_path / "calls"
    passwords = Passwords(Hosts(password=f"command:sh -c 'echo x >>{calls}; echo secret'"))
    assert [passwords.get("password", "") for _ in range(3)] == ["secret"] * 3
    assert calls.read_text() == "x\n"


def test_file_that_others_can_read_is_refused(file: Path) -> None:
    file.chmod(0o640)
    with pytest.raises(
        RedisHaError, match=r"^hosts\.sudo_password: .*others can read it; run `chmod"
    ):
        read(f"file:{file}")


PROBLEMS = {
    "env:NOT_SET": "`env:NOT_SET` has no password",
    "file:/nowhere/x": "/nowhere/x: No such file",
    "command:sh -c 'echo secret; echo locked >&2; exit 1'": "failed: locked",
    "command:'": "No closing quotation",
    "prompt": "sudo on redis1 asks for a password: set `hosts.sudo_password`",
}


@pytest.mark.parametrize(("source", "message"), PROBLEMS.items())
def test_missing_password_is_explained(
    source: str, message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("sys.stdin", io.StringIO())
    with pytest.raises(RedisHaError) as caught:
        read(source)
    assert message in str(caught.value)
