"""The real guard on a fake machine. Only its `System` is a double."""

import json
from collections import deque
from contextlib import contextmanager
from functools import cache

from redis_ha.guard import main, stream
from redis_ha.guard.config import Config
from redis_ha.guard.disk import ALARM
from redis_ha.guard.loop import Guard
from redis_ha.guard.mark import Mark
from redis_ha.guard.rules import Step
from redis_ha.guard.storage import StorageReport
from redis_ha.roles.guard import CHOSEN, CONFIG, REPLACED, STATE
from tests.unit.procedures.fake.world import Refused

ADOPTED_CONFIG = "/etc/redis-ha/guard.conf"
GUARD_CONFIGS = (CONFIG, ADOPTED_CONFIG)
WAIT_S = 0.25
"""The fake reacts at once. So each wait of a guard counts as this long, to end its loops soon."""


def config_of(machine):
    return _parse(next(filter(None, map(machine.text, GUARD_CONFIGS))))


_parse = cache(Config.parse)


def hand_over(machine, wanted):
    """Return the output of `redis-guard CONFIG hand-over`."""
    system = System(machine, is_command=True)
    result = main.try_handover(config_of(machine), system, wanted)
    system.close()
    machine.world.react()
    return json.dumps(result)


class GuardProcess:
    def __init__(self, machine):
        self.machine, self.world, self.system = machine, machine.world, System(machine)
        self.guard, self._calm = Guard(config_of(machine), self.system), None
        # Like the fence, the catch-up needs a thread beside the loop. The simulation runs both.
        self.guard._catch_up.observe = lambda _: None

    @property
    def is_stalled(self):
        """Return True while it waits for its Redis."""
        return any(
            server.is_stalled for server in self.machine.servers() if server.process == "redis"
        )

    def tick(self):
        """Return whether anything has changed. A guard in a state that lasts is spared the look."""
        before = self._state()
        if self.machine.is_locked or before == self._calm:
            return False
        self.guard.tick()
        if before and not self.system.has_own_connection:  # it may try with or without TLS now
            self.guard.tick()
        after = self._state()
        is_calm = self.guard.action.step in (Step.LEAD, Step.FOLLOW) or not after
        self._calm = after if before == after and is_calm else None
        return before != after

    def _state(self):
        if not (redis := self.machine.running.get("redis")):
            return ()
        names = ("masteruser", "masterauth", "replica-priority", "replicaof")
        sentinels = [one.epoch for one in self.world.servers() if one.role == "sentinel"]
        links = redis.is_linked, len(redis.replicas), self.system.own_name
        moment = int(self.world.now_s), CHOSEN in self.machine.files, self.guard.action.step
        return [*map(redis.settings.get, names)], redis.offset, links, sentinels, moment

    def stop(self):
        self.guard.end()
        self.system.close()


class System:
    """It is also the disk, the kept files and the history, which keeps nothing."""

    def __init__(self, machine, *, is_command=False):
        self.machine, self.world, self._is_command = machine, machine.world, is_command
        self.disk = self.replaced = self.history = self.storage = self
        self.streams, self._waited_s = {}, 0

    @property
    def own_name(self):
        own = self.streams.get(self.machine.running.get("redis"))
        return own.client.name if own and own.client.is_open else None

    @property
    def has_own_connection(self):
        return self.own_name is not None

    def close(self):
        for one in self.streams.values():
            one.close()

    def monotonic(self):
        return self.world.now_s + self._waited_s

    def time(self):
        return self.world.epoch_s

    def sleep(self, seconds):
        self._waited_s += WAIT_S if seconds else 0
        if self._is_command:
            self.world.settle()
        elif redis := self.machine.running.get("redis"):
            redis.tick()

    def connect(self, place, ca, timeout_s, is_hurried):
        if not (server := self.world.server_at(*place)):
            raise ConnectionRefusedError("Connection refused")
        if server.has_tls != bool(ca):
            raise ConnectionResetError("Connection reset by peer")
        self.streams = {other: one for other, one in self.streams.items() if one.client.is_open}
        self.streams[server] = Stream(self, server.open(self.machine.address))
        return self.streams[server]

    def start_thread(self, work):
        work()

    def random_id(self):
        return str(self.world.next_id())

    @contextmanager
    def lock(self):
        self.machine.is_locked = True
        try:
            yield
        finally:
            self.machine.is_locked = False

    def log(self, message, event=""):
        self.machine.guard_log.append(message)

    def _nothing(self, *_):
        return ()

    beat = follow = interrupt = prune = _nothing

    def holds_undo_files(self, _):
        return False

    # The disk

    def read(self, name):
        return self.machine.text(f"{STATE}/{name}")

    def write(self, name, text):
        self.machine.files[f"{STATE}/{name}"] = text.encode()

    def remove(self, name):
        self.machine.files.pop(f"{STATE}/{name}", None)

    def names(self, folder):
        start = f"{STATE}/{folder}/"
        return [path.removeprefix(start) for path in self.machine.files if path.startswith(start)]

    def age_s(self, name):
        return 0

    def free_percent(self, settings):
        return -1

    def free_mib_now(self, settings):
        return -1

    def check(self, info, settings):
        return StorageReport()

    def marks(self, settings):
        """In the fake, each write has its mark at once."""
        redis = self.machine.running.get("redis")
        return [(Mark.parse(redis and redis.mark), 0), (None, 0)]

    def keep(self, settings, *, alarms):
        files, name = self.machine.files, f"appendonlydir.replaced-{self.world.next_id()}"
        files[f"{settings['dir']}/{name}"] = files[self.machine.running["redis"].data_path]
        files[f"{REPLACED}/{name}"] = b""
        if alarms:
            files[f"{REPLACED}/{name}{ALARM}"] = b""
        return name

    def counts(self):
        names = self.names(REPLACED.rpartition("/")[2])
        alarms = sum(name.endswith(ALARM) for name in names)
        return len(names) - alarms, alarms


class Stream:
    """A connection of a guard. Its commands are no events of the world."""

    def __init__(self, system, client):
        self._system, self.client = system, client
        self._commands, self._replies = deque(), deque()

    def send(self, commands):
        self._commands.extend(commands)
        if commands[0][0] != "WAIT":  # it blocks until the guard wants its reply
            self._execute()

    def _execute(self):
        while self._commands and self.client.is_open and not self.client.server.is_stalled:
            words = [*map(str, self._commands.popleft())]
            with self._system.world.unrecorded():
                try:
                    self._replies.append(self.client.server.execute(self.client, words))
                except Refused as error:
                    self._replies.append(stream.Refused(str(error)))

    def receive(self, count, timeout_s):
        self._execute()
        if len(self._replies) < count and self.client.is_open:
            self._system.sleep(timeout_s)
            raise TimeoutError("timed out")
        if len(self._replies) < count:
            raise ConnectionError("the server has closed the connection")
        return [self._replies.popleft() for _ in range(count)]

    def wait_closed(self, timeout_s):
        if timeout_s:
            self._system.sleep(timeout_s)
        return not self.client.is_open

    def close(self):
        self.client.close()
