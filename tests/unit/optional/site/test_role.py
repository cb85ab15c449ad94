"""The tables `[[site.logins]]`."""

import re

import pytest

from redis_ha.errors import InventoryError
from redis_ha.inventory import load
from redis_ha.inventory.site import Site
from redis_ha.provision.records.diff import differences
from redis_ha.provision.records.keys import tables_of

NODES = """
nodes = [
  { name = "redis1", host = 11, roles = ["redis"], sentinels = [26379] },
  { name = "redis2", host = 12, roles = ["redis"], sentinels = [26379] },
  { name = "web1", host = 21, roles = ["site"], sentinels = [26379] },
]
"""
LOGIN = '[[site.logins]]\nkind = "typo3"\nfolder = "/etc/shop"\ngroup = "www-data"\n'


@pytest.fixture
def edited(tmp_path):
    def read(old="", new=""):
        (path := tmp_path / "shop.toml").write_text((NODES + LOGIN).replace(old, new))
        return load(str(path))

    return read


@pytest.mark.parametrize("folder", ["/etc/shop/", "//etc//shop"])
def test_extra_slashes_name_the_same_folder(edited, folder):
    assert edited("/etc/shop", folder) == edited()


def test_named_set_can_have_the_role(edited):
    assert edited(NODES, f'instance = "cache"{NODES}').table(Site).logins_on("web1")


@pytest.mark.parametrize(
    ("old", "new", "error"),
    [
        *(("/etc/shop", path, "an absolute path") for path in ("/", "shop", "/a/../b", "/a b")),
        ("/etc/shop", "/etc/redis-ha/tls", "the node's own certificates"),
        ("www-data", "--help", "of a group"),
        ("folder", "foldr", "did you mean `folder`"),
        ("typo3", "php-sessions", "need the role proxy on web1"),
        ('"site"', '"proxy"', "add `site` to the `roles`"),
        (LOGIN, f'{LOGIN}name = "shop:"', "letters, digits and `-`"),
        (LOGIN, f'{LOGIN}name = "shop"', "`typo3.settings --site`"),
        (LOGIN, "", "web1 has the role site, so it needs"),
        (LOGIN, 2 * LOGIN, "typo3 in /etc/shop"),
        (LOGIN, f'{LOGIN}nodes = ["web1", "web2"]', "`web2` is not a node with the role site"),
    ],
)
def test_mistake_is_explained(edited, old, new, error):
    with pytest.raises(InventoryError, match=re.escape(error)):
        edited(old, new)


def test_login_without_a_name_equals_its_record_of_0_11(edited):
    login = {"kind": "typo3", "folder": "/etc/shop", "group": "www-data", "nodes": []}
    assert tables_of(edited())["site"] == {"logins": [login]}


def test_colleague_sees_which_login_changes(edited):
    (difference,) = differences(tables_of(edited()), tables_of(edited("www-data", "shop")))
    assert difference.text == "`logins` changes /etc/shop"
