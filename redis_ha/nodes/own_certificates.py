"""User-supplied certificates: a folder with a CA, and a certificate and a key for each node.

They are tested with an in-memory TLS handshake, so the same rules apply as for real clients.
"""

import re
import ssl
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path

from redis_ha import input_files
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.tls import TRUSTED

ROUNDS = 4
"""A handshake is over after this many messages from each end."""
REASON = re.compile(r"(?:certificate verify failed: )?([^:\]]+?)(?: \(_ssl\.c:\d+\))?$")


def read_own(folder: Path, nodes: Iterable[Node]) -> tuple[str, Mapping[str, str]]:
    """Return the CAs of a folder, and the certificate of each node with its key, as PEM.

    Raises:
        RedisHaError: a file is missing or invalid.
    """
    trusted = _read(folder / TRUSTED)
    pairs = {}
    for node in nodes:
        certificate, key = (folder / f"{node.name}.{suffix}" for suffix in ("crt", "key"))
        pairs[node.name] = _read(certificate) + _read(key)
        if problem := _problem(trusted, pairs[node.name], node.address):
            raise RedisHaError(
                f"access.certificates: {certificate}: {problem}; it must match the key in "
                f"{key.name}, include the address {node.address}, be signed by a CA in {TRUSTED}, "
                "and be valid for servers and clients"
            )
    return trusted, pairs


def strict_warning(folder: Path, nodes: Sequence[Node]) -> str | None:
    """Return why clients with strict checks reject the certificates, None if they accept them.

    Raises:
        RedisHaError: as for `read_own`.
    """
    trusted, pairs = read_own(folder, nodes)
    problems = (_problem(trusted, pairs[node.name], node.address, is_strict=True) for node in nodes)
    if not (problem := next(filter(None, problems), None)):
        return None
    return (
        f"access.certificates: clients on Python 3.13 or newer reject them: {problem}; create the "
        "CA with `-addext keyUsage=critical,keyCertSign,cRLSign`, and the others with OpenSSL 3"
    )


def _read(path: Path) -> str:
    try:
        return input_files.read_pem(path)
    except input_files.Unreadable as error:
        raise RedisHaError(f"access.certificates: {error}") from None


def _problem(trusted: str, pair: str, address: str, *, is_strict: bool = False) -> str | None:
    """Run a handshake with this certificate on both ends; return the error, if any."""
    server, client = map(ssl.SSLContext, (ssl.PROTOCOL_TLS_SERVER, ssl.PROTOCOL_TLS_CLIENT))
    server.verify_mode = ssl.CERT_REQUIRED
    if is_strict:
        client.verify_flags |= ssl.VERIFY_X509_STRICT
    try:
        for context in (client, server):
            context.load_verify_locations(cadata=trusted)
            input_files.load_chain(context, pair, password="")
        _handshake(server, client, address)
    except (ssl.SSLError, ValueError) as error:
        match = REASON.search(str(error))
        return match[1].strip() if match else str(error)
    return None


def _handshake(server: ssl.SSLContext, client: ssl.SSLContext, address: str) -> None:
    to_server, to_client = ssl.MemoryBIO(), ssl.MemoryBIO()
    ends = (
        client.wrap_bio(to_client, to_server, server_hostname=address),
        server.wrap_bio(to_server, to_client, server_side=True),
    )
    for _ in range(ROUNDS):
        for end in ends:
            with suppress(ssl.SSLWantReadError):
                end.do_handshake()
