"""The web node: its pages, PHP, permissions, and its state after changes and a reboot."""

import base64
import json
import re
import urllib.error
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from email.message import Message
from typing import Any

import pytest

from redis_ha import roles
from redis_ha.cluster.reading import logs, query
from redis_ha.inventory.networks import Docker
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.pages import open_page
from redis_ha.optional.typo3 import settings as typo3_settings
from redis_ha.optional.typo3.role import PASSWORD_FILE
from redis_ha.optional.typo3.versions import VERSIONS as SUPPORTED
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import ACCOUNT, FOLDER, Web
from redis_ha.providers import PowerControl
from redis_ha.provision import apply
from redis_ha.wait import now_s, wait_until
from tests.contract.inv import Inv
from tests.suites.support.visitors import PUBLIC, added_page

PRIVATE_FILES = tuple(f"{FOLDER}/{name}" for name in ("pool.conf", "sessions.json", "htpasswd"))
VERSIONS = {"trixie": "8.4", "bookworm": "8.2"}
REQUIRED_EXTENSIONS = {"Zend OPcache", "apcu", "json", "redis", "session"}
TYPO3_EXTENSIONS = {
    *("curl", "fileinfo", "filter", "gd", "intl", "mbstring", "mysqli", "openssl", "pdo_mysql"),
    *("tokenizer", "xml", "zip", "zlib"),
}
PROGRAMS = ("composer", "gm", "gs", "pdftotext")
PAGE_TIMEOUT_S = 5.0
"""The time limit for a page without a session while Redis is down; usually 0.01 s."""
INFO_PAGE = """<?php echo json_encode([
    'version' => PHP_VERSION, 'user' => posix_getpwuid(posix_geteuid())['name'],
    'extensions' => get_loaded_extensions(), 'settings' => ini_get_all(null, false),
    'handler' => (static function () { session_start(); return session_module_name(); })(),
    'visits' => $_SESSION['visits'] = 1 + ($_SESSION['visits'] ?? 0),
]);
"""

pytestmark = pytest.mark.timeout(300)
machines_only = pytest.mark.only_on(
    "docker", "vagrant", reason="local nodes use PHP, accounts and network of this machine"
)


@pytest.fixture
def node(running: Environment) -> Node:
    (node,) = running.nodes_with("web")
    return node


@pytest.fixture
def base(running: Environment, node: Node) -> str:
    """Return the URL of the site for other machines."""
    return f"http://{node.address}:{running.topology.table(Web).port}"


def load(url: str, **headers: str) -> tuple[int, str, str]:
    """Load a page; return the status, the body and the cookie."""
    request = urllib.request.Request(url, headers=headers)
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(request, timeout=20) as response:
            body = response.read().decode()
            return (
                response.status,
                body,
                str(response.headers["Set-Cookie"] or "").partition(";")[0],
            )
    except urllib.error.HTTPError as error:
        with error:
            return error.code, error.read().decode(), ""


@pytest.fixture
def page(node: Node, base: str) -> Iterator[str]:
    """Return the URL of a page with information about PHP and the session."""
    with added_page(node, "what.php", INFO_PAGE):
        yield f"{base}/what.php"


def load_json(url: str, **headers: str) -> Any:
    status, body, _ = load(url, **headers)
    assert status == 200, body
    return json.loads(body)


def provision_web(inv: Inv, *words: str) -> dict[str, str]:
    """Provision the web node; return the results of all steps that are not `ok`."""
    result = inv("provision.web", "--json", "-", *words)
    assert result.status == 0, result.err
    return {step["step"]: step["result"] for step in result.record if step["result"] != "ok"}


def main_processes(node: Node) -> dict[str, str]:
    """Return the ids of the main processes of nginx and PHP."""
    files = {"nginx": "/run/redis-web/nginx.pid", "php": "/run/redis-web-php/php-fpm.pid"}
    return {
        name: node.run("cat", node.path(path), sudo=True).stdout.strip()
        for name, path in files.items()
    }


def test_the_web_node_serves_its_default_page(base: str) -> None:
    status, body, _ = load(f"{base}/")
    assert (status, "The web node works" in body) == (200, True)
    assert load(f"{base}/nowhere")[0] == 404
    assert load(f"{base}/.git/config")[0] == 404


SCRIPT = "<svg xmlns='http://www.w3.org/2000/svg'><script>alert(1)</script></svg>"
REFUSED = (
    *("fileadmin/run.php", "uploads/run.php", "fileadmin/_temp_/export.xml"),
    *("fileadmin/docs/_recycler_/deleted.pdf", "typo3temp/var/log.txt", "vendor/autoload.json"),
    *(
        "typo3conf/ext/shop/Configuration/TCA.xml",
        "fileadmin/backup.sql",
        "fileadmin/backup.sql.gz",
    ),
    *(
        "fileadmin/form.yaml",
        "site.log",
        "composer.json",
        "Readme.md",
        "settings.bak",
        "page.html~",
    ),
)
SERVED = {
    "fileadmin/picture.svg": "image/svg+xml",
    "fileadmin/page.html": "text/html",
    "fileadmin/paper.pdf": "application/pdf",
    "style.css": "text/css",
    "merged.css.gz": "text/css",
    "merged.js.gzip": "text/javascript",
}


@pytest.fixture
def files(node: Node, base: str) -> Iterator[str]:
    """Create files like those of editors and TYPO3; yield the URL of the site."""
    root = node.path(PUBLIC)
    with node.upload({"file": SCRIPT.encode()}) as folder:
        for name in (*REFUSED, *SERVED):
            node.run("install", "-D", "-m", "644", f"{folder}/file", f"{root}/{name}", sudo=True)
    try:
        yield base
    finally:
        folders = {name.partition("/")[0] for name in (*REFUSED, *SERVED)}
        node.run("rm", "-r", *(f"{root}/{folder}" for folder in sorted(folders)), sudo=True)


def headers(url: str) -> Message:
    with open_page(url, timeout_s=20) as response:
        message: Message = response.headers
        return message


def test_private_files_of_typo3_are_not_served(files: str) -> None:
    assert {name: load(f"{files}/{name}")[0] for name in REFUSED} == dict.fromkeys(REFUSED, 404)


def test_uploaded_files_cannot_run_scripts_in_a_browser(files: str) -> None:
    headers_ = {name: headers(f"{files}/{name}") for name in SERVED}
    assert {name: message.get_content_type() for name, message in headers_.items()} == SERVED
    assert {message["X-Content-Type-Options"] for message in headers_.values()} == {"nosniff"}
    policies = {name: message["Content-Security-Policy"] for name, message in headers_.items()}
    for name, policy in policies.items():
        assert ("script-src 'none'" in (policy or "")) == name.startswith("fileadmin/"), name
    assert "'unsafe-inline'" in policies["fileadmin/paper.pdf"]


def test_versioned_names_of_styles_and_scripts_are_served(files: str) -> None:
    assert load(f"{files}/style.1700000000.css")[:2] == (200, SCRIPT)
    assert load(f"{files}/nowhere.1700000000.css")[0] == 404
    assert headers(f"{files}/merged.css.gz")["Content-Encoding"] == "gzip"


def test_pages_may_have_names_like_license_and_readme(node: Node, base: str) -> None:
    with added_page(node, "index.php", "<?php echo $_SERVER['REQUEST_URI'];"):
        pages = ("/license", "/readme/", "/vendors", "/fileadmin/gone.pdf")
        assert [load(f"{base}{page}")[1] for page in pages] == [*pages]


def test_an_upload_with_progress_keeps_the_session(running: Environment, page: str) -> None:
    """For such a request PHP starts the session before the session handler is registered."""
    _, _, cookie = load(page)
    part = 'Content-Disposition: form-data; name="{}"\r\n\r\nx\r\n'
    fields = [part.format(name) for name in ("PHP_SESSION_UPLOAD_PROGRESS", 'file"; filename="a')]
    body = "".join(f"--edge\r\n{field}" for field in fields) + "--edge--\r\n"
    headers_ = {"Content-Type": "multipart/form-data; boundary=edge", "Cookie": cookie}
    warnings = session_warnings(running)
    with open_page(urllib.request.Request(page, body.encode(), headers_), timeout_s=20) as response:
        assert json.loads(response.read())["visits"] == 2
    assert session_warnings(running) == warnings


def session_warnings(environment: Environment) -> int:
    """Return the number of warnings about sessions in PHP's log."""
    lines = logs.merge_logs(logs.log_sources(environment, "web"), 10_000)
    return sum("PHP Warning" in line and "ession" in line for _, line in lines)


def test_php_has_the_required_extensions_and_settings(page: str) -> None:
    info = load_json(page)
    assert {*info["extensions"]} >= REQUIRED_EXTENSIONS
    assert info["settings"]["session.gc_maxlifetime"] == "172800"
    assert info["settings"]["max_execution_time"] == "240"


@machines_only
def test_machines_have_all_programs_and_extensions_for_typo3(node: Node, page: str) -> None:
    info = load_json(page)
    assert info["user"] == "site"
    assert {*info["extensions"]} >= TYPO3_EXTENSIONS
    assert all(node.run("which", program).ok for program in PROGRAMS)


@pytest.mark.only_on("docker", reason="only docker nodes have a known release of Debian")
def test_php_has_the_version_of_debian(running: Environment, page: str) -> None:
    assert load_json(page)["version"].startswith(VERSIONS[running.topology.table(Docker).system])


def test_a_session_continues_on_the_next_page(page: str) -> None:
    status, body, cookie = load(page)
    assert (status, json.loads(body)["visits"]) == (200, 1)
    assert [load_json(page, Cookie=cookie)["visits"] for _ in range(2)] == [2, 3]


def test_files_with_passwords_are_private_and_phpinfo_shows_none(
    running: Environment, node: Node, page: str
) -> None:
    for path in PRIVATE_FILES:
        mode = node.run("stat", "-c", "%a", node.path(path), sudo=True).stdout.strip()
        assert mode == ("640" if node.is_machine else "600")
    with added_page(node, "info.php", "<?php phpinfo();") as path:
        status, body, _ = load(f"{page.rpartition('/')[0]}/{path.rpartition('/')[2]}")
    assert (status, "auto_prepend_file" in body) == (200, True)
    assert not [name for name in ("redis", "sentinel", "web") if running.secrets[name] in body]


@machines_only
@pytest.mark.parametrize("path", PRIVATE_FILES)
def test_other_accounts_cannot_read_files_with_passwords(node: Node, path: str) -> None:
    words = ("runuser", "-u", "nobody", "--", "cat", node.path(path))
    assert "Permission denied" in node.run(*words, sudo=True, check=False).stderr


def test_the_status_page_needs_a_password_from_other_machines(
    running: Environment, node: Node, base: str
) -> None:
    login = base64.b64encode(f"operator:{running.secrets['web']}".encode()).decode()
    wrong_login = base64.b64encode(b"operator:guess").decode()
    with web_service.tunnel(running, node) as local_url:
        assert load(f"{local_url}ha/")[0] == 200
        assert load(f"{local_url}{web_service.PING}")[:2] == (200, "pong")
        assert load(f"{local_url}ha/../../../etc/passwd")[0] in {400, 404}
        assert load(f"{local_url}ha/no-such.php")[0] == 404
    assert load(f"{base}/ha/", Authorization=f"Basic {login}")[0] == 200
    expected = (401, 401, 403) if node.is_machine else (200, 200, 200)
    assert expected == (
        load(f"{base}/ha/")[0],
        load(f"{base}/ha/", Authorization=f"Basic {wrong_login}")[0],
        load(f"{base}/{web_service.PING}")[0],
    )


def test_second_provision_changes_nothing(inv: Inv) -> None:
    assert provision_web(inv) == {}
    assert inv("diff").status == 0


@pytest.mark.parametrize(
    ("file", "edit", "process"),
    [
        ("nginx.conf", "s/keepalive_timeout 65s/keepalive_timeout 66s/", "nginx"),
        pytest.param(
            "pool.conf",
            "s/pm.max_requests = 1000/pm.max_requests = 999/",
            "php",
            marks=pytest.mark.night,
        ),
    ],
)
def test_provision_restores_an_edited_file_with_a_reload(
    inv: Inv, node: Node, file: str, edit: str, process: str
) -> None:
    ids = main_processes(node)
    node.run("sed", "-i", edit, node.path(f"{FOLDER}/{file}"), sudo=True)
    try:
        diff = inv("diff")
        assert (diff.status, file in diff.out) == (1, True)
        assert provision_web(inv, "--check") == {file: "due", process: "due"}
    finally:
        results = provision_web(inv)
    assert results == {file: "changed", process: "changed"}
    assert main_processes(node) == ids
    assert inv("diff").status == 0


def test_the_session_handler_of_php_redis_works(
    running: Environment, node: Node, page: str
) -> None:
    roles_ = [roles.registry()["web"]]
    topology = running.topology.with_tables(Web(sessions="php-redis"))
    try:
        apply.provision(replace(running, topology=topology), roles_, print)
        wait_until(
            lambda: load_json(page)["handler"],
            accept="redis".__eq__,
            what="the session handler",
            timeout_s=30,
        )
        status, body, cookie = load(page)
        assert (status, json.loads(body)["visits"]) == (200, 1)
        assert load_json(page, Cookie=cookie)["visits"] == 2
        path = load_json(page)["settings"]["session.save_path"]
        assert re.match(r"tcp://127\.0\.0\.\d+:6379\?auth(\[\])?=", path)
    finally:
        apply.provision(running, roles_, print)
    wait_until(
        lambda: load_json(page)["handler"],
        accept="user".__eq__,
        what="the session handler",
        timeout_s=30,
    )


def test_pages_without_sessions_work_while_redis_is_down(
    inv: Inv, running: Environment, base: str, time_limit
) -> None:
    try:
        for node in running.redis_nodes:
            node.units.hold("redis")
            node.units.kill("redis")
        start_s = now_s()
        status, body, _ = load(f"{base}/")
        assert (status, "The web node works" in body) == (200, True)
        time_limit(now_s() - start_s, PAGE_TIMEOUT_S)
    finally:
        up = inv("up")
    assert up.status == 0, up.err


@machines_only
def test_only_the_site_can_use_its_database(node: Node) -> None:
    query = ("mariadb", "--batch", "--skip-column-names", "--execute", "SELECT CURRENT_USER()")
    as_site = ("runuser", "-u", "site", "--", *query, "site")
    assert node.run(*as_site, sudo=True).stdout.strip() == "site@localhost"
    refused = node.run("runuser", "-u", "nobody", "--", *query, sudo=True, check=False)
    assert "Access denied" in refused.stderr
    listening = node.run("ss", "-Hltn").stdout
    assert re.findall(r"\S+:3306\b", listening) == ["127.0.0.1:3306"]


@contextmanager
def blocked_server(node: Node, address: str, port: int) -> Iterator[None]:
    """Drop the packets from a node to a server, with a packet filter of the node."""
    nft = ("nft", "add")
    where = ("inet", "shop")
    chain = "{ type filter hook output priority 0; }"
    node.run(*nft, "table", *where, sudo=True)
    try:
        node.run(*nft, "chain", *where, "out", chain, sudo=True)
        drop = ("ip", "daddr", address, "tcp", "dport", str(port), "drop")
        node.run(*nft, "rule", *where, "out", *drop, sudo=True)
        yield
    finally:
        node.run("nft", "delete", "table", *where, sudo=True)


@machines_only
@pytest.mark.night
def test_a_web_node_that_cannot_reach_the_master_is_reported_with_a_fix(
    inv: Inv, running: Environment, node: Node
) -> None:
    master = running.node(str(query.read_snapshot(running).master))
    port = running.topology.redis.port
    with blocked_server(node, master.address, port):
        for command in ("up", "heal", "status"):
            result = inv(command)
            assert result.status == 1
            problem = f"web1: the proxy has no master: it cannot connect to {master.name}"
            assert problem in result.error
        fix = re.search(
            rf"`\./inv (switchover redis\d)( --provider {inv.provider})?`", result.error
        )
        assert fix
        assert inv(*fix[1].split()).status == 0
        assert inv("up").status == 0
    assert inv("reset-master").status == 0


@machines_only
@pytest.mark.night
def test_logs_work_while_a_node_is_down(inv: Inv, running: Environment) -> None:
    provider = running.provider
    assert isinstance(provider, PowerControl)
    stopped = next(view.name for view in query.read_snapshot(running).replicas)
    provider.cut_power([stopped])
    try:
        result = inv("logs.sentinel", "--lines", "5")
    finally:
        provider.restore_power([stopped])
        up = inv("up")
    assert (result.status, up.status) == (0, 0)
    names = {line.split()[0] for line in result.out.splitlines()}
    assert names == {node.name for node in running.sentinel_nodes} - {stopped}
    assert f"{stopped} is not running: its logs are not shown" in result.err


WATCH_UNIT = "redis-site-watch"


@contextmanager
def installed_watcher(environment: Environment, node: Node) -> Iterator[None]:
    """Run the printed installation script on a node for a folder that looks like a site."""
    request = typo3_settings.SettingsRequest(SUPPORTED["13.4"], "proxy")
    files = {
        "watch.sh": typo3_settings.watch_script(environment, request).encode(),
        "password": environment.accounts.of("redis", "app").password.encode(),
        "typo3": b"",
    }
    site = "/srv/www/shop"
    with node.upload(files) as folder:
        node.run("install", "-D", f"{folder}/typo3", f"{site}/vendor/bin/typo3", sudo=True)
        node.run("install", "-D", "-m", "600", f"{folder}/password", PASSWORD_FILE, sudo=True)
        php = f"PHP={web_service.php(node)}"
        # Some servers create private files by default.
        script = f"umask 077; cd {site}; env {php} bash {folder}/watch.sh . {ACCOUNT}"
        node.run("bash", "-c", script, sudo=True)
    try:
        yield
    finally:
        node.run("systemctl", "disable", "--now", WATCH_UNIT, sudo=True)
        unit = f"/etc/systemd/system/{WATCH_UNIT}.service"
        node.run("rm", "-rf", unit, "/srv/www", "/etc/redis-ha/typo3", sudo=True)


@machines_only
def test_the_printed_script_installs_the_watcher_as_a_service(
    running: Environment, node: Node
) -> None:
    with installed_watcher(running, node):
        log = ("journalctl", "--output=cat", f"--unit={WATCH_UNIT}")
        wait_until(
            lambda: node.run(*log, sudo=True).stdout,
            accept=lambda text: "is master at the first start" in text,
            what="the service finds the master",
            timeout_s=20,
        )


@machines_only
def test_all_services_start_after_a_reboot(running: Environment, node: Node, base: str) -> None:
    provider = running.provider
    assert isinstance(provider, PowerControl)
    provider.cut_power([node.name])
    provider.restore_power([node.name])
    node.close()
    web_service.wait_ready(running, node)
    names = node.processes.names
    assert {"proxy", "php", "nginx", "mariadb"} == {*names}
    wait_until(
        lambda: [name for name in names if not node.units.is_active(name)],
        accept=lambda down: not down,
        what="all services",
        timeout_s=30,
    )
    assert load(f"{base}/")[0] == 200
    assert node.run("systemctl", "is-active", "nginx.service", check=False).stdout == "inactive\n"
