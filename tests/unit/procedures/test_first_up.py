"""An interrupted first `up`, once repeated, gives the same set as an undisturbed one."""

import re
from dataclasses import replace

import pytest

from redis_ha import secrets, state
from redis_ha.cluster.reading import config_file, query
from redis_ha.doctor import run as doctor
from redis_ha.inventory.access import Access
from redis_ha.nodes import handover_switch, identity
from redis_ha.operations import lifecycle
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles import guard
from tests.unit.procedures import sets
from tests.unit.procedures.fake.acl import digest

RANDOM = re.compile(
    rf"(/{identity.FILE}|/{secrets.FILE}|\.pem|\.crt|\.key|\.rdb|/loaded|{guard.NOTE})$"
)
"""Only the names of these files are compared: they hold keys, run IDs or times."""


def opened(fake):
    """Open the environment as a command does if the inventory omits `sentinel.handover`."""
    folder = fake.environment.folder
    topology = handover_switch.assume(fake.topology, folder)
    return replace(fake.open(topology, folder), assumes_handover=True)


def up(fake):
    lifecycle.up(ScriptRun.for_servers(opened(fake), fake.on_step, fake.log))


def files_and_settings(fake):
    """Return the lines of all files and running servers, with names in place of passwords."""
    fake.sleep(10)
    texts = {str(path): content for path, content in fake.save()[-1].items()}
    for name, machine in fake.world.machines.items():
        texts |= {f"{name}:{path}": content for path, content in machine.files.items()}
        texts[name] = " ".join(sorted(machine.running)).encode()
    for one in fake.world.servers():
        lines = [*map(" ".join, one.settings.items()), *one.user_lines(), *one.own_lines()]
        texts[f"{one.machine.name} {one.process}"] = "\n".join(lines).encode()
    passwords = secrets.read_passwords(fake.environment.folder / secrets.FILE)

    def comparable(path, text):
        for name, password in passwords.items():
            text = text.replace(password, name).replace(digest(password), name)
        text = re.sub(r"held:\w*", "held", text)  # both keep a master from replicating
        if path.endswith("/redis.conf"):  # a rewrite changes the spelling, and adds lines
            settings = config_file.parse_config(text)
            return {(key, settings[key]) for key in settings.keys() - config_file.WRITTEN}
        return {""} if RANDOM.search(path) else {"", *text.splitlines()}

    return {
        (path, line)
        for path, content in texts.items()
        for line in comparable(path, content.decode(errors="replace"))
    }


@pytest.mark.parametrize(
    "access",
    [
        pytest.param(Access(), id="default"),
        pytest.param(Access(users=False), id="one password", marks=pytest.mark.night),
        pytest.param(Access(tls=True), id="TLS", marks=pytest.mark.night),
    ],
)
def test_repeated_up_gives_the_same_set_after_ctrl_c_at_any_step(empty, access):
    empty.change(access)
    start = empty.save()
    up(empty)
    events, expected = [*empty.events], files_and_settings(empty)
    assert (f"redis1:{guard.CONFIG}", "handover yes") in expected
    for number, event in enumerate(events, 1):
        empty.load(start)
        empty.world.interrupt_at = number
        with pytest.raises(KeyboardInterrupt):
            up(empty)
        up(empty)
        differences = files_and_settings(empty) ^ expected
        assert not differences, f"after Ctrl-C at `{event}`: {differences}"


def test_servers_of_a_release_without_guards_get_no_handover(fake):
    (fake.environment.folder / state.APPLIED).unlink(missing_ok=True)
    for machine in fake.world.machines.values():
        del machine.files[guard.CONFIG]
    assert not opened(fake).with_handover_of_nodes().topology.sentinel.handover


def test_adopted_servers_get_no_handover(empty):
    sets.adopt(sets.foreign(empty))
    assert not opened(empty).with_handover_of_nodes().topology.sentinel.handover


def test_doctor_notes_a_handover_that_is_off_unless_the_inventory_says_so(fake):
    def is_noted(environment):
        findings = doctor.examine_settings(environment, query.read_snapshot(environment))
        return ("sentinel.handover", "off") in [(one.setting, one.now) for one in findings]

    assert is_noted(opened(fake))
    assert not is_noted(fake.environment.with_handover(is_on=False))
    fake.machine("redis1").files[guard.CONFIG] += b"handover yes\n"
    assert not is_noted(opened(fake))
