"""A TYPO3 site that consists of settings only, with a running Redis."""

from pathlib import Path
from typing import Any

from redis_ha import inventory
from redis_ha.optional.typo3 import settings as typo3_settings
from redis_ha.optional.typo3.versions import VERSIONS
from tests.php.servers import ADDRESS, Server
from tests.unit import builders

SETTINGS = """<?php
return ['DB' => ['Connections' => ['Default' => [
    'driver' => 'mysqli', 'host' => '127.0.0.1', 'port' => 1,
    'user' => 'site', 'password' => 'of-the-database']]]];
"""
ADDITIONAL = """<?php
$backend = 'TYPO3\\\\CMS\\\\Core\\\\Cache\\\\Backend\\\\RedisBackend';
$server = ['hostname' => '%(host)s', 'port' => %(port)s, 'password' => '%(password)s'];
$system = &$GLOBALS['TYPO3_CONF_VARS']['SYS'];
$system['caching']['cacheConfigurations']['pages'] = [
    'backend' => $backend, 'options' => ['database' => '5', 'secretive' => 'of-nobody'] + $server];
$system['caching']['cacheConfigurations']['hash'] = ['backend' => 'Other'];
$system['session']['FE'] = [
    'backend' => 'RedisSessionBackend', 'options' => ['database' => 6] + $server];
$system['locking']['redis'] = ['database' => 3, 'disabled' => true] + $server;
echo 'the output of the site is not part of the report';
"""


def write(folder: Path, server: Server) -> None:
    """Write the settings. Some are wrong, and everybody may read them."""
    system = folder / "config" / "system"
    system.mkdir(parents=True)
    (system / "settings.php").write_text(SETTINGS)
    values = {"host": ADDRESS, "port": server.port, "password": server.password}
    (system / "additional.php").write_text(ADDITIONAL % values)
    (system / "settings.php").chmod(0o664)


def printed_settings(server: Server, mode: str, folder: Path, **options: Any) -> str:
    """Return the code that `typo3.settings` prints, with its password file in a folder."""
    request = typo3_settings.SettingsRequest(
        VERSIONS["12.4"],
        mode,
        caches=("pages",),
        server=typo3_settings.external_address(ADDRESS, server.port),
        files=typo3_settings.SiteFiles.inside(str(folder)),
        **options,
    )
    environment = builders.folders(folder, inventory.load("default"))
    return typo3_settings.settings_file(environment, request)
