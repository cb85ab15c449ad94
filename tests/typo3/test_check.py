"""The check of a real TYPO3 with the printed settings."""

from pathlib import Path

import pytest

from redis_ha.optional.typo3.check import php, site_rules
from redis_ha.optional.typo3.versions import VERSIONS, Typo3Version
from tests.php.servers import ADDRESS, Server
from tests.typo3.conftest import Site, empty_settings
from tests.typo3.printed_settings import write_settings

SETTINGS = "<?php return ['SYS' => ['encryptionKey' => '0', 'caching' => []]];\n"
EXPECTED = {"TYPO3", "scheduler: garbage of caches", "default_socket_timeout"}
"""Findings that do not depend on the settings."""

BEGIN = r"""<?php
use TYPO3\CMS\Core\Cache\Backend\RedisBackend;
use TYPO3\CMS\Core\Session\Backend\RedisSessionBackend;
$server = ['hostname' => '%s', 'port' => %d, 'password' => '%s'];
$system = &$GLOBALS['TYPO3_CONF_VARS']['SYS'];
$caches = &$system['caching']['cacheConfigurations'];
"""
COMMON = {
    "cache names of TYPO3 9": (
        """
foreach (['cache_pages', 'cache_hash'] as $index => $name) {
    $options = ['database' => $index + 1] + $server;
    $caches[$name] = ['backend' => RedisBackend::class, 'options' => $options];
}
""",
        {"cache_pages, cache_hash"},
    ),
    "a subclass with its own option": (
        """
class_exists('ReadTimeoutBackend', false)
    || eval('class ReadTimeoutBackend extends ' . RedisBackend::class
        . '{ protected function setReadTimeout(int $seconds): void {} }');
$caches['pages'] = ['backend' => 'ReadTimeoutBackend', 'groups' => ['pages'],
    'options' => ['readTimeout' => 2, 'connectionTimeout' => 1, 'database' => 1] + $server];
""",
        set(),
    ),
    "a whole entry, as TYPO3's manual assigns it": (
        """
$caches['pages'] = ['backend' => RedisBackend::class,
    'options' => ['connectionTimeout' => 1, 'database' => 1] + $server];
""",
        {"pages: groups"},
    ),
    "sessions with the defaults of core": (
        """
$system['session']['FE']['backend'] = RedisSessionBackend::class;
$system['session']['FE']['options'] += ['database' => 2] + $server;
""",
        set(),
    ),
}
"""Code of `additional.php`, and the expected findings."""


def write_site(folder: Path, additional: str) -> None:
    system = empty_settings(folder)
    for name, text in (("settings.php", SETTINGS), ("additional.php", additional)):
        (system / name).write_text(text)
        (system / name).chmod(0o640)


@pytest.mark.needs("TYPO3")
@pytest.mark.parametrize(("code", "settings"), COMMON.values(), ids=COMMON)
def test_common_settings_have_no_other_findings(
    code: str, settings: set[str], site: Site, redis: Server
) -> None:
    folder = site("13.4")
    write_site(folder, BEGIN % (ADDRESS, redis.port, redis.password) + code)
    with redis.client as client:
        client.config_set("maxmemory-policy", "volatile-ttl", "maxmemory", "1gb")
    findings = site_rules.check_typo3(php.local_php(folder))
    assert {finding.setting for finding in findings} - EXPECTED == settings


OTHER_TYPES = {
    "port": "'%d'",
    "database": "'1'",
    "persistentConnection": "1",
    "connectionTimeout": "'1'",
    "compression": "1",
    "compressionLevel": "'5'",
    "defaultLifetime": "'3600'",
}
"""For each option of caches a value of another type, as settings have them."""


@pytest.mark.needs("TYPO3")
@pytest.mark.parametrize("version", VERSIONS.values(), ids=VERSIONS)
def test_only_lenient_options_accept_other_types(
    version: Typo3Version, site: Site, redis: Server
) -> None:
    caches = "".join(
        f"$caches['{name}'] = ['backend' => RedisBackend::class,"
        f" 'options' => ['{name}' => {value.replace('%d', str(redis.port))}] + $server];\n"
        for name, value in OTHER_TYPES.items()
    )
    folder = site(version.name)
    write_site(folder, BEGIN % (ADDRESS, redis.port, redis.password) + caches)
    accepted = {part.name for part in php.local_php(folder).caches if not part.failure}
    assert accepted == set(version.lenient)


@pytest.mark.needs("TYPO3")
@pytest.mark.parametrize("version", VERSIONS.values(), ids=VERSIONS)
def test_printed_settings_have_no_other_findings(
    version: Typo3Version, site: Site, redis: Server, tmp_path: Path
) -> None:
    folder = site(version.name)
    write_site(folder, write_settings(version, redis, tmp_path).read_text())
    with redis.client as client:
        client.config_set("maxmemory-policy", "volatile-ttl", "maxmemory", "1gb")
    report = php.local_php(folder)
    assert report.version is version
    assert {cache.name for cache in report.caches} == set(version.caches)
    assert {finding.setting for finding in site_rules.check_typo3(report)} <= EXPECTED
