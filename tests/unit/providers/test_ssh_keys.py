"""SSH keys, host keys and logins."""

import json
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from socket import create_server

import pytest
from paramiko import Ed25519Key
from paramiko.hostkeys import HostKeys

from redis_ha.errors import ProviderError
from redis_ha.providers import Ssh, ssh_keys
from redis_ha.providers.ssh_keys import parse_ssh_config
from redis_ha.templates import PROJECT


def test_key_is_created_once_as_a_private_file(tmp_path: Path) -> None:
    path = tmp_path / "id"
    private, public = ssh_keys.ensure_key(path)
    assert ssh_keys.ensure_key(path) == (private, public)
    assert path.stat().st_mode & 0o777 == 0o600
    loaded = Ed25519Key.from_private_key_file(str(path))
    assert public == f"{loaded.get_name()} {loaded.get_base64()}"


def test_every_path_has_another_key(tmp_path: Path) -> None:
    assert ssh_keys.ensure_key(tmp_path / "one") != ssh_keys.ensure_key(tmp_path / "two")


def test_known_hosts_has_the_key_of_each_address(tmp_path: Path) -> None:
    public = {f"192.0.2.{n}": ssh_keys.ensure_key(tmp_path / f"host{n}")[1] for n in (1, 2)}
    path = tmp_path / "known_hosts"
    ssh_keys.write_known_hosts(path, public)
    loaded = HostKeys(str(path))
    for address, line in public.items():
        entry = loaded.lookup(address)
        assert entry is not None
        assert [f"{kind} {key.get_base64()}" for kind, key in entry.items()] == [line]


@pytest.fixture
def keys(monkeypatch: pytest.MonkeyPatch) -> dict[str, str]:
    """Return the host keys by address; the test adds them."""
    host_keys: dict[str, str] = {}
    monkeypatch.setattr(ssh_keys, "read_host_key", lambda address, port: host_keys[address])
    return host_keys


def test_host_key_is_saved_at_the_first_connection(keys: dict[str, str], tmp_path: Path) -> None:
    known = tmp_path / "known_hosts"
    way = Ssh("10.0.0.11", "vagrant", Path("key"), known)
    keys["10.0.0.11"] = "ssh-ed25519 FIRST"
    ssh_keys.pin_host_keys(tmp_path, {"id-1": way})
    keys["10.0.0.11"] = "ssh-ed25519 SOMEBODY-ELSE"
    ssh_keys.pin_host_keys(tmp_path, {"id-1": way})
    assert known.read_text() == "10.0.0.11 ssh-ed25519 FIRST\n"
    assert json.loads((tmp_path / "host_keys.json").read_text()) == {"id-1": "ssh-ed25519 FIRST"}


def test_new_machine_has_a_new_key(keys: dict[str, str], tmp_path: Path) -> None:
    way = Ssh("10.0.0.11", "vagrant", Path("key"), tmp_path / "known_hosts", port=2222)
    for number in (1, 2):
        keys["10.0.0.11"] = f"ssh-ed25519 KEY{number}"
        ssh_keys.pin_host_keys(tmp_path, {f"id-{number}": way})
    assert way.known_hosts.read_text() == "[10.0.0.11]:2222 ssh-ed25519 KEY2\n"


def test_key_stays_if_the_address_changes(keys: dict[str, str], tmp_path: Path) -> None:
    way = Ssh("10.0.0.11", "vagrant", Path("key"), tmp_path / "known_hosts")
    keys["10.0.0.11"] = "ssh-ed25519 KEY"
    ssh_keys.pin_host_keys(tmp_path, {"id-1": way})
    ssh_keys.pin_host_keys(tmp_path, {"id-1": replace(way, address="10.0.0.12")})
    assert way.known_hosts.read_text() == "10.0.0.12 ssh-ed25519 KEY\n"


@contextmanager
def greeting(words: bytes) -> Iterator[int]:
    """Send a greeting to the first client; yield the port."""
    with create_server(("127.0.0.1", 0)) as server:

        def serve() -> None:
            connection, _ = server.accept()
            with connection:
                connection.sendall(words)

        thread = threading.Thread(target=serve)
        thread.start()
        yield int(server.getsockname()[1])
        thread.join()


@pytest.mark.parametrize(("words", "is_one"), [(b"SSH-2.0-x\r\n", True), (b"220 mail\r\n", False)])
def test_ssh_server_is_recognized_by_its_greeting(words: bytes, is_one: bool) -> None:
    with greeting(words) as port:
        assert ssh_keys.accepts_logins("127.0.0.1", port) is is_one


@pytest.mark.programs("ssh")
def test_port_without_a_listener_is_no_ssh_server() -> None:
    assert not ssh_keys.accepts_logins("127.0.0.1", 1)
    with pytest.raises(ProviderError, match=r"^127\.0\.0\.1:1 shows no SSH host key$"):
        ssh_keys.read_host_key("127.0.0.1", 1)


RECORDED = PROJECT / "tests" / "golden" / "vagrant" / "ssh-config.txt"
KNOWN = Path("/state/known_hosts")
FORWARDED = """\
Host redis1
  HostName 127.0.0.1
  User vagrant
  Port 2222
  UserKnownHostsFile /dev/null
  IdentityFile "/home/some body/vagrant/.vagrant/machines/redis1/virtualbox/private_key"
"""


def test_logins_of_libvirt_machines_are_parsed() -> None:
    ways = parse_ssh_config(RECORDED.read_text(encoding="utf-8"), KNOWN)
    assert sorted(ways) == ["redis1", "redis2", "redis3", "web1"]
    machines = Path("/srv/redis-ha/vagrant/.vagrant/machines")
    assert ways["redis2"] == Ssh(
        "192.168.121.146", "vagrant", machines / "redis2/libvirt/private_key", KNOWN, 22
    )


def test_login_with_a_forwarded_port_and_spaces_is_parsed() -> None:
    way = parse_ssh_config(FORWARDED, KNOWN)["redis1"]
    assert (way.address, way.port) == ("127.0.0.1", 2222)
    assert way.key == Path(
        "/home/some body/vagrant/.vagrant/machines/redis1/virtualbox/private_key"
    )


def test_ssh_config_without_machines_has_no_logins() -> None:
    assert parse_ssh_config("", KNOWN) == {}
