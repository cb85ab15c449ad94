"""A set of three nodes in memory, on which the real procedures run."""

import inspect
import re
from contextlib import redirect_stderr, redirect_stdout
from copy import deepcopy
from dataclasses import dataclass, replace
from functools import cache, partial
from io import StringIO

import tasks
from redis_ha import inventory, state
from redis_ha.cluster.changing import restart
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import query
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.identity import INVENTORY
from redis_ha.operations.status import read_status
from redis_ha.providers import HOSTS, Choice, Provider, no_log
from redis_ha.provision import apply, plan, upgrade
from redis_ha.provision.records import ACCESS_FILE
from redis_ha.provision.request import ProvisionRequest
from tests.unit.procedures.fake import connection
from tests.unit.procedures.fake.machine import Machine
from tests.unit.procedures.fake.node import FakeNode
from tests.unit.procedures.fake.production import ProductionServers
from tests.unit.procedures.fake.world import Application, World

PROVIDER = "docker"
"""By default fake machines are like containers. With `HOSTS` they are production servers."""
APPLICATION = "192.0.2.99"


@cache
def three_nodes():
    """Return the default inventory with only Redis and the Sentinels."""
    default = inventory.load("default")
    nodes = tuple(replace(spec, roles=("redis",)) for spec in default.redis_nodes)
    return replace(default, nodes=nodes)


class FakeProvider(Provider):
    name = PROVIDER
    loses_cache = False

    def __init__(self, machines):
        self._machines = machines

    def hosts(self):
        return ()

    def running(self):
        return frozenset(machine.name for machine in self._machines if machine.is_reachable)

    def is_up(self):
        return all(machine.is_reachable for machine in self._machines)

    def up(self, log):
        for machine in self._machines:
            machine.is_reachable = True

    def cut_power(self, names):
        for machine in self._machines:
            machine.is_reachable &= machine.name not in names

    def restore_power(self, names):
        for machine in self._machines:
            machine.is_reachable |= machine.name in names

    def down(self, *, purge, log=no_log):
        for machine in self._machines:
            for process in reversed([*machine.running]):
                machine.stop(process)
            machine.is_reachable = False
            if purge:
                machine.files.clear()


@dataclass(frozen=True, kw_only=True)
class FakeEnvironment(Environment):
    fake: "FakeSet"

    def with_inventory(self, topology):
        other = self.fake.open(topology, self.folder)
        return self._copy(
            topology=topology, provider=other.provider, given_nodes=other.nodes, dead={}
        )


class FakeSet:
    """The machines are empty at first.

    Attributes:
        topology, provider: the inventory and the provider of the next command.
        steps, lines: what the commands have reported and logged.
    """

    def __init__(self):
        self.world, self.topology, self.provider = World(), three_nodes(), PROVIDER
        self.steps, self.lines = [], []
        self.on_step, self.log = self.steps.append, self.lines.append

    # The part of the module `time` that `redis_ha.wait` uses

    def monotonic(self):
        return self.world.now_s

    def sleep(self, seconds):
        self.world.sleep(seconds)

    # Commands

    @property
    def environment(self):
        """Return a new environment, as each command opens one."""
        return self.open(self.topology, state.folder(self.topology.name, self.provider))

    def open(self, topology, folder):
        nodes = {
            spec.name: FakeNode(self._machine_for(spec), spec, topology.processes(spec))
            for spec in topology.nodes
        }
        machines = [self._machine_for(spec) for spec in topology.nodes]
        is_production = self.provider == HOSTS
        provider = (
            ProductionServers(nodes.values(), machines) if is_production else FakeProvider(machines)
        )
        choice = Choice(self.provider, "as asked")
        return FakeEnvironment(
            topology, choice, provider, folder, given_nodes=nodes, connect=self.connect, fake=self
        )

    def _machine_for(self, spec):
        machine = Machine(self.world, spec.name, spec.address or f"192.0.2.{spec.host}")
        return self.world.machines.setdefault(spec.name, machine)

    @property
    def connect(self):
        return partial(connection.connect, self.world)

    def change(self, *tables):
        """Replace tables of the inventory."""
        self.topology = self.topology.with_tables(*tables)

    def run(self, task, **options):
        """Call a task as the command line does once it has opened the environment."""
        output = StringIO()
        try:
            with redirect_stdout(output), redirect_stderr(output):
                inspect.unwrap(tasks.ns[task].body)(self.environment, **options)
        finally:
            self.lines.extend(line.strip() for line in output.getvalue().splitlines())

    def provision(self, **options):
        environment = self.environment
        roles = plan.available_roles(environment)
        request, count = ProvisionRequest(**options), len(self.events)
        snapshot = apply.provision(environment, roles, self.on_step, self.log, request)
        assert not (request.is_check and self.events[count:]), "a dry run has changed the set"
        return snapshot

    def watch_gate(self, run, stops, intent, work):
        """Call the gate's `run`, and meanwhile let its servers stop."""
        servers = {(one.node.address, one.process.name) for stop in stops for one in stop.servers}
        gates = self.world.open_gates
        gates.append(lambda *server: intent is Intent.PURGE or server in servers)
        try:
            return run(stops, intent, work)
        finally:
            gates.pop()

    def restart_rolling(self):
        restart.restart_rolling(self.environment, self.log)

    def upgrade(self):
        environment = self.environment
        upgrade.run(environment, upgrade.pending(environment), self.on_step, self.log)

    # What a test does and sees

    @property
    def events(self):
        return self.world.events

    def forget_events(self):
        for record in (
            self.events,
            self.world.refused_logins,
            self.world.unlocked_events,
            self.world.node_commands,
            self.steps,
            self.lines,
        ):
            record.clear()

    def after(self, event, action, *arguments):
        """Call a function once, right after an event with this end."""
        self.world.actions[event] = partial(action, *arguments)

    def restarts(self):
        """Return in order the nodes whose Redis stopped, and promotions as `promotes NODE`."""
        found = (re.search(r"\w+(?= stop redis$)|promotes \w+", event) for event in self.events)
        return [match[0] for match in found if match]

    def machine(self, name):
        return self.world.machines[name]

    def redis(self, name):
        return self.machine(name).running["redis"]

    @property
    def master(self):
        (master,) = (server for server in self.world.servers() if server.role == "master")
        return master

    def write(self, **keys):
        for key, value in keys.items():
            self.master.write(key, value)
        self.world.settle()

    def keys(self):
        """Return the keys of each running Redis."""
        return [server.keys for server in self.world.servers() if server.role != "sentinel"]

    def add_application(self, user, password):
        application = Application(self.world, APPLICATION, user, password)
        self.world.applications.append(application)
        self.world.settle()
        return application

    def problems(self):
        return health.problems(query.read_snapshot(self.environment))

    def status(self):
        """Return the record of `status`."""
        return read_status(self.environment).as_json(self.environment)

    # Several runs from one start

    def save(self):
        """Return the machines, the inventory and the state folder, for `load`."""
        paths = [path for path in state.STATE.rglob("*") if path.is_file()]
        files = {path.relative_to(state.STATE): path.read_bytes() for path in paths}
        return deepcopy(self.world), self.topology, self.provider, state.STATE, files

    def load(self, saved):
        world, self.topology, self.provider, folder, files = saved
        self.world = deepcopy(world)
        for machine in self.world.machines.values():  # records name the folder of another test
            for path in machine.files.keys() & {INVENTORY, ACCESS_FILE}:
                machine.files[path] = machine.files[path].replace(bytes(folder), bytes(state.STATE))
        for path in state.STATE.rglob("*"):
            if path.is_file():
                path.unlink()
        for name, content in files.items():
            (state.STATE / name).parent.mkdir(parents=True, exist_ok=True)
            (state.STATE / name).write_bytes(content)
        self.forget_events()
