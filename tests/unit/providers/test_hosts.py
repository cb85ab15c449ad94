"""The provider `hosts` with a real SSH server on this machine."""

import os
import subprocess
from collections.abc import Iterator
from contextlib import closing
from dataclasses import dataclass, replace
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.errors import CheckFailed, ProviderError, Unreachable
from redis_ha.inventory.hosts import Hosts
from redis_ha.nodes.ssh import SshNode
from redis_ha.providers import Ssh, ssh_keys, ssh_login
from redis_ha.providers.hosts import HostsProvider
from tests.unit.builders import program
from tests.unit.nodes.doubles import SUDO
from tests.unit.nodes.sshd import served

SSH_PASSWORD = "für SSH"


@dataclass(frozen=True)
class Machine:
    """An SSH server, which knows the key in `home`."""

    home: Path
    port: int
    host_key: str

    def provider(self, **settings: str) -> HostsProvider:
        topology = inventory.load("default")
        spec = replace(
            topology.node("redis1"), address="192.0.2.11", login=f"ops@127.0.0.1:{self.port}"
        )
        table = Hosts(key=str(self.home / "login"), **settings)  # type: ignore[arg-type]
        return HostsProvider(replace(topology.with_tables(table), nodes=(spec,)))

    def accept(self) -> None:
        known = f"[127.0.0.1]:{self.port}"
        ssh_keys.write_known_hosts(self.home / ".ssh/known_hosts", {known: self.host_key})


@pytest.fixture
def machine(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Machine]:
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    (tmp_path / ".ssh").mkdir()
    _, host_key = ssh_keys.ensure_key(tmp_path / "host")
    ssh_keys.ensure_key(tmp_path / "login")
    program(tmp_path / "bin", "sudo", SUDO)
    path = {"PATH": f"{tmp_path / 'bin'}:{os.defpath}", "LC_ALL": "C.UTF-8"}
    with served(tmp_path / "host", tmp_path / "login", path, SSH_PASSWORD) as port:
        yield Machine(tmp_path, port, host_key)


def node_of(provider: HostsProvider) -> SshNode:
    (host,) = provider.hosts()
    assert isinstance(host.access, Ssh)
    return SshNode(host, host.access, inventory.load("default").processes(host.spec))


@pytest.mark.programs("ssh")
def test_unknown_host_key_stops_with_its_fingerprint(machine: Machine) -> None:
    with pytest.raises(Unreachable) as caught:
        machine.provider().running()
    message = str(caught.value)
    assert f"\n  redis1 ([127.0.0.1]:{machine.port}): {fingerprint(machine)}\n" in message
    assert message.endswith(f"accept the key:\n    `ssh -p {machine.port} ops@127.0.0.1`")


def fingerprint(machine: Machine) -> str:
    command = ("ssh-keygen", "-lf", "-")
    return subprocess.check_output(command, input=machine.host_key, text=True).split()[1]


def two_servers(machine: Machine, **settings: str) -> HostsProvider:
    topology = machine.provider(**settings)._topology
    (first,) = topology.nodes
    second = replace(first, name="redis2", login=f"ops@localhost:{machine.port}")
    return HostsProvider(replace(topology, nodes=(first, second)))


def refusal_of_two_servers(machine: Machine, **settings: str) -> list[str]:
    with pytest.raises(Unreachable) as caught:
        two_servers(machine, **settings).running()
    return str(caught.value).splitlines()


@pytest.mark.programs("ssh")
def test_unknown_host_keys_and_their_commands_each_have_a_line(machine: Machine) -> None:
    assert refusal_of_two_servers(machine) == [
        "SSH host key not found in known_hosts",
        f"  redis1 ([127.0.0.1]:{machine.port}): {fingerprint(machine)}",
        f"  redis2 ([localhost]:{machine.port}): {fingerprint(machine)}",
        "  print the fingerprint on the server itself:",
        "    `ssh-keygen -lf /etc/ssh/ssh_host_ed25519_key.pub`",
        "  if it matches, log in once from this machine and accept the key:",
        f"    `ssh -p {machine.port} ops@127.0.0.1`",
        f"    `ssh -p {machine.port} ops@localhost`",
    ]


@pytest.mark.programs("ssh")
def test_unknown_key_of_a_shared_jump_host_is_listed_once(machine: Machine) -> None:
    lines = refusal_of_two_servers(machine, jump=f"ops@127.0.0.1:{machine.port}")
    assert [line for line in lines if "SHA256:" in line] == [
        f"  jump host ([127.0.0.1]:{machine.port}): {fingerprint(machine)}"
    ]


@pytest.mark.programs("ssh")
def test_changed_host_key_is_not_listed_among_unknown_ones(machine: Machine) -> None:
    _, other = ssh_keys.ensure_key(machine.home / "other")
    replace(machine, host_key=other).accept()
    assert refusal_of_two_servers(machine)[:6] == [
        "SSH host key does not match the known one",
        f"  redis1 ([127.0.0.1]:{machine.port}): {fingerprint(machine)}",
        "  if you expected this change, remove the old key:",
        f"    `ssh-keygen -R '[127.0.0.1]:{machine.port}' -f {machine.home}/.ssh/known_hosts`",
        "  SSH host key not found in known_hosts",
        f"  redis2 ([localhost]:{machine.port}): {fingerprint(machine)}",
    ]


@pytest.mark.programs("ssh")
def test_each_unusable_machine_has_a_line(machine: Machine) -> None:
    keys = {f"[{host}]:{machine.port}": machine.host_key for host in ("127.0.0.1", "localhost")}
    ssh_keys.write_known_hosts(machine.home / ".ssh/known_hosts", keys)
    (machine.home / "login").write_text("damaged")
    lines = r"^2 machines cannot be used\n  redis1: no SSH .*\n  redis2: no SSH .*$"
    with pytest.raises(CheckFailed, match=lines):
        two_servers(machine).require_logins()


@pytest.mark.programs("ssh")
def test_changed_host_key_stops(machine: Machine) -> None:
    _, other = ssh_keys.ensure_key(machine.home / "other")
    replace(machine, host_key=other).accept()
    with pytest.raises(Unreachable, match=r"(?s)does not match.*ssh-keygen -R"):
        machine.provider().running()


@pytest.mark.programs("ssh")
def test_password_of_sudo_reaches_only_sudo(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine.accept()
    monkeypatch.setenv("SECRET", "geheim ß")
    provider = machine.provider(sudo_password="env:SECRET")
    assert provider.running() == {"redis1"}
    node = node_of(provider)
    result = node.run("sh", "-c", "echo done; echo problem >&2", sudo=True)
    assert (result.stdout, result.stderr) == ("done\n", "problem\n")
    assert node.run("sudo", "-n", "echo", "log").stdout == "log\n"
    with node.upload({"a/b": b"one"}) as folder:
        assert Path(folder, "a/b").read_bytes() == b"one"
    assert not Path(folder).exists()
    assert "geheim" not in " ".join((*node.command_line("id"), repr(provider.hosts())))
    node.close()


@pytest.mark.programs("ssh")
def test_password_file_of_powershell_is_read(machine: Machine) -> None:
    machine.accept()
    program(machine.home / "bin", "sudo", SUDO)
    file = machine.home / "password"
    file.touch(0o600)
    file.write_text("geheim ß\r\n", encoding="utf-16")
    with closing(node_of(machine.provider(sudo_password=f"file:{file}"))) as node:
        assert node.run("true", sudo=True).ok


@pytest.mark.programs("ssh")
def test_wrong_password_of_sudo_is_tried_once(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine.accept()
    monkeypatch.setenv("SECRET", "wrong")
    node = node_of(machine.provider(sudo_password="env:SECRET"))
    with pytest.raises(Unreachable, match=r"^redis1: sudo refuses the password of ops$"):
        node.run("true", sudo=True)
    node.close()


def use_another_key(machine: Machine) -> None:
    ssh_keys.ensure_key(machine.home / "stranger")
    os.replace(machine.home / "stranger", machine.home / "login")  # noqa: PTH105


@pytest.mark.programs("ssh")
def test_password_is_used_if_no_key_is_accepted(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine.accept()
    use_another_key(machine)
    monkeypatch.setenv("SECRET", SSH_PASSWORD)
    settings = {"password": "env:SECRET", "sudo_password": "env:SECRET"}
    assert machine.provider(**settings).running() == {"redis1"}
    monkeypatch.setenv("SECRET", "wrong")
    refused = machine.provider(**settings, passphrase="env:SECRET")
    assert refused.running() == frozenset()
    assert refused.problems["redis1"].endswith(": the password is refused")


@pytest.mark.programs("ssh")
def test_refused_login_is_a_problem_of_one_machine(machine: Machine) -> None:
    machine.accept()
    provider = machine.provider(user="nobody", password="env:NOT_SET")
    (machine.home / "login").write_text("damaged")
    assert provider.running() == frozenset()
    assert not provider.is_up()
    assert provider.problems["redis1"].endswith("login: not a private key")
    with pytest.raises(CheckFailed, match=r"^redis1: no SSH to ops@127\.0\.0\.1"):
        provider.require_logins()


@pytest.mark.programs("ssh")
def test_missing_program_is_named_with_its_package(machine: Machine, monkeypatch) -> None:
    machine.accept()
    monkeypatch.setitem(ssh_login.REQUIRED_PROGRAMS, "absent-tar", "its-package")
    monkeypatch.setenv("SECRET", "geheim ß")
    provider = machine.provider(sudo_password="env:SECRET")
    assert provider.running() == frozenset()
    assert provider.problems["redis1"].startswith(
        "redis1: the machine is missing absent-tar; run `sudo dnf install its-package` there"
    )


@pytest.mark.programs("ssh")
def test_passphrase_opens_the_key(machine: Machine, monkeypatch: pytest.MonkeyPatch) -> None:
    machine.accept()
    monkeypatch.setenv("SECRET", "right one")
    key = str(machine.home / "login")
    change = ("ssh-keygen", "-q", "-p", "-N", "right one", "-f", key)
    subprocess.run(change, check=True, capture_output=True)
    settings = {"passphrase": "env:SECRET", "sudo_password": "env:SECRET"}
    assert machine.provider(**settings).running() == {"redis1"}


@pytest.mark.programs("ssh")
def test_alias_and_jump_hosts_come_from_the_ssh_configuration(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh/one").touch()
    (tmp_path / ".ssh/config").write_text(
        "Host one\n HostName 192.0.2.99\n Port 2200\n IdentityFile ~/.ssh/one\n"
        "Host inner\n User inside\n ProxyJump outer\n"
        "Host *\n User anybody\n ProxyJump inner\n"
    )
    topology = inventory.load("default")
    spec = replace(topology.node("redis1"), address="192.0.2.11", login="one")
    (host,) = HostsProvider(replace(topology, nodes=(spec,))).hosts()
    access = host.access
    assert isinstance(access, Ssh)
    assert access.place == "anybody@192.0.2.99:2200"
    assert access.config.keys == (tmp_path / ".ssh/one",)
    assert access.jump
    assert access.jump.place == "inside@inner:22"
    assert access.jump.jump
    assert access.jump.jump.place == "anybody@outer:22"


def test_inventory_without_addresses_is_refused() -> None:
    with pytest.raises(ProviderError, match="production servers need an `address`"):
        HostsProvider(inventory.load("default")).hosts()


@pytest.mark.programs("ssh")
def test_input_follows_the_password_of_sudo(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine.accept()
    monkeypatch.setenv("SECRET", "geheim ß")
    with closing(node_of(machine.provider(sudo_password="env:SECRET"))) as node:
        result = node.feed("one\nä", "sh", "-c", "cat; echo problem >&2; exit 3", sudo=True)
        assert (result.status, result.stdout, result.stderr) == (3, "one\nä", "problem\n")
        with pytest.raises(FileNotFoundError):
            node.feed(lambda _: (machine.home / "missing").read_bytes(), "cat", sudo=True)


@pytest.mark.programs("ssh")
def test_refused_password_is_not_sent_again(
    machine: Machine, monkeypatch: pytest.MonkeyPatch
) -> None:
    machine.accept()
    monkeypatch.setenv("SECRET", "wrong")
    with closing(node_of(machine.provider(sudo_password="env:SECRET"))) as node:
        with pytest.raises(Unreachable, match="sudo refuses"):
            node.feed("text", "cat", sudo=True)
        program(machine.home / "bin", "sudo", "exit 0")
        with pytest.raises(Unreachable, match="sudo refuses"):
            node.run("true", sudo=True)
