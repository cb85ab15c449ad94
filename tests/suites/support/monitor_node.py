"""An operator whose inventory has nodes with the role `monitor`."""

import json
import re
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass

from redis_ha import state
from redis_ha.wait import now_s, pause_until, wait_until
from tests.contract.inv import COMMAND, Result, environment
from tests.options.checklist import record
from tests.suites.support import FILES
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import JUMP, NAME, Machines, container, docker, shell

APPLICATION = "application"
MONITOR = """[monitor]\nnotify = '''printf '%s\\0' "$1" >>messages # TOKEN'''\n"""
SILENCE_S = 50
"""By then, a problem would have sent its message."""


@dataclass
class Operator:
    machines: Machines
    program: tuple[str, ...] = COMMAND
    name: str = NAME

    @property
    def inventory(self):
        return self.machines.folder / f"{self.name}.toml"

    @property
    def home(self):
        return f"/var/lib/redis-ha-{self.name}"

    @property
    def state(self):
        is_checkout = self.program == COMMAND
        return (state.STATE if is_checkout else self.machines.folder / ".state") / self.name

    def accept_host_keys(self):
        self.machines.accept_host_keys()
        keys = (state.folder(NAME, "hosts") / "known_hosts").read_text()
        (self.state / "hosts").mkdir(parents=True, exist_ok=True)
        (self.state / "hosts/known_hosts").write_text(keys)

    def write_inventory(self, tables):
        """Write an inventory with three Redis nodes."""
        path = self.machines.inventory(tables, allow='["restore", "down --purge-data"]').inventory
        self.inventory.write_text(path.read_text().rpartition("[[nodes]]")[0])

    def fill_in_template(self):
        """Run `init --production`, and enter the login and the four addresses."""
        machines = self.machines
        subprocess.run((*self.program, "init", "--production"), cwd=machines.folder, check=True)
        text = (machines.folder / "inventories/production.toml").read_text()
        addresses = (address for name, address in machines.addresses.items() if name != JUMP)
        text = re.sub(r"192\.0\.2\.\d+", lambda _: next(addresses), text)
        login = machines.inventory(allow='["restore"]').inventory.read_text()
        text = re.sub(r"\[hosts\]\nuser =.*", login.partition("[[nodes]]")[0], text)
        self.inventory.write_text(text)
        self.accept_host_keys()

    def add_node(self, name, machine, roles):
        address = self.machines.addresses[machine]
        node = f'[[nodes]]\nname = "{name}"\naddress = "{address}"\nroles = {json.dumps(roles)}\n'
        self.inventory.write_text(self.inventory.read_text() + node)

    def edit(self, old, new):
        text = self.inventory.read_text()
        assert old in text
        self.inventory.write_text(text.replace(old, new, 1))

    def attempt(self, task, *words):
        process = subprocess.run(
            (*self.program, task, "--provider=hosts", f"--inventory={self.inventory}", *words),
            cwd=None if self.program == COMMAND else self.machines.folder,
            env=environment(),
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            check=False,
        )
        print("$", task, *words, f"\n{process.stderr}{process.stdout}")  # noqa: T201
        record((task, *words), process.returncode)
        return Result(process.returncode, process.stdout, process.stderr)

    def run(self, *words):
        return succeeded(self.attempt(*words))

    def shell(self, command, machine=APPLICATION):
        return shell(self.machines, command, machine)

    def copy(self, path, to, machine=APPLICATION):
        nodes = self.machines.environment
        assert docker("cp", str(path), f"{container(nodes, nodes.node(machine))}:{to}")

    def password(self, name):
        return json.loads((self.state / "hosts/secrets.json").read_text())[name]

    def monitor_pid(self):
        pid = int(self.shell("systemctl show --property=MainPID --value redis-ha-monitor"))
        assert pid
        return pid

    def backups(self, machine=APPLICATION):
        return re.findall(r"\S+\.rdb\S*", self.shell(f"ls {self.home}/backups", machine))

    def take_backup(self):
        """Run the timer's service, and return the number of keys that its check has found."""
        self.shell("systemctl start redis-ha-backup")
        return json.loads(self.shell(f"cat {self.home}/backups/*.result.json"))["keys"]

    def messages(self, machine=APPLICATION):
        """Return the messages since the last call."""
        command = f"cd {self.home}; if mv messages taken 2>/dev/null; then cat taken; fi"
        return self.shell(command, machine).split("\0")[:-1]

    def expect(self, text, node="app1", machine=APPLICATION):
        (message,) = wait_until(
            lambda: self.messages(machine), what=text, timeout_s=180, interval_s=2
        )
        assert message.startswith(f"[redis-ha {self.name} via {node}] ")
        assert text in message

    def expect_silence(self):
        pause_until(now_s() + SILENCE_S)
        assert self.messages() == []

    def give_site_its_password(self):
        self.shell(f"cd /srv; echo {self.password('user_app')} >new; mv new password")

    @contextmanager
    def visitors(self):
        """Check that no page fails during the block."""
        self.give_site_its_password()
        self.copy(FILES / "page_views.py", "/srv")
        output = "--property=StandardOutput=truncate:/srv/views"
        self.shell(f"systemd-run --unit=visitors {output} python3 /srv/page_views.py")
        try:
            yield
        finally:
            views = self.shell("systemctl stop visitors; cat /srv/views").splitlines()
        print(len(views), "page views")  # noqa: T201
        assert {*views} == {"ok"}
