"""Fake machines as production servers: their provider, and their lock."""

from io import BytesIO
from threading import Event

from redis_ha.providers import HOSTS, ExistingMachines, Host, no_log


class ProductionServers(ExistingMachines):
    name = HOSTS

    def __init__(self, nodes, machines):
        super().__init__()
        self._nodes, self._machines = nodes, machines

    def hosts(self):
        return tuple(Host(node.spec, node.address, None) for node in self._nodes)

    def log_in(self):
        names = (machine.name for machine in self._machines if not machine.is_reachable)
        self.problems = {name: f"{name}: no SSH" for name in names}

    def down(self, *, purge, log=no_log):
        """The machines keep running."""


class LockScript:
    """provision/hosts/lock.sh, as the stream through which the real lease talks to it."""

    def __init__(self, machine, holder):
        self._machine, self.closed = machine, False
        self._rival = machine.world.locks.get(machine.name)
        machine.world.locks.setdefault(machine.name, holder)
        self.status_event = Event()
        self.status_event.set()

    def __enter__(self):
        return self

    def __exit__(self, *error):
        self.close()

    def sendall(self, data):
        """The fake keeps no audit log."""

    def makefile(self, mode):
        return BytesIO(f"held {self._rival}\n".encode() if self._rival else b"locked\n")

    def recv(self, size):
        return b"renewed\n"

    def close(self):
        if not (self.closed or self._rival):
            del self._machine.world.locks[self._machine.name]
        self.closed = True
