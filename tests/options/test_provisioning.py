"""`up`, `provision`, `diff`, `render` and `down` on the fake set."""

import json
import shutil
from pathlib import Path

from redis_ha import __version__, state
from redis_ha.inventory.access import Access
from redis_ha.roles import guard
from tests.options.checklist import covers
from tests.unit.procedures.fake import redis_server
from tests.unit.procedures.sets import KEYS
from tests.unit.procedures.steps import change_redis, running, stop

MIB = 1 << 20


def maxmemory(fake):
    return int(fake.master.settings["maxmemory"]) // MIB


@covers("up --json")
def test_up_starts_a_set(inv, machines):
    record = inv("up --json").record
    assert (record["healthy"], len(running(machines))) == (True, 3)


@covers("up --verbose")
def test_up_adds_the_tables_of_status(inv, fake):
    assert "redis2:26379" not in inv("up").out
    assert "redis2:26379" in inv("up --verbose").out


@covers("up --data-from")
def test_all_nodes_copy_the_selected_data(inv, fake):
    fake.machine("redis3").stop("redis")
    fake.write(order="paid")
    stop(fake)
    inv("up --data-from redis3")
    assert (fake.master, fake.keys()) == (fake.redis("redis3"), [KEYS] * 3)


@covers("up provision --in-place")
def test_master_restarts_without_a_switchover(inv, fake, task):
    change_redis(fake, databases=32)
    inv(f"{task} --in-place")
    assert sorted(fake.restarts()) == ["redis1", "redis2", "redis3"]


@covers("up provision --evict")
def test_limit_below_the_memory_in_use(inv, fake, task, monkeypatch):
    info, used = redis_server.Redis.info, {"used_memory": 100 * MIB}
    monkeypatch.setattr(redis_server.Redis, "info", lambda server: info(server) | used)
    change_redis(fake, maxmemory="64mb")
    assert "--evict" in inv(task, status=2).error
    inv(f"{task} --evict")
    assert maxmemory(fake) == 64


@covers("up provision --downgrade")
def test_nodes_of_a_newer_release(inv, fake, task):
    fake.machine("redis1").files[guard.RELEASE] = b"99.0.0\n"
    assert "--downgrade" in inv(task, status=2).error
    inv(f"{task} --downgrade")
    assert fake.machine("redis1").text(guard.RELEASE) == f"{__version__}\n"


@covers("up provision --confirm")
def test_tls_is_turned_on_although_a_client_is_connected(inv, fake, task):
    fake.add_application("app", fake.environment.secrets["user_app"])
    fake.sleep(5)
    fake.change(Access(tls=True))
    assert "--confirm default" in inv(task, status=2).error
    inv(f"{task} --confirm default")
    assert fake.master.has_tls


@covers("up provision --yes")
def test_change_of_a_colleague_is_reverted(inv, production, fake, task, monkeypatch):
    inv("up")
    with monkeypatch.context() as colleague:
        colleague.setattr(state, "STATE", shutil.copytree(state.STATE, Path.cwd() / "colleague"))
        change_redis(fake, appendfsync="always")
        inv("up")
    change_redis(fake, appendfsync="everysec")
    assert "--yes" in inv(task, status=2).error
    inv(f"{task} --yes")
    assert fake.master.settings["appendfsync"] == "everysec"


@covers("provision.redis provision.sentinel provision.guard")
def test_role_starts_its_process(inv, fake, task):
    process = task.removeprefix("provision.")
    fake.machine("redis2").stop(process)
    inv(task)
    assert process in fake.machine("redis2").running


@covers("provision --check --json")
def test_check_records_what_is_due(inv, fake):
    change_redis(fake, maxmemory="512mb")
    inv("provision --check --json steps.json")
    steps = json.loads(Path("steps.json").read_text())
    assert "settings" in {step["step"] for step in steps if step["result"] == "due"}
    assert fake.events == []


@covers("provision --save --plan")
def test_only_the_saved_plan_is_applied(inv, fake):
    change_redis(fake, maxmemory="512mb")
    inv("provision --check --save plan")
    change_redis(fake, maxmemory="300mb")
    inv("provision --plan plan", status=1)
    assert fake.events == []
    change_redis(fake, maxmemory="512mb")
    inv("provision --plan plan")
    assert maxmemory(fake) == 512


@covers("provision diff --verbose")
def test_unchanged_files_are_listed(inv, fake, task):
    short, verbose = inv(task), inv(f"{task} --verbose")
    assert "sentinel.conf" not in short.out + short.err
    assert "sentinel.conf" in verbose.out + verbose.err


@covers("diff --json")
def test_diff_names_the_node_that_has_drifted(inv, fake):
    fake.redis("redis3").set("maxmemory", "1gb")
    files = inv("diff --json", status=1).record["files"]
    assert [file["node"] for file in files if file["running"]] == ["redis3"]


@covers("render --node")
def test_render_prints_the_files_of_one_node(inv, fake):
    text = inv("render --node redis2").out
    assert "# redis2: /etc/redis/redis.conf" in text
    assert "# redis1:" not in text


@covers("down")
def test_down_keeps_the_data(inv, fake):
    inv("down")
    assert running(fake) == []
    inv("up")
    assert fake.keys() == [KEYS] * 3


@covers("down --purge")
def test_purge_deletes_the_data(inv, fake):
    inv("down --purge")
    assert not any(machine.files for machine in fake.world.machines.values())
