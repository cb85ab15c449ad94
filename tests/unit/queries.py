"""Helpers that count how often a command reads a snapshot of the cluster."""

from typing import Any

import pytest
from invoke.context import Context
from invoke.tasks import Task

from redis_ha.cluster.reading import query
from redis_ha.cluster.state import Snapshot
from redis_ha.nodes import environment as nodes_environment
from redis_ha.nodes.environment import Environment


class Queries:
    """Replaces `read_snapshot`: counts calls, returns the snapshots in order, repeats the last."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, *snapshots: Snapshot) -> None:
        self._left = list(snapshots)
        self.count = 0
        monkeypatch.setattr(query, "read_snapshot", self)

    def __call__(self, environment: Environment, *_: object, **__: object) -> Snapshot:
        self.count += 1
        return self._left.pop(0) if len(self._left) > 1 else self._left[0]


def run(
    task: Task[Any], environment: Environment, monkeypatch: pytest.MonkeyPatch, **options: object
) -> None:
    """Run a task on this environment instead of the one that its options select."""

    class Opened:
        def __init__(self, *wanted: str) -> None:
            self.wanted = wanted

        def __enter__(self) -> Environment:
            return environment

        def __exit__(self, *_: object) -> None:
            """Nothing is to be closed."""

    monkeypatch.setattr(nodes_environment, "opened", Opened)
    task(Context(), provider="local", inventory="default", **options)
