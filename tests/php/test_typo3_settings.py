"""The check of common settings, with a running Redis and without TYPO3's packages."""

import base64
import json
import os
from collections.abc import Callable, Mapping
from pathlib import Path

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.finding import Finding
from redis_ha.optional.typo3 import cli as typo3_cli
from redis_ha.optional.typo3 import settings as typo3_settings
from redis_ha.optional.typo3.check import php, site_rules
from redis_ha.optional.typo3.check.php import Php
from redis_ha.optional.typo3.check.site import Site
from redis_ha.optional.typo3.check.site_rules import missing_variables
from tests.php.servers import ADDRESS, Pair
from tests.php.typo3 import printed_settings
from tests.unit.builders import program

SETTINGS = "<?php return ['SYS' => ['sitename' => 'A site']];\n"
BEGIN = """<?php
defined('TYPO3') or die();
$cache = \\TYPO3\\CMS\\Core\\Cache\\Backend\\RedisBackend::class;
$session = \\TYPO3\\CMS\\Core\\Session\\Backend\\RedisSessionBackend::class;
$server = ['hostname' => '%(host)s', 'port' => %(port)s, 'connectionTimeout' => 1];
$login = ['hostname' => '%(host)s', 'port' => %(port)s, 'password' => '%(password)s'];
$system = &$GLOBALS['TYPO3_CONF_VARS']['SYS'];
$caches = &$system['caching']['cacheConfigurations'];
$defaults = $caches;
"""
END = """
foreach ($defaults as $name => $default) {
    $caches[$name] += $default;
}
"""
"""Most tests assign whole entries, which drops the groups."""
PAGES = "$caches['pages'] = ['backend' => $cache, 'options' => ['database' => %s] + $login];"
Write = Callable[..., Path]


@pytest.fixture
def write(tmp_path: Path, pair: Pair) -> Write:
    """Return a function that writes a site whose `additional.php` ends with some code."""

    def write_site(code: str, settings: str = SETTINGS, end: str = END) -> Path:
        system = tmp_path / "site" / "config" / "system"
        system.mkdir(parents=True, exist_ok=True)
        server = pair.master
        values = {"host": ADDRESS, "port": server.port, "password": server.password}
        (system / "settings.php").write_text(settings)
        (system / "additional.php").write_text(BEGIN % values + code + end)
        return tmp_path / "site"

    return write_site


def findings(folder: Path, **variables: str) -> dict[str, Finding]:
    return {finding.setting: finding for finding in site_rules.check_typo3(read(folder, variables))}


def read(folder: Path, variables: Mapping[str, str] | None = None) -> Site:
    return php.local_php(folder, Php(variables=variables or {}))


def wrong(report: Mapping[str, Finding]) -> set[str]:
    return {name for name, finding in report.items() if finding.is_wrong}


INSTALL_TOOL = r"""$GLOBALS['TYPO3_CONF_VARS']['BE']['installToolSessionHandler'] = [
    'className' => \TYPO3\CMS\Install\Service\Session\%sSessionHandler::class,
    'options' => ['host' => $login['hostname'], 'port' => %d,
        'authentication' => ['pass' => $login['password']]],
];"""


@pytest.mark.parametrize(
    ("handler", "role", "warns"),
    [("Redis", "master", True), ("Redis", "replica", True), ("File", "master", False)],
)
def test_install_tool_on_one_server_of_a_set_is_risky(write, pair, handler, role, warns) -> None:
    folder = write(INSTALL_TOOL % (handler, getattr(pair, role).port))
    assert ("installToolSessionHandler" in findings(folder)) == warns


def test_refused_password_is_wrong(write: Write) -> None:
    folder = write(
        "$caches['pages'] = ['backend' => $cache,"
        " 'options' => ['password' => 'an-old-one', 'database' => 3] + $server];"
    )
    report = findings(folder)
    assert wrong(report) == {"pages: password"}
    assert "an-old-one" not in str(report)


def test_user_who_may_not_write_is_wrong(write: Write, pair: Pair) -> None:
    with pair.master.client as client:
        client.acl_setuser(
            "reader", enabled=True, passwords=["+of-a-reader"], keys=["*"], categories=["+@read"],
            commands=["+select", "+info"],
        )  # fmt: skip
        keys = set(client.scan_iter())
        folder = write("""
$login['password'] = ['reader', 'of-a-reader'];
$caches['pages'] = ['backend' => $cache, 'options' => ['database' => 1] + $login];
$system['session']['FE'] = ['backend' => $session, 'options' => ['database' => 1] + $login];
$system['locking']['redis'] = ['database' => 1, 'username' => 'reader', 'password' => 'of-a-reader']
    + $server;
""")
        report = findings(folder)
        assert wrong(report) >= {"pages: username", "sessions FE, locks: username"}
        assert set(client.scan_iter()) == keys  # the check itself writes nothing
        client.acl_deluser("reader")


def test_user_with_the_rights_that_typo3_needs_is_accepted(write: Write, pair: Pair) -> None:
    with pair.master.client as client:
        client.acl_setuser(
            "least", enabled=True, passwords=["+of-the-site"],
            keys=["identData:*", "identTags:*", "tagIdents:*", "typo3_ses_*"],
            commands=["+select", "+exists", "+get", "+set", "+setex"],
        )  # fmt: skip
        folder = write("""
$login['password'] = ['least', 'of-the-site'];
$caches['pages'] = ['backend' => $cache, 'options' => ['database' => 1] + $login];
$system['session']['FE'] = ['backend' => $session, 'options' => ['database' => 2] + $login];
""")
        assert not wrong(findings(folder))
        client.acl_deluser("least")


def test_database_has_one_identity_for_all_addresses(write: Write) -> None:
    folder = write("""
$caches['pages'] = ['backend' => $cache, 'options' => ['database' => 3] + $login];
$system['session']['FE'] = ['backend' => $session,
    'options' => ['database' => 3, 'hostname' => 'tcp://localhost'] + $login];
""")
    assert wrong(findings(folder)) == {"sessions FE: database"}


DEFAULTS = {
    "options are added": """
$caches['pages']['backend'] = $cache;
$caches['pages']['options'] += ['password' => 'an-old-one', 'database' => 3] + $server;
""",
    "all caches are searched": """
foreach ($caches as $name => $configuration) {
    if (str_ends_with($configuration['backend'], 'Typo3DatabaseBackend') && $name === 'pages') {
        $caches[$name]['backend'] = $cache;
        $caches[$name]['options'] = ['password' => 'an-old-one', 'database' => 3] + $server;
    }
}
""",
    "sections are merged": """
$GLOBALS['TYPO3_CONF_VARS']['MAIL'] = array_merge($GLOBALS['TYPO3_CONF_VARS']['MAIL'], []);
$caches['pages'] = ['backend' => $cache,
    'options' => ['password' => 'an-old-one', 'database' => 3] + $server];
""",
}


@pytest.mark.parametrize("code", DEFAULTS.values(), ids=DEFAULTS)
def test_settings_can_use_the_defaults_of_typo3(code: str, write: Write) -> None:
    assert wrong(findings(write(code))) == {"pages: password"}


def test_sessions_in_settings_php_have_no_finding(write: Write, pair: Pair) -> None:
    """TYPO3 adds its own options to them, such as the name of a table."""
    server = f"'hostname' => '{ADDRESS}', 'port' => {pair.master.port}, 'database' => 2"
    options = f"[{server}, 'password' => '{pair.master.password}']"
    backend = r"TYPO3\\CMS\\Core\\Session\\Backend\\RedisSessionBackend"
    frontend = f"['backend' => '{backend}', 'options' => {options}]"
    folder = write("", f"<?php return ['SYS' => ['session' => ['FE' => {frontend}]]];")
    assert read(folder).sessions
    assert not [name for name in findings(folder) if name.startswith("sessions")]


def test_sessions_and_locks_are_tested_with_their_own_password(write: Write) -> None:
    folder = write("""
$caches['pages'] = ['backend' => $cache, 'options' => ['database' => 3] + $login + $server];
$system['session']['FE'] = ['backend' => $session,
    'options' => ['password' => 'an-old-one', 'database' => 2] + $login];
$system['locking']['redis'] = ['database' => 4] + $server;
""")
    assert wrong(findings(folder)) == {"sessions FE: password", "locks: password"}


def test_assignment_of_a_whole_entry_loses_its_groups(write: Write) -> None:
    assert wrong(findings(write(PAGES % 3, end=""))) == {"pages: groups"}
    assert not wrong(findings(write(PAGES % 3 + "$caches['pages']['groups'] = ['pages'];", end="")))


@pytest.mark.parametrize("extension", ["packages/shop", "vendor/acme/shop", "typo3conf/ext/shop"])
def test_redis_in_an_extension_is_reported_as_not_checked(extension: str, write: Write) -> None:
    folder = write("")
    path = folder / extension / "ext_localconf.php"
    path.parent.mkdir(parents=True)
    path.write_text("<?php // Redis\n$GLOBALS['TYPO3_CONF_VARS']['FE']['debug'] = false;")
    assert not read(folder).unread
    path.write_text(BEGIN + PAGES)
    report = findings(folder)
    assert report[f"{extension}/ext_localconf.php"].now == "mentions Redis, not checked"
    assert "Redis" not in report


def test_missing_database_is_wrong(write: Write) -> None:
    folder = write(
        "$caches['pages'] = ['backend' => $cache, 'options' => ['database' => 99] + $login];"
    )
    assert wrong(findings(folder)) == {"pages: database"}


def test_user_in_the_password_option_can_log_in(write: Write) -> None:
    folder = write("""
$login['password'] = ['pass' => $login['password'], 'user' => 'default'];
$caches['pages'] = ['backend' => $cache, 'options' => ['database' => 3] + $login];
""")
    assert not wrong(findings(folder))


def test_unset_variable_is_reported_and_can_be_supplied(write: Write) -> None:
    folder = write("""
if ($host = getenv('REDIS_HOST')) {
    $caches['pages'] = ['backend' => $cache,
        'options' => ['hostname' => $host, 'database' => 3, 'password' => 'an-old-one'] + $server];
}
""")
    report = findings(folder)
    assert not wrong(report)
    assert "--env" in report["environment: REDIS_HOST"].better
    assert wrong(findings(folder, REDIS_HOST=ADDRESS)) == {"pages: password"}


def test_missing_variable_with_a_url_is_no_wrong_address(write: Write) -> None:
    folder = write("""
$url = parse_url(getenv('REDIS_URL') ?: '');
$system['session']['FE'] = ['backend' => $session, 'options' => [
    'hostname' => $url['host'] ?? '', 'port' => $url['port'] ?? 6379,
    'password' => $url['pass'] ?? '', 'database' => (int)substr($url['path'] ?? '/0', 1)]];
""")
    report = findings(folder)
    assert not wrong(report)
    assert "environment: REDIS_URL" in report


def test_variable_with_an_unknown_value_is_no_wrong_password(write: Write) -> None:
    folder = write("""
$caches['pages'] = ['backend' => $cache,
    'options' => ['password' => getenv('REDIS_PASSWORD') ?: '', 'database' => 3] + $server];
""")
    secret = Php(variables={"REDIS_PASSWORD": None, "REDIS_HOST": ADDRESS})
    site = php.local_php(folder, secret)
    assert missing_variables(site) == ("REDIS_PASSWORD",)
    assert not [finding for finding in site_rules.check_typo3(site) if finding.is_wrong]
    unset = php.local_php(folder, Php(variables={"REDIS_HOST": ADDRESS}))
    assert [finding.setting for finding in site_rules.check_typo3(unset) if finding.is_wrong] == [
        "pages: password"
    ]


def test_variable_without_int_cast_is_wrong(write: Write) -> None:
    folder = write("""
$options = ['port' => getenv('REDIS_PORT'), 'database' => (int)getenv('REDIS_DATABASE')] + $login;
$caches['pages'] = ['backend' => $cache, 'options' => $options];
""")
    report = findings(folder)
    assert wrong(report) == {"pages: port"}
    assert "(int)" in report["pages: port"].better


def test_variables_are_found_in_the_code(write: Write) -> None:
    folder = write("""
// getenv('OF_A_COMMENT')
$env = static fn(string $name, string $otherwise = '') => getenv($name) ?: $otherwise;
if ($env('WITH_REDIS') === 'yes' || ($_SERVER['CACHE_KIND'] ?? '') === 'redis') {
    $caches['pages']['backend'] = $cache;
}
""")
    assert set(missing_variables(read(folder))) == {"WITH_REDIS", "CACHE_KIND"}


def test_switch_of_the_printed_settings_is_no_missing_variable(write: Write) -> None:
    folder = write(f"if (getenv('{typo3_settings.SWITCH}')) {{ return; }}" + PAGES % 3)
    assert not [name for name in findings(folder) if name.startswith("environment")]


INCLUDE = "require __DIR__ . '/redis.php';"


@pytest.mark.parametrize("mode", ["proxy", "sentinel"])
@pytest.mark.parametrize("variable", ["SMTP_HOST", "SESSION_DOMAIN"])
@pytest.mark.parametrize("include", [INCLUDE, ""], ids=["no password", "not included"])
def test_unrelated_variable_does_not_excuse_unused_printed_settings(
    mode: str, variable: str, include: str, write: Write, pair: Pair
) -> None:
    folder = write(f"$other = getenv('{variable}'); {include}")
    (folder / "config/system/redis.php").write_text(printed_settings(pair.master, mode, folder))
    report = findings(folder)
    assert wrong(report) == {"Redis"}
    assert variable not in str(report)


def test_variable_that_includes_the_printed_settings_is_missing(write: Write, pair: Pair) -> None:
    folder = write(f"if (getenv('STAGE') === 'live') {{ {INCLUDE} }}")
    (folder / "config/system/redis.php").write_text(printed_settings(pair.master, "proxy", folder))
    report = findings(folder)
    assert not wrong(report)
    assert "environment: STAGE" in report


def test_settings_can_read_platform_relationships(write: Write, pair: Pair) -> None:
    folder = write("""
if ($relationships = getenv('PLATFORM_RELATIONSHIPS')) {
    $redis = json_decode(base64_decode($relationships), true)['redis'][0];
    $caches['pages'] = ['backend' => $cache, 'options' => [
        'hostname' => $redis['host'], 'port' => $redis['port'], 'database' => 3]];
}
""")
    assert not wrong(findings(folder))
    servers = [{"host": ADDRESS, "port": pair.master.port}]
    text = base64.b64encode(json.dumps({"redis": servers}).encode()).decode()
    assert wrong(findings(folder, PLATFORM_RELATIONSHIPS=text)) == {"pages: password"}


def test_backends_of_extensions_are_recognised(write: Write) -> None:
    folder = write(r"""
$caches['pages'] = ['backend' => \Shop\KeyValueStore\KeyValueBackend::class,
    'options' => ['sentinel' => true, 'sentinel_host' => 'nobody.example', 'database' => 3]];
$caches['hash'] = ['backend' => \Shop\Cache\OwnBackend::class,
    'options' => ['predis' => ['parameters' => ['tcp://nobody.example:26379']]]];
$caches['rootline'] = ['backend' => \Shop\Cache\OwnRedisBackend::class,
    'options' => ['readTimeout' => 2, 'database' => 4] + $login];
""")
    site = read(folder)
    assert {cache.name for cache in site.caches} == {"pages", "hash", "rootline"}
    assert len(site.servers) == 1
    assert not wrong(findings(folder))


def test_class_without_namespace_is_that_of_typo3(write: Write) -> None:
    folder = write("""
$system['session']['FE'] = ['backend' => 'RedisSessionBackend',
    'options' => ['port' => '9', 'database' => 2] + $login];
""")
    assert "sessions FE: port" in wrong(findings(folder))


def test_locks_in_strategies_are_checked(write: Write) -> None:
    folder = write(r"""
$caches['pages'] = ['backend' => $cache, 'options' => ['database' => 3] + $login];
$system['locking']['strategies'][\Shop\Locking\RedisLockingStrategy::class] = [
    'options' => ['database' => 3, 'ttl' => 10] + $login];
""")
    assert findings(folder)["locks: database"].now == "3, shared with `pages`"


def test_options_of_locks_may_be_beside_their_priority(write: Write) -> None:
    folder = write(r"""
$system['locking']['strategies'][\Shop\Locking\RedisLockingStrategy::class] = [
    'priority' => 90, 'password' => 'an-old-one', 'database' => 3] + $server;
""")
    assert wrong(findings(folder)) == {"locks: password"}


def test_caches_in_the_same_database_are_one_finding(write: Write) -> None:
    folder = write("""
foreach (['pages', 'hash', 'rootline', 'extbase'] as $name) {
    $caches[$name] = ['backend' => $cache, 'options' => ['database' => 0] + $login + $server];
}
""")
    settings = [name for name in findings(folder) if name.endswith(": database")]
    assert settings == ["hash, pages, rootline, extbase: database"]


def test_settings_that_need_missing_packages_are_an_error(write: Write) -> None:
    folder = write(r"\TYPO3\CMS\Core\Core\Environment::getContext();")
    with pytest.raises(RedisHaError, match=r"`composer install`, or name the installed site"):
        read(folder)


def test_version_comes_from_composer_files(write: Write) -> None:
    folder = write("")
    (folder / "composer.json").write_text('{"require": {"typo3/cms-core": "^13.4"}}')
    assert read(folder).typo3 == "13.4"
    lock = {"packages": [{"name": "typo3/cms-core", "version": "v12.4.45"}]}
    (folder / "composer.lock").write_text(json.dumps(lock))
    assert read(folder).typo3 == "12.4.45"


def test_repository_without_settings_php_is_read(write: Write) -> None:
    folder = write(PAGES % 3)
    (folder / "composer.json").write_text("{}")
    (folder / "config" / "system" / "settings.php").unlink()
    assert [cache.name for cache in read(folder).caches] == ["pages"]


def test_typo3_11_is_an_error(tmp_path: Path) -> None:
    (tmp_path / "public" / "typo3conf").mkdir(parents=True)
    (tmp_path / "public" / "typo3conf" / "LocalConfiguration.php").write_text("<?php return [];")
    with pytest.raises(RedisHaError, match=r"TYPO3 11 or older, .*: name a site of TYPO3 12\.4"):
        read(tmp_path)


OLD_NAMES = {
    "settings.php": "LocalConfiguration.php",
    "additional.php": "AdditionalConfiguration.php",
}


def move_to_old_folder(folder: Path, *names: str) -> None:
    """Give settings files the places and names of TYPO3 11."""
    old = folder / "public" / "typo3conf"
    old.mkdir(parents=True, exist_ok=True)
    for name in names:
        (folder / "config" / "system" / name).rename(old / OLD_NAMES[name])


@pytest.mark.parametrize("names", [("additional.php",), tuple(OLD_NAMES)], ids=["one", "both"])
def test_old_settings_files_of_typo3_12_are_read(names: tuple[str, ...], write: Write) -> None:
    """TYPO3 12 and 13 move them at the next request."""
    folder = write(PAGES % 3)
    (folder / "composer.json").write_text('{"require": {"typo3/cms-core": "^12.4 || ^13.4"}}')
    move_to_old_folder(folder, *names)
    assert [cache.name for cache in read(folder).caches] == ["pages"]


@pytest.mark.parametrize(
    ("version", "error"),
    [
        ("11.5.41", r"TYPO3 11\.5\.41, because of .*: name a site of TYPO3 12\.4"),
        ("14.3.0", r"TYPO3 14 does not read .*: move it to config/system/settings\.php"),
    ],
)
def test_old_settings_files_of_other_versions_are_an_error(
    version: str, error: str, write: Write
) -> None:
    folder = write("")
    move_to_old_folder(folder, *OLD_NAMES)
    core = folder / "public" / "typo3" / "sysext" / "core" / "Classes" / "Information"
    core.mkdir(parents=True)
    (core / "Typo3Version.php").write_text(f"<?php const VERSION = '{version}';")
    with pytest.raises(RedisHaError, match=error):
        read(folder)


@pytest.mark.parametrize("path", ["site/config/system", "site/config/system/settings.php", "."])
def test_error_suggests_the_folder_of_the_site(path: str, write: Write) -> None:
    folder = write("")
    with pytest.raises(RedisHaError, match=f"no TYPO3 here: .*; name {folder}$"):
        read(folder.parent / path)


def test_error_of_composer_platform_check_is_quoted(write: Write) -> None:
    folder = write("")
    (folder / "vendor").mkdir()
    error = "Composer detected issues in your platform: PHP >= 9.9 is needed"
    code = f"<?php fwrite(STDERR, '{error}'); trigger_error('{error}', E_USER_ERROR);"
    (folder / "vendor" / "autoload.php").write_text(code)
    with pytest.raises(
        RedisHaError, match=r"PHP >= 9\.9 is needed.*select the PHP of the site with `--php`"
    ):
        read(folder)


def test_option_selects_another_php(write: Write, tmp_path: Path) -> None:
    program(tmp_path / "bin", "php-of-the-site", 'echo "$0" >&2; exec php "$@"')
    folder = write("")
    command = f"{tmp_path}/bin/php-of-the-site -d memory_limit=64M"
    assert php.local_php(folder, Php(command)) == read(folder)
    with pytest.raises(RedisHaError, match="cannot run `php-of-nobody`"):
        php.local_php(folder, Php("php-of-nobody"))


DOCKER = """
[ "$1" = inspect ] && { echo '["REDIS_HOST=%s", "A=b=c"]'; exit; }
[ "$3" = ddev-shop-web ] || { echo "No such container: $3" >&2; exit 1; }
shift 3; [ "$1" = true ] && exit
cd %s; exec "$1" -- "$(echo "$3" | sed 's#^/var/www/html#.#')"
"""


def test_containers_and_ddev_projects_use_their_own_php(
    write: Write, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    folder = write(
        "$caches['pages'] = ['backend' => $cache, 'options' => ['database' => 3] + $login];"
    )
    program(tmp_path / "bin", "docker", DOCKER % (ADDRESS, folder))
    monkeypatch.setenv("PATH", f"{tmp_path / 'bin'}{os.pathsep}{os.environ['PATH']}")
    expected = php.local_php(folder)
    default = Php()
    assert typo3_cli.read_site(None, "docker://ddev-shop-web", default) == expected  # type: ignore[arg-type]
    (folder / ".ddev").mkdir()
    (folder / ".ddev" / "config.yaml").write_text("name: shop\nweb_environment: [A=b]\n")
    assert typo3_cli.read_site(None, str(folder), default) == expected  # type: ignore[arg-type]
    variables = typo3_cli.find_php("", "docker://anybody").variables
    assert variables == {"REDIS_HOST": ADDRESS, "A": "b=c"}
    assert typo3_cli.find_php("", str(folder)).variables == {"IS_DDEV_PROJECT": "true", "A": "b"}
    with pytest.raises(RedisHaError, match="No such container: nobody"):
        typo3_cli.read_site(None, "docker://nobody", default)  # type: ignore[arg-type]
