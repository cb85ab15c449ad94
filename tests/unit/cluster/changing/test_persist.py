"""Runtime configuration is saved before a restart, or the restart fails."""

from pathlib import Path
from typing import Any

import pytest
import redis

from redis_ha.cluster.changing import gate, persist
from redis_ha.cluster.reading.config_file import MANAGED
from redis_ha.errors import NoAnswer, RedisHaError, ServerRefused, Unreachable, Unwritable
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.local import SupervisorUnits
from tests.unit import builders

APP = "user app on sanitize-payload #00 ~* resetchannels -@all"
DELETED_USER = "user gone on #33 ~* resetchannels -@all"
OPS = "user ops on #11 ~* -@all"
DELETED: dict[str, object] = {"cmdstat_acl|deluser": {"calls": 1}}
DEFAULT = "user default on sanitize-payload #22 ~* &* +@all"


class Server:
    """A Redis or Sentinel that rewrites its file."""

    def __init__(self, path: Path, *users: str) -> None:
        self.path, self.users = path, users
        self.settings = {"aclfile": "", "appendonly": "yes", "maxmemory": "5"}
        self.sent: list[tuple[str, ...]] = []
        self.rewritten: str | None = None
        self.commands: dict[str, object] = {}
        self.error: Exception | None = None
        """The reply to CONFIG REWRITE and SENTINEL FLUSHCONFIG."""

    def pipeline(self, *, transaction: bool) -> Pipeline:
        return Pipeline(self)

    def close(self) -> None:
        """Do nothing."""

    def info(self, _: str) -> dict[str, object]:
        return self.commands

    def config_get(self, _: str) -> dict[str, str]:
        return self.settings

    def execute_command(self, *words: str) -> Any:
        self.sent.append(words)
        if words == ("ACL", "LIST"):
            return list(self.users)
        if words in (("CONFIG", "REWRITE"), ("SENTINEL", "FLUSHCONFIG")):
            if self.rewritten is not None:
                self.path.write_text(self.rewritten)
            return self.error
        return None


class Pipeline:
    def __init__(self, server: Server) -> None:
        self._server, self._commands = server, []

    def execute_command(self, *words: str) -> None:
        self._commands.append(words)

    def execute(self, *, raise_on_error: bool) -> list[Any]:
        return [self._server.execute_command(*words) for words in self._commands]


@pytest.fixture
def folders(tmp_path: Path) -> Environment:
    built = builders.folders(tmp_path)
    builders.make_folders(built)
    return built


@pytest.fixture
def servers(folders: Environment) -> dict[str, Server]:
    """Return the Redis and the Sentinel of redis2, whose files are up to date."""
    node = folders.node("redis2")
    for other in folders.server_nodes:
        for process in other.servers:
            Path(other.path(process.config)).write_text(f"{MANAGED}\nmaxmemory 5\n")
    return {
        process.name: Server(Path(node.path(process.config)), DEFAULT) for process in node.servers
    }


@pytest.fixture
def environment(folders: Environment, servers: dict[str, Server]) -> Environment:
    """Return an environment whose connections lead to these servers."""

    def connect(_: str, port: int, *__: object, **___: object) -> Server:
        return servers["redis" if port == folders.topology.redis.port else "sentinel"]

    return folders.with_connect(connect)


def save(environment: Environment, log: list[str] | None = None) -> list[str]:
    log = [] if log is None else log
    return gate.save(environment, gate.Stop(environment.node("redis2")), log.append)


def test_saved_settings_are_logged_without_values(
    environment: Environment, servers: dict[str, Server]
) -> None:
    text = servers["redis"].path.read_text()
    servers["redis"].rewritten = f"{text}{DEFAULT}\n{APP}\nmasterauth pw\nreplicaof a 1\n"
    log: list[str] = []
    assert save(environment, log) == ["user app", "masterauth"]
    assert log == ["redis2: redis: saved user app, masterauth, which existed only in memory"]
    assert ("SENTINEL", "FLUSHCONFIG") not in servers["sentinel"].sent


def test_log_has_settings_that_the_restart_changes_back(
    environment: Environment, servers: dict[str, Server]
) -> None:
    server = servers["redis"]
    server.path.write_text(f"{server.path.read_text()}masterauth a\nsave 1 2\n")
    server.settings |= {"maxmemory": "6", "masterauth": "b", "save": ""}
    log: list[str] = []
    assert save(environment, log) == []
    assert log == [
        "redis2: redis: masterauth was set at run time and will change; "
        "maxmemory will change from 6 to 5; save will change from (empty) to 1 2, "
        "to match its file"
    ]


def test_line_that_a_rewrite_drops_is_restored(
    environment: Environment, servers: dict[str, Server]
) -> None:
    server = servers["redis"]
    server.rewritten = server.path.read_text()
    server.path.chmod(0o640)
    server.path.write_text(f"{server.rewritten}io-threads 4\n")
    assert save(environment) == []
    assert server.path.read_text() == f"{server.rewritten}io-threads 4\n"
    assert server.path.stat().st_mode & 0o777 == 0o640


def test_sentinel_saves_its_new_users(environment: Environment, servers: dict[str, Server]) -> None:
    server = servers["sentinel"]
    server.users, server.rewritten = (DEFAULT, APP), f"{server.path.read_text()}{APP}\n"
    assert save(environment) == ["user app"]
    assert save(environment) == []
    assert server.sent.count(("SENTINEL", "FLUSHCONFIG")) == 1


@pytest.mark.parametrize(
    ("name", "commands", "stays"),
    [("redis", DELETED, False), ("redis", {}, True), ("sentinel", {}, False)],
    ids=["deleted", "not read yet", "of a Sentinel"],
)
def test_deleted_user_is_removed_from_the_file(
    environment: Environment,
    servers: dict[str, Server],
    name: str,
    commands: dict[str, object],
    stays: bool,
) -> None:
    server = servers[name]
    server.rewritten = server.path.read_text()
    server.path.write_text(f"{server.rewritten}{APP}\n{OPS}\n")
    server.commands = commands
    log: list[str] = []
    assert save(environment, log) == []
    assert [line in server.path.read_text() for line in (APP, OPS)] == [stays, True]
    message = f"redis2: {name}: removed user app from its file after a deletion at run time"
    assert log == [message] * (not stays)


def test_other_spelling_of_acl_rules_is_no_change(
    environment: Environment, servers: dict[str, Server]
) -> None:
    server = servers["sentinel"]
    password_hash = "fcb4e2e50cb4a02c2b5e9f9b7c2d0d4a"
    server.path.write_text(f"{MANAGED}\nuser app allkeys on #{password_hash} allcommands\n")
    server.users = (f"user app on sanitize-payload ~* resetchannels #{password_hash} +@all",)
    assert save(environment) == []


@pytest.mark.parametrize(
    ("lines", "saved"),
    [
        ([APP, OPS], []),
        ([APP], ["user ops"]),
        ([APP, "user x on"], None),
        ([APP, OPS, DELETED_USER], []),
    ],
    ids=["the same", "some in memory", "each has its own", "one that was deleted"],
)
def test_acl_file_gets_the_users_in_memory(
    environment: Environment,
    servers: dict[str, Server],
    tmp_path: Path,
    lines: list[str],
    saved: list[str] | None,
) -> None:
    path, server = tmp_path / "users.acl", servers["redis"]
    path.write_text("\n".join(lines))
    server.path.write_text(f"{server.path.read_text()}aclfile {path}\n")
    server.users, server.settings["aclfile"] = (APP, OPS), str(path)
    server.commands = DELETED
    if saved is None:
        with pytest.raises(RedisHaError, match="different users: run `ACL LOAD`"):
            save(environment)
    else:
        assert save(environment) == saved
    assert server.sent.count(("ACL", "SAVE")) == (saved == ["user ops"] or DELETED_USER in lines)


@pytest.mark.parametrize("lines", [[], [APP]], ids=["lost", "there"])
def test_error_if_a_changed_acl_file_lacks_users(
    environment: Environment, servers: dict[str, Server], tmp_path: Path, lines: list[str]
) -> None:
    path, server = tmp_path / "users.acl", servers["redis"]
    path.write_text("\n".join(lines))
    server.path.write_text(f"{server.path.read_text()}aclfile {path}\n")
    server.users, server.rewritten = (DEFAULT, APP), "rewritten"
    if lines:
        assert save(environment) == []
    else:
        with pytest.raises(RedisHaError, match=r"redis2: redis would lose app: `aclfile` was"):
            save(environment)
    assert server.path.read_text() != "rewritten"


@pytest.mark.parametrize(
    ("error", "is_active", "errors"),
    [
        (NoAnswer("it is silent"), False, []),
        (
            Unreachable("is not trusted", server="it"),
            True,
            ["it is not trusted; settings and users"],
        ),
        (
            ServerRefused("it is busy", reply="BUSY running"),
            False,
            ["it is busy; settings and users"],
        ),
    ],
    ids=["stopped", "untrusted", "busy"],
)
def test_stopped_or_refusing_server_may_restart(
    environment: Environment,
    monkeypatch: pytest.MonkeyPatch,
    error: RedisHaError,
    is_active: bool,
    errors: list[str],
) -> None:
    log: list[str] = []
    monkeypatch.setattr(SupervisorUnits, "is_active", lambda *_: is_active)
    assert save(failing_to_connect(environment, error), log) == []
    expected = [
        f"{error_text} that exist only in memory were not saved" for error_text in errors * 2
    ]
    assert log == expected


def test_settings_of_the_file_stay_in_it_during_a_rewrite(
    environment: Environment, servers: dict[str, Server]
) -> None:
    server = servers["redis"]
    server.settings["maxmemory"] = "6"
    save(environment)
    assert [words[1:] for words in server.sent if words[0] == "CONFIG"] == [
        ("SET", "maxmemory", "5"),
        ("REWRITE",),
        ("SET", "maxmemory", "6"),
    ]


def test_server_that_cannot_save_blocks_a_restart_but_not_a_stop(
    environment: Environment, servers: dict[str, Server]
) -> None:
    servers["redis"].error = redis.ResponseError("Rewriting config file: No space left on device")
    with pytest.raises(Unwritable, match="No space left on device"):
        save(environment)
    log: list[str] = []
    stops = map(gate.Stop, environment.server_nodes)
    gate.at_once(
        environment.with_handover(is_on=False), gate.Intent.STOP_ALL, log.append, stops, list
    )
    assert len(log) == len(environment.server_nodes)
    assert all(
        line.endswith("; settings and users that exist only in memory were not saved")
        for line in log
    )


def failing_to_connect(environment: Environment, error: RedisHaError) -> Environment:
    def connect(*_: object, **__: object) -> redis.Redis:
        raise error

    return environment.with_connect(connect)


def test_users_that_are_deleted_only_in_memory_are_reported(environment: Environment) -> None:
    path = Path(environment.node("redis2").path("/etc/redis/redis.conf"))
    path.write_text(f"{MANAGED}\n{APP}\n{DEFAULT}\n")
    states = [
        builders.redis_view("redis1", "master", info=DELETED, users=(DEFAULT,)),
        builders.redis_view("redis2", info=DELETED, users=(DEFAULT,)),
        builders.redis_view("redis3", info={}, users=(DEFAULT,)),
    ]
    assert persist.unsaved_deletions(environment, builders.snapshot(states)) == {"redis2": {"app"}}
