"""The commands of docs/typo3.md work, with containers as the Redis servers.

A folder of this machine stands for the web server, so the test needs no sudo and no SSH for it.
"""

import os
import shutil
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha.templates import PROJECT
from tests.contract.places import copy_checkout
from tests.extension.installation import HERE, Administrator, Site, install, log_in
from tests.extension.web_site import pool
from tests.manual.reader import INV, Step, reading
from tests.suites.support.machines import Machines, machines
from tests.suites.support.typo3_guide import SETTINGS, Walk, is_logged_in, visitors

__all__ = ["machines"]
pytestmark = [pytest.mark.week, pytest.mark.timeout(1800), pytest.mark.needs("TYPO3")]


def schedule_the_cleanup(walk: Walk, crontab: Path) -> None:
    assert "scheduler: redis:sessions" in walk.follow("4. Schedule the cleanup")
    shutil.copy(HERE / "schedule.php", walk.site.folder)
    walk.web_server.follow(Step("php schedule.php"))
    walk.web_server.follow(Step(crontab.read_text().partition(" www-data ")[2].strip()))
    assert not [name for name in walk.findings() if name.startswith(("scheduler", "web servers"))]


def copy_to_staging(site: Site, staging: Path) -> None:
    shutil.copytree(site.folder, staging, symlinks=True, ignore=shutil.ignore_patterns("pool-*"))
    shutil.rmtree(staging / "var/cache")
    settings = staging / site.settings / "settings.php"
    assert str(site.folder) in settings.read_text(), "the path of its database"
    settings.write_text(settings.read_text().replace(str(site.folder), str(staging)))


@contextmanager
def second_site(walk: Walk, sections: dict[str, str], folder: Path) -> Iterator[str]:
    """Connect another site by the page, and yield its address."""
    site = install(folder, "13.4", None, is_classic=False)
    site.accept_any_address()
    walk.follow("A second site")
    texts = {
        key: text.replace(str(walk.site.folder), str(folder)).replace(
            "--site default", "--site blog"
        )
        for key, text in sections.items()
    }
    second = replace(walk, site=site, sections=texts)
    second.follow("2. Collect the files for the site")
    assert "prefix blog_" in second.follow("3. Connect the site")
    with pool(folder) as web:
        yield web.address


def follow_the_page(walk: Walk, address: str, folder: Path, stack: ExitStack) -> None:
    sections = dict(walk.sections)
    walk.init_inventory()
    walk.follow("1. Install Redis")
    walk.operator.follow(Step("./inv up"))
    walk.follow("2. Collect the files for the site")
    walk.follow("3. Connect the site")
    user = Administrator(address)
    log_in(user)
    schedule_the_cleanup(walk, folder / "crontab")
    blog = stack.enter_context(second_site(walk, sections, folder / "blog"))
    blogger = Administrator(blog)
    log_in(blogger)

    drill = walk.follow("5. Test a failover")
    assert "valid: 0 of " in drill
    assert "site-page" in drill

    copy_to_staging(walk.site, folder / "staging")
    assert "Other sites none" in " ".join(walk.follow("A staging site").split())
    assert "another site" not in walk.findings()

    password = folder / "etc/typo3/redis-password"
    old = password.read_text()
    with visitors(address) as results, visitors(blog) as blog_results:
        walk.follow("A new password")
        walk.follow("A new CA")
    walk.site.run("redis:status")  # it opens new connections
    results.extend(blog_results)
    assert password.read_text() != old
    assert all(results), f"{results.count(False)} of {len(results)} requests failed"

    walk.follow("Update the extension")
    assert is_logged_in(user)
    walk.follow("A restored database")
    assert not is_logged_in(user)
    assert is_logged_in(blogger)
    assert not walk.sections


def test_page_leads_to_a_site_that_survives_a_failover(machines: Machines, tmp_path: Path) -> None:
    checkout = tmp_path / "work"
    checkout.mkdir()
    copy_checkout(checkout)
    shutil.copytree(PROJECT / "php", checkout / "php", symlinks=True)
    site = install(tmp_path / "site", "13.4", None, is_classic=False)
    (site.folder / site.settings / "additional.php").write_text(SETTINGS)
    site.accept_any_address()
    with (
        pool(site.folder, php=("-d", "opcache.revalidate_freq=0")) as web,
        reading(checkout, INV, os.environ["PATH"]) as operator,
        reading(site.folder, INV, os.environ["PATH"]) as web_server,
        ExitStack() as stack,
    ):
        walk = Walk(machines, site, operator, web_server)
        walk.begin(web.address, tmp_path)
        try:
            follow_the_page(walk, web.address, tmp_path, stack)
        finally:
            operator.run("./inv down --purge-data --confirm production")
