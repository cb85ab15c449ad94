"""Lines are added to the templates of Redis and Sentinel, and removed from them."""

from pathlib import Path

import pytest

from redis_ha import templates
from redis_ha.cluster.reading import config_file
from redis_ha.drill.plan import DrillPlan, before_drills
from redis_ha.errors import ConfirmationNeeded, RedisHaError
from redis_ha.operations import drift, lifecycle
from redis_ha.provision import records
from redis_ha.provision.scripts import ScriptRun
from tests.unit.procedures import sets
from tests.unit.procedures.operators import team

__all__ = ["team"]

REDIS, SENTINEL = "redis/redis.conf.j2", "sentinel/redis-sentinel.conf.j2"
CONFIG = "/etc/redis/redis.conf"


@pytest.fixture
def edit(monkeypatch, tmp_path_factory):
    """Return a function that overrides a shipped template with an edited copy."""

    def edit(name=REDIS, add="", remove=()):
        folder = tmp_path_factory.mktemp("files")
        lines = (templates.FILES / name).read_text().splitlines(keepends=True)
        (folder / name).parent.mkdir()
        kept = "".join(line for line in lines if not line.startswith(remove))
        (folder / name).write_text(kept + add)
        monkeypatch.setattr(templates, "folders", lambda: (folder, templates.FILES))

    return edit


def nodes_with(fake, text):
    return [name for name, machine in fake.world.machines.items() if text in machine.text(CONFIG)]


def test_shipped_templates_need_no_checksums(empty):
    machine = sets.with_tls(empty).machine("redis2")
    for path in (CONFIG, "/etc/redis/sentinel.conf"):
        assert config_file.TEMPLATE not in machine.text(path)


def test_removed_line_stops_applying_unless_an_operator_has_changed_it(fake, edit):
    edit(add="maxclients 300")
    fake.provision()
    assert (len(nodes_with(fake, "maxclients 300")), fake.restarts()) == (3, [])
    fake.redis("redis3").set("maxclients", "600")
    fake.redis("redis3").rewrite()
    edit()
    files = drift.examine(fake.environment).files
    stale = [file.node for file in files if "maxclients" in str(file.differences)]
    assert stale == ["redis1", "redis2"]
    fake.provision()
    assert nodes_with(fake, "maxclients") == ["redis3"]
    assert fake.redis("redis1").settings["maxclients"] == "10000"
    assert not drift.examine(fake.environment).drifted


LISTED = "this also updates files that differ from their templates: "
COMMANDS = {
    "rotation": lambda fake: fake.run("secrets.rotate", revoke=True),
    "new CA": lambda fake: fake.run("certificates.renew", ca=True, yes=True),
    "drill": lambda fake: before_drills(fake.environment, [DrillPlan("setting", Path())], fake.log),
}


@pytest.mark.parametrize("command", COMMANDS.values(), ids=COMMANDS)
def test_command_with_another_purpose_lists_the_files_of_edited_templates(empty, edit, command):
    fake = sets.with_tls(empty)
    fake.run("switchover")
    command(fake)
    assert not [line for line in fake.lines if line.startswith(LISTED)]
    edit(add="maxclients 300")
    command(fake)
    assert [line for line in fake.lines if line.startswith(LISTED)] == [LISTED + CONFIG]


def test_shipped_line_is_removed_and_stays_if_an_operator_adds_it_again(fake, edit):
    line = "lazyfree-lazy-user-flush yes\n"
    edit(remove=line)
    fake.provision()
    assert nodes_with(fake, line) == []
    fake.machine("redis2").files[CONFIG] += line.encode()
    edit(remove=line, add="maxclients 300")
    fake.provision()
    assert nodes_with(fake, line) == ["redis2"]


@pytest.mark.parametrize(
    ("name", "directive"),
    [
        *((REDIS, name) for name in ("appendonly", "dir", "requirepass", "masteruser", "tls-port")),
        (REDIS, "min-replicas-to-write"),
        (SENTINEL, "sentinel auth-pass"),
        (SENTINEL, "sentinel monitor"),
    ],
)
def test_removing_a_needed_line_is_refused_before_any_change(empty, edit, name, directive):
    fake = (sets.with_tls if directive.startswith("tls") else sets.with_users)(empty)
    edit(name, remove=directive)
    run = ScriptRun.for_servers(fake.environment, fake.on_step)
    for command in (fake.provision, lambda: lifecycle.up(run)):
        with pytest.raises(RedisHaError, match=f"files/{name} no longer has `{directive}`"):
            command()
        assert fake.events == []


def test_removing_an_added_user_is_refused(fake, edit):
    edit(add="user shop on >secret ~* +get")
    fake.provision()
    edit()
    with pytest.raises(RedisHaError, match="has lost a line `user shop`"):
        fake.provision()
    assert len(nodes_with(fake, "user shop")) == 3


@pytest.mark.parametrize("is_recorded", [True, False], ids=["this release", "0.9.0"])
def test_colleagues_line_is_removed_only_after_a_confirmation(
    team, empty, edit, monkeypatch, is_recorded
):
    anna, ben = team
    if not is_recorded:
        monkeypatch.setattr(records, "begin_templates", lambda *_: None)
    edit(add="timeout 300")
    anna.provision()
    ben.provision()
    edit()
    for command in (ben.provision, ben.up):
        with pytest.raises(ConfirmationNeeded, match=rf"j2: `timeout 300` \(.*{anna.folder}\)$"):
            command()
        assert empty.events == []
    ben.provision(confirm=bool)
    assert nodes_with(empty, "timeout 300") == []


def test_own_line_is_removed_without_a_question(team, empty, edit):
    anna, ben = team
    edit(add="timeout 300")
    ben.provision()
    anna.provision()
    edit()
    ben.provision()
    assert nodes_with(empty, "timeout 300") == []
