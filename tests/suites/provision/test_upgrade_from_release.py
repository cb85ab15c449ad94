"""An environment of an earlier release is upgraded by `up` without losing a write or a key."""

import shutil
import signal
import subprocess
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from redis_ha import report, state
from redis_ha.cluster.changing import wait
from redis_ha.cluster.judging import guards
from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import connect, redis_client
from redis_ha.drill.plan import DrillPlan
from redis_ha.drill.run import run_drill
from redis_ha.guard.heir import YOUNG_S
from redis_ha.nodes.environment import Environment, opened
from redis_ha.providers import Restarts
from redis_ha.provision import apply, plan, records, rollout
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles.guard import OLD_NOTE
from redis_ha.wait import now_s, pause_until, wait_until
from tests.contract import inv, places
from tests.contract.places import Checkout
from tests.earlier_releases import check_out, in_turn
from tests.suites.support import undo
from tests.suites.support.output import print_round
from tests.suites.support.writes_under_load import FULL_LOAD, LIGHT_LOAD, under_load

pytestmark = [pytest.mark.night, pytest.mark.timeout(3000)]

OLD_FILES = (
    OLD_NOTE,
    *(
        f"/usr/local/lib/redis-ha/{name}"
        for name in ("guard.sh", "check-data.sh", "transactions.py")
    ),
)
INVENTORY = """\
extends = "default"
without = ["web1"]

[local]
network = "127.0.81.192/26"

[[nodes]]
name = "redis1"
roles = ["redis"]
"""
KEYS, COUNTERS = 20_000, 100_000
INCREMENT = "for _, key in ipairs(KEYS) do redis.call('INCR', key) end"
TIMEOUT_S = 1200
"""The first `up` builds an image."""


@pytest.fixture
def options(request: pytest.FixtureRequest) -> tuple[str, ...]:
    return ("--inventory", "release", "--provider", request.config.getoption("--provider"))


@pytest.fixture(params=in_turn())
def checkout(
    request: pytest.FixtureRequest, tmp_path: Path, options: tuple[str, ...]
) -> Iterator[Checkout]:
    """Return a checkout of a release with a running environment."""
    root = check_out(request.param, tmp_path / "checkout")
    (root / "inventories" / "release.toml").write_text(INVENTORY)
    places.make_venv(root)
    checkout = Checkout(root, timeout_s=TIMEOUT_S)
    try:
        succeed(checkout, "up", *options)
        yield checkout
    finally:
        succeed(checkout, "down", "--purge", *options)


def succeed(checkout: Checkout, *words: str) -> None:
    result = checkout(*words)
    assert result.status == 0, result.out + result.err


def replace_code(root: Path) -> None:
    """Replace the program by the present one, as `git pull` does."""
    for name in ("redis_ha", "files", "provision", ".venv"):
        shutil.rmtree(root / name)
    places.copy_checkout(root)


@pytest.fixture
def environment(
    checkout: Checkout, options: tuple[str, ...], monkeypatch: pytest.MonkeyPatch
) -> Iterator[Environment]:
    """Return the environment of the other checkout."""
    monkeypatch.setattr(state, "WORKSPACE", checkout.root)
    monkeypatch.setattr(state, "STATE", checkout.root / ".state")
    inventory = checkout.root / "inventories" / "release.toml"
    with opened(str(inventory), options[-1]) as environment:
        yield environment


def key_counts(environment: Environment) -> list[int]:
    counts = []
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            counts.append(client.dbsize())
    return counts


def test_up_upgrades_an_environment_of_a_release(
    environment: Environment, checkout: Checkout, options: tuple[str, ...]
) -> None:
    master = environment.node(str(query.read_snapshot(environment).master))
    with redis_client(environment, master) as client:
        client.mset({f"release:{number}": number for number in range(KEYS)})
    replace_code(checkout.root)
    before = checkout("status", "--json", *options).record
    assert (before["problems"], before["changed"], before["failover_ready"]) == ([], [], True)
    assert [line.rpartition("; ")[2] for line in before["warnings"]] == ["run `./inv up`"]
    restarts = environment.provider.pending_restarts()
    for words in (("provision", "--check"), ("diff",)):
        text = " ".join(checkout(*words, *options).out.split())
        assert ("have changed, which only" in text) is (restarts != Restarts()), text
        assert ("restarts all servers at once" in text) is restarts.all_at_once, text
    writes = under_load(
        environment, lambda: succeed(checkout, "up", *options), "release", share=FULL_LOAD
    )
    assert (writes.lost, writes.verdict) == (0, "valid")
    assert key_counts(environment) == [KEYS] * 3
    succeed(checkout, "status", *options)
    succeed(checkout, "diff", *options)
    guarded = guards.read_guarded(environment, query.read_snapshot(environment))
    assert [bool(one.mark and one.report) for one in guarded.servers.values()] == [True] * 3
    for node in environment.redis_nodes:
        assert set(node.read(*map(node.path, OLD_FILES)).values()) == {None}


def keep_history(environment: Environment, checkout: Checkout, options: tuple[str, ...]) -> None:
    with_history = f"{INVENTORY}\n[backup]\nhistory_hours = 1\n"
    (checkout.root / "inventories" / "release.toml").write_text(with_history)
    succeed(checkout, "up", *options)
    undo.wait_for_history(environment)


@pytest.mark.parametrize("checkout", in_turn("0.4.0"), indirect=True)
def test_backup_and_history_of_a_release_bring_keys_back_after_the_upgrade(
    environment: Environment, checkout: Checkout, options: tuple[str, ...]
) -> None:
    keep_history(environment, checkout, options)
    master = environment.node(str(query.read_snapshot(environment).master))
    with redis_client(environment, master) as client:
        client.mset({f"release:{number}": number for number in range(KEYS)})
        backup = checkout("backup", "--json", *options).record
        client.set("after the backup", 1)
        client.flushdb()
    undo.rewrite(environment)  # now only the history has the keys
    (flush,) = checkout("history", "--json", *options).record["deletions"]
    replace_code(checkout.root)

    def upgrade_and_undo() -> None:
        succeed(checkout, "up", *options)
        succeed(checkout, "restore", "--without", flush["id"], "--yes", *options)

    writes = under_load(environment, upgrade_and_undo, "release-history")
    assert (writes.lost, writes.verdict) == (0, "valid")
    assert key_counts(environment) == [KEYS + 1] * 3
    succeed(checkout, "restore", backup["path"], "--yes", *options)
    assert key_counts(environment) == [KEYS] * 3


def interrupt(checkout: Checkout, words: Sequence[str], has_begun: Callable[[], object]) -> None:
    """Run a command, and press Ctrl-C as soon as its work shows."""
    with subprocess.Popen(
        ["env", "--default-signal=INT", checkout.root / "inv", *words],
        env=inv.environment(),
        stdin=subprocess.DEVNULL,
    ) as process:
        wait_until(
            lambda: has_begun() or process.poll() is not None,
            what="the work of the command",
            timeout_s=TIMEOUT_S,
            interval_s=0.01,
        )
        process.send_signal(signal.SIGINT)
    assert process.returncode == 2


@pytest.mark.parametrize("checkout", in_turn("0.5.0"), indirect=True)
def test_unfinished_undo_of_a_release_is_finished_after_the_upgrade(
    environment: Environment, checkout: Checkout, options: tuple[str, ...]
) -> None:
    """Counters show a key that is added twice. The records of the nodes must ask nothing."""
    keep_history(environment, checkout, options)
    patient = environment.with_connect(partial(connect, timeout_s=60))  # for large commands
    counters = [f"counter:{number}" for number in range(COUNTERS)]
    with undo.master(patient) as client:
        client.mset(dict.fromkeys(counters, 5))
        for start in range(0, COUNTERS, 1000):
            client.wait(2, 0)  # this release refuses writes once its replicas are a second late
            client.unlink(*counters[start : start + 1000])
        client.wait(2, 0)
        client.eval(INCREMENT, len(counters[::100]), *counters[::100])
        undo.rewrite(environment)  # now only the history has the keys
        (run,) = checkout("history", "--json", *options).record["deletions"]
        restore, count = ("restore", "--without", run["id"], "--yes", *options), client.dbsize()
        interrupt(checkout, restore, lambda: client.dbsize() > count + 1000)
        assert count < client.dbsize() < COUNTERS
    replace_code(checkout.root)

    def upgrade_and_finish() -> None:
        succeed(checkout, "up", *options)
        assert f"restore --without {run['id']}" in checkout("status", "--json", *options).out
        succeed(checkout, *restore)

    writes = under_load(environment, upgrade_and_finish, "release-undo")
    assert (writes.lost, writes.verdict) == (0, "valid")
    with undo.master(patient) as client:
        assert client.mget(counters) == ["5" if number % 100 else "6" for number in range(COUNTERS)]
    assert checkout("status", "--json", *options).record["held"] == []
    succeed(checkout, "diff", *options)
    recorded = records.read(environment)
    assert (recorded.applied.inventory["backup"]["history_hours"], recorded.pending) == (1, [])


def upgrade_only(environment: Environment, names: frozenset[str]) -> None:
    """Provision, and interrupt that when only these nodes have their new files."""
    install = rollout.install

    def install_some(run: ScriptRun, *arguments: Any) -> None:
        install(replace(run, only_on=names), *arguments)
        raise KeyboardInterrupt

    with pytest.MonkeyPatch.context() as patch, environment.changing():
        patch.setattr(rollout, "install", install_some)
        with pytest.raises(KeyboardInterrupt):
            apply.provision(environment, plan.required_roles(), lambda _: None)


ON_MACHINES = pytest.mark.only_on("docker", reason="local nodes get their first guards all at once")
WITH_GUARDS = [
    pytest.param(*case.values, marks=[*case.marks, ON_MACHINES]) if "0.2" in case.values else case
    for case in in_turn("0.2")
]


@pytest.mark.parametrize("upgraded", ["masters", "replicas"])
@pytest.mark.parametrize("checkout", WITH_GUARDS, indirect=True)
def test_old_and_new_guards_work_together(
    environment: Environment, checkout: Checkout, options: tuple[str, ...], upgraded: str
) -> None:
    """The second kill hits a master with the other kind of guard."""
    servers = getattr(wait.wait_settled(environment), upgraded)
    upgrade_only(environment, frozenset(server.name for server in servers))
    for fault in ("kill", "kill", "hang", "hang", "switchover"):
        pause_until(now_s() + YOUNG_S)  # the guard of a younger master does not hand over
        with environment.changing():
            drill_plan = DrillPlan(fault, report.HISTORIES, load=LIGHT_LOAD)
            drill = run_drill(environment, drill_plan, print_round)
        assert (drill.lost, drill.rounds[0].problems, drill.verdict) == (0, (), "valid"), fault
    replace_code(checkout.root)
    succeed(checkout, "up", *options)
    succeed(checkout, "status", *options)
