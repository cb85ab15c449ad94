"""Everything that `connect` prints runs as printed, and writes through a failover."""

import os
import re
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest
import redis

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.client import redis_client
from redis_ha.drill.external_clients import _client_package
from redis_ha.nodes import Node
from redis_ha.operations import connect, plain_client
from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests import servers
from tests.options.command_line import Shell
from tests.suites.support import FILES, applications
from tests.suites.support.local_set import LocalSet, started
from tests.suites.support.lost_machine import lost

HERE = FILES / "connect"
FIRST_NETWORK = 65
USERS = "".join(
    f'[[access.users]]\nname = "{name}"\nkeys = ["{keys}"]\n'
    for name, keys in (("shop", "shop:*"), ("node", "node:*"), ("php", "php:*"))
)
ACCESS = {
    "users": USERS,
    "tls": f"[access]\ntls = true\n{USERS}",
    "password": "[access]\nusers = false\n",
}
PROGRAMS = {
    "redis-py": ("app.py", (sys.executable,), ""),
    "ioredis": ("app.mjs", ("node",), "node"),
    "phpredis": ("app.php", ("php",), "php"),
    "typo3": ("redis.php", ("php", HERE / "site.php"), ""),
    "env": (
        ".env",
        ("bash", "-ac", f'. "$0"; exec {shlex.join([sys.executable, str(HERE / "variables.py")])}'),
        "shop",
    ),
}
"""The file of each form, the command that takes it, and a user that has keys of its own."""


@pytest.fixture(
    scope="module",
    params=[
        "users",
        *(pytest.param(name, marks=pytest.mark.night) for name in ("tls", "password")),
    ],
)
def nodes(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[LocalSet]:
    variables = {}
    if request.param == "tls":  # the bundled server has none
        servers.SERVERS[-1].provide()
        variables = servers.SERVERS[-1].variables
    inventory = tmp_path_factory.mktemp("connect") / f"connect-{request.param}.toml"
    network = FIRST_NETWORK + [*ACCESS].index(request.param)
    tables = f"[redis]\ndatabases = 20\n{applications.PROXY_NODE}{ACCESS[request.param]}"
    with started(inventory, network, tables, variables) as running:
        yield running


@contextmanager
def running_program(nodes: LocalSet, form: str, folder: Path) -> Iterator[Path]:
    """Save a form and run it; yield the file with its output."""
    name, command, user = PROGRAMS[form]
    has_user = user and nodes.environment.accounts.has_users
    site = ("--site=default", "--sql-database=site") if form == "typo3" else ()
    printed = nodes.run("connect", form, *site, *(("--user", user) if has_user else ()))
    assert any(secret in printed.out for secret in nodes.inv.secrets) is (form == "env")
    (folder / name).write_text(printed.out)
    log = folder / f"{form}.log"
    with (
        log.open("w") as output,
        subprocess.Popen([*command, folder / name], stdout=output, stderr=output) as process,
    ):
        try:
            yield log
        finally:
            process.kill()


def confirmed_keys(log: Path, address: str = "") -> list[str]:
    line = rf"^(\S+) confirmed by (?:tls://)?{re.escape(address)}"
    return re.findall(line, log.read_text(), re.MULTILINE)


def wait_for_writes(nodes: LocalSet, logs: list[Path]) -> str:
    """Wait until every program has written to the master; return its name."""
    master = nodes.environment.node(str(wait.wait_healthy(nodes.environment).master))
    wait_until(
        lambda: [log for log in logs if not confirmed_keys(log, f"{master.address}:")],
        accept=lambda silent: not silent,
        show=lambda silent: {log.name: log.read_text()[-600:] for log in silent},
        what=f"every program writes to {master.name}",
        timeout_s=60,
    )
    return master.name


@pytest.mark.needs("root")
def test_programs_go_on_without_the_machine_of_the_master_and_the_first_sentinel(
    nodes: LocalSet, tmp_path: Path, time_limit: Callable[[float, float], None]
) -> None:
    """The suite `lost_machine` has the long cases."""
    (tmp_path / "node_modules").symlink_to(_client_package() / "node_modules")
    applications.save_printed(nodes, tmp_path)
    assert wait.wait_healthy(nodes.environment).master == "redis1"
    with applications.all_running(tmp_path, applications.programs()) as running:
        usual_s = applications.usual_intervals_s(running, 0)
        with lost(nodes.environment, "redis1") as loss:
            applications.wait_for_work(running, 0)
            away_s = applications.usual_intervals_s(running, 1)
        pause_s = max(running[name].pause_s(loss.start, usual_s[name]) for name in running)
    assert pause_s < loss.pause_s + 10
    time_limit(pause_s, loss.pause_s + 1.5)
    time_limit(max(away_s[name] - usual_s[name] for name in running), 0.4)


def test_programs_write_through_a_failover(nodes: LocalSet, tmp_path: Path) -> None:
    (tmp_path / "node_modules").symlink_to(_client_package() / "node_modules")
    with ExitStack() as stack:
        logs = [stack.enter_context(running_program(nodes, form, tmp_path)) for form in PROGRAMS]
        old = wait_for_writes(nodes, logs)
        nodes.fail_over()
        new = wait_for_writes(nodes, logs)
    assert new != old
    keys = {key for log in logs for key in confirmed_keys(log)}
    with redis_client(nodes.environment, nodes.environment.node(new)) as client:
        assert [key for key in keys if not client.exists(key)] == []


def test_redis_cli_reaches_the_current_master_as_an_application(nodes: LocalSet) -> None:
    master = wait.wait_healthy(nodes.environment).master
    result = nodes.run("connect", "--", "SET", "a key", "it's")
    assert (result.out, result.err.splitlines()[-1]) == ("OK\n", f"master: {master}")
    has_users = nodes.environment.accounts.has_users
    assert nodes.run("connect", "--", "ACL", "WHOAMI").out == (
        "app\n" if has_users else "default\n"
    )
    assert nodes.inv("connect", "--", "-e", "NONSENSE").status == 1


EVERY_KIND = r"""
return {1, 'a "b"\\\n\0\255', false, {}, {{2, ''}, {ok='OK'}}, {err='ERR x'}, 7, 8, 9, 10}
"""


@pytest.mark.parametrize("is_terminal", [False, True], ids=["pipe", "terminal"])
def test_replies_are_the_same_without_redis_cli(nodes: LocalSet, is_terminal: bool) -> None:
    wait.wait_healthy(nodes.environment)
    commands = [("PING",), ("ECHO", "OK"), ("GET", "none"), ("KEYS", "none"), ("NONSENSE", "ä")]
    commands += [("ACL", "WHOAMI"), ("INFO", "cluster"), ("EVAL", EVERY_KIND, "0")]
    with (
        connect.client_command(nodes.environment) as cli,
        connect.master_client(nodes.environment) as (_, client),
    ):
        argv = (*cli.argv, "--no-raw" if is_terminal else "--raw")
        for args in commands:
            expected = subprocess.check_output([*argv, *args], env=os.environ | cli.variables)
            assert b"".join(plain_client.send(client, args, is_terminal=is_terminal)) == expected


def test_only_options_need_redis_cli(nodes: LocalSet, tmp_path: Path) -> None:
    assert nodes.inv("connect", "--", "ECHO", "-n", PATH=str(tmp_path)).out == "-n\n"
    assert "redis-tools" in nodes.inv("connect", "--", "-n", "1", "PING", PATH=str(tmp_path)).error


def variables_of(nodes: LocalSet, *words: str) -> dict[str, str]:
    lines = shlex.split(nodes.run("connect", "env", *words).out, comments=True)
    return dict(line.split("=", 1) for line in lines)


def test_url_leads_through_the_proxy(nodes: LocalSet) -> None:
    wait.wait_healthy(nodes.environment)
    with redis.Redis.from_url(variables_of(nodes)["REDIS_URL"]) as client:
        assert client.set("through the proxy", "value")


def test_clearing_a_cache_deletes_only_that_cache(nodes: LocalSet) -> None:
    wait.wait_healthy(nodes.environment)
    variables = variables_of(nodes, "--site", "shop")
    in_use = int(variables["REDIS_CACHE_DB"]) - 1
    nodes.run("connect", "--", "-n", str(in_use), "SET", "of another program", "value")
    blog = variables_of(nodes, "--site", "blog")
    assert int(blog["REDIS_CACHE_DB"]) == in_use - 1
    urls = (variables["REDIS_URL"], blog["REDIS_CACHE_URL"], variables["REDIS_CACHE_URL"])
    with ExitStack() as stack:
        clients = [stack.enter_context(redis.Redis.from_url(url)) for url in urls]
        assert all(client.set("entry", "value") for client in clients)
        clients[-1].flushdb()
        assert [client.exists("entry") for client in clients] == [1, 1, 0]
    assert variables_of(nodes, "--site", "shop") == variables


def test_new_set_evicts_nothing_and_denies_restore(nodes: LocalSet) -> None:
    with redis.Redis.from_url(variables_of(nodes)["REDIS_URL"]) as client:
        client.set("dumped", "value")
        if nodes.environment.accounts.has_users:
            with pytest.raises(redis.exceptions.NoPermissionError):
                client.restore("restored", 0, client.dump("dumped"))
            for command in (("FLUSH",), ("RESTORE", "payload")):
                with pytest.raises(redis.exceptions.NoPermissionError):
                    client.execute_command("FUNCTION", *command)
        code = "#!lua name=shop\nredis.register_function('price', function() return 7 end)"
        client.function_load(code)
        assert client.fcall("price", 0) == 7
        client.function_delete("shop")
        assert client.info("memory")["maxmemory_policy"] == "noeviction"


def test_restore_ends_our_sessions_only_on_request(nodes: LocalSet, tmp_path: Path) -> None:
    ours = [(1, f"shop:session:{'a' * 32}"), (2, f"typo3_ses_BE_{'0' * 40}_{'b' * 64}")]
    others = [(0, f"session:{'c' * 32}"), (1, "session:counter")]

    def stored() -> list[tuple[int, str]]:
        master = nodes.environment.node(str(wait.wait_healthy(nodes.environment).master))
        return [(n, key) for n, key in ours + others if ask(master, n, "EXISTS", key)]

    def ask(master: Node, database: int, *command: str) -> object:
        with redis_client(nodes.environment, master, database=database) as client:
            return client.pipeline(False).execute_command(*command).wait(2, 5000).execute()[0]

    master = nodes.environment.node(str(wait.wait_healthy(nodes.environment).master))
    assert all(ask(master, database, "SET", key, "data") for database, key in ours + others)
    file = nodes.run("backup", "--to", str(tmp_path), "--json").record["path"]
    nodes.run("restore", file, "--yes")
    assert stored() == ours + others
    assert "sessions ended: 2" in nodes.run("restore", file, "--yes", "--end-sessions").out
    assert stored() == others
    for answer, kept in (("\n", ours + others), ("y\n", others)):
        with Shell.of(nodes.inv).terminal(f"restore {file}") as terminal:
            terminal.expect("Continue? [y/N]")
            terminal.type("y\n")
            terminal.expect("End them after the restore? [y/N]")
            terminal.type(answer)
        assert stored() == kept


def test_worker_of_the_manual_logs_in(nodes: LocalSet) -> None:
    text = (PROJECT / "docs/frameworks.md").read_text()
    examples = re.findall(r"```php\n(.*?)```", text, re.DOTALL)
    (worker,) = (code for code in examples if "brPop" in code)
    nodes.run("connect", "--", "LPUSH", "jobs", "a job")
    command = ("php", "-r", f"function work($job) {{ exit($job); }} {worker}")
    variables = os.environ | variables_of(nodes)
    assert subprocess.check_output(command, env=variables, text=True, timeout=60) == "a job"


def test_client_without_a_user_name_logs_in_and_may_restore(nodes: LocalSet) -> None:
    variables = variables_of(nodes, "--user", "default")
    ca = variables.get("REDIS_CA_FILE")
    options = {"ssl": True, "ssl_ca_certs": ca} if ca else {}
    host, port = variables["REDIS_SENTINELS"].split(",")[0].split(":")
    password = variables["REDIS_SENTINEL_PASSWORD"]
    with redis.Redis(host, int(port), password=password, **options) as sentinel:
        master = sentinel.sentinel_master(variables["REDIS_MASTER_NAME"])
    password = variables["REDIS_PASSWORD"]
    with redis.Redis(master["ip"], master["port"], password=password, **options) as client:
        client.set("original", "value")
        client.restore("copy", 0, client.dump("original"))
        assert client.get("copy") == b"value"


def test_missing_client_and_wrong_words_are_explained(nodes: LocalSet, tmp_path: Path) -> None:
    assert "apt-get install redis-tools" in nodes.inv("connect", PATH=str(tmp_path)).error
    assert "did you mean `ioredis`" in nodes.inv("connect", "ioreds").error
    assert nodes.inv("connect", "env", "--user", "unknown").status == 2
