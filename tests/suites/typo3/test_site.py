"""The TYPO3 site: pages, logins, permissions, and repair after an interrupted installation."""

import re
import sqlite3
from collections.abc import Iterator
from contextlib import closing
from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import roles, tool
from redis_ha.cluster.reading import client, query
from redis_ha.errors import NotApplicable
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.typo3 import provision as typo3_provision
from redis_ha.optional.typo3 import service as typo3_service
from redis_ha.optional.typo3.provision import DIGEST, STATE_FOLDER
from redis_ha.optional.typo3.role import (
    CONSOLE,
    NAME,
    PASSWORD_FILE,
    SENTINEL,
    SYSTEM,
    VISITOR,
    Typo3,
)
from redis_ha.optional.typo3.settings import databases
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import ACCOUNT, SITE
from redis_ha.providers import Ssh
from redis_ha.provision import apply
from redis_ha.wait import wait_until
from tests.contract.inv import Inv, Result
from tests.suites.support.typo3_user import Typo3User
from tests.unit.builders import program

pytestmark = [pytest.mark.timeout(600), pytest.mark.needs("TYPO3")]
machines_only = pytest.mark.only_on(
    "docker", "vagrant", reason="local nodes have no accounts of their own and no SSH"
)
PRIVATE_FILES = (
    PASSWORD_FILE,
    *(f"{SYSTEM}/{name}.php" for name in ("settings", "additional", "redis")),
)
CREATED = re.compile(r'<p id="made">page (\d+) rendered at ([^<]+)</p>')
NUMBER = re.compile(r'data-number="(\d+)"')
STYLE = re.compile(r'"(/_assets/[^"]+\.css)')
AS_SITE = ("env", "-C", "/", "runuser", "-u", ACCOUNT, "--")
WRITTEN = (
    *("config/sites", "config/system/settings.php", "var"),
    *("public/_assets", "public/fileadmin", "public/typo3temp"),
)
"""The paths that TYPO3 writes, below the site's folder."""
GARBAGE_TASK = "scheduler: garbage of caches"
ALWAYS_REPORTED = {GARBAGE_TASK, "default_socket_timeout"}
SHARED_DATABASE = """<?php
$system = &$GLOBALS['TYPO3_CONF_VARS']['SYS'];
$pages = $system['caching']['cacheConfigurations']['pages']['options']['database'];
$system['session']['FE']['options']['database'] = $pages;
"""
EMPTY_SETTINGS = "<?php return ['SYS' => ['sitename' => 'broke off']];\n"


@pytest.fixture
def node(running: Environment) -> Node:
    (node,) = running.nodes_with(NAME)
    return node


@pytest.fixture
def base(running: Environment, node: Node) -> Iterator[str]:
    with web_service.tunnel(running, node) as url:
        yield url


@pytest.fixture
def user(base: str) -> Typo3User:
    return Typo3User(base)


def provision_site(inv: Inv, *words: str) -> dict[str, str]:
    """Provision the site; return the results of all steps that are not `ok`."""
    result = inv("provision.typo3", "--json", "-", *words)
    assert result.status == 0, result.err
    return {step["step"]: step["result"] for step in result.record if step["result"] != "ok"}


def console(node: Node, *words: str) -> str:
    return node.run(node.path(CONSOLE), *words, sudo=True).stdout


def put(node: Node, path: str, text: str) -> None:
    """Write a file of the site that belongs to its account."""
    own = ("-o", "site", "-g", "site") if node.is_machine else ()
    with node.upload({"file": text.encode()}) as folder:
        node.run("install", "-m", "640", *own, f"{folder}/file", node.path(path), sudo=True)


def sql(node: Node, *statements: str) -> None:
    """Run SQL statements in the site's database."""
    if node.is_machine:
        node.run("mariadb", "site", "--execute", "; ".join(statements), sudo=True)
        return
    (path,) = Path(node.path(f"{SITE}/var/sqlite")).glob("*.sqlite")
    with closing(sqlite3.connect(path)) as database, database:
        for statement in statements:
            database.execute(statement)


def delete_tables(node: Node) -> None:
    """Delete the site's tables."""
    if node.is_machine:
        sql(node, "DROP DATABASE site", "CREATE DATABASE site CHARACTER SET utf8mb4")
    else:
        node.run("rm", "-r", node.path(f"{SITE}/var/sqlite"))


def test_up_prints_the_address_and_the_login_of_the_site(inv: Inv, base: str) -> None:
    result = inv("up")
    assert result.status == 0, result.err
    assert re.search(r"^the site: http://\S+:8080/$", result.out, re.MULTILINE)
    assert "/typo3/, user admin; `typo3.open --password` prints" in result.out
    assert Typo3User(base).request("nowhere")[0] == 404


def test_pages_are_cached_except_for_dynamic_parts(user: Typo3User) -> None:
    for path, page in (("", "1"), ("story-1", "11"), ("story-20", "30")):
        created = [CREATED.findall(user.load(path)) for _ in range(2)]
        assert created[0] == created[1]
        assert [number for number, _ in created[0]] == [page]
    first, second = (user.load("now") for _ in range(2))
    assert CREATED.findall(first) == CREATED.findall(second)
    assert NUMBER.findall(first) != NUMBER.findall(second)


def test_the_menu_leads_to_stories_with_pictures(user: Typo3User) -> None:
    assert 'href="/stories"' in user.load("")
    stories = user.load("stories")
    assert len(set(re.findall(r'href="/story-\d+"', stories))) == 20
    pictures = set(re.findall(r'<img [^>]*src="([^"]+)"', stories))
    assert [user.load(picture)[:4] for picture in pictures] == ["<svg"] * 5


def test_the_form_keeps_text_in_the_session_of_its_visitor(user: Typo3User) -> None:
    assert "fill in both fields" in user.request("postcard", {"to": " ", "text[]": "a"})[1]
    user.request("postcard", {"to": "<all>", "text": "Grüße\r\n<b>"})
    assert "Dear &lt;all&gt;,</strong><br>Grüße<br />\n&lt;b&gt;" in user.load("postcard")
    assert "Dear" not in Typo3User(user.base).load("postcard")


def test_provision_leaves_a_page_that_an_editor_has_deleted(inv: Inv, node: Node) -> None:
    sql(node, "UPDATE pages SET deleted = 1 WHERE uid = 29")
    assert provision_site(inv) == {}
    sql(node, "UPDATE pages SET deleted = 0 WHERE uid = 29")


def test_the_backend_has_its_style_sheets(user: Typo3User) -> None:
    style_sheet = STYLE.search(user.load("typo3/"))
    assert style_sheet
    assert user.load(style_sheet[1])


def test_a_visitor_stays_logged_in_with_a_session_in_redis(
    running: Environment, user: Typo3User
) -> None:
    assert user.session() == ("", 0)
    assert user.log_in("visitor", "a guess")[0] == ""
    assert user.log_in("visitor", running.secrets[VISITOR]) == ("visitor", 1)
    assert [user.session() for _ in range(2)] == [("visitor", 2), ("visitor", 3)]
    number = databases(running.topology)["sessions"]
    assert [key for key in keys(running, number) if "typo3_ses_FE_" in key]


@pytest.mark.parametrize("mode", [SENTINEL, Typo3.mode])
def test_a_visitor_stays_logged_in_when_the_site_changes_its_mode(
    mode: str, running: Environment, user: Typo3User
) -> None:
    assert user.log_in("visitor", running.secrets[VISITOR]) == ("visitor", 1)
    table = replace(running.topology.table(Typo3), mode=mode)
    changed = replace(running, topology=running.topology.with_tables(table))
    apply.provision(changed, [roles.registry()[NAME]], print)
    assert user.session() == ("visitor", 2)


def keys(running: Environment, database: int) -> list[str]:
    """Return the keys of a database of the master."""
    master = running.node(str(query.read_snapshot(running).named_master()))
    with client.redis_client(running, master, database=database) as connection:
        return [str(key) for key in connection.scan_iter()]


def test_second_provision_changes_nothing(inv: Inv) -> None:
    assert provision_site(inv) == {}
    assert provision_site(inv, "--check") == {}
    assert inv("diff").status == 0
    assert inv("status").status == 0


def test_files_with_passwords_are_private(running: Environment, node: Node) -> None:
    for path in PRIVATE_FILES:
        mode = node.run("stat", "-c", "%a", node.path(path), sudo=True).stdout.strip()
        assert mode == ("640" if node.is_machine or path.endswith("settings.php") else "600"), path
    for folder in ("config", "config/sites", "var"):
        mode = node.run("stat", "-c", "%a", node.path(f"{SITE}/{folder}"), sudo=True).stdout
        assert mode.strip() == "2750", folder
    find_public = ("find", node.path(f"{SITE}/config"), node.path(f"{SITE}/var"), "-perm", "/o+rwx")
    assert not node.run(*find_public, "!", "-type", "l", sudo=True).stdout


def test_the_site_replaces_the_first_page_of_the_web_node(node: Node) -> None:
    files = node.run("ls", node.path(f"{SITE}/public"), sudo=True).stdout.split()
    assert [name for name in files if name.startswith("index.")] == ["index.php"]


@machines_only
def test_php_cannot_write_its_own_code(node: Node) -> None:
    output = node.run(*AS_SITE, "find", SITE, "!", "-type", "l", "-writable", sudo=True).stdout
    paths = [path.removeprefix(f"{SITE}/") for path in output.splitlines()]
    assert {"config/system", *WRITTEN} <= set(paths)
    assert not [path for path in paths if path != "config/system" and not is_written(path)]
    for path in ("config/system/additional.php", "vendor", "public/index.php"):
        move = node.run(
            *(*AS_SITE, "mv", f"{SITE}/{path}", f"{SITE}/{path}.away"), sudo=True, check=False
        )
        assert "not permitted" in move.stderr or "denied" in move.stderr


def is_written(path: str) -> bool:
    return any(f"{path}/".startswith(f"{written}/") for written in WRITTEN)


@machines_only
def test_provision_restores_the_owner_of_code(inv: Inv, node: Node) -> None:
    paths = (f"{SITE}/vendor/autoload.php", f"{SITE}/public")
    node.run("chown", "site", *paths, sudo=True)
    assert provision_site(inv) == {"folders": "changed", "rights": "changed"}
    assert set(node.run("stat", "-c", "%U", *paths, sudo=True).stdout.split()) == {"root"}


def test_logs_processes_and_files_of_the_site_have_no_passwords(
    running: Environment, node: Node
) -> None:
    passwords = [running.secrets[name] for name in (NAME, VISITOR, "typo3_editor", "redis")]
    places = [node.path(path) for path in (SITE, "/var/log", "/var/lib/redis-ha")]
    texts = [
        *(line for name in ("typo3", "web") for line in read_logs(running, name)),
        node.run("ps", "-eo", "args", sudo=True).stdout,
    ]
    with node.upload({"words": "\n".join(passwords).encode()}) as folder:
        search = ("grep", "-rlsFf", f"{folder}/words", *places)
        assert not node.run(*search, sudo=True, check=False).stdout
    assert not [word for word in passwords if any(word in text for text in texts)]


def read_logs(running: Environment, role: str) -> list[str]:
    nodes = running.nodes_with(role)
    commands = [
        (node, node.units.log_command(process.name, 1000, follow=False))
        for node in nodes
        for process in node.processes.of(role)
    ]
    return [node.run(*command, sudo=True, check=False).stdout for node, command in commands]


def test_the_scheduler_runs_its_tasks(node: Node) -> None:
    wait_until(
        lambda: console(node, "scheduler:list"),
        accept=lambda tasks: (
            "of sessions" in tasks and "of caches" in tasks and "late" not in tasks
        ),
        what="the first run of both tasks",
        timeout_s=150,
    )


OWN_CLASS = r"""<?php
$pages = &$GLOBALS['TYPO3_CONF_VARS']['SYS']['caching']['cacheConfigurations']['pages'];
class_exists('OwnBackend', false) || eval("class OwnBackend extends {$pages['backend']} {}");
$pages['backend'] = 'OwnBackend';
"""


def test_each_cache_class_gets_a_garbage_task(inv: Inv, node: Node) -> None:
    before = console(node, "scheduler:list").count("redis-ha: ")
    put(node, f"{SYSTEM}/own.php", OWN_CLASS)
    try:
        assert provision_site(inv) == {"content": "changed"}
        assert console(node, "scheduler:list").count("redis-ha: ") == before + 1
    finally:
        node.run("rm", node.path(f"{SYSTEM}/own.php"), sudo=True)
        sql(node, "DELETE FROM tx_scheduler_task WHERE description LIKE '%OwnBackend'")


def test_provision_changes_the_password_of_an_account(
    inv: Inv, running: Environment, user: Typo3User
) -> None:
    new_password = "Another-passw0rd"
    result = inv("provision.typo3", REDIS_HA_TYPO3_VISITOR_PASSWORD=new_password)
    assert result.status == 0, result.err
    assert user.log_in("visitor", new_password)[0] == "visitor"
    assert provision_site(inv) == {"content": "changed"}
    assert Typo3User(user.base).log_in("visitor", running.secrets[VISITOR])[0] == "visitor"


def composer_processes(node: Node) -> list[str]:
    """Return the process ids of Composer while it installs packages of the site."""
    ids = node.run("pgrep", "-f", "composer .*--no-ansi install", check=False).stdout.split()
    folders = {
        id_: node.run("readlink", f"/proc/{id_}/cwd", sudo=True, check=False).stdout.strip()
        for id_ in ids
    }
    return [id_ for id_, folder in folders.items() if folder == node.path(SITE)]


def test_provision_repeats_an_interrupted_installation_of_packages(
    inv: Inv, node: Node, user: Typo3User
) -> None:
    node.run("rm", "-f", node.path(DIGEST), sudo=True)
    with inv.start("provision.typo3") as process:
        ids = wait_until(
            lambda: composer_processes(node) or process.poll() is not None,
            what="the process of Composer",
            timeout_s=120,
            interval_s=0.05,
        )
        assert isinstance(ids, list)
        node.run("kill", "-KILL", *ids, sudo=True)
        output, errors = process.communicate()
    assert (process.returncode, output) == (2, "")
    assert "composer install failed" in errors.splitlines()[-1]
    assert user.request("")[0] == 503
    assert provision_site(inv).items() >= {"packages": "changed", "schema": "changed"}.items()
    assert CREATED.search(user.load("story-1"))
    assert provision_site(inv) == {}


def test_provision_restores_missing_pages_and_accounts(
    running: Environment, inv: Inv, node: Node, user: Typo3User
) -> None:
    sql(
        *(node, "DELETE FROM pages WHERE uid > 20", "DELETE FROM tt_content WHERE uid > 5"),
        *("DELETE FROM fe_users", "DELETE FROM be_users WHERE username = 'editor'"),
        "DELETE FROM tx_scheduler_task",
    )
    node.run("rm", "-f", node.path(DIGEST), node.path(f"{STATE_FOLDER}/accounts"), sudo=True)
    assert provision_site(inv).items() >= {"content": "changed"}.items()
    assert CREATED.search(user.load("story-20"))
    assert user.log_in("visitor", running.secrets[VISITOR])[0] == "visitor"
    assert console(node, "scheduler:list").count("redis-ha: ") == 2
    assert provision_site(inv) == {}


@pytest.mark.parametrize("state", ["only settings", "no settings", "no accounts and pages"])
def test_provision_repeats_an_interrupted_setup(
    state: str, inv: Inv, node: Node, user: Typo3User
) -> None:
    if state == "no accounts and pages":
        sql(node, "DELETE FROM be_users", "DELETE FROM pages")
    else:
        delete_tables(node)
        if state == "only settings":
            put(node, f"{SYSTEM}/settings.php", EMPTY_SETTINGS)
        else:
            node.run("rm", node.path(f"{SYSTEM}/settings.php"), sudo=True)
    results = provision_site(inv)
    assert results.items() >= {"setup": "changed", "content": "changed"}.items()
    assert CREATED.search(user.load("story-1"))
    assert provision_site(inv) == {}


def test_provision_refuses_a_site_with_pages_and_without_settings(
    inv: Inv, node: Node, user: Typo3User
) -> None:
    path = node.path(f"{SYSTEM}/settings.php")
    node.run("mv", path, f"{path}.away", sudo=True)
    try:
        result = inv("provision.typo3")
    finally:
        node.run("mv", f"{path}.away", path, sudo=True)
    assert result.status == 2
    assert "pages without settings" in result.err
    assert CREATED.search(user.load("story-1"))


def check(inv: Inv, *place: str) -> Result:
    return inv("typo3.check", *place, "--json")


def test_typo3_check_finds_only_a_wrong_setting(running: Environment, inv: Inv, node: Node) -> None:
    address = typo3_service.url(running, node)
    results = [check(inv), check(inv, address), check(inv, f"{address}typo3/")]
    assert {result.status for result in results} == {0}
    # The scheduler may run that task for the first time between two checks.
    assert len({frozenset(finding_names(result) - {GARBAGE_TASK}) for result in results}) == 1
    assert finding_names(results[0]) <= ALWAYS_REPORTED
    put(node, f"{SYSTEM}/own.php", SHARED_DATABASE)
    try:
        wrong = check(inv)
    finally:
        node.run("rm", node.path(f"{SYSTEM}/own.php"), sudo=True)
    assert wrong.status == 1
    assert "sessions FE: database" in finding_names(wrong)


def finding_names(result: Result) -> set[str]:
    return {finding["name"] for finding in result.record}


@machines_only
def test_typo3_check_over_ssh_has_the_same_findings(
    running: Environment, inv: Inv, node: Node, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    access = next(host.access for host in running.provider.hosts() if host.spec.name == node.name)
    assert isinstance(access, Ssh)
    options = f"-i {access.key} -o UserKnownHostsFile={access.known_hosts}"
    program(tmp_path, "ssh", f'exec {tool.locate("ssh")} -F /dev/null {options} "$@"')
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    url = f"ssh://{access.user}@{access.address}:{access.port}{SITE}"
    refused = check(inv, url)
    assert refused.status == 2
    assert f"the account `{access.user}` may not read it" in refused.error
    node.run("gpasswd", "--add", access.user, ACCOUNT, sudo=True)
    try:
        result = check(inv, url)
    finally:
        node.run("gpasswd", "--delete", access.user, ACCOUNT, sudo=True)
    # This finding depends on the account: MariaDB logs it in by its name.
    assert finding_names(result) - {GARBAGE_TASK} == finding_names(check(inv)) - {GARBAGE_TASK}


def test_missing_packages_are_an_error_and_the_site_keeps_working(
    running: Environment,
    user: Typo3User,
    tmp_path_factory: pytest.TempPathFactory,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    folder = tmp_path_factory.mktemp("nothing")
    (folder / "packages.json").write_text('{"packages": []}')
    monkeypatch.setenv(typo3_provision.REPOSITORY_VARIABLE, str(folder))
    changed = running.topology.with_tables(Typo3(packages=("b13/distributed-locks",)))
    with pytest.raises(NotApplicable, match=r"has no TYPO3 13\.4"):
        apply.provision(replace(running, topology=changed), [roles.registry()[NAME]], print)
    assert CREATED.search(user.load("story-1"))
