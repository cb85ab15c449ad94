"""The certificates of an environment, tried with the TLS of Python."""

from collections.abc import Callable
from datetime import timedelta
from pathlib import Path

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.nodes import certificates, own_certificates
from redis_ha.nodes.certificates import Store, join_authorities, pem
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.own_certificates import read_own
from tests.unit import builders


@pytest.fixture
def built(tmp_path: Path) -> Environment:
    return builders.folders(tmp_path)


@pytest.fixture
def store(built: Environment) -> Store:
    made = Store(built.folder, "shop")
    made.trust(made.complete(built.server_nodes))
    return made


def accepts(store: Store, built: Environment, name: str = "redis1", address: str = "") -> bool:
    """Return whether a node and a client of this CA accept each other's certificate."""
    node = built.node(name)
    return not own_certificates._problem(
        store.trusted, store.text_for(node), address or node.address
    )


def test_nodes_get_certificates_that_clients_accept(built: Environment, store: Store) -> None:
    for node in built.server_nodes:
        assert accepts(store, built, node.name)
        assert accepts(store, built, node.name, "127.0.0.1")
    assert not accepts(store, built, "redis1", built.node("redis2").address)
    assert {path.stat().st_mode & 0o777 for path in store.path.parent.iterdir()} == {0o600}
    assert store.text_for(built.node("web1")) == ""


def test_certificates_stay_until_the_address_changes(
    built: Environment, store: Store, tmp_path: Path
) -> None:
    node = built.node("redis1")
    before = store.text_for(node)
    store.complete([node])
    assert store.text_for(node) == before
    host = builders.folder_host(node.spec, tmp_path, "127.0.0.99")
    moved = builders.environment([host], built.topology, built.folder)
    store.complete(moved.server_nodes)
    assert store.text_for(node) != before
    assert accepts(store, moved)


def test_renewal_keeps_the_ca(built: Environment, store: Store) -> None:
    before, trusted = store.text_for(built.node("redis1")), store.trusted
    store.renew(built.server_nodes)
    assert join_authorities(store.complete(built.server_nodes)) == trusted
    assert store.text_for(built.node("redis1")) != before


def test_new_ca_is_trusted_before_it_is_used(built: Environment, store: Store) -> None:
    before, old = store.text_for(built.node("redis1")), store.trusted
    store.prepare_authority()
    both = store.complete(built.server_nodes)
    assert both.startswith(old)
    assert both != old
    assert store.text_for(built.node("redis1")) == before
    store.use_next_authority()
    new = store.complete(built.server_nodes)
    assert old + new == both
    assert not accepts(store, built)
    store.trust(new)
    assert accepts(store, built)


def test_damaged_file_is_named(built: Environment, store: Store) -> None:
    (store.path.parent / "redis2.pem").write_text("nothing")
    with pytest.raises(RedisHaError, match=r"redis2\.pem: damaged; delete it, then"):
        store.complete(built.server_nodes)


@pytest.fixture
def own(built: Environment, store: Store, tmp_path: Path) -> Path:
    """Return a folder with the certificates of an operator."""
    folder = tmp_path / "own"
    folder.mkdir()
    (folder / "ca.crt").write_text(store.trusted)
    for node in built.server_nodes:
        certificate, key = store.text_for(node).split("-----BEGIN PRIVATE KEY-----")
        (folder / f"{node.name}.crt").write_text(certificate)
        (folder / f"{node.name}.key").write_text(f"-----BEGIN PRIVATE KEY-----{key}")
    return folder


def test_own_certificates_are_copied(built: Environment, store: Store, own: Path) -> None:
    with_own = Store(built.folder / "other", "shop", own)
    (built.folder / "other").mkdir()
    assert with_own.complete(built.server_nodes) == store.trusted
    node = built.node("redis3")
    assert with_own.text_for(node).split() == store.text_for(node).split()


def swap_keys(own: Path) -> None:
    (own / "redis1.key").write_text((own / "redis2.key").read_text())


def swap_nodes(own: Path) -> None:
    swap_keys(own)
    (own / "redis1.crt").write_text((own / "redis2.crt").read_text())


def replace_ca(own: Path) -> None:
    (own / "ca.crt").write_text(pem(certificates.new_authority("other").certificate))


def damage(own: Path) -> None:
    (own / "redis1.crt").write_text("nothing")


def remove(own: Path) -> None:
    (own / "redis1.key").unlink()


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (swap_keys, r"redis1\.crt: key values mismatch"),
        (swap_nodes, r"redis1\.crt: IP address mismatch"),
        (replace_ca, r"redis1\.crt: unable to get local issuer certificate"),
        (damage, r"redis1\.crt: "),
        (remove, r"redis1\.key: No such file or directory"),
    ],
)
def test_own_certificates_that_do_not_fit_are_refused(
    built: Environment, own: Path, change: Callable[[Path], None], reason: str
) -> None:
    read_own(own, built.server_nodes)
    change(own)
    with pytest.raises(RedisHaError, match=f"^access.certificates: .*{reason}"):
        read_own(own, built.server_nodes)


def test_expired_certificate_is_refused(
    built: Environment, store: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(certificates, "NODE_DAYS", 0)
    monkeypatch.setattr(certificates, "BACKDATE", timedelta(days=2))
    store.renew(built.server_nodes)
    store.complete(built.server_nodes)
    node = built.node("redis1")
    problem = own_certificates._problem(store.trusted, store.text_for(node), node.address)
    assert problem == "certificate has expired"
