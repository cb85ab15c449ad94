"""The syntax of all PHP files, and sessions on the command line."""

import json
import os
import subprocess
from pathlib import Path

import pytest

from redis_ha.templates import PROJECT
from tests.php.servers import PHP, Site

FILES = sorted([*PHP.rglob("*.php"), *Path(__file__).parent.rglob("*.php")])
PREPEND = PHP / "prepend.php"
COUNTER = """
session_id('commandline');
session_start();
$_SESSION['count'] = ($_SESSION['count'] ?? 0) + 1;
echo json_encode($_SESSION);
"""
CATCH = """
try {
    session_start();
} catch (RedisHa\\Unavailable $unavailable) {
    echo json_encode(['message' => $unavailable->getMessage(), 'trace' => (string) $unavailable]);
}
"""


def run_php(site: Site, code: str) -> subprocess.CompletedProcess[str]:
    """Run code on the command line, with the sessions of the pool."""
    command = ("php", "-d", "error_reporting=-1", "-r", f"require '{PREPEND}'; {code}")
    env = os.environ | {"REDIS_HA_SESSIONS": str(site.path)}
    return subprocess.run(command, env=env, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("path", FILES, ids=lambda path: str(path.relative_to(PROJECT)))
def test_syntax_is_valid_and_types_are_strict(path: Path) -> None:
    command = ("php", "--no-php-ini", "-l", str(path))  # loading extensions takes most of the time
    result = subprocess.run(command, capture_output=True, text=True, check=False)
    assert result.returncode == 0, result.stdout
    # TYPO3's extension repository refuses the declaration in this file.
    assert path.name == "ext_emconf.php" or "declare(strict_types=1);" in path.read_text()


def test_command_line_keeps_its_session(site: Site) -> None:
    assert [json.loads(run_php(site, COUNTER).stdout)["count"] for _ in range(2)] == [1, 2]


def test_command_line_gets_an_exception_without_the_password(site: Site) -> None:
    site.configure(port=1, read_timeout_s=0.1)
    result = run_php(site, CATCH)
    exception = json.loads(result.stdout.splitlines()[-1])
    assert exception["message"].startswith("127.0.0.1:1: ")
    assert site.settings["password"] not in exception["trace"] + result.stdout + result.stderr
