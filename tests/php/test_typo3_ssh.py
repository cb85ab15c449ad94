"""The settings of a TYPO3 site on another machine, read with OpenSSH and that machine's PHP."""

import shutil
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path

import pytest

from redis_ha import tool
from redis_ha.errors import ProviderError, RedisHaError, Unreachable
from redis_ha.finding import Finding
from redis_ha.optional.typo3.check import php
from redis_ha.optional.typo3.check.site import SshLocation
from redis_ha.optional.typo3.check.site_rules import check_typo3
from redis_ha.providers import ssh_keys
from tests.php.servers import Pair
from tests.unit.builders import program
from tests.unit.nodes.sshd import served

HOST = "shop"
SSH_CONFIG = """
Host {host}
HostName 127.0.0.1
Port {port}
User {user}
IdentityFile {folder}/login
IdentitiesOnly yes
UserKnownHostsFile {folder}/known_hosts
GlobalKnownHostsFile /dev/null
"""
Machine = Callable[..., AbstractContextManager[None]]


@pytest.fixture
def machine(tmp_path_factory: pytest.TempPathFactory, monkeypatch: pytest.MonkeyPatch) -> Machine:
    """Return a function that starts an SSH server, known to OpenSSH as `shop`."""
    folder = tmp_path_factory.mktemp("machine")
    _, host_key = ssh_keys.ensure_key(folder / "host")
    ssh_keys.ensure_key(folder / "login")
    program(folder / "bin", "ssh", f'exec {tool.locate("ssh")} -F "{folder}/config" "$@"')
    monkeypatch.setenv("PATH", str(folder / "bin"), prepend=":")

    @contextmanager
    def running(
        user: str = "ops", path: str = "/usr/bin:/bin", known: str = host_key
    ) -> Iterator[None]:
        with served(folder / "host", folder / "login", {"PATH": path}) as port:
            ssh_keys.write_known_hosts(folder / "known_hosts", {f"[127.0.0.1]:{port}": known})
            text = SSH_CONFIG.format(host=HOST, port=port, user=user, folder=folder)
            (folder / "config").write_text(text)
            yield

    return running


def check(place: Path | SshLocation) -> list[Finding]:
    site = php.php_over_ssh(place) if isinstance(place, SshLocation) else php.local_php(place)
    return check_typo3(site)


def test_findings_over_ssh_equal_local_ones(machine: Machine, typo3: Path, pair: Pair) -> None:
    with machine(), pair.master.configured(maxmemory_policy="allkeys-lru", maxmemory="1gb"):
        findings = check(SshLocation(HOST, str(typo3)))
        assert findings == check(typo3)
    address = f"127.0.0.1:{pair.master.port}"
    assert {"pages: database", f"{address}: maxmemory-policy"} <= {
        finding.setting for finding in findings if finding.is_wrong
    }


def test_shell_characters_in_the_path_and_a_greeting_do_no_harm(
    machine: Machine, typo3: Path, tmp_path: Path
) -> None:
    folder = tmp_path / "it's $HOME `id`"
    (folder / "config").parent.mkdir()
    (folder / "config").symlink_to(typo3 / "config")
    program(tmp_path / "bin", "php", 'echo "a greeting"; exec /usr/bin/php "$@"')
    with machine(path=f"{tmp_path / 'bin'}:/usr/bin:/bin"):
        assert check(SshLocation(HOST, str(folder))) == check(typo3)


def test_refused_login_is_an_error(machine: Machine, typo3: Path) -> None:
    with (
        machine(user="stranger"),
        pytest.raises(Unreachable, match=r"shop: SSH failed: .*denied"),
    ):
        check(SshLocation(HOST, str(typo3)))


def test_wrong_host_key_is_an_error(machine: Machine, typo3: Path) -> None:
    with machine(known="ssh-ed25519 AAAA"), pytest.raises(Unreachable, match="Host key verif"):
        check(SshLocation(HOST, str(typo3)))


def test_unreachable_machine_is_an_error(machine: Machine) -> None:
    with machine():
        pass
    with pytest.raises(Unreachable, match=r"^shop: SSH failed: .*refused$"):
        check(SshLocation(HOST, "/srv/site"))


def test_missing_php_is_an_error(machine: Machine, typo3: Path) -> None:
    with machine(path="/nonexistent"), pytest.raises(ProviderError) as error:
        check(SshLocation(HOST, str(typo3)))
    assert str(error.value).startswith("shop: PHP does not start: ")
    assert "not found" in str(error.value)


def test_missing_site_is_an_error(machine: Machine, typo3: Path) -> None:
    with machine():
        with pytest.raises(RedisHaError, match=r"^shop: /nosuch: no such folder"):
            check(SshLocation(HOST, "/nosuch"))
        shutil.rmtree(typo3 / "config")
        with pytest.raises(RedisHaError, match=r"^shop: .*: no TYPO3 here: "):
            check(SshLocation(HOST, str(typo3)))


def test_exit_in_the_settings_is_no_ssh_error(machine: Machine, typo3: Path) -> None:
    (typo3 / "config" / "system" / "additional.php").write_text("<?php exit(255);")
    with (
        machine(),
        pytest.raises(ProviderError, match="PHP fails while reading the settings: status 255"),
    ):
        check(SshLocation(HOST, str(typo3)))
