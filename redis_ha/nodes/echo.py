"""Report the commands that run on nodes, and the output of provision scripts, for `--echo`."""

import re
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass

Listener = Callable[[str, Sequence[str]], None]
"""Takes the name of a node and a command."""
OutputListener = Callable[[str, str], None]
"""Takes the name of a node and a line of output."""
KEY_BOUNDARY = re.compile(r"-----(BEGIN|END) [A-Z ]*PRIVATE KEY")
_listeners: list[tuple[Listener, OutputListener]] = []


@contextmanager
def to(on_command: Listener, on_output: OutputListener = lambda *_: None) -> Iterator[None]:
    """Report for all threads while the block runs. The listeners must mask passwords."""
    _listeners.append((on_command, on_output))
    try:
        yield
    finally:
        _listeners.pop()


def report(node: str, argv: Sequence[str], *, sudo: bool = False) -> None:
    """Pass a command to the innermost listener, before it runs."""
    if _listeners and argv:
        on_command, _ = _listeners[-1]
        on_command(node, ("sudo", *argv) if sudo else argv)


@dataclass
class ScriptOutput:
    """The output of one script on a node."""

    node: str
    is_in_key: bool = False

    def report(self, text: str) -> None:
        """Pass each line to the innermost listener, except those of a private key."""
        if not _listeners:
            return
        _, on_output = _listeners[-1]
        for line in text.splitlines():
            boundaries = KEY_BOUNDARY.findall(line)
            if not self.is_in_key:
                on_output(self.node, "(a private key)" if boundaries else line)
            if boundaries:
                self.is_in_key = boundaries[-1] == "BEGIN"
