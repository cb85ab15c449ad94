"""Start a set again after `restore` has stopped all of its servers.

They start with the files that they have, so edits of the inventory stay pending. Only if those
files would not work is the inventory applied, and the plan says so.
"""

from collections.abc import Iterator
from dataclasses import dataclass, replace
from functools import partial
from typing import Self

from redis_ha.cluster.changing import periods, persist, restart, wait
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import certificates, config_file, query
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import NotApplicable
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision import (
    apply,
    checks,
    config_check,
    files,
    first_master,
    pending_edits,
    records,
    replacement,
    rollout,
    stored_data,
)
from redis_ha.provision.checks import Scope
from redis_ha.provision.scripts import OnStep, ScriptRun
from redis_ha.roles.sentinel import NAME as SENTINEL

MUST_MATCH = (
    *("sentinel.quorum", "sentinel.down_after_ms", "sentinel.failover_timeout_ms"),
    *(f"redis.directives.{name}" for name in ("appendonly", *stored_data.DEFAULT_NAMES)),
)
"""With other values in their files, the servers would not be healthy, or not find the data."""


@dataclass(frozen=True)
class ColdStart:
    """A start that has passed the checks.

    Args:
        provisioning: the step of the plan that applies the inventory; empty if there is none.
    """

    run: ScriptRun
    provisioning: str = ""

    @classmethod
    def checked(cls, environment: Environment, log: Log) -> Self:
        """Decide which files the servers start with, and test them. The set need not be healthy.

        Raises:
            RedisHaError: they would not start; nothing was changed.
        """
        run = ScriptRun.for_servers(environment.with_values_of_nodes(), lambda _: None, log)
        installed = replace(run, environment=pending_edits.left_pending(run.environment))
        if not (reason := next(_reasons_to_provision(installed), "")):
            return cls(checks.before_change(installed, Scope.RESTART))
        run = checks.before_change(run, Scope.COLD_START)
        keys = pending_edits.describe(run.environment, run.roles)
        edits = f"; this changes {keys}" if keys else ""
        return cls(run, f"apply the inventory, because {reason}{edits}")

    def reporting_to(self, on_step: OnStep, log: Log) -> Self:
        return replace(self, run=replace(self.run, on_step=on_step, log=log))

    def finish(self, master: str | None) -> Snapshot:
        """Start all that is still stopped, and return the state of the healthy set.

        Args:
            master: the node whose data were selected; None lets the guards compare the data.
        """
        run, environment = self.run, self.run.environment
        if self.provisioning:
            request = replace(run.request, data_from=master)
            return apply.provision_required(replace(run, request=request))
        snapshot = query.read_snapshot(environment)
        if master:
            for_each(
                environment.sentinel_nodes, partial(_name_master, environment, snapshot, master)
            )
        choice = first_master.DataChoice(
            master or environment.topology.first_master.name, is_selected=bool(master)
        )
        # Without files, the scripts only enable and start the services.
        rollout.install(run, snapshot, {node.name: [] for node in run.nodes}, choice.master)
        if not health.all_servers_up(snapshot):
            first_master.wait_for_guards(run, choice)
        periods.shorten(environment)
        return restart.reset_sentinels(environment, wait.wait_healthy(environment), run.log)


def _reasons_to_provision(run: ScriptRun) -> Iterator[str]:
    environment = run.environment
    if names := ", ".join(replacement.still_to_remove(environment)):
        _require_removed_stopped(environment)
        yield f"the files still count on {names}"
    snapshot = query.read_snapshot(environment)
    if certificates.expired(snapshot):
        yield "the certificates have expired"
    if environment.tls.is_changing or environment.phase in records.CHANGING:
        yield "a change of users or TLS is unfinished"
    yield from filter(None, for_each(run.nodes, partial(_file_problem, run, snapshot)).values())
    if any(key in MUST_MATCH for key in pending_edits.of_servers(environment)):
        yield "the servers have other settings than were applied"


def _require_removed_stopped(environment: Environment) -> None:
    """Refuse if a Redis outside the inventory would keep serving the old data."""
    with replacement.previous_set(environment) as previous:
        if not previous:
            return
        running = {server.name for server in previous.read_snapshot().nodes if not server.is_down}
        if names := ", ".join(node.name for node in previous.removed if node.name in running):
            raise NotApplicable(
                f"no longer in the inventory, but still running: {names}; nothing was changed",
                fix=f"revert `nodes` in {environment.topology.path}, or apply it with `{CMD} up`",
            )


def _file_problem(run: ScriptRun, snapshot: Snapshot, node: Node) -> str:
    """Return why a node cannot start with its files; empty if it can."""
    silent = [port for name, port in snapshot.silent if name == node.name]
    for file in run.read_files(node, run.environment.topology.first_master.name):
        role = file.target.role.name
        if file.current is None:
            return f"{node.name} lacks {file.path}"
        if not (file.target.file.is_rewritten and role in config_check.TEMPLATES):
            continue
        if file.restart_pending:
            return f"a change of {node.name} is unfinished"
        if not (file.is_managed and file.is_whole):
            return f"{file.path} on {node.name} is incomplete"
        if any(map(file.is_config_of, silent)) and config_check.refusal(
            node, [(role, file.current)]
        ):
            return f"{file.path} on {node.name} does not work"
    return ""


def _name_master(environment: Environment, snapshot: Snapshot, master: str, node: Node) -> None:
    """Write the master's address into the files of a node's stopped Sentinels."""
    topology = environment.topology
    monitor = (
        f"{config_file.PARTIAL}\nsentinel monitor {topology.sentinel.master_name} "
        f"{environment.node(master).address} {topology.redis.port} {topology.sentinel.quorum}\n"
    )
    for process in node.processes.of(SENTINEL):
        if (node.name, process.port) in snapshot.silent:
            path = node.path(process.config)
            old = persist.read_config_file(node, path)
            replicas = files.initial_sentinel_config(environment, node, process, master, old)
            if (new := config_file.merge_config(monitor, old, replicas)) != old:
                persist.replace_config(node, path, new)
