"""A password with any printable character arrives unchanged through every file."""

import json
from pathlib import Path
from urllib.parse import parse_qs

import pytest

from redis_ha import inventory
from redis_ha.cluster.reading.config_file import parse_config
from redis_ha.nodes.accounts import Phase
from redis_ha.provision import files as provision_files
from redis_ha.roles import users
from redis_ha.secrets import Secrets, names
from redis_ha.templates import render
from tests.unit import builders

ODD = """a,b+c#d&e%f$HOME "g'"""


@pytest.fixture
def texts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """Return the files of redis1 and web1 by name."""
    monkeypatch.setattr(provision_files, "_installed_version", lambda *_: None)
    built = builders.folders(tmp_path, inventory.load("default"))
    plain = users.SAVED_BY_SENTINEL
    passwords = {name: "plain-password" if name in plain else ODD for name in names()}
    built = built.with_secrets(Secrets(passwords))
    built = built.planned(Phase.USERS)
    return {
        file.path.rpartition("/")[2]: file.text
        for name in ("redis1", "web1")
        for file in provision_files.read_files(built, built.node(name), "redis2")
    }


def test_redis_reads_the_password_of_replicas(texts: dict[str, str]) -> None:
    assert parse_config(texts["redis.conf"])["masterauth",] == ((ODD,),)


def test_guard_reads_the_rest_of_the_line(texts: dict[str, str]) -> None:
    assert f"\nuser guard\npassword {ODD}\n" in texts["guard.conf"]


def test_console_and_sessions_read_json(texts: dict[str, str]) -> None:
    (console,) = json.loads(texts["local-development.json"])["connections"]
    assert (console["username"], console["password"]) == ("console", ODD)
    assert (console["sentinelUsername"], console["sentinelPassword"]) == ("console", ODD)
    sessions = json.loads(texts["sessions.json"])
    assert (sessions["user"], sessions["password"]) == ("app", ODD)


def test_proxy_reads_json(texts: dict[str, str]) -> None:
    config = json.loads(texts["proxy.json"])
    assert config["redis_login"] == config["sentinel_login"] == {"user": "proxy", "password": ODD}


def test_php_redis_decodes_the_address(tmp_path: Path) -> None:
    from redis_ha.optional.web import provision as web_provision

    built = builders.folders(tmp_path, inventory.load("default"))
    built = built.with_secrets(Secrets(dict.fromkeys(names(), ODD)))
    address = str(
        web_provision._proxy_variables(built.planned(Phase.USERS), built.node("web1"))["save_path"]
    )
    assert parse_qs(address.partition("?")[2])["auth[]"] == ["app", ODD]
    assert not {*address} & {'"', "$", "#", " "}


def test_typo3_reads_a_file_with_only_the_password(tmp_path: Path) -> None:
    built = builders.folders(tmp_path, inventory.load("default"))
    built = built.with_secrets(Secrets(dict.fromkeys(names(), ODD)))
    accounts = built.planned(Phase.USERS).accounts
    assert render("typo3/redis-password.j2", accounts=accounts) == f"{ODD}\n"


@pytest.mark.parametrize("role", ["redis", "sentinel"])
def test_typo3_logs_in_as_app_at_redis_and_sentinel(tmp_path: Path, role: str) -> None:
    built = builders.folders(tmp_path, inventory.load("default"))
    built = built.with_secrets(Secrets({name: name for name in names()}))
    texts = [
        render(f"typo3/{role}-password.j2", accounts=built.planned(phase).accounts)
        for phase in (Phase.ONE_PASSWORD, Phase.USERS)
    ]
    assert texts == [f"{role}\n", f"{users.secret('app')}\n"]
