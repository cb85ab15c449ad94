"""A changing command waits for a silent server, where a reading command reports it as down.

Patience applies to a command as a whole: to all of its threads and connections. No command is sent
twice, because a connection keeps waiting for the reply to the first.
"""

import logging
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager
from threading import Lock

from redis_ha import interrupt, progress
from redis_ha.errors import CommandFailed, ProviderError, Unreachable
from redis_ha.nodes import Node
from redis_ha.wait import now_s

HUNG_S = 30.0
"""How long a running server may be silent."""
LOADING_S = 300.0
"""The same for a server that is loading or syncing, before the extra time for its data."""
logger = logging.getLogger(__name__)


class Silence:
    """What a command knows about the missing replies of one server.

    Attributes:
        limit_s: how long the server may be silent.
        is_overdue: it has been silent for longer. Until it replies, no connection waits again.
        interruptions: how often its replies have stalled, or it has closed a connection.
    """

    def __init__(self, name: str, node: Node, port: int) -> None:
        self.limit_s, self.is_overdue, self.interruptions = HUNG_S, False, 0
        self._name, self._node, self._port = name, node, port
        self._since_s: float | None = None
        self.has_stalled = self._is_unreachable = False
        self._lock = Lock()

    def keeps_waiting(self) -> bool:
        """Record a timeout, and return True if the server may still reply."""
        with self._lock:
            if self.is_overdue or _is_suspended() or not self._may_run():
                return False
            if self._since_s is None:
                self._since_s, self.has_stalled = now_s(), True
                self.interruptions += 1
                progress.announce(f"{self._name} does not answer; waiting for it")
            silent_s = now_s() - self._since_s
            self.is_overdue = silent_s >= self.limit_s
        logger.debug("%s has been silent for %.0f of %.0f s", self._name, silent_s, self.limit_s)
        return not self.is_overdue

    def end(self) -> None:
        """Record a reply."""
        with self._lock:
            self._since_s, self.is_overdue, self._is_unreachable = None, False, False

    def _may_run(self) -> bool:
        """Return False if the server has stopped, or its machine is unreachable."""
        interrupt.raise_if_interrupted()
        if self._is_unreachable:
            return False
        try:
            return not is_stopped(self._node, self._port)
        except Unreachable:
            self._is_unreachable = True
            return False


def is_stopped(node: Node, port: int) -> bool:
    """Return True if a node's service manager says that the server on this port is not running.

    Raises:
        Unreachable: the node does not accept commands.
    """
    names = [process.name for process in node.servers if process.port == port]
    try:
        return not any(map(node.units.is_active, names))
    except (CommandFailed, ProviderError):
        return False


_blocks: dict[object, bool] = {}
"""Whether each open block is patient, the innermost last."""
_silences: dict[tuple[str, int], Silence] = {}


@contextmanager
def patient(*, is_on: bool = True) -> Iterator[None]:
    """Let the connections that are opened in this block or function wait for silent servers."""
    key = object()
    _blocks[key] = is_on
    try:
        yield
    finally:
        del _blocks[key]
        if not _blocks:
            _silences.clear()


def suspended() -> AbstractContextManager[None]:
    """Keep the short timeouts within a block, also on the connections that are open already."""
    return patient(is_on=False)


def _is_suspended() -> bool:
    blocks = [*_blocks.values()]
    return bool(blocks) and not blocks[-1]


def silence_of(name: str, node: Node, port: int) -> Silence | None:
    """Return the record for a server; None unless the command is patient."""
    if not _blocks or _is_suspended():
        return None
    return _silences.setdefault((node.address, port), Silence(name, node, port))


def interruptions() -> int:
    """Return a number that grows whenever a server stalls or closes a connection."""
    return sum(silence.interruptions for silence in [*_silences.values()])


def has_waited() -> bool:
    """Return True if this command has had to wait for a silent server."""
    return any(silence.has_stalled for silence in [*_silences.values()])
