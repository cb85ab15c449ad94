"""Write the settings that the tool prints for TYPO3."""

from pathlib import Path
from typing import Any

from redis_ha import inventory
from redis_ha.optional.typo3 import settings as typo3_settings
from redis_ha.optional.typo3.role import PASSWORD_FILE
from redis_ha.optional.typo3.versions import Typo3Version
from tests.php.servers import ADDRESS, Server
from tests.typo3.conftest import PASSWORD
from tests.unit import builders


def write_settings(version: Typo3Version, redis: Server, folder: Path, **options: Any) -> Path:
    """Write the printed settings, with the port and the password file of the test's Redis."""
    environment = builders.folders(folder, inventory.load("default"))
    request = typo3_settings.SettingsRequest(version, "proxy", packages=version.packages, **options)
    text = typo3_settings.settings_file(environment, request)
    password_file = folder / "redis-password"
    password_file.write_text(f"{PASSWORD}\n")
    for old, new in (
        (f"'{PASSWORD_FILE}'", f"'{password_file}'"),
        ("'hostname' => '127.0.0.21'", f"'hostname' => '{ADDRESS}'"),
        ("'port' => 6379", f"'port' => {redis.port}"),
    ):
        assert old in text
        text = text.replace(old, new)
    (path := folder / "redis.php").write_text(text)
    return path
