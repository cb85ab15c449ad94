"""The credentials of a node with the role `monitor`."""

import os
import time
from dataclasses import replace

import pytest

from redis_ha.inventory.access import Access
from redis_ha.monitor import credentials, reading, symptoms
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.tls import Tls, TlsPhase
from redis_ha.optional.monitor import provision
from redis_ha.provision import application_servers
from redis_ha.provision.access import clients


@pytest.fixture
def node(fake):
    nodes = fake.topology.nodes
    app1 = replace(nodes[0], name="app1", host=21, roles=("monitor",), sentinels=())
    fake.topology = replace(fake.topology, nodes=(*nodes, app1))
    return fake.environment.node("app1")


@pytest.mark.parametrize("phase", [Phase.USERS, Phase.ADDING])
def test_node_gets_only_its_two_passwords(fake, node, phase):
    own, secrets = (
        provision.node_credentials(fake.environment.planned(phase), node),
        fake.environment.secrets,
    )
    passwords = {login.password for logins in own.logins.values() for login in logins}
    assert passwords == {secrets["user_monitor"], secrets["user_backup"]}


def test_password_for_everything_needs_consent(fake, node):
    assert provision.consent(fake.environment) is None
    fake.change(Access(users=False))
    assert "app1 gets the password that allows everything" in provision.consent(fake.environment)


def test_credentials_follow_the_nodes_ca(fake, node, tmp_path):
    own, ca = provision.node_credentials(fake.environment, node), tmp_path / "ca.crt"
    own = replace(own, tls=Tls(TlsPhase.TLS), node=replace(own.node, ca_file=str(ca)))
    own.write(path := tmp_path / "credentials.json")
    for text in ("old", "old and new"):
        ca.write_text(text)
        assert credentials.read(path).tls.trusted == text


@pytest.mark.parametrize(("age_s", "is_excused"), [(60, True), (1000, False)])
def test_change_of_nodes_excuses_a_stopped_server_for_a_while(
    fake, node, tmp_path, age_s, is_excused
):
    fake.sleep(60)
    fake.machine("redis3").stop("redis")
    (marker := tmp_path / "changing").touch()
    os.utime(marker, (time.time() - age_s,) * 2)
    own = provision.node_credentials(fake.environment, node).node
    now = reading.read(fake.environment.without(["app1"]))
    now = replace(now, node=replace(own, change_marker=str(marker)))
    found = (one for one in symptoms.of_reading(now) if "redis3 is down" in str(one.finding))
    assert next(found).is_excused is is_excused


@pytest.mark.parametrize("phase", [Phase.USERS, Phase.ONE_PASSWORD])
@pytest.mark.parametrize("user", ["app", "monitor", "default"])
def test_role_hides_no_client_on_its_node(fake, node, phase, user):
    source = f"{node.address}:40000"
    connections = {source: {"addr": source, "user": user}}
    assert clients._direct(fake.environment.planned(phase), node, connections) == {source}


@pytest.mark.usefixtures("in_production")
def test_unreachable_node_holds_back_only_its_own_passwords(fake, node):
    living = fake.environment.without(["app1"])
    users = ("app", "backup", "monitor")
    holders = [application_servers.with_password_of(living, user) for user in users]
    assert holders == [[], ["app1"], ["app1"]]
