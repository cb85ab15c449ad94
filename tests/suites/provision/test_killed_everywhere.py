"""Commands and drills that are killed at each of their journal entries in turn."""

from collections.abc import Iterator
from contextlib import AbstractContextManager, nullcontext
from itertools import chain, count
from pathlib import Path

import pytest

from redis_ha import faults
from redis_ha.cluster.changing import handover, wait
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.environment import Environment, opened
from redis_ha.nodes.tls import TlsPhase
from tests.contract.inv import Inv
from tests.suites.support.killed_command import (
    has_entries,
    journal_entries,
    kill_when,
)
from tests.suites.support.writes_under_load import confirmed_writes

LOSES_WRITES = "sentinel-failover"
# A change of access runs once for each of 60 entries
pytestmark = [pytest.mark.week, pytest.mark.timeout(7200)]

NOT_APPLICABLE = 2
COMMANDS = [
    ("up",),
    ("provision",),
    ("switchover",),
    ("restart", "--rolling"),
    *(("failover", "--fault", name) for name in faults.FAULTS),
]


@pytest.fixture
def numbers(pytestconfig: pytest.Config) -> Iterator[int]:
    """Return the numbers of the journal entries at which a command is killed.

    All entries take many hours, so `--week` takes a sample. `--seed` shifts it.
    """
    option = pytestconfig.getoption
    every = option("--every")
    if every == 1 and option("--week"):
        every = 12 if option("--provider") == "local" else 25
    return chain([1], count(2 + option("--seed") % every, every))


def with_entries(environment: Environment, words: tuple[str, ...]) -> AbstractContextManager[None]:
    """Leave a switchover to the Sentinels: a hand-over by the guard has no journal entries."""
    if words[-1] != "switchover":
        return nullcontext()
    master = environment.node(str(wait.wait_healthy(environment).master))
    return handover.turned_off(environment, master)


@pytest.mark.parametrize("words", COMMANDS, ids=" ".join)
def test_up_reverts_a_command_that_is_killed_at_any_journal_entry(
    inv: Inv, running: Environment, words: tuple[str, ...], tmp_path: Path, numbers: Iterator[int]
) -> None:
    for number in numbers:
        file, may_lose = tmp_path / f"{number}.csv", words[-1] == LOSES_WRITES
        with confirmed_writes(running, file, may_lose=may_lose):
            with with_entries(running, words), inv.start(*words) as process:
                was_killed = kill_when(process, has_entries(running, number))
            up = inv("up")
            assert up.status == 0, up.err
        status = inv("status", "--json")
        assert (status.status, status.record["left"], journal_entries(running)) == (0, [], [])
        if not was_killed:  # the command has no further entries
            break
    has_no_entries = process.returncode == NOT_APPLICABLE or words[-1] == LOSES_WRITES
    assert has_no_entries or number > 1


USERS, ONE_PASSWORD = "users = true", "users = false"
FIREWALL, OPEN = 'allow_from = ["192.0.2.0/24"]', ""
TLS, PLAIN = "tls = true", "tls = false"
ROTATE, RENEW = "secrets.rotate", "certificates.renew"
NEEDS_TLS = pytest.mark.only_on("docker", "vagrant", reason="the bundled server has no TLS")
STILL_USED = 1
"""The exit status of a rotation while clients use an old password."""


@pytest.fixture(scope="module")
def own_nodes(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Inv]:
    """Return `./inv` for nodes whose inventory the tests change."""
    provider = request.config.getoption("--provider")
    file = tmp_path_factory.mktemp("inventories") / f"killed-access-{provider}.toml"
    command = Inv(file, provider)
    write_inventory(command, ONE_PASSWORD)
    yield command
    if not request.config.getoption("--keep"):
        command("down", "--purge")


def write_inventory(inv: Inv, access: str) -> None:
    inv.inventory.write_text(
        'extends = "default"\nwithout = ["web1"]\n'
        f"[access]\n{access}\n"
        '[local]\nnetwork = "127.0.103.0/26"\n'
        '[docker]\nsubnet = "10.224.0.0/16"\n'
        '[[nodes]]\nname = "redis1"\nroles = ["redis"]\n'
    )


@pytest.mark.parametrize(
    ("command", "tables"),
    [
        pytest.param("provision", (USERS, ONE_PASSWORD), id="users and back"),
        pytest.param(ROTATE, (USERS,), id="new passwords"),
        pytest.param(ROTATE, (ONE_PASSWORD,), id="one new password"),
        pytest.param(
            "provision",
            (FIREWALL, OPEN),
            id="firewall and back",
            marks=pytest.mark.only_on("docker", "vagrant", reason="local nodes have no firewall"),
        ),
        pytest.param("provision --confirm {}", (PLAIN, TLS), id="TLS and back", marks=NEEDS_TLS),
        pytest.param(RENEW, (TLS,), id="new certificates", marks=NEEDS_TLS),
        pytest.param(f"{RENEW} --ca --yes", (TLS,), id="new CA", marks=NEEDS_TLS),
    ],
)
def test_a_killed_change_of_access_ends_as_wanted_in_the_next_run(
    own_nodes: Inv,
    command: str,
    tables: tuple[str, ...],
    tmp_path: Path,
    numbers: Iterator[int],
) -> None:
    """The command runs with each table `access` in turn."""
    write_inventory(own_nodes, tables[-1])
    up = own_nodes("up")
    assert up.status == 0, up.err
    for number in numbers:
        file = tmp_path / f"{number}.csv"
        killed = {kill_and_repeat(own_nodes, command, table, number, file) for table in tables}
        if killed == {False}:  # the command has no further entries
            break
    assert number > 1


def kill_and_repeat(inv: Inv, command: str, table: str, number: int, file: Path) -> bool:
    """Kill a command at one of its entries, and run it again; return False if it ended before."""
    with opened(str(inv.inventory), inv.provider) as environment:
        clients = environment.planned(Phase.ONE_PASSWORD)  # they send only a password
        if table in (TLS, PLAIN):
            clients = clients.with_tls(TlsPhase.ADDING)  # they use TLS where a server has it
        words = command.format(environment.topology.name).split()
        with confirmed_writes(clients, file):
            write_inventory(inv, table)
            with inv.start(*words) as process:
                was_killed = kill_when(process, has_entries(environment, number))
            again = inv(*words)
            assert again.status == 0 or (command, again.status) == (ROTATE, STILL_USED), again
    check_access(inv, command)
    return was_killed


def check_access(inv: Inv, command: str) -> None:
    """Check that nothing is left to do, and that all old passwords are gone."""
    if command == ROTATE:
        rotated = inv(ROTATE)
        assert rotated.status == 0, rotated.err
    for task in ("up", "diff"):  # `up` deletes what the killed command has uploaded
        result = inv(task)
        assert result.status == 0, result.out + result.err
    with opened(str(inv.inventory), inv.provider) as environment:
        assert (environment.secrets.rotating, journal_entries(environment)) == ((), [])
        assert environment.phase in (Phase.USERS, Phase.ONE_PASSWORD)
        assert not environment.tls.is_changing
