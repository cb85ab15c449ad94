"""The change to TLS and back, and new certificates."""

from datetime import timedelta

import pytest

from redis_ha.cluster.reading.certificates import served_certificates
from redis_ha.errors import CheckFailed, ConfirmationNeeded, NotApplicable, RedisHaError
from redis_ha.inventory.access import ON_NODES, Access
from redis_ha.nodes import certificates
from redis_ha.nodes.tls import AUTHORITY, NODE_CERTIFICATE, TlsPhase
from redis_ha.operations import renewal
from redis_ha.provision.access.certificates import store_of
from tests.unit.procedures import sets
from tests.unit.procedures.fake.fake_set import APPLICATION


@pytest.fixture
def with_tls(empty):
    return sets.with_tls(empty)


def turn_on(fake, **options):
    fake.change(Access(tls=True))
    fake.provision(**options)


def nodes_with(fake, event):
    return [line.split()[0] for line in fake.events if event in line]


def kinds(fake):
    """Return whether the servers have TLS, now and after a restart."""
    return {one.has_tls for server in fake.world.servers() for one in (server, server.restarted())}


def test_redis_changes_without_a_restart_and_the_master_last(fake):
    links = fake.master.replicas
    turn_on(fake)
    assert (kinds(fake), fake.environment.tls.phase, fake.problems()) == ({True}, TlsPhase.TLS, [])
    assert nodes_with(fake, "CONFIG SET port") == ["redis2", "redis3", "redis1"]
    assert (nodes_with(fake, "stop redis"), fake.keys()) == ([], [sets.KEYS] * 3)
    assert not any(link.is_open for link in links)  # they began without TLS


def test_way_back(with_tls):
    with_tls.change(Access())
    with_tls.provision()
    assert (kinds(with_tls), with_tls.problems()) == ({False}, [])
    assert (with_tls.environment.tls.phase, nodes_with(with_tls, "stop redis")) == ("plain", [])


def test_stopped_redis_starts_again(with_tls):
    with_tls.machine("redis2").stop("redis")
    with_tls.provision()
    assert (with_tls.keys(), with_tls.problems()) == ([sets.KEYS] * 3, [])


def test_other_clients_need_a_confirmation_and_lose_their_plain_connections(fake):
    plain = fake.add_application("app", fake.environment.secrets["user_app"]).client
    fake.sleep(5)
    with pytest.raises(ConfirmationNeeded, match=f"^{APPLICATION} is connected"):
        turn_on(fake)
    assert fake.events == []
    turn_on(fake, confirm_tls=bool)
    assert not plain.is_open


def test_no_change_while_a_server_does_not_answer(fake):
    def stop_sentinel(step):
        if (step.node, step.step) == ("redis3", "guard"):
            fake.machine("redis1").stop("sentinel")

    fake.on_step = stop_sentinel
    with pytest.raises(NotApplicable, match="redis1:26379 must answer before TLS is turned on"):
        turn_on(fake)
    assert (kinds(fake), fake.environment.tls.phase) == ({False}, TlsPhase.PLAIN)


def test_change_continues_after_a_sentinel_has_stopped_in_its_middle(fake):
    def stop_sentinel(step):
        if (step.node, step.step, step.result) == ("redis1", "sentinel", "changed"):
            fake.machine("redis1").stop("sentinel")
            raise KeyboardInterrupt

    fake.on_step = stop_sentinel
    with pytest.raises(KeyboardInterrupt):
        turn_on(fake)
    fake.on_step = fake.steps.append
    turn_on(fake)
    assert (kinds(fake), fake.environment.tls.phase, fake.problems()) == ({True}, TlsPhase.TLS, [])


def served(fake):
    """Return the serial numbers of the certificates that new clients get."""
    entries = served_certificates(fake.environment)
    assert [entry.problem for entry in entries] == [""] * 6
    return {entry.serial for entry in entries}


def renew(fake):
    renewal.renew(fake.environment, fake.on_step, fake.log)


def watch_trust(fake):
    """Fail at the first step after which two servers could not make a new connection."""

    def look(_):
        servers = fake.world.servers()
        assert all(one.agrees_on_tls(other) for one in servers for other in servers)

    fake.on_step = look


def test_renewal_replaces_every_certificate(with_tls):
    before = served(with_tls)
    watch_trust(with_tls)
    renew(with_tls)
    assert (served(with_tls) & before, with_tls.problems()) == (set(), [])
    assert nodes_with(with_tls, "stop redis") == []
    assert nodes_with(with_tls, "stop sentinel") == ["redis1", "redis2", "redis3"]


def test_renewal_stops_at_a_sentinel_that_does_not_return(with_tls):
    with_tls.machine("redis1").files["/etc/redis/sentinel.conf"] += b"sentinel sentinel-pass no\n"
    with pytest.raises(RedisHaError, match="Sentinel on redis1 cannot reach the others"):
        renew(with_tls)
    assert nodes_with(with_tls, "stop sentinel") == ["redis1"]


def test_expired_certificates_are_renewed(with_tls, monkeypatch):
    environment = with_tls.environment
    store = store_of(environment)
    with monkeypatch.context() as patch:
        patch.setattr(certificates, "NODE_DAYS", -1)
        patch.setattr(certificates, "BACKDATE", timedelta(days=2))
        put_new_certificates(with_tls, store)
    for server in with_tls.world.servers():
        server.load_certificates()
        server.close_links()
    assert with_tls.problems()
    renew(with_tls)
    assert (len(served(with_tls)), with_tls.problems()) == (3, [])


def put_new_certificates(fake, store):
    nodes = fake.environment.server_nodes
    store.renew(nodes)
    store.complete(nodes)
    for node in nodes:
        node.machine.files[NODE_CERTIFICATE] = store.text_for(node).encode()


def test_servers_read_certificates_that_another_tool_has_renewed(with_tls):
    before = served(with_tls)
    put_new_certificates(with_tls, store_of(with_tls.environment))
    with_tls.change(Access(tls=True, certificates=ON_NODES))
    with_tls.provision()
    assert (served(with_tls) & before, with_tls.problems()) == (set(), [])


def authorities(fake):
    return {server.authorities for server in fake.world.servers()}


def replace_authority(fake, confirm):
    renewal.replace_authority(fake.environment, fake.on_step, fake.log, confirm)


def test_new_ca_is_trusted_before_it_is_used_and_the_old_one_goes_last(with_tls):
    ((old,),) = authorities(with_tls)
    with_tls.add_application("default", with_tls.environment.secrets.redis)
    before = served(with_tls)
    watch_trust(with_tls)
    with pytest.raises(CheckFailed, match=f"^{APPLICATION} must trust the CAs"):
        replace_authority(with_tls, lambda _: False)
    ((first, new),) = authorities(with_tls)
    assert (first, served(with_tls)) == (old, before)

    replace_authority(with_tls, lambda _: True)
    assert (authorities(with_tls), served(with_tls) & before) == ({(new,)}, set())


def test_ca_without_its_key_stays_until_it_is_replaced_on_request(with_tls):
    before = authorities(with_tls)
    (store_of(with_tls.environment).path.parent / AUTHORITY).unlink()
    watch_trust(with_tls)
    with_tls.provision()
    with pytest.raises(RedisHaError, match=r"key of the CA is lost; .*renew --ca"):
        renew(with_tls)
    with_tls.provision()
    assert with_tls.events == [f"redis{number} install identity" for number in (1, 2, 3)]
    replace_authority(with_tls, bool)
    ((new,),) = authorities(with_tls)
    assert ({(new,)} != before, with_tls.problems()) == (True, [])
