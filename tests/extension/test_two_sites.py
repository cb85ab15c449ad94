"""Two unrelated sites with the same page and user numbers share one Redis."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from redis_ha.operations.connect import SiteOptions
from redis_ha.optional.typo3 import settings
from redis_ha.optional.typo3.versions import VERSIONS
from tests.earlier_releases import read_file
from tests.extension.redis_set import RedisSet
from tests.extension.releases import printed_by, printed_for_set
from tests.extension.web_site import STORIES, Pool, at, copy_of, installed, made, pool
from tests.php.servers import ADDRESS, Server
from tests.unit import builders

pytestmark = [
    pytest.mark.night,
    pytest.mark.needs("TYPO3"),
    pytest.mark.needs("MariaDB"),
    pytest.mark.timeout(900),
]
PROTECTED = 2
"""The story that is public in the first site, and only for members in the second."""
BEFORE_NAMES = "f3d6f02d5cb6ee089cd546de45d63e8c4183d5a1"
"""Release 0.11.0, whose settings know neither a site's name nor its SQL database."""


@pytest.fixture(scope="module")
def second_site(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Path]:
    version = request.config.getoption("--typo3", "13.4")
    with installed(tmp_path_factory.mktemp("second"), version) as folder:
        with pool(folder) as web:
            web.act("protect", STORIES + PROTECTED, STORIES + PROTECTED + 1)
        yield folder


def stays_protected(first: Pool, second: Pool) -> bool:
    first.story(PROTECTED)
    return second.user().request(f"story-{PROTECTED}")[0] == 403


def assert_caches_apart(one: Pool, other: Pool) -> None:
    """Edit, flush and clean one site. The other one keeps its cached page."""
    text = other.edit(1)
    page = other.story(1)
    assert one.edit(1) in one.story(1)
    one.typo3("cache:flush")
    one.act("collectCaches")
    assert text in page
    assert made(other.story(1)) == made(page)
    assert other.edit(1) in other.story(1), "it still has the tags"


def test_the_settings_of_0_7_show_a_protected_page(
    site: Path, second_site: Path, redis_set: RedisSet, tmp_path: Path
) -> None:
    printed = printed_for_set("0.7.0", redis_set, tmp_path)
    with pool(site, printed=printed) as first, pool(second_site, printed=printed) as second:
        for web in (first, second):
            web.act("forgetGenerations")
        assert not stays_protected(first, second)


def test_sites_with_the_same_settings_do_not_affect_each_other(
    site: Path, second_site: Path, redis_set: RedisSet, tmp_path: Path
) -> None:
    printed = printed_for_set("HEAD", redis_set, tmp_path)
    with pool(site, printed=printed) as first, pool(second_site, printed=printed) as second:
        for web in (first, second):
            web.act("forgetGenerations")
        assert stays_protected(first, second)
        members = first.member(), second.member()
        assert_caches_apart(first, second)

        redis_set.first.process.kill()
        redis_set.wait_writable()
        assert [member.session() for member in members] == [("visitor", 2)] * 2
        assert stays_protected(first, second)
        assert_caches_apart(second, first)
        assert [web.act("countSessions") for web in (first, second)] == [1, 1]

        first.act("endSessions", 1)  # as after a password change
        assert [member.session()[0] for member in members] == ["", "visitor"]
        first.typo3("redis:sessions", "--all")
        assert members[1].session()[0] == "visitor"


def test_other_databases_separate_typo3s_own_backends(
    site: Path, second_site: Path, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    def printed(first_database: int) -> str:
        options = settings.SettingsRequest(
            VERSIONS[request.config.getoption("--typo3", "13.4")],
            "proxy",
            server=settings.external_address(ADDRESS, server.port),
            first_database=first_database,
            files=settings.SiteFiles.inside(str(tmp_path)),
        )
        return settings.settings_file(builders.folders(tmp_path), options)

    server = Server(tmp_path / "redis", "a-password", ("--databases", "32"))
    (tmp_path / "redis-password").write_text(server.password)
    server.start()
    request.addfinalizer(server.stop)
    with pool(site, printed=printed(0)) as first, pool(second_site, printed=printed(12)) as second:
        assert stays_protected(first, second)
        members = first.member(), second.member()
        assert_caches_apart(first, second)
        assert_caches_apart(second, first)
        assert [web.act("countSessions") for web in (first, second)] == [1, 1]
        assert [member.session() for member in members] == [("visitor", 2)] * 2


def printed_before_names(mode: str, server: Server, folder: Path) -> str:
    with_extension = printed_by(BEFORE_NAMES, server, folder)  # it also writes the passwords
    own = read_file(BEFORE_NAMES, "tests/golden/typo3/13.4.php").replace("6379", str(server.port))
    own = own.replace("127.0.0.21", ADDRESS).replace("/etc/redis-ha/typo3", str(folder))
    return with_extension if mode == "sentinel" else own


@pytest.mark.parametrize("mode", ["proxy", "sentinel"])
def test_new_settings_move_only_a_copy_and_a_second_site(
    mode: str, site: Path, tmp_path: Path, request: pytest.FixtureRequest
) -> None:
    def printed(name: str, sql_database: str) -> str:
        options = settings.SettingsRequest(
            VERSIONS["13.4"],
            mode,
            server=settings.external_address(ADDRESS, server.port),
            files=settings.SiteFiles.inside(str(tmp_path)),
        )
        options = settings.for_site(options, SiteOptions(name, sql_database))
        return settings.settings_file(builders.folders(tmp_path), options)

    server = Server(tmp_path / "redis", "a-password")
    server.start()
    request.addfinalizer(server.stop)
    staging, blog = (copy_of(site, tmp_path / name) for name in ("staging", "blog"))
    with ExitStack() as stack:
        old = stack.enter_context(pool(site, printed=printed_before_names(mode, server, tmp_path)))
        member, published = old.member(), old.edit(1)
        assert published in old.story(1)

        for folder, name, database in ((staging, "default", "site"), (blog, "blog", "blog")):
            other = stack.enter_context(pool(folder, printed=printed(name, database)))
            assert published not in other.story(1)
            assert other.member().session()[0] == "visitor"
            assert other.act("countSessions") == 1
            assert_caches_apart(other, old)
            other.act("endSessions", 1)

        new = stack.enter_context(pool(site, printed=printed("default", "site")))
        assert [at(web, member).session()[0] for web in (new, old)] == ["visitor"] * 2
        for editing, serving in ((old, new), (new, old)):
            serving.story(1)
            assert editing.edit(1) in serving.story(1)
