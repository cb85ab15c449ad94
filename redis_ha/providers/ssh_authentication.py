"""Log in to an SSH server: with keys of the agent, keys in files, or a password."""

import socket
from base64 import b64decode
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from io import StringIO
from pathlib import Path

from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives import serialization
from paramiko import (
    AuthenticationException,
    BadAuthenticationType,
    ECDSAKey,
    Ed25519Key,
    PasswordRequiredException,
    PKey,
    RSAKey,
    SSHException,
    Transport,
)
from paramiko.agent import AgentSSH
from paramiko.pkey import PublicBlob

from redis_ha import input_files
from redis_ha.providers import Ssh
from redis_ha.providers.ssh_config import HostConfig

KEY_KINDS = (Ed25519Key, ECDSAKey, RSAKey)
PKCS8 = ("BEGIN PRIVATE KEY", "BEGIN ENCRYPTED PRIVATE KEY")
"""The format of `openssl genpkey` and of some cloud providers. Paramiko does not read it."""


class _Agent(AgentSSH):
    """The agent at a socket; it has no keys if it does not answer."""

    def __init__(self, path: str) -> None:
        super().__init__()
        self._socket = socket.socket(socket.AF_UNIX)
        with suppress(OSError, SSHException):
            self._socket.connect(path)
            self._connect(self._socket)  # type: ignore[attr-defined]
        for key in self.get_keys():  # otherwise Paramiko offers a certificate as a plain key
            key.public_blob = getattr(key.inner_key, "public_blob", None)  # type: ignore[attr-defined]

    def close(self) -> None:
        self._socket.close()


def authenticate(transport: Transport, ssh: Ssh) -> None:
    """Log in to a node with its key, and to an existing machine as `ssh` does.

    Raises:
        SSHException: the machine refuses the login.
    """
    if ssh.config:
        _Login(ssh, ssh.config).authenticate(transport)
    else:
        transport.auth_publickey(ssh.user, _load_key(Path(str(ssh.key))))


class _Login:
    """One login to an existing machine."""

    def __init__(self, ssh: Ssh, config: HostConfig) -> None:
        self._ssh, self._config = ssh, config
        self._unusable: list[str] = []

    def authenticate(self, transport: Transport) -> None:
        """Log in with a key, or with a password if no key is accepted."""
        ssh = self._ssh
        if ssh.key and not ssh.key.exists():
            raise SSHException(f"no such key: {ssh.key}")
        with closing(_Agent(self._config.agent)) as agent:
            if any(_accepts(transport, ssh.user, key) for key in self._keys(agent.get_keys())):
                return
        if not _takes_password(transport, ssh.user):
            fix = f"add yours to the authorized keys of {ssh.user}, or name another `hosts.key`"
            reason = "; ".join(self._unusable) or f"no key is accepted: {fix}"
            raise AuthenticationException(reason)
        if password := self._password("password", ssh.place):
            with suppress(AuthenticationException):
                transport.auth_password(ssh.user, password)
                return
        raise AuthenticationException("the password is refused")

    def _password(self, key: str, purpose: str) -> str | None:
        return self._ssh.passwords.get(key, purpose) if self._ssh.passwords else None

    def _keys(self, in_agent: Sequence[PKey]) -> Iterator[PKey]:
        """Yield configured keys first, because servers limit attempts; encrypted keys come last."""
        files = {path: _public_key(path) for path in self._config.keys}
        named = [(key, path) for path in files for key in in_agent if key.asbytes() == files[path]]
        for key, path in named:
            yield from self._with_certificates(key, path)
        encrypted = []
        offered = {path for _, path in named}
        for path in files:
            if path in offered:
                continue
            try:
                yield from self._from_file(path)
            except PasswordRequiredException:
                encrypted.append(path)
        if not self._config.only_keys:
            yield from (key for key in in_agent if key.asbytes() not in files.values())
        for path in encrypted:
            yield from self._from_file(path, self._password("passphrase", str(path)))

    def _from_file(self, path: Path, passphrase: str | None = None) -> Iterator[PKey]:
        try:
            key = _load_key(path, passphrase)
        except PasswordRequiredException:
            raise
        except SSHException as error:
            if self._ssh.key:  # the inventory asks for this key
                raise
            self._unusable.append(str(error))
        else:
            yield from self._with_certificates(key, path)

    def _with_certificates(self, key: PKey, path: Path) -> Iterator[PKey]:
        """Yield a key with each of its certificates, and then as it is."""
        beside = Path(f"{str(path).removesuffix('.pub')}-cert.pub")
        own = key.public_blob
        for file in (*self._config.certificates, beside):
            if _certified_key(file) == key.asbytes():
                key.public_blob = PublicBlob.from_file(str(file))
                yield key
        key.public_blob = own
        yield key


def _read(path: Path) -> str:
    try:
        return input_files.read_text(path, input_files.KEY)
    except input_files.Unreadable as error:
        raise SSHException(error) from None


def _certified_key(path: Path) -> bytes | None:
    """Return the public key in a certificate, or None if the file is not a certificate."""
    with suppress(SSHException, ValueError, UnsupportedAlgorithm):
        found = serialization.load_ssh_public_identity(_read(path).strip().encode())
        if isinstance(found, serialization.SSHCertificate):
            form = (serialization.Encoding.OpenSSH, serialization.PublicFormat.OpenSSH)
            return b64decode(found.public_key().public_bytes(*form).split()[1])
    return None


def _public_key(path: Path) -> bytes | None:
    """Return the public key in a file or beside it, None if there is none."""
    for file in (Path(f"{path}.pub"), path):
        with suppress(SSHException, ValueError, IndexError):
            return b64decode(_read(file).split()[1], validate=True)
    return None


def _load_key(path: Path, passphrase: str | None = None) -> PKey:
    """Return the private key in a file.

    Raises:
        PasswordRequiredException: it needs a passphrase.
        SSHException: it is not a private key, or the passphrase is wrong.
    """
    text = _read(path)
    if PKCS8[1] in text and not passphrase:
        raise PasswordRequiredException
    with suppress(ValueError, TypeError):
        if any(label in text for label in PKCS8):
            text = _without_pkcs8(text, passphrase)
    for kind in KEY_KINDS:
        try:
            return kind.from_private_key(StringIO(text), passphrase)
        except PasswordRequiredException:
            raise
        except (SSHException, ValueError, IndexError):
            continue
    if passphrase:
        raise SSHException(f"{path}: wrong passphrase")
    in_agent = "; a key of a hardware token or a public key works once `ssh-add -l` lists it"
    raise SSHException(f"{path}: not a private key{in_agent if _public_key(path) else ''}")


def _without_pkcs8(text: str, passphrase: str | None) -> str:
    key = serialization.load_pem_private_key(
        text.encode(), passphrase.encode() if passphrase else None
    )
    older = serialization.PrivateFormat.TraditionalOpenSSL
    return key.private_bytes(
        serialization.Encoding.PEM, older, serialization.NoEncryption()
    ).decode()


def _accepts(transport: Transport, user: str, key: PKey) -> bool:
    try:
        more = transport.auth_publickey(user, key)
    except AuthenticationException:
        return False
    if more:
        raise AuthenticationException(f"asks for more than a key: {', '.join(more)}")
    return True


def _takes_password(transport: Transport, user: str) -> bool:
    try:
        transport.auth_none(user)
    except BadAuthenticationType as error:
        return bool({"password", "keyboard-interactive"} & {*error.allowed_types})
    except AuthenticationException:
        pass
    return False
