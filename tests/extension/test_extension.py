"""The Sentinel library for PHP with real servers, and the package of the TYPO3 extension."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from redis_ha import __version__, tool
from redis_ha.optional.typo3 import extension
from redis_ha.providers import local

HERE = Path(__file__).parent
PHP_TESTS = [
    f"{suite}/{path.name}"
    for suite in ("sentinel", "typo3")
    for path in sorted((HERE / suite).glob("*Test.php"))
]
LOAD = r"""
[, $folder] = $argv;
$package = json_decode(file_get_contents("$folder/composer.json"), true);
spl_autoload_register(function ($class) use ($folder, $package) {
    foreach ($package['autoload']['psr-4'] as $prefix => $source) {
        $name = str_replace('\\', '/', substr($class, strlen($prefix)));
        if (str_starts_with($class, $prefix) && is_file("$folder/$source$name.php")) {
            require "$folder/$source$name.php";
        }
    }
});
echo new RedisHa\Sentinel\Address('::1', 6379);
"""


@pytest.mark.parametrize("file", PHP_TESTS)
def test_the_library_and_the_extension_pass_their_php_tests(file: str) -> None:
    # The runners of GitHub have PHPUnit 8 in /usr/local/bin, which is too old for these tests.
    phpunit = tool.locate("/usr/bin/phpunit") or tool.locate("phpunit")
    assert phpunit, "no phpunit: apt-get install phpunit"
    command = ("php", "-d", "apc.enable_cli=1", phpunit, "--configuration", "phpunit.xml", file)
    environment = os.environ | {"REDIS_HA_SERVER": str(local.locate_server())}
    done = subprocess.run(
        command, cwd=HERE, env=environment, capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout + done.stderr


def test_the_package_includes_the_library(tmp_path: Path) -> None:
    package = extension.build(tmp_path)
    site = tmp_path / "site"
    subprocess.run((sys.executable, "-m", "zipfile", "-e", package, site), check=True)
    loaded = subprocess.run(
        ("php", "-r", LOAD, "--", site), capture_output=True, text=True, check=True
    )
    assert loaded.stdout == "[::1]:6379"
    for name in ("composer.json", "ext_emconf.php", "Documentation/guides.xml"):
        assert __version__ in (site / name).read_text()


def test_the_runner_of_typo3s_tests_names_a_missing_server(tmp_path: Path) -> None:
    (tmp_path / "Tests").mkdir()
    command = (tool.locate("php"), HERE / "core/run.php", tmp_path)
    variables = {"PATH": str(tmp_path)}
    done = subprocess.run(command, env=variables, capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr.partition(":")[0]) == (2, "no Redis server")
