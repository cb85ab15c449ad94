"""WordPress with Redis Object Cache, and the recipe that the manual prints."""

import shutil
from secrets import token_hex

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.text import MIB
from tests.extension.web_site import PASSWORD, mariadb
from tests.php.servers import ADDRESS
from tests.suites.conftest import SUMMARY
from tests.suites.support import recipes
from tests.suites.support.typo3_user import Typo3User as Visitor

pytestmark = [
    pytest.mark.week,
    pytest.mark.timeout(1200),
    pytest.mark.needs("MariaDB"),
    pytest.mark.needs("WordPress's plugin"),
]

RECIPE = recipes.recipe("WordPress")
POST_BYTES = 200_000


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    site = tmp_path_factory.mktemp("recipe") / "wordpress"
    share = recipes.unpacked("wordpress", "wordpress-theme-twentytwentythree")
    shutil.copytree(
        share / "wordpress", site / "public", ignore=shutil.ignore_patterns(".htaccess")
    )
    plugin, content = recipes.install_plugin(site), site / "public/wp-content"
    shutil.copytree(plugin, content / "plugins/redis-cache")
    shutil.copy(plugin / "includes/object-cache.php", content)
    (site / "recipe.php").write_text(f"<?php\n{RECIPE['php']}")
    return site


@pytest.fixture(scope="module")
def nodes(site):
    with recipes.new_set(site, RECIPE["toml"]) as running:
        yield running


@pytest.fixture(scope="module")
def url(site, nodes):
    recipes.configure(site, nodes)
    with (
        mariadb(site / "database") as port,
        recipes.serving(site, DB_HOST=f"{ADDRESS}:{port}", PASSWORD=PASSWORD) as url,
    ):
        Visitor(url).load("install.php")
        yield url


def publish(editor, post="", padding=""):
    """Give a post a new title, check that its page has it, and return the post's ID."""
    title = f"title-{token_hex(8)}"
    fields = {"ID": post, "post_title": title, "post_content_filtered": padding}
    status, post = editor.request("save.php", fields)
    assert status == 200, post
    assert title in editor.load(f"?p={post}")
    return post


def test_pages_logins_and_sessions_work_at_three_times_the_memory(nodes, url):
    visitors, editor = [Visitor(url) for _ in range(20)], Visitor(url)
    assert {visitor.load("session.php") for visitor in visitors} == {"1"}
    count = 3 * recipes.MAXMEMORY_MB * MIB // POST_BYTES + 1
    posts = [publish(editor, padding="x" * POST_BYTES) for _ in range(count)]

    assert wait.wait_healthy(nodes.environment).masters[0].info["evicted_keys"] > count / 2
    assert "title-" in editor.load(f"?p={posts[0]}")
    login = {"log": "editor", "pwd": PASSWORD, "redirect_to": f"{url}?p=1"}
    status, page = editor.request("wp-login.php", login)
    assert (status, "Log Out" in page) == (200, True)
    assert {visitor.load("session.php") for visitor in visitors} == {"2"}
    assert [warning for warning in nodes.status()["warnings"] if "evict" in warning] == []


def test_switchovers_give_no_error_and_no_stale_post(nodes, url, request):
    editor, pages, edits = Visitor(url), [], []
    # Visitors read another post. Even with one Redis, they could cache a row that an edit replaces.
    post = publish(editor)

    def visit():
        pages.append("Hello world" in Visitor(url).load("?p=1"))

    with recipes.repeating(visit, visit, lambda: edits.append(publish(editor, post))):
        recipes.switch_over_repeatedly(nodes, pages, edits)
    assert all(pages)
    assert min(len(pages), len(edits)) > recipes.SWITCHOVERS
    summary = f"WordPress: {len(pages)} pages and {len(edits)} edits during the switchovers"
    request.config.stash.setdefault(SUMMARY, []).append(summary)
