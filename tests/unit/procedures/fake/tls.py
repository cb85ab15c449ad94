"""The TLS of fake servers: real certificates, without a handshake."""

from datetime import UTC, datetime
from functools import cache

from cryptography import x509
from cryptography.exceptions import InvalidSignature


@cache
def certificates(text):
    return tuple(x509.load_pem_x509_certificates(text)) if text else ()


@cache
def is_trusted(certificate, authorities, *, any_date=False):
    if not any_date and certificate.not_valid_after_utc < datetime.now(UTC):
        return False
    return any(_has_issued(authority, certificate) for authority in authorities)


def _has_issued(authority, certificate):
    try:
        certificate.verify_directly_issued_by(authority)
    except (InvalidSignature, ValueError):
        return False
    return True


def described(certificate):
    """Return a certificate as `SSLSocket.getpeercert` does."""
    return {
        "subject": ((("commonName", certificate.subject.rfc4514_string()[3:]),),),
        "issuer": ((("commonName", certificate.issuer.rfc4514_string()[3:]),),),
        "notAfter": f"{certificate.not_valid_after_utc:%b %d %H:%M:%S %Y} GMT",
        "serialNumber": _serial(certificate),
    }


def _serial(certificate):
    number = certificate.serial_number
    return number.to_bytes((number.bit_length() + 7) // 8).hex().upper()
