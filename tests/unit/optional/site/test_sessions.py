"""Which site gets which prefixes. `tests/contract/test_site_sessions.py` runs them with PHP."""

from pathlib import Path

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.inventory import load
from redis_ha.inventory.site import SiteLogin
from redis_ha.optional.site import sessions
from redis_ha.optional.site.sessions import Installed
from redis_ha.provision import session_prefixes
from redis_ha.provision.session_prefixes import Prefixes, Record
from tests.unit import builders

PLAIN, SHOP, BLOG = Prefixes(), Prefixes.of("shop"), Prefixes.of("blog")
CASES = {
    "the first of two keeps them": ({}, {"a": PLAIN, "b": PLAIN}, {"a": PLAIN}),
    "`default` comes first": ({}, {"a": PLAIN, "default": PLAIN}, {"default": PLAIN}),
    "`default` takes no others": ({}, {"default": BLOG}, {}),
    "prefixes by hand stay": ({}, {"a": PLAIN, "b": BLOG}, {"a": PLAIN, "b": BLOG}),
    "the record comes first": ({"b": PLAIN}, {"a": PLAIN, "b": BLOG}, {"b": PLAIN}),
    "a new name keeps them": ({"a": PLAIN, "c": BLOG}, {"b": PLAIN}, {"b": PLAIN, "c": BLOG}),
    "a name with sessions is joined": ({"a": PLAIN}, {"shop": PLAIN}, {"a": PLAIN}),
}
"""The record, the installed logins, and the new record. Only `shop:session:` has sessions."""
INVENTORY = """
nodes = [
  { name = "redis1", host = 11, roles = ["redis"], sentinels = [26379] },
  { name = "redis2", host = 12, roles = ["redis"], sentinels = [26379] },
  { name = "web1", host = 21, roles = ["proxy", "site"], sentinels = [26379] },
  { name = "web2", host = 22, roles = ["proxy", "site"] },
]
proxy.php_sessions = true
"""
LOGIN = '[[site.logins]]\nkind = "php-sessions"\nfolder = "{}"\ngroup = "php"\nnodes = ["{}"]\n'


@pytest.mark.parametrize(("recorded", "files", "expected"), CASES.values(), ids=CASES)
def test_installed_logins_keep_their_prefixes_unless_they_are_taken(recorded, files, expected):
    logins = [SiteLogin("php-sessions", f"/{name}", "php", name=name) for name in files]
    installed = [Installed("web1", login, files[login.site]) for login in logins]
    assert sessions.assign(logins, recorded, installed, SHOP.__eq__) == expected


def environment_with(folder, *folders):
    logins = "".join(map(LOGIN.format, folders, ("web1", "web2"), strict=True))
    (path := folder / "sites.toml").write_text(INVENTORY + logins)
    return builders.folders(folder, load(str(path)))


def write(environment, node, path, text):
    file = Path(environment.node(node).path(path))
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(text)


@pytest.mark.parametrize("folders", [("/etc/site", "/etc/site"), ("/etc/a-b", "/etc/a/b")])
def test_logins_that_cannot_be_told_apart_need_names(tmp_path, folders):
    with pytest.raises(RedisHaError, match=r"one site or of several; give each .* a `name`"):
        sessions.plan(environment_with(tmp_path, *folders))


def test_copied_login_does_not_take_the_sessions_of_the_original(tmp_path, monkeypatch):
    monkeypatch.setattr(sessions, "_has_sessions", lambda *_: False)
    environment = environment_with(tmp_path, "/copy", "/live")
    write(environment, "web1", "/copy/sessions.json", '{"password": "word"}')
    write(environment, "web2", "/live/sessions.json", '{"password": "word", "prefix":"session:"}')
    planned = sessions.plan(environment, ["web1:/copy/sessions.json"])
    assert planned.sites == {"live": PLAIN, "copy": Prefixes.of("copy")}


def test_newest_record_counts_and_a_damaged_one_is_an_error(tmp_path):
    environment = environment_with(tmp_path, "/shop", "/blog")
    newest = Record(number=2, sites={"shop": PLAIN})
    write(environment, "redis1", session_prefixes.FILE, Record(number=1, sites={"a": PLAIN}).text)
    write(environment, "redis2", session_prefixes.FILE, newest.text)
    assert session_prefixes.read(environment)[0] == newest
    write(environment, "web1", session_prefixes.FILE, newest.text[:-5])
    with pytest.raises(RedisHaError, match=r"web1: .*sites\.json is damaged"):
        session_prefixes.read(environment)
