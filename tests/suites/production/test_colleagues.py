"""Ben's inventory lacks Anna's history and her application server, on real machines.

The tests build on each other. Anna goes from 0.4.0 over 0.5.0 to the present code, so Ben meets the
records of each release.
"""

import shutil
from dataclasses import replace

import pytest

from redis_ha.guard.history import FOLDER
from redis_ha.nodes.identity import INVENTORY
from redis_ha.provision.records import ACCESS_FILE
from redis_ha.wait import wait_until
from tests.contract import places
from tests.earlier_releases import check_out
from tests.suites.support.machines import machines
from tests.suites.support.team import Inventory, Team, succeeded

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(3600)]

CODE = ("redis_ha", "files", "provision")
PLAIN = Inventory()
HISTORY = Inventory(more="[backup]\nhistory_hours = 24")
SHORTENS = "`history_hours` from 24 to 0, which deletes history on all nodes"
DELETED = "redis1, redis2, redis3: the history of 24 h is deleted"


def use_release(operator, release=None):
    """Replace the program of an operator by a release, or by the present code."""
    root = operator.checkout.root
    for name in (*CODE, ".venv"):
        shutil.rmtree(root / name)
    if release is None:
        places.copy_checkout(root)
        return
    check_out(release, root, *CODE, "inv", "tasks.py")
    places.make_venv(root)


@pytest.fixture(scope="module")
def team(machines, tmp_path_factory):
    team = Team(machines, tmp_path_factory.mktemp("team"))
    for operator in (team.anna, team.ben):
        use_release(operator, "0.4.0")
    try:
        team.install()
        use_release(team.ben)
        yield team
    finally:
        team.application.stop()


@pytest.fixture
def app1(team):
    """Return the table of the application server."""
    address = team.machines.addresses[team.spare.name]
    return f'[[nodes]]\nname = "app1"\naddress = "{address}"\nroles = ["proxy"]\n'


def histories(team):
    """Return for each server whether it has a history."""
    command = ("test", "-d", f"/var/lib/redis/{FOLDER}")
    return {node.run(*command, sudo=True, check=False).ok for node in team.servers}


def wait_for_history(team, *, exists):
    wait_until(
        lambda: histories(team),
        accept=lambda found: found == {exists},
        what="the guards follow `history_hours`",
        timeout_s=120,
    )


def reaches_redis(team):
    """Return whether the firewall admits the application server."""
    path = f"/dev/tcp/{team.machines.addresses[team.servers[0].name]}/6379"
    return team.spare.run("timeout", "5", "bash", "-c", 'exec 3<>"$0"', path, check=False).ok


def require_question(team, command, *differences):
    """Fail unless Ben's command stops, and names Anna and the differences."""
    result = team.ben(command)
    assert result.status == 2, result.out + result.err
    for text in (str(team.anna.folder), *differences, "nothing was changed"):
        assert text in result.error


def test_history_that_0_4_0_has_not_recorded_is_kept(team):
    team.anna.pull(HISTORY)
    succeeded(team.anna("provision"))
    wait_for_history(team, exists=True)
    require_question(team, "provision", SHORTENS)
    assert histories(team) == {True}


def test_record_of_0_5_0_protects_the_history_and_the_application_server(team, app1):
    use_release(team.anna, "0.5.0")
    team.anna.pull(HISTORY, app1)
    succeeded(team.anna("up"))
    require_question(team, "up", "it removes app1", SHORTENS)
    assert (histories(team), reaches_redis(team)) == ({True}, True)


def test_new_record_protects_each_of_them(team, app1):
    use_release(team.anna)
    succeeded(team.anna("up"))
    team.ben.import_from(team.anna)  # the upgrade has added the user `proxy`
    team.ben.pull(PLAIN, app1)
    require_question(team, "provision", SHORTENS)
    team.ben.pull(HISTORY)
    require_question(team, "up", "it removes app1")
    assert (histories(team), reaches_redis(team)) == ({True}, True)


def test_records_have_the_whole_inventory_without_the_login(team):
    for node in team.servers:
        text = "".join(node.read(INVENTORY, ACCESS_FILE).values())
        assert '"history_hours": 24' in text
        assert str(team.login.key) not in text


def test_change_of_one_service_is_shown(team, app1):
    more = f"{HISTORY.more}\n[proxy]\nmax_connections = 77"
    team.anna.pull(replace(HISTORY, more=more), app1)
    succeeded(team.anna("provision.proxy"))
    team.ben.pull(HISTORY, app1)
    plan = succeeded(team.ben("provision", "--check")).out
    assert f"{team.anna.folder}: `max_connections` from 77 to 1000" in plan


def test_own_plan_names_the_history_that_it_deletes(team, app1):
    team.anna.pull(PLAIN, app1)
    plan = succeeded(team.anna("provision", "--check")).out
    assert (DELETED in plan, "the inventory changes" in plan) == (True, False)


def test_saved_plan_and_yes_need_no_answer(team, app1):
    file = str(team.ben.home / "plan.json")
    team.ben.pull(PLAIN, app1)
    plan = succeeded(team.ben("provision", "--check", "--save", file)).out
    assert (SHORTENS in plan, DELETED in plan) == (True, True)
    succeeded(team.ben("provision", "--plan", file))
    wait_for_history(team, exists=False)
    team.ben.pull(PLAIN)
    require_question(team, "up", "it removes app1")
    succeeded(team.ben("up", "--yes"))
    assert not reaches_redis(team)
    team.application.require_all_writes()
