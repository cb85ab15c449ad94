"""A TYPO3 site that follows docs/moving.md keeps its logged-in users."""

import os

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.templates import PROJECT
from tests.extension.installation import Administrator, install, log_in
from tests.extension.web_site import pool
from tests.manual.reader import INV, Step, blocks, reading, steps
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import machines
from tests.suites.support.move import PASSWORD, PORT, NewSet, SourceServer, running
from tests.suites.support.typo3_guide import SETTINGS, Walk, is_logged_in
from tests.unit.docs.pages import page

__all__ = ["machines"]
pytestmark = [pytest.mark.week, pytest.mark.timeout(1800), pytest.mark.needs("TYPO3")]

OLD_SETTINGS = r"""
$server = ['hostname' => '{host}', 'port' => {port}, 'password' => '{password}'];
$system = &$GLOBALS['TYPO3_CONF_VARS']['SYS'];
foreach (['BE' => 0, 'FE' => 3] as $kind => $database) {{
    $system['session'][$kind]['backend'] = 'TYPO3\CMS\Core\Session\Backend\RedisSessionBackend';
    $system['session'][$kind]['options'] = ['database' => $database] + $server;
}}
$pages = &$system['caching']['cacheConfigurations']['pages'];
$pages['backend'] = 'TYPO3\CMS\Core\Cache\Backend\RedisBackend';
$pages['options'] = ['database' => 9] + $server;
"""
COLLECT, CONNECT = "2. Collect the files for the site", "3. Connect the site"
LOAD_SETTINGS = "Add these lines to the end of"


def logged_in_user(address):
    user = Administrator(address)
    log_in(user)
    assert is_logged_in(user)
    return user


def prepare_the_site(walk, nodes):
    """Follow steps 2 and 3 of docs/typo3.md. Leave the lines of `additional.php` for later."""
    variables = f"INVOKE_INVENTORY={nodes.inv.inventory} INVOKE_PROVIDER=hosts"
    walk.operator.follow(Step(f"export {variables}"))
    walk.sections[COLLECT] = walk.sections[COLLECT].replace("$ ./inv up\n", "")
    walk.by_hand = walk.by_hand.replace(".state/production/hosts", str(nodes.inv.folder))
    walk.sections[CONNECT], walk.sections[LOAD_SETTINGS] = walk.sections[CONNECT].split(
        LOAD_SETTINGS
    )
    walk.follow(COLLECT)
    walk.follow(CONNECT)
    assert "'frontendSessions' => 3" in walk.site.run("redis:status", "--preview", status=1)
    (local_settings,) = blocks(page("docs/moving.md"), "php")
    (walk.site.folder / walk.site.settings / "redis.local.php").write_text(local_settings)
    assert "database 9" in follow(walk.web_server, "--preview")


def follow(reader, keyword):
    """Type the guide's commands that contain a keyword, and return their output."""
    commands = (step for step in steps(page("docs/moving.md")) if keyword in step.command)
    return "".join(map(reader.follow, commands))


def remove_the_old_caches(operator):
    scan = Step("./inv connect -- -n 9 --scan 2>/dev/null")
    operator.follow(Step("./inv connect -- -n 9 SET other:key 1"))
    assert "tagIdents:" in operator.follow(scan)
    follow(operator, "old-keys")
    assert operator.follow(scan).split() == ["other:key"]


def test_users_stay_logged_in_after_the_move_and_a_failover(machines, tmp_path):
    gateway = f"{machines.jump.address.rpartition('.')[0]}.1"
    site = install(tmp_path / "site", "13.4", None, is_classic=False)
    old_settings = OLD_SETTINGS.format(host=gateway, port=PORT, password=PASSWORD)
    (site.folder / site.settings / "additional.php").write_text(SETTINGS + old_settings)
    (password_file := tmp_path / "password").write_text(PASSWORD)
    password_file.chmod(0o600)
    (work := tmp_path / "work").mkdir()
    with (
        running(SourceServer(tmp_path / "source", gateway, password=PASSWORD)) as source,
        pool(site.folder, php=("-d", "opcache.revalidate_freq=0")) as web,
        reading(work, str(PROJECT / INV), os.environ["PATH"]) as operator,
        reading(site.folder, INV, os.environ["PATH"]) as web_server,
    ):
        site.accept_any_address()
        walk = Walk(machines, site, operator, web_server)
        walk.begin(web.address, tmp_path)
        users = [logged_in_user(web.address)]
        assert source("INFO", "keyspace")["db0"]["keys"]

        machines.accept_host_keys()
        nodes = NewSet(machines.inventory(source.access_table(str(walk.network))))
        with nodes.asking(source.url, "--password-file", str(password_file)) as question:
            prepare_the_site(walk, nodes)
            users.append(logged_in_user(web.address))
            Administrator(web.address).load("")
            succeeded(question.answer("y"))
        with nodes.environment() as environment:
            units = environment.node("redis1").units
            units.hold("redis")
            units.kill("redis")
            wait.wait_at_most(environment, lambda now: now.master not in (None, "redis1"), 20)
            units.start("redis")
            wait.wait_healthy(environment)
        walk.follow(LOAD_SETTINGS)
        source.stop()
        remove_the_old_caches(operator)

        assert all(map(is_logged_in, users))
        assert not is_logged_in(Administrator(web.address))
