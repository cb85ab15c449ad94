"""Run a Python program on a node."""

import shlex
import sys

from redis_ha.nodes import TRANSFER_S, Node
from redis_ha.proc import OnLine, Result

NODE_PYTHON = ("env", "PATH=/usr/local/lib/redis-ha/bin:/usr/bin:/usr/local/bin", "python3")
"""The guard's Python. The first folder has a link if the system's python3 is too old."""


def run_python(node: Node, *args: str, on_line: OnLine | None = None) -> Result:
    """Run Python as root, and return the result whatever its exit status."""
    python = NODE_PYTHON if node.is_machine else (sys.executable,)
    # -B: root's compiled modules would keep the login user from removing an upload.
    return node.run(
        *python, "-I", "-B", *args, sudo=True, check=False, timeout_s=TRANSFER_S, on_line=on_line
    )


def manual_python(node: Node, *args: str) -> str:
    """Return the command with which an administrator runs Python as the account of Redis."""
    as_redis = ("sudo", "-u", node.layout.account, *NODE_PYTHON)
    return shlex.join((*(as_redis if node.is_machine else (sys.executable,)), *args))
