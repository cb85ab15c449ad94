"""A fake machine: its files and its processes."""

from tests.unit.procedures.fake import guard
from tests.unit.procedures.fake.redis_server import Redis
from tests.unit.procedures.fake.sentinel_server import Sentinel
from tests.unit.procedures.fake.server import VERSION, Server
from tests.unit.procedures.fake.world import Refused

DATA = "/var/lib/redis"
HOLD = "/usr/local/lib/redis-ha/hold.sh"
DROP_IN = "/10-redis-ha.conf"


class Machine:
    """One machine.

    Attributes:
        files: the content of each file by its path.
        running: the programs by the names of their processes; None for one that does nothing.
        log: why a process did not start, by its name.
        is_reachable: whether it takes commands.
        is_behind: its replica keeps its link, and gets no new writes.
        is_locked: a guard or a hand-over has the lock.
        has_update: there is a newer package of Redis.
        version: that of its package of Redis.
        paused: the processes that have got SIGSTOP. Only its units know that.
        stubborn: the processes that a restart has to kill.
        faults: what the scripts of drills have left: `network`, `disk`.
        failing: the scripts that fail, by their paths below provision/.
        unwritable: the files that its servers cannot write.
        disk_fault: `unmounted`, or `hidden` until its Redis stops.
        source: the address from which it connects.
    """

    def __init__(self, world, name, address):
        self.world, self.name, self.address = world, name, address
        self.files, self.running, self.log = {}, {}, {}
        self.has_packages, self.is_reachable = False, True
        self.is_behind = self.has_update = self.is_locked = False
        self.version, self.unwritable = VERSION, []
        self.paused, self.stubborn, self.faults, self.failing = set(), set(), set(), set()
        self.disk_fault, self.source = "", address
        self.guard_log, self.memory_mib = [], 4096
        self.free_mib, self.written_s = 1000, world.epoch_s

    def record(self, *words):
        self.world.record(" ".join([self.name, *words]))
        self.world.react()

    def text(self, path):
        return self.files[path].decode() if path in self.files else None

    def below(self, folder):
        return [path for path in self.files if f"{path}/".startswith(f"{folder}/")]

    def move(self, source, target):
        for path in self.below(source):
            self.files[target + path.removeprefix(source)] = self.files.pop(path)

    def remove(self, folder):
        """Remove a file or a folder; say whether it was there."""
        return bool([self.files.pop(path) for path in self.below(folder)])

    def servers(self):
        return [program for program in self.running.values() if isinstance(program, Server)]

    def config_path(self, process):
        return f"/etc/redis/{process}.conf"

    def start(self, process):
        """Start a process unless it runs; say whether it runs."""
        if process in self.running:
            return True
        try:
            self.running[process] = self.new_program(process)
        except Refused as error:
            self.log[process] = str(error)
            return False
        self.record("start", process)
        return True

    def new_program(self, process):
        if process == "guard":
            return guard.GuardProcess(self)
        if process != "redis" and not process.startswith("sentinel"):
            return None
        if (text := self.text(self.config_path(process))) is None:
            raise Refused("Fatal error, can't open config file")
        if process != "redis":
            return Sentinel(self, process, text)
        redis = Redis(self, process, text)
        if any(path.endswith(DROP_IN) for path in self.files):
            redis.settings |= {"replica-priority": "0", "replicaof": "127.0.0.1 0"}
            if HOLD in self.files:
                redis.hold()
            else:
                redis.settings["masteruser"] = "held"
        redis.save()
        return redis

    def require_gate(self, process):
        """Fail if a command stops a running server that has not passed the gate."""
        if isinstance(self.running.get(process), Server):
            has_passed = any(allows(self.address, process) for allows in self.world.open_gates)
            assert has_passed, f"{self.name}: {process} stops without the gate"

    def stop(self, process):
        self._stop(process)
        self.world.react()

    def restart(self, process):
        """Return whether it runs again. Ctrl-C does not stop systemd in the middle."""
        self._stop(process)
        return self.start(process)

    def _stop(self, process):
        if process in self.running:
            if program := self.running.pop(process):
                program.stop()
            if (process, self.disk_fault) == ("redis", "hidden"):
                self.disk_fault = ""
            self.world.record(f"{self.name} stop {process}")
