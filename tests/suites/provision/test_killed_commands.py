"""The changes of killed commands are reported, and `up` reverts them without losing a write."""

from pathlib import Path
from secrets import token_hex

import pytest

from redis_ha.cluster.changing import handover
from redis_ha.journal import SURVIVES_RESTART
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.wait import wait_until
from tests import periods
from tests.contract.inv import Inv
from tests.suites.support.killed_command import (
    TEMPORARY,
    TIMEOUT_S,
    is_changed,
    journal_entries,
    kill_when,
)
from tests.suites.support.writes_under_load import confirmed_writes

KINDS = {
    ("up",): "provision",
    ("provision.redis",): "provision",
    ("switchover",): "switchover",
    ("restart", "--rolling"): "restart",
    ("failover", "--fault", "kill"): "held",
    ("failover", "--fault", "hang"): "stopped",
    ("failover", "--fault", "partition"): "cut",
}
"""The kind of change during which each command is killed."""
MACHINE_KINDS = {"provision", "cut"}
"""The kinds that differ on machines. The suite `killed_everywhere` has all kinds there."""
AT_NIGHT = {("provision.redis",), ("restart", "--rolling"), ("failover", "--fault", "kill")}


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "words" in metafunc.fixturenames:
        on_machines = metafunc.config.getoption("--provider") != "local"
        commands = [
            pytest.param(words, marks=[pytest.mark.night] if words in AT_NIGHT else [])
            for words, kind in KINDS.items()
            if (kind in MACHINE_KINDS if on_machines else kind != "cut")
        ]
        metafunc.parametrize("words", commands, ids=" ".join)


def test_changes_of_a_killed_command_are_reported_and_up_reverts_them(
    inv: Inv, running: Environment, words: tuple[str, ...], tmp_path: Path
) -> None:
    kind = KINDS[words]
    with periods.quick(running), confirmed_writes(running, tmp_path / "history.csv"):
        if kind == "switchover":  # a hand-over leaves nothing to revert
            handover.keep_roles(running, running.redis_nodes, print)
        with inv.start(*words) as process:
            assert kill_when(process, lambda: is_changed(running, kind))
        changes = inv("status", "--json").record["left"]
        command = f"{' '.join(words)} --provider"
        assert kind in TEMPORARY or any(command in change for change in changes), changes
        check_doctor(inv, changes)
        if kind in SURVIVES_RESTART:
            check_without_journal(inv, running, command)
        up = inv("up")
        assert up.status == 0, up.err
    status = inv("status", "--json")
    assert (status.status, status.record["left"]) == (0, [])
    assert not journal_entries(running)


def doctor_changes(inv: Inv) -> list[str]:
    """Return the unfinished changes that `doctor` reports."""
    details = [check["detail"] for check in inv("doctor", "--json").record if "detail" in check]
    return [detail for detail in details if "left by `" in detail]


def check_doctor(inv: Inv, changes: list[str]) -> None:
    """Check that `doctor` reports the same changes as `status`.

    Some end in the meantime: paused writes continue after a time limit.
    """
    reported = doctor_changes(inv)
    assert reported == changes or reported == inv("status", "--json").record["left"]


def check_without_journal(inv: Inv, environment: Environment, command: str) -> None:
    """Check that another machine, without the journal, reports the change too."""
    environment.journal.forget()
    changes = inv("status", "--json").record["left"]
    assert any(command in change and "another machine" in change for change in changes), changes
    check_doctor(inv, changes)


def test_an_old_upload_folder_is_reported_and_provision_deletes_it(
    inv: Inv, running: Environment
) -> None:
    node = running.redis_nodes[-1]
    folder = node.path(f"/tmp/redis-ha.{token_hex(8)}")
    node.run("mkdir", folder)
    node.run("touch", "-d", "2 hours ago", folder)
    (change,) = inv("status", "--json").record["left"]
    assert change.startswith(f"{node.name}: has the upload directory {folder}; left at 2")
    assert inv("provision").status == 0
    assert inv("status", "--json").record["left"] == []


def test_a_killed_logs_command_leaves_no_process_on_the_node(
    inv: Inv, running: Environment
) -> None:
    node = running.sentinel_nodes[0]
    with inv.start("logs.sentinel", "--follow") as process:
        wait_until(
            lambda: is_log_followed(node),
            what="the process that follows the log",
            timeout_s=TIMEOUT_S,
        )
        process.kill()
        process.communicate()
    wait_until(
        lambda: not is_log_followed(node), what="the end of this process", timeout_s=TIMEOUT_S
    )


def is_log_followed(node: Node) -> bool:
    """Return whether a process on the node follows the log of its Sentinel."""
    last = node.units.log_command("sentinel", 0, follow=True)[-1]
    script = 'grep -qas -e "$1" /proc/[0-9]*/cmdline'
    return node.run("bash", "-c", script, "grep", f"[{last[0]}]{last[1:]}", check=False).ok
