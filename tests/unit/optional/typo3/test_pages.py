import pytest

from redis_ha.errors import RedisHaError
from redis_ha.nodes.pages import linked_pages

ROOT = "http://127.0.0.1:8080/"
PAGES = {
    "/": '<a class="x" href="/a">A</a><a href="http://127.0.0.1:8080/b?x=1">B</a><a href="#top">',
    "/a": '<a href="/fileadmin/a.pdf">file</a><a href="https://other.example/">other</a>',
    "/b": '<a href="/a">A</a><a href="/gone">gone</a><a href="/t&amp;c/">T</a><a href="/typo3/">',
    "/t&c/": "",
}


def test_pages_are_those_that_the_site_links_to() -> None:
    def read(url: str) -> str | None:
        return PAGES.get(url.removeprefix(ROOT.rstrip("/")))

    assert linked_pages(ROOT, read) == ("/", "/a", "/b", "/t&c/")


def test_unusual_links_lead_to_no_error_and_to_no_other_host() -> None:
    links = ("/über uns", "/%C3%BCber%20uns", "http://[", f"{ROOT}/other.example/")
    html = "".join(f'<a href="{link}">' for link in links)
    assert linked_pages(ROOT, lambda _: html) == ("/", "/%C3%BCber%20uns", "/other.example/")


def test_a_large_site_is_not_read_completely() -> None:
    links = "".join(f'<a href="/{number}">' for number in range(100))
    assert len(linked_pages(ROOT, lambda _: links)) == 20


def test_a_site_without_a_first_page_is_an_error() -> None:
    with pytest.raises(RedisHaError, match="first page"):
        linked_pages(ROOT, lambda _: None)
