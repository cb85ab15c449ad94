"""Visitors of any site."""

from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from threading import Event

import pytest

from redis_ha.drill.history import History
from redis_ha.errors import RedisHaError
from redis_ha.nodes.certificates import Store
from redis_ha.optional.web.site import Site, _browser, find_pages, host_of
from tests.unit import builders
from tests.web_server import serving

PAGES = {
    "/": (302, "/de/"),
    "/de/": (200, '<a href="über">, <a href="/broken">, <a href="/live">'),
    "/de/%C3%BCber": (200, ""),
    "/index.php?id=1": (200, ""),
    "/broken": (503, ""),
    "/closed": (401, ""),
    "/live": (302, "http://127.0.0.2:1/"),
}


@pytest.fixture(scope="module")
def url() -> Iterator[str]:
    with serving(lambda request: PAGES[request.path]) as address:
        yield address


@pytest.mark.parametrize(
    ("start", "paths"),
    [
        ("", ["/de/", "/de/%C3%BCber"]),
        ("/de/über", ["/de/%C3%BCber"]),
        ("/index.php?id=1", ["/index.php?id=1"]),
    ],
)
def test_pages_are_the_named_one_and_its_links(url: str, start: str, paths: list[str]) -> None:
    assert find_pages(url + start) == tuple(url + path for path in paths)


@pytest.mark.parametrize(
    ("path", "reason"),
    [("/broken", "503"), ("/closed", "netrc"), ("/live", "redirects to http://127.0.0.2:1/")],
)
def test_the_first_page_must_be_served(url: str, path: str, reason: str) -> None:
    with pytest.raises(RedisHaError, match=reason):
        find_pages(url + path)


def test_a_stopped_site_gives_no_answer() -> None:
    with serving(lambda _: (200, "")) as url:
        site = Site(url, find_pages(url), 1000)
    assert next(site.visit(0, Event())).error == "no answer"
    with pytest.raises(RedisHaError, match="Connection refused; check the address"):
        find_pages(url)


@pytest.mark.parametrize(
    "text", ["a.example", "ftp://a", "http://", "http://[", "http://a:b", "http://me:secret@a"]
)
def test_other_texts_than_addresses_are_refused(text: str) -> None:
    with pytest.raises(RedisHaError, match=r"^--site: ") as error:
        host_of(text)
    assert "secret" not in str(error.value)


def test_the_login_comes_from_netrc(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("HOME", str(tmp_path))
    (tmp_path / ".netrc").touch(0o600)
    (tmp_path / ".netrc").write_text("machine 127.0.0.3 login a password b\n")
    statuses = {"Basic YTpi": 200, None: 401}
    with serving(lambda sent: (statuses[sent.headers["Authorization"]], ""), "127.0.0.3") as url:
        assert find_pages(url) == (f"{url}/",)


def test_https_needs_a_trusted_ca(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    store, node = Store(tmp_path, "site"), builders.folders(tmp_path).node("redis1")
    store.trust(store.complete([node]))
    with serving(lambda _: (200, ""), pem=store.path.with_name("redis1.pem")) as url:
        with pytest.raises(RedisHaError, match="set SSL_CERT_FILE"):
            find_pages(url)
        monkeypatch.setenv("SSL_CERT_FILE", str(store.path))
        _browser.cache_clear()  # as in the next command
        assert next(Site(url, find_pages(url), 1000).visit(0, Event())).acknowledged


def test_a_visitor_records_pages_and_no_writes(url: str) -> None:
    site = Site(url, (f"{url}/de/", f"{url}/broken"), 1000)
    history = History(islice(site.visit(0, Event()), 2))
    results = [(page.acknowledged, page.error) for page in history.writes("site-page")]
    assert results == [(True, None), (False, "503")]
    assert history.writes() == []
