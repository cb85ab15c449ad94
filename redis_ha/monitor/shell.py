"""Run `monitor.notify` or `monitor.heartbeat`, without showing the secrets in them."""

import os
import re

from redis_ha import proc
from redis_ha.errors import CommandFailed, ProviderError
from redis_ha.monitor.message import Message, cut
from redis_ha.secrets import MASK
from redis_ha.text import last_line

SHELL = ("sh", "-c", 'eval "$NOTIFY_COMMAND" >&2', "sh")
"""Other users could read the command in an argument. Its children could keep a pipe open."""
WORD = re.compile(r"\w{3,}")
PUBLIC_WORDS = {"curl", "wget", "mail", "sendmail"}
SERVER = re.compile(
    r"""((?:http|smtp)s?://(?:[^/\s]*@)?)(?:[\w.-]+|\[[\da-f:]+\])(?::\d+)?(?=[/\s'"]|$)"""
)
"""Matches a URL up to its host and port. They are often the cause of an error, and stay visible."""
NOT_FOUND = re.compile(r"^sh: .*?(\S+): (?:command )?not found$", re.MULTILINE)


def run(command: str, timeout_s: float, message: Message | None = None) -> str:
    """Run a command; return how it failed, or ""."""
    argv, text = [*SHELL], ""
    variables = {**os.environ, "NOTIFY_COMMAND": command}
    if message:
        argv += [message.body, message.subject]
        variables |= message.variables()
        text = f"{message.body}\n"
    try:
        result = proc.run(*argv, env=variables, input_text=text, timeout_s=timeout_s, check=False)
        if program := _missing_in_pipe(command, result.stderr):
            return f"needs `{_masked(program, command)}`, which is not installed"
        result.checked(proc.HERE)
    except CommandFailed as error:
        return f"ended with status {error.status}: {_masked(last_line(error.output), command)}"
    except (ProviderError, OSError) as error:
        return f"did not start: {error}"
    return ""


def _missing_in_pipe(command: str, output: str) -> str:
    """Return a missing program that should have fed a pipe. Not every `sh` has `pipefail`."""
    if "||" in command:  # its fallback may have delivered the message
        return ""
    for match in NOT_FOUND.finditer(output):
        if re.search(rf"{re.escape(match[1])}[^|;&\n]*\|", command.replace("\\\n", "")):
            return match[1]
    return ""


def _masked(output: str, command: str) -> str:
    """Mask the words of a command in its output. Any of them may be a password or a token."""
    words = {*WORD.findall(SERVER.sub(r"\1", command))} - PUBLIC_WORDS
    return cut(WORD.sub(lambda word: MASK if word[0] in words else word[0], output))
