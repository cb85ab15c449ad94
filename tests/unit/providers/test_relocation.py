"""A project that was moved, copied or restored, with a state folder of this release or of 0.9.0."""

import json
import shutil
from pathlib import Path

import pytest

from redis_ha import state
from redis_ha.errors import ConfirmationNeeded
from redis_ha.providers import docker_engine, local_paths, relocation
from redis_ha.roles.layout import DEFAULT_LAYOUT

MACHINES = pytest.mark.parametrize("provider", ["docker", "vagrant"])


class Projects:
    """Project folders by name. `a` is the original."""

    def __init__(self, root, monkeypatch, provider):
        self.root, self.provider, self.lines = root, provider, []
        self._monkeypatch = monkeypatch

    def open(self, project, file="inventories/x.toml", confirm=pytest.fail):
        """Open an environment as a command does; return its name and its number."""
        path = self.root / project / file
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()
        self._monkeypatch.setattr(state, "WORKSPACE", self.root / project)
        self._monkeypatch.setattr(state, "STATE", self.root / project / ".state")
        name = state.claimed("x", path)
        relocation.settle(name, self.provider, self.lines.append, confirm)
        state.folder(name, self.provider)
        state.claim(name, path)
        return name, relocation.number_of(name, self.provider)

    def up(self, file):
        name, number = self.open("a", file)
        home, prefix = self.home("a", name), f"redis-ha-{name}-{number:08x}"
        state.remember(name, self.provider)
        (home.folder / "secrets.json").write_text(name)
        if self.provider == "docker":
            home.handle.write_text(json.dumps({"name": prefix, "services": {}}))
        elif self.provider == "vagrant":
            (home.folder / "machines.json").write_text(json.dumps({"prefix": prefix}))
            (home.handle / "machines/redis1/libvirt").mkdir(parents=True)
            (home.handle / "machines/redis1/libvirt/id").write_text("1")
        return name, number

    def home(self, project, name="x"):
        return relocation.Home(self.root / project, name, self.provider)

    def copy(self, source, target):
        shutil.copytree(self.root / source, self.root / target)

    def move(self, source, target):
        (self.root / source).rename(self.root / target)


@pytest.fixture(params=["current", "0.9.0"])
def projects(request, provider, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(docker_engine, "list_containers", lambda _: [{}])
    projects = Projects(tmp_path, monkeypatch, provider)
    projects.first, projects.second = map(projects.up, ("inventories/x.toml", "more/x.toml"))
    if request.param == "0.9.0":
        for path in [*state.STATE.rglob(state.HOME), *state.STATE.rglob(state.OWNER_PROJECT)]:
            path.unlink()
    return projects


@pytest.mark.parametrize("provider", ["docker", "vagrant", "hosts"])
@pytest.mark.parametrize("transfer", [Projects.copy, Projects.move])
def test_inventories_keep_their_passwords(projects, transfer):
    transfer(projects, "a", "b")
    for file, (name, _) in {
        "more/x.toml": projects.second,
        "inventories/x.toml": projects.first,
    }.items():
        assert projects.open("b", file, bool)[0] == name
        assert (projects.home("b", name).folder / "secrets.json").read_text() == name


@MACHINES
def test_copy_gets_new_machines_and_says_so_once(projects):
    projects.copy("a", "b")
    assert projects.open("b") == projects.open("b") != projects.first
    assert not projects.home("b").has_machines
    assert projects.open("a") == projects.first
    assert projects.home("a").has_machines
    assert ["is a copy of" in line for line in projects.lines] == [True]


@MACHINES
def test_moved_project_keeps_its_machines_after_a_confirmation(projects):
    projects.move("a", "b")
    with pytest.raises(ConfirmationNeeded, match="up --yes"):
        projects.open("b", confirm=lambda _: False)
    assert projects.open("b", confirm=bool) == projects.open("b") == projects.first
    assert projects.home("b").has_machines


@MACHINES
def test_later_projects_at_the_old_path_leave_the_moved_machines_alone(projects):
    projects.copy("a", "backup")
    projects.move("a", "b")
    projects.open("b", confirm=bool)
    projects.copy("backup", "a")
    assert projects.open("a") != projects.first
    shutil.rmtree(projects.root / "a")
    assert projects.open("a") != projects.first
    assert projects.open("backup") != projects.first
    assert projects.open("b") == projects.first


@MACHINES
def test_link_at_the_old_path_is_no_original(projects):
    projects.move("a", "b")
    (projects.root / "a").symlink_to("b")
    assert projects.open("b") == projects.first
    assert projects.home("b").has_machines


def test_local_servers_get_the_paths_of_the_new_folder(tmp_path):
    folder = tmp_path / "a b/x/local"
    configs = folder / "redis1/etc/redis"
    configs.mkdir(parents=True)
    (configs / "redis.conf").write_text('dir "/\\xc3\\xa4/x/local/redis1/data"\ninclude /my.conf\n')
    (configs / "guard.conf").write_text("state /ä/x/local/redis1/guard\n")
    local_paths.update(folder, Path("/ä/x/local"), DEFAULT_LAYOUT)
    assert (configs / "redis.conf").read_text() == f'dir "{folder}/redis1/data"\ninclude /my.conf\n'
    assert (configs / "guard.conf").read_text() == f"state {folder}/redis1/guard\n"
