"""TLS of an environment: the progress of a change, and which CAs its clients trust."""

import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from enum import StrEnum
from functools import cache
from pathlib import Path
from typing import Any

from redis_ha.nodes.accounts import read_step, save_step
from redis_ha.roles.layout import DEFAULT_LAYOUT

FILE = "tls"
"""The file in the folder of an environment with the phase; it is missing without TLS."""
CERTIFICATES = "certificates"
"""The folder there with the CA and the certificates."""
TRUSTED = "ca.crt"
"""The file there with the CAs that clients trust: two while a new one replaces the old one."""
AUTHORITY = "ca.pem"
"""The file there with the CA and its key."""
NEXT = "next-ca.pem"
"""The file there with a new CA and its key, until every program trusts it."""
NODE_FOLDER = f"{DEFAULT_LAYOUT.tool_config}/tls"
NODE_CA = f"{NODE_FOLDER}/ca.crt"
NODE_CERTIFICATE = f"{NODE_FOLDER}/node.pem"
"""The certificate of a node with its key. One file, so that they always belong together."""
NO_CHECK_TIME = 0x200000
"""X509_V_FLAG_NO_CHECK_TIME of OpenSSL."""


class TlsPhase(StrEnum):
    """The progress of a change between plain connections and TLS.

    ADDING, REMOVING: some servers may have changed already, so clients try both.
    """

    PLAIN = "plain"
    ADDING = "adding"
    TLS = "tls"
    REMOVING = "removing"

    def next(self, *, is_wanted: bool) -> "TlsPhase":
        """Return the phase with which a change begins, this one without a change."""
        if is_wanted:
            return self if self is TlsPhase.TLS else TlsPhase.ADDING
        return self if self is TlsPhase.PLAIN else TlsPhase.REMOVING

    @property
    def end(self) -> "TlsPhase":
        """Return the phase after the change."""
        return ENDS.get(self, self)


ENDS = {TlsPhase.ADDING: TlsPhase.TLS, TlsPhase.REMOVING: TlsPhase.PLAIN}
"""What each change leads to."""


@dataclass(frozen=True)
class Tls:
    """What clients and servers of an environment use.

    Args:
        trusted: the CAs that clients trust, as PEM.
    """

    phase: TlsPhase = TlsPhase.PLAIN
    trusted: str = ""

    @property
    def is_used(self) -> bool:
        """Return True if some servers may use TLS."""
        return self.phase is not TlsPhase.PLAIN

    @property
    def is_changing(self) -> bool:
        """Return True if some servers may use TLS, and others not."""
        return self.phase in ENDS

    def is_wanted(self, is_served: bool | None) -> bool:
        """Return True if the configuration of a server should have TLS.

        Args:
            is_served: whether its current configuration has it; None if there is none. During a
                change this stays, because the change itself sets it.
        """
        if not self.is_changing:
            return self.phase is TlsPhase.TLS
        return self.phase is TlsPhase.REMOVING if is_served is None else is_served

    def client_options(self, *, any_date: bool = False) -> Mapping[str, Any]:
        """Return the options of `cluster.client.connect`; none without TLS.

        Args:
            any_date: accept expired certificates, to replace them.
        """
        if not self.is_used:
            return {}
        context = client_context(self.trusted, any_date=any_date)
        return {"tls": context, "may_be_plain": self.is_changing}


@cache
def client_context(trusted: str, *, any_date: bool = False) -> ssl.SSLContext:
    """Return the context of a client that trusts only these CAs, and verifies the address."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if trusted:
        context.load_verify_locations(cadata=trusted)
    if any_date:
        context.verify_flags |= NO_CHECK_TIME
    return context


def read_tls(folder: Path, planned: TlsPhase | None = None) -> Tls:
    """Return the TLS of an environment.

    Args:
        planned: overrides the saved phase.

    Raises:
        RedisHaError: a file is damaged.
    """
    phase = planned or read_step(folder / FILE, TlsPhase)
    path = folder / CERTIFICATES / TRUSTED
    has_ca = phase is not TlsPhase.PLAIN and path.exists()
    return Tls(phase, path.read_text(encoding="utf-8") if has_ca else "")


def save_phase(folder: Path, phase: TlsPhase) -> None:
    """Save the phase of an environment.

    Raises:
        Unwritable: the file cannot be written.
    """
    save_step(folder / FILE, phase)
