"""A fake machine as the product sees it: a `Node` with its `Units`."""
# ruff: noqa: C901, PLR0911, PLR0912 - one branch for each command

import json
from contextlib import contextmanager
from io import BytesIO

from redis_ha.errors import CommandFailed, Diagnosis, NotStarted, Unreachable
from redis_ha.nodes import Node, NodeMarks
from redis_ha.proc import LATE, Result
from tests.unit.procedures.fake import guard, rdb
from tests.unit.procedures.fake.machine import DATA
from tests.unit.procedures.fake.modules import MODULES
from tests.unit.procedures.fake.production import LockScript
from tests.unit.procedures.fake.scripts import SCRIPTS, Call
from tests.unit.procedures.fake.world import Refused, Unknown

UPLOAD = "/tmp/redis-ha.upload"
TIMED_OUT = "the test lets this command time out"
MARK = "/run/redis-ha."
UNITS = {"redis": "redis-server.service", "sentinel": "redis-sentinel.service"}


def _succeeds_if(condition, error=""):
    if not condition:
        raise Refused(error)
    return []


class FakeUnits:
    def __init__(self, node):
        self._node = node

    def start(self, unit):
        self._node.require_command("systemctl", "start", unit)
        if not self._node.machine.start(unit):
            raise NotStarted(self._node.why_down(unit))

    def restart(self, unit):
        self._node.require_command("systemctl", "restart", unit)
        self._node.machine.require_gate(unit)
        self._node.machine.restart(unit)
        self.start(unit)
        return unit in self._node.machine.stubborn

    def is_paused(self, unit):
        return unit in self._node.machine.paused

    def resume(self, unit):
        self._node.machine.paused.discard(unit)

    def is_active(self, unit):
        self._node.require_command("systemctl", "is-active", unit)
        return unit in self._node.machine.running

    def active(self, *units):
        return set(filter(self.is_active, units))

    def log_command(self, unit, lines, *, follow):
        return ("journalctl", unit)


class FakeNode(Node):
    is_machine = True

    def __init__(self, machine, spec, processes):
        self._machine, self.spec, self.processes = machine, spec, processes
        self.address, self.bind = machine.address, ("127.0.0.1", machine.address)
        self.units, self._uploads = FakeUnits(self), {}

    @property
    def machine(self):
        if not self._machine.is_reachable:
            raise Unreachable(f"{self.name} does not accept commands")
        return self._machine

    def require_command(self, *argv):
        if not self._machine.world.accepts_command(" ".join([self.name, *argv])):
            raise CommandFailed(self.name, argv, LATE, TIMED_OUT)

    def execute(self, command):
        try:
            self.require_command(*command.argv)
        except CommandFailed:
            return Result(command.argv, LATE, "", TIMED_OUT)
        lines = []
        try:
            for line in self._output(command):
                lines.append(f"{line}\n")
                if command.on_line:
                    command.on_line(line)
        except Refused as error:
            return Result(command.argv, 1, "".join(lines), f"{error}\n")
        return Result(command.argv, 0, "".join(lines))

    def _output(self, command):
        match command.argv:
            case ["bash", "-s", "report", folder, *_]:  # data-disk.sh
                return [f"{self.machine.disk_fault} {folder}"] if self.machine.disk_fault else []
            case ["bash", "-s", "--", *_]:  # hazards.sh
                return []
            case ["env", _, "ip", *_]:
                peers = command.stdin.split()[2::3]
                return [f"{peer} dev eth0 src {self.machine.source} uid 0" for peer in peers]
            case ["bash", "-s", address, port, _]:  # ping.sh
                if not (server := self.machine.world.server_at(address, port)):
                    return ["refused"]
                return ["silent" if server.is_stalled else "tls" if server.has_tls else "plain"]
            case ["bash", script, *words]:
                assert script in self._uploads, f"{script} was not uploaded"
                if (name := script.partition("/provision/")[2]) in self.machine.failing:
                    raise Refused("no space left")
                if not (run := SCRIPTS.get(name)):
                    raise Unknown(f"{self.name}: {script}")
                return run(self.machine, Call(words, self._uploads))
            case ["env", _, "python3", "-I", "-B", folder, module] if module in MODULES:
                request = json.loads(self._uploads[f"{folder}/request.json"])
                return MODULES[module](self.machine, **request)
            case ["setpriv", *_, "hand-over", wanted]:
                return [guard.hand_over(self.machine, wanted)]
            case ["dd", target, *_]:
                command.stdin(content := BytesIO())
                self.machine.files[target.removeprefix("of=")] = content.getvalue()
                self.machine.record("upload")
            case ["install", *_, source, target]:
                self.machine.files[target] = {**self._uploads, "/dev/null": b""}[source]
                self.machine.record("install", target.rpartition("/")[2])
            case ["rm", "-rf" | "-f", *paths]:
                if removed := [path for path in paths if self.machine.remove(path)]:
                    self.machine.record("remove", *removed)
            case ["mkdir" | "chown", *_]:
                pass  # the fake has no empty folders, and no owners
            case words:
                return self._query(words)
        return ()

    def _query(self, words):
        machine = self.machine
        match [words[0].removeprefix("/usr/bin/"), *words[1:]]:
            case ["redis-server", "--version"]:
                return [f"Redis server v={machine.version} sha=0:0"] if machine.has_packages else []
            case ["redis-check-rdb", path]:
                if (keys := rdb.load(machine.files[path])) is None:
                    raise Refused("Can't handle RDB format version")
                return [f"[info] {len(keys)} keys read"]
            case ["du", "-sDm", *_]:
                return ["1"]
            case ["df", "-B1M", "--output=avail", _]:
                return ["Avail", str(machine.free_mib)]
            case ["ls", "-d", folder] | ["realpath", "-m", folder]:
                return [folder]
            case ["ls", folder] | ["ls", "-A", folder]:
                paths = (path.removeprefix(f"{folder}/") for path in machine.below(folder))
                return sorted({path.partition("/")[0] for path in paths})
            case ["find", "-H", folder, note, old_note, "-maxdepth", "2", *_] if folder == DATA:
                return self._data_files(note, old_note)
            case ["find", _, "-maxdepth", "2", "-type", "f", "(", "-name", "*.cut", *_]:
                return [path for path in machine.below(DATA) if path.endswith(".cut")]
            case ["find", "/etc/systemd/system", *_]:
                return []  # it has no VPN
            case ["find", *folders, r"%D %s\n"]:
                paths = (path for folder in folders for path in machine.below(folder.rstrip("/")))
                return [f"1 {len(machine.files[path])}" for path in paths if ".base." in path]
            case ["stat", "-Lc", "%Z", _]:
                return ["0"]  # its program is older than any process
            case ["env", "TZ=UTC", "systemctl", "show", *_]:
                return ["Thu 2026-01-01 00:00:00 UTC"]
            case ["setpriv", *_, "!", "-writable"]:
                return machine.unwritable
            case ["true"] | ["test", "-x", "/usr/bin/redis-server"]:
                return []
            case ["test", path, "-ef", other]:
                return _succeeds_if(path == other)  # it has no links
            case ["test", "-e", path]:
                return _succeeds_if(machine.below(path))
            case ["nft", "list", "table", *_]:
                return _succeeds_if("network" in machine.faults, "No such file or directory")
            case ["cat", "/proc/meminfo", *_]:
                return [f"MemTotal:       {machine.memory_mib << 10} kB", "max"]
            case ["cat", "/proc/net/tcp", *_]:
                return [
                    f"   0: 00000000:{one.port:04X} 00000000:0000 0A 0" for one in machine.servers()
                ]
            case ["printenv", "SSH_CONNECTION"]:
                return [f"{machine.world.operator} 40000 {self.address} 22"]
            case ["journalctl", unit]:
                return [machine.log.get(unit, "")]
            case ["ps", "-C", *_]:
                return [f"redis-server *:{server.port}" for server in machine.servers()]
            case ["ps", "-o", _, pid]:
                servers = machine.servers()
                return [
                    f"redis redis {UNITS[one.process]}" for one in servers if one.pid == int(pid)
                ]
            case ["systemctl", "is-active", "--quiet", *units]:
                return _succeeds_if(any(UNITS.get(name) in units for name in machine.running))
            case ["systemctl", "show", properties, *_] if "FragmentPath" in properties:
                return []  # it has no unit files
            case ["systemctl", "cat", _]:
                return []  # its units have no `ExecStop`
            case ["systemctl", "show", "--property=MainPID", *_, unit]:
                return [str(one.pid) for one in machine.servers() if UNITS[one.process] == unit]
        raise Unknown(f"{self.name}: {' '.join(words)}")

    def _data_files(self, *notes):
        machine = self.machine
        yield from (f"{machine.written_s - 1} {note}" for note in notes if note in machine.files)
        for path in machine.below(DATA):
            if path.endswith(".rdb") and ".replaced-" not in path and "/restore/" not in path:
                yield f"{machine.written_s} {path}"

    def start(self, *argv, sudo):
        _, _, _lock, _log, _time, operator, command, *_ = argv
        return LockScript(self.machine, f"{operator} runs `{command}`")

    def keep_open(self, stream):
        pass

    def path(self, absolute):
        return self.layout.path(absolute)

    def read(self, *paths):
        self.require_command("tar", *paths)
        return {path: self.machine.text(path) for path in paths}

    @contextmanager
    def upload(self, files):
        before = self._uploads
        self._uploads = before | {f"{UPLOAD}/{name}": content for name, content in files.items()}
        try:
            yield UPLOAD
        finally:
            self._uploads = before

    def why_down(self, process):
        reason = self.machine.log.get(process, "stopped")
        return Diagnosis(f"{process} is not running: {reason}", node=self.name)

    def mark(self, name, text, *, survives_restart):
        self.machine.files[f"{MARK}{name}"] = text.encode()

    def unmark(self, name):
        self.machine.remove(f"{MARK}{name}")

    def read_marks(self):
        paths = [path for path in self.machine.files if path.startswith(MARK)]
        marks = {path.removeprefix(MARK): self.machine.text(path) for path in paths}
        uploads = (path for path in self.machine.files if path.startswith("/tmp/redis-ha."))
        return NodeMarks(marks, dict.fromkeys(uploads, self.machine.written_s))

    def close(self):
        pass

    def provision_flags(self):
        return ()

    def service_flags(self):
        return ()
