"""Run the provision scripts on the nodes."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from functools import wraps
from typing import Any, Concatenate, ParamSpec, Self, TypeVar

from redis_ha import interrupt
from redis_ha.cluster.changing import wait
from redis_ha.concurrency import for_each
from redis_ha.errors import CommandFailed, NotStarted
from redis_ha.nodes import Node, Script, echo, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.providers import Log, no_log
from redis_ha.provision import files as provision_files
from redis_ha.provision import hooks
from redis_ha.provision.files import NodeFile
from redis_ha.provision.hooks import Payload
from redis_ha.provision.plan import Stage, Task, optional_roles, required_roles, role_obstacle
from redis_ha.provision.request import DEFAULT_REQUEST, ProvisionRequest
from redis_ha.roles.process import Program
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.role import Role
from redis_ha.templates import scripts
from redis_ha.wait import now_s

SCRIPT_TIMEOUT_S = 3600
"""An emulated machine can need more than half an hour for the packages of a web node."""
KERNEL = "provision/common/kernel.sh"
REPLACED = "provision/common/replaced.sh"
Arguments = ParamSpec("Arguments")
Value = TypeVar("Value")


@dataclass(frozen=True)
class StepResult:
    """The result of one provisioning step: `changed`, `ok` or `failed`, and `due` in a check.

    If a process was killed because it did not stop in time, a step with the result `killed`
    precedes the step for its restart.
    """

    node: str
    step: str
    result: str
    seconds: float

    def as_json(self) -> dict[str, Any]:
        """Return the step for a record."""
        return {**asdict(self), "seconds": round(self.seconds, 3)}


OnStep = Callable[[StepResult], None]
"""Called for each finished step, in the thread of its node."""


def run_script(
    node: Node, script: Script, flags: tuple[str, ...], on_step: OnStep, log: Log = no_log
) -> list[str]:
    """Run a script and report its steps (`:: NAME RESULT`). Return the ones that made changes.

    Args:
        log: receives the script's notes (`note TEXT`).

    Raises:
        CommandFailed: the exit status is not 0; this is reported as a step as well.
        NotStarted: the script reports that a process does not start.
    """
    last_s = now_s()
    names: dict[str, list[str]] = {"changed": [], "failed": []}
    output, printed = echo.ScriptOutput(node.name), list[str]()

    def report(name: str, result: str) -> None:
        nonlocal last_s
        names.setdefault(result, []).append(name)
        on_step(StepResult(node.name, name, result, now_s() - last_s))
        last_s = now_s()

    def read(line: str) -> None:
        printed.append(line)
        match line.split():
            case ["::", name, result]:
                report(name, result)
            case ["note", *_]:
                log(f"{node.name}: {line.removeprefix('note ')}")
            case _:
                output.report(line)

    try:
        with interrupt.resumable():
            output.report(script.run(*flags, timeout_s=SCRIPT_TIMEOUT_S, on_line=read).stderr)
    except CommandFailed as error:
        if error.output.splitlines() != printed:  # without stderr, the error repeats stdout
            output.report(error.output)
        if names["failed"]:
            raise NotStarted(*map(node.why_down, names["failed"])) from None
        name = script.name.rpartition("/")[2]
        report(name, "failed")
        raise CommandFailed(node.name, (name,), error.status, error.output) from None
    return names["changed"]


def process_flags(node: Node, names: tuple[str, ...]) -> tuple[str, ...]:
    """Return the flags that list processes with their units and reload signals."""
    processes = [node.processes.named(name) for name in names]
    units = [f"{process.name}={','.join(process.units)}" for process in processes]
    signals = [
        f"{process.name}={process.program.reload}"
        for process in processes
        if process.program and process.program.reload != Program.reload
    ]
    return (
        *(word for unit in units for word in ("--process", unit)),
        *(word for signal in signals for word in ("--reload", signal)),
    )


@dataclass(frozen=True)
class Changes:
    """What a command has changed so far. All copies of its run add to the same record.

    Args:
        nodes: the node of each change. If the list has grown, an earlier snapshot is stale.
        updated: the nodes that a step has changed, unlike a start that only served a check.
        of_membership: descriptions of what `up` has done to remove or rename nodes.
    """

    nodes: list[str] = field(default_factory=list)
    updated: set[str] = field(default_factory=set)
    of_membership: list[str] = field(default_factory=list)

    def add(self, node: str) -> None:
        self.nodes.append(node)

    @property
    def count(self) -> int:
        return len(self.nodes)


@dataclass(frozen=True)
class ScriptRun:
    """One provisioning run.

    Args:
        only_on: the nodes to change, or None for all.
    """

    environment: Environment
    roles: Sequence[Role]
    on_step: OnStep
    log: Log
    request: ProvisionRequest = DEFAULT_REQUEST
    only_on: frozenset[str] | None = None
    changes: Changes = field(default_factory=Changes)

    @classmethod
    def for_servers(
        cls,
        environment: Environment,
        on_step: OnStep,
        log: Log = no_log,
        request: ProvisionRequest = DEFAULT_REQUEST,
    ) -> Self:
        """Return a run of the required roles: Redis, Sentinel and the guard."""
        return cls(environment, required_roles(), on_step, log, request)

    @property
    def is_check(self) -> bool:
        """Return True if the run only reports the changes that are due."""
        return self.request.is_check

    @property
    def nodes(self) -> list[Node]:
        """Return the nodes that have one of the roles."""
        return [
            node
            for node in self.environment.nodes.values()
            if any(role.is_on(node.spec) for role in self.roles)
            and (self.only_on is None or node.name in self.only_on)
        ]

    @property
    def has_servers(self) -> bool:
        """Return True if the roles include Redis or the Sentinels."""
        return any(role.is_clustered for role in self.roles)

    @property
    def expects_master(self) -> bool:
        """Return True if the run ends with a master. During a move the guards stay off."""
        return self.has_servers and not self.request.starts_only_redis

    def report(self, step: StepResult) -> None:
        """Pass a finished step on, and record it if it has changed its node."""
        if step.result == "changed":
            self.changes.add(step.node)
            self.changes.updated.add(step.node)
        self.on_step(step)

    def read_files(self, node: Node, master: str) -> list[NodeFile]:
        """Return the files that the roles have on a node, rendered for this master."""
        return provision_files.read_files(self.environment, node, master, self.roles)

    def prepare(self) -> None:
        """Install packages, and create accounts and folders."""
        for_each(self.nodes, self._prepare)

    def configure(self, stage: Stage) -> None:
        """Install the files of a stage, and start, restart or reload its processes."""
        nodes = [self.environment.nodes[name] for name in stage.nodes]
        payloads: dict[str, Mapping[str, Payload]] = {}
        for role in dict.fromkeys(role for task in stage.tasks for role in task.roles):
            make = hooks.PAYLOADS.of(role.name)
            payloads[role.name] = (
                make(self.environment, nodes, self.log, is_check=self.is_check) if make else {}
            )
        for_each(stage.tasks, lambda task: self._configure(task, payloads))

    def step(self, node: Node, name: str, change: Callable[[], object]) -> None:
        """Make a change without a script, and report it as a step; a check only reports it."""
        start_s = now_s()
        if not self.is_check:
            change()
            self.log(f"{node.name}: {name} changed ({now_s() - start_s:.1f} s)")
        result = "due" if self.is_check else "changed"
        self.report(StepResult(node.name, name, result, now_s() - start_s))

    def _prepare(self, node: Node) -> None:
        own_roles = [role for role in self.roles if role.is_on(node.spec)]
        if adopted := node.servers.adopted:  # they keep their packages, accounts and folders
            own_roles = [role for role in own_roles if not role.is_clustered]
            if adopted.kernel and node.processes.of(REDIS):
                with uploaded(node, KERNEL, is_resumable=True) as kernel:
                    self._run_script(node, "machine", kernel, (), _new_settings)
        if names := _preparing_scripts(own_roles):
            with uploaded(node, KERNEL, scripts(*names), is_resumable=True) as kernel:
                changed = self._run_preparing(node, kernel, names)
                if node.processes.of(REDIS) and self._has_own_kernel(node) and not adopted:
                    self._run_script(node, "machine", kernel, (), _new_settings)
            if "packages" in changed:
                self._prepare_later_roles(node)

    def _prepare_later_roles(self, node: Node) -> None:
        """Install the packages of a new node's other roles now, before its services need the CPU.

        These roles are optional, so a failure is ignored here. Their own runs retry and report it.
        """
        later_roles = (
            role
            for role in optional_roles(self.environment)
            if role not in self.roles
            and role.is_on(node.spec)
            and not role_obstacle(self.environment, role)
        )
        if names := _preparing_scripts(later_roles):
            with (
                suppress(CommandFailed),
                uploaded(node, names[0], scripts(*names), is_resumable=True) as script,
            ):
                self._run_preparing(node, script, names)

    def _run_preparing(self, node: Node, upload: Script, names: Sequence[str]) -> list[str]:
        """Run these scripts of an upload, and return the steps that changed something."""
        changed = []
        for name in names:
            role, script = name.split("/")[1], replace(upload, name=name)
            changed += self._run_script(node, role, script, node.provision_flags(), _new_packages)
        return changed

    def _has_own_kernel(self, node: Node) -> bool:
        """Return True for a physical or virtual machine, as opposed to one of our containers."""
        return node.is_machine and self.environment.choice.name != "docker"

    def _configure(self, task: Task, payloads: Mapping[str, Mapping[str, Payload]]) -> None:
        node = self.environment.nodes[task.node]
        payload = {
            f"payload/{name}": content
            for role in task.roles
            for name, content in payloads[role.name].get(node.name, {}).items()
        }
        files = {**as_upload(task.files, keeps_current=not self.is_check), **payload}
        with uploaded(node, task.script, files, is_resumable=True) as script:
            folder = script.folder
            self._keep_replaced(node, folder, task)
            flags = (
                *("--files", f"{folder}/role"),
                *(("--payload", f"{folder}/payload") if payload else ()),
                *process_flags(node, task.processes),
                *node.provision_flags(),
                *node.service_flags(),
            )
            names = ", ".join(role.name for role in task.roles)
            changed = self._run_script(node, names, script, flags, task.describe)
        if not changed:
            return
        with interrupt.resumable():
            if REDIS in changed:
                wait.require_loaded(self.environment, node)
            for role in task.roles:
                if settle := hooks.SETTLE.of(role.name):
                    settle(self.environment, node)

    def _keep_replaced(self, node: Node, folder: str, task: Task) -> None:
        """Save a copy of the files that a task replaces, in case an operator wants them back."""
        replaced = [file.path for file in task.changed_files if file.current is not None]
        if replaced and self._has_own_kernel(node) and not self.is_check:
            Script(node, REPLACED, folder).run(*replaced)

    def _run_script(
        self,
        node: Node,
        role: str,
        script: Script,
        flags: tuple[str, ...],
        describe: Callable[[list[str]], str],
    ) -> list[str]:
        """Run a script, log its changes in one line, and return them."""
        start_s = now_s()
        if self.is_check:
            changed = run_script(node, script, ("--check", *flags), self.report)
        else:
            with node.journaled("provision", script.name.rpartition("/")[2]):
                changed = run_script(node, script, flags, self.report, self.log)
        if not self.is_check and (text := describe(changed)):
            self.log(f"{node.name} {role}: {text} ({now_s() - start_s:.1f} s)")
        return changed


def skipped_in_check(
    change: Callable[Concatenate[ScriptRun, Arguments], Value],
) -> Callable[Concatenate[ScriptRun, Arguments], Value | None]:
    """Mark a change that a dry run neither makes nor reports; it then returns None."""

    @wraps(change)
    def unless_check(
        run: ScriptRun, /, *args: Arguments.args, **kwargs: Arguments.kwargs
    ) -> Value | None:
        return None if run.is_check else change(run, *args, **kwargs)

    return unless_check


def _preparing_scripts(of_roles: Iterable[Role]) -> tuple[str, ...]:
    return tuple(dict.fromkeys(name for role in of_roles for name in role.prepare))


def _new_settings(changed: list[str]) -> str:
    return "kernel settings changed" if changed else ""


def _new_packages(changed: list[str]) -> str:
    return "packages installed" if "packages" in changed else ""


def as_upload(files: Iterable[NodeFile], *, keeps_current: bool = False) -> dict[str, bytes]:
    """Return the files and their list for the flag `--files` of provision/common/role.sh.

    Args:
        keeps_current: skip the correct file of a server, which may rewrite it in the meantime.
    """
    upload, lines = {}, []
    for node_file in files:
        file, processes = node_file.target.file, ",".join(node_file.affected_processes) or "-"
        is_kept = keeps_current and file.is_rewritten and not node_file.differs
        then = "keep" if is_kept else file.then
        lines.append(
            f"{node_file.path} {file.mode:o} {file.owner} {file.group} {then} {processes}\n"
        )
        upload[f"role/files{node_file.path}"] = node_file.new_text.encode()
    return {"role/files.list": "".join(lines).encode(), **upload}
