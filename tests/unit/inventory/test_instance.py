"""The key `instance`."""

import pytest

from redis_ha import inventory, roles, secrets
from redis_ha.errors import InventoryError, RedisHaError
from redis_ha.nodes.environment import opened
from redis_ha.operations.export import export

NODES = "".join(
    f'[[nodes]]\nname = "redis{n}"\naddress = "192.0.2.{n}"\n'
    'roles = ["redis"]\nsentinels = [26379]\n'
    for n in (1, 2, 3)
)
APPLICATION = '[[nodes]]\nname = "app1"\naddress = "192.0.2.4"\nroles = ["proxy"]\n'
KEY = 'instance = "cache"\n'


@pytest.fixture
def write(tmp_path, own_state):
    def write_inventory(text, name="pages"):
        (tmp_path / f"{name}.toml").write_text(text)
        return str(tmp_path / f"{name}.toml")

    return write_inventory


def test_key_is_inherited_and_derives_no_port(write):
    write(KEY + NODES)
    topology = inventory.load(write('extends = "pages.toml"', "rehearsal"))
    assert (topology.instance, topology.redis.port) == ("cache", 6379)


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        *(
            (f"instance = {value}\n{NODES}", "instance: ")
            for value in ('""', '"Cache"', '"a/b"', '"ha"', '"a\\n"', '"thirteenchars"', "1", "[]")
        ),
        (NODES + KEY, r"nodes\[2\].instance: unknown key"),
        (f'{KEY}extends = "default"', "web from"),
        (f'{KEY}extends = "default"', "commander from"),
        (f'{KEY}adopted.redis_unit = "redis.service"\n{NODES}', "instance: not for adopted"),
    ],
)
def test_unusable_key_is_refused(write, text, cause):
    with pytest.raises(InventoryError, match=cause):
        inventory.load(write(text))


@pytest.mark.parametrize(("old", "new"), [("", KEY), (KEY, ""), (KEY, 'instance = "other"\n')])
def test_key_may_change_only_before_the_installation(write, old, new):
    for key in (new, old):
        with opened(write(key + NODES), "local") as environment:
            pass
    secrets.load(environment.folder).save(environment.folder)
    with pytest.raises(RedisHaError, match="`instance"), opened(write(new + NODES), "local"):
        pass


def test_named_set_shares_no_file(write):
    layout = inventory.load(write(KEY + NODES)).layout
    for role in (*roles.CORE, roles.PROXY):
        for file in roles.registry()[role].files:
            assert "cache" in layout.path(file.path)
            assert layout.path(layout.path(file.path)) == layout.path(file.path)


@pytest.mark.programs("ssh")
def test_units_and_configuration_use_no_default_name(write, tmp_path):
    access = 'access = { tls = true, allow_from = ["192.0.2.0/24"] }\n'
    with opened(write(KEY + access + NODES + APPLICATION), "hosts") as environment:
        export(environment, tmp_path / "out")
    patterns = ("*.service", "*.conf", "proxy.json", "*.nft", "files/firewall.sh", "layout.sh")
    names = ("/etc/redis/", "/redis-ha", "/lib/redis ", "redis_ha", "=redis\n", "/redis-proxy/")
    for pattern in patterns:
        texts = [path.read_text() for path in (tmp_path / "out").rglob(pattern)]
        assert texts
        assert [name for name in names for text in texts if name in text] == []
