import json
from contextlib import closing
from pathlib import Path

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.optional.typo3.project import users as project_users
from redis_ha.optional.typo3.project.users import ProjectUsers, add_users
from redis_ha.secrets import Secrets, generate_password, names
from tests.unit import builders


def added(command: str, folder: Path, monkeypatch: pytest.MonkeyPatch) -> ProjectUsers:
    """Add the users with a shell command in place of the program on the node."""
    environment = builders.folders(folder)
    environment = environment.with_secrets(Secrets({name: generate_password() for name in names()}))
    monkeypatch.setattr(project_users, "_command", lambda _, action: ("sh", "-c", command, action))
    Path(environment.redis_nodes[0].path("")).mkdir(parents=True, exist_ok=True)
    with closing(environment):
        return add_users(environment, environment.redis_nodes[0])


def test_users_are_those_that_the_site_reports(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    report = json.dumps({"first": 8, "cookies": ["a=1", "a=2"]})
    users = added(f"grep -q . && echo '{report}'", tmp_path, monkeypatch)  # it gets the password
    assert users == ProjectUsers(8, ("a=1", "a=2"))


def test_error_of_the_site_is_one_line(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(RedisHaError, match=r"an editor and a visitor: no such table$"):
        added("echo trace >&2; echo no such table >&2; exit 1", tmp_path, monkeypatch)


def test_users_end_with_the_command(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with pytest.raises(RedisHaError):
        added(f'echo "$0" >>{tmp_path}/actions', tmp_path, monkeypatch)
    assert (tmp_path / "actions").read_text().split() == ["add", "remove"]
