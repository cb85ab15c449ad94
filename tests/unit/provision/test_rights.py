"""Missing rights of the user `default`."""

from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.cluster.state import MissingPermission, Snapshot
from redis_ha.provision import live_settings, plan
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.scripts import ScriptRun, StepResult
from tests.unit import builders, resp
from tests.unit.builders import redis_view, snapshot

MISSING = MissingPermission("default", "SLAVEOF NO ONE", "+slaveof")
COMMANDS = [["ACL", "SETUSER", "default", "on", "~*", "&*", "+@all"], ["CONFIG", "REWRITE"]]


def with_denial(denial: MissingPermission) -> Snapshot:
    """Return a cluster in which redis1 denies the Sentinels a command."""
    master, *others = snapshot().nodes
    assert master == redis_view("redis1", "master")
    return snapshot([replace(master, denials=(denial,)), *others])


CASES: dict[str, tuple[Snapshot, bool, list[list[str]], list[str]]] = {
    "nothing is lacking": (snapshot(), False, [], []),
    "default lacks a right": (with_denial(MISSING), False, COMMANDS, ["changed"]),
    "a check": (with_denial(MISSING), True, [], ["due"]),
    "another user": (with_denial(replace(MISSING, user="sentinel")), False, [], []),
    "a renamed command": (with_denial(replace(MISSING, is_unknown=True)), False, [], []),
}


@pytest.mark.parametrize(("state", "is_check", "expected", "results"), CASES.values(), ids=CASES)
def test_default_user_gets_missing_rights_back(
    state: Snapshot, is_check: bool, expected: list[list[str]], results: list[str], tmp_path: Path
) -> None:
    commands: list[list[str]] = []

    def server(words: list[str]) -> bytes:
        if words[0] != "AUTH":
            commands.append(words)
        return resp.OK

    steps: list[StepResult] = []
    with resp.served(server) as port:
        default = inventory.load("default")
        topology = builders.changed(default, redis=builders.changed(default.redis, port=port))
        hosts = [builders.folder_host(spec, tmp_path, "127.0.0.1") for spec in topology.nodes]
        built = builders.environment(hosts, topology, tmp_path)
        run = ScriptRun(
            built, plan.required_roles(), steps.append, print, ProvisionRequest(is_check=is_check)
        )
        live_settings.restore_default_user(run, state, {}, "redis1")
    assert commands == expected
    assert [(step.node, step.step, step.result) for step in steps] == [
        ("redis1", "rights", result) for result in results
    ]
    assert run.changes.count == results.count("changed")
