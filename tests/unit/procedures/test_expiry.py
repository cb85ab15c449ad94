"""The lifetime of certificates, and their renewal by `up`."""

from datetime import UTC, datetime, timedelta

import pytest

from redis_ha.backup import rdb
from redis_ha.cluster.reading.certificates import served_certificates
from redis_ha.errors import RedisHaError
from redis_ha.inventory.access import ON_NODES, Access
from redis_ha.nodes import certificates
from redis_ha.nodes.tls import AUTHORITY, NODE_CERTIFICATE
from redis_ha.operations import connect, rotation
from redis_ha.provision.access.certificates import store_of


@pytest.fixture
def install(empty, monkeypatch):
    def install(days, ca_days=3650):
        empty.change(Access(users=False, tls=True))
        with monkeypatch.context() as patch:
            patch.setattr(certificates, "NODE_DAYS", days)
            patch.setattr(certificates, "CA_DAYS", ca_days)
            empty.provision()
        empty.sleep(30)
        empty.forget_events()
        return empty

    return install


def served(fake, field="serial"):
    return {getattr(entry, field) for entry in served_certificates(fake.environment)}


def test_renewal_is_planned_then_made_once_and_lasts_as_long_as_the_ca(install):
    fake = install(179, ca_days=3000)
    store = store_of(fake.environment)
    trusted = store.trusted
    fake.provision(is_check=True)
    assert ("would renew the certificates of redis1" in str(fake.lines), fake.events) == (True, [])
    for _ in range(2):
        fake.provision()
    assert (served(fake, "until"), store.trusted) == ({store.authority_end}, trusted)
    assert [event for event in fake.events if event.split()[1] in ("stop", "start")] == [
        f"redis{number} {verb} sentinel" for number in (1, 2, 3) for verb in ("stop", "start")
    ]


def lose_key(fake):
    (store_of(fake.environment).path.parent / AUTHORITY).unlink()


@pytest.mark.parametrize(
    ("days", "change", "warning"),
    [
        ((181,), id, ""),
        (
            (100,),
            lambda fake: fake.change(Access(users=False, tls=True, certificates=ON_NODES)),
            "",
        ),
        ((100, 100), id, "their CA lasts no longer"),
        ((100,), lose_key, "the key of the CA is not here"),
        ((100,), lambda fake: fake.machine("redis3").stop("sentinel"), "is not healthy"),
        ((100,), lambda fake: fake.machine("redis3").stop("guard"), "is not healthy"),
    ],
)
def test_certificates_stay(install, days, change, warning):
    fake = install(*days)
    before = served(fake)
    change(fake)
    fake.provision()
    assert served(fake) == before
    assert [warning in line for line in fake.lines if "renew" in line] == [True] * bool(warning)


@pytest.mark.parametrize(
    "command",
    [
        rdb.take,
        connect._current_master,
        lambda environment: rotation.rotate(environment, "", id, id),
    ],
    ids=["backup", "connect", "rotation"],
)
def test_failed_command_and_plan_name_an_expired_certificate(install, monkeypatch, command):
    fake = install(100)
    store, nodes = store_of(fake.environment), fake.environment.server_nodes
    monkeypatch.setattr(certificates, "NODE_DAYS", -1)
    store.renew(nodes)
    store.complete(nodes)
    for node in nodes:
        node.machine.files[NODE_CERTIFICATE] = store.text_for(node).encode()
    for server in fake.world.servers():
        server.load_certificates()
    with pytest.raises(RedisHaError, match=r"expired certificate; .*certificates\.renew"):
        command(fake.environment)
    fake.provision(is_check=True)
    assert "would renew" in str(fake.lines)


def test_expired_ca_needs_a_new_one(empty, monkeypatch, tmp_path):
    store, nodes = certificates.Store(tmp_path, "shop"), empty.environment.server_nodes
    with monkeypatch.context() as patch:
        patch.setattr(certificates, "CA_DAYS", -10)
        store.complete(nodes)
    with pytest.raises(RedisHaError, match=r"the CA has expired; .*renew --ca"):
        store.renew(nodes)
    store.prepare_authority()
    store.use_next_authority()
    store.complete(nodes)
    end = store.end_of(nodes[0], store.text_for(nodes[0]))
    assert end > datetime.now(UTC) + timedelta(days=3649)
