"""Two operators with inventories that may be old, and changes that are refused or fail."""

import json
import os
import random
import re
import shutil
import subprocess
import sys
import warnings
from contextlib import suppress
from dataclasses import replace
from ipaddress import ip_network
from itertools import product

import pytest

from redis_ha import inventory, state
from redis_ha.errors import (
    CheckFailed,
    ConfirmationNeeded,
    NotApplicable,
    RedisHaError,
    UnreadableRecord,
)
from redis_ha.guard.config import Config
from redis_ha.nodes import audit, identity
from redis_ha.operations import rotation
from redis_ha.operations.secrets_recovery import recover
from redis_ha.operations.status import read_status
from redis_ha.optional.proxy.role import Proxy
from redis_ha.provision import machines, records
from redis_ha.provision.access import firewall
from redis_ha.roles import guard
from tests import stored
from tests.earlier_releases import check_out
from tests.unit.procedures import earlier_release, sets
from tests.unit.procedures.operators import Operator, team

__all__ = ["team"]
pytestmark = pytest.mark.slow

NETWORK = (ip_network("203.0.113.0/24"),)
FIVE = (1, 2, 3, 4, 5)
REFUSED_LATE = {"appendfilename": "other.aof"}
"""Unlike an invalid directive, this one is refused only after the firewall has changed."""


def running(fake):
    return {int(name[-1]) for name, machine in fake.world.machines.items() if machine.servers()}


def test_old_inventory_removes_no_server_without_a_confirmation(team, empty):
    anna, ben = team
    anna.edit(FIVE, quorum=3, min_replicas_to_write=2).up()
    impact = (
        rf"{anna.folder}; nothing was changed; .* up --yes`\n  it removes redis4\n  it removes "
        r"redis5\n  \[redis\] `min_replicas_to_write` from 2 to 1\n"
        r"  \[sentinel\] `quorum` from 3 to 2$"
    )
    for command in (ben.up, ben.provision):
        with pytest.raises(ConfirmationNeeded, match=impact):
            command()
        assert empty.events == []
    with pytest.raises(ConfirmationNeeded, match=r"it removes redis4\n  it removes redis5$"):
        ben.run(rotation.rotate, "")  # it would keep the settings
    assert empty.events == []
    questions = []
    ben.up(confirm=lambda question: not questions.append(question))
    assert (len(questions), running(empty)) == (1, {1, 2, 3})


@pytest.mark.parametrize(
    "keys",
    [
        {"quorum": 3},
        {"min_replicas_to_write": 2},
        {"appendfsync": "always"},
    ],
    ids=str,
)
def test_lower_protection_needs_a_confirmation_only_from_the_other_operator(team, keys):
    anna, ben = team
    old_plan = ben.plan()
    anna.edit(**keys).provision()
    with pytest.raises(ConfirmationNeeded, match=f"`{next(iter(keys))}` from"):
        ben.provision()
    with pytest.raises(CheckFailed, match="the inventory on the nodes"):
        old_plan.require_same(ben.plan())
    anna.topology = ben.topology
    anna.provision()


def test_longer_lag_needs_a_confirmation_unless_it_is_the_default(team):
    anna, ben = team
    anna.edit(maxmemory="100mb").provision()
    topology = ben.topology.with_tables(replace(ben.topology.sentinel, handover=True))
    ben.topology = topology.with_default_lag()
    with pytest.raises(ConfirmationNeeded, match="`min_replicas_max_lag` from 1 to 4"):
        ben.edit(min_replicas_max_lag=4).provision()
    ben.edit(min_replicas_max_lag=5).provision()


def test_other_changes_are_only_shown_and_a_saved_plan_needs_no_answer(team, empty):
    anna, ben = team
    anna.edit(maxmemory="100mb").provision()
    ben.edit(quorum=3).provision()
    assert empty.lines[0].splitlines()[1:] == [
        '  [redis] `maxmemory` from "100mb" to "256mb"',
        "  [sentinel] `quorum` from 2 to 3",
    ]
    assert "`quorum` from 3 to 2" in anna.plan().steps[0]
    anna.provision(is_planned=True)
    assert records.read(ben.environment).applied.inventory["sentinel"]["quorum"] == 2


def test_server_stays_protected_after_a_change_by_the_other_operator(team, empty):
    anna, ben = team
    anna.edit((1, 2, 3, 4)).up()
    ben.edit((1, 2, 3, 4), maxmemory="100mb").up()
    with pytest.raises(ConfirmationNeeded, match=rf"{anna.folder}: it removes redis4;"):
        ben.edit((1, 2, 3)).up()


def test_other_logins_do_not_make_the_inventory_ones_own(team):
    anna, ben = team
    anna.edit(quorum=3).provision()
    nodes = tuple(replace(spec, login=f"ben@{spec.name}") for spec in anna.topology.nodes)
    ben.topology = replace(anna.topology, nodes=nodes)
    ben.provision()
    with pytest.raises(ConfirmationNeeded, match="`quorum` from 3 to 2"):
        ben.edit(quorum=2).provision()


def test_machines_that_have_left_know_their_successors(team):
    anna, ben = team
    for numbers in ((1, 2, 4), (1, 5, 4), (6, 5, 4)):
        anna.edit(numbers).up()
        with pytest.raises(ConfirmationNeeded, match="it removes redis4"):
            ben.up()


@pytest.mark.parametrize("command", [Operator.provision, Operator.up])
@pytest.mark.parametrize(
    "keys", [{"access": {"tls": True}}, {"directives": {"maxclient": 1}, "quorum": 3}], ids=str
)
def test_refused_change_is_not_recorded(team, empty, command, keys):
    anna, ben = team
    empty.add_application("default", anna.environment.secrets.redis)
    before = records.read(ben.environment)
    with pytest.raises(RedisHaError, match=r"add `--confirm|refuses its configuration"):
        command(anna.edit(**keys))
    assert records.read(ben.environment) == before
    ben.provision()
    assert empty.lines == []


def test_only_the_firewall_of_a_refused_change_is_pending(team):
    anna, ben = team
    with pytest.raises(RedisHaError, match="keep the old value"):
        anna.edit(quorum=3, access={"allow_from": NETWORK}, directives=REFUSED_LATE).up()
    with pytest.raises(ConfirmationNeeded, match=r": `allow_from` loses 203.0.113.0/24; nothing"):
        ben.provision()


def test_failed_addition_is_pending_and_can_be_taken_back(team, empty):
    anna, ben = team
    anna.edit(FIVE).fail("redis5 start guard")
    recorded = records.read(ben.environment)
    assert [len(one.nodes) for one in recorded.inventories(ben.topology)] == [3, 5]
    with pytest.raises(ConfirmationNeeded, match="it removes redis4"):
        ben.up()
    anna.edit((1, 2, 3)).up()
    assert (running(empty), empty.problems()) == ({1, 2, 3}, [])
    assert records.read(ben.environment).pending == []


def test_failed_removal_can_be_taken_back(team, empty):
    anna, _ = team
    anna.edit((1, 2, 3, 4)).up()
    anna.edit((1, 2, 3)).fail("redis4 stop redis")
    anna.edit((1, 2, 3, 4)).up()
    assert (running(empty), empty.keys()) == ({1, 2, 3, 4}, [sets.KEYS] * 4)


def test_provision_leaves_a_removed_server_to_up(team, empty):
    anna, _ = team
    anna.edit((1, 2, 3, 4)).up()
    anna.edit((1, 2, 3)).provision()
    assert empty.lines[-1].startswith("no longer in the inventory: redis4; ")
    anna.up()
    assert running(empty) == {1, 2, 3}


def histories(fake):
    configs = (fake.machine(f"redis{number}").text(guard.CONFIG) for number in (1, 2, 3))
    return {Config.parse(config).history_hours for config in configs}


@pytest.mark.parametrize("hours", [0, 6])
def test_history_of_the_other_operator_is_not_shortened_without_a_confirmation(team, empty, hours):
    anna, ben = team
    anna.keep_history(24).provision()
    ben.keep_history(hours)
    impact = rf"\[backup\] of \S+{anna.folder}: `history_hours` from 24 to {hours}, which deletes"
    for command in (ben.up, ben.provision, lambda: ben.run(rotation.rotate, "")):
        with pytest.raises(ConfirmationNeeded, match=impact):
            command()
        assert (empty.events, histories(empty)) == ([], {24})
    assert re.search(impact, ben.plan().steps[0])
    ben.provision(confirm=bool)
    assert histories(empty) == {hours}


@pytest.mark.parametrize(
    ("hours", "loss"),
    [(0, "is deleted"), (6, "is shortened to 6 h: older writes are deleted"), (48, None)],
)
def test_own_change_of_the_history_asks_nothing_but_names_the_loss(team, empty, hours, loss):
    anna, ben = team
    anna.keep_history(24).provision()
    ben.keep_history(24).provision()
    expected = [f"redis1, redis2, redis3: the history of 24 h {loss}"] if loss else []
    assert [line for line in anna.keep_history(hours).plan().steps if "hist" in line] == expected
    anna.provision()
    assert [line for line in empty.lines if "hist" in line] == expected
    assert histories(empty) == {hours}


def test_longer_history_is_only_shown(team, empty):
    team[1].keep_history(24).provision()
    assert empty.lines[0].endswith("`history_hours` from 0 to 24")


@pytest.mark.parametrize(
    ("edit", "impact"),
    [
        (lambda anna: anna.keep_history(24), "`history_hours` from 24 to 0"),
        (lambda anna: anna.edit(quorum=3), "`quorum` from 3 to 2"),
        (Operator.add_application_server, "it removes app1"),
    ],
    ids=["history", "quorum", "application server"],
)
def test_work_stays_protected_after_a_change_by_the_other_operator(team, edit, impact):
    anna, ben = team
    old = ben.topology
    edit(anna).up()
    edit(ben).edit(maxmemory="100mb").up()
    ben.topology = old
    with pytest.raises(ConfirmationNeeded, match=rf"{anna.folder}: {impact}"):
        ben.up()


def test_application_server_is_not_shut_out_without_a_confirmation(team, empty):
    anna, ben = team
    for operator in team:
        operator.edit(access={"allow_from": NETWORK}).provision()
    anna.add_application_server().up()
    address, rules = empty.machine("app1").address, firewall.RULES[0]
    for command in (ben.up, ben.provision):
        with pytest.raises(ConfirmationNeeded, match=r"it removes app1; nothing .* up --yes`$"):
            command()
        assert (empty.events, address in empty.machine("redis1").text(rules)) == ([], True)
    ben.up(confirm=bool)
    assert address not in empty.machine("redis1").text(rules)
    anna.up()
    assert empty.lines[0].endswith(f"{ben.folder}: it adds app1")


def test_node_with_a_role_that_only_the_other_operator_has_is_protected(team, empty):
    anna, ben = team
    anna.add_application_server().up()
    for node in anna.environment.server_nodes:
        files = node.machine.files
        files[identity.INVENTORY] = files[identity.INVENTORY].replace(b'"proxy"', b'"greeter"')
    with pytest.raises(ConfirmationNeeded, match="it removes app1"):
        ben.up()
    assert recorded_inventory(ben).nodes == ben.topology.nodes


def test_run_for_one_service_records_only_its_table(team, empty):
    anna, ben = team
    anna.edit(quorum=3).edit_table(Proxy, max_connections=77)
    records.finish_tables(anna.environment, ["proxy"])
    ben.provision()
    assert f"[proxy] of {records.operator(anna.environment)}: `max_con" in empty.lines[0]
    assert "quorum" not in empty.lines[0]


def test_run_for_one_service_records_its_new_node_but_no_new_server(team):
    anna, ben = team
    records.finish_tables(anna.add_application_server().environment, ["proxy"])
    records.finish_tables(anna.edit((1, 2, 3, 4)).environment, ["proxy"])
    with pytest.raises(ConfirmationNeeded, match=rf"{anna.folder}: it removes app1; nothing"):
        ben.up()


INVENTORY = """
extends = "default"
without = ["web1"]
nodes = [{{ name = "redis1", roles = ["redis"] }}{nodes}]
access.users = false
{keys}
"""
APPLICATION_SERVER = ', { name = "app1", host = 21, roles = ["proxy"] }'
RECORDS = (identity.INVENTORY, records.ACCESS_FILE)


@pytest.fixture(scope="module", params=["0.4.0", "0.5.0"])
def release(request, tmp_path_factory):
    """Return a checkout of an earlier release."""
    root = tmp_path_factory.mktemp("release") / request.param
    paths = ("redis_ha", "files", "provision", "inventories", "tests/unit/procedures/fake")
    check_out(request.param, root, *paths)
    (root / "tests/__init__.py").touch()
    return root


def load(operator, keys="", nodes=""):
    """Give an operator an inventory in a file, which earlier releases can read too."""
    (path := operator.folder / "default.toml").write_text(INVENTORY.format(keys=keys, nodes=nodes))
    operator.topology = inventory.load(str(path))
    return operator


def run_release(release, operator):
    """Let the code of an earlier release record an operator's inventory."""
    machines = [node.machine for node in operator.environment.server_nodes]
    output = subprocess.check_output(
        (sys.executable, "-P", earlier_release.__file__, operator.topology.path, operator.folder),
        input=json.dumps({machine.name: RECORDS for machine in machines}).encode(),
        env={**os.environ, "PYTHONPATH": str(release)},
    )
    files = json.loads(output)
    for machine in machines:
        machine.files |= {path: text.encode() for path, text in files[machine.name].items()}


def test_records_of_an_earlier_release_ask_only_the_colleague(team, empty, release):
    anna, ben = team
    load(anna, "sentinel.quorum = 3\nbackup.history_hours = 24", APPLICATION_SERVER).up()
    run_release(release, anna)
    assert "history_hours" not in empty.machine("redis1").text(identity.INVENTORY)
    shutil.copy(anna.folder / state.APPLIED, ben.folder)  # as an import does
    impact = (
        rf"{anna.folder}; .*\n  it removes app1\n.*`quorum` from 3 to 2\n"
        r".*`history_hours` from 24 to 0"
    )
    with pytest.raises(ConfirmationNeeded, match=impact):
        load(ben).up()
    load(anna).up()
    assert histories(empty) == {0}


def test_history_stays_that_of_its_author_when_a_colleague_renews_the_records(team, release):
    anna, ben = team
    load(anna, "backup.history_hours = 24").up()
    run_release(release, anna)
    shutil.copy(anna.folder / state.APPLIED, ben.folder)  # as an import does
    load(ben, 'backup.history_hours = 24\nredis.maxmemory = "100mb"').up()
    with pytest.raises(ConfirmationNeeded, match=rf"{anna.folder}: `history_hours` from 24 to 0"):
        ben.keep_history(0).up()


def test_default_lag_needs_no_confirmation_against_an_earlier_record(team, empty, release):
    anna, ben = team
    run_release(release, load(anna))
    with pytest.raises(ConfirmationNeeded, match="`min_replicas_max_lag` from 1 to 5"):
        load(ben, "redis.min_replicas_max_lag = 5").up()
    load(ben, "sentinel.handover = true").up()
    assert "`min_replicas_max_lag` from 1 to 5" in empty.lines[0]


def test_log_names_the_author_of_a_history_that_no_record_has(team, empty, release):
    _, ben = team
    load(ben, "backup.history_hours = 24").up()
    run_release(release, load(ben))
    lines = ("operator\tcarla@laptop", "changed\tguard.conf")
    log = "".join(f"2030-01-02T03:04:05\t{line}\n" for line in lines)
    empty.machine("redis2").files[audit.LOG] = log.encode()
    with pytest.raises(ConfirmationNeeded, match="of carla@laptop: `history_hours` from 24 to 0"):
        ben.up()


DAMAGED = [
    b"",
    b"{",
    b"[]",
    b'{"nodes": 1, "pending": [{"inventory": {}}]}',
    b'{"nodes": {"name": 1}, "redis": [], "pending": [{"inventory": {"nodes": [{}]}}]}',
    b'{"nodes": [], "redis": {"lost_key": 1}, "sentinel": {}}',
]


def recorded_inventory(operator):
    return records.read(operator.environment).applied.restored(operator.topology)


@pytest.mark.parametrize("text", DAMAGED)
def test_damaged_record_of_one_node_is_written_again(team, empty, text):
    anna, _ = team
    empty.machine("redis1").files |= dict.fromkeys(RECORDS, text)
    anna.up()
    assert recorded_inventory(anna) == anna.topology
    assert len({empty.machine(f"redis{n}").text(identity.INVENTORY) for n in (1, 2, 3)}) == 1


@pytest.mark.parametrize(
    ("text", "names", "cause"),
    [
        *((text, ("redis2", "redis3"), "on redis2, redis3 is damaged") for text in DAMAGED),
        (b'{"format": 99}', ("redis3",), "is from a newer release of redis-ha"),
    ],
)
def test_unreadable_records_stop_a_change_until_they_are_deleted(team, empty, text, names, cause):
    anna, _ = team
    for name in names:
        empty.machine(name).files[identity.INVENTORY] = text
    for command in (anna.edit(maxmemory="100mb").up, anna.provision):
        with pytest.raises(UnreadableRecord, match=f"{cause}; .* delete {identity.INVENTORY} and"):
            command()
        assert empty.events == []
    assert cause in str(read_status(anna.environment).as_json(anna.environment))
    for name, path in product(names, RECORDS):
        del empty.machine(name).files[path]
    anna.up()
    assert recorded_inventory(anna) == anna.topology


@pytest.mark.parametrize("text", [*DAMAGED, b"\xff", b'{"format": 99}'])
def test_unreadable_state_folder_allows_no_second_set(team, empty, text):
    anna, _ = team
    (file := anna.folder / state.APPLIED).write_bytes(text)
    with pytest.raises(UnreadableRecord, match=f"{file} is .*, then delete that file"):
        anna.edit((4, 5, 6)).up(confirm=bool)
    assert (empty.events, running(empty)) == ([], {1, 2, 3})
    assert read_status(anna.edit((1, 2, 3)).environment).verdict.startswith("healthy")
    assert file.read_bytes() == text
    file.unlink()
    anna.up()
    assert records.applied_here(anna.environment) == anna.topology


@pytest.mark.parametrize("release", stored.since("0.2"))
def test_state_folder_of_each_release_allows_no_second_set(team, empty, release):
    anna, _ = team
    (anna.folder / state.APPLIED).write_text(stored.read(release)["state/applied.json"])
    with pytest.raises(NotApplicable, match="none of the machines with the data"):
        anna.edit((4, 5, 6)).up(confirm=bool)
    assert (empty.events, running(empty)) == ([], {1, 2, 3})


def test_plan_has_no_warning_with_a_switch_for_users(team):
    with warnings.catch_warnings(action="error"):
        assert team[0].edit(access={"users": True}).plan().steps


def closed_ports(fake):
    texts = {machine.text(firewall.RULES[0]) for machine in fake.world.machines.values()}
    return {firewall.CLOSED.findall(text)[0] for text in texts}


def test_new_node_admits_all_operators(team, empty):
    anna, ben = team
    for operator in team:
        operator.edit(access={"allow_from": NETWORK}).provision()
    anna.edit((1, 2, 3, 4)).up()
    assert ben.address in empty.machine("redis4").text(firewall.RULES[0])


def test_old_port_stays_closed_until_its_server_has_left_it(team, empty):
    anna, _ = team
    anna.edit(access={"allow_from": NETWORK, "tls": True}).provision()
    with pytest.raises(RedisHaError, match="keep the old value"):
        anna.edit(port=6380, directives=REFUSED_LATE).provision()
    assert closed_ports(empty) == {"6379, 6380, 26379 "}
    anna.edit(port=6379, directives={}).provision()
    assert closed_ports(empty) == {"6379, 26379 "}


SECOND_SETS = {
    "inventory `default`": lambda old: replace(old, name="shop"),
    "port 6379": lambda old: old.with_tables(replace(old.redis, port=6380)),
    "port 26379": lambda old: replace(
        old, nodes=tuple(replace(spec, sentinels=(26380,)) for spec in old.nodes)
    ),
    "master name `mymaster`": lambda old: old.with_tables(replace(old.sentinel, master_name="x")),
}


@pytest.mark.parametrize(("difference", "make"), SECOND_SETS.items(), ids=SECOND_SETS)
def test_second_set_is_refused(team, empty, difference, make):
    _, ben = team
    shutil.rmtree(ben.folder)
    ben.folder.mkdir()
    ben.topology = make(ben.topology)
    for command in (ben.up, lambda: ben.run(recover)):
        with pytest.raises(RedisHaError, match=rf"redis3 \({difference}\), and a machine can host"):
            command()
        assert empty.events == []


def test_server_of_a_set_takes_no_proxy_of_another(team, empty):
    _, ben = team
    shutil.rmtree(ben.folder)
    ben.folder.mkdir()
    proxy = replace(ben.topology.nodes[0], roles=("proxy",), sentinels=())
    ben.topology = replace(ben.edit((4, 5, 6)).topology, nodes=(*ben.topology.nodes, proxy))
    with pytest.raises(RedisHaError, match="another set is installed on redis1, and"):
        identity.require_no_other_set(ben.environment)


@pytest.mark.parametrize(("limit", "count"), [("1820mb", 0), ("2gb", 1), ("0", 0)])
def test_maxmemory_needs_room_for_a_rewrite(team, empty, limit, count):
    anna = team[0].edit(maxmemory=limit)
    anna.up()
    found = [line for line in empty.lines if "does not fit into redis1 (4096 MiB)" in line]
    assert len(found) == len([*machines.memory_warnings(anna.environment)]) == count


def random_turn(draw, operator, history):
    """Apply an old or a new inventory, which may be refused or interrupted."""
    operator.topology = draw.choice([operator.topology, history[-1], draw.choice(history)])
    if draw.random() < 0.6:
        numbers = sorted({1, 2, 3, *draw.sample((4, 5, 6), draw.randrange(3))})
        history.append(operator.edit(numbers, maxmemory=f"{draw.randrange(64, 99)}mb").topology)
    outcome = draw.choice(["ends", "ends", "is refused", "fails"])
    operator.edit(directives={"maxclient": 1} if outcome == "is refused" else {})
    operator.fake.world.interrupt_at = draw.randrange(1, 30) if outcome == "fails" else None
    is_confirmed = draw.random() < 0.3
    with suppress(RedisHaError, KeyboardInterrupt):
        draw.choice([operator.up, operator.up, operator.provision])(confirm=lambda _: is_confirmed)
    operator.fake.world.interrupt_at = None
    return is_confirmed


@pytest.mark.night
@pytest.mark.parametrize("seed", range(2))
def test_no_turn_removes_a_server_of_the_other_operator_without_a_confirmation(team, empty, seed):
    draw, history = random.Random(seed), [team[0].topology]
    added_by = dict.fromkeys((1, 2, 3), team[0])
    for _ in range(15):
        operator = draw.choice(team)
        is_confirmed = random_turn(draw, operator, history)
        removed = {added_by[number] for number in added_by.keys() - running(empty)}
        assert is_confirmed or removed <= {operator}
        added_by = {number: added_by.get(number, operator) for number in running(empty)}
    operator.edit((1, 2, 3), directives={}).up(confirm=bool)
    assert (running(empty), empty.problems(), empty.keys()) == ({1, 2, 3}, [], [sets.KEYS] * 3)
