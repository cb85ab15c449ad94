"""Read user-supplied files in any common encoding, with a size limit for each kind."""

import bz2
import gzip
import io
import json
import lzma
import os
import re
import ssl
import stat
import zlib
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from pathlib import Path
from tempfile import NamedTemporaryFile
from typing import Any

from redis_ha.errors import RedisHaError
from redis_ha.text import KIB, MIB, as_size


@dataclass(frozen=True)
class FileKind:
    """A kind of file.

    Args:
        name: for messages, with its article.
        limit: the maximum size in bytes, after decompression.
        is_private: only its owner may read it.
        is_json: its text also has a limit on the number of values.
    """

    name: str
    limit: int
    is_private: bool = False
    is_json: bool = False


INVENTORY = FileKind("an inventory", 256 * KIB)
PASSWORDS = FileKind("a password file", 64 * KIB, is_private=True)
KEY = FileKind("a key", MIB)
CERTIFICATES = FileKind("a file with certificates", 4 * MIB)
SCRIPT = FileKind("a script", 4 * MIB)
PLAN = FileKind("a plan", 16 * MIB, is_json=True)
EXPORT = FileKind("an export of secrets", 16 * MIB)
SETTINGS = FileKind("a file of settings", 16 * MIB)
AFTER_IMPORT = FileKind("a script for imported data", 128 * MIB)
RECORD = FileKind("a record", 128 * MIB, is_json=True)
HISTORY = FileKind("the history or evidence of a round", 128 * MIB)


class Unreadable(RedisHaError):
    """A file cannot be read as its kind."""

    def __init__(self, path: Path, reason: str, *, is_missing: bool = False) -> None:
        self.reason, self.is_missing = reason, is_missing
        super().__init__(f"{path}: {reason}")


class TooLarge(Unreadable):
    """A file exceeds the size limit for its kind."""


DECOMPRESSORS: Mapping[bytes, Callable[[Any], Any]] = {
    b"\x1f\x8b": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ": lzma.open,
}
"""Keyed by magic number, because the file name may be misleading."""
DAMAGE = (gzip.BadGzipFile, EOFError, lzma.LZMAError, zlib.error)


def decompressor(start: bytes) -> Callable[[Any], Any] | None:
    """Return the function that opens a file with this beginning, None if it is not compressed."""
    return next((open_ for magic, open_ in DECOMPRESSORS.items() if start.startswith(magic)), None)


def read_bytes(path: Path, kind: FileKind, *, unpack: bool = False) -> bytes:
    """Return the content of a file, which may be a pipe.

    Args:
        unpack: decompress it if it is compressed.

    Raises:
        Unreadable: it is missing, damaged, too large, or not private although it has to be.
    """
    too_large = TooLarge(path, f"too large: {kind.name} must not exceed {as_size(kind.limit)}")
    try:
        with path.open("rb") as file:
            facts = os.fstat(file.fileno())
            if facts.st_size > kind.limit:
                raise too_large
            if kind.is_private and stat.S_IMODE(facts.st_mode) & 0o077:
                raise Unreadable(path, f"others can read it; run `chmod 600 {path}`")
            opener = decompressor(file.peek()) if unpack else None
            content: bytes = (opener(file) if opener else file).read(kind.limit + 1)
    except DAMAGE as error:
        raise Unreadable(path, f"damaged: {error}") from None
    except OSError as error:
        is_missing = isinstance(error, FileNotFoundError)
        raise Unreadable(path, str(error.strerror), is_missing=is_missing) from None
    if len(content) > kind.limit:
        raise too_large
    return content


def read_text(path: Path, kind: FileKind) -> str:
    """Return the text of a file, with line endings normalized.

    Raises:
        Unreadable: as for `read_bytes`, or it is neither in UTF-8 nor in UTF-16.
    """
    content = read_bytes(path, kind)
    if kind.is_json:
        require_few_values(path, content)
    try:
        return _decode(content)
    except UnicodeDecodeError as error:
        line = content[: error.start].count(b"\n") + 1
        reason = f"line {line} is not valid UTF-8; save the file as UTF-8"
        raise Unreadable(path, reason) from None


def _decode(content: bytes, errors: str = "strict") -> str:
    encoding = json.detect_encoding(content)  # undocumented, so a test covers each encoding
    return io.TextIOWrapper(io.BytesIO(content), encoding, errors).read()


def read_passwords(path: Path, count: int) -> list[str]:
    """Return the first lines of a password file; a missing line is empty.

    Raises:
        Unreadable: as for `read_text`, or it is unclear whether a space is part of a password.
    """
    lines = (read_text(path, PASSWORDS) + "\n" * count).split("\n")[:count]
    for number, line in enumerate(lines, 1):
        if line != line.strip():
            advice = "remove it, or pass such a password in a variable"
            raise Unreadable(path, f"line {number} begins or ends with a space; {advice}")
    return lines


MAX_VALUES, MAX_CONTAINERS = 2_000_000, 200_000
"""The most values in a JSON file, and the most lists and objects among them."""


def require_few_values(path: Path, content: bytes) -> None:
    """Refuse JSON that would take many times its size in memory.

    Raises:
        TooLarge: it has too many values.
    """
    if content.count(b",") > MAX_VALUES or sum(map(content.count, (b"[", b"{"))) > MAX_CONTAINERS:
        limits = f"{MAX_VALUES:,} values, or {MAX_CONTAINERS:,} lists and objects"
        raise TooLarge(path, f"too large: a JSON file must not exceed {limits}")


PEM = re.compile(r"-----BEGIN ([A-Z0-9 ]+)-----[^-]*(?:-(?!----)[^-]*)*-----END \1-----")
"""One PEM block. Possessive quantifiers (`*+`) are broken before Python 3.11.5 (Debian 12)."""
DER = 0x30
"""The first byte of a certificate or a key in binary form."""


def read_pem(path: Path) -> str:
    """Return the certificates and keys of a file as PEM, without the text around them.

    Raises:
        Unreadable: as for `read_bytes`, or it has none.
    """
    content = read_bytes(path, CERTIFICATES)
    blocks = (match[0].split("\n") for match in PEM.finditer(_decode(content, "replace")))
    text = "".join(f"{line.strip()}\n" for lines in blocks for line in lines)
    if text.isascii() and (text := text or _from_der(content)):
        return text
    fix = "; `openssl pkcs12 -nodes` or `openssl pkcs7 -print_certs` converts a bundle"
    is_bundle = content[:1] == bytes([DER])
    raise Unreadable(path, f"no certificate or key in PEM or DER form{fix if is_bundle else ''}")


def _from_der(content: bytes) -> str:
    """Return a certificate or an unencrypted key as PEM, empty for other content."""
    from cryptography import exceptions, x509  # slow to import
    from cryptography.hazmat.primitives import serialization as forms

    try:
        return x509.load_der_x509_certificate(content).public_bytes(forms.Encoding.PEM).decode()
    except ValueError:
        pass
    try:
        key = forms.load_der_private_key(content, None)
    except (ValueError, TypeError, exceptions.UnsupportedAlgorithm):
        return ""
    plain = forms.PrivateFormat.PKCS8, forms.NoEncryption()
    return key.private_bytes(forms.Encoding.PEM, *plain).decode()


def load_chain(context: ssl.SSLContext, pem: str, password: str | None = None) -> None:
    """Load a certificate and its key into a context. OpenSSL reads them only from a file.

    Args:
        password: the key's passphrase; None prompts for it if the key is encrypted.

    Raises:
        ssl.SSLError: they do not match.
    """
    with NamedTemporaryFile("w", encoding="ascii") as file:
        file.write(pem)
        file.flush()
        context.load_cert_chain(file.name, password=password)
