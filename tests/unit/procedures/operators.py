"""Two operators of one set on existing machines."""

import shutil
from dataclasses import replace

import pytest

from redis_ha import state
from redis_ha.inventory import NodeSpec
from redis_ha.inventory.access import Access
from redis_ha.inventory.model import Backup
from redis_ha.operations import lifecycle, saved_plan
from redis_ha.provision import apply, plan
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.scripts import ScriptRun
from tests.unit.procedures import sets


class Operator:
    """A state folder, and a copy of the inventory."""

    def __init__(self, fake, folder, address):
        self.fake, self.folder, self.address, self.topology = fake, folder, address, fake.topology

    def open(self, topology):
        self.fake.world.operator = self.address
        return self.fake.open(topology, self.folder)

    @property
    def environment(self):
        return self.open(self.topology)

    def edit(self, numbers=None, quorum=None, access=None, **redis):
        topology = self.topology
        if numbers:
            last = self.fake.topology.nodes[-1]
            known = dict(enumerate(self.fake.topology.nodes, 1))
            nodes = (known.get(n, replace(last, name=f"redis{n}", host=10 + n)) for n in numbers)
            topology = replace(topology, nodes=tuple(nodes))
        self.topology = topology.with_tables(
            replace(topology.redis, **redis),
            replace(topology.sentinel, quorum=quorum or topology.sentinel.quorum),
            replace(topology.table(Access), **(access or {})),
        )
        return self

    def edit_table(self, kind, **keys):
        self.topology = self.topology.with_tables(replace(self.topology.table(kind), **keys))
        return self

    def keep_history(self, hours):
        return self.edit_table(Backup, history_hours=hours)

    def add_application_server(self):
        spec = NodeSpec(name="app1", host=21, roles=("proxy",))
        self.topology = replace(self.topology, nodes=(*self.topology.nodes, spec))
        return self

    def run(self, procedure, *arguments, **options):
        self.fake.forget_events()
        return procedure(self.environment, *arguments, self.fake.on_step, self.fake.log, **options)

    def up(self, **options):
        has_proxy = bool(self.topology.nodes_with("proxy"))  # a fake machine cannot run one
        run = self.run(ScriptRun.for_servers, request=ProvisionRequest(**options))
        lifecycle.up(run, only_required=has_proxy)

    def provision(self, **options):
        roles = plan.available_roles(self.environment)
        self.run(apply.provision, roles, request=ProvisionRequest(**options))

    def plan(self):
        roles = plan.available_roles(self.environment)
        return saved_plan.make(self.environment, roles, self.fake.on_step, in_place=False)

    def fail(self, event, command=up):
        """Interrupt a command after an event."""

        def interrupt():
            raise KeyboardInterrupt

        self.fake.after(event, interrupt)
        with pytest.raises(KeyboardInterrupt):
            command(self)


@sets._healthy
def installed(fake):
    fake.change(Access(users=False))
    Operator(fake, fake.environment.folder, "198.51.100.1").up()


@pytest.fixture
def team(empty, in_production):
    """Anna has installed three nodes, and Ben has a copy of her folder."""
    fake = installed(empty)
    anna = Operator(fake, fake.environment.folder, "198.51.100.1")
    ben = Operator(fake, state.STATE / "ben", "198.51.100.2")
    shutil.copytree(anna.folder, ben.folder)
    return anna, ben
