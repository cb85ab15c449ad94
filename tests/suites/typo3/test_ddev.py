"""`--site` with the DDEV add-on. Docker Compose starts its containers in the place of DDEV."""

import os
from collections.abc import Iterator
from contextlib import closing

import docker
import pytest
import redis

from redis_ha import proc
from redis_ha.cluster.changing.wait import wait_healthy
from redis_ha.drill.clients import NoMaster, SentinelAware, client_settings
from redis_ha.optional.typo3 import ddev
from redis_ha.providers import docker_image, no_log
from redis_ha.roles.redis import ROLE
from redis_ha.templates import PROJECT
from tests.contract.inv import run
from tests.web_server import serving

pytestmark = pytest.mark.week

HOST = "127.0.0.32"
NAME = f"suite-{os.getpid()}"
FILE = PROJECT / "files/typo3/ddev/docker-compose.redis-ha.yaml"


@pytest.fixture(scope="module")
def site() -> Iterator[str]:
    """Return the URL of a site that reads from the master of the add-on for each page."""
    with closing(docker.from_env()) as client:
        image = docker_image.ensure_image(client, no_log, "debian:trixie-slim", ROLE.prepare)
    variables = {"DDEV_SITENAME": NAME, "DDEV_HOSTNAME": f"*.ddev.site.test,{HOST}"}
    variables |= {"DDEV_APPROOT": "/", "REDIS_HA_IMAGE": image}
    compose = ("docker", "compose", f"--project-name=ddev-{NAME}", f"--file={FILE}")
    try:
        proc.run(*compose, "up", "--detach", env=os.environ | variables)
        add_on = ddev.find_add_on(HOST)
        assert add_on
        wait_healthy(add_on)
        settings = client_settings(add_on)

        def page(_: object) -> tuple[int, str]:
            try:
                with SentinelAware(settings).get() as master:
                    return 200, str(master.get("page"))
            except NoMaster, redis.RedisError:
                return 503, ""

        with serving(page, HOST) as url:
            yield url
    finally:
        proc.run(*compose, "down", env=os.environ | variables)


@pytest.mark.parametrize("fault", ddev.FAULTS)
def test_a_drill_counts_the_errors_of_the_site(site: str, fault: str) -> None:
    result = run("failover", fault, "--site", site, "--load", "0.1", "--json", "-")
    assert result.status == 0, result.err
    assert "read nothing" not in result.err
    assert (result.record["provider"], result.record["inventory"]) == ("ddev", NAME)
    statuses = result.record["rounds"][0]["clients"]["site-page"]["pages"]["statuses"]
    assert set(statuses) >= ({"200", "503"} if result.record["expected"] == "failover" else {"200"})


def test_other_faults_are_refused(site: str) -> None:
    assert "not possible with DDEV" in run("failover", "crash", "--site", site).error


@pytest.mark.usefixtures("site")
def test_only_the_names_of_the_project_select_its_nodes() -> None:
    assert ddev.find_add_on("shop.ddev.site.test")
    assert not ddev.find_add_on("another.test")


@pytest.mark.usefixtures("site")
def test_the_set_keeps_its_data_when_the_containers_swap_their_addresses() -> None:
    before = ddev.find_add_on(HOST)
    assert before
    wait_healthy(before)
    with SentinelAware(client_settings(before)).get() as master:
        master.set("kept", "yes")
        assert master.wait(2, 10_000) == 2
    addresses = {name: node.address for name, node in before.nodes.items()}
    names = [f"ddev-{NAME}-{name}" for name in sorted(addresses, key=addresses.__getitem__)]
    proc.run("docker", "stop", *names)
    for name in (*names[1:], names[0]):  # each gets the lowest free address
        proc.run("docker", "start", name)
    after = ddev.find_add_on(HOST)
    assert after
    assert all(node.address != addresses[name] for name, node in after.nodes.items())
    wait_healthy(after)
    with SentinelAware(client_settings(after)).get() as master:
        assert master.exists("kept")


def test_a_stopped_container_is_named(site: str) -> None:
    proc.run("docker", "stop", f"ddev-{NAME}-redis-ha2")
    assert "not running: redis-ha2; run `ddev restart`" in run("failover", "--site", site).error
