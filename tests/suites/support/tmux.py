"""Real tmux servers of one test: they serve as terminals whose screens can be read."""

import subprocess
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from redis_ha.wait import wait_until
from tests.contract.inv import environment


@dataclass(frozen=True)
class Tmux:
    """The server of all commands that have these variables."""

    variables: dict[str, str]

    def __call__(self, *args: str) -> str:
        """Return the output of a command; it is empty if the server does not run."""
        variables = environment(**self.variables)
        result = subprocess.run(["tmux", *args], env=variables, capture_output=True, check=False)
        return result.stdout.decode()

    def open(self, *command: str) -> None:
        """Run a command in a large terminal."""
        self("new-session", "-d", "-x", "200", "-y", "50", *command)

    def wait_for(self, *texts: str) -> str:
        """Return the screen as soon as it has all these texts."""
        return wait_until(
            lambda: self("capture-pane", "-p"),
            accept=lambda screen: all(text in screen for text in texts),
            what=f"the screen shows {texts}",
            timeout_s=90,
        )


@contextmanager
def private_server() -> Iterator[Tmux]:
    """Yield a server without the user's sessions and configuration."""
    with tempfile.TemporaryDirectory(dir="/tmp") as folder:  # the path of a socket must be short
        tmux = Tmux({"TMUX": "", "TMUX_TMPDIR": folder, "HOME": folder, "XDG_CONFIG_HOME": folder})
        try:
            yield tmux
        finally:
            tmux("kill-server")
