"""The certificates that Redis and the Sentinels present, read from new connections."""

import ssl
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from redis_ha.cluster.reading.client import (
    Server,
    all_servers,
    answering_servers,
    server_connection,
)
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import run_each
from redis_ha.errors import Diagnosis, RedisHaError
from redis_ha.kinds import Kind
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD

WARN_DAYS = 30
"""The warning starts this many days before a certificate expires."""
RENEW = f"{CMD} certificates.renew"


@dataclass(frozen=True)
class ServedCertificate:
    """The certificate of one server.

    Args:
        server: the name of the server.
        subject: the name in the certificate, empty if there is none.
        issuer: the name of its CA.
        until: when it expires.
        serial: its serial number in hexadecimal digits.
        diagnosis: why clients cannot use the server with TLS, None if they can.
    """

    server: str
    subject: str = ""
    issuer: str = ""
    until: datetime | None = None
    diagnosis: Diagnosis | None = None
    serial: str = ""

    @property
    def days(self) -> int | None:
        """Return the number of days until it expires; negative once it has."""
        return None if self.until is None else (self.until - datetime.now(UTC)).days

    @property
    def ends_soon(self) -> bool:
        """Return True if it should be renewed now."""
        return self.days is not None and self.days < WARN_DAYS

    @property
    def problem(self) -> str:
        """Return the diagnosis as a sentence, or an empty string."""
        return str(self.diagnosis or "")

    def as_json(self) -> dict[str, Any]:
        until = self.until and self.until.isoformat(timespec="seconds")
        record = {**vars(self), "until": until, "problem": self.problem, "days": self.days}
        del record["diagnosis"]
        return record


def served_certificates(
    environment: Environment, servers: Iterable[Server] | None = None
) -> list[ServedCertificate]:
    """Return the certificates of these servers, or of all, as a new client sees them."""
    tolerant = environment.accepting_expired()

    def read(server: Server) -> ServedCertificate:
        with server_connection(tolerant, server) as client:
            connection: Any = client.connection_pool.get_connection()
            socket = connection._sock
            if not isinstance(socket, ssl.SSLSocket):
                raise RedisHaError("does not use TLS", server=server.name)
            return _parsed(server, socket.getpeercert() or {})

    results = run_each(all_servers(environment) if servers is None else servers, read)
    return [
        ServedCertificate(name, diagnosis=result.diagnosis)
        if isinstance(result, RedisHaError)
        else result
        for name, result in results.items()
    ]


def of_answering(environment: Environment, snapshot: Snapshot) -> list[ServedCertificate]:
    """Return the certificates of the servers that answer; none without TLS."""
    if not environment.client_options("redis").get("tls"):
        return []
    return served_certificates(environment, answering_servers(environment, snapshot))


def expired(snapshot: Snapshot) -> list[Diagnosis]:
    """Return the servers with an expired certificate, which explains why they seem to be gone."""
    refusals = (one.refusal for group in (snapshot.nodes, snapshot.sentinels) for one in group)
    return [refusal for refusal in refusals if refusal and refusal.kind == Kind.CERTIFICATE]


def warnings(certificates: Iterable[ServedCertificate]) -> Iterator[Diagnosis]:
    """Yield a warning for each certificate that expires soon."""
    for certificate in certificates:
        if certificate.ends_soon:
            problem = f"has a certificate that expires on {certificate.until:%Y-%m-%d}"
            fix = f"`{RENEW}` replaces it"
            yield Diagnosis(problem, certificate.server, fix=fix, kind=Kind.CERTIFICATE_ENDS)


def ca_warnings(environment: Environment, served: Sequence[ServedCertificate]) -> list[Diagnosis]:
    """Return a warning if the CA of the servers expires soon, and no later one is trusted."""
    if not served:
        return []
    trusted = environment.client_options("redis")["tls"].get_ca_certs()
    issuers = {certificate.issuer for certificate in served}
    # The issuer may be an intermediate CA, which only the servers have.
    used = [ca for ca in trusted if _common_name(ca["subject"]) in issuers] or trusted
    ca = ServedCertificate("the CA", until=max(map(_expiry, used), default=None))
    if not ca.ends_soon:
        return []
    fix = f"`{RENEW} --ca` replaces it, unless you provide your own certificates"
    problem = f"expires on {ca.until:%Y-%m-%d}"
    return [Diagnosis(problem, ca.server, fix=fix, kind=Kind.CERTIFICATE_ENDS)]


def _expiry(certificate: dict[str, Any]) -> datetime:
    return datetime.fromtimestamp(ssl.cert_time_to_seconds(certificate["notAfter"]), UTC)


def _parsed(server: Server, certificate: dict[str, Any]) -> ServedCertificate:
    """Convert the result of `getpeercert`."""
    until = _expiry(certificate)
    diagnosis = Diagnosis("has an expired certificate", server.name, kind=Kind.CERTIFICATE)
    problem = diagnosis if until < datetime.now(UTC) else None
    subject, issuer = (_common_name(certificate[part]) for part in ("subject", "issuer"))
    return ServedCertificate(
        server.name, subject, issuer, until, problem, certificate["serialNumber"]
    )


def _common_name(parts: tuple[tuple[tuple[str, str], ...], ...]) -> str:
    return next((value for part in parts for name, value in part if name == "commonName"), "")
