"""PHP applications from Debian 13, served with their recipes in the manual."""

import json
import re
import shutil
import tempfile
from collections.abc import Callable, Iterator, Sized
from concurrent.futures import ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager
from pathlib import Path
from threading import Event

from redis_ha import proc
from redis_ha.cluster.changing import switchover
from redis_ha.errors import RedisHaError
from redis_ha.optional.proxy.role import HANDLER
from redis_ha.optional.typo3 import provision as typo3_provision
from redis_ha.templates import PROJECT
from redis_ha.wait import poll, wait_until
from tests import servers
from tests.bare_server import free_port
from tests.php.servers import ADDRESS
from tests.suites.support import FILES, applications
from tests.suites.support.applications import PROXY_NODE, Application, Running
from tests.suites.support.local_set import LocalSet, started

NETWORK = 133
MAXMEMORY_MB = 16
SWITCHOVERS = 20
PLUGIN = "rhubarbgroup/redis-cache"
SHARE = "root/usr/share"


def recipe(title: str) -> dict[str, str]:
    """Return the blocks of code in a section of the manual, by their language."""
    page = (PROJECT / "docs/frameworks.md").read_text()
    section = page.partition(f"\n## {title}\n")[2].partition("\n## ")[0]
    return dict(re.findall(r"```(\w+)\n(.*?)```", section, re.DOTALL))


def unpacked(*packages: str) -> Path:
    """Fetch packages once, and return their `/usr/share`."""

    def unpack(folder: Path) -> None:
        share = folder / SHARE
        command = ("bash", f"{PROJECT}/tests/debian-13-unpack.sh", ",".join(packages), str(folder))
        proc.run(*command, timeout_s=servers.FETCH_TIMEOUT_S)
        for loader in share.glob("php/**/autoload.php"):
            loader.write_text(loader.read_text().replace("'/usr/share/", f"'{share}/"))

    return servers.fetch_once(packages[0], unpack) / SHARE


def install_plugin(folder: Path) -> Path:
    """Install WordPress's plugin from the repositories that TYPO3 comes from; return its folder."""
    text = typo3_provision.project_files({PLUGIN: "^2.6"}, typo3_provision.repositories())
    unused = ("composer/installers", "mnsami/composer-custom-directory-installer")
    clients = ("predis/predis", "colinmollenhour/credis")
    project = json.loads(text) | {"replace": dict.fromkeys((*unused, *clients), "*")}
    (folder / "composer.json").write_text(json.dumps(project))
    typo3_provision.run_composer(folder, "install", "--no-progress", "--no-dev")
    return folder / "vendor" / PLUGIN


def plugin_obstacle() -> str | None:
    """Return why the plugin cannot be installed, None if it can."""
    with tempfile.TemporaryDirectory() as folder:
        try:
            install_plugin(Path(folder))
        except RedisHaError as error:
            return f"no {PLUGIN}: {error}"
    return None


def new_set(site: Path, tables: str) -> AbstractContextManager[LocalSet]:
    """Start a small set with the tables of a recipe, a proxy and the session handler."""
    tables = tables.replace("[redis]\n", f'[redis]\nmaxmemory = "{MAXMEMORY_MB}mb"\n')
    tables += f"[proxy]\nphp_sessions = true\n{PROXY_NODE}"
    return started(site.with_suffix(".toml"), NETWORK, tables)


def configure(site: Path, nodes: LocalSet, ini: str = "", dotenv: str = "") -> None:
    """Add the test's pages to a site, its variables, and the settings for PHP sessions."""
    shutil.copytree(FILES / "recipes" / site.name, site, dirs_exist_ok=True)
    shutil.copy(FILES / "recipes/session.php", site / "public")
    (site / ".env").write_text(nodes.run("connect", "env", "--site=a").out + dotenv)
    (site / "sessions.json").write_text(nodes.run("connect", "php-sessions", "--site=a").out)
    (site / "site.ini").write_text(
        f'auto_prepend_file = "{nodes.environment.node("web1").path(HANDLER)}/prepend.php"\n'
        f'session.save_path = "{site}/sessions.json"\n'
        f'error_log = "{site}/php.log"\n'
        f"output_buffering = 65536\n{ini}"
    )


def php_variables(site: Path) -> dict[str, str]:
    return {"PHP_INI_SCAN_DIR": f":{site}", "PHP_CLI_SERVER_WORKERS": "6"}


def running(site: Path, command: str, **variables: str) -> AbstractContextManager[Running]:
    application = Application(site.name, site.name, command)
    return applications.running(site.parent, application, **php_variables(site), **variables)


@contextmanager
def serving(site: Path, **variables: str) -> Iterator[str]:
    """Serve a site, and yield its URL."""
    address = f"{ADDRESS}:{free_port()}"
    with running(site, f"php -S {address} -t public", **variables) as server:
        wait_until(lambda: "started" in server.last_lines(), what="PHP listens", timeout_s=60)
        yield f"http://{address}/"


@contextmanager
def repeating(*actions: Callable[[], object]) -> Iterator[None]:
    """Repeat each action in a thread during the block, and raise its first error afterwards."""
    has_ended = Event()

    def repeat(action: Callable[[], object]) -> None:
        while not has_ended.wait(0.02):
            action()

    with ThreadPoolExecutor(len(actions)) as pool:
        futures = [pool.submit(repeat, action) for action in actions]
        try:
            yield
        finally:
            has_ended.set()
    for future in futures:
        future.result()


def switch_over_repeatedly(nodes: LocalSet, *results: Sized) -> None:
    """Switch over no faster than the repeated actions add their results, on a slow machine too."""
    for number in range(1, SWITCHOVERS + 1):
        poll(lambda number=number: min(map(len, results)) > number, timeout_s=10)
        assert switchover.switch_over(nodes.environment).timing.by_handover
