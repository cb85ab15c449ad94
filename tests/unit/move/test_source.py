"""The address of a source, and the checks that need no server."""

import pytest

from redis_ha.cli import move
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.move import checks
from redis_ha.move.source import SourceAddress
from redis_ha.nodes import unfinished_move

ADDRESSES = {
    "redis://192.0.2.5": "redis://192.0.2.5:6379",
    " REDIS://Old.Example:6380/ ": "redis://old.example:6380",
    "valkey://mover:@192.0.2.5/0": "redis://mover@192.0.2.5:6379",
    "rediss://a%40b@[2001:db8::5]:6380": "rediss://a%40b@[2001:db8::5]:6380",
}


@pytest.mark.parametrize(("typed", "recorded"), ADDRESSES.items())
def test_address_is_recorded_in_one_form(typed, recorded):
    assert str(SourceAddress.parse(typed)) == recorded
    assert SourceAddress.parse(recorded) == SourceAddress.parse(typed)


@pytest.mark.parametrize(
    ("typed", "message"),
    [
        ("redis://:secret@192.0.2.5", "contains a password"),
        ("redis://user:secret/#@192.0.2.5", "contains a password"),
        ("redis://192.0.2.5?password=secret", "contains a password"),
        ("redis://192.0.2.5:secret", "expected an address"),
        ("redis://192.0.2.5:0", "expected an address"),
        ("redis://", "expected an address"),
        ("redis://[secret", "expected an address"),
        ("https://secret", "expected an address"),
        ("redis://192.0.2.5/3", "all databases are copied"),
    ],
)
def test_other_addresses_are_refused_without_being_printed(typed, message):
    with pytest.raises(RedisHaError, match=message) as caught:
        SourceAddress.parse(typed)
    assert "secret" not in str(caught.value)


def test_node_needs_the_modules_of_the_source():
    plain = {"redis_version": "7.0.15"}
    with_module = {**plain, "modules": [{"name": "ReJSON"}]}
    checks.require_compatible(plain, {"redis1": with_module})
    with pytest.raises(
        NotApplicable, match="redis1 is missing modules that the source has loaded: ReJSON"
    ):
        checks.require_compatible(with_module, {"redis1": plain})


@pytest.mark.parametrize(("number", "is_refused"), [("6.2.6", True), ("6.2.7", False)])
def test_oldest_source(number, is_refused):
    info = {"redis_version": number, "redis_mode": "standalone", "role": "master"}
    assert bool([*checks._kind_problems(info)]) is is_refused


def test_damaged_record_is_not_taken_for_a_finished_move(tmp_path):
    (tmp_path / unfinished_move.FILE).write_text('{"url": "redis://192.0.2.5:6379", "phase": "?"}')
    with pytest.raises(RedisHaError, match="is damaged"):
        unfinished_move.require_none(tmp_path)


@pytest.mark.parametrize("phase", ["copying", "closed", "promoted", "done"])
def test_record_of_0_7_0_opens(tmp_path, phase):
    (tmp_path / unfinished_move.FILE).write_text(
        '{"url": "rediss://a%40b@[2001:db8::5]:6380", "password_file": "/pw", "ca": "/my ca.pem", '
        f'"phase": "{phase}", "inventory": "5e", "run_id": "c0", "min_replicas": 1}}'
    )
    record = unfinished_move.read(tmp_path)
    assert (record.phase, record.inventory, record.run_id) == (phase, "5e", "c0")
    assert record.reopen_command == (
        "redis-cli -h 2001:db8::5 -p 6380 --tls --cacert '/my ca.pem' --user a@b --askpass "
        "CONFIG SET min-replicas-to-write 1"
    )
    assert (record.reopen_command in record.diagnosis.fix) is (phase != "copying")


@pytest.mark.parametrize("typed", ["old:6379", "192.0.2.5", "[::1]:6379", ":secret@old:6379/0"])
def test_address_without_a_scheme_is_not_taken_for_a_file(typed):
    with pytest.raises(RedisHaError, match="redis://") as caught:
        move.is_server(typed)
    assert "secret" not in str(caught.value)


def test_backup_may_be_named_like_an_address(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "old:6379").touch()
    assert not move.is_server("old:6379")
