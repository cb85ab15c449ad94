"""A fake machine: its files, its processes, and the guard of its Redis."""

from tests.unit.procedures.fake.redis_server import Redis
from tests.unit.procedures.fake.sentinel_server import Sentinel
from tests.unit.procedures.fake.server import Server
from tests.unit.procedures.fake.world import Refused

DATA = "/var/lib/redis"
DROP_IN = "/10-redis-ha.conf"
GUARD_CONFIGS = ("/etc/redis/guard.conf", "/etc/redis-ha/guard.conf")


class Machine:
    """One machine.

    Attributes:
        files: the content of each file by its path.
        running: the programs by the names of their processes; None for one that does nothing.
        log: why a process did not start, by its name.
        is_reachable: whether it takes commands.
        is_behind: its replica keeps its link, and gets no new writes.
        has_update: there is a newer package of Redis.
    """

    def __init__(self, world, name, address):
        self.world, self.name, self.address = world, name, address
        self.files, self.running, self.log = {}, {}, {}
        self.has_packages, self.is_reachable = False, True
        self.is_behind = self.has_update = False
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
            self.running[process] = self._program(process)
        except Refused as error:
            self.log[process] = str(error)
            return False
        self.record("start", process)
        return True

    def _program(self, process):
        if process == "guard":
            return Guard(self)
        if process != "redis" and not process.startswith("sentinel"):
            return None
        if (text := self.text(self.config_path(process))) is None:
            raise Refused("Fatal error, can't open config file")
        if process != "redis":
            return Sentinel(self, process, text)
        redis = Redis(self, process, text)
        if any(path.endswith(DROP_IN) for path in self.files):
            redis.settings["replica-priority"] = "0"
        redis.save()
        return redis

    def stop(self, process):
        self._stop(process)
        self.world.react()

    def restart(self, process):
        """Say whether it runs again. Ctrl-C does not stop systemd in the middle."""
        self._stop(process)
        return self.start(process)

    def _stop(self, process):
        if process in self.running:
            if program := self.running.pop(process):
                program.stop()
            self.world.record(f"{self.name} stop {process}")


class Guard:
    """Gives a Redis its priority after the first sync, and writes the notes about its data."""

    def __init__(self, machine):
        text = next(filter(None, map(machine.text, GUARD_CONFIGS)))
        self.machine, self.client, self.decided_for = machine, None, None
        self.settings = dict(line.partition(" ")[::2] for line in text.splitlines())

    def tick(self):
        redis = self.machine.running.get("redis")
        if not redis or not self._is_connected(redis) or (redis.follows and not redis.has_synced):
            return False
        self._write_notes(redis)
        if self.decided_for is redis:
            return False
        self.decided_for, redis.settings["replica-priority"] = redis, self.settings["priority"]
        return True

    def stop(self):
        if self.client:
            self.client.close()

    def _is_connected(self, redis):
        if not (self.client and self.client.is_open):
            login = self.settings.get("user"), self.settings["password"]
            is_able = "ca" in self.settings or not redis.has_tls
            self.client = redis.accept(self.machine.address, *login) if is_able else None
            if self.client:
                self.client.name = "redis-ha"
        return self.client is not None

    def _write_notes(self, redis):
        path = self.settings["notes"]
        old = dict(word.split("=") for word in (self.machine.text(path) or "").split())
        earlier = old.get("earlier", "")
        if old and old["history"] != redis.history:
            earlier = "" if redis.follows else f"{old['history']}:{old['offset']},{earlier}"
        self.machine.files[path] = (
            f"time={int(redis.world.epoch_s)} role={'replica' if redis.follows else 'master'} "
            f"synced=yes history={redis.history} offset={redis.offset} parent={redis.parent[0]} "
            f"parent_offset={redis.parent[1]} keys={len(redis.keys)} earlier={earlier}\n"
        ).encode()
