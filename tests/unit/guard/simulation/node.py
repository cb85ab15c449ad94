"""A simulated machine, and what the real guard gets of it in place of `System`."""

from collections import deque
from contextlib import contextmanager
from functools import partial
from types import SimpleNamespace

from greenlet import getcurrent

from redis_ha.guard import main
from redis_ha.guard.config import Config, Login
from redis_ha.guard.fence import Fence
from redis_ha.guard.storage import StorageReport
from tests.unit.guard.simulation.clock import Process, Signal, sleep
from tests.unit.guard.simulation.data import File
from tests.unit.guard.simulation.network import Stream
from tests.unit.guard.simulation.redis_server import Redis
from tests.unit.guard.simulation.sentinel import Saved, Sentinel

NO_HISTORY = SimpleNamespace(
    **dict.fromkeys(("follow", "prune", "interrupt", "holds_undo_files"), lambda *_: False)
)


class Node:
    """A machine. A witness has only a Sentinel.

    Attributes:
        source: the address and port from which its replica connects.
        files: the guard's folder.
        sync_s: the time that writing a file there takes.
        lags: its replica keeps its link, and gets nothing.
        is_damaged: its disk has lost more than a power cut takes.
        hindered_s: the last time at which its Redis or its guard did not run at full speed.
        cut_s: when it last lost a link.
        firewall_resets: how often its firewall has forgotten all open connections.
        synced_s: when its Redis last synced a write at once.
        has_stopped_guard: its last guard has ended by itself, after SIGTERM.
        noted: the writes whose loss its guard has to notice.
    """

    def __init__(self, world, number):
        self.world, self.name, self.address = world, f"redis{number}", f"10.0.0.{number}"
        self.source = f"{self.address}:50000"
        self.has_power, self.is_slow, self.lags, self.is_damaged = True, False, False, False
        self.is_disk_full, self.answers_since_s, self.hindered_s = False, 0, 0
        self.cut, self.clock_error_s, self.version = set(), 0, 7
        self.cut_s = self.firewall_resets = 0
        self.file, self.files, self.saved = File(), {}, None
        self.kept_files, self.files_age_s, self.sync_s = KeptFiles(self), 0, 0
        self.synced_s, self.has_stopped_guard = 0, False
        self.noted, self.watched = 0, deque()
        self.lock_owner, self.lock_signal = None, Signal()
        self.redis = self.sentinel = self.guard = self.handover = SimpleNamespace(is_alive=False)

    def __repr__(self):
        return self.name

    def reaches(self, other):
        return self.has_power and other.has_power and other not in self.cut

    def round_trip_s(self, other):
        return 0 if other is self else self.world.setup.round_trip_s

    def start_redis(self, loading_s=0):
        if not self.redis.is_alive and self.has_power:
            self.redis = Redis(self, loading_s)

    def start_sentinel(self):
        if not self.sentinel.is_alive and self.has_power and self in self.world.sentinel_nodes:
            self.saved = self.saved or Saved(self.world.nodes[0])
            self.sentinel = Sentinel(self)

    def start_guard(self):
        if not self.guard.is_alive and self.has_power:
            self.guard = Program(self)
            self.guard.after(self.world.random.uniform(0, 0.1), self.guard.start, _guard)

    def start_handover(self):
        if not self.handover.is_alive and self.has_power:
            self.handover = Program(self)
            self.handover.after(0, self.handover.start, _hand_over)

    @property
    def processes(self):
        everything = self.redis, self.sentinel, self.guard, self.handover
        return [process for process in everything if process.is_alive]

    @property
    def config(self):
        world, login = self.world, Login("", "secret")
        return Config(
            address=self.address,
            port=6379,
            servers=tuple(node.address for node in world.nodes),
            sentinels=tuple(f"{node.address}:26379" for node in world.sentinel_nodes),
            master_name="set",
            down_after_ms=int(world.setup.down_after_s * 1000),
            redis=login,
            sentinel=login,
            replica_user="",
            is_eligible=self.name != world.setup.excluded,
            is_durable=True,
            ca="",
            may_be_plain=True,
            state=None,
            hands_over=world.setup.hands_over,
            appendfsync="replicas" if world.setup.syncs_replicas else "",
        )


def _guard(program):
    node = program.node
    node.has_stopped_guard = False
    main.run(node.config, program, lambda: program.must_end)
    node.has_stopped_guard = True
    program.clock.after(0, program.kill)
    if program.restart_s:
        program.clock.after(program.restart_s, node.start_guard)


def _hand_over(program):
    program.log(f"hand-over: {main.try_handover(program.node.config, program)}")
    program.clock.after(0, program.kill)


class Program(Process):
    """A process of `redis-guard`. It is the `System` of the code that runs in it."""

    history = NO_HISTORY
    storage = SimpleNamespace(check=lambda *_: StorageReport(), free_mib_now=lambda _: -1)
    sleep = staticmethod(sleep)

    def __init__(self, node):
        super().__init__(node)
        self.disk, self.replaced, self.streams = Disk(self), node.kept_files, []
        self.beat_s = self.clock.now
        self.voters = set()
        """The Sentinels that have voted for it in its last election."""
        self.elected_s = 0
        self.must_end, self.restart_s = False, 0
        """It has got SIGTERM, and the next guard starts so long after its end."""

    def start(self, work):
        self.start_thread(partial(work, self))

    def kill(self):
        super().kill()
        for stream in [*self.streams]:
            stream.close()

    def monotonic(self):
        return self.clock.now

    def time(self):
        return self.clock.now + self.node.clock_error_s

    def connect(self, place, ca, timeout_s, is_hurried=lambda: False):
        address, port = place
        program = "redis" if port == 6379 else "sentinel"
        return Stream(self, self.world.by_address[address], program, is_hurried)

    def random_id(self):
        self.voters.clear()
        self.elected_s = self.clock.now
        return self.world.new_id()

    def beat(self):
        self.beat_s = self.clock.now

    def log(self, message, event=""):
        if self.is_alive:
            self.world.log(f"  {self.node} {message}")
            self.world.tap(self, [[message]], None)

    @contextmanager
    def lock(self):
        node = self.node
        while node.lock_owner:
            node.lock_signal.wait(1)
        node.lock_owner = self
        try:
            yield
        finally:
            node.lock_owner = None
            node.lock_signal.notify()

    def between_commands(self, is_change):
        """Here the world may go on, and a fault may fall."""
        self.require_life()
        world = self.world
        if not is_change and getcurrent().purpose is Fence:
            return  # its many reads would crowd out the moments between the other commands
        if world.is_due(self, is_change):
            sleep(world.random.choice((0.001, 0.001, 0.2)))
        elif self.node.is_slow and world.random.random() < 0.3:
            sleep(0.005)  # so its slices end in the middle of its work
        elif world.is_rough and world.random.random() < 0.02:
            sleep(world.random.uniform(0, 0.03))


class Disk:
    def __init__(self, program):
        self._program, self._node = program, program.node

    def read(self, name):
        return self._node.files.get(name)

    def write(self, name, text):
        self._program.require_life()
        if self._node.sync_s:
            sleep(self._node.sync_s)
        self._node.files[name] = text

    def remove(self, name):
        self._program.require_life()
        self._node.files.pop(name, None)

    def names(self, folder):
        return [node.address for node in self._node.world.in_maintenance]

    def age_s(self, name):
        return self._node.files_age_s

    def free_percent(self, settings):
        return 50

    def marks(self, settings):
        return self._node.file.marks()


class KeptFiles:
    """The writes in the files that a guard has kept, and in those with an alarm."""

    def __init__(self, node):
        self._node, self.writes, self.alarms = node, 0, []
        self.has_room = True

    def keep(self, settings, *, alarms):
        if not self.has_room:
            raise OSError("No space left on device")
        # The names are hard links. A file that still gets rewritten has only part of the data.
        writes = self._node.file.data.writes | self._node.redis.data.writes
        self.writes |= writes
        self.alarms += [writes] if alarms else []
        return "appendonlydir.replaced"

    def counts(self):
        return 0, len(self.alarms)

    def prune(self):
        return ()
