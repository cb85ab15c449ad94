"""The printed settings and the extension with a real Redis, and a stand-in for TYPO3."""

import hmac
import json
import random
import subprocess
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import mkdtemp
from urllib.parse import urlencode

import pytest
import redis

from redis_ha.nodes.pages import responds
from redis_ha.optional.typo3 import extension
from redis_ha.wait import wait_until
from tests.bare_server import free_port
from tests.extension.web_site import running, wait_for_fpm
from tests.php import fastcgi
from tests.php.servers import ADDRESS, TIMEOUT_S, Server, running_fpm
from tests.php.typo3 import printed_settings

BEGIN = f"require '{Path(__file__).with_name('stand_in.php')}'; require 'redis.php';"
STORE, READ = "pages()->set('page', 'old', ['tag']);", "echo pages()->get('page');"
REMOVALS = ("remove('page')", "flush()", "flushByTag('tag')", "flushByTags(['tag'])")
EACH_REMOVAL = pytest.mark.parametrize("removal", [f"pages()->{call};" for call in REMOVALS])
EACH_MODE = pytest.mark.parametrize("mode", ["proxy", "sentinel"])
NOT_FLUSHED = "The caches in Redis are not flushed"
SITE_PREFIX = hmac.new(b"", b"redis-ha cache prefix", "sha256").hexdigest()[:8] + "_"
"""The cache prefix of the stand-in, whose encryption key is empty."""


@dataclass(frozen=True)
class Site:
    folder: Path
    server: Server

    def command(self, code: str, status: int = 0) -> subprocess.CompletedProcess[str]:
        words = ("php", "-d", "memory_limit=16M", "-r", BEGIN + code)
        done = subprocess.run(words, cwd=self.folder, capture_output=True, text=True, check=False)
        assert done.returncode == status, done.stdout + done.stderr
        return done

    def request(self, code: str) -> str:
        (self.folder / "page.php").write_text(f"<?php {BEGIN} {code}")
        (self.folder / "index.html").touch()
        address = f"{ADDRESS}:{free_port()}"
        with running("php", "-S", address, cwd=self.folder):
            url = f"http://{address}/"
            wait_until(lambda: responds(url), what="PHP answers", timeout_s=TIMEOUT_S)
            opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
            with opener.open(f"{url}page.php", timeout=TIMEOUT_S) as response:
                return response.read().decode()

    @contextmanager
    def worker(self) -> Iterator[Path]:
        """Run php-fpm with one worker, and return its socket."""
        pool = "pm.max_children = 1\nphp_admin_value[memory_limit] = 64M"
        (self.folder / "prepend.php").touch()
        with running_fpm(self.folder, {}, pool, php=self.folder, has_opcache=True):
            wait_for_fpm(self.folder / "php.log")
            yield self.folder / "site.sock"

    def with_system(self, system: dict[str, object]) -> Site:
        """Return another site with the same `redis.php`, and these settings in `SYS`."""
        folder = Path(mkdtemp(dir=self.folder))
        values = f"$GLOBALS['TYPO3_CONF_VARS']['SYS'] ??= json_decode('{json.dumps(system)}', true)"
        (folder / "redis.php").write_text(f"<?php {values}; require '../redis.php';")
        return Site(folder, self.server)

    @contextmanager
    def without_password(self) -> Iterator[None]:
        hidden = (self.folder / "redis-password").rename(self.folder / "hidden")
        yield
        hidden.rename(self.folder / "redis-password")


@contextmanager
def started(mode: str, folder: Path, *, only_caches: bool = False) -> Iterator[Site]:
    server = Server(folder / "redis", "a-password")
    patient = f"'connectTimeoutS' => {TIMEOUT_S}, 'readTimeoutS' => {TIMEOUT_S}, 'server' =>"
    settings = printed_settings(server, mode, folder, only_caches=only_caches)
    (folder / "redis.php").write_text(settings.replace("'server' =>", patient))
    (folder / "redis-password").write_text(server.password)
    server.start()
    yield Site(folder, server)
    server.stop()


@pytest.fixture
def site(mode: str, tmp_path: Path) -> Iterator[Site]:
    with started(mode, tmp_path) as site:
        yield site


@pytest.fixture
def caches(site: Site) -> Iterator[Site]:
    """Give the site a second Redis for its caches."""
    with started("sentinel", Path(mkdtemp(dir=site.folder)), only_caches=True) as second:
        (second.folder / "redis.php").rename(site.folder / "redis-caches.php")
        with (site.folder / "redis.php").open("a") as settings:
            settings.write("require __DIR__ . '/redis-caches.php';")
        yield second


@EACH_REMOVAL
@pytest.mark.parametrize("mode", ["sentinel"])
def test_a_removal_without_the_password_ends_the_generation(site: Site, removal: str) -> None:
    assert site.command(STORE + READ).stdout == "old"
    with site.without_password():
        site.command(removal)
    assert site.command(READ).stdout == ""


@EACH_REMOVAL
@pytest.mark.parametrize("mode", ["proxy"])
def test_a_removal_without_the_password_fails_at_its_end(site: Site, removal: str) -> None:
    site.command(STORE)
    with site.without_password():
        rest = "echo 'work'; register_shutdown_function(fn() => print ', shutdown');"
        done = site.command(removal + removal + rest, status=1)
    assert (done.stdout, done.stderr.count(NOT_FLUSHED)) == ("work, shutdown", 1)
    assert site.request(READ) == ""


@EACH_MODE
def test_reading_and_storing_without_the_password_keep_the_cache(site: Site) -> None:
    site.command(STORE)
    with site.without_password():
        assert site.command(STORE.replace("old", "file") + READ).stdout == "file"
    assert site.request(READ) == "old"


@EACH_MODE
def test_a_removal_reaches_the_files_of_an_account_without_the_password(site: Site) -> None:
    with site.without_password():
        site.command(STORE)
    site.command("pages()->flushByTag('tag');")
    with site.without_password():
        assert site.command(READ).stdout == ""


@pytest.mark.parametrize("mode", ["proxy"])
@pytest.mark.parametrize("is_web", [False, True], ids=["command", "request"])
def test_a_flush_without_a_connection_is_repeated_once(site: Site, is_web: bool) -> None:
    site.command(STORE)
    site.server.stop()
    site.command(READ)
    if is_web:
        site.request("pages()->flush();")
    else:
        assert "takes no connection" in site.command("pages()->flush();", status=1).stderr
    site.server.start()

    assert site.command(READ).stdout == "old"
    assert site.request(READ + STORE) == ""
    assert site.request(READ) == "old"


@EACH_MODE
def test_a_fallback_leaves_a_note_until_the_same_web_server_has_redis(site: Site) -> None:
    def notes() -> dict[str, str]:
        paths = site.folder.glob("redis-fallback-*")
        return {path.name.split("-")[2]: path.read_text() for path in paths}

    with site.without_password():
        site.request("")
        site.command("")
    cause = f"its password cannot be read in {site.folder}/redis-password\n"
    site.command("")
    assert notes() == {"web": cause, "command": cause}
    site.request("")
    assert notes() == {"command": cause}


@pytest.mark.parametrize(
    ("mode", "local"),
    [
        ("proxy", "['databases' => ['pages' => 9]]"),
        ("sentinel", "['databases' => ['pages' => 9, 'sessions' => 10]]"),
        ("sentinel", "['prefix' => 'staging_']"),
    ],
)
def test_an_installation_can_have_keys_of_its_own(site: Site, mode: str, local: str) -> None:
    site.command(STORE)
    (path := site.folder / "redis.local.php").write_text(f"<?php return {local};")
    printed = "echo json_encode($GLOBALS['TYPO3_CONF_VARS']['SYS']['caching']);"
    assert site.request(printed) == site.command(printed).stdout
    options = json.loads(site.request(printed))["cacheConfigurations"]["pages"]["options"]
    common = SITE_PREFIX if mode == "sentinel" else None
    place = (options["database"], options.get("keyPrefix"))
    assert place in {(9, common), (5, f"staging_{common}")}
    if mode == "sentinel":  # the stand-in of TYPO3's own backend selects no database
        assert site.command(READ + STORE.replace("old", "draft") + READ).stdout == "draft"
        path.unlink()
        assert site.command(READ).stdout == "old"


@pytest.mark.parametrize("mode", ["sentinel"])
def test_the_local_file_has_the_settings_that_must_survive_a_new_print(site: Site) -> None:
    setup = r"RedisHa\Typo3Sentinel\Setup"
    code = f"var_export({setup}::hasOneWebServer()); echo ' ', {setup}::places()['pages'];"
    assert site.command(code).stdout == f"false database 5, prefix `{SITE_PREFIX}`"
    local = "<?php return ['oneWebServer' => true, 'cachePrefix' => 'r2_'];"
    (site.folder / "redis.local.php").write_text(local)
    assert site.command(code).stdout == f"true database 5, prefix `{SITE_PREFIX}r2_`"


@pytest.mark.parametrize("mode", ["sentinel"])
@pytest.mark.parametrize(
    ("old", "databases", "advice"),
    [
        ((0, 1), "'sessions' => 0, 'frontendSessions' => 1", None),
        ((7, 7), "'sessions' => 7, 'frontendSessions' => 7", None),
        ((0, 1), "'sessions' => 0", "'frontendSessions' => 1"),
        ((3, 3), "'sessions' => 3", "'locks' => 2"),
        ((2, 5), "'frontendSessions' => 5", "'pages' => 4"),
    ],
)
def test_the_preview_names_the_setting_that_keeps_all_logins(
    site: Site, old: tuple[int, int], databases: str, advice: str | None
) -> None:
    def problems(databases: str) -> list[str]:
        local = f"<?php return ['databases' => [{databases}]];"
        (site.folder / "redis.local.php").write_text(local)
        code = r"echo json_encode(RedisHa\Typo3Sentinel\Status\Preview::lines('new.php'));"
        lines = json.loads(site.command(code).stdout)
        return [line["remark"] for line in lines if not line["isGood"]]

    (settings := site.folder / "redis.php").rename(site.folder / "new.php")
    settings.write_text(f"""<?php $GLOBALS['TYPO3_CONF_VARS']['SYS']['session'] = array_map(
        fn ($number) => ['backend' => 'RedisSessionBackend', 'options' => ['database' => $number]],
        ['BE' => {old[0]}, 'FE' => {old[1]}],
    );""")
    if advice:
        (problem,) = problems(databases)
        assert advice in problem
        databases += f", {advice}"
    assert problems(databases) == []


@EACH_MODE
def test_frontend_sessions_can_have_their_own_database(site: Site) -> None:
    local = "<?php return ['databases' => ['frontendSessions' => 0]];"
    (site.folder / "redis.local.php").write_text(local)
    system = json.loads(site.command("echo json_encode($TYPO3_CONF_VARS['SYS']);").stdout)
    assert [system["session"][kind]["options"]["database"] for kind in ("BE", "FE")] == [2, 0]
    assert list(system["caching"]["cacheConfigurations"]) == ["pages"]


@pytest.mark.parametrize("mode", ["sentinel"])
def test_the_manuals_recipe_for_releases_works_behind_a_symbolic_link(site: Site) -> None:
    manual = (extension.SOURCE / "Documentation/Index.rst").read_text()
    (recipe,) = (block for block in manual.split("\n\n") if "REVISION is missing" in block)
    shared = Path(mkdtemp(dir=site.folder)) / "redis.local.php"
    shared.write_text(f"<?php {recipe}")
    (site.folder / shared.name).symlink_to(shared)
    (site.folder / "REVISION").write_text("0123456789abcdef\n")
    place = site.command(r"echo RedisHa\Typo3Sentinel\Setup::places()['pages'];").stdout
    assert f"{SITE_PREFIX}0123456789ab_" in place


def own_prefix(prefix: str) -> dict[str, object]:
    return {"caching": {"cacheConfigurations": {"pages": {"options": {"keyPrefix": prefix}}}}}


@pytest.mark.parametrize("mode", ["sentinel"])
@pytest.mark.parametrize("system", [{"encryptionKey": "another"}, own_prefix("blog_")])
def test_two_sites_share_no_entries(site: Site, system: dict[str, object]) -> None:
    other = site.with_system(system)
    site.command(STORE)

    assert other.command(READ).stdout == ""
    other.command(STORE + "".join(f"pages()->{call};" for call in (*REMOVALS, "collectGarbage()")))

    assert site.command(READ).stdout == "old"


def with_database(site: Site, mode: str, connection: str) -> Site:
    """Return an installation of the site whose live SQL database is `shop`."""
    folder = Path(mkdtemp(dir=site.folder))
    settings = printed_settings(site.server, mode, site.folder, sql_databases=("shop", "next"))
    patient = f"'connectTimeoutS' => {TIMEOUT_S}, 'readTimeoutS' => {TIMEOUT_S}, 'server' =>"
    database = f"$GLOBALS['TYPO3_CONF_VARS']['DB']['Connections']['Default'] = [{connection}];"
    text = settings.replace("'server' =>", patient).replace("<?php", f"<?php {database}", 1)
    (folder / "redis.php").write_text(text)
    return Site(folder, site.server)


@EACH_MODE
@pytest.mark.parametrize(
    ("connection", "is_live"),
    [
        ("'dbname' => 'shop', 'host' => 'another'", True),
        ("'dbname' => 'Next'", True),
        ("'url' => 'mysqli://web:word@sql/shop?charset=utf8', 'dbname' => 'unused'", True),
        ("'path' => '/srv/shop.sqlite'", True),
        ("'dbname' => 'staging'", False),
        ("'url' => 'mysqli://web:word@sql/staging', 'dbname' => 'shop'", False),
    ],
)
def test_only_a_copy_leaves_the_keys_of_the_site(
    site: Site, mode: str, connection: str, is_live: bool
) -> None:
    site.command(STORE)
    other = with_database(site, mode, connection)
    assert other.command(READ).stdout == ("old" if is_live else "")
    other.command(STORE.replace("old", "new"))
    assert site.command(READ).stdout == ("new" if is_live else "old")


@pytest.mark.parametrize("mode", ["proxy"])
def test_a_copy_that_takes_no_prefix_uses_redis_only_in_databases_of_its_own(site: Site) -> None:
    copy = with_database(site, "proxy", "'dbname' => 'staging'")
    local = copy.folder / "redis.local.php"
    local.write_text("<?php return ['databases' => ['pages' => 13]];")
    assert "needs `databases` for sessions" in copy.command("").stderr
    local.write_text("<?php return ['databases' => ['sessions' => 12, 'pages' => 13]];")
    code = "echo $TYPO3_CONF_VARS['SYS']['session']['FE']['options']['database'];"
    assert copy.command(code).stdout == "12"


@pytest.mark.parametrize("mode", ["sentinel"])
def test_the_own_prefix_of_a_cache_comes_last_and_once(site: Site) -> None:
    local = "<?php return ['prefix' => 'shop_', 'cachePrefix' => 'r2_'];"
    (site.folder / "redis.local.php").write_text(local)
    code = r"require 'redis.php'; echo json_encode(RedisHa\Typo3Sentinel\Setup::places());"
    assert json.loads(site.with_system(own_prefix("own_")).command(code).stdout) == {
        "sessions": "database 2, prefix `shop_`",
        "locks": "database 3, prefix `shop_`",
        "pages": f"database 5, prefix `shop_{SITE_PREFIX}r2_own_`",
    }


@pytest.mark.parametrize("mode", ["sentinel"])
def test_a_second_set_gets_only_the_caches(site: Site, caches: Site) -> None:
    local = "<?php return ['prefix' => 'shop_', 'databases' => ['sessions' => 8, 'pages' => 9]];"
    (site.folder / "redis.local.php").write_text(local)
    site.with_system(own_prefix("own_")).command(STORE + "sessions()->set('id', []);")
    with redis.Redis(ADDRESS, site.server.port, 8, site.server.password) as client:
        assert list(client.info("keyspace")) == ["db8"]
    with redis.Redis(ADDRESS, caches.server.port, 9, caches.server.password) as client:
        assert list(client.info("keyspace")) == ["db9"]
        assert client.exists(f"shop_{SITE_PREFIX}own_identData:page")


@pytest.mark.parametrize("mode", ["sentinel"])
def test_a_missing_password_of_either_set_loses_no_flush(site: Site, caches: Site) -> None:
    prefixed = site.with_system(own_prefix("own_"))
    for broken in (caches, site):
        assert prefixed.request(STORE + READ) == "old"
        with broken.without_password():
            prefixed.request("pages()->flushByTag('tag');")
        (note,) = prefixed.folder.glob("redis-fallback-*")
        assert f"{broken.folder}/redis-password" in note.read_text()
        assert prefixed.command(READ).stdout == ""


@pytest.mark.parametrize("mode", ["sentinel"])
def test_the_cleanup_removes_the_tags_that_earlier_settings_have_left(site: Site) -> None:
    with redis.Redis(ADDRESS, site.server.port, 5, site.server.password) as client:
        client.sadd("tagIdents:tag", "expired")
        site.command("pages()->collectGarbage();")
        assert client.keys() == []


@pytest.mark.parametrize("mode", ["sentinel"])
@pytest.mark.parametrize(
    ("before", "meanwhile", "after"),
    [
        (7, "$other->remove('id'); $other->set('id', ['ses_userid' => 0]);", 0),
        (0, "$other->remove('id'); $other->set('id', ['ses_userid' => 7]);", 7),
        (7, "$other->get('id'); $other->update('id', ['ses_userid' => 8]);", 8),
        (0, "$other->remove('id'); sessions()->set('id', []); $other->set('id', $user);", 7),
    ],
    ids=["logout", "login", "switch", "interrupted login"],
)
def test_a_slow_request_keeps_a_change_of_user(
    site: Site, before: int, meanwhile: str, after: int
) -> None:
    done = site.command(f"""
        [$slow, $other, $user] = [sessions(), sessions(), ['ses_userid' => 7]];
        sessions()->set('id', ['ses_userid' => {before}]);
        $read = $slow->get('id');
        {meanwhile}
        $slow->get('id');
        $slow->update('id', $read);
        echo sessions()->get('id')['ses_userid'];
    """)
    assert done.stdout == str(after)


@EACH_MODE
@pytest.mark.parametrize(
    "code",
    [
        "$prefix = 'staging_';",
        "return ['prefx' => 'staging_'];",
        "return ['oneWebServer' => 'false'];",
        "return ['databases' => ['page' => 9]];",
        "return ['databases' => ['pages' => '9']];",
    ],
)
def test_a_mistake_in_the_local_file_is_not_ignored(site: Site, code: str) -> None:
    (site.folder / "redis.local.php").write_text(f"<?php {code}")
    done = site.command("", status=255)
    assert "redis.local.php must return" in done.stdout + done.stderr


@pytest.mark.parametrize("mode", ["sentinel"])
def test_a_lifetime_may_be_any_number(site: Site) -> None:
    for lifetime, seconds in {"'3600'": 3600, "599.5": 600, "'0'": 31_536_000}.items():
        site.command(f"pages()->set('page', 'text', [], {lifetime});")
        with redis.Redis(ADDRESS, site.server.port, 5, site.server.password) as client:
            assert seconds - TIMEOUT_S < client.ttl(f"{SITE_PREFIX}identData:page") <= seconds
    done = site.command("pages()->set('page', 'text', [], 'an hour');", status=255)
    assert "must be a number" in done.stdout + done.stderr


@pytest.mark.parametrize("mode", ["sentinel"])
def test_the_sessions_of_one_user_end_in_little_memory(site: Site) -> None:
    site.command("sessions()->set('own', ['ses_userid' => 7]);")
    with redis.Redis(ADDRESS, site.server.port, 2, site.server.password) as client:
        (own,) = client.keys()
        other = {"ses_userid": 8, "ses_data": "x" * 2000}
        client.mset(
            {own + b"%d" % n: json.dumps(other | {"ses_id": f"{n}."}) for n in range(10_000)}
        )

        site.command(r"""
            TYPO3\CMS\Core\Utility\GeneralUtility
                ::makeInstance(TYPO3\CMS\Core\Session\SessionManager::class)
                ->invalidateAllSessionsByUserId(sessions(), 7);
        """)

        assert (client.exists(own), client.dbsize()) == (0, 10_000)


@pytest.mark.parametrize("mode", ["sentinel"])
def test_a_new_session_can_be_updated_but_an_ended_one_cannot(site: Site) -> None:
    new = "sessions()->noteNewId('id');"
    update = "echo sessions()->update('id', ['ses_data' => 'text'])['ses_data'];"
    ended = site.command(
        f"{new} sessions()->set('id', []); sessions()->remove('id'); {update}", 255
    )
    assert "SessionNotUpdatedException" in ended.stdout + ended.stderr

    site.server.stop()
    assert site.command(new + update).stdout == "text"
    missing = site.command(f"{new} sessions()->get('id');", 255)
    assert "SessionNotFoundException" in missing.stdout + missing.stderr


@pytest.mark.parametrize("mode", ["sentinel"])
def test_requests_clean_a_large_session_database_in_parts(site: Site) -> None:
    site.command("$EXEC_TIME = 1; foreach (range(1, 300) as $id) sessions()->set($id, []);")
    (page := site.folder / "page.php").write_text(
        f"<?php {BEGIN} sessions()->collectGarbage(9, 9);"
    )
    with (
        redis.Redis(ADDRESS, site.server.port, 2, site.server.password) as client,
        site.worker() as worker,
    ):
        client.mset({f"another site {number}": "{}" for number in range(50_000)})
        fastcgi.request(worker, page)
        assert client.info("commandstats")["cmdstat_scan"]["calls"] <= 4
        for _ in range(80):
            fastcgi.request(worker, page)
        assert client.dbsize() == 50_000


@pytest.mark.parametrize("mode", ["sentinel"])
@pytest.mark.parametrize(("local", "connections"), [("[]", 1), ("['persistent' => false]", 5)])
def test_a_worker_keeps_its_connection_unless_that_is_turned_off(
    site: Site, local: str, connections: int
) -> None:
    (site.folder / "redis.local.php").write_text(f"<?php return {local};")
    (page := site.folder / "page.php").write_text(f"<?php {BEGIN}{STORE}{READ}")
    with site.server.client as client, site.worker() as worker:
        client.config_resetstat()
        assert [fastcgi.request(worker, page).body for _ in range(5)] == ["old"] * 5
        assert client.info("stats")["total_connections_received"] == connections


@pytest.mark.parametrize("mode", ["sentinel"])
def test_requests_that_die_at_random_points_cause_no_wrong_reply(site: Site) -> None:
    names, chance, deaths = ["first", "second", "third"], random.Random(1), 0
    site.command(f"""foreach ({names} as $name) {{
        sessions()->set($name, ['ses_userid' => 1, 'ses_data' => $name]);
        pages()->set($name, str_repeat($name, 500));
    }}""")
    with site.worker() as worker:
        while deaths < 2000:
            query = {
                "folder": site.folder,
                "name": chance.choice(names),
                "dieAt": chance.randint(1, 50),
                "by": chance.choice(("exit", "error")),
                "atShutdown": chance.randint(0, 1),
            }
            reply = fastcgi.request(worker, Path(__file__).with_name("visit.php"), urlencode(query))
            assert reply.body == ""
            assert reply.status == 200 or "X-Died" in reply.headers
            deaths += "X-Died" in reply.headers
    assert "Uncaught" not in (site.folder / "php.log").read_text()
