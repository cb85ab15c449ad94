"""A fake Redis: settings, keys and replication. A replica with a link has all data at once."""
# ruff: noqa: C901, PLR0911, PLR0912 - one branch for each command

import fnmatch

from tests.unit.procedures.fake import config, rdb
from tests.unit.procedures.fake.server import Server
from tests.unit.procedures.fake.world import Refused

HIDDEN = ("key-load-delay", "loading-process-events-interval-bytes")
"""`CONFIG GET` has these settings only by their full name."""
NO_HISTORY = "0" * 40
WRITE_BYTES = 50
ONLY_KILL = "You can only call SCRIPT KILL or SHUTDOWN NOSAVE."
SERVE_STALE = "replica-serve-stale-data"
NEEDS_LINK = ("PING", "EXISTS", "BGSAVE", "BGREWRITEAOF", "SYNC")
"""Without that setting, a replica refuses these commands while its link is down."""


class Redis(Server):
    def __init__(self, machine, process, text):
        super().__init__(machine, process, text)
        content = machine.files.get(self.data_path, rdb.dump({}))
        self.keys = rdb.load(content)
        if self.keys is None:
            raise Refused("Can't handle RDB format version")
        self.history, self.offset, self.parent = self._new_history(), 0, (NO_HISTORY, -1)
        self.script = None
        """The script that keeps it busy: `reads` or `writes`."""
        self.has_synced, self.paused_until_s = False, 0
        self.mark, self.changes, self.has_backlog = rdb.mark_of(content), 0, False

    def _new_history(self):
        return f"f{self.world.next_id():039}"

    @property
    def data_path(self):
        settings = self.settings
        base = f"{settings['appenddirname']}/{settings['appendfilename']}.1.base.rdb"
        name = base if settings["appendonly"] == "yes" else settings["dbfilename"]
        return f"{settings['dir']}/{name}"

    def save(self):
        self.machine.files[self.data_path] = rdb.dump(self.keys, self.mark)
        self.machine.written_s = self.world.epoch_s

    @property
    def follows(self):
        address, _, port = self.settings["replicaof"].partition(" ")
        return (address, int(port)) if address else None

    @property
    def role(self):
        return "slave" if self.follows else "master"

    @property
    def is_linked(self):
        client = self.links.get(self.follows)
        return bool(client and client.is_open)

    @property
    def is_held(self):
        return self.settings["masteruser"].partition(":")[0] == "held"

    def hold(self):
        """Do what `hold.sh` does to an adopted server."""
        if not self.is_held:
            self.settings["masteruser"] = f"held:{self.settings['masteruser']}"
        self.settings["masterauth"] = self.settings["masterauth"] or "held"

    @property
    def replicas(self):
        return [client for client in self.clients if client.flags == "S"]

    def follow(self, place):
        """Become the replica of an address and a port, or master for None."""
        if place == self.follows:
            return
        if place is None:
            self.parent, self.history = (self.history, self.offset + 1), self._new_history()
        self.settings["replicaof"] = " ".join(map(str, place or ()))
        self.close_links()

    def tick(self):
        """Copy the data of the master; say whether anything has changed."""
        if not self.follows or (self.is_held and not self.is_linked):
            return False
        login = self.settings["masteruser"], self.settings["masterauth"]
        if not (client := self.link(self.follows, *login, needs="PSYNC")):
            return False
        master = client.server
        is_same = (self.history, self.offset) == (master.history, master.offset)
        if client.flags == "S" and (is_same or self.machine.is_behind):
            return False
        if self.history == master.parent[0]:  # a partial resync
            self.parent = master.parent
        client.flags, self.has_synced, self.mark = "S", True, master.mark
        self.has_backlog = master.has_backlog = True
        self.keys, self.history, self.offset = dict(master.keys), master.history, master.offset
        self.save()
        return True

    def write(self, key, value):
        self._require_writes()
        self.keys[key] = value
        self.write_mark(self.mark)

    def _require_writes(self):
        if self.follows:
            raise Refused("READONLY You can't write against a read only replica.")
        if len(self.replicas) < int(self.settings["min-replicas-to-write"]):
            raise Refused("NOREPLICAS Not enough good replicas to write.")

    def write_mark(self, mark):
        self.mark, self.changes = mark, self.changes + 1
        self.offset += WRITE_BYTES
        self.save()

    def execute(self, client, words):
        if self.script and words[0] not in ("AUTH", "SCRIPT"):
            raise Refused(f"BUSY Redis is busy running a script. {ONLY_KILL}")
        is_stale = self.follows and not self.is_linked
        if is_stale and words[0] in NEEDS_LINK and self.settings[SERVE_STALE] == "no":
            raise Refused(f"MASTERDOWN Link with MASTER is down and {SERVE_STALE} is set to 'no'.")
        if client.queued is None or words in (["EXEC"], ["DISCARD"]):
            return super().execute(client, words)
        if words[0] == "DEL":  # a server checks a write when it queues it
            self._require_writes()
        client.queued.append(words)
        return "QUEUED"

    def answer(self, client, words):
        match words:
            case ["MULTI"]:
                client.queued = []
            case ["DISCARD"]:
                client.queued = None
            case ["EXEC"]:
                commands, client.queued = client.queued, None
                return [self._reply_or_error(client, command) for command in commands]
            case ["CONFIG", "GET", *patterns]:
                names = [name for pattern in patterns for name in self._names(pattern)]
                return [word for name in names for word in (name, self.settings[name])]
            case ["CONFIG", "SET", *pairs]:
                self._config_set(dict(zip(pairs[::2], pairs[1::2], strict=True)))
            case ["CONFIG", "REWRITE"]:
                if self.rewrite():
                    self.record(*words)
            case ["CLIENT", "PAUSE", duration_ms, "WRITE"]:
                self.paused_until_s = self.world.now_s + int(duration_ms) / 1000
                self.record("CLIENT PAUSE")
            case ["CLIENT", "UNPAUSE"]:
                self.paused_until_s = 0
                self.record(*words)
            case ["REPLICAOF", address, port]:
                self.follow(None if address == "NO" else (address, int(port)))
                self.record(*words)
            case ["SET", key, value]:
                self.write(key, value)
                self.record("SET", key)
            case ["FUNCTION", "LOAD", "REPLACE", code]:
                self._require_writes()
                self.write_mark(code.split("return '")[1].split("'")[0])
                return "redis_ha"
            case ["CLIENT", "KILL", "TYPE", "master"]:
                self.close_links()
                return 1
            case ["FUNCTION", "DELETE", "redis_ha"]:
                self.write_mark(None)
                self.record(*words)
            case ["SCRIPT", "KILL"]:
                if self.script == "writes":
                    raise Refused("UNKILLABLE Sorry the script already executed write commands")
                self.script = None
            case ["UNLINK", *names]:
                found = [self.keys.pop(name) for name in names if name in self.keys]
                self.write_mark(self.mark)
                return len(found)
            case ["BGREWRITEAOF"]:
                self.record(*words)
            case ["BGSAVE"]:
                path = f"{self.settings['dir']}/{self.settings['dbfilename']}"
                self.machine.files[path] = rdb.dump(self.keys, self.mark)
                self.record(*words)
            case _:
                return self._read(client, words)
        return "OK"

    def _read(self, client, words):
        match words:
            case ["ROLE"] if self.follows:
                state = "connected" if self.is_linked else "connect"
                return ["slave", *self.follows, state, self.offset if self.is_linked else -1]
            case ["ROLE"]:
                place = str(self.port), str(self.offset)
                return ["master", self.offset, [[one.address, *place] for one in self.replicas]]
            case ["EXISTS", *names]:
                return sum(name in self.keys for name in names)
            case ["SCAN", "0", "MATCH", pattern, "COUNT", _]:
                return ["0", fnmatch.filter(self.keys, pattern)]
            case ["WAIT", _, _]:
                return len(self.replicas)
            case ["PUBSUB", "NUMSUB", channel]:
                return [channel, sum(one.flags == "P" for one in self.clients)]
            case ["FCALL_RO", "redis_ha_mark", "0"]:
                if not self.mark:
                    raise Refused("ERR Function not found")
                return self.mark
            case ["FUNCTION", "LIST", "LIBRARYNAME", "redis_ha"]:
                return [["library_name", "redis_ha"]] if self.mark else []
            case ["REPLCONF", "rdb-only", "1"]:
                return "OK"
            case ["SYNC"]:
                self.record("SYNC")
                return rdb.dump(self.keys, self.mark)
        return super().answer(client, words)

    def _names(self, pattern):
        if pattern in self.settings:
            return [pattern]
        return [name for name in fnmatch.filter(self.settings, pattern) if name not in HIDDEN]

    def _reply_or_error(self, client, words):
        try:
            return self.execute(client, words)
        except Refused as error:
            return error

    def _config_set(self, values):
        """Set all values or none. A present value changes nothing; files of TLS are read again."""
        for name in values:
            if name not in self.settings:
                raise Refused(
                    f"ERR Unknown option or number of arguments for CONFIG SET - '{name}'"
                )
            if name in config.IMMUTABLE:
                raise Refused(
                    f"ERR CONFIG SET failed (possibly related to argument '{name}') - can't set "
                    "immutable config"
                )
        before = dict(self.settings), self._pair, self._trusted
        for name, value in values.items():
            if config.value_of(value) != self.settings[name]:
                self.set(name, value)
        try:
            if any(name.startswith("tls-") for name in values):
                self.load_certificates()
        except Refused:
            self.settings, self._pair, self._trusted = before
            raise
        if "appendonly" in values:
            self.save()
        if before != (self.settings, self._pair, self._trusted):
            self.record("CONFIG SET", *values)

    def info(self):
        keys = {"db0": f"keys={len(self.keys)},expires=0"} if self.keys else {}
        return {
            **super().info(),
            "run_id": f"a{self.pid:07}{'0' * 32}",
            "used_memory_dataset": 0,
            "repl_backlog_active": int(self.has_backlog),
            "loading": 0,
            "rdb_changes_since_last_save": self.changes,
            "aof_enabled": int(self.settings["appendonly"] == "yes"),
            **dict.fromkeys(("aof_rewrite_in_progress", "aof_rewrite_scheduled"), 0),
            **dict.fromkeys(("aof_last_bgrewrite_status", "rdb_last_bgsave_status"), "ok"),
            **dict.fromkeys(("rdb_bgsave_in_progress", "aof_buffer_length"), 0),
            "aof_last_write_status": "ok",
            "role": self.role,
            **(self._replica_info() if self.follows else {}),
            **self._master_info(),
            **keys,
        }

    def _replica_info(self):
        down = {"master_link_down_since_seconds": 1 if self.has_synced else -1}
        return {
            "master_host": self.follows[0],
            "master_port": self.follows[1],
            "master_link_status": "up" if self.is_linked else "down",
            "master_sync_in_progress": 0,
            "slave_repl_offset": self.offset,
            "slave_priority": self.settings["replica-priority"],
            **({} if self.is_linked else down),
        }

    def _master_info(self):
        replicas, is_limited = self.replicas, self.settings["min-replicas-to-write"] != "0"
        state = f"port={self.port},state=online,offset={self.offset},lag=0"
        return {
            "connected_slaves": len(replicas),
            **({"min_slaves_good_slaves": len(replicas)} if is_limited else {}),
            **{f"slave{at}": f"ip={one.address},{state}" for at, one in enumerate(replicas)},
            "master_replid": self.history,
            "master_replid2": self.parent[0],
            "master_repl_offset": self.offset,
            "second_repl_offset": self.parent[1],
        }
