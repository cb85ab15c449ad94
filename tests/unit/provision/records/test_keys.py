"""The rule for each key of the inventory, and what the nodes record of its value."""

import json
from dataclasses import fields, replace

import pytest

from redis_ha import inventory
from redis_ha.inventory import NodeSpec
from redis_ha.inventory.model import tables
from redis_ha.provision.records import keys
from redis_ha.provision.records.diff import differences

DEFAULT = inventory.load("default")
PRIVATE = {
    "redis.directives": {"tls-key-file-pass": "hunter2"},
    "sentinel.directives": {"sentinel auth-pass": "mymaster hunter2"},
    "sentinel.notification_script": "/home/anna/page.sh",
    "sentinel.client_reconfig_script": "~/anna/move.sh",
    "access.certificates": "/home/anna/certificates",
    "backup.folder": "/home/anna/backups",
    "backup.after": 'curl --user anna:hunter2 --upload-file "$1" https://example.org',
    "typo3.project": "https://anna:hunter2@example.org/site.git",
    "typo3.database": "/home/anna/dump.sql",
    "typo3.files": "/home/anna/fileadmin",
    "typo3.after_import": "/home/anna/anonymous.sql",
    "vagrant.box": "/home/anna/debian.box",
}
LOGIN = {
    "hosts.user": "anna",
    "hosts.key": "/home/anna/.ssh/id_ed25519",
    "hosts.jump": "anna@example.org",
    "hosts.password": "command:echo hunter2",
    "hosts.passphrase": "file:/home/anna/passphrase",
    "hosts.sudo_password": "file:/home/anna/password",
}


def recorded(name, value):
    table, _, key = name.partition(".")
    changed = replace(DEFAULT.table(tables()[table].kind), **{key: value})
    return keys.tables_of(DEFAULT.with_tables(changed))


def texts(old, new):
    return [difference.text for difference in differences(old, new)]


def test_each_key_says_whether_a_change_needs_a_confirmation():
    kinds = {"nodes": NodeSpec} | {name: table.kind for name, table in tables().items()}
    names = {f"{name}.{key.name}" for name, kind in kinds.items() for key in fields(kind)}
    assert names == keys.RULES.keys(), f"each key needs a row in RULES of {keys.__name__}"


@pytest.mark.parametrize("name", PRIVATE | LOGIN)
def test_record_has_no_password_and_no_path_of_the_operator(name):
    record = recorded(name, (PRIVATE | LOGIN)[name])
    assert not any(word in json.dumps(record) for word in ("anna", "hunter2"))
    assert keys.redacted(record) == record
    assert len(texts(keys.tables_of(DEFAULT), record)) == (name in PRIVATE)


def test_path_beside_the_inventory_is_shown():
    old, new = (recorded("access.certificates", path) for path in ("tls/2025", "on-nodes"))
    assert texts(old, new) == ['`certificates` from "tls/2025" to "on-nodes"']


def test_text_of_an_additional_role_is_compared_but_not_recorded():
    old, new = (
        keys.redacted({"greeter": {"port": port, "token": token}})
        for port, token in ((8000, "hunter2"), (8001, "hunter3"))
    )
    assert "hunter" not in json.dumps(old)
    assert texts(old, new) == ["`port` from 8000 to 8001", "`token` has a different value"]


def test_nodes_are_compared_by_machine():
    first, second, third, *_ = (
        replace(spec, address=f"192.0.2.{spec.host}", roles=("redis",)) for spec in DEFAULT.nodes
    )
    old = (replace(first, roles=("redis", "proxy")), replace(second, priority=5), third)
    new = (
        replace(first, login="ben@redis1", host=99, sentinels=(26379, 26380)),
        replace(second, priority=0),
        replace(third, address="192.0.2.77"),
    )
    old, new = (keys.tables_of(replace(DEFAULT, nodes=nodes)) for nodes in (old, new))
    assert list(dict.fromkeys(texts(old, new))) == [
        "it removes the proxy of redis1 at 192.0.2.11",
        "it removes redis3 at 192.0.2.13",
        "it adds the sentinel-26380 of redis1 at 192.0.2.11",
        "it adds redis3 at 192.0.2.77",
        "redis1: `sentinels` gets 26380",
        "redis2: `priority` from 5 to 0",
    ]
