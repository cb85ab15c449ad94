"""Two operators with a state folder each: no folder sets back what the other one has changed."""

import inspect
import shutil
from dataclasses import replace
from datetime import timedelta
from ipaddress import ip_network

import pytest

from redis_ha import encryption, secrets, state
from redis_ha.cli.connect import connect
from redis_ha.errors import CheckFailed, ConfirmationNeeded, NotApplicable, RedisHaError
from redis_ha.inventory.access import Access, ApplicationUser
from redis_ha.monitor import credentials
from redis_ha.monitor.services import Machine, write_services
from redis_ha.nodes import certificates, identity
from redis_ha.nodes.tls import NODE_CERTIFICATE
from redis_ha.operations import lifecycle, renewal, rotation, saved_plan, secrets_export
from redis_ha.operations.secrets_recovery import recover
from redis_ha.operations.status import read_status
from redis_ha.provision import apply, inventory_changes, plan, records
from redis_ha.provision.access import firewall
from redis_ha.provision.request import ProvisionRequest
from redis_ha.provision.scripts import ScriptRun
from tests.unit.procedures import sets
from tests.unit.procedures.state_folders import OUTDATED, as_earlier_release, with_users_and_tls

pytestmark = pytest.mark.slow

SHOP = (ApplicationUser(name="shop"),)


class Operator:
    """A state folder, a copy of the inventory, and a machine with an address."""

    def __init__(self, fake, folder, address):
        self.fake, self.folder, self.address = fake, folder, address
        self.topology = fake.topology
        folder.mkdir(exist_ok=True)

    @property
    def environment(self):
        self.fake.world.operator = self.address
        return self.fake.open(self.topology, self.folder)

    def edit(self, **keys):
        self.topology = self.topology.with_tables(replace(self.topology.table(Access), **keys))

    def run(self, procedure, *arguments, **options):
        return procedure(self.environment, *arguments, self.fake.on_step, self.fake.log, **options)

    def provision(self, **options):
        roles = plan.available_roles(self.environment)
        self.run(apply.provision, roles, request=ProvisionRequest(**options))

    def plan(self):
        roles = plan.available_roles(self.environment)
        return saved_plan.make(self.environment, roles, self.fake.on_step, in_place=False)

    def rotate(self, user="app"):
        """Run the command, and once more if it has kept the password of an application."""
        first = self.run(rotation.rotate, user)
        return self.run(rotation.rotate, user) if first.waiting else first

    def replace_authority(self, confirm=bool):
        self.run(renewal.replace_authority, confirm=confirm)

    def export(self):
        file = state.STATE / f"export-{self.fake.world.next_id()}"
        secrets_export.export(self.environment, file, "age1")
        return file

    def take_over(self, file):
        secrets_export.take_over(self.environment, file, encryption.Key())

    def write_services(self, folder):
        machine = Machine("/usr/bin/redis-ha", "ops", "127.0.0.1:9379")
        write_services(self.environment, machine, folder, self.fake.log)


@pytest.fixture
def team_on(empty, in_production, monkeypatch):
    """Return a function that installs a set, and returns its first and its second operator."""
    for name in ("encrypt", "decrypt"):
        monkeypatch.setattr(encryption, name, lambda source, target, _: shutil.copy(source, target))

    def team(install):
        fake = install(empty)
        anna = Operator(fake, fake.environment.folder, "198.51.100.1")
        ben = Operator(fake, state.STATE / "ben", "198.51.100.2")
        ben.take_over(anna.export())
        anna.provision()
        fake.forget_events()
        return anna, ben

    return team


@pytest.fixture
def team(team_on):
    return team_on(with_users_and_tls)


def installed(fake):
    return [machine.text(NODE_CERTIFICATE) for machine in fake.world.machines.values()]


def test_renewed_certificates_stay(team, empty):
    anna, ben = team
    old = installed(empty)
    ben.run(renewal.renew)
    new = installed(empty)
    assert not {*old} & {*new}
    empty.forget_events()
    anna.provision(is_check=True)
    anna.provision()
    assert (empty.events, {step.result for step in empty.steps}) == ([], {"ok"})

    empty.machine("redis2").remove(NODE_CERTIFICATE)
    ben.run(renewal.renew)
    empty.machine("redis2").remove(NODE_CERTIFICATE)
    anna.provision()
    assert not {*installed(empty)} & {*old, *new, None}


def test_provision_ends_an_interrupted_renewal(team, empty):
    anna, _ = team
    old = installed(empty)
    empty.world.interrupt_at = 2
    with pytest.raises(KeyboardInterrupt):
        anna.run(renewal.renew)
    assert {*old} & {*installed(empty)}
    anna.provision()
    assert not {*old} & {*installed(empty)}


def test_own_certificates_do_not_replace_later_ones(team, empty, tmp_path, monkeypatch):
    anna, _ = team
    monkeypatch.setattr(certificates, "OWN", "our-company")
    authority = certificates.new_authority("CA")
    for name, days in (("old", 30), ("new", 20)):
        monkeypatch.setattr(certificates, "BACKDATE", timedelta(days=days))
        (folder := tmp_path / name).mkdir()
        (folder / "ca.crt").write_text(certificates.pem(authority.certificate))
        for node in anna.environment.server_nodes:
            pair = certificates._issue(authority, node)
            (folder / f"{node.name}.crt").write_text(public := certificates.pem(pair.certificate))
            (folder / f"{node.name}.key").write_text(pair.text.removeprefix(public))
    monkeypatch.setattr(certificates, "OWN", "redis-ha")
    anna.edit(certificates=str(tmp_path / "new"))
    anna.provision()
    new = installed(empty)
    anna.edit(certificates=str(tmp_path / "old"))
    with pytest.raises(RedisHaError, match=r"redis1.crt is older than the node's certificate"):
        anna.provision()
    assert installed(empty) == new


def change(**keys):
    def apply_keys(operator):
        operator.edit(**keys)
        operator.provision()

    return apply_keys


def begin_new_authority(operator):
    operator.fake.add_application("app", operator.environment.secrets["user_app"])
    with pytest.raises(CheckFailed, match="must trust the CAs"):
        operator.replace_authority(lambda _: False)


CHANGES = {
    "a password": Operator.rotate,
    "a user": change(users=SHOP),
    "no users": change(users=False),
    "no TLS": change(tls=False),
    "a new CA": Operator.replace_authority,
    "half of a new CA": begin_new_authority,
}


@pytest.mark.parametrize("make_change", CHANGES.values(), ids=CHANGES)
def test_old_folder_stops_until_it_has_a_new_export(team, empty, make_change, tmp_path):
    anna, ben = team
    old_export = ben.export()
    make_change(anna)
    ben.topology = anna.topology
    empty.forget_events()
    for command in (
        ben.provision,
        ben.plan,
        lambda: inspect.unwrap(connect.body)(ben.environment, "env"),
        ben.replace_authority,
        lambda: ben.run(renewal.renew),
        lambda: ben.write_services(tmp_path),
    ):
        with pytest.raises(RedisHaError, match=OUTDATED):
            command()
    with pytest.raises(RedisHaError, match="is older than"):
        anna.take_over(old_export)
    ben.take_over(anna.export())
    ben.provision()
    anna.provision()
    assert empty.events == []


@pytest.mark.parametrize("keys", [{"tls": True}, {"users": True}])
def test_export_from_the_middle_of_a_change_is_old_after_its_end(team_on, empty, keys):
    anna, ben = team_on(sets.with_one_password)
    anna.edit(**keys)
    empty.world.interrupt_at = 25
    with pytest.raises(KeyboardInterrupt):
        anna.provision()
    with pytest.raises(RedisHaError, match=OUTDATED):
        ben.provision()
    ben.take_over(anna.export())
    anna.provision()
    with pytest.raises(RedisHaError, match=OUTDATED):
        ben.provision()


@pytest.mark.parametrize(
    ("install", "make_change"),
    [
        (with_users_and_tls, lambda anna: anna.rotate("operator")),
        (with_users_and_tls, Operator.replace_authority),
        (with_users_and_tls, change(tls=False)),
        (sets.with_one_password, lambda anna: anna.rotate("")),
    ],
    ids=["the password of operator", "the CA", "no TLS", "the only password"],
)
def test_status_names_the_old_folder_if_it_cannot_log_in(team_on, install, make_change):
    anna, ben = team_on(install)
    make_change(anna)
    with pytest.raises(RedisHaError, match=OUTDATED):
        read_status(ben.environment)


def test_folder_of_an_earlier_release_stays_valid_while_its_state_is_the_same(team, empty):
    anna, ben = team
    as_earlier_release(empty)
    for operator in team:
        identity.remember(operator.folder, ["0a", "1b"])
    for machine in empty.world.machines.values():
        machine.files[identity.ON_NODE] = b"1b\n"
    anna.provision()
    assert ben.rotate().done == ("app",)
    with pytest.raises(RedisHaError, match=OUTDATED):
        anna.provision()


def test_recovery_with_an_old_folder_brings_back_no_password(team, empty):
    anna, ben = team
    old = ben.environment.secrets["user_app"]
    anna.rotate()
    ben.run(recover)
    users = [server.users["app"] for server in empty.world.servers()]
    assert {user.accepts(old) for user in users} == {False}
    assert {user.accepts(anna.environment.secrets["user_app"]) for user in users} == {True}


def test_fresh_folder_makes_the_same_plan_at_once(team, empty):
    anna, ben = team
    change(allow_from=(ip_network("203.0.113.0/24"),))(anna)
    ben.topology = anna.topology
    state.forget(anna.topology.name, empty.provider)
    ben.take_over(anna.export())
    assert state.last_used(ben.topology.name) == empty.provider
    ben.plan().require_same(anna.plan())
    ben.provision(is_planned=True)
    assert ben.address not in rules(empty)


def test_copy_of_a_folder_needs_no_up_unless_a_machine_is_new(team, empty):
    anna, _ = team
    state.forget(anna.topology.name, empty.provider)
    anna.provision()
    empty.machine("redis3").remove(identity.ON_NODE)
    with pytest.raises(NotApplicable, match="up` first: it checks"):
        anna.provision()


def rules(fake):
    (text,) = {machine.text(firewall.RULES[0]) for machine in fake.world.machines.values()}
    return text


def test_firewall_keeps_the_address_of_each_operator(team, empty):
    anna, ben = team
    for operator in team:
        change(allow_from=(ip_network("203.0.113.0/24"),))(operator)
    empty.forget_events()
    anna.provision()
    assert (empty.events, anna.address in rules(empty), ben.address in rules(empty)) == (
        [],
        True,
        True,
    )
    old, anna.address = anna.address, "198.51.100.3"
    anna.provision()
    assert [address in rules(empty) for address in (old, anna.address, ben.address)] == [
        False,
        True,
        True,
    ]
    assert empty.lines[0].endswith(f"no longer allowed: {old}")


@pytest.mark.parametrize(
    ("keys", "difference"),
    [
        ({"allow_from": (ip_network("203.0.113.0/24"),)}, "`allow_from` loses 203.0.113.0/24"),
        ({"users": SHOP}, "`users` loses shop"),
        ({"default": False}, "`default` from false to true"),
    ],
)
def test_old_inventory_needs_a_confirmation(team, empty, keys, difference):
    anna, ben = team
    old_plan = ben.plan()
    change(**keys)(anna)
    ben.take_over(anna.export())
    empty.forget_events()
    for command in (ben.provision, ben.rotate, ben.replace_authority, lambda: ben.run(recover)):
        with pytest.raises(ConfirmationNeeded, match=rf"{anna.folder}: {difference}; nothing was"):
            command()
    with pytest.raises(ConfirmationNeeded, match=difference):
        lifecycle.up(ben.run(ScriptRun.for_servers))
    with pytest.raises(CheckFailed, match=r"the table \[access\] on the nodes"):
        old_plan.require_same(ben.plan())
    assert empty.events == []
    assert difference in ben.plan().steps[0]
    ben.provision(confirm=bool)
    assert read_status(ben.environment).problems == []


def test_nodes_record_the_inventory_although_the_folder_has_applied_it_before(team):
    anna, ben = team
    ben.topology = ben.topology.with_tables(replace(ben.topology.redis, maxmemory="100mb"))
    for operator in (anna, ben, anna):
        records.finish(operator.environment)
    assert inventory_changes.last_applied(ben.environment).redis == anna.topology.redis


def test_services_of_a_colleague_keep_their_password_and_their_ca(team, tmp_path):
    anna, ben = team
    anna.write_services(tmp_path)
    assert not credentials.are_outdated(ben.environment)
    with pytest.raises(CheckFailed, match=r"monitor.services` must trust the CAs"):
        ben.replace_authority(lambda _: False)
    assert ben.rotate("backup").waiting == {"backup": [credentials.SERVICES]}


def test_services_name_their_account_and_a_node_without_the_record(team, empty, tmp_path):
    empty.machine("redis3").is_reachable = False
    team[0].write_services(tmp_path)
    record, account = empty.lines
    assert record.startswith("could not record the credentials on redis3")
    assert account == "the units run /usr/bin/redis-ha (--program) as the user ops (--account)"


@pytest.mark.parametrize(
    ("keys", "is_outdated"), [({"tls": False}, True), ({"users": False}, True), ({}, False)]
)
def test_up_says_if_it_has_outdated_the_credentials(team, empty, tmp_path, keys, is_outdated):
    anna, _ = team
    anna.write_services(tmp_path)
    anna.edit(**keys)
    lifecycle.up(anna.run(ScriptRun.for_servers))
    assert any("need new credentials" in line for line in empty.lines) is is_outdated


def test_import_keeps_a_state_file_that_the_export_lacks_under_another_name(team):
    anna, ben = team
    change(tls=False)(anna)
    ben.take_over(anna.export())
    assert [path.name.partition("-")[0] for path in ben.folder.glob("tls*")] == ["tls.replaced"]
    assert (ben.folder / secrets.FILE).read_text() == (anna.folder / secrets.FILE).read_text()
