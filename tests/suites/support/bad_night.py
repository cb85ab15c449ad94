"""An operator whose connections fail in the middle of a command, and a colleague who is waiting."""

import re
import socket
import subprocess
import sys
import time
from collections import Counter
from contextlib import ExitStack, contextmanager, suppress
from threading import Event, Thread

from redis_ha.errors import RedisHaError
from redis_ha.nodes import LOOPBACK, audit
from redis_ha.providers import ssh_keys
from redis_ha.wait import poll, wait_until
from tests.contract.inv import COMMAND, environment
from tests.suites.support.machines import JUMP, NAME, USER, container, docker, freeze
from tests.suites.support.team import Application, succeeded

SHORT_TIMERS = (sys.executable, "-m", "tests.suites.support.short_timers")
ALLOW = '["failover", "restart", "restore", "down", "write-and-read"]'
TABLES = '[access]\ntls = true\n[redis]\ndatabases = {}\nmaxmemory = "{}mb"\n'
ENDS_S = 180
CONFIRM = f"--confirm {NAME}"
TASKS = {  # the arguments, and roughly the number of steps
    "up": ("", 250),
    "provision.all": ("", 500),
    "restart": ("--rolling", 300),
    "restore": (CONFIRM, 200),
    "certificates.renew": ("", 120),
    "switchover": ("", 40),
    "secrets.rotate": ("--only operator", 400),
    "down": (CONFIRM, 60),
    "maintenance": ("redis3 on", 40),
    "upgrade": ("", 200),
    "heal": ("", 80),
    "backup": ("--to {folder}", 30),
    "reset-master": ("", 30),
    "provision.redis": ("", 120),
    "provision.sentinel": ("", 80),
    "provision.guard": ("", 40),
    "failover": (f"--load 0.1 {CONFIRM}", 100),
    "hosts": ("", 8),
    "write-and-read": (CONFIRM, 30),
    "secrets.recover": ("", 150),
}
LEFT_OUT = {
    "they change only this machine": "init test ci monitor report engine vagrant commander "
    "secrets.export secrets.import",
    "they run the user's commands, or only a load": "connect shell run benchmark",
    "it repeats `failover`": "drill",
    "they need other nodes": "adopt leave typo3 provision.commander provision.proxy provision.web "
    "provision.monitor provision.site provision.typo3",
}


class Line:
    """The operator's way to the jump host: a relay that can close or silence its connections."""

    def __init__(self, address):
        self._listener = socket.create_server((LOOPBACK, 0))
        self.port = self._listener.getsockname()[1]
        self._sockets, self._silence = [], Event()
        Thread(target=self._serve, args=(address,), daemon=True).start()

    def _serve(self, address):
        with suppress(OSError):
            while True:
                pair = self._listener.accept()[0], socket.create_connection((address, 22))
                self._sockets += pair
                for ends in (pair, pair[::-1]):
                    Thread(target=_copy, args=(*ends, self._silence), daemon=True).start()

    @contextmanager
    def silenced(self):
        """Drop all data. The servers never learn that the connections of this time have ended."""
        self._silence.set()
        try:
            yield
        finally:
            self._silence = Event()

    def disconnect(self):
        sockets, self._sockets = self._sockets, []
        for connection in sockets:
            with connection, suppress(OSError):
                connection.shutdown(socket.SHUT_RDWR)

    def close(self):
        self._sockets.append(self._listener)
        self.disconnect()


def _copy(source, target, silence):
    with suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while (data := source.recv(1 << 16)) and not silence.is_set():
            target.sendall(data)
    with suppress(OSError):
        if not silence.is_set():
            target.shutdown(socket.SHUT_RDWR)


class Command:
    """A running command. Its steps are the calls that `--debug` shows after its logins."""

    def __init__(self, process, log):
        self.process, self._log = process, log

    @property
    def output(self):
        return self._log.read_text()

    @property
    def messages(self):
        return "\n".join(line for line in self.output.splitlines() if not line[:2].isdigit())

    @property
    def steps(self):
        return len(re.findall(r"(?<!here: ssh)(?<!login): started\n", self.output))

    def has_ended(self):
        return self.process.poll() is not None

    def reaches(self, condition):
        """Wait for a condition; return False if the command ends first."""
        wait_until(
            lambda: condition() or self.has_ended(), what="the step", timeout_s=600, interval_s=0.05
        )
        return not self.has_ended()


class Night:
    """A set with TLS on existing machines, and an application that writes to it."""

    def __init__(self, machines, line):
        self.machines, self.line, self._edits = machines, line, Counter()
        self.servers = [node for node in machines.environment.nodes.values() if node.name != JUMP]
        self.application = Application([machines.addresses[node.name] for node in self.servers])
        self.edit()
        machines.accept_host_keys()
        key = ssh_keys.ensure_key(machines.environment.folder / f"host_{JUMP}_ed25519")[1]
        with (self.inv.folder / "known_hosts").open("a") as file:
            file.write(f"[{LOOPBACK}]:{line.port} {key}\n")

    def edit(self, key="maxmemory"):
        """Write the inventory with a higher value. That of `databases` restarts each Redis."""
        self._edits[key] += 1
        tables = TABLES.format(18 + self._edits["databases"], 256 + self._edits["maxmemory"])
        self.inv = self.machines.inventory(tables, jump=f"{LOOPBACK}:{self.line.port}", allow=ALLOW)

    def run(self, *words):
        """Run a command as soon as the lock of an earlier one has ended."""
        result = poll(
            lambda: self.inv(*words),
            accept=lambda result: "is locked" not in result.err,
            timeout_s=ENDS_S,
            interval_s=5,
        )
        return succeeded(result)

    @contextmanager
    def started(self, words, log, *, has_real_timers=False):
        program = ("env", "--default-signal=INT", *(COMMAND if has_real_timers else SHORT_TIMERS))
        argv = (*program, *words, "--debug", *self.inv.options)
        with (
            log.open("w") as file,
            subprocess.Popen(
                argv, env=environment(), stdin=subprocess.DEVNULL, stdout=file, stderr=file
            ) as process,
        ):
            try:
                yield Command(process, log)
            finally:
                process.kill()

    @contextmanager
    def fault(self, name, node):
        """Cause a fault during the block; yield the machines that a colleague reaches."""
        with ExitStack() as healing:
            if name == "freeze":
                target = container(self.machines.environment, node)
                freeze(target)
                healing.callback(docker, "unpause", target)
            elif name == "silence":
                healing.enter_context(self.line.silenced())
            else:
                self.line.disconnect()
            yield [other for other in self.servers if name != "freeze" or other is not node]


def intervene(command, nodes):
    """Take the lock if it is free, and check that the command then changes nothing more."""
    with suppress(RedisHaError), audit.locked(nodes):
        since_s = time.time()
        command.process.wait(ENDS_S)
        assert not root_commands(nodes, since_s)


def root_commands(nodes, since_s):
    """Return what sudo has logged for the operator, except for reads and requests for the lock."""
    journal = ("journalctl", "--output=cat", "--identifier=sudo", f"--since=@{since_s:.3f}")
    lines = (line for node in nodes for line in node.run(*journal, sudo=True).stdout.splitlines())
    return [
        line
        for line in lines
        if f"{USER} :" in line and " timeout " in line and "tar -c" not in line
    ]
