"""What `connect` prints for an application. `tests/suites/clients/test_connect.py` runs it."""

import ast
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.errors import RedisHaError
from redis_ha.nodes import accounts, tls
from redis_ha.nodes.environment import Environment
from redis_ha.operations import connect
from redis_ha.roles import users as users_role
from redis_ha.secrets import Secrets
from tests.unit import builders

LOGINS = connect.SiteOptions(no_cache=True)
SITE = connect.SiteOptions("default", "shop")
PASSWORDS = {"redis": "one word", "sentinel": "it's", "user_app": "$HOME\\n"}


@pytest.fixture
def environment(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Environment:
    monkeypatch.setattr(connect, "_is_running", lambda *_: False)
    folder = tmp_path / 'Zoë\'s "folder"'
    folder.mkdir()
    return builders.folders(folder).with_secrets(Secrets(PASSWORDS))


def test_variables_are_quoted_for_a_shell(environment: Environment) -> None:
    lines = connect.printed_form(environment, "env", site=LOGINS).splitlines()
    assert {"REDIS_USERNAME=default", "REDIS_PASSWORD='one word'"} <= set(lines)
    assert not (environment.folder / connect.PASSWORDS).exists()


def test_url_of_the_proxy_escapes_the_password(environment: Environment) -> None:
    proxy = connect.ProxyAddress(environment.node("redis1"), "::1", 6379)
    login = connect.ClientLogin("", "a/b@c: d", Path())
    assert proxy.url(login) == "redis://default:a%2Fb%40c%3A%20d@[::1]:6379"


def test_a_program_reads_the_password_from_a_private_file(environment: Environment) -> None:
    accounts.save_phase(environment.folder, accounts.Phase.USERS)
    program = ast.parse(connect.printed_form(environment, "redis-py"))
    (file,) = (environment.folder / connect.PASSWORDS).iterdir()
    assert str(file) in [node.value for node in ast.walk(program) if isinstance(node, ast.Constant)]
    assert (file.read_text(), file.stat().st_mode & 0o777) == (PASSWORDS["user_app"], 0o600)


def test_typo3_without_a_proxy_asks_the_sentinels(environment: Environment) -> None:
    tls.save_phase(environment.folder, tls.TlsPhase.TLS)
    settings = connect.printed_form(environment, "typo3", site=SITE)
    assert "'sentinels' => [" in settings
    for file in ("passwords/redis", "passwords/sentinel", "certificates/ca.crt"):
        assert f"/{file}'" in settings
    assert "/etc/redis-ha" not in settings


def test_logins_that_would_fail_are_refused(environment: Environment) -> None:
    with pytest.raises(RedisHaError, match="have no ACL users"):
        connect.printed_form(environment, "env", "app")
    accounts.save_phase(environment.folder, accounts.Phase.USERS)
    with pytest.raises(RedisHaError, match="no user `app` yet"):
        connect.printed_form(environment.with_secrets(Secrets(PASSWORDS, PASSWORDS)), "env", "app")
    tls.save_phase(environment.folder, tls.TlsPhase.ADDING)
    with pytest.raises(RedisHaError, match="a change of TLS is unfinished"):
        connect.printed_form(environment, "env")


def with_shop(environment: Environment, *, default: bool) -> Environment:
    """Return an environment with users, of which `shop` is limited to its keys."""
    path = environment.folder / "shop.toml"
    users = '[[access.users]]\nname = "shop"\nkeys = ["shop:*"]'
    path.write_text(f'extends = "default"\n[access]\ndefault = {str(default).lower()}\n{users}')
    built = builders.folders(environment.folder, inventory.load(str(path)))
    accounts.save_phase(built.folder, accounts.Phase.USERS)
    return built.with_secrets(builders.secrets_with("user_shop", *users_role.SECRETS))


@pytest.mark.parametrize(
    ("user", "default", "asking"),
    [
        ("app", False, "app"),
        ("shop", False, "shop"),
        ("shop", True, "default"),
        ("monitor", False, "monitor"),
        ("default", True, "default"),
    ],
)
def test_login_for_the_sentinels_opens_no_other_data(
    environment: Environment, user: str, default: bool, asking: str
) -> None:
    environment = with_shop(environment, default=default)
    variables = connect.printed_form(environment, "env", user, LOGINS)
    assert f"REDIS_USERNAME={user}\n" in variables
    assert f"REDIS_SENTINEL_USERNAME={asking}\n" in variables
    assert ("user_app" in variables) is (user == "app")
    assert ("'app'" in connect.printed_form(environment, "typo3", user, SITE)) is (user == "app")


@pytest.mark.parametrize(("site", "prefix"), [("", "shop:session:"), ("de", "shop:de:session:")])
def test_sessions_of_a_user_stay_below_its_keys(
    environment: Environment, site: str, prefix: str
) -> None:
    environment = with_shop(environment, default=False)
    assert f'"prefix": "{prefix}"' in connect.printed_form(
        environment, "php-sessions", "shop", connect.SiteOptions(site)
    )


def test_default_is_refused_where_it_is_off(environment: Environment) -> None:
    with pytest.raises(RedisHaError, match="refuse clients that send only a password"):
        connect.printed_form(with_shop(environment, default=False), "env", "default")
