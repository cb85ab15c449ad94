"""The hooks that a role's module `provision` can offer. See docs/development/roles.md."""

from collections.abc import Callable, Mapping
from typing import Protocol

from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log
from redis_ha.roles import Hook
from redis_ha.roles.process import Process

Payload = Mapping[str, bytes]
Facts = Mapping[str, str | None]


class Payloads(Protocol):
    """Returns what to upload to each node in addition to its files."""

    def __call__(
        self, environment: Environment, nodes: list[Node], log: Log, *, is_check: bool
    ) -> Mapping[str, Payload]: ...


class Removal(Protocol):
    """Removes a role from a machine, if it is installed there."""

    def __call__(self, node: Node, log: Log, *, is_check: bool) -> None: ...


OBSTACLE = Hook[Callable[[Environment], str | None]]("provision", "obstacle")
MISSING_PACKAGES = Hook[Callable[[Environment], list[str]]]("provision", "missing_packages")
IS_ESSENTIAL = Hook[Callable[[Environment], bool]]("provision", "is_essential")
REQUIRE_SOURCES = Hook[Callable[[Environment], None]]("provision", "require_sources")
CONSENT = Hook[Callable[[Environment], str | None]]("provision", "consent")
PAYLOADS = Hook[Payloads]("provision", "payloads")
FACTS = Hook[Callable[[Environment, Node], Facts]]("provision", "facts")
VARIABLES = Hook[Callable[[Environment, Node, Facts], Mapping[str, object]]](
    "provision", "variables"
)
SETTLE = Hook[Callable[[Environment, Node], None]]("provision", "settle")
REMOVE = Hook[Removal]("provision", "remove_from")
RUNS_OLD_PROGRAM = Hook[Callable[[Environment, Node], bool]]("provision", "runs_old_program")
RELOAD = Hook[Callable[[Environment, Node], None]]("provision", "reload")
INITIAL_CONFIG = Hook[Callable[[Environment, Node, Process, str], str]]("provision", "told")
