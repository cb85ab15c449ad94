"""Check the host key of an SSH server against the files in which `ssh` would look it up."""

import os
import shlex
import time
from base64 import b64decode, b64encode
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import partial
from ipaddress import ip_address
from pathlib import Path
from tempfile import NamedTemporaryFile

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    PublicFormat,
    SSHCertificate,
    SSHCertificateType,
    load_ssh_public_identity,
)
from paramiko import Message, PKey, RSAKey, SSHException

from redis_ha import proc
from redis_ha.errors import RedisHaError
from redis_ha.providers import Ssh
from redis_ha.providers.ssh_config import LOOKUP_S, SSH_PORT, USER_KNOWN_HOSTS, HostConfig, expand
from redis_ha.text import endpoint

AUTHORITY, REVOKED = "@cert-authority", "@revoked"
CERTIFICATE = "-cert-v01@openssh.com"


class HostKeyRefused(SSHException):
    """The host key is unknown or revoked, or differs from the known one."""


class UntrustedKey(HostKeyRefused):
    """A host has presented a key that is not accepted.

    Args:
        host: its name in known_hosts.
        reason: what is wrong with the key, such as `not found in known_hosts`.
        steps: the commands that fix it, each by the instruction that introduces it.
    """

    def __init__(
        self, ssh: Ssh, host: str, key: PKey, reason: str, steps: Mapping[str, str] | None = None
    ) -> None:
        self.ssh, self.host, self.fingerprint = ssh, host, key.fingerprint
        self.reason, self.steps = reason, steps or {}
        fix = "".join(f"; {text}: `{command}`" for text, command in self.steps.items())
        super().__init__(f"host key {self.fingerprint} of {host} {reason}{fix}")


@dataclass(frozen=True)
class _Entry:
    """A line of a file with host keys.

    Args:
        marker: `AUTHORITY`, `REVOKED`, or empty for a host's own key.
        key: in Base64.
    """

    marker: str
    kind: str
    key: str
    file: str


class KnownKeys:
    """The keys that are known for one host."""

    def __init__(self, ssh: Ssh) -> None:
        self._ssh = ssh
        alias = ssh.config.host_key_alias if ssh.config else ""
        self._host = alias or ssh.address
        self._name = alias or self._with_port(self._host)
        self._load(None)

    def _with_port(self, host: str) -> str:
        return host if self._ssh.port == SSH_PORT else f"[{host}]:{self._ssh.port}"

    def _load(self, key: PKey | None) -> None:
        self._entries = [*self._read(self._name, key)]
        self._own = next(iter(self._with("").values()), None)
        if self._name != self._host and self._ssh.config and not self._own:  # as ssh does
            self._entries += self._read(self._host, key)

    def _read(self, name: str, key: PKey | None) -> Iterator[_Entry]:
        ssh = self._ssh
        if not ssh.config:  # a provider has written the file, and needs no OpenSSH
            lines = map(str.split, ssh.known_hosts.read_text(encoding="utf-8").splitlines())
            yield from _entries(
                (line for line in lines if line[:1] == [name]), str(ssh.known_hosts)
            )
            return
        for file in map(str, (ssh.known_hosts, *ssh.config.known_hosts)):
            yield from _entries(_find(name, file), file)
        if command := ssh.config.known_hosts_command:
            with _temporary(_known_by_command(command, name, key)) as file:
                yield from _entries(_find(name, file), "KnownHostsCommand")

    def _with(self, marker: str) -> dict[str, _Entry]:
        return {entry.key: entry for entry in self._entries if entry.marker == marker}

    def lines(self) -> Iterator[str]:
        """Yield the host's known_hosts lines, for a machine that may not have the user's alias."""
        ssh = self._ssh
        names = ",".join(dict.fromkeys((self._name, self._with_port(ssh.address))))
        for entry in self._entries:
            yield f"{entry.marker} {names} {entry.kind} {entry.key}\n".lstrip()

    def algorithms(self, offered: Sequence[str]) -> list[str]:
        """Return the allowed algorithms for host keys, first those for which a key is known.

        Raises:
            HostKeyRefused: the configuration allows none of them.
        """
        kinds = {entry.kind for entry in self._with("").values()}
        known = [key for key in offered if ("ssh-rsa" if key.startswith("rsa") else key) in kinds]
        signed = [f"{key}{CERTIFICATE}" for key in offered] if self._with(AUTHORITY) else []
        ordered, config = dict.fromkeys([*signed, *known, *offered]), self._ssh.config
        if allowed := [key for key in ordered if not config or key in config.host_key_algorithms]:
            return allowed
        raise HostKeyRefused(
            f"`HostKeyAlgorithms` for {self._name} allows none that redis-ha supports"
        )

    def check(self, key: PKey, algorithm: str, address: str) -> None:
        """Check that the key is known, or has the certificate of a known authority.

        Args:
            algorithm: the host key algorithm that the host has selected.
            address: the host's IP address, if this machine connects to it directly.

        Raises:
            HostKeyRefused: it is not; the message has its fingerprint and the fix.
        """
        if (config := self._ssh.config) and config.known_hosts_command:
            self._load(key)
        text, signer, own = key.get_base64(), self._signer(key), self._with("")
        untrusted = partial(UntrustedKey, self._ssh, self._name, key)
        if revoked := [
            entry for name, entry in self._with(REVOKED).items() if name in (text, signer)
        ]:
            raise untrusted(f"is revoked in {revoked[0].file}")
        if config and (reason := _restriction(config, key, algorithm)):
            raise untrusted(reason)
        if signer in self._with(AUTHORITY):
            return
        if text in own:
            self._check_address(key, address)
            return
        if other := self._own:
            remove = shlex.join(("ssh-keygen", "-R", self._name, "-f", other.file))
            steps = {"if you expected this change, remove the old key": remove} if config else {}
            raise untrusted("does not match the known one", steps)
        raise untrusted("not found in known_hosts", self._how_to_save(key))

    def _check_address(self, key: PKey, address: str) -> None:
        is_wanted = address and self._ssh.config and self._ssh.config.checks_address
        if not is_wanted or ip_address(address).is_loopback:  # as ssh does
            return
        name = self._with_port(address)
        known = {entry.key: entry for entry in self._read(name, key) if not entry.marker}
        if known and key.get_base64() not in known:
            file = next(iter(known.values())).file
            reason = f"differs from the key for {name} in {file} (`CheckHostIP`)"
            raise UntrustedKey(self._ssh, self._name, key, reason)

    def _signer(self, key: PKey) -> str | None:
        """Return the authority of a key's certificate, None without a valid one for this host."""
        if not (blob := key.public_blob) or not self._ssh.config:
            return None
        try:
            found = load_ssh_public_identity(
                b"%s %s" % (blob.key_type.encode(), b64encode(blob.key_blob))
            )
            if not isinstance(found, SSHCertificate):
                return None
            found.verify_cert_signature()
        except (ValueError, InvalidSignature, UnsupportedAlgorithm):
            return None
        names = [name.decode(errors="replace") for name in found.valid_principals]
        public = found.signature_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH)
        authority = public.split()[1]
        is_valid = (
            found.type is SSHCertificateType.HOST
            and not found.critical_options
            and found.valid_after <= time.time() < found.valid_before
            # OpenSSH supports only `*` and `?`. Since 10.3 it refuses a certificate without names.
            and any(fnmatchcase(self._host, name.replace("[", "[[]")) for name in names)
            and _signature_algorithm(blob.key_blob, authority) in self._ssh.config.ca_algorithms
        )
        return authority.decode() if is_valid else None

    def _how_to_save(self, key: PKey) -> dict[str, str]:
        if not self._ssh.config:
            return {}
        kind = key.get_name().removeprefix("ssh-").partition("-")[0]
        show = f"ssh-keygen -lf /etc/ssh/ssh_host_{kind}_key.pub"
        log_in = _manual_login(self._ssh, self._ssh.key)
        return {
            "print the fingerprint on the server itself": show,
            "if it matches, log in once from this machine and accept the key": log_in,
        }


def _find(name: str, file: str) -> list[list[str]]:
    """Return the fields of each line for a host; its name may be hashed or match a pattern."""
    text = proc.run("ssh-keygen", "-F", name, "-f", file, check=False).stdout
    return [line.split() for line in text.splitlines() if not line.startswith("#")]


def _entries(lines: Iterable[list[str]], file: str) -> Iterator[_Entry]:
    for fields in lines:
        match fields if fields[0].startswith("@") else ["", *fields]:
            case [marker, _, kind, key, *_]:
                yield _Entry(marker, kind, key, file)


@contextmanager
def _temporary(text: str) -> Iterator[str]:
    with NamedTemporaryFile("w", encoding="utf-8") as file:
        file.write(text)
        file.flush()
        yield file.name


def _known_by_command(command: str, name: str, key: PKey | None) -> str:
    """Run `KnownHostsCommand`: before the key exchange without a key, and then with it."""
    facts = (key.get_name(), key.get_base64(), key.fingerprint) if key else ("NONE",) * 3
    tokens = {"H": name, "I": "HOSTNAME" if key else "ORDER", "%": "%"}
    tokens |= zip("tKf", facts, strict=True)
    try:
        argv = [expand(os.path.expandvars(arg), tokens) for arg in shlex.split(command)]
        return proc.run(*argv, timeout_s=LOOKUP_S).stdout
    except (RedisHaError, ValueError) as error:
        raise HostKeyRefused(f"`KnownHostsCommand` for {name} fails: {error}") from None


def _restriction(config: HostConfig, key: PKey, algorithm: str) -> str | None:
    """Return why the configuration refuses a key, even a known one."""
    if algorithm not in config.host_key_algorithms:  # Paramiko always offers certificates
        return f"uses {algorithm}, which `HostKeyAlgorithms` does not allow"
    if isinstance(key, RSAKey) and key.get_bits() < config.rsa_bits:
        return f"has {key.get_bits()} bits, and `RequiredRSASize` is {config.rsa_bits}"
    if not config.revoked:
        return None
    try:
        is_revoked = _is_revoked(Path(config.revoked), key)
    except (OSError, RedisHaError) as error:  # ssh then refuses every key
        return f"cannot be compared with `RevokedHostKeys`: {error}"
    return f"is revoked in {config.revoked}" if is_revoked else None


def _is_revoked(file: Path, key: PKey) -> bool:
    """Return True if a key, its certificate or its authority is in a list of keys or in a KRL."""
    blob = key.public_blob
    kind, data = (blob.key_type, blob.key_blob) if blob else (key.get_name(), key.asbytes())
    with _temporary(f"{kind} {b64encode(data).decode()}\n") as public, _temporary("") as krl:
        is_krl = file.read_bytes().startswith(b"SSHKRL")
        if not is_krl:
            proc.run("ssh-keygen", "-q", "-k", "-f", krl, str(file))
        query = ("ssh-keygen", "-Q", "-f", str(file) if is_krl else krl, public)
        return not proc.run(*query, check=False).ok


def known_hosts_of(logins: Iterable[Ssh]) -> str:
    """Return a file with the known keys of these hosts, and of their jump hosts."""
    lines: list[str] = []
    for login in logins:
        hop: Ssh | None = login
        while hop:
            lines += KnownKeys(hop).lines()
            hop = hop.jump
    return "".join(dict.fromkeys(lines))


def _signature_algorithm(certificate: bytes, authority: bytes) -> str:
    """Return how a certificate is signed. It ends with its authority and then the signature.

    Args:
        authority: its public key in Base64.
    """
    signature = Message(certificate.rpartition(b64decode(authority))[2]).get_binary()
    return Message(signature).get_text()


def _manual_login(ssh: Ssh, key: Path | None, *options: str) -> str:
    """Return the `ssh` command for a manual login. It keeps aliases, so that their options apply.

    Args:
        key: the private key from the inventory, which the jump hosts need too.
    """
    port = () if ssh.port == SSH_PORT else ("-p", str(ssh.port))
    forgets = ssh.config and ssh.config.forgets_host_keys
    file = ("-o", f"UserKnownHostsFile={USER_KNOWN_HOSTS}") if forgets else ()
    way = _jump_options(ssh, key)
    return shlex.join(("ssh", *port, *options, *way, *file, f"{ssh.user}@{_alias(ssh)}"))


def _jump_options(ssh: Ssh, key: Path | None) -> Sequence[str]:
    """Return the options of `ssh` that lead through the jump hosts."""
    if ssh.jump and key:  # `-J` would not pass `-i` on
        tunnel = ("-i", str(key), "-W", endpoint(ssh.address, ssh.port))
        return ("-o", f"ProxyCommand={_manual_login(ssh.jump, key, *tunnel)}")
    hops: list[str] = []
    jump = ssh.jump
    while jump:
        hops.insert(0, f"{jump.user}@{endpoint(_alias(jump), jump.port)}")
        jump = jump.jump
    return ("-J", ",".join(hops)) if hops else ()


def _alias(ssh: Ssh) -> str:
    return ssh.config.name if ssh.config else ssh.address
