"""The import paths and names of earlier releases, for the roles in REDIS_HA_ROLES.

They exist only after `install`, and are imported on demand. The tables cover what the manual
recommended to authors: the console's modules, and the values passed to the optional functions.
"""

import sys
from collections.abc import Callable, Sequence
from functools import cache
from importlib import import_module
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from operator import attrgetter
from types import ModuleType
from typing import Any

PREFIX = "redis_ha."
CLUSTER = {
    "reading": "acl acl_rules certificates client config_damage config_file logs maintenance peers "
    "query redis_replies sentinel sentinel_events slow_commands",
    "judging": "existing failover failover_time guards handover_obstacles health processes "
    "replication rights",
    "changing": "data_files handover persist restart switchover wait",
}
SERVICES = ("commander", "proxy", "typo3", "web")
DRILL = {
    "ddev": "optional.typo3.ddev",
    "edits": "drill.web_history",
    "site": "optional.web.site",
    "web_clients": "drill.web_history optional.web.clients",
}
MOVED = {
    **{f"cluster.{name}": f"cluster.{to}.{name}" for to in CLUSTER for name in CLUSTER[to].split()},
    **{f"roles.{name}": f"optional.{name}.role" for name in SERVICES},
    **{f"services.{name}": f"optional.{name}.service" for name in SERVICES},
    **{f"provision.{name}": f"optional.{name}.provision" for name in SERVICES},
    **{f"{package}.{name}": to for package in ("drill", "drill.web") for name, to in DRILL.items()},
    "drill.web": "",  # only a package
    "checkers": "doctor",
    "checkers.configuration": "finding",
    "checkers.configuration.finding": "finding",
    "checkers.configuration.settings": "doctor.settings",
    "cli.choices": "cli.options",
    "cli.commander": "optional.commander.cli",
    "cli.console": "cli.output",
    "cli.group": "cli.task",
    "cli.number": "cli.options",
    "cli.opening": "cli.pages",
    "cli.option": "cli.options",
    "cli.web": "cli.pages optional.web.cli",
    "cluster.changing.living": "cluster.changing.reachable",
    "cluster.living": "cluster.changing.reachable",
    "doctor.finding": "finding",
    "endpoint": "text",
    "nodes.group": "concurrency",
    "provision.commander_package": "optional.commander.provision",
    "provision.hashes": "secrets",
    "render": "templates",
    "roles.trouble": "roles.process",
    "services": "",  # only a package
    "services.http": "nodes.pages",
    "services.running": "cluster.judging.processes",
    "services.snapshot": "cluster.state",
    "services.web": "nodes.pages optional.web.service",
}
"""Former modules, and the modules that replace them."""


def _trouble(said: str, mend: str) -> Any:
    fix = mend.replace("{rm}", "rm")  # a former placeholder
    return import_module(f"{PREFIX}roles.process").StartProblem(said, fix)


def _in_list(role: str) -> Callable[[Any], bool]:
    return lambda spec: role in spec.roles


def _table(title: str, *columns: str) -> Any:
    return import_module(f"{PREFIX}cli.output").table(title, columns, ())


RENAMED: dict[str, dict[str, str | Callable[..., Any]]] = {
    "checkers.configuration.finding": {"complaints": "failures"},
    "checkers.configuration.settings": {"judged": "check_each"},
    "cli.console": {"kept": "saved", "table": _table},
    "cli.group": {"Group": "TaskGroup"},
    "cli.opening": {"node_of": "first_node"},
    "cli.task": {
        "WantedEnvironment": "EnvironmentOptions",
        "wanting_task": "lazy_environment_task",
    },
    "cluster.judging.health": {"blindness": "connectivity_problem"},
    "cluster.judging.processes": {"TELL": "HEALTH"},
    "cluster.state": {
        "RedisState.ails": "has_error",
        "RedisState.runs": "server_version",
        "Snapshot.voted_master": "majority_master",
    },
    "errors": {
        "NotAgreed": "ConfirmationNeeded",
        "Refused": "ServerRefused",
        "TooOld": "UnsupportedVersion",
        "Unhealthy": "CheckFailed",
    },
    "inventory.model": {"Inventory.having": "with_tables"},
    "nodes": {"Node.by_hand": "manual_command", "Node.noted": "journaled"},
    "nodes.environment": {"Environment.having": "with_tables"},
    "nodes.group": {"each": "for_each", "outcomes": "run_each"},
    "providers": {"Tell": "Log"},
    "provision.commander_package": {
        "audit": "audit_package",
        "digest": "package_digest",
        "ensure": "ensure_package",
        "obstacle": "package_obstacle",
    },
    "provision.hashes": {"kept": "reuse_hash"},
    "provision.hooks": {"TOLD": "INITIAL_CONFIG"},
    "roles.process": {"Trouble": _trouble, "Processes.of_folders": "on_local_node"},
    "roles.role": {"in_list": _in_list, "nothing": "no_processes"},
    "services.commander": {"reached": "tunnel", "wait_answering": "wait_ready"},
    "services.http": {"answers": "responds", "text": "get_text"},
    "services.running": {"Told": "ProcessHealth"},
    "services.snapshot": {"RedisView": "RedisState", "SentinelView": "SentinelState"},
    "tool": {"located": "locate"},
    "values": {"TextForm": "TextPattern"},
    "wait": {"last_seen": "poll"},
}
"""Former names by module: the current name, or a function with the former parameters."""


@cache
def install() -> None:
    """Make the former modules importable, and add the former names to the current modules."""
    sys.meta_path.insert(0, _Finder())
    for name in RENAMED:
        if PREFIX + name in sys.modules:
            _add_former_names(import_module(PREFIX + name))  # waits for another thread's import


def _add_former_names(module: ModuleType) -> None:
    for former, present in RENAMED.get(module.__name__.removeprefix(PREFIX), {}).items():
        kind, _, name = former.rpartition(".")
        if callable(present):
            setattr(module, name, present)
        elif kind:
            setattr(getattr(module, kind), name, property(attrgetter(present)))
        else:
            setattr(module, name, getattr(module, present))


class _Finder:
    """Finds the modules of the two tables, and leaves all others to Python."""

    def find_spec(
        self, fullname: str, path: Sequence[str] | None, target: ModuleType | None = None
    ) -> ModuleSpec | None:
        name = fullname.removeprefix(PREFIX) if fullname.startswith(PREFIX) else ""
        if name in MOVED:
            return ModuleSpec(fullname, _MovedLoader(fullname, __file__), is_package=True)
        spec = PathFinder.find_spec(fullname, path, target) if name in RENAMED else None
        if spec and spec.origin:
            spec.loader = _RenamedLoader(fullname, spec.origin)
        return spec


class _MovedLoader(SourceFileLoader):
    """Fills a former module from its successors."""

    def exec_module(self, module: ModuleType) -> None:
        for name in MOVED[self.name.removeprefix(PREFIX)].split():
            content = vars(import_module(PREFIX + name))
            vars(module).update(item for item in content.items() if item[0][0] != "_")
        _add_former_names(module)


class _RenamedLoader(SourceFileLoader):
    """Loads a current module as usual, then adds its former names."""

    def exec_module(self, module: ModuleType) -> None:
        super().exec_module(module)
        _add_former_names(module)
