"""Run the user's own commands on nodes: the tasks `shell` and `run`, and Fabric's connections."""

from __future__ import annotations

import shlex
import shutil
import signal
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from functools import partial
from typing import TYPE_CHECKING, Any

from invoke.context import Context
from invoke.exceptions import Exit
from invoke.runners import normalize_hide

from redis_ha import proc
from redis_ha.cli import parser
from redis_ha.cli.options import NODES, Option
from redis_ha.cli.output import OUT, note
from redis_ha.cli.settings import command_timeout
from redis_ha.cli.task import (
    EnvironmentOptions,
    TaskGroup,
    environment_task,
    lazy_environment_task,
    require_default_intended,
)
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.text import printable

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from redis_ha.nodes import Node
    from redis_ha.nodes.environment import Environment
    from redis_ha.proc import Result

NO_INPUT = ("sh", "-c", 'exec "$@" </dev/null', "sh")
"""Runs a command without input; over SSH it would wait for some."""
GRACE_S = 5
"""The time that a command has to exit after its timeout."""


@environment_task(
    TaskGroup.INSPECT, help={"node": Option("the node", NODES, "the first one")}, words=("node",)
)
def shell(environment: Environment, node: str = "") -> None:
    """Open a shell on a node.

    A command after `--` runs instead of the shell: `shell redis2 -- top`.
    """
    target = environment.node(node or environment.topology.nodes[0].name)
    environment.require_up(target.name)
    command = target.command_line(*parser.remainder())
    handler = signal.signal(signal.SIGINT, lambda *_: None)  # Ctrl-C is meant for the shell
    try:
        status = subprocess.call(command)
    except FileNotFoundError:
        raise RedisHaError(f"`{command[0]}` is not installed here") from None
    finally:
        signal.signal(signal.SIGINT, handler)
    if status:
        raise Exit(code=status if status > 0 else 128 - status)  # a signal, as shells report it


@lazy_environment_task(
    TaskGroup.INSPECT, help={"node": Option("only on this node", NODES, "on every one")}
)
def run(options: EnvironmentOptions, node: str = "") -> None:
    """Run a command on the nodes: `run -- uptime`.

    With --node, standard input is passed to the command, except inside a shell
    loop that reads it: `while read NAME; do … done`.
    Invoke's --command-timeout, --warn-only and --hide apply.
    """
    from redis_ha.concurrency import run_each

    args, config = parser.remainder(), options.config
    if not args:
        raise RedisHaError("no command given; put it after `--`, for example: run -- uptime")
    has_input = bool(node) and sys.stdin is not None and not sys.stdin.isatty()
    has_input = has_input and not proc.is_input_of_shell()
    timeout_s = command_timeout(config)
    on_node = partial(_run_on_node, args, has_input, timeout_s=timeout_s)
    with options.opened() as environment:
        nodes = [environment.node(node)] if node else list(environment.nodes.values())
        environment.require_up(*(target.name for target in nodes))
        failed = []
        for name, result in run_each(nodes, on_node).items():
            if isinstance(result, RedisHaError):
                raise result
            _print_output(name, result, normalize_hide(config.run.hide))
            if not result.ok:
                is_late = timeout_s and result.status == proc.LATE
                failed.append(f"{name} ({'timed out' if is_late else f'status {result.status}'})")
        if failed:
            failure = CheckFailed(f"`{' '.join(args)}` failed on {', '.join(failed)}")
            if not config.run.warn:
                raise failure
            note(environment.masked(str(failure)))


def _run_on_node(
    args: Sequence[str], has_input: bool, node: Node, timeout_s: float | None = None
) -> Result:
    from redis_ha.nodes import Command

    sudo = args[0] == "sudo" and node.is_machine  # for root, sudo asks for no password
    limit: dict[str, Any] = {}
    if timeout_s:  # the node ends the command, so that the result is the same on all providers
        args, limit = ("timeout", f"{timeout_s:g}", *args), {"timeout_s": timeout_s + GRACE_S}
    if has_input and sudo:
        return node.feed(partial(shutil.copyfileobj, sys.stdin.buffer), *args, sudo=True, **limit)
    if has_input:
        command = node.piped(*args)
        return proc.run(*command, where=node.name, check=False, shares_input=True, **limit)
    return node.execute(Command((*NO_INPUT, *args), sudo, **limit))


def _print_output(name: str, result: Result, hidden: Sequence[str]) -> None:
    streams = {"stdout": result.stdout, "stderr": result.stderr}
    for line in "".join(streams[key] for key in streams if key not in hidden).splitlines():
        OUT.print(f"{name:>8} │ ", style="bold", end="")
        OUT.print(printable(line, allowed="\t"))


@contextmanager
def connections(context: Context) -> Iterator[dict[str, Context]]:
    """Yield a Fabric `Connection` to each node by its name, for a plain task of Invoke.

    A local node has no SSH. It gets a `Context` whose commands run in the node's folder.
    """
    from redis_ha.nodes.ssh import SshNode

    require_default_intended(context)
    with EnvironmentOptions.of(context.config).opened() as environment, ExitStack() as stack:
        environment.require_up()
        found: dict[str, Context] = {}
        for name, node in environment.nodes.items():
            if isinstance(node, SshNode):
                found[name] = node.connection(context.config)
            else:
                found[name] = Context(context.config)
                stack.enter_context(found[name].prefix(f"cd {shlex.quote(node.path('/'))}"))
        yield found
