"""SSH keys, host keys and logins of nodes."""

import json
import os
import socket
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

from redis_ha import proc, state
from redis_ha.errors import ProviderError
from redis_ha.providers import Log, Ssh, no_log
from redis_ha.state import write_private
from redis_ha.wait import wait_until

SYSTEM_BUNDLE = Path("/etc/ssl/certs/ca-certificates.crt")
SYSTEM_EXTRA = Path("/usr/local/share/ca-certificates")


def certificate_bundle() -> Path | None:
    """Return the CA bundle for nodes: from a variable, or this machine's if it has custom CAs.

    Raises:
        ProviderError: a variable points to a missing file.
    """
    for variable in ("REDIS_HA_CA_BUNDLE", "SSL_CERT_FILE"):
        if value := os.environ.get(variable):
            if not (path := Path(value)).is_file():
                raise ProviderError(f"{variable}: no such file: {path}")
            return path
    has_own_ca = SYSTEM_EXTRA.is_dir() and any(SYSTEM_EXTRA.rglob("*.crt"))
    return SYSTEM_BUNDLE if has_own_ca and SYSTEM_BUNDLE.is_file() else None


def ensure_key(path: Path) -> tuple[str, str]:
    """Return the private and the public Ed25519 key at `path`; create it if it is missing."""
    from cryptography.hazmat.primitives import serialization
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey

    if not path.exists():
        key = Ed25519PrivateKey.generate()
        private = key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.OpenSSH,
            serialization.NoEncryption(),
        )
        write_private(path, private.decode())
    text = path.read_text(encoding="utf-8")
    pair = serialization.load_ssh_private_key(text.encode(), password=None)
    public = pair.public_key().public_bytes(
        serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH
    )
    return text, public.decode()


def write_known_hosts(path: Path, keys: dict[str, str]) -> None:
    """Write a known_hosts file with the public key of each address."""
    write_private(path, "".join(f"{address} {key}\n" for address, key in keys.items()))


SSH_PORT = 22
KEY_TYPES = ("ed25519", "ecdsa", "rsa")
"""The types of host keys in order of preference."""
SCAN_S = 10


def accepts_logins(address: str, port: int = SSH_PORT) -> bool:
    """Return True if an SSH server answers."""
    try:
        with socket.create_connection((address, port), timeout=1) as connection:
            connection.settimeout(1)
            return connection.recv(4) == b"SSH-"
    except OSError:
        return False


def wait_for_sshd(
    name: str, address: str, port: int = SSH_PORT, *, timeout_s: float, interval_s: float = 0.1
) -> None:
    """Wait until the SSH server of a node answers.

    Raises:
        TimedOut: it does not.
    """
    wait_until(
        lambda: accepts_logins(address, port),
        what=f"{name} accepts SSH",
        timeout_s=timeout_s,
        interval_s=interval_s,
    )


def read_host_key(address: str, port: int = SSH_PORT) -> str:
    """Return the public host key of an SSH server.

    Raises:
        ProviderError: the server shows no key.
    """
    for key_type in KEY_TYPES:
        options = ("-p", str(port), "-T", str(SCAN_S), "-t", key_type, address)
        output = proc.run("ssh-keyscan", *options, check=False, timeout_s=2 * SCAN_S).stdout
        for line in output.splitlines():
            if not line.startswith("#"):
                return line.partition(" ")[2]
    raise ProviderError(f"{address}:{port} shows no SSH host key")


def pin_host_keys(folder: Path, logins: Mapping[str, Ssh]) -> None:
    """Save the host keys of new machines, and write the known_hosts file of all.

    Args:
        folder: the state folder of the environment.
        logins: the logins by the hypervisor's id of each machine, which is never reused.

    Raises:
        ProviderError: a new machine shows no key.
    """
    file = folder / "host_keys.json"
    keys = json.loads(file.read_text(encoding="utf-8")) if file.exists() else {}
    new = [machine for machine in logins if machine not in keys]
    with ThreadPoolExecutor(max_workers=len(new) or 1) as pool:
        scans = pool.map(lambda name: read_host_key(logins[name].address, logins[name].port), new)
        keys.update(zip(new, scans, strict=True))
    state.write_private(file, json.dumps(keys, indent=2))
    names = {
        machine: ssh.address if ssh.port == SSH_PORT else f"[{ssh.address}]:{ssh.port}"
        for machine, ssh in logins.items()
    }
    for known_hosts in {ssh.known_hosts for ssh in logins.values()}:
        write_known_hosts(known_hosts, {name: keys[machine] for machine, name in names.items()})


def parse_ssh_config(text: str, known_hosts: Path) -> dict[str, Ssh]:
    """Return the login of each machine by name from the output of `vagrant ssh-config`.

    Args:
        known_hosts: the file with the host keys; Vagrant itself checks none.
    """
    from paramiko import SSHConfig  # takes 0.1 s to import

    config = SSHConfig.from_text(text)
    hosts = {name: config.lookup(name) for name in config.get_hostnames() - {"*"}}
    return {
        name: Ssh(
            host["hostname"],
            host["user"],
            Path(host["identityfile"][0]),
            known_hosts,
            int(host["port"]),
        )
        for name, host in hosts.items()
    }


BOOT_S = 300
"""The boot timeout. Four emulated machines on two cores take 150 s."""


class SshAccess:
    """The SSH logins of Vagrant's machines, saved because `vagrant ssh-config` takes seconds.

    Args:
        folder: the state folder of the environment.
        addresses: the address of each machine in the environment's network. Vagrant uses another
            address, which may change at a start, or a forwarded port.
    """

    def __init__(self, folder: Path, addresses: Mapping[str, str]) -> None:
        self._folder, self._addresses = folder, addresses
        self.known_hosts = folder / "known_hosts"
        self._file = folder / "ssh-config"

    def logins(self) -> dict[str, Ssh]:
        """Return the saved login of each machine by name."""
        if not self._file.exists():
            return {}
        saved = parse_ssh_config(self._file.read_text(encoding="utf-8"), self.known_hosts)
        return {
            name: replace(saved[name], address=address, port=SSH_PORT)
            for name, address in self._addresses.items()
            if name in saved
        }

    def save(self, ssh_config: str) -> None:
        """Save the output of `vagrant ssh-config`."""
        state.write_private(self._file, ssh_config)

    def delete(self) -> None:
        """Delete the saved logins."""
        self._file.unlink(missing_ok=True)

    def wait(self, names: Iterable[str], log: Log = no_log) -> None:
        """Wait until the SSH servers of machines answer.

        Raises:
            TimedOut: one does not.
        """
        logins = self.logins()
        for name in names:
            ssh = logins[name]
            wait_for_sshd(name, ssh.address, ssh.port, timeout_s=BOOT_S, interval_s=0.5)
            log(f"{name}: booted")

    def pin_host_keys(self, ids: Mapping[str, str]) -> None:
        """Save the host keys of new machines, and write the known_hosts file.

        Args:
            ids: the hypervisor's id of each machine by name.

        Raises:
            ProviderError: a new machine shows no key.
        """
        pin_host_keys(self._folder, {ids[name]: ssh for name, ssh in self.logins().items()})
