"""`adopt` with fake servers that another tool has installed."""

import tomllib
from functools import partial
from pathlib import Path

from redis_ha import inventory
from redis_ha.operations import adoption
from redis_ha.roles.adopted import Adopted
from tests.options.checklist import covers
from tests.unit.procedures import sets

USERS = {"redis": "admin", "sentinel": "watcher"}


@covers(
    "adopt --sentinels --write --master --user --sentinel-user --password-file"
    " --ssh-user --ssh-key --jump --sudo-password"
)
def test_inventory_has_the_typed_logins(inv, machines, monkeypatch):
    fake = sets.foreign(machines)
    monkeypatch.setattr(adoption, "adopt", partial(adoption.adopt, open_machines=fake.open))
    for server in fake.world.servers():
        user = USERS[server.process]
        server.set_user(user, ["on", f">of-{user}", "~*", "&*", "+@all"])
    Path("passwords").touch(0o600)
    Path("passwords").write_text("of-admin\nof-watcher\n")
    line = (
        "adopt --sentinels 192.0.2.11 --write shop.toml --user admin --sentinel-user watcher"
        " --password-file passwords --ssh-user olga --ssh-key /keys/olga --jump gate"
        " --sudo-password env:SUDO"
    )
    assert "cache" in inv(f"{line} --master cache", status=2).error
    inv(f"{line} --master shop")
    tables = tomllib.loads(Path("shop.toml").read_text())
    ssh = {"user": "olga", "key": "/keys/olga", "jump": "gate", "sudo_password": "env:SUDO"}
    assert tables["hosts"] == ssh
    assert inventory.load("shop.toml").table(Adopted).users == USERS
