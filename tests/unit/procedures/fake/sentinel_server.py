"""A fake Sentinel of one master. It learns at once, and fails over after `down-after`."""
# ruff: noqa: C901, PLR0911, PLR0912 - one branch for each command

from tests.unit.procedures.fake.config import quoted
from tests.unit.procedures.fake.server import Server
from tests.unit.procedures.fake.world import Refused, Unknown

OF_MASTER = {
    "auth-user": "",
    "auth-pass": "",
    "down-after-milliseconds": "30000",
    "failover-timeout": "180000",
    "parallel-syncs": "1",
    "master-reboot-down-after-period": "0",
    "config-epoch": "0",
}
GLOBAL = {
    "resolve-hostnames": "no",
    "announce-hostnames": "no",
    "announce-ip": "",
    "announce-port": "0",
    "sentinel-user": "",
    "sentinel-pass": "",
}
DEFAULTS = {**OF_MASTER, **GLOBAL, "myid": "", "deny-scripts-reconfig": "yes"}
SHOWN = ("down-after-milliseconds", "failover-timeout", "parallel-syncs", "config-epoch")
LOGINS = {"auth-user", "auth-pass", "sentinel-user", "sentinel-pass"}
INFO_AGE_MS = 720
"""The age of the last INFO from a replica: a moment at which a switchover begins."""


class Sentinel(Server):
    role = "sentinel"

    def __init__(self, machine, process, text):
        self.options, self.replicas, self.peers = dict(DEFAULTS), {}, {}
        self.name = self.master = self.quorum = self.down_since_s = None
        self.promoted_s, self.vote = 0, ("*", 0)
        self.periods_ms, self.other_masters = (10_000, 1000), 0
        super().__init__(machine, process, text)
        self.options["myid"] = self.options["myid"] or f"e{self.pid:039}"

    def read_directive(self, name, values):
        match [name, *values]:
            case ["sentinel", "monitor", master, address, port, quorum]:
                self.name, self.master, self.quorum = master, (address, int(port)), int(quorum)
            case ["sentinel", "known-replica", _, address, port]:
                if (address, int(port)) in self.replicas:
                    raise Refused("Duplicate hostname and port for replica.")
                self.replicas[address, int(port)] = 100
            case ["sentinel", "known-sentinel", _, address, port, myid]:
                self.peers[address, int(port)] = myid
            case ["sentinel", option, *_, value] if option in self.options:
                self.options[option] = value
            case _:
                super().read_directive(name, values)

    def own_lines(self):
        yield "sentinel monitor {} {} {} {}".format(self.name, *self.master, self.quorum)
        for option, value in self.options.items():
            if value != DEFAULTS[option]:
                master = f" {self.name}" if option in OF_MASTER else ""
                yield f"sentinel {option}{master} {quoted(value)}"
        for address, port in self.replicas:
            yield f"sentinel known-replica {self.name} {address} {port}"
        for (address, port), myid in self.peers.items():
            yield f"sentinel known-sentinel {self.name} {address} {port} {myid}"

    @property
    def epoch(self):
        return int(self.options["config-epoch"])

    def redis_at(self, place):
        """Return a Redis that it reaches, None for another."""
        client = self.link(place, self.options["auth-user"], self.options["auth-pass"], "INFO")
        if client:
            client.name, client.flags = f"sentinel-{self.options['myid'][:8]}-pubsub", "P"
        return client and client.server

    def peer_at(self, place):
        password = self.options["sentinel-pass"] or self.settings["requirepass"]
        client = self.link(place, self.options["sentinel-user"], password, "PING")
        if client:
            client.name = f"sentinel-{self.options['myid'][:8]}-cmd"
        return client and client.server

    def voters(self):
        return [self, *filter(None, map(self.peer_at, self.peers))]

    def has_quorum(self, votes):
        return votes >= max(self.quorum, (len(self.peers) + 1) // 2 + 1)

    def tick(self):
        """Watch the servers; say whether it has learned or done anything."""
        before = self._knowledge()
        newest = max(self.voters(), key=lambda sentinel: sentinel.epoch)
        if newest.epoch > self.epoch:
            self._switch(newest.master, newest.epoch)
        if master := self.redis_at(self.master):
            self.down_since_s = None
            self._discover(master)
        else:
            self._wait_for_failover()
        has_acted = self._watch_replicas(master)
        if before == self._knowledge():
            return has_acted
        self.rewrite()
        return True

    def _knowledge(self):
        return self.master, self.epoch, [*self.replicas], dict(self.peers)

    def _discover(self, master):
        for client in master.replicas:
            self.replicas.setdefault((client.address, master.port), 100)
        for other in self.world.servers():
            if other.role == self.role and other is not self and other.master == self.master:
                self.peers[other.machine.address, other.port] = other.options["myid"]

    def _watch_replicas(self, master):
        """Read their priorities. Those with another master get this one, if it is one."""
        has_acted = False
        for place in self.replicas:
            if replica := self.redis_at(place):
                self.replicas[place] = int(replica.settings["replica-priority"])
                if master and master.role == "master" and replica.follows != self.master:
                    has_acted |= self._has_waited() and self._reconfigure(replica, self.master)
        return has_acted

    def _has_waited(self):
        """Return whether it has run long enough to know of a newer configuration."""
        return self.world.now_s > self.start_s + 1

    def _reconfigure(self, redis, place):
        if not redis.users[self.options["auth-user"] or "default"].may("SLAVEOF"):
            return False
        redis.follow(place)
        redis.rewrite()
        return True

    def _wait_for_failover(self):
        self.down_since_s = self.down_since_s or self.world.now_s
        votes = sum(voter.sees_master_down() for voter in self.voters())
        if self.sees_master_down() and self.has_quorum(votes):
            self._promote()

    def sees_master_down(self):
        return self._down_ms() >= 0

    def _down_ms(self):
        silence_s = self.world.now_s - (self.down_since_s or self.world.now_s)
        return int(silence_s * 1000) - int(self.options["down-after-milliseconds"])

    def _promote(self):
        """Make the best replica master; say whether there is one."""
        ranks = [
            (priority, -replica.offset, place)
            for place, priority in self.replicas.items()
            if priority and (replica := self.redis_at(place)) and replica.follows
        ]
        if not ranks or not self._reconfigure(new := self.redis_at(min(ranks)[2]), None):
            return False
        self.promoted_s = self.world.now_s
        self.record("promotes", new.machine.name)
        self._switch(min(ranks)[2], self.epoch + 1)
        return True

    def _hear(self, address, port, epoch):
        master = address, int(port)
        if all(voter.master != master for voter in self.voters()):
            self.record("promotes", self.world.server_at(*master).machine.name)
        if int(epoch) > self.epoch:
            self._switch(master, int(epoch))

    def _switch(self, master, epoch):
        self.replicas[self.master] = 100
        self.replicas.pop(master, None)
        self.master, self.down_since_s, self.options["config-epoch"] = master, None, str(epoch)
        self.rewrite()

    def info(self):
        return {**super().info(), "sentinel_tilt": 0}

    def answer(self, client, words):
        match words:
            case ["SENTINEL", "MYID"]:
                return self.options["myid"]
            case ["SENTINEL", "MASTERS"]:
                return [self._master_entry()] * (1 + self.other_masters)
            case ["SENTINEL", "CONFIG", "GET", "*"]:
                return [word for name in GLOBAL for word in (name, self.options[name])]
            case ["SENTINEL", "CONFIG", "SET", *pairs]:
                self._set(pairs, GLOBAL)
            case ["SENTINEL", "FLUSHCONFIG"]:
                if self.rewrite():
                    self.record("FLUSHCONFIG")
            case ["SENTINEL", "DEBUG", "INFO-PERIOD", info_ms, "PING-PERIOD", ping_ms]:
                self.periods_ms = int(info_ms), int(ping_ms)
            case ["SENTINEL", "IS-MASTER-DOWN-BY-ADDR", _, _, epoch, candidate]:
                if int(epoch) > self.vote[1]:
                    self.vote = candidate, int(epoch)
                return [str(int(self.sees_master_down())), *map(str, self.vote)]
            case ["PUBLISH", "__sentinel__:hello", message]:
                self._hear(*message.split(",")[-3:])
                return 1
            case ["SENTINEL", command, name, *rest] if command not in ("MONITOR", "REMOVE"):
                if name != self.name:
                    raise Refused("ERR No such master with that name")
                return self._about_master([command, *rest])
            case _:
                return super().answer(client, words)
        return "OK"

    def _about_master(self, words):
        match words:
            case ["MASTER"]:
                return self._master_entry()
            case ["GET-MASTER-ADDR-BY-NAME"]:
                return list(map(str, self.master))
            case ["REPLICAS"]:
                # The leader lists the promoted replica until the failover has ended.
                promoted = [self.master] if self.world.now_s < self.promoted_s + 1 else []
                return [self._replica_entry(place) for place in (*self.replicas, *promoted)]
            case ["SENTINELS"]:
                return [self._peer_entry(place) for place in self.peers]
            case ["CKQUORUM"]:
                if not self.has_quorum(votes := len(self.voters())):
                    raise Refused(f"NOQUORUM {votes} usable Sentinels.")
            case ["SET", *pairs]:
                self._set(pairs, {*OF_MASTER, "quorum"})
            case ["RESET"]:
                self.replicas, self.peers = {}, {}
                self.record("RESET")
                return 1
            case ["FAILOVER"]:
                if not self._promote():
                    raise Refused("NOGOODSLAVE No suitable replica to promote")
            case ["FAILOVER", _]:
                raise Refused("ERR wrong number of arguments for 'sentinel|failover' command")
            case _:
                raise Unknown(f"SENTINEL {' '.join(words)}")
        return "OK"

    def _set(self, pairs, known):
        values = dict(zip(pairs[::2], pairs[1::2], strict=True))
        if unknown := values.keys() - known:
            raise Unknown(f"the option {unknown} of a Sentinel")
        self.record("SET", *values)
        self.quorum = int(values.pop("quorum", self.quorum))
        self.options |= values
        if LOGINS & values.keys():
            self.close_links()
        self.rewrite()

    def _master_entry(self):
        return _entry(
            self.master,
            "master",
            self.redis_at(self.master),
            {
                "name": self.name,
                "quorum": self.quorum,
                "num-other-sentinels": len(self.peers),
                **{name: self.options[name] for name in SHOWN},
                **({"s-down-time": self._down_ms()} if self.sees_master_down() else {}),
            },
        )

    def _replica_entry(self, place):
        fields = {"slave-priority": self.replicas.get(place, 1), "info-refresh": INFO_AGE_MS}
        return _entry(place, "slave", self.redis_at(place), fields)

    def _peer_entry(self, place):
        return _entry(place, "sentinel", self.peer_at(place), {"runid": self.peers[place]})


def _entry(place, kind, is_reached, more):
    flags = kind if is_reached else f"s_down,{kind},disconnected"
    fields = {"name": "{}:{}".format(*place), "ip": place[0], "port": place[1], "flags": flags}
    silence_ms = 0 if is_reached else 60_000
    fields |= {"runid": "known", "last-ok-ping-reply": silence_ms, "last-ping-sent": silence_ms}
    return [str(word) for pair in {**fields, **more}.items() for word in pair]
