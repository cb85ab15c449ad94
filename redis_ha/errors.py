"""The errors that abort a command, each with its exit status, and the parts of their messages."""

import re
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from redis_ha.kinds import Kind
from redis_ha.text import printable


@dataclass(frozen=True)
class Diagnosis:
    """What is wrong, where, and what to do. Code reads the fields; the sentence is for users.

    Args:
        problem: what is wrong. With a server, it follows the server's name: `is down`.
        server: the Redis or Sentinel as it appears in messages.
        node: the name of the node. Without a server the sentence begins with it and a colon.
        fix: what the operator can do, or can expect.
        kind: a name for this problem that does not depend on its wording.
        is_temporary: it may resolve itself.
    """

    problem: str
    server: str = ""
    node: str = ""
    fix: str = ""
    kind: Kind = Kind.OTHER
    is_temporary: bool = False

    @property
    def statement(self) -> str:
        """Return the sentence without the fix."""
        if self.server:
            return f"{self.server} {self.problem}"
        return f"{self.node}: {self.problem}" if self.node else self.problem

    def __str__(self) -> str:
        return f"{self.statement}; {self.fix}" if self.fix else self.statement


class RedisHaError(Exception):
    """The command cannot do its work (exit status 2).

    Args:
        problems: diagnoses, or a text that is combined with `server`, `node` and `fix`.
        details: a list that follows the message, one entry on each line.
    """

    exit_status = 2

    def __init__(
        self,
        *problems: object,
        server: str = "",
        node: str = "",
        fix: str = "",
        details: Sequence[str] = (),
    ) -> None:
        super().__init__(*problems)
        self.details = details
        self.diagnoses = [
            item if isinstance(item, Diagnosis) else Diagnosis(str(item), server, node, fix)
            for item in problems or ("",)
        ]

    @property
    def diagnosis(self) -> Diagnosis:
        """Return the first diagnosis; most errors have only one."""
        return self.diagnoses[0]

    def revise(self, change: Callable[[Diagnosis], Diagnosis]) -> None:
        """Change every diagnosis, and with them the message."""
        self.diagnoses = [*map(change, self.diagnoses)]
        self.args = tuple(self.diagnoses)

    def __str__(self) -> str:
        """Return one line, and the details. A fix that all diagnoses share comes once, last."""
        *others, last = self.diagnoses
        is_shared = all(other.fix == last.fix for other in others)
        parts = [other.statement if is_shared else str(other) for other in others]
        return "\n  ".join(map(printable, ["; ".join([*parts, str(last)]), *self.details]))


class InventoryError(RedisHaError):
    """The inventory is invalid; the message gives the file, the key and the allowed values."""


class InvalidValues(InventoryError):
    """The files of an inventory have invalid values; `problems` lists them by file."""

    def __init__(self, problems: Mapping[Path, list[str]]) -> None:
        self.problems = problems
        super().__init__(*(f"{path}: {text}" for path, texts in problems.items() for text in texts))

    def __str__(self) -> str:
        """Return a line for each mistake."""
        return "\n".join(printable(str(diagnosis)) for diagnosis in self.diagnoses)


class UnreadableRecord(RedisHaError):
    """A stored record exists, but cannot be read. So the checks that need it are impossible."""


class ProviderError(RedisHaError):
    """The provider cannot do this, for example without a Docker engine or with a port in use."""


class NotApplicable(RedisHaError):
    """The request does not apply to these nodes."""


class ConfirmationNeeded(RedisHaError):
    """The change needs the user's confirmation."""


class DataUnclear(RedisHaError):
    """The node with the newest data is unknown; the message lists the choices."""


class UnsupportedVersion(RedisHaError):
    """A server is older than the oldest supported version."""


class Unreachable(RedisHaError):
    """A node or a service does not answer."""


class NoAnswer(Unreachable):
    """A Redis or Sentinel gave no reply. That does not show whether it is running."""


class ServerRefused(RedisHaError):
    """A server replied with an error.

    Args:
        command: the command without its arguments.
        reply: the unchanged reply.
    """

    def __init__(self, problem: str | Diagnosis, *, command: str = "", reply: str = "") -> None:
        super().__init__(problem)
        self.command, self.reply = command, reply


class WrongPassword(ServerRefused):
    """A service rejects the password of this environment."""


class CheckFailed(RedisHaError):
    """The command ran to completion, but its check failed (exit status 1)."""

    exit_status = 1


class TimedOut(CheckFailed):
    """A condition was not met before its deadline."""


NO_BUS = re.compile(r"Failed to connect to .*bus.*: (No such file|Connection refused)")


class CommandFailed(RedisHaError):
    """A command exited with a non-zero status.

    Args:
        where: the name of the node, or "here" for this machine.
        argv: the command without secrets.
        output: its output; the message includes the last lines.
    """

    def __init__(self, where: str, argv: tuple[str, ...], status: int, output: str) -> None:
        self.where, self.argv, self.status, self.output = where, argv, status, output
        tail = " | ".join(line.strip() for line in output.strip().splitlines()[-3:])
        problem = f"`{' '.join(argv)}` exited with status {status}: {tail or 'no output'}"
        if NO_BUS.search(output):
            fix = "install the package dbus, and run `sudo systemctl start dbus`"
            super().__init__("systemctl cannot reach systemd without D-Bus", node=where, fix=fix)
        else:
            super().__init__(problem, node=where)


class Unwritable(RedisHaError):
    """A path cannot be written: the disk is full or read-only, or the permission is missing.

    Args:
        where: the name of the node, empty for this machine.
        output: the error message of the system or of a program.
    """

    def __init__(self, where: str, path: str, output: str) -> None:
        reason = (output.strip().splitlines() or ["unknown reason"])[0].rpartition(": ")[2]
        fix = "fix this and repeat the command"
        super().__init__(f"cannot write {path}: {reason}", node=where, fix=fix)


class NotStarted(RedisHaError):
    """A process does not start; the message gives the reason from its log, and the fix."""


class SeveralFailed(RedisHaError):
    """The same work failed on several nodes; the message gives the reason for each.

    Args:
        errors: the errors by node. The highest exit status counts.
    """

    def __init__(self, errors: Mapping[str, RedisHaError]) -> None:
        self.exit_status = max(error.exit_status for error in errors.values())
        super().__init__(
            *(
                item
                if item.server or item.node == name
                else replace(item, problem=item.statement, node=name)
                for name, error in errors.items()
                for item in error.diagnoses
            ),
            details=[f"{name}: {line}" for name, error in errors.items() for line in error.details],
        )
        self.__cause__ = next(iter(errors.values()))

    @classmethod
    def of(cls, errors: Mapping[str, RedisHaError]) -> RedisHaError:
        """Return a single error as it is, and several as one."""
        return cls(errors) if len(errors) > 1 else next(iter(errors.values()))
