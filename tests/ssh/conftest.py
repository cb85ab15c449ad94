"""OpenSSH's own server on loopback, with its own keys, accounts and configuration."""

import os
import signal
import socket
import subprocess
from contextlib import ExitStack, closing, contextmanager
from dataclasses import replace

import pytest

from redis_ha import inventory, state
from redis_ha.inventory.hosts import Hosts
from redis_ha.nodes import audit
from redis_ha.nodes.ssh import SshNode
from redis_ha.providers import ssh_keys, ssh_login
from redis_ha.providers.hosts import HostsProvider
from redis_ha.wait import wait_until
from tests import servers
from tests.unit.builders import program

ADDRESS = "127.0.204.1"
PROGRAMS = servers.cache_folder("openssh")
PACKAGES = ("openssh>=10.3", "tcsh", "nss_wrapper")
"""Distributions have an older OpenSSH. nss_wrapper gives the server an account of the tests."""
UID, GID = os.getuid() or 1000, os.getgid() or 1000
AS_USER = () if os.getuid() else ("unshare", "--user", f"--map-user={UID}", f"--map-group={GID}")
"""A server of root would need an account and a folder of the system."""
SERVER = """\
ListenAddress {address}:{port}
HostKey {home}/host
AuthorizedKeysFile {home}/right.pub
TrustedUserCAKeys {home}/ca.pub
SetEnv PATH={home}/bin:/usr/bin:/bin
PidFile none
StrictModes no
PasswordAuthentication no
KbdInteractiveAuthentication no
PerSourcePenalties no
"""
CLIENT = """\
Host server hop
  HostName {address}
  Port {port}
Host server
  User ops
Host *
  UserKnownHostsFile {home}/.ssh/known_hosts
  GlobalKnownHostsFile none
"""


class Machine:
    """A server that accepts the key `right`, and the home folder of both sides."""

    def __init__(self, home, stack):
        self.home, self._stack = home, stack
        with socket.create_server((ADDRESS, 0)) as probe:
            self.port = probe.getsockname()[1]
        self.name = f"[{ADDRESS}]:{self.port}"
        self.keys = {
            name: ssh_keys.ensure_key(home / name)[1] for name in ("host", "right", "wrong", "ca")
        }
        for name, public in self.keys.items():
            self.write(f"{name}.pub", public)
        (home / ".ssh").mkdir()
        self.know("{name} {host}")
        self.configure("IdentityFile {home}/right")
        self.sudo('shift; exec "$@"')

    def fill(self, text):
        places = {"home": self.home, "address": ADDRESS, "port": self.port, "name": self.name}
        return text.format(**places, **self.keys)

    def write(self, name, text):
        (self.home / name).write_text(self.fill(f"{text}\n"))
        (self.home / name).chmod(0o600)

    def know(self, lines):
        self.write(".ssh/known_hosts", lines)

    def configure(self, lines):
        self.write(".ssh/config", f"{lines}\n{CLIENT}")

    def sudo(self, script):
        program(self.home / "bin", "sudo", script)

    def run(self, command, *more):
        """Run a command in the home folder."""
        subprocess.run([*self.fill(command).split(), *more], cwd=self.home, check=True)

    def background(self, *command):
        process = self._stack.enter_context(subprocess.Popen(command))
        self._stack.callback(process.terminate)

    def start(self, lines="", shell="/bin/sh"):
        self.write("sshd_config", SERVER + lines)
        self.write("passwd", f"ops:*:{UID}:{GID}::{self.home}:{shell}")
        self.write("group", f"ops:x:{GID}:")
        self.background(
            *(*AS_USER, "env", f"LD_PRELOAD={PROGRAMS}/lib/libnss_wrapper.so"),
            *(f"NSS_WRAPPER_PASSWD={self.home}/passwd", f"NSS_WRAPPER_GROUP={self.home}/group"),
            *(PROGRAMS / "bin/sshd", "-De", "-f", self.home / "sshd_config"),
        )
        _wait(lambda: ssh_keys.accepts_logins(ADDRESS, self.port), "sshd")

    def agent(self, *keys):
        """Start an agent with keys; return its socket."""
        path = str(self.home / "agent")
        self.background("ssh-agent", "-Da", path)
        add = ("env", f"SSH_AUTH_SOCK={path}", "ssh-add", *keys)
        _wait(lambda: subprocess.run(add, cwd=self.home, check=False).returncode == 0, "ssh-agent")
        return path

    def process_of(self, node):
        """Return the process of this server that has a node's current connection."""
        with node._session.transport().open_session() as channel:
            channel.exec_command("echo $PPID")
            return int(channel.makefile().read())

    @contextmanager
    def silenced(self, node):
        pid = self.process_of(node)
        os.kill(pid, signal.SIGSTOP)
        try:
            yield
        finally:
            os.kill(pid, signal.SIGCONT)

    def openssh_works(self):
        command = ("ssh", "-F", self.home / ".ssh/config", "-oBatchMode=yes", "server", "true")
        return subprocess.run(command, stdin=subprocess.DEVNULL, check=False).returncode == 0

    def provider(self, **settings):
        topology = inventory.load("default")
        spec = replace(topology.node("redis1"), address="192.0.2.11", login="server")
        provider = HostsProvider(replace(topology.with_tables(Hosts(**settings)), nodes=(spec,)))
        ssh = provider.hosts()[0].access
        while ssh:
            self._stack.callback(ssh_login.session(ssh).close)
            ssh = ssh.jump
        return provider

    def node(self, **settings):
        (host,) = self.provider(**settings).hosts()
        node = SshNode(host, host.access, inventory.load("default").processes(host.spec))
        return self._stack.enter_context(closing(node))


def _wait(probe, what):
    wait_until(probe, what=what, timeout_s=30, interval_s=0.01)


@pytest.fixture(scope="session")
def programs():
    servers.fetch_once(PROGRAMS.name, lambda folder: servers.create_conda(folder, *PACKAGES))
    return PROGRAMS / "bin"


@pytest.fixture
def machine(programs, tmp_path_factory, monkeypatch):
    home = tmp_path_factory.mktemp("home")  # short, for the socket of the agent
    monkeypatch.setenv("HOME", str(home))
    monkeypatch.setenv("PATH", str(programs), prepend=os.pathsep)
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    monkeypatch.setattr(state, "STATE", home / "state")
    with ExitStack() as stack:
        yield Machine(home, stack)


@pytest.fixture
def lock_files(tmp_path, monkeypatch):
    monkeypatch.setattr(audit, "LOCK", str(tmp_path / "lock"))
    monkeypatch.setattr(audit, "LOG", str(tmp_path / "log"))
