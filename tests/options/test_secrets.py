"""Passwords and certificates of the fake set."""

import pytest
from cryptography import x509

from tests.options.checklist import covers
from tests.unit.procedures import sets
from tests.unit.procedures.fake.fake_set import APPLICATION
from tests.unit.procedures.state_folders import lose_folder


def password(fake, user="app"):
    return fake.environment.secrets[f"user_{user}"]


def is_accepted(fake, secret):
    return bool(fake.master.accept(APPLICATION, "app", secret))


@covers("secrets.rotate --only")
def test_only_one_password_changes(inv, fake):
    app, monitor = password(fake), password(fake, "monitor")
    inv("secrets.rotate --only app")
    assert not is_accepted(fake, app)
    assert password(fake, "monitor") == monitor


@pytest.fixture
def pending(inv, fake):
    """Return the old and the new password of a rotation that waits for a client."""
    old = password(fake)
    fake.add_application("app", old)
    inv("secrets.rotate --only app", status=1)
    assert is_accepted(fake, old)
    return old, password(fake)


@covers("secrets.rotate --finish")
def test_finish_removes_the_old_password(inv, fake, pending):
    inv("secrets.rotate --finish")
    assert [is_accepted(fake, secret) for secret in pending] == [False, True]


@covers("secrets.rotate --revoke")
def test_revoke_removes_both_passwords(inv, fake, pending):
    inv("secrets.rotate --only app --revoke")
    assert [is_accepted(fake, secret) for secret in pending] == [False, False]


@covers("secrets.export --file --recipient")
def test_export_opens_with_the_key_of_its_recipient(inv, fake, recipient):
    inv(f"secrets.export --file team.age --recipient {recipient}")
    assert "secrets.json" in inv("secrets.import team.age --key key").out


@covers("secrets.import --file --key --key-command")
def test_import_brings_the_passwords(inv, fake, recipient):
    inv(f"secrets.export team.age --recipient {recipient}")
    for key in ("--key key", "--key-command 'cat key'"):
        lose_folder(fake)
        inv(f"secrets.import --file team.age {key}")
        assert is_accepted(fake, password(fake))


@covers("secrets.recover")
def test_lost_state_folder_is_rebuilt(inv, fake):
    lose_folder(fake)
    inv("secrets.recover")
    assert is_accepted(fake, password(fake))


def serials(fake):
    return {server.certificate.serial_number for server in fake.world.servers()}


def issuer_key(fake):
    """Identify the master's CA. Two CAs from the same second have the same name."""
    extensions = fake.master.certificate.extensions
    return extensions.get_extension_for_class(x509.AuthorityKeyIdentifier).value.key_identifier


@covers("certificates --json")
def test_certificates_are_those_of_the_servers(inv, machines):
    fake = sets.with_tls(machines)
    record = inv("certificates --json").record
    assert {int(entry["serial"], 16) for entry in record} == serials(fake)


@covers("certificates.renew --ca --yes")
def test_ca_is_replaced_only_on_request(inv, machines):
    fake = sets.with_tls(machines)
    first, issuer = serials(fake), issuer_key(fake)
    fake.add_application("default", fake.environment.secrets["redis"])
    fake.sleep(5)
    inv("certificates.renew")
    assert serials(fake).isdisjoint(first)
    assert "--yes" in inv("certificates.renew --ca", status=1).error
    assert issuer_key(fake) == issuer
    inv("certificates.renew --ca --yes")
    assert issuer_key(fake) != issuer
