"""What holds for every procedure: a check changes nothing, and a second run ends the first."""

import re

import pytest

from redis_ha import secrets
from redis_ha.cluster.reading import query
from redis_ha.provision.access.certificates import store_of
from redis_ha.roles.guard import NOTE
from tests.unit.procedures.fake import tls
from tests.unit.procedures.fake.acl import digest
from tests.unit.procedures.table import (
    PROCEDURES,
)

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
)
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
        files,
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


OF_THE_MOMENT = re.compile(
    r"replicaof|replica-priority|masteruser|sentinel (monitor|known-|config-epoch)"
)
"""Which node is master may depend on the moment of Ctrl-C, and so may how a server is held."""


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
