"""What holds for every procedure: a check changes nothing, and a second run finishes the first."""

import random
import re
from collections import Counter
from datetime import UTC, datetime
from functools import partial
from unittest.mock import patch

import pytest

from redis_ha import secrets
from redis_ha.cluster.reading import query
from redis_ha.errors import RedisHaError
from redis_ha.provision.access.certificates import store_of
from redis_ha.roles.guard import NOTE
from tests.unit.procedures.fake import connection, tls
from tests.unit.procedures.fake.acl import digest
from tests.unit.procedures.fake.node import TIMED_OUT
from tests.unit.procedures.table import PROCEDURES

HALF_DONE = 5
"""The number of an event at which no procedure has ended."""
LONG = (
    "first provision",
    "up from a backup",
    "restart",
    "restart in place",
    "down and up",
    "rolling restart",
    "upgrade",
    "users on",
    "users off",
    "TLS on",
    "TLS off",
    "rotation of users",
    "rotation of one password",
    "new CA",
    "removal",
    "restart of all",
    "recovery of secrets",
)
IMPATIENT = {
    "heal": "a silent server is what it repairs",
    "switchover": "it leaves out a silent replica, and waits only for the servers that it needs",
    "adoption": "`adopt` only reads the servers",
}
WITH_CHECK = {name: procedure for name, procedure in PROCEDURES.items() if procedure.check}


def interrupt(fake, procedure, number):
    fake.world.interrupt_at = number
    with pytest.raises(KeyboardInterrupt):
        procedure.run(fake)


def everything(fake):
    """Return the files of all machines and of the state folder, and what servers have in memory."""
    world, *_, files = fake.save()
    servers = [(one.pid, one.settings, one.users) for one in world.servers()]
    # The guard's note follows the mark some seconds later.
    return (
        [machine.files | {NOTE: b""} for machine in world.machines.values()],
        servers,
        {path: content for path, content in files.items() if "lock" not in path.name},
        world.changes,
    )


@pytest.mark.parametrize("procedure", WITH_CHECK.values(), ids=WITH_CHECK)
@pytest.mark.slow
def test_check_changes_nothing(empty, procedure):
    """Neither before the procedure, nor in the middle of it."""
    start = procedure.prepare(empty)
    for number in (0, HALF_DONE):
        empty.load(start)
        if number:
            interrupt(empty, procedure, number)
        assert empty.environment.nodes  # the fake creates its machines with them
        before = everything(empty)
        procedure.check(empty)
        assert everything(empty) == before


def test_check_of_new_nodes_changes_nothing(empty):
    """Production servers have no such check: `up` has to examine them first."""
    assert empty.environment.nodes
    before = everything(empty)
    empty.run("provision", check=True)
    assert everything(empty) == before


@pytest.mark.parametrize("name", PROCEDURES)
def test_procedure_is_patient_from_its_first_connection(empty, name):
    procedure = PROCEDURES[name]
    procedure.prepare(empty)
    with (
        patch.object(connection, "connect", side_effect=KeyboardInterrupt) as connect,
        pytest.raises(KeyboardInterrupt),
    ):
        procedure.run(empty)
    assert bool(connect.call_args_list[0].kwargs.get("silence")) == (name not in IMPATIENT)


@pytest.mark.parametrize("name", PROCEDURES)
def test_procedure_changes_only_machines_that_it_has_locked(empty, name):
    procedure = PROCEDURES[name]
    empty.load(procedure.prepare(empty))
    procedure.run(empty)
    assert [event for event in empty.world.unlocked_events if not event.endswith(" SYNC")] == []
    assert empty.world.locks == {}


@pytest.mark.parametrize("name", ["restart", "removal"])
def test_lock_of_another_command_stops_a_procedure(empty, name):
    PROCEDURES[name].prepare(empty)
    empty.world.locks["redis1"] = "ben runs `up`"
    with pytest.raises(RedisHaError, match="is locked: ben runs `up`"):
        PROCEDURES[name].run(empty)
    assert (empty.events, [*empty.world.locks]) == ([], ["redis1"])


def test_removal_opens_the_gate_only_for_the_removed_node(empty):
    PROCEDURES["removal"].prepare(empty)
    empty.after("redis1 stop redis", empty.machine("redis3").require_gate, "redis")
    with pytest.raises(AssertionError, match="redis3: redis stops without the gate"):
        PROCEDURES["removal"].run(empty)


OF_THE_MOMENT = re.compile(
    r"replicaof|replica-priority|masteruser|appendfsync|sentinel (monitor|known-|config-epoch)"
)
"""Which node is master may depend on the moment of Ctrl-C, and so may what the guards set."""


def end_of(fake):
    """Return the state of a set, with names in place of passwords and certificates."""
    environment = fake.environment
    passwords = secrets.read_passwords(environment.folder / secrets.FILE)
    store = store_of(environment)

    def named(text):
        for name, password in passwords.items():
            text = text.replace(password or name, name).replace(digest(password), name)
        return text

    def described(server):
        """Describe it as it runs, and as it would start."""
        for one in (server, server.restarted()):
            lines = [*map(" ".join, one.settings.items()), *one.user_lines(), *one.own_lines()]
            yield {named(line) for line in lines if not OF_THE_MOMENT.match(line)}
        if server.has_tls:
            yield server.certificate == tls.certificates(store.text_for(server.machine).encode())[0]
            yield server.authorities == tls.certificates(store.trusted.encode())
            yield len(server.authorities)

    return {
        "problems": fake.problems(),
        "keys": fake.keys(),
        "replicas' user": [one.login[1] for one in query.read_snapshot(environment).nodes],
        "phases": (environment.phase, environment.tls.phase),
        "passwords": sorted(passwords),
        "priorities": [one.settings["replica-priority"] for one in fake.world.servers()],
        **{name: sorted(machine.running) for name, machine in fake.world.machines.items()},
        **{(one.machine.name, one.process): [*described(one)] for one in fake.world.servers()},
    }


def moments():
    """Each event of a long procedure costs a third of a second, so a pull request tries some."""
    for name, procedure in PROCEDURES.items():
        if name in LONG:
            yield pytest.param(procedure, 13, id=f"{name}, every 13th event")
        yield pytest.param(procedure, 1, id=name, marks=[pytest.mark.night] * (name in LONG))


@pytest.mark.parametrize(("procedure", "interval"), list(moments()))
@pytest.mark.slow
def test_second_run_after_ctrl_c_reaches_the_same_end(empty, procedure, interval):
    start = procedure.prepare(empty)
    procedure.run(empty)
    events, end = dict(enumerate(empty.events, 1)), end_of(empty)
    assert end["problems"] == []
    assert len(events) >= interval
    for number in range(interval, len(events) + 1, interval):
        empty.load(start)
        print(f"Ctrl-C at event {number}: {events[number]}")  # noqa: T201 - shown after a failure
        interrupt(empty, procedure, number)
        empty.sleep(10)
        procedure.run(empty)
        assert end_of(empty) == end


STALLS = (("master", 1.5), ("slave", 8), ("master", 20), ("sentinel", 8))
"""The role of the servers that stall, and the seconds. The long stall causes a failover."""
SAMPLE = 2
"""The number of stalls, and of failing commands, that a pull request tries for each procedure."""
DESTRUCTIVE = re.compile(r"\w+ (remove (?!\S+/restore$).*|keep data|put data back|load \d+ keys)")
"""The folder `restore` has only the command's own upload."""
ON_MASTER = re.compile(r"^\w+(?= load | remove \S+/unfinished-restore$)")
"""After a failover, a restore takes these steps on the new master."""
STOP = re.compile(r"\w+ stop (redis|sentinel)")


class Reference:
    """The undisturbed run of a procedure, with which a disturbed one is compared."""

    def __init__(self, fake, procedure):
        self.fake, self._procedure, self._start = fake, procedure, procedure.prepare(fake)
        fake.load(self._start)
        procedure.run(fake)
        self.steps, self.commands = fake.world.steps, [*fake.world.node_commands]
        self._events, self._end = [*fake.events], end_of(fake)

    def load(self):
        self.fake.load(self._start)
        return self.fake.world

    def more(self, pattern):
        """Return the matching events that the undisturbed run does not have as often."""
        now, then = (
            Counter(ON_MASTER.sub("master", event) for event in events if pattern.fullmatch(event))
            for events in (self.fake.events, self._events)
        )
        return [*now - then]

    def attempt(self):
        """Run the procedure; return its error, or None."""
        try:
            self._procedure.run(self.fake)
        except RedisHaError as error:
            return error
        return None

    def assert_same_end(self, error):
        """Repeat a failed run. The end includes the keys, which are the confirmed writes."""
        self.fake.world.before_step, self.fake.world.failing_command = {}, None
        while any(server.is_stalled for server in self.fake.world.servers()):
            self.fake.sleep(4)
        self.fake.sleep(10)
        if error:
            self._procedure.run(self.fake)
        assert end_of(self.fake) == self._end


def stall(fake, role, seconds):
    servers = [server for server in fake.world.servers() if server.role == role]
    for server in servers[:1] if role == "sentinel" else servers:
        server.stall(seconds)


def check_stall(reference, step, rotation=0):
    """Neighbouring steps get different kinds of stall."""
    role, seconds = STALLS[(step + rotation) % len(STALLS)]
    print(f"{role} stalls for {seconds} s at step {step}")  # noqa: T201 - shown after a failure
    reference.load().before_step[step] = partial(stall, reference.fake, role, seconds)
    error = reference.attempt()
    assert reference.more(STOP) == []
    assert reference.more(DESTRUCTIVE) == []
    reference.assert_same_end(error)


def check_failure(reference, index):
    print(f"this fails: {reference.commands[index]}")  # noqa: T201 - shown after a failure
    reference.load().failing_command = index + 1
    error = reference.attempt()
    assert error is None or TIMED_OUT in str(error)
    if "old data again" not in str(error):  # a failed restore sets the new data aside
        assert reference.more(DESTRUCTIVE) == []
    reference.assert_same_end(error)


@pytest.mark.parametrize("name", PROCEDURES)
def test_sample_of_stalls_and_failing_commands_does_no_harm(empty, name):
    reference, draw = Reference(empty, PROCEDURES[name]), random.Random(name).sample
    for step in draw(range(reference.steps), SAMPLE):
        check_stall(reference, step)
    for index in draw(range(len(reference.commands)), SAMPLE):
        check_failure(reference, index)


@pytest.mark.night
@pytest.mark.timeout(3000)
@pytest.mark.parametrize("name", PROCEDURES)
def test_stall_at_any_step_does_no_harm(empty, name):
    reference = Reference(empty, PROCEDURES[name])
    for step in range(reference.steps):  # each step gets another kind of stall every day
        check_stall(reference, step, datetime.now(UTC).toordinal())


@pytest.mark.night
@pytest.mark.timeout(3000)
@pytest.mark.parametrize("name", PROCEDURES)
def test_failure_of_any_node_command_does_no_harm(empty, name):
    reference = Reference(empty, PROCEDURES[name])
    for index in range(len(reference.commands)):
        check_failure(reference, index)
