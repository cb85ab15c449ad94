"""The machines of a fake set, their clock, and the record of what happens to them."""

from contextlib import contextmanager
from dataclasses import dataclass
from itertools import count

EPOCH_S = 1_800_000_000
CHANGE_S = 0.001
SHORTEST_SLEEP_S = 2.0
"""The fake reacts at once, so a wait that goes on needs few looks until its deadline."""


class Unknown(AssertionError):
    """The fake does not know a command or a script. Add it, as the real one behaves."""


class Refused(Exception):
    """The error reply of a server, or the reason why it does not start."""


@dataclass(eq=False)
class Client:
    """A connection to a server."""

    server: object
    address: str
    id: int
    since_s: float
    user: str | None = None
    name: str = ""
    flags: str = "N"
    queued: list | None = None

    @property
    def is_open(self):
        return self in self.server.clients

    def close(self):
        if self.is_open:
            self.server.clients.remove(self)


class World:
    """Everything outside this machine.

    Attributes:
        events: each change in order, such as `redis2 stop redis` or `redis1 redis CONFIG REWRITE`.
        refused_logins: the address and the user of each.
        interrupt_at: Ctrl-C comes right after the first change of this event, counted from 1.
        operator: the address from which SSH comes.
        actions: what happens once after an event, by the end of its text.
        node_commands: the commands that nodes have received.
        failing_command: the number of the one that times out without effect, counted from 1.
        before_step: what happens once when this many events and node commands have passed.
        open_gates: for each stop that the gate is running, whether it covers a machine's process.
        locks: the command that has locked a production server, by the machine's name.
        unlocked_events: the events of machines that no command had locked.
    """

    def __init__(self):
        self.machines, self.applications = {}, []
        self.events, self.refused_logins = [], []
        self.now_s, self.interrupt_at = 1000.0, None
        self.changes = self._last_id = 0
        self.actions, self.records_commands = {}, True
        self.open_gates, self.locks, self.unlocked_events = [], {}, []
        self.operator = "192.0.2.1"
        self.node_commands, self.failing_command, self.before_step = [], None, {}

    @property
    def steps(self):
        return len(self.events) + len(self.node_commands)

    def accepts_command(self, text):
        """Record a command for a node; return False if it is the one that fails."""
        self._begin_step()
        self.node_commands.append(text)
        return len(self.node_commands) != self.failing_command

    def _begin_step(self):
        for number in [number for number in self.before_step if number <= self.steps]:
            self.before_step.pop(number)()

    @property
    def epoch_s(self):
        return EPOCH_S + self.now_s

    def next_id(self):
        self._last_id += 1
        return self._last_id

    def servers(self):
        return [server for machine in self.machines.values() for server in machine.servers()]

    def server_at(self, address, port):
        places = ((server.machine.address, server.port, server) for server in self.servers())
        return next((server for *place, server in places if place == [address, int(port)]), None)

    def record(self, event, subject=""):
        """Record a change. Commands in a row that differ only in their subject are one event."""
        self.changes += 1
        if event.split()[0] not in self.locks:
            self.unlocked_events.append(event)
        self.now_s += CHANGE_S
        if subject and self.events and self.events[-1].startswith(f"{event} "):
            event = self.events.pop()
        self.events.append(f"{event} {subject}".rstrip())

    @contextmanager
    def unrecorded(self):
        """Let commands be no events: those of guards would hide those of the procedure."""
        self.records_commands = False
        try:
            yield
        finally:
            self.records_commands = True

    def react(self):
        """Let all programs react to a change; then Ctrl-C may come."""
        self.settle()
        self._begin_step()
        for end in [*self.actions]:
            if any(event.endswith(end) for event in self.events):
                self.actions.pop(end, list)()
        if self.interrupt_at is not None and len(self.events) >= self.interrupt_at:
            self.interrupt_at = None
            raise KeyboardInterrupt

    def sleep(self, seconds):
        self.now_s += max(seconds, SHORTEST_SLEEP_S)
        self.settle()

    def settle(self):
        """Give each program its turn, until none has anything to do."""
        machines = self.machines.values()
        programs = [program for machine in machines for program in machine.running.values()]
        programs = [program for program in programs if program and not program.is_stalled]
        for turn in count():
            assert turn < 15, "the programs of the fake do not come to rest"
            results = [program.tick() for program in (*programs, *self.applications)]
            if not any(results):
                return


class Application:
    """A client of the master that this tool does not configure. It connects again at once."""

    def __init__(self, world, address, user, password):
        self.world, self.address, self.login = world, address, (user, password)
        self.client = None

    @property
    def is_connected(self):
        return bool(self.client and self.client.is_open)

    def tick(self):
        for server in self.world.servers():
            if not self.is_connected and server.role == "master":
                self.client = server.accept(self.address, *self.login)
