"""Uploads, and waiting for roles."""

from contextlib import suppress
from pathlib import Path

import pytest

from redis_ha import roles
from redis_ha.errors import CommandFailed
from redis_ha.nodes import Script, echo
from redis_ha.optional.commander import provision as commander_provision
from redis_ha.optional.commander.role import ROLE
from redis_ha.provision import scripts
from redis_ha.provision.files import NodeFile, TargetFile
from redis_ha.provision.plan import Stage, Task
from redis_ha.provision.scripts import ScriptRun, as_upload
from redis_ha.roles.file import File, Then
from tests.unit.builders import folders, make_folders


def node_file(file: File, text: str, *processes: str) -> NodeFile:
    return NodeFile(
        TargetFile(roles.registry()["redis"], file, file.path, None),
        text,
        None,
        processes_to_restart=processes,
    )


def test_upload_has_the_files_and_their_list() -> None:
    conf = File("a.j2", "/etc/redis/redis.conf", mode=0o640, owner="redis", group="redis")
    unit = File("b", "/etc/systemd/system/x.service", then=Then.RESTART)
    upload = as_upload([node_file(conf, "port 1\n"), node_file(unit, "[Unit]\n", "x", "y")])
    assert upload == {
        "role/files.list": (
            b"/etc/redis/redis.conf 640 redis redis nothing -\n"
            b"/etc/systemd/system/x.service 644 root root restart x,y\n"
        ),
        "role/files/etc/redis/redis.conf": b"port 1\n",
        "role/files/etc/systemd/system/x.service": b"[Unit]\n",
    }


def test_upload_without_files_has_an_empty_list() -> None:
    assert as_upload([]) == {"role/files.list": b""}


@pytest.mark.parametrize("has_changed", [True, False])
def test_run_waits_for_a_role_only_after_a_change(
    has_changed: bool, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    settled: list[str] = []
    monkeypatch.setattr(commander_provision, "payloads", lambda *_, is_check: {})
    monkeypatch.setattr(commander_provision, "settle", lambda _, node: settled.append(node.name))

    def run_script(node, _script, _flags, on_step, _log):
        on_step(scripts.StepResult(node.name, "commander", "changed" if has_changed else "ok", 0))
        return ["commander"] * has_changed

    monkeypatch.setattr(scripts, "run_script", run_script)
    built = folders(tmp_path)
    make_folders(built)
    run = ScriptRun(built, [ROLE], lambda step: None, print)
    run.configure(Stage((Task("redis1", (ROLE,), ("commander",), ()),)))
    assert settled == (["redis1"] if has_changed else [])
    assert run.changes.nodes == settled


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ("echo out; echo ':: step ok'; echo err >&2", ["out", "err"]),
        ("echo out; echo err >&2; false", ["out", "err"]),
        ("echo out; false", ["out"]),
        (
            r"printf '%s\n' '-----BEGIN PRIVATE KEY-----' MIGH '-----END PRIVATE KEY-----' out",
            ["(a private key)", "out"],
        ),
    ],
)
def test_echo_gets_the_output_of_a_script(body: str, expected: list[str], tmp_path: Path) -> None:
    built, lines = folders(tmp_path), list[str]()
    make_folders(built)
    node = built.node("redis1")
    (tmp_path / "own.sh").write_text(body)
    with echo.to(lambda *_: None, lambda _, line: lines.append(line)), suppress(CommandFailed):
        scripts.run_script(node, Script(node, "own.sh", str(tmp_path)), (), lambda _: None)
    assert lines == expected
