"""Which held files a command releases at its end."""

from pathlib import Path

import pytest

from redis_ha.backup import hold
from redis_ha.backup.held_files import IDS
from redis_ha.errors import Unreachable
from redis_ha.guard.history import UNDO_FOLDER
from redis_ha.provision.files import DATA
from tests.unit import builders

pytestmark = pytest.mark.slow


@pytest.fixture
def environment(tmp_path):
    built = builders.folders(tmp_path)
    builders.make_folders(built)
    return built


def held_ids(environment):
    return {files.node: files.ids for files in hold.read_held(environment)}


def leave_unfinished(node, ids):
    folder = Path(node.path(DATA), UNDO_FOLDER)
    folder.mkdir()
    (folder / IDS).write_text(ids)


def test_files_of_an_earlier_undo_stay_until_it_is_finished(environment):
    leave_unfinished(environment.node("redis2"), "abc")
    with hold.holding(environment, ["abc"], pytest.fail):
        assert len(held_ids(environment)) == 3
    assert held_ids(environment) == {"redis2": "abc"}
    with hold.holding(environment, ["abc"], pytest.fail) as files:
        files.finish(["abc"])
    assert held_ids(environment) == {}


def test_a_node_that_did_not_reply_at_first_keeps_its_files(environment, monkeypatch):
    node = environment.node("redis2")
    leave_unfinished(node, "abc")
    read = type(node).read

    def lose_connection(self, *paths):
        if self is node:
            raise Unreachable("the connection was reset")
        return read(self, *paths)

    with monkeypatch.context() as patch:
        patch.setattr(type(node), "read", lose_connection)
        files = hold.Hold(environment, ["abc"], pytest.fail)
    files.begin()
    files.end()
    assert held_ids(environment) == {"redis2": "abc"}
