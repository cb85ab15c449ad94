"""What only real servers and a real terminal show: keys, logs, shells, commands that stay."""

import time
from datetime import datetime
from pathlib import Path

import pytest

from redis_ha.cluster.reading.client import redis_client
from redis_ha.nodes.pages import get_text
from redis_ha.operations import hosts_file
from redis_ha.wait import wait_until
from tests.options.checklist import covers
from tests.options.command_line import Shell
from tests.suites.support import local_set
from tests.suites.support.tmux import private_server

NETWORK = 171


@pytest.fixture(scope="module")
def nodes(tmp_path_factory):
    inventory = tmp_path_factory.mktemp("inventory") / "options.toml"
    with local_set.started(inventory, NETWORK) as running:
        yield running


@pytest.fixture
def inv(nodes):
    return Shell.of(nodes.inv)


@pytest.fixture
def master(nodes):
    with redis_client(nodes.environment, nodes.environment.node("redis1")) as client:
        yield client


def log(server, text):
    """Write a line to the log of a Redis."""
    server.eval("redis.log(redis.LOG_WARNING, ARGV[1])", 0, text)


@covers("run --node")
def test_command_runs_on_one_node(inv):
    assert inv("run --node redis2 -- expr 6 + 7").out.split() == ["redis2", "│", "13"]


@covers("shell --node")
def test_shell_starts_on_its_node(inv, nodes):
    with inv.terminal("shell --node redis2") as terminal:
        terminal.type("touch visited; exit\n")
    assert (nodes.inv.folder / "redis2/visited").exists()


@covers("status --watch")
def test_status_is_repeated_until_ctrl_c(inv):
    with inv.terminal("status --watch") as terminal:
        terminal.expect("redis3:26379", count=3)
        terminal.interrupt()


@covers("logs.redis logs.sentinel logs.guard --lines")
def test_last_line_of_each_node_is_shown(inv, task):
    lines = inv(f"{task} --lines 1").out.splitlines()
    assert sorted(line[:6] for line in lines) == ["redis1", "redis2", "redis3"]


@covers("logs.redis --follow")
def test_new_lines_follow(inv, master):
    with inv.terminal("logs.redis --follow") as terminal:
        terminal.expect("redis1")
        wait_until(
            lambda: log(master, "a new line") or "a new line" in terminal.read(),
            what="the new line",
            timeout_s=30,
        )
        terminal.interrupt()


@covers("logs.redis --tmux")
def test_tmux_has_a_pane_for_each_log(inv):
    with private_server() as tmux:
        Shell({**inv.variables, **tmux.variables})("logs.redis --tmux")
        assert len(tmux("list-panes", "-a").splitlines()) == 3


@covers("diff --node --vendor")
def test_one_node_is_compared_with_the_defaults(inv):
    assert inv("diff --node redis2 --vendor").out.splitlines().count("+appendonly yes") == 1


@covers("events --lines --verbose --json")
def test_events_are_read_from_the_logs(inv):
    event, *_ = inv("events --json").record
    assert event["says"] not in inv("events").out
    assert event["says"] in inv("events --verbose").out
    assert inv("events --json --lines 0").record == []


@covers("monitor --listen")
def test_metrics_are_served(inv, nodes):
    address = f"{nodes.environment.node('redis1').address}:9380"
    with inv.terminal(f"monitor --listen {address}") as terminal:
        terminal.expect(address)
        assert "redis_ha_" in get_text(f"http://{address}/metrics")
        terminal.interrupt()


@covers("ports --test --json")
def test_connections_are_tried(inv):
    assert {route["result"] for route in inv("ports --json").record} == {None}
    assert "open" in {route["result"] for route in inv("ports --test --json").record}


@covers("write-and-read --json")
def test_writes_arrive_on_both_replicas(inv):
    record = inv("write-and-read --json").record
    assert [replica["read"] for replica in record["replicas"]] == [record["written"]] * 2


@pytest.mark.night
@covers("memory --fill --every --over --json")
def test_memory_measures_its_test_data(inv):
    made = inv("memory --fill 20mb --json").record["made"]
    sample, exact = inv("memory --json").record, inv("memory --every --over 2 --json").record
    assert sample["measured"] < made <= exact["measured"]
    assert "keys_a_minute" in exact["purposes"][0].keys() - sample["purposes"][0].keys()
    assert inv("memory --fill 0 --json").record["removed"] == made


@pytest.mark.night
@covers("history --json")
def test_history_lists_a_flush(inv, master):
    master.set("cart", "3 books")
    master.flushdb()
    assert "FLUSHDB" in [row["command"] for row in inv("history --json").record["deletions"]]


@pytest.mark.night
@covers("restore --without")
def test_flush_is_undone_and_later_writes_stay(inv, master):
    master.set("cart", "3 books")
    master.flushall()
    master.set("order", "paid")
    deletions = inv("history --json").record["deletions"]
    (flush,) = (row["id"] for row in deletions if row["command"] == "FLUSHALL")
    inv(f"restore --without {flush} --yes")
    assert master.mget("cart", "order") == ["3 books", "paid"]


@pytest.mark.night
@covers("restore --until")
def test_writes_after_a_time_are_dropped(inv, master):
    master.set("order", "open")
    time.sleep(2)  # the history counts whole seconds
    moment = datetime.now().astimezone()
    time.sleep(2)
    master.set("order", "paid")
    inv(f"restore --until '{moment:%F %T %z}' --yes")
    assert inv("connect -- GET order").out == "open\n"


@pytest.mark.night
@covers("events --follow")
def test_new_events_follow(inv):
    with inv.terminal("events --follow --json") as terminal:
        terminal.expect("+monitor")
        earlier = terminal.screen.count("+switch-master")
        inv("switchover")
        terminal.expect("+switch-master", earlier + 1)
        terminal.interrupt()
    inv("reset-master")


@pytest.mark.needs("a root process")
@covers("hosts --local")
def test_names_are_written_to_the_hosts_file_of_this_machine(inv, nodes):
    Path("hosts").touch()
    mount = 'mount --bind hosts /etc/hosts && exec "$@"'
    private = Shell(inv.variables, under=("unshare", "--mount", "sh", "-c", mount, "sh"))
    private("hosts")
    assert Path("hosts").read_text() == ""
    private("hosts --local")
    (nodes.inv.folder / hosts_file.BLOCK).unlink()  # or else `down` would edit the real file
    assert nodes.environment.node("redis2").address in Path("hosts").read_text()
