"""Certificates on the nodes that something else renews, checked by the script of the nodes."""

from collections.abc import Callable
from datetime import timedelta
from pathlib import Path

import pytest

from redis_ha.cluster.reading.certificates import ServedCertificate
from redis_ha.errors import RedisHaError
from redis_ha.nodes import certificates
from redis_ha.nodes.certificates import Store, new_authority, pem
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import NODE_CA, NODE_CERTIFICATE
from redis_ha.provision.access import node_certificates
from tests.unit import builders

pytestmark = pytest.mark.slow


@pytest.fixture
def store(tmp_path: Path) -> Store:
    return Store(tmp_path, "shop")


@pytest.fixture
def built(tmp_path: Path, store: Store) -> Environment:
    """Return nodes that have certificates."""
    made = builders.folders(tmp_path)
    builders.make_folders(made)
    renew(made, store)
    return made


def renew(built: Environment, store: Store) -> None:
    store.renew(built.server_nodes)
    trusted = store.complete(built.server_nodes)
    for node in built.server_nodes:
        path = Path(node.path(NODE_CERTIFICATE))
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(store.text_for(node))
        Path(node.path(NODE_CA)).write_text(trusted)


def test_valid_certificates_are_trusted(built: Environment, store: Store) -> None:
    store.trust(node_certificates.read_authorities(built))
    assert store.trusted == Path(built.node("redis1").path(NODE_CA)).read_text()


def remove(own: Path, other: Path) -> None:
    own.unlink()


def copy(own: Path, other: Path) -> None:
    own.write_text(other.read_text())


def leave_key_out(own: Path, other: Path) -> None:
    own.write_text(own.read_text().partition("-----BEGIN PRIVATE KEY-----")[0])


def change_key(own: Path, other: Path) -> None:
    leave_key_out(own, other)
    own.write_text(own.read_text() + "".join(other.read_text().partition("-----BEGIN PRI")[1:]))


def change_ca(own: Path, other: Path) -> None:
    (own.parent / "ca.crt").write_text(pem(new_authority("other").certificate))


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (remove, r"Redis cannot read .*node\.pem"),
        (copy, "IP address mismatch"),
        (leave_key_out, "its key is missing"),
        (change_key, "or belongs to another certificate"),
        (change_ca, "unable to get local issuer certificate"),
    ],
)
def test_certificate_that_does_not_fit_is_refused(
    built: Environment, store: Store, change: Callable[[Path, Path], None], reason: str
) -> None:
    own, other = (Path(built.node(name).path(NODE_CERTIFICATE)) for name in ("redis1", "redis2"))
    change(own, other)
    with pytest.raises(RedisHaError, match=rf"^access\.certificates: redis1: .*{reason}"):
        store.trust(node_certificates.read_authorities(built))
    assert store.trusted == ""


def test_expired_certificate_is_refused(
    built: Environment, store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(certificates, "NODE_DAYS", 0)
    monkeypatch.setattr(certificates, "BACKDATE", timedelta(days=2))
    renew(built, store)
    with pytest.raises(RedisHaError, match="certificate has expired"):
        node_certificates.read_serial(built.node("redis1"))


def test_sentinels_with_an_older_certificate_are_found(
    built: Environment, store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    served = [
        ServedCertificate(f"Sentinel {node.name}:26379", serial=node_certificates.read_serial(node))
        for node in built.server_nodes
    ]
    monkeypatch.setattr(node_certificates, "served_certificates", lambda _: served)
    assert list(node_certificates.outdated_sentinels(built)) == []
    renew(built, store)
    outdated = [(node.name, name) for node, name in node_certificates.outdated_sentinels(built)]
    assert outdated == [(name, "sentinel") for name in builders.NAMES]
