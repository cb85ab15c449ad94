"""Settings and users that are not rendered."""

from dataclasses import replace
from pathlib import Path

import pytest

from redis_ha.cluster.state import Snapshot
from redis_ha.nodes.environment import Environment
from redis_ha.provision import files as provision_files
from redis_ha.provision import unmanaged
from redis_ha.provision.files import NodeFile
from tests.unit import builders

APP = "user app on #00 ~* resetchannels -@all"
OPS = "user ops on #11 ~* resetchannels -@all"


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    built = builders.folders(tmp_path)
    builders.make_folders(built)
    return built


def file_of(environment: Environment, process: str, *others: str) -> NodeFile:
    """Return a server's file with additional lines."""
    node = environment.node("redis2")
    files = provision_files.read_files(environment, node, "redis1")
    (file,) = [
        other for other in files if other.target.process and other.target.process.name == process
    ]
    text = file.new_text + "".join(f"{line}\n" for line in others)
    Path(node.path(file.path)).write_text(text)
    return next(
        other
        for other in provision_files.read_files(environment, node, "redis1")
        if other.path == file.path
    )


CASES = {
    "a user": ("redis", [APP], ["user app"]),
    "a module": ("redis", ["loadmodule /opt/m.so pw"], ["loadmodule /opt/m.so"]),
    "a file": ("redis", ["include /a.conf"], ["include /a.conf"]),
    "a directive": ("redis", ["maxclients 5000"], ["maxclients 5000"]),
    "a password": ("redis", ["tls-key-file-pass pw"], ["tls-key-file-pass"]),
    "another master": (
        "sentinel",
        ["sentinel monitor o 10.9.0.1 1 1", "sentinel auth-pass o pw"],
        ["sentinel master o (auth-pass, monitor)"],
    ),
    "of our master": (
        "sentinel",
        ["sentinel auth-user mymaster u"],
        ["sentinel auth-user mymaster"],
    ),
}


@pytest.mark.parametrize(("process", "others", "names"), CASES.values(), ids=CASES)
def test_unmanaged_settings_are_listed_without_secrets(
    environment: Environment, process: str, others: list[str], names: list[str]
) -> None:
    file = file_of(environment, process, *others)
    assert list(unmanaged.unmanaged_names(file, {})) == names
    assert (file.differs, file.differences) == (False, [])


def test_unsaved_users_are_listed(environment: Environment) -> None:
    running = {"redis": (APP, "user default on nopass ~* &* +@all", OPS)}
    file = file_of(environment, "redis", APP)
    assert list(unmanaged.unmanaged_names(file, running)) == [
        "user app",
        "user ops (only at run time; the next change or restart saves it)",
    ]


def test_lines_lost_by_a_rewrite_are_restored_without_a_restart(environment: Environment) -> None:
    before = file_of(environment, "redis", "maxclients 5000", OPS)
    after = file_of(environment, "redis", "maxclients 10000")
    Path(environment.node("redis2").path(after.path)).write_text(f"{after.text}maxclients 10000\n")
    (again,) = [
        file
        for file in provision_files.read_files(environment, environment.node("redis2"), "redis1")
        if file.path == after.path
    ]
    (file,) = unmanaged.keep_unmanaged([before], [again])
    assert file.differs
    assert file.new_text == f"{file.text}maxclients 5000\n{OPS}\n"
    assert file.affected_processes == ()


@pytest.mark.parametrize("has_deleted", [True, False])
def test_deleted_user_is_not_restored(environment: Environment, has_deleted: bool) -> None:
    by_hand = "user hand on >pw ~* +@all"
    before = file_of(environment, "redis", APP, OPS, by_hand)
    after = replace(before, current=f"user default on #22 ~* &* +@all\n{OPS}\n")
    (file,) = unmanaged.keep_unmanaged([before], [after], has_deleted=has_deleted)
    assert file.preserved == ((OPS, by_hand) if has_deleted else (APP, OPS, by_hand))


def test_users_of_all_servers_of_a_node(environment: Environment) -> None:
    state = Snapshot(
        (builders.redis_view("redis2", users=(APP,)),),
        (builders.sentinel_view("redis2", users=(OPS,)), builders.sentinel_view("redis3")),
        2,
    )
    assert unmanaged.unmanaged_users(state, environment.node("redis2")) == {
        "redis": (APP,),
        "sentinel": (OPS,),
    }
