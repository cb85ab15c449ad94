"""Laravel with the recipe that the manual prints."""

import os

import pytest

from redis_ha import proc
from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.monitor import reading
from redis_ha.monitor.trends import Trends
from redis_ha.wait import wait_until
from tests.suites.conftest import SUMMARY
from tests.suites.support import recipes
from tests.suites.support.typo3_user import Typo3User as Visitor

pytestmark = [pytest.mark.week, pytest.mark.timeout(1200)]

RECIPE = recipes.recipe("Laravel")


@pytest.fixture(scope="module")
def site(tmp_path_factory):
    site = tmp_path_factory.mktemp("recipe") / "laravel"
    (site / "bootstrap/cache").mkdir(parents=True)
    (site / "recipe.php").write_text(f"<?php return [{RECIPE['php']}];")
    return site


@pytest.fixture(scope="module")
def nodes(site):
    with recipes.new_set(site, RECIPE["toml"]) as running:
        yield running


@pytest.fixture(scope="module")
def url(site, nodes):
    ini = f'include_path = "{recipes.unpacked("php-laravel-framework")}/php"'
    recipes.configure(site, nodes, ini, RECIPE["dotenv"])
    with recipes.serving(site) as url:
        yield url


def alerts_of_cache_clear(site, nodes, **variables):
    trends = Trends()
    trends.observe(reading.read(nodes.environment))
    variables = os.environ | recipes.php_variables(site) | variables
    proc.run("php", "artisan", "cache:clear", cwd=site, env=variables)
    return [symptom.finding for symptom in trends.observe(reading.read(nodes.environment))]


def test_cache_clear_logs_no_one_out_and_raises_no_alert(site, nodes, url):
    visitor = Visitor(url)
    visitor.load("login/editor")
    assert [*map(visitor.load, ("session.php", "cached/old", "cached/new"))] == ["1", "old", "old"]
    assert alerts_of_cache_clear(site, nodes) == []
    assert [*map(visitor.load, ("session.php", "user", "cached/new"))] == ["2", "editor", "new"]


def test_cache_clear_with_the_default_database_does_both(site, nodes, url):
    visitor = Visitor(url)
    assert visitor.load("session.php") == "1"
    (alert,) = alerts_of_cache_clear(site, nodes, REDIS_CACHE_DB="1")
    assert "database 1 has lost" in str(alert)
    assert visitor.load("session.php") == "1"


def test_queue_runs_each_job_once_in_switchovers(site, nodes, url, request):
    jobs, environment = [], nodes.environment

    def dispatch():
        jobs.append(Visitor(url).load(f"dispatch/{len(jobs)}"))

    with recipes.running(site, RECIPE["sh"].strip()) as worker:
        with recipes.repeating(dispatch):
            recipes.switch_over_repeatedly(nodes, jobs)
        master = environment.node(wait.wait_healthy(environment).master)
        with redis_client(environment, master) as client:
            wait_until(lambda: not client.keys("*queues:*"), what="no job is left", timeout_s=120)
        assert worker.processes[0].poll() is None, worker.last_lines()
    assert len(jobs) > recipes.SWITCHOVERS
    assert sorted(map(int, (site / "jobs.log").read_text().split())) == [*range(len(jobs))]
    summary = f"Laravel: {len(jobs)} jobs during the switchovers"
    request.config.stash.setdefault(SUMMARY, []).append(summary)
