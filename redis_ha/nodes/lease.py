"""The lock of one existing machine, as a lease that this command renews.

`provision/hosts/lock.sh` holds it there. After a lost connection the lease is taken again: in the
background, and at the latest before the next command as root or to a server on that machine.
"""

import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack, suppress
from dataclasses import astuple, dataclass
from threading import Event, Thread
from typing import TYPE_CHECKING, Protocol

from redis_ha.concurrency import SingleFlight
from redis_ha.errors import Diagnosis, RedisHaError, Unreachable
from redis_ha.places import CMD, PROJECT
from redis_ha.text import last_line

if TYPE_CHECKING:
    from redis_ha.providers.ssh_login import Stream

SCRIPT = PROJECT / "provision/hosts/lock.sh"
LEASE_S, RENEW_S, RELEASE_S = 120, 10.0, 5
TRUSTED_SHARE = 0.75
"""No change begins later in an unrenewed lease than this."""
EXPIRED = "redis-ha: the lease has ended"
CHECK = (
    f'read -r id state _ <"$0.lease"; [ "$id $state" = "$1 valid" ] || {{ echo {EXPIRED} >&2; '
    'exit 1; }; echo "$$ $2" >>"$0.scripts"; shift 2; exec "$@"'
)
"""Runs a command if its lease is valid. Its arguments: the lock, the lease, a name, the command."""
held: dict[str, "Lease"] = {}
"""The leases of this process, by the address of their machine."""


class Lockable(Protocol):
    """A machine on which the script of the lock can keep running."""

    @property
    def name(self) -> str: ...

    def start(self, *argv: str, sudo: bool = False) -> "Stream":
        """Start a command that reads its standard input."""

    def keep_open(self, stream: "Stream | None") -> None:
        """Keep the connection of that command open."""


class Unlockable(Unreachable):
    """The machine answers, but cannot create the lock."""


@dataclass(frozen=True)
class Claim:
    """A command that asks for the lock: the first arguments of the script."""

    lock: str
    log: str
    time: str
    operator: str
    command: str


class Lease:
    """This command's lock on one machine.

    Attributes:
        refusal: why the command may change nothing any more, on any machine.
        changes: the steps that have changed the machine.
    """

    def __init__(self, node: Lockable, claim: Claim) -> None:
        self.name, self._node, self.claim = node.name, node, claim
        self.refusal: Diagnosis | None = None
        self.changes: list[str] = []
        self._stream: Stream | None = None
        self._turns, self._renewed_s, self._is_released = 0, 0.0, Event()
        self._take_once = SingleFlight(self._take)

    @property
    def is_valid(self) -> bool:
        # The time of day, because the monotonic clock stops while a laptop sleeps.
        is_recent = abs(time.time() - self._renewed_s) < LEASE_S * TRUSTED_SHARE
        return is_recent and self._stream is not None and not self._stream.closed

    @property
    def was_lost(self) -> bool:
        """Return True if the command has had the lock, but not all the time."""
        return self._turns > 1 or (self._turns == 1 and not self.is_valid)

    def require(self) -> None:
        """Take the lock, unless this command still has it.

        Raises:
            Unreachable: the machine does not answer.
            RedisHaError: another command has a lock, or has had one in the meantime.
        """
        if not (self.is_valid or refusal()):
            self._take_once()
        if reason := refusal():
            raise RedisHaError(reason)

    def guarded(self, argv: Sequence[str], name: str, *, keeps_lock: bool) -> tuple[str, ...]:
        """Return a command that starts only under this lease; raises as `require` does.

        Args:
            keeps_lock: the lock lasts until it exits. Its child processes do not inherit that.
        """
        self.require()
        lock, lease = self.claim.lock, f"{self.claim.time}/{self._turns - 1}"
        keeper = ("flock", "--shared", "--close", f"{lock}.scripts") if keeps_lock else ()
        return (*keeper, "sh", "-c", CHECK, lock, lease, name, *argv)

    def expire(self) -> None:
        """Record that the machine has ended the lease."""
        self._renewed_s = 0.0

    def keep(self) -> None:
        """Renew the lease until its release, whatever the command is waiting for."""
        Thread(target=self._renew, daemon=True).start()

    def log(self, key: str, value: str) -> None:
        """Add a line to the machine's log, if it is connected."""
        if self._stream:
            with suppress(OSError, EOFError):
                self._stream.sendall(f"{key}\t{value}\n".encode())

    def release(self, result: str) -> None:
        """Log the result of the command, and unlock the machine."""
        self._is_released.set()
        self.log("result", result)
        if self._stream:
            self._stream.status_event.wait(RELEASE_S)
        self._close()

    def _close(self) -> None:
        if self._stream:
            with suppress(OSError, EOFError):
                self._stream.close()
        self._node.keep_open(None)

    def _renew(self) -> None:
        while not self._is_released.wait(RENEW_S):
            with suppress(RedisHaError, OSError, EOFError):
                self.require()
                if stream := self._stream:
                    sent_s = time.time()
                    stream.sendall(b"renew\n")
                    if stream.recv(1024):
                        self._renewed_s = sent_s

    def _take(self) -> None:
        if self.is_valid:
            return
        self._close()
        start_s, args = time.time(), (*astuple(self.claim), str(LEASE_S), str(self._turns))
        with ExitStack() as unless_locked:
            stream = unless_locked.enter_context(self._node.start("bash", "-s", *args, sudo=True))
            reply = self._ask(stream)
            if "locked" not in reply:
                self.refusal = _explain(self.name, reply, is_first=not self._turns)
            elif not self._is_released.is_set():
                unless_locked.pop_all()
                self._node.keep_open(stream)
                self._turns += 1
                self._stream, self._renewed_s = stream, start_s

    def _ask(self, stream: "Stream") -> dict[str, str]:
        """Run the script, and return its lines by their first word."""
        with suppress(OSError, EOFError):  # the output gives the reason
            stream.sendall(SCRIPT.read_bytes())
        reply, problem = {}, f"cannot lock {self.claim.lock}"
        with suppress(OSError, EOFError):
            for line in stream.makefile("rb"):  # a login shell may print lines first
                word, _, rest = line.decode(errors="replace").strip().partition(" ")
                reply[word] = rest
                if line == b"locked\n" or word in ("held", "overtaken"):
                    return reply
            errors = stream.makefile_stderr("rb").read().decode(errors="replace")
            if stream.recv_exit_status() >= 0:
                raise Unlockable(f"{problem}: {last_line(errors)}", node=self.name)
        raise Unreachable(f"{problem}: no answer", node=self.name)


def refusal() -> Diagnosis | None:
    """Return why this command must stop, if a machine has refused its lock."""
    return next((lease.refusal for lease in [*held.values()] if lease.refusal), None)


def require(address: str) -> None:
    """Check the lease before a request to a machine that this command has locked."""
    if lease := held.get(address):
        lease.require()


def was_lost(address: str) -> bool:
    """Return True if this command has locked a machine, and has lost its connection since."""
    return address in held and held[address].was_lost


def _explain(node: str, reply: Mapping[str, str], *, is_first: bool) -> Diagnosis:
    if other := reply.get("overtaken"):
        problem = f"this command lost its lock, and stops because {other} in the meantime"
        fix = f"check `{CMD} audit`, and repeat the command if it is still needed"
        return Diagnosis(problem, node=node, fix=fix)
    fix = "wait for that command to finish"
    if script := reply.get("script"):
        pid, _, name = script.partition(" ")
        fix = f"that command has disconnected, but its `{name}` still runs as process {pid}"
        fix += ", and the lock ends with it"
    elif seconds := reply.get("ends"):
        fix += f"; if it has vanished, the lock ends in {max(1, int(seconds))} s"
    state = "is locked" if is_first else "cannot be locked again after a lost connection"
    return Diagnosis(f"{state}: {reply['held']}", node, fix=fix)
