"""Provisions Redis and the Sentinels, and compares them with the inventory."""

from typing import Any

from redis_ha.cluster.reading import query
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.nodes.environment import Environment
from redis_ha.operations import drift
from redis_ha.operations.drift import FileDrift
from redis_ha.provision import apply, runtime_drift
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.scripts import StepResult
from redis_ha.roles import guard, redis, registry


def provision_servers(
    environment: Environment, *, is_check: bool = False, in_place: bool = False
) -> tuple[list[str], list[str]]:
    """Provision Redis and Sentinel; return the steps that changed (`NODE STEP`) and the log."""
    steps: list[StepResult] = []
    log: list[str] = []
    roles = [registry()["redis"], registry()["sentinel"]]
    apply.provision(
        environment,
        roles,
        steps.append,
        log.append,
        ProvisionRequest(is_check=is_check, in_place=in_place),
    )
    return [f"{step.node} {step.step}" for step in steps if step.result != "ok"], log


def server_files(environment: Environment) -> list[FileDrift]:
    """Return the drift of the configuration files of Redis and Sentinel."""
    files = [file for file in drift.examine(environment).files if file.path != guard.CONFIG]
    return [file for file in files if file.path.startswith(f"{redis.FOLDER}/")]


def file_differences(environment: Environment) -> list[str]:
    """Return the differences between these files and the inventory, each with its node."""
    return [
        f"{file.node}: {difference}"
        for file in server_files(environment)
        for difference in file.differences
    ]


def differing_nodes(environment: Environment) -> list[str]:
    """Return the nodes on which a file or a running server differs from the inventory."""
    files = server_files(environment)
    return sorted({file.node for file in files if file.differences or file.running})


def runtime_changes(environment: Environment) -> list[str]:
    """Return the settings of running Redis servers that differ, as `NODE SETTING`."""
    snapshot = query.read_snapshot(environment)
    return [
        f"{change.node} {change.name}" for change in runtime_drift.read_drift(environment, snapshot)
    ]


def run_ids(environment: Environment) -> dict[str, str]:
    """Return the run id of each Redis, which changes with every restart."""
    ids = {}
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            ids[node.name] = client.info("server")["run_id"]
    return ids


def query_all(environment: Environment, *words: str) -> list[Any]:
    """Send a command to each Redis; return the replies."""
    replies = []
    for node in environment.redis_nodes:
        with redis_client(environment, node) as client:
            replies.append(send(client, *words))
    return replies
