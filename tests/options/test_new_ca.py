"""When `certificates.renew --ca` drops the old CA on production servers."""

import io
import sys

import pytest

from tests.unit.procedures import sets

WARNING = "No direct client was connected"


class Keyboard(io.StringIO):
    def isatty(self):
        return True


@pytest.fixture
def fake(machines):
    return sets.with_tls(machines)


def authorities(fake):
    (trusted,) = {server.authorities for server in fake.world.servers()}
    return trusted


def test_terminal_is_asked_although_no_client_is_connected(inv, production, monkeypatch):
    monkeypatch.setattr(sys, "stdin", Keyboard("n\ny\n"))
    assert "every client" in inv("certificates.renew --ca", status=1).err
    _, new = authorities(production)
    assert WARNING not in inv("certificates.renew --ca").err
    assert authorities(production) == (new,)


def test_script_finishes_with_a_warning(inv, production):
    (old,) = authorities(production)
    assert WARNING in inv("certificates.renew --ca").err
    assert old not in authorities(production)


def test_script_stops_for_an_application_on_a_node(inv, production):
    (old,), address = authorities(production), production.environment.node("redis2").address
    assert production.master.accept(address, "default", production.environment.secrets["redis"])
    assert f"{address} must trust" in inv("certificates.renew --ca", status=1).error
    assert old in authorities(production)
