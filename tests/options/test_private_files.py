"""Outputs with passwords are private, whatever the umask."""

import sys
from pathlib import Path

import pytest

from redis_ha.cli import program
from redis_ha.templates import PROJECT


@pytest.fixture
def redirected(fake, own_state, monkeypatch):
    """Return a function that runs a line with its output in a file, and returns the file's mode."""

    def run(line, mode=0o644, content=""):
        (path := Path("output")).write_text(content)
        path.chmod(mode)
        with path.open("a") as file, monkeypatch.context() as patch:
            patch.setattr(sys, "argv", ["inv", "--search-root", str(PROJECT), *line.split()])
            patch.setattr(sys, "stdout", file)
            assert not program._run_tasks()
        assert path.read_text() != content
        return path.stat().st_mode & 0o777

    return run


@pytest.mark.parametrize(
    ("line", "mode"),
    [
        ("connect env --no-cache", 0o600),
        ("connect php-sessions --site shop", 0o600),
        ("connect redis-py", 0o644),
    ],
)
def test_new_file_with_a_password_is_private(redirected, line, mode):
    assert redirected(line) == mode


def test_file_that_another_account_may_use_keeps_its_mode(redirected, capsys):
    assert redirected("connect env --no-cache", mode=0o640) == 0o640
    assert "can read" not in capsys.readouterr().err
    assert redirected("connect env --no-cache", content="APP_ENV=production\n") == 0o644
    assert "all users can read the file" in capsys.readouterr().err
