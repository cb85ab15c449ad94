"""Find out from its log why a process is not running, and suggest a fix for known causes."""

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Protocol

from redis_ha.errors import CommandFailed, Diagnosis, NotStarted
from redis_ha.places import CMD
from redis_ha.proc import LATE, Result
from redis_ha.roles.aof_repair import REFUSAL
from redis_ha.roles.layout import Layout
from redis_ha.roles.process import PROGRAMS, Process, StartProblem
from redis_ha.secrets import without_passwords

LINES = 60
START, CONFIG_ERROR = "oO0OoO0OoO0Oo", "*** FATAL CONFIG FILE ERROR"
"""The first line of a start of Redis or Valkey, and of a start that fails at its configuration."""
STAMP = re.compile(r"^\d+:[XCSM] \d\d \w{3} \d{4} [\d:.]+ (?P<level>[-.*#]) ")
HARMLESS = re.compile(r"WARNING |Server initialized|Configuration loaded|Redis version=")
"""Warnings that Redis 7 logs at each start."""
SUMMARY = re.compile(
    r"Critical error while loading ACLs|Failed to configure TLS|Can't load module from|"
    r"Failed listening on port"
)
"""Warnings that follow the one with the cause. provision/redis/try.sh skips them too."""
CAUSE = re.compile(r"Can't handle .*RDB format version|RDB file .*: Permission denied")
"""A warning that explains the errors after it."""
SYSTEMD = re.compile(
    r"(Starting|Started|Stopping|Stopped|Failed to start) |"
    r"\S+\.(service|slice): (Scheduled|Failed with|Consumed|Deactivated|Start request|"
    r"Main process|Control process)"
)
"""Lines of systemd in the journal of a unit. The unit's own lines give the reason."""
REFUSALS = (REFUSAL, "Sentinel must not start: ")
DAMAGED_CONFIG = StartProblem(
    r"Reading the configuration file|can't open config file|Sentinel config file .* not writable|"
    r"must not start: \S+\.conf has lost its",
    f"`{CMD} up` repairs a missing or damaged file; if you added the setting, correct it",
)


class FailedNode(Protocol):
    """The part of a node that this module needs."""

    def run(
        self, *argv: str, sudo: bool = ..., check: bool = ..., timeout_s: float = ...
    ) -> Result:
        """Run a command on the node."""

    @property
    def name(self) -> str:
        """Return its name."""

    @property
    def layout(self) -> Layout: ...

    def path(self, absolute: str) -> str:
        """Return the real path of a file that machines have at `absolute`."""

    def manual_command(self, program: str) -> str:
        """Return the command that an administrator would use to run a program on the node."""


class UnitLog(Protocol):
    """The part of a service manager that this module needs."""

    def log_command(self, unit: str, lines: int, *, follow: bool) -> tuple[str, ...]:
        """Return the command that prints the log of a unit."""

    def obstacle(self, unit: str) -> str:
        """Return the service manager's reason why a unit does not start; empty for none."""


@contextmanager
def start_error(node: FailedNode, log: UnitLog, process: Process) -> Iterator[None]:
    """Replace the error of a failed start with one that gives the reason from the process's log.

    Raises:
        NotStarted: the process does not start.
    """
    try:
        yield
    except CommandFailed as error:
        if error.status == LATE:
            raise
        raise NotStarted(start_reason(node, log, process)) from None


def start_reason(node: FailedNode, log: UnitLog, process: Process) -> Diagnosis:
    """Return why a process does not run."""
    command = log.log_command(process.name, LINES, follow=False)
    # First: it waits for automatic restarts, which add to the log.
    obstacle = log.obstacle(process.name)
    line = obstacle or relevant_line(node.run(*command, check=False).stdout.splitlines())
    ending = f"its log ends with: {line}" if line else "its log is empty"
    programs = {name: node.manual_command(name) for name in PROGRAMS}
    values = {**programs, "node": node.name, "root": node.path(""), "data": node.layout.data}
    # The files of a local node belong to the current user.
    values["owner"] = f"{os.getuid()}:{os.getgid()}" if values["root"] else node.layout.owner
    troubles = (*process.troubles, DAMAGED_CONFIG)
    fixes = filter(None, (trouble.fix_for(line, values) for trouble in troubles))
    return Diagnosis(
        f"{process.name} is not running; {ending}", node=node.name, fix=next(fixes, "")
    )


def relevant_line(lines: Sequence[str]) -> str:
    """Return the line at the end of a log that gives the reason; empty for an empty log."""
    lines = [line.strip() for line in lines if line.strip() and not SYSTEMD.match(line.strip())]
    if lines and lines[-1].startswith(REFUSALS):  # all lines of the server are from earlier starts
        return lines[-1]
    starts = [n for n, line in enumerate(lines) if START in line or CONFIG_ERROR in line]
    last_run = lines[starts[-1] + 1 :] if starts else lines
    if starts and CONFIG_ERROR in lines[starts[-1]]:
        return without_passwords(" ".join(last_run[:3]))
    warnings = [line for line in last_run if _is_warning(line)]
    causes = [line for line in warnings if CAUSE.search(line)]
    details = [line for line in warnings if not SUMMARY.search(line)]
    return without_passwords(STAMP.sub("", (causes or details or warnings or lines or [""])[-1]))


def _is_warning(line: str) -> bool:
    stamp = STAMP.match(line)
    return bool(stamp and stamp["level"] == "#" and not HARMLESS.match(line, stamp.end()))
