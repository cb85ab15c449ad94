"""The status of an environment: its verdict and its history, as text and as JSON."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from typing import Any

from redis_ha import recover
from redis_ha.backup import history, hold
from redis_ha.cluster.judging import guards, processes
from redis_ha.cluster.reading import maintenance, peers
from redis_ha.cluster.state import RedisState, SentinelState, Snapshot
from redis_ha.errors import CheckFailed
from redis_ha.kinds import DIFFERENCES, Kind
from redis_ha.nodes.environment import Environment
from redis_ha.providers import EXISTING, Log
from redis_ha.text import printable
from redis_ha.verdict.model import Verdict
from redis_ha.verdict.read import read_verdict
from redis_ha.verdict.summary import problem_lines
from redis_ha.wait import now_s

REDIS_FIELDS = (
    *("name", "address", "role", "port", "priority", "link", "offset", "lag_bytes"),
    *("version", "server", "running_priority", "busy_s"),
)
SENTINEL_FIELDS = ("node", "port", "master", "quorum_ok")
"""The server fields in the JSON output, besides `refusal`. Other fields contain passwords."""
HISTORY_INTERVAL_S = 60
"""How often `status --watch` reads the history, which uploads and runs a program on each node."""


@dataclass(frozen=True)
class EnvironmentStatus:
    """A verdict, and the history of the nodes; `chains` is None if they keep none.

    Args:
        held: descriptions of the files that are kept for unfinished undos.
    """

    found: Verdict
    chains: Sequence[history.Chain] | None = None
    held: Sequence[str] = ()

    @property
    def snapshot(self) -> Snapshot:
        return self.found.snapshot

    @property
    def problems(self) -> list[str]:
        return [*map(str, self.found.problems)]

    @property
    def verdict(self) -> str:
        """Return the overall result in one line, or with a list if there are several problems."""
        if len(self.problems) > 1:
            return "\n  ".join(
                ["not healthy:", *map(printable, problem_lines(self.found.problems))]
            )
        if self.problems:
            return f"not healthy: {printable(self.problems[0])}"
        return f"healthy: {self.snapshot.master} is master{maintenance.summary(self.snapshot)}"

    def as_json(self, environment: Environment) -> dict[str, Any]:
        """Return the record."""
        found, snapshot, warnings = self.found, self.snapshot, self.found.warnings
        own_field = {Kind.LEFT, Kind.CHANGED, Kind.UNDO_FILES, *DIFFERENCES}
        return {
            "provider": environment.choice.name,
            "inventory": environment.topology.name,
            "healthy": not self.problems,
            "failover_ready": found.is_ready,
            "problems": self.problems,
            "master": snapshot.master,
            "nodes": [_server_json(node, REDIS_FIELDS) for node in snapshot.nodes],
            "sentinels": [
                _server_json(sentinel, SENTINEL_FIELDS) for sentinel in snapshot.sentinels
            ],
            "strangers": [asdict(server) for server in peers.unexpected_servers(snapshot)],
            "processes": [process.as_json() for process in found.states],
            "left": [warning.statement for warning in warnings if warning.kind == Kind.LEFT],
            "changed": [warning.statement for warning in warnings if warning.kind == Kind.CHANGED],
            "differences": [str(warning) for warning in warnings if warning.kind in DIFFERENCES],
            "warnings": [
                *(str(warning) for warning in warnings if warning.kind not in own_field),
                *history.space_warnings(self.chains or ()),
            ],
            "held": [*self.held],
            "replaced": [asdict(data) for data in found.replaced],
            **({} if self.chains is None else _history_json(self.chains)),
        }


def _history_json(chains: Sequence[history.Chain]) -> dict[str, Any]:
    return {
        "history": history.reach_as_json(chains),
        "history_bytes": history.size_on_a_node(chains),
    }


def _server_json(state: RedisState | SentinelState, fields: Sequence[str]) -> dict[str, Any]:
    refusal = str(state.refusal) if state.refusal else None
    return {**{name: getattr(state, name) for name in fields}, "refusal": refusal}


def read_status(environment: Environment, snapshot: Snapshot | None = None) -> EnvironmentStatus:
    """Return the status. See `read_verdict` for the arguments and errors."""
    return _with_history(environment, read_verdict(environment, snapshot))


def watched(environment: Environment, *, has_history: bool) -> Iterator[EnvironmentStatus]:
    """Yield a fresh status on each iteration. The history, if requested, is read less often."""
    status, due_s = EnvironmentStatus(read_verdict(environment)), 0.0
    while True:
        if has_history and now_s() >= due_s:
            status, due_s = _with_history(environment, status.found), now_s() + HISTORY_INTERVAL_S
        yield status
        status = replace(status, found=read_verdict(environment))


def _with_history(environment: Environment, found: Verdict) -> EnvironmentStatus:
    running = environment.without(found.snapshot.stopped)
    if not running.nodes or environment.choice.name == EXISTING:
        return EnvironmentStatus(found)
    return EnvironmentStatus(found, history.read_available(running), hold.notes(running))


def heal(environment: Environment, log: Log, *, acknowledge: bool = False) -> EnvironmentStatus:
    """Repair what drills have broken, acknowledge alarms if requested, and return the status."""
    recover.repair(environment, log)
    snapshot = None
    with suppress(CheckFailed):  # the status lists every reason why the set is not healthy
        snapshot = recover.settle(environment, log)
        guards.read_connected(environment, snapshot, {*environment.nodes}, guards.STARTS_S)
        processes.follow_processes(environment, snapshot)
        if acknowledge:
            guards.acknowledge(environment)
    return read_status(environment, snapshot)
