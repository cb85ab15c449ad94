"""All production servers of a set are rebuilt at their addresses."""

import pytest

from redis_ha.backup import rdb, scheduled
from redis_ha.errors import ConfirmationNeeded
from tests.unit.procedures.sets import KEYS
from tests.unit.procedures.steps import NODES, stop, up


@pytest.fixture
def backup(in_production, fake, monkeypatch):
    monkeypatch.setattr(scheduled, "WORKSPACE", rdb.WORKSPACE)
    up(fake)
    return rdb.take(fake.environment).path


def rebuild(fake, *names):
    for machine in map(fake.machine, names):
        for process in [*machine.running]:
            machine.stop(process)
        machine.files.clear()
        machine.has_packages = False
    fake.forget_events()


def test_status_and_up_name_the_backup_and_it_brings_the_data_back(backup, fake):
    rebuild(fake, *NODES)
    advice = f"up --from {backup}` starts it with the newest good backup (1 key)"
    (problem,) = fake.status()["problems"]
    assert advice in problem
    for options in ({}, {"data_from": "redis1"}):
        with pytest.raises(ConfirmationNeeded) as refusal:
            fake.run("up", **options)
        assert (advice in str(refusal.value), fake.events) == (True, [])
    fake.run("up", from_=str(backup))
    assert (fake.problems(), fake.keys()) == ([], [KEYS] * 3)


def test_empty_backup_is_not_the_advice(backup, fake):
    rebuild(fake, *NODES)
    fake.run("up", yes=True)
    assert (fake.problems(), fake.keys()) == ([], [{}] * 3)
    assert rdb.take(fake.environment).keys == 0
    rebuild(fake, *NODES)
    assert f"up --from {backup}`" in fake.status()["problems"][0]


def test_provision_starts_no_server(backup, fake):
    rebuild(fake, *NODES)
    with pytest.raises(ConfirmationNeeded, match="none of its servers has data"):
        fake.provision()
    assert not [event for event in fake.events if " start " in event]


def test_one_server_with_data_is_not_a_blank_set(backup, fake):
    stop(fake)
    rebuild(fake, "redis1", "redis2")
    assert "up --from" not in "".join(fake.status()["problems"])
    fake.run("up", data_from="redis3")
    assert (fake.problems(), fake.keys()) == ([], [KEYS] * 3)
