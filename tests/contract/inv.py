"""Runs `./inv` as a process, and returns its exit status and output."""

import json
import os
import re
import shlex
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any
from zlib import crc32

from redis_ha import roles
from redis_ha.templates import PROJECT

COMMAND = (sys.executable, "-m", "redis_ha.cli.program")
TIMEOUT_S = 300
LOGS = PROJECT / "reports" / "logs"
KEPT_VARIABLES = ("REDIS_HA_BASE_IMAGE", "REDIS_HA_COMPOSER_REPOSITORY")
"""Variables that describe this machine, not the command."""


@dataclass(frozen=True)
class Result:
    """The exit status and the output of a command."""

    status: int
    out: str
    err: str

    @property
    def record(self) -> Any:
        return json.loads(self.out)

    @property
    def errors(self) -> list[str]:
        """Return the error messages, which are the last lines on stderr, each with its details."""
        joined = re.sub(r"(?m)^redis-ha: .*(\n  .*)+", lambda m: " ".join(m[0].split()), self.err)
        lines = joined.splitlines()
        errors = [line for line in lines if line.startswith("redis-ha: ")]
        assert "Traceback" not in self.err
        assert errors == lines[-len(errors) :]
        return errors

    @property
    def error(self) -> str:
        """Return the only error message."""
        (error,) = self.errors
        return error


@dataclass(frozen=True)
class Inv:
    """`./inv` for one inventory on one provider.

    Args:
        variables: environment variables of every command.
    """

    inventory: Path
    provider: str = "local"
    variables: Mapping[str, str] = field(default_factory=dict)

    @property
    def options(self) -> tuple[str, ...]:
        return ("--provider", self.provider, "--inventory", str(self.inventory))

    @property
    def folder(self) -> Path:
        return PROJECT / ".state" / self.inventory.stem / self.provider

    @property
    def secrets(self) -> list[str]:
        passwords = list(json.loads((self.folder / "secrets.json").read_text()).values())
        assert passwords
        return passwords

    def __call__(self, *words: str, **variables: str) -> Result:
        """Run a task. The commands that it suggests lose the options that this class has added."""
        task, *rest = words
        if words == ("down", "--purge"):
            self.save_logs_of_failure()
        result = run(task, *self.options, *rest, **{**self.variables, **variables})
        added = re.escape(f" --inventory {shlex.quote(str(self.inventory))}")
        added += f"( --provider {self.provider})?"
        return Result(result.status, re.sub(added, "", result.out), re.sub(added, "", result.err))

    def save_logs(self) -> None:
        """Save the log of each role for the current test, or why it cannot be read."""
        folder = logs_folder() / f"{self.inventory.stem}-{self.provider}"
        folder.mkdir(parents=True, exist_ok=True)
        for role in roles.BUILT_IN:
            words = (f"logs.{role}", "--lines=10000", *self.options)
            result = run(*words, under=("timeout", "--kill-after=5", "20"), **self.variables)
            if f"has the role {role}" not in result.err:
                (folder / f"{role}.log").write_text(result.err + result.out, encoding="utf-8")

    def save_logs_of_failure(self) -> None:
        """In a `finally` block, save the logs if an error has ended the `try` block."""
        if is_failing():
            self.save_logs()

    def start(self, *words: str, stdin: int = subprocess.DEVNULL) -> subprocess.Popen[str]:
        """Start a command without waiting for its end."""
        return subprocess.Popen(
            # A shell starts background jobs with SIGINT ignored, and child processes inherit that.
            ["env", "--default-signal=INT", *COMMAND, *words, *self.options],
            env=environment(**self.variables),
            stdin=stdin,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
        )

    def supervisor(self, *words: str) -> None:
        """Run a command of supervisorctl."""
        program = str(Path(sys.executable).with_name("supervisorctl"))
        config = str(self.folder / "supervisord.conf")
        subprocess.run([program, "-c", config, *words], check=True, stdout=subprocess.DEVNULL)


def is_failing() -> bool:
    """Return whether an error is on its way up the stack. Ctrl-C is none."""
    return not isinstance(sys.exception(), KeyboardInterrupt | GeneratorExit | None)


def logs_folder() -> Path:
    """Return the folder for the logs of the current test, with a name that artifacts accept."""
    test = os.environ.get("PYTEST_CURRENT_TEST", "script").rsplit(" ", 1)[0]
    name = "-".join(re.findall(r"[\w.]+", test.removeprefix("tests/")))
    return LOGS / f"{name[:150]}-{crc32(test.encode()):08x}"


def run(*words: str, under: Sequence[str] = (), **variables: str) -> Result:
    """Run `./inv`.

    Args:
        under: a command that runs it with other permissions.
    """
    process = subprocess.run(
        [*under, *COMMAND, *words],
        env=environment(**variables),
        stdin=subprocess.DEVNULL,
        capture_output=True,
        check=False,
        text=True,
        timeout=TIMEOUT_S,
    )
    return Result(process.returncode, process.stdout, process.stderr)


def environment(**variables: str) -> dict[str, str]:
    """Return the variables of this process, without those that change what `./inv` does."""
    inherited = {
        name: value
        for name, value in os.environ.items()
        if name in KEPT_VARIABLES or not name.startswith(("REDIS_HA_", "INVOKE_", "DOCKER_"))
    }
    return {**inherited, **variables}
