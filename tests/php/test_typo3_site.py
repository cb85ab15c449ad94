"""The report on a TYPO3 site's settings: values and types, but no passwords."""

import json
import os
import subprocess
from pathlib import Path
from shutil import which
from typing import Any

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.optional.typo3.check import php
from redis_ha.optional.typo3.check.site_rules import check_typo3
from tests.php.servers import Pair
from tests.unit.builders import program


def create_report(folder: Path) -> Any:
    result = subprocess.run(
        ("php", "--", folder),
        input=php.site_program(),
        capture_output=True,
        text=True,
        check=False,
    )
    assert result.stderr == f"{php.BEGUN}\n"
    return json.loads(result.stdout)


def test_report_has_values_and_types_but_no_passwords(typo3: Path, pair: Pair) -> None:
    report = create_report(typo3)
    options = report["caches"]["pages"]["options"]
    assert report["caches"].keys() == {"pages"}
    common = {"empty": False, "variables": {}}
    assert options["database"] == common | {"kind": "string", "value": "5"}
    assert options["port"]["value"] == pair.master.port
    assert options["password"] == options["secretive"] == common | {"kind": "string"}
    assert report["locks"] == {}
    assert report["modes"]["settings.php"] == 0o664
    text = json.dumps(report)
    assert all(
        secret not in text for secret in (pair.master.password, "of-the-database", "of-nobody")
    )


def test_report_has_properties_of_the_server(typo3: Path, pair: Pair) -> None:
    with pair.master.configured(maxmemory_policy="allkeys-lru", maxmemory="1gb"):
        with pair.master.client as client:
            client.set("expires", "", ex=600)
        (server,) = create_report(typo3)["servers"].values()
    expected = {"policy": "allkeys-lru", "role": "master", "replicas": 1, "direct": True}
    assert server | expected | {"has_expiring_keys": True} == server
    assert 0 < server["used_memory"] < server["maxmemory"] == 1 << 30


@pytest.mark.parametrize("stage", ["password", "connect"])
def test_failed_connection_is_reported_without_the_password(
    typo3: Path, pair: Pair, stage: str
) -> None:
    path = typo3 / "config" / "system" / "additional.php"
    old, new = {
        "password": (pair.master.password, "not-the-password"),
        "connect": (f"'port' => {pair.master.port}", "'port' => 1"),
    }[stage]
    path.write_text(path.read_text().replace(old, new))
    report = create_report(typo3)
    failure = report["caches"]["pages"]["failure"]
    assert failure["stage"] == stage
    assert failure["why"]
    text = json.dumps(report)
    assert all(secret not in text for secret in ("not-the-password", pair.master.password))


def test_findings_of_a_site_with_wrong_settings(typo3: Path) -> None:
    findings = check_typo3(php.local_php(typo3))
    wrong = {finding.setting for finding in findings if finding.is_wrong}
    assert wrong == {"pages: database", "pages: secretive", "pages: groups"}
    others = {finding.setting for finding in findings if not finding.is_wrong}
    assert {"pages: connectionTimeout", "scheduler: garbage of caches", "settings.php"} <= others


def test_folder_without_a_site_is_an_error(tmp_path: Path) -> None:
    with pytest.raises(RedisHaError, match=r"no TYPO3 here: no config/system/settings\.php"):
        php.local_php(tmp_path)
    with pytest.raises(RedisHaError, match="no such folder"):
        php.local_php(tmp_path / "nosuch")


@pytest.mark.parametrize("name", ["config", "config/system/settings.php"])
def test_unreadable_settings_are_an_error(
    name: str, typo3: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    if not os.geteuid():  # without these capabilities, file modes apply to root too
        command = f'exec setpriv --bounding-set=-dac_override,-dac_read_search {which("php")} "$@"'
        program(typo3 / "bin", "php", command)
        monkeypatch.setenv("PATH", str(typo3 / "bin"), prepend=":")
    (typo3 / name).chmod(0)
    with pytest.raises(RedisHaError, match=f"/{name}: the account `\\w+` may not read it"):
        php.local_php(typo3)
    (typo3 / name).chmod(0o700)


def test_old_php_is_an_error(typo3: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    text = php.site_program().replace("80100", "990000")
    monkeypatch.setattr(php, "site_program", lambda *_: text)
    with pytest.raises(RedisHaError, match=r"needs PHP 8\.1 or newer"):
        php.local_php(typo3)


@pytest.mark.parametrize(
    ("code", "error"),
    [
        pytest.param("<?php\nreturn [;", "additional.php, line 2: syntax error", id="syntax error"),
        pytest.param(
            "<?php throw new RuntimeException('not today');", "line 1: not today", id="exception"
        ),
        pytest.param("<?php exit(3);", "PHP fails while reading the settings: status 3", id="exit"),
    ],
)
def test_error_in_the_settings_is_reported(typo3: Path, code: str, error: str) -> None:
    (typo3 / "config" / "system" / "additional.php").write_text(code)
    with pytest.raises(RedisHaError, match=error):
        php.local_php(typo3)
