"""What `secrets.recover` cannot read from the guards, and the rotation after it."""

import pytest

from redis_ha import secrets
from redis_ha.monitor import credentials
from redis_ha.operations import rotation, secrets_recovery
from tests.unit.procedures import sets
from tests.unit.procedures.fake.guard import ADOPTED_CONFIG
from tests.unit.procedures.state_folders import folder_of, lose_folder, recover

pytestmark = pytest.mark.slow


@pytest.mark.parametrize(
    ("line", "saved", "expected"),
    [
        ("requirepass in-the-file\n", None, "in-the-file"),
        ("", "in-the-folder", "in-the-folder"),
        ("", None, ""),
    ],
)
def test_sentinel_password_that_an_earlier_guard_lacks(empty, monkeypatch, line, saved, expected):
    fake = sets.adopted(empty)
    for machine in fake.world.machines.values():
        machine.files[ADOPTED_CONFIG] = f"port 6379\npassword {sets.PASSWORD}\n".encode()
        machine.files[machine.config_path("sentinel")] += line.encode()
    if saved:
        secrets.restore(folder_of(fake), fake.environment.secrets, {"sentinel": saved})
    else:
        lose_folder(fake)
    monkeypatch.setattr(secrets_recovery.apply, "provision", lambda *_: None)
    monkeypatch.setattr(secrets_recovery, "wait_healthy", lambda _: None)
    recover(fake)
    passwords = fake.environment.secrets
    assert (passwords.redis, passwords.sentinel) == (sets.PASSWORD, expected)


@pytest.mark.parametrize("finish", [False, pytest.param(True, marks=pytest.mark.night)])
def test_services_keep_their_lost_passwords(fake, finish):
    def rotate(**options):
        return rotation.rotate(fake.environment, "", fake.on_step, fake.log, **options)

    lost = fake.environment.secrets["user_backup"]
    lose_folder(fake)
    recover(fake)
    assert rotate().waiting.keys() == {"backup", "monitor"}
    assert fake.master.users["backup"].accepts(lost)
    if not finish:
        credentials.record_issued(fake.environment)
    assert rotate(finish=finish) == rotation.Rotation(("monitor", "backup"))
    assert not fake.master.users["backup"].accepts(lost)
