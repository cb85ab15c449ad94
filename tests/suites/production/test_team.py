"""Two state folders take random turns on one set with TLS, users and the firewall. Nightly.

No client may be locked out, and nothing older may replace something newer. Inventories may be old,
and changes may be refused or fail. `--seed` selects the turns. The job for CI in the manual runs on
the same set.
"""

import base64
import random
import subprocess
from collections.abc import Callable, Iterator
from dataclasses import dataclass, replace
from functools import partial
from itertools import count

import pytest
import yaml

from redis_ha.roles.layout import DEFAULT_LAYOUT
from tests.contract.inv import environment
from tests.manual.reader import blocks
from tests.suites.support.machines import NODE, Machines, machines
from tests.suites.support.team import NAME, Ledger, Operator, Team, succeeded
from tests.unit.docs.pages import page

__all__ = ["machines"]
pytestmark = [pytest.mark.week, pytest.mark.timeout(5400)]
TURNS = 33
PULLS = 0.5
"""The share of turns that begin with the latest inventory."""
CONFIRM = ("--confirm", NAME)
numbers = count(1)


@pytest.fixture(scope="module")
def team(machines: Machines, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Team]:
    team = Team(machines, tmp_path_factory.mktemp("team"))
    try:
        team.install()
        yield team
    finally:
        team.application.stop()


@dataclass(frozen=True)
class Turn:
    """What an operator does, and the kinds of things that it may take from the nodes."""

    play: Callable[[Team, Operator], object]
    may_remove: tuple[str, ...] = ()


def commands(*lines: str) -> Turn:
    return Turn(lambda team, operator: [team.run(operator, *line.split()) for line in lines])


def edit(team: Team, operator: Operator, **changes: object) -> None:
    team.inventory = replace(team.inventory, **changes)
    operator.pull(team.inventory)
    team.run(operator, "provision", "--yes")


def replace_network(team: Team, operator: Operator) -> None:
    new = f"198.51.100.{4 * next(numbers)}/30"
    edit(team, operator, networks=(team.inventory.networks[-1], new))


def replace_user(team: Team, operator: Operator) -> None:
    edit(team, operator, users=(*team.inventory.users[-1:], f"shop{next(numbers)}"))


def apply_plan(team: Team, operator: Operator) -> None:
    team.inventory = replace(team.inventory, megabytes=64 + next(numbers))
    operator.pull(team.inventory)
    plan = str(operator.home / "plan.json")
    team.run(operator, "provision", "--check", "--save", plan)
    team.run(operator, "provision", "--plan", plan)


def rotate(team: Team, operator: Operator, *options: str) -> None:
    """The clients get new passwords only after the first run, which has to wait for them."""
    first = team.attempt(operator, "secrets.rotate", *options)
    assert first.status == 0 or "may still use old passwords" in first.error, first.err
    team.require_access()
    team.hand_out(operator)
    team.application.wait_for_more(2)
    if first.status:
        team.run(operator, "secrets.rotate", *options)


def replace_authority(team: Team, operator: Operator) -> None:
    first = team.attempt(operator, "certificates.renew", "--ca")
    assert (first.status, "must trust the CAs" in first.error) == (1, True), first.err
    team.require_access()
    team.hand_out(operator)
    assert "need new credentials" in team.run(operator, "certificates.renew", "--ca", "--yes").err


def renew(team: Team, operator: Operator) -> None:
    result = team.attempt(operator, "certificates.renew")
    if "the key of the CA is lost" in result.err:  # after `secrets.recover` with an old folder
        replace_authority(team, operator)
    else:
        succeeded(result)


def restore(team: Team, operator: Operator) -> None:
    """The application pauses, because a restore drops the writes after its backup."""
    with team.application.pause:
        file = team.run(operator, "backup", "--json").record["path"]
        team.run(operator, "restore", file, *CONFIRM)


def refuse_change(team: Team, operator: Operator) -> None:
    """The colleague goes on without a question."""
    other = team.ben if operator is team.anna else team.anna
    more = 'appendfsync = "always"\ndirectives = { maxclient = 1 }'
    operator.pull(replace(team.inventory, more=more))
    assert "refuses its configuration" in team.attempt(operator, "provision").error
    for each in (operator, other):
        each.pull(team.inventory)
    assert "appendfsync" not in team.run(other, "provision").err


def add_server(team: Team, operator: Operator, *, fails: bool = False) -> None:
    """The colleague's old inventory removes the server only with a confirmation."""
    other = team.ben if operator is team.anna else team.anna
    file = f"{DEFAULT_LAYOUT.scripts}/data-disk.sh"  # `up` installs it as the new node starts
    operator.pull(team.inventory)
    renew(team, operator)  # the new node needs the key of the CA
    address = team.machines.addresses[team.spare.name]
    operator.pull(team.inventory, NODE.format(number=4, address=address))
    if fails:
        team.servers[0].run("sed", "-i", "$a # outdated", file, sudo=True)
        team.servers[0].run("mount", "--bind", file, file, sudo=True)  # it cannot be replaced
    status = operator("up").status
    team.servers[0].run("umount", file, sudo=True, check=fails)
    assert (bool(status), team.has_fourth_server) == (fails, True)
    other.import_from(operator)
    for command in ("up", "provision", "secrets.rotate"):
        assert "it removes redis4" in other(command).error
    assert team.has_fourth_server
    for each in (operator, other):
        each.pull(team.inventory)
    succeeded(operator("up") if fails else other("up", "--yes"))


ALL_TURNS = {
    **{
        line: commands(line)
        for line in (
            *("up", "provision", "heal", "upgrade", "hosts", "switchover", "reset-master"),
            *("restart --rolling", f"restart --confirm {NAME}"),
            f"failover --load 0.05 --confirm {NAME}",
        )
    },
    "maintenance": commands("maintenance redis2 on", "maintenance redis2 off"),
    "down and up": commands(f"down --confirm {NAME}", "up"),
    "secrets.recover": commands("secrets.recover"),
    "monitor.services": Turn(Team.hand_out),
    "restore": Turn(restore),
    "a saved plan": Turn(apply_plan),
    "a refused change": Turn(refuse_change),
    "another server": Turn(add_server, ("certificate", "CA")),
    "a failed addition": Turn(partial(add_server, fails=True), ("certificate", "CA")),
    "another network": Turn(replace_network, ("network",)),
    "another user": Turn(replace_user, ("password",)),
    "secrets.rotate": Turn(rotate, ("password",)),
    "secrets.rotate --only": Turn(lambda *both: rotate(*both, "--only", "app"), ("password",)),
    "certificates.renew": Turn(renew, ("certificate", "CA")),
    "certificates.renew --ca": Turn(replace_authority, ("certificate", "CA")),
}
FREQUENT = ("provision", "up", "certificates.renew", "another network", "another user")


def test_job_of_the_manual_makes_a_plan_that_an_operator_applies(team: Team) -> None:
    (job,) = (yaml.safe_load(text)["plan"] for text in blocks(page("docs/team.md"), "yaml"))
    runner = Operator(team.folder / "runner", f'user = "{team.login.user}"\n', team.nodes)
    team.inventory = replace(team.inventory, megabytes=63)
    for operator in (runner, team.ben):
        operator.pull(team.inventory)
    variables = {
        "SSH_KEY": team.login.key.read_text(),
        "AGE_KEY": runner.key.read_text(),
        "STATE_EXPORT": base64.b64encode(team.anna.export_for(runner).read_bytes()).decode(),
    }
    result = subprocess.run(
        ["bash", "-ec", "\n".join(["trap 'ssh-agent -k' EXIT", *job["script"]])],
        cwd=runner.checkout.root,
        env=environment(HOME=str(runner.home), **job["variables"], **variables),
        capture_output=True,
        text=True,
        check=False,
    )
    assert (result.returncode, "maxmemory" in result.stdout) == (0, True), result.stderr
    (plan,) = job["artifacts"]["paths"]
    succeeded(team.ben("provision", "--plan", str(runner.checkout.root / plan)))
    succeeded(team.ben("diff"))
    team.check(())


def test_random_turns(team: Team, pytestconfig: pytest.Config) -> None:
    draw = random.Random(pytestconfig.getoption("--seed"))
    names = [*ALL_TURNS, *draw.choices(FREQUENT, k=TURNS - len(ALL_TURNS))]
    draw.shuffle(names)
    for number, name in enumerate(names, 1):
        operator = draw.choice((team.anna, team.ben))
        print(f"turn {number}, {operator.name}: {name}", flush=True)  # noqa: T201
        if draw.random() < PULLS:
            operator.pull(team.inventory)
        ALL_TURNS[name].play(team, operator)
        team.check(ALL_TURNS[name].may_remove)
    for operator in (team.anna, team.ben):
        operator.pull(team.inventory)
        team.run(operator, "provision")
        team.run(operator, "status")
    team.check(())
    team.application.require_all_writes()


def test_ledger_refuses_a_return_and_an_unexpected_removal() -> None:
    old, new = ("certificate", "old"), ("certificate", "new")
    ledger = Ledger({old})
    with pytest.raises(AssertionError, match="removed"):
        ledger.enter({new}, ("password",))
    ledger.enter({new}, ("certificate",))
    with pytest.raises(AssertionError, match="has returned"):
        ledger.enter({old}, ("certificate",))
