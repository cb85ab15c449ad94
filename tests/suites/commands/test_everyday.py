"""Everyday commands on real nodes: in tmux, in a pipe that closes, and from cron and sudo."""

import os
import pty
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from secrets import token_hex

import pytest

from redis_ha.cluster.reading.client import redis_client
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until
from tests.contract.conftest import SUBNET
from tests.contract.inv import COMMAND, TIMEOUT_S, Inv, environment
from tests.contract.places import Checkout, copy_checkout
from tests.suites.support.local_set import NODES, succeeded
from tests.suites.support.tmux import Tmux, private_server

NAMES = ("redis1", "redis2", "redis3")
NOBODY = 65534
NIGHT = pytest.mark.night
LOCAL = pytest.mark.only_on("local", reason="only local nodes belong to the user who starts them")
CLOSED = pytest.mark.parametrize(
    "lines", [pytest.param(0, id="at the start", marks=NIGHT), pytest.param(2, id="midway")]
)


@pytest.fixture(scope="module")
def inv(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Inv]:
    """Return `./inv` for a set of this suite alone, because the last test deletes it."""
    provider = request.config.getoption("--provider")
    path = tmp_path_factory.mktemp("inventory") / f"everyday-{provider}.toml"
    tables = f'[local]\nnetwork = "127.45.{SUBNET}.0/24"\n[backup]\nafter = \'touch "$1.copied"\''
    policy = '[redis]\nmaxmemory_policy = "volatile-ttl"'
    path.write_text(f"{NODES.read_text()}\n{policy}\n{tables}\n")
    inv = Inv(path, provider)
    try:
        succeeded(inv("up"))
        yield inv
    finally:
        inv("down", "--purge")


@pytest.fixture
def tmux() -> Iterator[Tmux]:
    with private_server() as server:
        yield server


def command_line(inv: Inv, task: str, *args: str) -> tuple[str, ...]:
    return (*COMMAND, task, *inv.options, *args)


def through_head(inv: Inv, lines: int, *args: str, stdin: int = subprocess.DEVNULL) -> int:
    """Return the exit status of a command whose stdout and stderr close after some lines."""
    with subprocess.Popen(
        command_line(inv, *args),
        env=environment(),
        stdin=stdin,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
    ) as process:
        try:
            assert process.stdout
            assert all(process.stdout.readline() for _ in range(lines))
            process.stdout.close()
            return process.wait(TIMEOUT_S)
        finally:
            process.kill()


def redis_cli(inv: Inv, *args: str) -> str:
    return succeeded(inv("connect", "--", *args)).out.strip()


def run_ids(running: Environment) -> set[str]:
    ids = set()
    for node in running.redis_nodes:
        with redis_client(running, node) as client:
            ids.add(client.info()["run_id"])
    return ids


def test_vendor_diff_has_only_the_changed_settings_of_a_node(inv: Inv) -> None:
    shown = succeeded(inv("diff", "redis2", "--vendor")).out
    lines = shown.splitlines()
    assert [line.split()[1] for line in lines if line.startswith("+++")] == ["redis2:"] * 2
    assert shown.count("built-in" if inv.provider == "local" else ".conf.vendor") == 2
    assert {"-appendonly no", "+appendonly yes"} <= {*lines}
    assert "+sentinel down-after-milliseconds mymaster 2000" in lines
    assert not {"+port 6379", "+port 26379"} & {*lines}
    assert not any(secret in shown for secret in inv.secrets)


def test_vendor_record_has_all_servers(inv: Inv) -> None:
    files = succeeded(inv("diff", "--vendor", "--json")).record["files"]
    assert [file["node"] for file in files] == sorted(NAMES * 2)


@pytest.mark.only_on("docker", reason="local nodes never have a vendor's file")
def test_machine_without_a_vendor_file_shows_the_defaults(inv: Inv, running: Environment) -> None:
    running.node("redis3").run("rm", "/etc/redis/redis.conf.vendor", sudo=True)
    redis, sentinel = succeeded(inv("diff", "redis3", "--vendor", "--json")).record["files"]
    assert (redis["vendor_path"], sentinel["vendor_path"]) == (None, f"{sentinel['path']}.vendor")
    assert "-appendonly no" in redis["lines"]


@pytest.fixture
def drift_on_redis2(running: Environment) -> Iterator[None]:
    with redis_client(running, running.node("redis2")) as client:
        before = client.config_get("maxmemory")["maxmemory"]
        client.config_set("maxmemory", "99mb")
        yield
        client.config_set("maxmemory", before)


@pytest.mark.usefixtures("drift_on_redis2")
def test_diff_of_a_node_ignores_the_others(inv: Inv) -> None:
    assert "redis2" not in succeeded(inv("diff", "--node", "redis1")).out
    assert through_head(inv, 0, "diff", "redis2") == 1


def test_monitor_writes_the_metrics_and_gives_the_verdict(inv: Inv, tmp_path: Path) -> None:
    no_backups = ("--backups", str(tmp_path))
    result = inv("monitor", "--once", "--textfile", str(tmp_path / "redis.prom"), *no_backups)
    assert (result.status, result.out.split()[1]) == (1, "WARNING")
    assert "redis_ha_" in (tmp_path / "redis.prom").read_text()


def test_single_check_warns_that_it_cannot_see_a_flush(inv: Inv) -> None:
    result = inv("monitor", "--once", "--precious", "2")
    assert result.out.split()[1] == ("OK", "WARNING")[result.status]
    assert "warning: --precious has no effect" in result.err


def test_sleep_leads_to_the_fault_hang(inv: Inv) -> None:
    assert "failover hang" in inv("connect", "--", "DEBUG", "sleep", "30").err
    result = inv("failover", "sleep")
    assert (result.status, "failover hang" in result.error) == (2, True)


def test_memory_shows_small_evictable_keys_as_such(inv: Inv) -> None:
    redis_cli(inv, "SET", "small:1", "a", "EX", "600")
    lines = succeeded(inv("memory")).out.splitlines()
    assert " 0%" in next(line for line in lines if line.startswith("keys that cannot"))
    assert int(next(line for line in lines if "small:1" in line).split()[-1]) > 0


@pytest.mark.parametrize(
    "line", ["logs.redis --follow --lines 1", "events --follow", "status --watch"]
)
def test_follower_ends_quietly_with_its_reader(inv: Inv, line: str) -> None:
    with inv.start(*line.split()) as process:
        try:
            assert process.stdout
            assert process.stdout.readline()
            with pytest.raises(subprocess.TimeoutExpired):
                process.wait(0.5)
            process.stdout.close()
            _, errors = process.communicate(timeout=60)
        finally:
            process.kill()
    assert (process.returncode, "Error" in errors, "redis-ha:" in errors) == (0, False, False)


def test_redis_cli_finishes_without_a_reader_unless_it_follows(inv: Inv) -> None:
    assert through_head(inv, 0, "connect", "--", "-r", "50", "INCR", "counter") == 0
    assert redis_cli(inv, "GETDEL", "counter") == "50"
    assert through_head(inv, 0, "connect", "--", "SUBSCRIBE", "news") == 0


@pytest.mark.parametrize("is_inside", [False, True], ids=["outside", "inside"])
def test_tmux_shows_a_labelled_pane_for_each_log(
    inv: Inv, running: Environment, tmux: Tmux, is_inside: bool
) -> None:
    command = command_line(inv, "logs.redis", "--tmux", "--lines", "9")
    variables = (f"{name}={value}" for name, value in tmux.variables.items())
    with private_server() as terminal:
        terminal.open("env", *variables, *(("tmux", "new-session") if is_inside else ()), *command)
        terminal.wait_for(*(f" {name}: redis " for name in NAMES))
        for node in running.redis_nodes:
            with redis_client(running, node) as client:
                text = f"{node.name} {is_inside} {running.secrets.redis}"
                client.eval("redis.log(redis.LOG_WARNING, ARGV[1])", 0, text)
        terminal.wait_for(*(f"{name} {is_inside} ****" for name in NAMES))
        assert len(tmux("list-sessions").splitlines()) == 1


@CLOSED
def test_backup_and_restore_finish_without_a_reader(inv: Inv, lines: int, tmp_path: Path) -> None:
    redis_cli(inv, "SET", "cart", saved := token_hex())
    assert through_head(inv, lines, "backup", "--to", str(tmp_path)) == 0
    (copied,) = tmp_path.rglob("*.copied")
    restore = ("restore", str(copied.with_suffix("")))
    redis_cli(inv, "SET", "cart", "later")

    keyboard, terminal = pty.openpty()
    with os.fdopen(keyboard, "wb", 0) as keys, os.fdopen(terminal):
        keys.write(b"y\n")  # no answer to a question that nobody has seen
        assert through_head(inv, 0, *restore, stdin=terminal) == 2
    assert redis_cli(inv, "GET", "cart") == "later"

    assert through_head(inv, lines, *restore, "--yes") == 0
    assert redis_cli(inv, "GET", "cart") == saved
    succeeded(inv("status"))


@NIGHT
@CLOSED
def test_restart_finishes_without_a_reader(inv: Inv, running: Environment, lines: int) -> None:
    before = run_ids(running)
    assert through_head(inv, lines, "restart") == 0
    assert not before & run_ids(running)
    succeeded(inv("status"))


@LOCAL
def test_cron_finds_the_set(inv: Inv, running: Environment) -> None:
    before = run_ids(running)
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        succeeded(inv("status", XDG_RUNTIME_DIR=folder))
        succeeded(inv("up", XDG_RUNTIME_DIR=folder))
    assert run_ids(running) == before


@NIGHT
@CLOSED
def test_down_and_up_finish_without_a_reader(inv: Inv, lines: int) -> None:
    assert through_head(inv, lines, "down") == 0
    assert through_head(inv, 0, "status") == 1
    assert through_head(inv, lines, "up") == 0
    succeeded(inv("status"))


def test_tmux_without_a_terminal_names_a_session_that_a_purge_ends(inv: Inv, tmux: Tmux) -> None:
    for _ in range(2):
        attach = succeeded(inv("logs.sentinel", "--tmux", **tmux.variables)).out.split()
        assert attach == ["tmux", "attach", "-t", *tmux("list-sessions", "-F", "#S").split()]
        titles = tmux("list-panes", "-a", "-F", "#{pane_title}").splitlines()
        assert titles == [f"{name}: sentinel" for name in NAMES]
    tmux.wait_for(":X ")
    succeeded(inv("down", "--purge"))
    wait_until(lambda: not tmux("list-sessions"), what="the session ends", timeout_s=30)


@NIGHT
@LOCAL
@pytest.mark.needs("a root process")
def test_root_changes_the_set_of_a_user_who_keeps_it() -> None:
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:
        root = copy_checkout(Path(folder))
        ids = (f"--reuid={NOBODY}", f"--regid={NOBODY}", "--clear-groups")
        user = Checkout(root.root, ("setpriv", *ids, "env", f"HOME={folder}", "TMPDIR=/tmp"))
        inventory = root.root / "inventories/default.toml"
        inventory.write_text(f'{NODES.read_text()}\n[local]\nnetwork = "127.46.{SUBNET}.0/24"\n')
        subprocess.run(["chown", "-hR", f"{NOBODY}:{NOBODY}", folder], check=True)
        try:
            succeeded(user("up", "--provider", "local"))
            succeeded(user("connect", "--", "SET", "cart", "saved"))
            backup = succeeded(root("backup", "--json")).record["path"]
            succeeded(user("connect", "--", "DEL", "cart"))
            succeeded(root("restore", backup, "--yes"))
            inventory.write_text(inventory.read_text() + "[redis]\ndatabases = 20\n")
            succeeded(root("up", "--yes"))
            succeeded(user("status", "diff"))
            assert user("connect", "--", "GET", "cart").out == "saved\n"
        finally:
            succeeded(root("down", "--purge", "--provider", "local"))
