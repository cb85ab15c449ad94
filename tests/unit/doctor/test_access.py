"""Missing rights of replicas and Sentinels."""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime, timedelta
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest

from redis_ha.cluster.certificates import ServedCertificate
from redis_ha.doctor import access
from redis_ha.errors import Diagnosis
from redis_ha.nodes.accounts import Phase, save_phase
from redis_ha.nodes.tls import TlsPhase
from tests.unit import builders

DENIED = {
    "nothing": ("", []),
    "a replica": (
        "replica PSYNC ? -1",
        [f"rights on redis{number}" for number in (1, 2, 3)],
    ),
    "a vote": (
        f"peer {access.ASK_VOTE}",
        [f"rights on Sentinel redis{number}:26379" for number in (1, 2, 3)],
    ),
}


@pytest.mark.parametrize(("denied", "names"), DENIED.values(), ids=DENIED)
def test_missing_right_is_named(
    denied: str, names: list[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    @contextmanager
    def connection(*_: object, **options: object) -> Iterator[Any]:
        yield SimpleNamespace(
            execute_command=lambda *words: "no" if " ".join(words[2:]) == denied else "OK"
        )

    monkeypatch.setattr(access, "server_connection", connection)
    built = builders.folders(tmp_path)
    assert list(access.access_checks(built)) == []
    save_phase(tmp_path, Phase.USERS)
    checks = list(access.access_checks(built))
    assert [check.name for check in checks] == names
    assert all(denied.partition(" ")[2] in check.detail for check in checks)


@pytest.mark.parametrize(
    ("days", "problem", "blocking"),
    [(31, "", []), (29, "", [False]), (-1, "it has expired", [True]), (99, "no answer", [True])],
)
def test_certificate_that_ends_soon_is_named(
    days: int, problem: str, blocking: list[bool], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    until = datetime.now(UTC) + timedelta(days=days, minutes=1)
    served = [
        ServedCertificate("redis1", until=until, diagnosis=Diagnosis(problem) if problem else None)
    ]
    monkeypatch.setattr(access, "served_certificates", lambda _: served)
    built = builders.folders(tmp_path)
    assert list(access.certificate_checks(built)) == []
    checks = list(access.certificate_checks(built.with_tls(TlsPhase.TLS)))
    assert [check.is_blocking for check in checks] == blocking
    assert all("certificates.renew" in check.mend for check in checks)
