"""Passwords appear only in private files of this user."""

import re
import shutil
import stat
import subprocess
from contextlib import suppress
from pathlib import Path

import pytest

from redis_ha.nodes.environment import opened
from redis_ha.optional.web.role import VERSIONS
from redis_ha.templates import PROJECT
from redis_ha.tool import locate
from tests.contract.conftest import RunningEnvironment
from tests.contract.inv import COMMAND, Inv, environment

CONSOLE_FILES = (
    {"local-development.json"} if shutil.which("node") and shutil.which("npm") else set()
)
HAS_PHP = any(locate(f"php-fpm{version}") for version in ("", *VERSIONS))
SITE_FILES = {"sessions.json"} if locate("nginx") and HAS_PHP else set()
FILES_WITH_PASSWORDS = (
    {"secrets.json", "proxy.json", "redis.conf", "sentinel.conf", "guard.conf"}
    | CONSOLE_FILES
    | SITE_FILES
)
"""The only files that contain passwords."""


@pytest.mark.parametrize("words", [("render",), ("diff",), ("diff", "--json"), ("status",)])
def test_output_has_no_passwords(words: tuple[str, ...], inv: Inv) -> None:
    result = inv(*words)
    assert result.status == 0
    assert not [secret for secret in inv.secrets if secret in result.out + result.err]


def test_files_with_key_names_are_private(inv: Inv, tmp_path: Path) -> None:
    reports = PROJECT / "reports"
    earlier = {*reports.glob("memory-*")}
    with (output := tmp_path / "memory.json").open("w") as file:
        output.chmod(0o644)
        command = (*COMMAND, "memory", "--json", *inv.options)
        subprocess.run(command, stdout=file, env=environment(), umask=0o022, check=True)
    files = [output, *{*reports.glob("memory-*")} - earlier]
    assert [stat.S_IMODE(file.stat().st_mode) for file in files] == [0o600] * 3


def test_render_masks_passwords(inv: Inv) -> None:
    assert "\nrequirepass ********\n" in inv("render").out


def test_command_lines_have_no_passwords(running_environment: RunningEnvironment) -> None:
    lines = running_environment.command_lines
    assert any(b"2-configure.sh" in line for line in lines)  # short commands were sampled too
    for secret in running_environment.inv.secrets:
        assert not [line for line in lines if secret.encode() in line]


def test_errors_mask_a_password_that_redis_quotes_from_its_file(inv: Inv) -> None:
    path = inv.folder / "redis3/etc/redis/redis.conf"
    text = path.read_text()
    (line,) = (line for line in text.splitlines() if line.startswith("requirepass "))
    path.write_text(text.replace(line, f"{line} more"))
    try:
        refused = inv("restart")
        with opened(str(inv.inventory), inv.provider) as environment:
            environment.node("redis3").units.kill("redis")
        result = inv("restart")
    finally:
        path.write_text(text)
        (inv.folder / "redis3/var/log/redis.log").write_text("")  # it has the password
        assert inv("up").status == 0
    assert (refused.status, result.status) == (2, 2)
    assert "requirepass ********" in refused.error
    assert "it was left running" in refused.error
    assert (
        "redis3: redis is not running; its log ends with: Reading the configuration file"
        in result.error
    )
    assert "requirepass ********" in result.error
    assert not [secret for secret in inv.secrets if secret in result.out + result.err]


def test_only_private_files_have_passwords(inv: Inv) -> None:
    assert inv("sentinel").status == 0  # writes a record
    secrets = [secret.encode() for secret in inv.secrets]
    modes = modes_of_secrets([*inv.folder.rglob("*"), *(PROJECT / "reports").iterdir()], secrets)
    # A server that is killed while it saves its configuration leaves a temporary file.
    names = {re.sub(r"(?<=\.conf)\.\w{6}$", "", path.name) for path in modes}
    assert names == FILES_WITH_PASSWORDS
    assert set(modes.values()) == {0o600}
    assert stat.S_IMODE(inv.folder.stat().st_mode) == 0o700


def modes_of_secrets(paths: list[Path], secrets: list[bytes]) -> dict[Path, int]:
    """Return the mode of each file that contains a secret."""
    modes = {}
    for path in filter(Path.is_file, paths):
        with suppress(FileNotFoundError):  # a guard has just renamed its new note
            content = path.read_bytes()
            if any(secret in content for secret in secrets):
                modes[path] = stat.S_IMODE(path.stat().st_mode)
    return modes
