"""Markers and scripts on nodes."""

import pytest

from redis_ha import nodes
from redis_ha.errors import RedisHaError
from redis_ha.nodes import Script, uploaded
from redis_ha.proc import Result
from redis_ha.roles.layout import DEFAULT_LAYOUT
from tests.unit.nodes.doubles import RecordingNode

OUTPUT = """\
mark redis-ha.0a1b {"kind": "held", "detail": "redis"}
upload 1767323045.5000000000 /tmp/redis-ha.2c3d
"""


def test_markers_and_old_uploads_are_parsed() -> None:
    result = nodes.read_markers(OUTPUT)
    assert result.marks == {"0a1b": '{"kind": "held", "detail": "redis"}'}
    assert result.uploads == {"/tmp/redis-ha.2c3d": 1767323045.5}


def test_empty_output_has_no_markers() -> None:
    assert nodes.read_markers("") == nodes.NodeMarks()


def test_permanent_marker_is_in_var_lib() -> None:
    assert nodes.marker_path(DEFAULT_LAYOUT, "1", survives_restart=False) == "/run/redis-ha.1"
    assert nodes.marker_path(DEFAULT_LAYOUT, "1", survives_restart=True) == "/var/lib/redis-ha.1"


def test_script_is_uploaded_with_its_library_and_runs_as_root() -> None:
    node = RecordingNode()
    with uploaded(node, "provision/common/hosts.sh", {"block": b"x"}) as script:
        script.run("--block", f"{script.folder}/block")
        assert node.uploaded >= {"provision/common/lib.sh", "provision/common/hosts.sh", "block"}
    assert node.commands == [
        "sudo bash /upload/provision/common/hosts.sh --block /upload/block",
        "removed",
    ]


class Says(RecordingNode):
    def __init__(self, text: str) -> None:
        super().__init__()
        self._text = text

    def run(self, *argv: str, sudo: bool = False, check: bool = True, **_: object) -> Result:
        return Result(argv, 0, self._text)


def test_script_returns_the_time_of_the_fault() -> None:
    script = Script(Says(":: struck 1700000000.250000\n:: network changed\n"), "cut.sh", "/upload")
    assert script.cause_fault("cut") == 1700000000.25


def test_missing_time_of_a_fault_is_an_error() -> None:
    with pytest.raises(
        RedisHaError, match=r"^cut\.sh did not print the time of the fault: :: network"
    ):
        Script(Says(":: network changed\n"), "cut.sh", "/upload").cause_fault("cut")
