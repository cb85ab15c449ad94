"""A fake guard. It has the rules and the memory of the real one, and needs no connections."""

from redis_ha.guard.mark import Mark
from redis_ha.guard.memory import Memory
from redis_ha.guard.priority import MAINTENANCE
from redis_ha.guard.rules import NEVER, PREFERRED, Step, decide
from redis_ha.guard.view import ALL, HELD, NO_MASTER, Report, Sentinel, Server, View, released_user
from redis_ha.roles.guard import ADOPTED_CONFIG, CHOSEN, CONFIG, NOTE, REPLACED, STATE

GUARD_CONFIGS = (CONFIG, ADOPTED_CONFIG)
NOWHERE = (NO_MASTER[0], int(NO_MASTER[1]))


def hold(redis):
    if not redis.is_held:
        redis.settings["masteruser"] = f"{HELD}:{redis.settings['masteruser']}"
    redis.settings["masterauth"] = redis.settings["masterauth"] or HELD


def seen(redis):
    names = [client.name for client in redis.clients]
    return Server.of(redis.machine.address, redis.info(), redis.mark, names)


class Guard:
    def __init__(self, machine):
        text = next(filter(None, map(machine.text, GUARD_CONFIGS)))
        self.machine, self.world, self.client = machine, machine.world, None
        self.settings = dict(line.partition(" ")[::2] for line in text.splitlines())
        self.memory = Memory(Mark.parse(machine.text(NOTE)))
        self.situation = self.since_s = self.step = self.wanted = self.calm = None

    def tick(self):
        """Look, decide and act; say whether anything has changed."""
        redis = self.machine.running.get("redis")
        if not redis or not self._is_connected(redis) or self.calm == self._state(redis):
            return False
        before = self._state(redis)
        hold(redis)
        own = self._observe(redis)
        action = decide(self._view(redis, own))
        self.step, may_lead = action.step, own.report.is_eligible or own.is_chosen
        if self.wanted != (wanted := (redis.pid, action.priority if may_lead else NEVER)):
            self.wanted, redis.settings["replica-priority"] = wanted, str(wanted[1])
        self._act(redis, action)
        after = self._state(redis)
        self.calm = after if before == after and self.step in (Step.LEAD, Step.FOLLOW) else None
        return before != after

    def _state(self, redis):
        names = ("masteruser", "masterauth", "replica-priority", "replicaof")
        sentinels = [one.epoch for one in self.world.servers() if one.role == "sentinel"]
        links = redis.is_linked, len(redis.replicas), self.client.name
        moment = int(self.world.now_s), CHOSEN in self.machine.files
        return [*map(redis.settings.get, names)], redis.offset, links, sentinels, moment

    def stop(self):
        if self.client and self.client.is_open:
            if self.client.server.is_linked or self.step is Step.LEAD:
                self._release(self.client.server)
            self.client.close()

    def _is_connected(self, redis):
        if not (self.client and self.client.is_open):
            login = self.settings.get("user"), self.settings["password"]
            is_able = self._speaks_to(redis)
            self.client = redis.accept(self.machine.address, *login) if is_able else None
        return self.client is not None

    def _speaks_to(self, server):
        return "ca" in self.settings if server.has_tls else self.settings.get("tls") != "only"

    def _observe(self, redis):
        """Write the note and publish the report; return the server with it."""
        own, files = seen(redis), self.machine.files
        if (situation := (redis.pid, own.is_master, own.is_linked)) != self.situation:
            self.situation, self.since_s = situation, self.world.now_s
        self.memory.observe(own, self.world.now_s)
        if self.memory.note:
            files[NOTE] = str(self.memory.note).encode()
        if own.is_linked or (self.step is Step.LEAD and own.replicas):
            files.pop(CHOSEN, None)
        entries = sorted(
            path.rpartition("/")[2] for path in self.machine.below(f"{STATE}/{MAINTENANCE}")
        )
        is_moving = own.is_linked or own.replicas
        report = Report(
            tail=-1 if is_moving else 0,  # each write has its mark at once
            is_exact=not is_moving,
            note=self.memory.lost(own),
            had=self.memory.had(own),
            is_eligible=self.settings["priority"] != "0" and not {ALL, own.address} & {*entries},
            maintenance="+".join(entries),
            is_chosen=CHOSEN in files,
        )
        self.client.name = str(report)
        return own._replace(report=report)

    def _reached(self, places, prefix=""):
        """Yield the servers that accept its login."""
        user = self.settings.get(f"{prefix}user", "default")
        for place in places:
            server = self.world.server_at(*place.split(":"))
            if server and self._speaks_to(server) and user in server.users:  # noqa: SIM102
                if server.users[user].accepts(self.settings[f"{prefix}password"]):
                    yield server

    def _view(self, redis, own):
        settings = self.settings
        places = [f"{address}:{settings['port']}" for address in settings["servers"].split()]
        sentinels = settings["sentinels"].split()
        others = () if own.is_linked else self._reached(places)
        servers = (own, *(seen(other) for other in others if other is not redis))
        order = settings["servers"].split().index
        return View(
            servers=tuple(sorted(servers, key=lambda server: order(server.address))),
            size=len(places),
            min_replicas=int(redis.settings["min-replicas-to-write"]),
            sentinels=tuple(map(self._sentinel, self._reached(sentinels, "sentinel_"))),
            sentinel_count=len(sentinels),
            address=own.address,
            waited_s=self.world.now_s - self.since_s,
            down_after_s=int(settings["down_after_ms"]) / 1000,
            now_ms=int(self.world.epoch_s * 1000),
            is_durable=settings["appendonly"] == "yes",
        )

    def _sentinel(self, sentinel):
        down_after_ms = int(sentinel.options["down-after-milliseconds"])
        priorities = sentinel.replicas.items()
        return Sentinel(
            f"{sentinel.machine.address}:{sentinel.port}",
            sentinel.master[0],
            sentinel.epoch,
            is_down=sentinel.sees_master_down(),
            is_patient=down_after_ms > int(self.settings["down_after_ms"]),
            preferred=tuple(place[0] for place, priority in priorities if priority == PREFERRED),
        )

    def _act(self, redis, action):
        if action.step is Step.LEAD:
            old = Mark.parse(redis.mark)
            if (
                redis.is_dirty
                or not old
                or old._replace(time_ms=action.mark.time_ms) != action.mark
            ):
                redis.write_mark(str(action.mark))
        elif action.step is Step.JOIN:
            self._join(redis, action)
        elif action.step in (Step.RESUME, Step.STEP_DOWN):
            redis.follow(None if action.step is Step.RESUME else NOWHERE)
        elif action.step is Step.ASK:
            command = ["SENTINEL", "FAILOVER", self.settings["master_name"]]
            self.world.server_at(*action.target.split(":")).answer(None, command)

    def _join(self, redis, action):
        files, old = self.machine.files, self.machine.files.get(redis.data_path)
        self.memory.join()
        self._release(redis)
        redis.follow((action.target, int(self.settings["port"])))
        redis.tick()
        hold(redis)
        if redis.is_linked and action.keeps:
            name = f"appendonlydir.replaced-{self.world.next_id()}"
            files[f"{redis.settings['dir']}/{name}"], files[f"{REPLACED}/{name}"] = old, b""
            files |= {f"{REPLACED}/{name}.alarm": b""} if action.alarms else {}
        if redis.is_linked and action.mark:
            self.world.server_at(*redis.follows).write_mark(str(action.mark))

    def _release(self, redis):
        settings, user = redis.settings, self.settings.get("replica_user", "")
        settings["masteruser"] = released_user(settings["masteruser"], user)
        settings["masterauth"] = "" if settings["masterauth"] == HELD else settings["masterauth"]
