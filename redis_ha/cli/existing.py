"""Find existing servers by the options of the command line: addresses, passwords and TLS."""

import getpass
import os
import ssl
import sys
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from redis_ha import input_files
from redis_ha.cli.output import masked, note
from redis_ha.cluster.judging import existing
from redis_ha.errors import RedisHaError
from redis_ha.secrets import Secrets

ROLES = ("redis", "sentinel")
VARIABLES = "REDIS_HA_REDIS_PASSWORD and REDIS_HA_SENTINEL_PASSWORD"


@contextmanager
def opened(
    servers: Mapping[str, Any], tls_fix: str = existing.ADD_TLS
) -> Iterator[existing.ExistingSet]:
    """Find existing servers.

    Args:
        servers: the values of `options.SERVERS`.
        tls_fix: the advice if they unexpectedly require TLS.
    """
    try:
        with masked(environment := _found(servers)):
            note(f"master {environment.topology.name}, an existing set: nothing is changed")
            yield environment
    except RedisHaError as error:
        error.revise(partial(existing.by_hand, fixes=existing.BY_HAND | {"tls": tls_fix}))
        raise


def _found(servers: Mapping[str, Any]) -> existing.ExistingSet:
    """Find the servers; ask for a password if one of them needs it."""
    sentinels = [existing.Endpoint.read(text) for text in servers["sentinels"].split(",")]
    users = {"redis": servers["user"], "sentinel": servers["sentinel_user"]}
    file, tls = servers["password_file"], tls_context(servers)
    passwords = read_passwords(file)
    while True:
        login = existing.ExistingLogin(Secrets(passwords), users, tls)
        try:
            with masked(login.secrets):
                return existing.discover(sentinels, servers["master"], login)
        except existing.PasswordNeeded as error:
            if file and not sys.stdin.isatty():
                line = ROLES.index(error.role) + 1
                problem = f"asks for a password: put it on line {line} of {file}"
                raise RedisHaError(problem, server=error.diagnosis.server) from None
            passwords[error.role] = ask_password(error.diagnosis.server, users[error.role])


def ask_password(server: str, user: str, variables: str = VARIABLES) -> str:
    """Ask for a password in the terminal.

    Raises:
        RedisHaError: there is no terminal, or no answer.
    """
    prompt = f"Password for {user or 'default'} on {server}: "
    if sys.stdin.isatty() and (password := getpass.getpass(prompt)):
        return password
    raise RedisHaError(
        f"asks for a password: use --password-file, or set {variables}", server=server
    )


def read_passwords(path: str) -> dict[str, str]:
    """Return the passwords by role, from a file or else from variables.

    Raises:
        RedisHaError: others can read the file, or it cannot be read.
    """
    if not path:
        return {role: os.environ.get(f"REDIS_HA_{role.upper()}_PASSWORD", "") for role in ROLES}
    lines = input_files.read_passwords(Path(path).expanduser(), len(ROLES))
    return dict(zip(ROLES, lines, strict=True))


def tls_context(servers: Mapping[str, Any]) -> ssl.SSLContext | None:
    """Return the settings of TLS, None without it.

    Host names are not verified with a private CA, whose certificates rarely include addresses.
    Redis, Sentinel and redis-cli do not verify them either.

    Raises:
        RedisHaError: a file is not a certificate or key.
    """
    ca, cert, key = servers["ca"], servers["cert"], servers["key"]
    if not (servers["tls"] or ca):
        return None
    trusted, *own = (
        input_files.read_pem(Path(name).expanduser()) if name else "" for name in (ca, cert, key)
    )
    try:
        context = ssl.create_default_context(cadata=trusted or None)
        context.check_hostname = not ca
        if cert or key:
            input_files.load_chain(context, "".join(own))
    except ssl.SSLError:
        names = ", ".join(filter(None, (ca, cert, key)))
        fix = "--ca takes certificates, --cert and --key a certificate and its own key"
        raise RedisHaError(f"{names}: not usable for TLS", fix=fix) from None
    if ca:  # Python 3.13 rejects the certificates of many private CAs
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return context
