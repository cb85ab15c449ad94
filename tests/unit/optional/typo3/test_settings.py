"""Settings of TYPO3 against tests/golden/typo3; `GOLDEN=write pytest tests/unit/provision`."""

import os
import re
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import inventory, secrets
from redis_ha.errors import RedisHaError
from redis_ha.inventory.access import Access
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import NODE_CA, TlsPhase
from redis_ha.optional.typo3 import settings as typo3_settings
from redis_ha.optional.typo3.role import PASSWORD_FILE
from redis_ha.optional.typo3.settings import SettingsRequest
from redis_ha.optional.typo3.versions import FIXED, GRACEFUL, LIFETIMES, LOCKS, VERSIONS
from redis_ha.optional.web.role import Web
from redis_ha.roles.redis import Redis
from redis_ha.secrets import Secrets
from redis_ha.templates import PROJECT
from tests.unit import builders
from tests.unit.builders import changed

GOLDEN = PROJECT / "tests/golden/typo3"
V12, V13, V14 = (VERSIONS[name] for name in ("12.4", "13.4", "14.3"))
REQUESTS = {
    "12.4": SettingsRequest(V12, "proxy"),
    "13.4": SettingsRequest(V13, "proxy"),
    "14.3": SettingsRequest(V14, "proxy"),
    "12.4-all": SettingsRequest(
        V12,
        "proxy",
        V12.movable,
        V12.packages,
        "it's \\ mine",
        tls=True,
        sql_databases=("Shop", "it's"),
    ),
    "13.4-all": SettingsRequest(V13, "proxy", V13.movable, V13.packages, "typo3", tls=True),
    "14.3-all": SettingsRequest(
        V14, "proxy", V14.movable, V14.packages, "typo3", tls=True, sql_databases=("shop",)
    ),
    "13.4-sentinel": SettingsRequest(V13, "sentinel"),
    "14.3-sentinel": SettingsRequest(
        V14,
        "sentinel",
        ("pages",),
        user="it's",
        tls=True,
        server=typo3_settings.external_address("redis.example", 6380),
        more=("news",),
        prefix="shop_",
        first_database=4,
        sql_databases=("shop",),
    ),
    "13.4-direct": SettingsRequest(V13, "direct", ("pages",)),
    "13.4-other": SettingsRequest(
        V13,
        "proxy",
        server=typo3_settings.external_address("/run/redis/redis.sock", 0),
        more=("news",),
        prefix="shop_",
        first_database=4,
        variables=True,
        persistent=True,
    ),
}


def environment(name: str = "default") -> Environment:
    topology = inventory.load(name)
    hosts = [builders.ssh_host(spec) for spec in topology.nodes]
    return builders.environment(hosts, topology, Path("/srv/state"))


def compared(name: str, text: str) -> None:
    golden = GOLDEN / name
    if os.environ.get("GOLDEN") == "write":
        golden.write_text(text)
    assert text == golden.read_text()


@pytest.mark.parametrize("name", REQUESTS)
def test_settings_equal_their_golden_file(name: str) -> None:
    compared(f"{name}.php", typo3_settings.settings_file(environment(), REQUESTS[name]))


@pytest.mark.parametrize("name", VERSIONS)
def test_removal_script_equals_its_golden_file(name: str) -> None:
    compared(f"{name}-off.sh", typo3_settings.removal_script(VERSIONS[name]))


@pytest.mark.parametrize(
    ("mode", "phase", "line"),
    [
        ("sentinel", TlsPhase.TLS, f"'tls' => ['cafile' => '{NODE_CA}'],"),
        ("sentinel", TlsPhase.ADDING, "'optional' => true"),
        ("sentinel", TlsPhase.REMOVING, "'optional' => true"),
        ("direct", TlsPhase.TLS, "'hostname' => 'tls://"),
        ("direct", TlsPhase.TLS, f"SSL_CERT_FILE={NODE_CA}"),
    ],
)
def test_settings_follow_the_tls_of_the_environment(mode: str, phase: TlsPhase, line: str) -> None:
    request = SettingsRequest(V13, mode)
    assert line in typo3_settings.settings_file(environment().with_tls(phase), request)
    assert line not in settings(request)


@pytest.mark.parametrize("name", ["13.4", "14.3-sentinel"])
def test_tls_of_the_environment_leaves_the_proxy_and_other_servers_alone(name: str) -> None:
    with_tls = environment().with_tls(TlsPhase.TLS)
    assert typo3_settings.settings_file(with_tls, REQUESTS[name]) == settings(REQUESTS[name])


def test_every_golden_file_is_used() -> None:
    expected = {f"{name}.php" for name in REQUESTS} | {f"{name}-off.sh" for name in VERSIONS}
    assert {path.name for path in GOLDEN.iterdir()} == expected


def test_removal_creates_cache_tables_before_it_removes_the_settings() -> None:
    text = typo3_settings.removal_script(V13)
    assert text.index("extension:setup") < text.index("cache:flush") < text.index("mv ")


@pytest.mark.parametrize("name", REQUESTS)
def test_settings_have_no_password(name: str) -> None:
    with_password = environment()
    with_password = with_password.with_secrets(Secrets({"redis": "never-to-be-seen"}))
    text = typo3_settings.settings_file(with_password, REQUESTS[name])
    assert "never-to-be-seen" not in text
    assert PASSWORD_FILE in text


def test_databases_are_unique_and_not_reserved() -> None:
    for of_php in (1, 5):
        topology = changed(inventory.load("default"), web=Web(session_database=of_php))
        numbers = typo3_settings.databases(topology)
        assert len(set(numbers.values())) == len(numbers) == len(LIFETIMES) + 2
        assert not set(numbers.values()) & {0, of_php}


def test_too_few_databases_are_refused() -> None:
    topology = changed(inventory.load("default"), redis=Redis(databases=8))
    with pytest.raises(RedisHaError, match=r"redis\.databases: TYPO3 needs at least 12"):
        typo3_settings.databases(topology)


REFUSED: dict[str, tuple[Callable[[], object], str]] = {
    "a version": (
        lambda: typo3_settings.find_version("11.5"),
        "--typo3: one of 12.4, 13.4, 14.3, not `11.5`",
    ),
    "a mode": (
        lambda: settings(SettingsRequest(V13, "cluster")),
        "--mode: takes proxy, direct, sentinel, not `cluster`",
    ),
    "an extension that the Sentinel mode replaces": (
        lambda: settings(SettingsRequest(V13, "sentinel", packages=(LOCKS,))),
        "--with: cannot be used with `--mode sentinel`",
    ),
    "a cache of another version": (
        lambda: settings(SettingsRequest(V13, "proxy", ("imagesizes",))),
        "--caches: ",
    ),
    "an extension of another version": (
        lambda: settings(SettingsRequest(V13, "proxy", packages=(GRACEFUL,))),
        f"--with: takes {LOCKS}, not `{GRACEFUL}`",
    ),
} | {
    f"the cache {name}": (
        lambda name=name: settings(SettingsRequest(V13, "proxy", (name,))),
        f"not `{name}`: {why}",
    )
    for name, why in FIXED.items()
}


def settings(options: SettingsRequest) -> str:
    return typo3_settings.settings_file(environment(), options)


@pytest.mark.parametrize(("call", "message"), REFUSED.values(), ids=REFUSED)
def test_unsupported_options_are_refused(call: Callable[[], object], message: str) -> None:
    with pytest.raises(RedisHaError, match=re.escape(message)):
        call()


def test_proxy_mode_requires_a_proxy() -> None:
    topology = inventory.load("default")
    bare = changed(topology, nodes=[spec for spec in topology.nodes if "redis" in spec.roles])
    without = builders.environment([builders.ssh_host(spec) for spec in bare.nodes], bare, Path())
    with pytest.raises(RedisHaError, match=r"no node has the role proxy.*`--mode sentinel`"):
        typo3_settings.settings_file(without, SettingsRequest(V13, "proxy"))


def test_settings_before_the_first_up_have_its_user_and_tls(tmp_path: Path) -> None:
    topology = inventory.load("default")
    new = builders.folders(tmp_path, topology).with_tables(
        replace(topology.table(Access), tls=True)
    )

    def printed() -> str:
        planned = typo3_settings.as_after_up(new)
        return typo3_settings.settings_file(planned, SettingsRequest(V13, "sentinel"))

    assert ("'user' => 'app'" in printed(), "'cafile'" in printed()) == (True, True)
    new.folder.mkdir(parents=True, exist_ok=True)
    (new.folder / secrets.FILE).write_text(
        "{}"
    )  # a set with one password, before its change to TLS
    assert ("'user' => 'app'" in printed(), "'cafile'" in printed()) == (False, False)


NOT_SEPARATED = {
    "a prefix in 12": (
        SettingsRequest(V12, "proxy", prefix="shop_"),
        "--prefix: TYPO3 12.4 does not support a prefix",
    ),
    "a prefix that begins others": (
        SettingsRequest(V13, "proxy", prefix="shop"),
        "--prefix: takes letters followed by `_`",
    ),
    "a pattern": (SettingsRequest(V13, "proxy", prefix="*_"), "--prefix"),
    "a cache of core as a further one": (
        SettingsRequest(V13, "proxy", more=("pages",)),
        "--more: takes",
    ),
    "more databases than there are": (
        SettingsRequest(V13, "proxy", first_database=9),
        "redis.databases",
    ),
}


@pytest.mark.parametrize(("options", "message"), NOT_SEPARATED.values(), ids=NOT_SEPARATED)
def test_options_that_do_not_separate_sites_are_refused(
    options: SettingsRequest, message: str
) -> None:
    with pytest.raises(RedisHaError, match=message):
        typo3_settings.settings_file(environment(), options)


def test_external_redis_may_have_more_databases() -> None:
    options = SettingsRequest(
        V13,
        "proxy",
        server=typo3_settings.external_address("cache.example", 6379),
        first_database=32,
    )
    assert "'hash' => ['database' => 34]" in typo3_settings.settings_file(environment(), options)


def test_more_databases_than_redis_has_by_default_get_a_warning() -> None:
    def warning(first: int) -> str | None:
        server = typo3_settings.external_address("cache.example", 6379)
        options = SettingsRequest(V13, "proxy", server=server, first_database=first)
        return typo3_settings.database_warning(environment(), options)

    assert warning(11) is None
    assert "set `databases 17`" in str(warning(12))


def test_watch_service_supports_only_the_default_user() -> None:
    assert "redis-site-watch$SUFFIX.service" in typo3_settings.watch_script(
        environment(), SettingsRequest(V13, "proxy")
    )
    with pytest.raises(RedisHaError, match="default user"):
        typo3_settings.watch_script(environment(), SettingsRequest(V13, "proxy", user="typo3"))
    with pytest.raises(RedisHaError, match="--mode"):
        typo3_settings.watch_script(environment(), SettingsRequest(V13, "porxy"))


@pytest.mark.parametrize("mode", ["proxy", "sentinel"])
def test_settings_have_the_acl_user_of_applications(mode: str) -> None:
    with_users = environment().planned(Phase.USERS)
    text = typo3_settings.settings_file(with_users, SettingsRequest(V13, mode))
    assert "'app'" in text
    named = typo3_settings.settings_file(with_users, SettingsRequest(V13, mode, user="shop"))
    assert "'shop'" in named
    if mode == "proxy":
        script = typo3_settings.watch_script(with_users, SettingsRequest(V13, mode))
        assert '"user" => $argv[5]' in script
        assert "\"$PASSWORD\" '' app\n" in script


@pytest.mark.parametrize("mode", ["proxy", "sentinel"])
def test_password_files_can_be_in_another_folder(mode: str) -> None:
    request = SettingsRequest(V13, mode, files=typo3_settings.SiteFiles.inside("/srv/my secrets/"))
    text = typo3_settings.settings_file(environment(), request)
    assert "'/srv/my secrets/redis-password'" in text
    assert "/etc/redis-ha" not in text


@pytest.mark.parametrize("folder", ["secrets", "~/secrets", "/a*/b", "/a\nb"])
def test_folder_that_php_cannot_use_is_refused(folder: str) -> None:
    with pytest.raises(RedisHaError, match="--folder: takes an absolute path"):
        typo3_settings.SiteFiles.inside(folder)
