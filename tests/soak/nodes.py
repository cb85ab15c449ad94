"""Local nodes from outside: by the command line, supervisord, signals and the Redis protocol.

Nothing here knows how the guard works, so the nodes may belong to a checkout of any version.
"""

import configparser
import json
import os
import shutil
import signal
import socket
import subprocess
import sys
import xmlrpc.client
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from datetime import datetime
from http.client import HTTPException
from pathlib import Path
from typing import Any

import redis
from supervisor.xmlrpc import SupervisorTransport

from redis_ha.cluster.reading.client import connect, send
from redis_ha.errors import TimedOut
from redis_ha.nodes import is_stopped
from redis_ha.nodes.accounts import Phase, read_phase
from redis_ha.nodes.tls import client_context
from redis_ha.places import PROJECT
from redis_ha.wait import now_s, pause_until, wait_until
from tests.contract.inv import TIMEOUT_S, Result, environment, is_failing, logs_folder
from tests.suites.support.local_set import succeeded

RECORDS = PROJECT / "reports" / "soak"
REDIS, SENTINEL, GUARD = "redis", "sentinel", "guard"
MACHINE = (REDIS, SENTINEL, GUARD)
REDIS_PORT, SENTINEL_PORT = 6379, 26379
PROXY_NODE, PROXY_HOST = "app1", 31
MASTER_NAME = "mymaster"
DOWN_AFTER_S = 1
NETWORKS = 250
MIB = 2**20
HANDS_OVER_AFTER_S = 3
"""The guard leaves the crash of a younger master to Sentinel."""


@dataclass(frozen=True)
class Setup:
    """The contents of an inventory.

    Args:
        size: the number of Redis nodes. Further nodes make at least three Sentinels.
        min_replicas: the number of replicas that confirm a write.
        proxy: one more node has a proxy.
        package: a name of `tests.servers`, which selects the server on machines.
    """

    size: int = 3
    min_replicas: int = 1
    users: bool = True
    tls: bool = False
    history: bool = False
    maxmemory_mb: int = 256
    down_after_s: float = DOWN_AFTER_S
    failover_timeout_s: int = 3
    proxy: bool = False
    confirm_writes: bool = True
    package: str = ""
    handover: bool = False

    @property
    def machines(self) -> list[str]:
        return [f"redis{number}" for number in range(1, max(self.size, 3) + 1)]

    @property
    def names(self) -> list[str]:
        """Return the nodes that have a Redis."""
        return self.machines[: self.size]

    def inventory(self, network: str) -> str:
        tables = {
            "local": {"network": f"{network}.0/24"},
            # As in older sets, an application may remove the mark with FUNCTION FLUSH.
            "access": {"users": self.users, "tls": self.tls, "restore": True},
            "redis": {
                "min_replicas_to_write": self.min_replicas,
                "maxmemory": f"{self.maxmemory_mb}mb",
            },
            "sentinel": {
                "quorum": len(self.machines) // 2 + 1,
                "down_after_ms": round(self.down_after_s * 1000),
                "failover_timeout_ms": self.failover_timeout_s * 1000,
                "handover": self.handover,
            },
            "backup": {"history_hours": 1} if self.history else {},
        }
        if not self.confirm_writes:
            tables["proxy"] = {"confirm_writes": False}
        if self.package.startswith("valkey"):
            tables["redis"]["product"] = "valkey"
        elif self.package.startswith("redis-7"):
            tables["docker"] = {"system": "bookworm"}
        nodes = [
            {"name": name, "host": host, "sentinels": [SENTINEL_PORT]}
            | (
                {"roles": [REDIS], "priority": host}
                if name in self.names
                else {"roles": [SENTINEL]}
            )
            for host, name in enumerate(self.machines, 11)
        ]
        if self.proxy:
            nodes.append({"name": PROXY_NODE, "host": PROXY_HOST, "roles": ["proxy"]})
        sections = [*tables.items(), *(("[nodes]", node) for node in nodes)]
        return "".join(
            f"[{title}]\n" + "".join(f"{key} = {json.dumps(table[key])}\n" for key in table)
            for title, table in sections
        )


@dataclass
class Nodes:
    """One environment.

    Args:
        network: the first three bytes of its addresses.
        checkout: the folder whose `./inv` manages it.
        variables: more environment variables of every command.
        provider: other nodes than local ones can only `run` commands.
    """

    setup: Setup
    network: str
    checkout: Path = PROJECT
    variables: Mapping[str, str] = field(default_factory=dict)
    provider: str = "local"
    _log: list[str] = field(default_factory=list)

    @property
    def inventory(self) -> Path:
        return RECORDS / f"soak-{self.network.rpartition('.')[2]}.toml"

    @property
    def folder(self) -> Path:
        return self.checkout / ".state" / self.inventory.stem / self.provider

    @property
    def names(self) -> list[str]:
        return self.setup.names

    def address(self, name: str) -> str:
        host = PROXY_HOST if name == PROXY_NODE else 11 + self.setup.machines.index(name)
        return f"{self.network}.{host}"

    def run(self, task: str, *words: str, timeout_s: float = TIMEOUT_S) -> Result:
        """Run a command with the inventory of the present setup."""
        text = self.setup.inventory(self.network)
        if not (self.checkout / "redis_ha/nodes/kept_defaults.py").exists():
            text = text.replace("restore = true\n", "")
        if not (self.checkout / "redis_ha/guard/handover.py").exists():  # it lacks the key
            text = text.replace("handover = false\n", "")
        self.inventory.write_text(text)
        options = ("--provider", self.provider, "--inventory", str(self.inventory))
        process = subprocess.run(
            [self.checkout / "inv", task, *options, *words],
            cwd=self.checkout,
            env=environment(**self.variables),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            check=False,
            text=True,
            timeout=timeout_s,
        )
        self.log(f"{task} ended with {process.returncode}\n{process.stderr}{process.stdout}")
        return Result(process.returncode, process.stdout, process.stderr)

    def log(self, text: str) -> None:
        self._log.append(f"{datetime.now():%H:%M:%S.%f} {text}")

    def save_logs(self, title: str) -> Path:
        """Copy the logs of all nodes to a folder that outlives them, and return it."""
        folder = RECORDS / title
        folder.mkdir(exist_ok=True)
        for log in self.folder.glob("*/var/log/*.log"):
            shutil.copy(log, folder / f"{log.parents[2].name}-{log.name}")
        (folder / "steps.log").write_text("\n".join(self._log))
        return folder

    def client(
        self, name: str, role: str = REDIS, user: str = "operator", timeout_s: float = 1
    ) -> redis.Redis:
        """Return a client. It also works while the set changes its passwords, users or TLS."""
        secrets = json.loads((self.folder / "secrets.json").read_text())
        has_users = read_phase(self.folder) in (Phase.ADDING, Phase.USERS)
        authority = self.folder / "certificates" / "ca.crt"
        has_tls = authority.exists() and name != PROXY_NODE
        return connect(
            self.address(name),
            REDIS_PORT if role == REDIS else SENTINEL_PORT,
            secrets[f"user_{user}" if has_users else role],
            timeout_s,
            name=None,
            user=user if has_users else None,
            tls=client_context(authority.read_text()) if has_tls else None,
            may_be_plain=True,
        )

    def ask(self, name: str, *words: str, role: str = REDIS, user: str = "operator") -> Any:
        """Return the reply to a command; None for an error, or if the server does not answer."""
        with suppress(redis.RedisError, OSError), self.client(name, role, user) as client:
            return send(client, *words)
        return None

    def info(self, name: str) -> dict[str, Any]:
        return self.ask(name, "INFO") or {}

    def master(self) -> str | None:
        """Return the master as applications find it: a Sentinel names it, and it has that role."""
        by_address = {self.address(name): name for name in self.answering(REDIS)}
        question = ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", MASTER_NAME)
        for machine in self.answering(SENTINEL):
            address, _ = self.ask(machine, *question, role=SENTINEL) or (None, None)
            name = by_address.get(address)
            if name and (self.ask(name, "ROLE") or [""])[0] == "master":
                return name
        return None

    def is_linked(self, name: str) -> bool:
        return self.info(name).get("master_link_status") == "up"

    def answering(self, role: str) -> list[str]:
        """Return the nodes on which a process runs and does not hang."""
        pids = self._pids(self.setup.machines, (role,))
        return [process.partition(":")[0] for process, pid in pids.items() if not _hangs(pid)]

    def pids(self, names: list[str], *roles: str) -> list[int]:
        return list(self._pids(names, roles).values())

    def signal(self, number: signal.Signals, names: list[str], *roles: str) -> None:
        for pid in self.pids(names, *roles):
            with suppress(ProcessLookupError):
                os.kill(pid, number)

    def kill(self, names: list[str], *roles: str) -> None:
        """Kill processes at the same moment. They stay down until `start`."""
        self.signal(signal.SIGSTOP, names, *roles)
        for process in self._pids(names, roles):
            self._supervisor("stopProcess", process, False)
        self._wait_ended(names, roles)

    def interrupt_handover(self, names: list[str], number: int, after_s: float) -> None:
        """Kill Redis, and signal its guard a moment later. supervisord restarts a killed guard."""
        guards = self.pids(names, GUARD)
        for process in self._pids(names, (REDIS,)):
            self._supervisor("stopProcess", process, False)
        pause_until(now_s() + after_s)
        for pid in guards:
            with suppress(ProcessLookupError):
                os.kill(pid, number)
        self._wait_ended(names, (REDIS,))

    def hand_over(self, name: str) -> None:
        """Run the `ExecStop` of a node. It waits while the guard hangs."""
        root = self.folder / name
        files = root / "usr/local/lib/redis-ha/redis-guard", root / "etc/redis/guard.conf"
        with suppress(subprocess.TimeoutExpired):
            command = (sys.executable, "-ES", *files, "hand-over")
            self.log(
                subprocess.run(
                    command, capture_output=True, check=True, text=True, timeout=10
                ).stdout
            )

    def terminate(self, names: list[str], *roles: str) -> None:
        """Stop processes as `systemctl stop` does."""
        self.signal(signal.SIGTERM, names, *roles)
        self.signal(signal.SIGCONT, names, *roles)
        with suppress(TimedOut):
            self._wait_ended(names, roles)
        self.kill(names, *roles)

    def start(self, names: list[str], *roles: str) -> None:
        """Start the processes that do not run, without waiting for them."""
        for name in names:
            for role in roles:
                self._supervisor("startProcess", f"{name}:{role}", False)

    def change_command(self, name: str, old: str, new: str) -> None:
        """Replace a part of the command that starts a Redis. This kills its whole node."""
        path = self.folder / "supervisord.conf"
        before, title, after = path.read_text().partition(f"[program:{name}-{REDIS}]")
        assert old in after
        path.write_text(before + title + after.replace(old, new, 1))
        self.kill([name], *MACHINE)
        assert self._supervisor("reloadConfig")
        assert self._supervisor("removeProcessGroup", name)
        assert self._supervisor("addProcessGroup", name)

    def boot_all(self) -> None:
        """Start all processes after `down`, as machines do before `up` reaches them."""
        if not self._supervisor("getState"):
            config = self.folder / "supervisord.conf"
            program = (sys.executable, "-m", "supervisor.supervisord", "-c", config)
            subprocess.run(program, env=environment(**self.variables), check=True)
            wait_until(lambda: self._supervisor("getState"), what="supervisord", timeout_s=30)
        self.start(self.setup.machines, *MACHINE)

    def _wait_ended(self, names: list[str], roles: tuple[str, ...]) -> None:
        wait_until(
            lambda: self._pids(names, roles),
            accept=lambda pids: not pids,
            what="the processes end",
            timeout_s=10,
            interval_s=0.02,
        )

    def _pids(self, names: list[str], roles: tuple[str, ...]) -> dict[str, int]:
        return {
            f"{process['group']}:{process['name']}": process["pid"]
            for process in self._supervisor("getAllProcessInfo") or ()
            if process["pid"] and process["group"] in names and process["name"] in roles
        }

    def _supervisor(self, method: str, *arguments: object) -> Any:
        """Call supervisord. Return None after `down`, or if the process is in another state."""
        config = configparser.RawConfigParser()
        if not config.read(self.folder / "supervisord.conf"):
            return None
        transport = SupervisorTransport(serverurl=config["supervisorctl"]["serverurl"])
        with (
            suppress(xmlrpc.client.Fault, OSError, HTTPException),
            xmlrpc.client.ServerProxy("http://127.0.0.1", transport=transport) as proxy,
        ):
            return getattr(proxy.supervisor, method)(*arguments)
        return None


def _hangs(pid: int) -> bool:
    with suppress(OSError):
        return is_stopped(Path(f"/proc/{pid}/stat").read_text())
    return True


@contextmanager
def free_network() -> Iterator[str]:
    """Reserve addresses, and with them the name of an environment, against other runs."""
    for number in range(os.getpid(), os.getpid() + NETWORKS):
        network = f"127.60.{number % NETWORKS}"
        with socket.socket() as reservation:
            try:
                reservation.bind((f"{network}.1", REDIS_PORT))
            except OSError:
                continue
            yield network
            return
    raise AssertionError("other runs have all addresses")


@contextmanager
def started(setup: Setup, **options: Any) -> Iterator[Nodes]:
    """Start new nodes, and remove them after the block. The options are those of `Nodes`."""
    RECORDS.mkdir(parents=True, exist_ok=True)
    with free_network() as network:
        nodes = Nodes(setup, network, **options)
        if nodes.folder.exists():  # of a run that was killed
            nodes.run("down", "--purge")
        try:
            succeeded(nodes.run("up"))
            yield nodes
        finally:
            if is_failing():
                nodes.save_logs(logs_folder().name)
            nodes.kill(setup.machines, *MACHINE)
            nodes.run("down", "--purge")
            nodes.inventory.unlink()
