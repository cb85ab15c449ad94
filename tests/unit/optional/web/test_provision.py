"""The configuration of a web node."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import bcrypt
import pytest

from redis_ha import inventory
from redis_ha.nodes.environment import Environment
from redis_ha.optional.web import provision as web_provision
from redis_ha.optional.web.role import FOLDER, INSTALLED, PROGRAM, ROLE, SOURCES, Web
from redis_ha.proc import Result
from redis_ha.provision import files
from redis_ha.roles.file import copies
from redis_ha.secrets import Secrets
from tests.unit.builders import SECRETS, folders, make_folders, program, ssh_host
from tests.unit.builders import environment as environment_of

POOL, SESSIONS, NGINX, HTPASSWD = (
    f"{FOLDER}/{name}" for name in ("pool.conf", "sessions.json", "nginx.conf", "htpasswd")
)


def environment(tmp_path: Path, *tables: object) -> Environment:
    built = folders(tmp_path, inventory.load("default").with_tables(*tables))
    make_folders(built)
    return built


def rendered(
    built: Environment, files_on_node: dict[str, str | None] | None = None
) -> dict[str, str]:
    """Return the text of every file of the web node."""
    node = built.node("web1")
    place = files.context_for(built, node, "redis1")
    place = place.with_variables(web_provision.variables(built, node, files_on_node or {}))
    return {
        file.path: files.render_file(place, file)
        for file in files.files_for(replace(place, is_machine=True), [ROLE])
    }


def test_only_protected_files_have_passwords(tmp_path: Path) -> None:
    texts = rendered(environment(tmp_path, Web(sessions="php-redis")))
    secret = {file.path: file for file in ROLE.files if file.mode == 0o640}
    assert secret.keys() == {POOL, SESSIONS, HTPASSWD}
    passwords = set(SECRETS._values.values())
    for path, text in texts.items():
        assert path in secret or not any(password in text for password in passwords)
    assert SECRETS.redis in texts[POOL]
    assert SECRETS["web"] not in texts[HTPASSWD]


@pytest.mark.parametrize(
    ("name", "demanded", "replicas"), [("default", 2, 2), ("default", 0, 1), ("two-nodes", 0, 0)]
)
def test_sessions_wait_for_the_replicas_of_a_confirmed_write(
    tmp_path: Path, name: str, demanded: int, replicas: int
) -> None:
    topology = inventory.load(name)
    settings = replace(topology.redis, min_replicas_to_write=demanded)
    built = folders(tmp_path, topology.with_tables(settings))
    make_folders(built)
    assert json.loads(rendered(built)[SESSIONS])["confirm_replicas"] == replicas


def test_session_handler_settings(tmp_path: Path) -> None:
    texts = rendered(environment(tmp_path))
    settings = json.loads(texts[SESSIONS])
    assert settings["password"] == SECRETS.redis
    assert (settings["database"], settings["confirm_replicas"]) == (1, 1)
    assert settings["connect_timeout_s"] < settings["read_timeout_s"] < settings["lock_wait_s"]
    assert "save_handler] = redis" not in texts[POOL]


def test_session_handler_can_ask_the_sentinels(tmp_path: Path) -> None:
    built = environment(tmp_path, Web(mode="sentinel"))
    settings = json.loads(rendered(built)[SESSIONS])
    assert settings["sentinels"] == [f"127.0.0.1{number}:26379" for number in (1, 2, 3)]
    assert {"redis", "sentinel"} < {entry.to for entry in ROLE.connections(built.topology)}
    theirs = built.topology.with_tables(Web(mode="sentinel", sessions="php-redis"))
    assert [item.key for item in ROLE.contradictions(theirs)] == ["web.mode"]


def test_upload_progress_is_off_for_the_own_session_handler(tmp_path: Path) -> None:
    """PHP would begin their session before ours is there, and refuses ours where it may."""
    off = "php_admin_flag[session.upload_progress.enabled] = off"
    assert off in rendered(environment(tmp_path))[POOL]
    theirs = environment(tmp_path / "php-redis", Web(sessions="php-redis"))
    assert off not in rendered(theirs)[POOL]


def test_status_page_knows_the_node_addresses(tmp_path: Path) -> None:
    page = json.loads(rendered(environment(tmp_path))[f"{FOLDER}/page.json"])
    assert page == {
        "web": "web1",
        "status": "http://127.0.0.21:8404/",
        "nodes": {f"127.0.0.1{number}:6379": f"redis{number}" for number in (1, 2, 3)},
    }


def test_php_redis_gets_an_encoded_password(tmp_path: Path) -> None:
    built = environment(tmp_path, Web(sessions="php-redis", session_database=3))
    built = built.with_secrets(Secrets({**SECRETS._values, "redis": "a,b+c&d=e%f"}))
    pool = rendered(built)[POOL]
    assert "?auth=a%2Cb%2Bc%26d%3De%25f&database=3&" in pool
    assert "auto_prepend_file" not in pool
    assert "php_value[session.save_handler] = redis" in pool


def test_password_hash_is_reused(tmp_path: Path) -> None:
    built = environment(tmp_path)
    first = rendered(built)[HTPASSWD]
    user, _, password_hash = first.strip().partition(":")
    assert user == "operator"
    assert bcrypt.checkpw(SECRETS["web"].encode(), password_hash.encode())
    assert rendered(built, {HTPASSWD: first})[HTPASSWD] == first
    assert rendered(built, {HTPASSWD: "no hash"})[HTPASSWD] != first


def test_hash_that_is_too_costly_for_each_poll_is_replaced(tmp_path: Path) -> None:
    costly = bcrypt.hashpw(SECRETS["web"].encode(), bcrypt.gensalt(10)).decode()
    text = rendered(environment(tmp_path), {HTPASSWD: f"operator:{costly}\n"})[HTPASSWD]
    assert text.startswith("operator:$2b$04$")


@pytest.mark.parametrize(
    ("listen", "lines"),
    [
        ("loopback", ["listen 127.0.0.21:8080;"]),
        ("node", ["listen 127.0.0.21:8080;"]),
        ("all", ["listen 0.0.0.0:8080;"]),
    ],
)
def test_listen_address_of_a_local_node(listen: Any, lines: list[str], tmp_path: Path) -> None:
    text = rendered(environment(tmp_path, Web(listen=listen)))[NGINX]
    assert [line.strip() for line in text.splitlines() if "listen " in line] == lines


@pytest.mark.parametrize(
    ("memory_kb", "children"),
    [(480_000, 4), (1_000_000, 7), (1_048_576, 8), (4_194_304, 32), (33_554_432, 50)],
)
def test_php_processes_depend_on_the_memory_of_a_machine(
    memory_kb: int, children: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    topology = inventory.load("default")
    built = environment_of([ssh_host(spec) for spec in topology.nodes], topology, Path("/state"))
    node = built.node("web1")
    meminfo = f"MemTotal:       {memory_kb} kB\nMemFree: 1 kB\n"
    monkeypatch.setattr(type(node), "run", lambda _, *argv: Result(argv, 0, meminfo, ""))
    (memory,) = web_provision.facts(built, node).values()
    assert web_provision.children(built, node, memory) == children
    configured = replace(built, topology=topology.with_tables(Web(children=17)))
    assert web_provision.facts(configured, node) == {}
    assert web_provision.children(configured, node, None) == 17


@pytest.mark.parametrize(
    ("children", "numbers"), [(0, "8 4 4 8"), (1, "1 1 1 1"), (3, "3 2 2 3"), (50, "50 8 8 16")]
)
def test_spare_php_processes_fit_into_the_pool(children: int, numbers: str, tmp_path: Path) -> None:
    text = rendered(environment(tmp_path, Web(children=children)))[f"{FOLDER}/children.conf"]
    assert [word for word in text.split() if word.isdigit()] == numbers.split()


def test_missing_programs_are_named(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("redis_ha.tool.SYSTEM_FOLDERS", ())
    monkeypatch.setenv("PATH", str(tmp_path))
    built = environment(tmp_path / "nodes")
    assert str(web_provision.obstacle(built)).startswith(
        "php-fpm and nginx not installed on this machine"
    )
    program(tmp_path, "nginx", "")
    assert str(web_provision.obstacle(built)).startswith("php-fpm not installed on this machine")
    program(tmp_path, "php-fpm8.2", "")
    assert web_provision.obstacle(built) is None


def test_role_has_all_php_files(tmp_path: Path) -> None:
    (tmp_path / "src/Page").mkdir(parents=True)
    (tmp_path / "bin").mkdir()
    for name in ("autoload.php", "src/Page/State.php", "bin/lock", "tests.php"):
        (tmp_path / name).write_text(name)
    php_files = {
        file.path: (file.mode, file.made and file.made(None))
        for file in copies(tmp_path, INSTALLED, PROGRAM)
    }
    assert php_files == {
        f"{PROGRAM}/autoload.php": (0o644, "autoload.php"),
        f"{PROGRAM}/src/Page/State.php": (0o644, "src/Page/State.php"),
        f"{PROGRAM}/bin/lock": (0o755, "bin/lock"),
    }
    assert {file.path for file in ROLE.files} >= {f"{PROGRAM}/autoload.php"}
    assert SOURCES.is_dir()
