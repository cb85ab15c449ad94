"""The certificates of an environment: its own CA, and a certificate for each node.

All of them are PEM texts in the folder of the environment, with their keys.
"""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from ipaddress import ip_address
from pathlib import Path

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from redis_ha import state
from redis_ha.errors import RedisHaError
from redis_ha.input_files import PEM
from redis_ha.nodes import LOOPBACK, Node
from redis_ha.nodes.own_certificates import read_own
from redis_ha.nodes.tls import AUTHORITY, CERTIFICATES, NEXT, NODE_CERTIFICATE, TRUSTED
from redis_ha.places import CMD

RETIRED = ".retired"
"""The suffix of a file with a certificate that a renewal replaces."""
CA_DAYS = NODE_DAYS = 3650
"""The longest lifetimes. A node's certificate ends with its CA."""
BACKDATE = timedelta(days=1)
"""Certificates are backdated by this much, to allow for clock skew."""
LOCAL = "localhost"
OWN = "redis-ha"
"""The first word in the name of a CA that this tool created."""
LONGEST_NAME = 64


@dataclass(frozen=True)
class Pair:
    """A certificate with its key."""

    certificate: x509.Certificate
    key: ec.EllipticCurvePrivateKey

    @property
    def text(self) -> str:
        """Return both as PEM."""
        key = self.key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )
        return pem(self.certificate) + key.decode()


def pem(certificate: x509.Certificate) -> str:
    """Return a certificate as PEM."""
    return certificate.public_bytes(serialization.Encoding.PEM).decode()


def read_pair(path: Path) -> Pair | None:
    """Return a certificate with its key, None without a file.

    Raises:
        RedisHaError: the file is damaged.
    """
    if not path.exists():
        return None
    if pair := _parse_pair(path.read_bytes()):
        return pair
    raise _damaged(path)


def _parse_pair(text: bytes) -> Pair | None:
    """Return a certificate with its key as this tool creates them, None for any other text."""
    try:
        certificate = x509.load_pem_x509_certificate(text)
        key = serialization.load_pem_private_key(text, None)
    except (ValueError, TypeError, UnsupportedAlgorithm):
        return None
    if isinstance(key, ec.EllipticCurvePrivateKey) and key.public_key() == certificate.public_key():
        return Pair(certificate, key)
    return None


def _damaged(path: Path) -> RedisHaError:
    return RedisHaError(
        f"{path}: damaged; delete it, then run `{CMD} provision` to create a new one"
    )


def require_not_older(node: Node, own: str, installed: str) -> None:
    """Check that a user-supplied certificate does not replace a newer one of the same kind.

    Raises:
        RedisHaError: it does; a colleague may have renewed it.
    """
    try:
        old, new = (x509.load_pem_x509_certificate(text.encode()) for text in (installed, own))
    except ValueError:  # the node has none, or a damaged one
        return
    is_generated = old.issuer.rfc4514_string().startswith(f"CN={OWN} ")
    if new.not_valid_before_utc < old.not_valid_before_utc and not is_generated:
        raise RedisHaError(
            f"access.certificates: {node.name}.crt is older than the node's certificate, which "
            f"dates from {old.not_valid_before_utc:%Y-%m-%d}; no certificate was changed",
            fix=f"get the current files; to roll back, first delete "
            f"{node.path(NODE_CERTIFICATE)} on the node",
        )


def _lost_key(effect: str) -> RedisHaError:
    fix = f"`{CMD} certificates.renew --ca` switches to a new CA without locking out a client"
    return RedisHaError(f"{effect}: the key of the CA is lost", fix=fix)


class Store:
    """The certificates in the folder of an environment.

    Args:
        folder: the environment's state folder.
        name: the name of the environment, for the name of the CA.
        own: the folder with the operator's certificates, None to generate them.
    """

    def __init__(self, folder: Path, name: str, own: Path | None = None) -> None:
        self._folder, self._name, self.own = folder / CERTIFICATES, name, own

    @property
    def path(self) -> Path:
        """Return the file with the CAs that clients trust."""
        return self._folder / TRUSTED

    @property
    def trusted(self) -> str:
        """Return the CAs that clients trust now, as PEM; none at first."""
        return self.path.read_text(encoding="utf-8") if self.path.exists() else ""

    def trust(self, text: str) -> None:
        """Change the CAs that clients trust."""
        self._write(TRUSTED, text)

    def take_over(self, trusted: str, pairs: Mapping[str, str]) -> None:
        """Use the CAs and the certificates that the nodes have, by node.

        The key of a different CA is renamed, not deleted: other servers may depend on it.
        """
        for path in (self._folder / AUTHORITY, self._folder / NEXT):
            if path.exists() and join_authorities(path.read_text(encoding="utf-8")) not in trusted:
                path.rename(f"{path}.replaced-{datetime.now(UTC):%Y-%m-%d-%H%M%S}")
        self.trust(trusted)
        for name, text in pairs.items():
            if text:
                self._write(f"{name}.pem", text)

    @property
    def has_lost_key(self) -> bool:
        """Return True if clients trust a CA of this tool whose key is not here."""
        if self.own or (self._folder / AUTHORITY).exists():
            return False
        start = f"CN={OWN} {self._name}"[:LONGEST_NAME]
        return any(
            authority.subject.rfc4514_string().startswith(start)
            for authority in self._authorities()
        )

    @property
    def authority_end(self) -> datetime | None:
        """Return when the CA expires; None without its key."""
        authority = read_pair(self._folder / AUTHORITY)
        return authority.certificate.not_valid_after_utc if authority else None

    def end_of(self, node: Node, installed: str) -> datetime | None:
        """Return when a node's certificate or its CA expires; None if it is otherwise unfit."""
        if pair := _parse_pair(installed.encode()):
            end = pair.certificate.not_valid_after_utc
            if end < datetime.now(UTC) or self.can_reuse(node, installed):
                return min(end, self.authority_end or end)
        return None

    def _authorities(self) -> list[x509.Certificate]:
        return x509.load_pem_x509_certificates(self.trusted.encode()) if self.trusted else []

    def text_for(self, node: Node) -> str:
        """Return the certificate of a node with its key, as PEM; empty until it is created."""
        path = self._folder / f"{node.name}.pem"
        return path.read_text(encoding="utf-8") if path.exists() else ""

    def follow(self, node: Node, installed: str) -> None:
        """Adopt a node's installed certificate, which a colleague may have renewed.

        If it does not match, `complete` creates a new one: the stored one may be older.
        """
        if self.can_reuse(node, installed):
            self._write(f"{node.name}.pem", installed)
        elif not self.has_lost_key:
            (self._folder / f"{node.name}.pem").unlink(missing_ok=True)

    def can_reuse(self, node: Node, installed: str) -> bool:
        """Return True if a node's certificate was generated here, matches, and is not retired."""
        pair = None if self.own else _parse_pair(installed.encode())
        retired = self._folder / f"{node.name}{RETIRED}"
        if pair is None or (retired.exists() and retired.read_text("utf-8") in installed):
            return False
        issuer = read_pair(self._folder / AUTHORITY)
        authorities = [issuer.certificate] if issuer else self._authorities()
        return any(_fits(pair.certificate, authority, node) for authority in authorities)

    def complete(self, nodes: Iterable[Node]) -> str:
        """Create the CA and the nodes' certificates where they are missing or do not match.

        User-supplied certificates are copied. A CA whose key is lost is kept: a new one would lock
        out all clients that do not trust it yet.

        Returns:
            The CAs that clients should trust in the end, as PEM.

        Raises:
            RedisHaError: a file is damaged or cannot be written, or a user-supplied file is
                invalid; nothing was changed.
        """
        nodes = tuple(nodes)
        trusted, pairs = read_own(self.own, nodes) if self.own else ("", {})
        if self.own:
            for node in nodes:
                self._write(f"{node.name}.pem", pairs[node.name])
            return trusted
        following = read_pair(self._folder / NEXT)
        if self.has_lost_key:
            issuer, authorities = following, self._authorities()
        else:
            issuer = self._authority(AUTHORITY)
            authorities = [issuer.certificate]
        for node in nodes:
            pair = read_pair(self._folder / f"{node.name}.pem")
            if pair and any(_fits(pair.certificate, authority, node) for authority in authorities):
                continue
            if issuer is None:
                raise _lost_key(f"{node.name} needs a new certificate")
            self._write(f"{node.name}.pem", _issue(issuer, node).text)
        return "".join(map(pem, authorities)) + (pem(following.certificate) if following else "")

    def renew(self, nodes: Iterable[Node]) -> None:
        """Retire the certificates of these nodes, so that `complete` creates new ones.

        Raises:
            RedisHaError: the key of the CA is lost, or the CA has expired.
        """
        if self.has_lost_key:
            raise _lost_key("no certificate was renewed")
        if (end := self.authority_end) and end < datetime.now(UTC):
            fix = f"`{CMD} certificates.renew --ca` replaces it"
            raise RedisHaError("no certificate was renewed: the CA has expired", fix=fix)
        for node in nodes:
            if pair := read_pair(self._folder / f"{node.name}.pem"):
                self._write(f"{node.name}{RETIRED}", pem(pair.certificate))
                (self._folder / f"{node.name}.pem").unlink()

    def prepare_authority(self) -> None:
        """Create a new CA, which clients trust in addition to the current one."""
        self._authority(NEXT)

    def use_next_authority(self) -> None:
        """Replace the current CA with the new one."""
        (self._folder / NEXT).replace(self._folder / AUTHORITY)

    def _authority(self, file: str) -> Pair:
        """Return a CA, a new one if there is none yet."""
        pair = read_pair(self._folder / file)
        if pair is None:
            pair = new_authority(self._name)
            self._write(file, pair.text)
        return pair

    def _write(self, name: str, text: str) -> None:
        self._folder.mkdir(mode=state.PRIVATE, exist_ok=True)
        state.write_private(self._folder / name, text)


def hexadecimal(serial: int) -> str:
    """Return a serial number as OpenSSL prints it, with an even number of digits."""
    digits = f"{serial:X}"
    return digits.zfill(len(digits) + len(digits) % 2)


def join_authorities(*texts: str) -> str:
    """Return the CAs of several texts, each once."""
    blocks = (block for text in texts for block in PEM.finditer(text))
    found = (block[0] for block in blocks if block[1] == "CERTIFICATE")
    return "".join(f"{text}\n" for text in dict.fromkeys(found))


def new_authority(name: str) -> Pair:
    """Return a new CA."""
    key = ec.generate_private_key(ec.SECP256R1())
    # Two CAs of one environment need different names: a client chooses the CA by its name.
    subject = _subject(f"{OWN} {name} {datetime.now(UTC):%Y-%m-%d %H:%M:%S}")
    builder = (
        _builder(subject, subject, key.public_key(), datetime.now(UTC) + timedelta(days=CA_DAYS))
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_usage(signs_certificates=True), critical=True)
    )
    return Pair(builder.sign(key, hashes.SHA256()), key)


def _issue(authority: Pair, node: Node) -> Pair:
    key, issuer = ec.generate_private_key(ec.SECP256R1()), authority.certificate
    both = [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
    end = min(datetime.now(UTC) + timedelta(days=NODE_DAYS), issuer.not_valid_after_utc)
    builder = (
        _builder(_subject(node.name), issuer.subject, key.public_key(), end)
        .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
        .add_extension(_usage(signs_certificates=False), critical=True)
        # Replicas and Sentinels also use it as a client certificate.
        .add_extension(x509.ExtendedKeyUsage(both), critical=False)
        .add_extension(x509.SubjectAlternativeName(_names(node)), critical=False)
        .add_extension(
            x509.AuthorityKeyIdentifier.from_issuer_public_key(authority.key.public_key()),
            critical=False,
        )
    )
    return Pair(builder.sign(authority.key, hashes.SHA256()), key)


def _builder(
    subject: x509.Name, issuer: x509.Name, key: ec.EllipticCurvePublicKey, end: datetime
) -> x509.CertificateBuilder:
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(issuer)
        .public_key(key)
        .serial_number(x509.random_serial_number())
        .not_valid_before(min(datetime.now(UTC), end) - BACKDATE)
        .not_valid_after(end)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key), critical=False)
    )


def _subject(name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name[:LONGEST_NAME])])


def _usage(*, signs_certificates: bool) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=not signs_certificates,
        key_cert_sign=signs_certificates,
        crl_sign=signs_certificates,
        **dict.fromkeys(
            (
                *("content_commitment", "key_encipherment", "data_encipherment"),
                *("key_agreement", "encipher_only", "decipher_only"),
            ),
            False,
        ),
    )


def _names(node: Node) -> list[x509.GeneralName]:
    addresses = dict.fromkeys(map(ip_address, (node.address, LOOPBACK)))
    return [*map(x509.IPAddress, addresses), x509.DNSName(node.name), x509.DNSName(LOCAL)]


def _fits(certificate: x509.Certificate, authority: x509.Certificate, node: Node) -> bool:
    """Return True if a certificate is from this CA for this node, and has not expired before it."""
    if certificate.not_valid_after_utc < min(datetime.now(UTC), authority.not_valid_after_utc):
        return False
    try:
        certificate.verify_directly_issued_by(authority)
    except (InvalidSignature, ValueError):
        return False
    return {*_names(node)} <= {*subject_names(certificate)}


def subject_names(certificate: x509.Certificate) -> Iterator[x509.GeneralName]:
    """Yield the names and addresses for which a certificate is valid."""
    try:
        yield from certificate.extensions.get_extension_for_class(x509.SubjectAlternativeName).value
    except x509.ExtensionNotFound:
        return
