import os
import signal
import subprocess
import time
from pathlib import Path

import pytest

from redis_ha import inventory
from redis_ha.errors import CommandFailed, NotStarted, Unwritable
from redis_ha.nodes import NodeMarks, facts
from redis_ha.nodes.local import LocalNode
from redis_ha.providers import Host, LocalHost
from redis_ha.providers.supervisor import Supervisor
from tests.unit.builders import program


@pytest.fixture
def folder(tmp_path: Path) -> LocalHost:
    root = tmp_path / "redis1"
    (root / "tmp").mkdir(parents=True)
    return LocalHost(root, tmp_path / "supervisord.conf", tmp_path / "socket", tmp_path / "bin")


@pytest.fixture
def node(folder: LocalHost) -> LocalNode:
    topology = inventory.load("default")
    spec = topology.node("redis1")
    return LocalNode(Host(spec, "127.0.0.11", folder), folder, topology.processes(spec))


def test_commands_run_in_the_folder_of_the_node(node: LocalNode, folder: LocalHost) -> None:
    assert node.run("pwd", sudo=True).stdout == f"{folder.root}\n"


def test_programs_of_the_node_are_first_on_path(node: LocalNode, folder: LocalHost) -> None:
    program(folder.binaries, "redis-cli", "echo the folder of redis-server")
    assert node.run("redis-cli").stdout == "the folder of redis-server\n"
    assert node.run("sh", "-c", "command -v supervisorctl").ok


def test_error_names_the_local_node(node: LocalNode) -> None:
    with pytest.raises(CommandFailed, match=r"^redis1: `false` exited with status 1"):
        node.run("false")
    assert node.run("false", check=False).status == 1


def test_output_is_passed_on_line_by_line(node: LocalNode) -> None:
    lines: list[str] = []
    node.run("printf", "a\nb\n", on_line=lines.append)
    assert lines == ["a", "b"]


def test_only_a_missing_folder_counts_as_empty(node: LocalNode, folder: LocalHost) -> None:
    assert facts.listing(node, "ls", node.path("/")) == ["tmp"]
    assert facts.listing(node, "ls", node.path("/missing")) == []
    (folder.root / "loop").symlink_to("loop")
    with pytest.raises(CommandFailed):
        facts.listing(node, "ls", node.path("/loop/folder"))


def test_missing_file_is_none(node: LocalNode, folder: LocalHost) -> None:
    path = node.path("/etc/a.conf")
    assert path == f"{folder.root}/etc/a.conf"
    assert node.read(path) == {path: None}
    Path(path).parent.mkdir()
    Path(path).write_text("text")
    assert node.read(path, f"{path}.old") == {path: "text", f"{path}.old": None}


def test_upload_is_removed_at_the_end(node: LocalNode) -> None:
    with node.upload({"a/b.sh": b"one", "c": b"\xff"}) as where:
        assert Path(where, "a/b.sh").read_bytes() == b"one"
        assert Path(where, "c").read_bytes() == b"\xff"
        assert Path(where).stat().st_mode & 0o077 == 0
    assert not Path(where).exists()


def test_upload_is_removed_after_an_error(node: LocalNode) -> None:
    with pytest.raises(KeyError), node.upload({"a": b""}) as where:
        raise KeyError
    assert not Path(where).exists()


def test_error_of_a_failed_upload_has_path_and_reason(node: LocalNode, folder: LocalHost) -> None:
    (folder.root / "tmp").rmdir()
    (folder.root / "tmp").write_text("no folder")
    words = f"^redis1: cannot write {folder.root}/tmp: Not a directory; fix this"
    with pytest.raises(Unwritable, match=words), node.upload({"a": b""}):
        pytest.fail("it is there")


def test_error_during_an_upload_is_not_changed(node: LocalNode) -> None:
    with pytest.raises(OSError, match="of the caller"), node.upload({"a": b""}):
        raise OSError("of the caller")


def test_flags_of_scripts_name_folder_and_supervisor(node: LocalNode, folder: LocalHost) -> None:
    assert node.provision_flags() == ("--root", str(folder.root))
    assert node.service_flags() == ("--supervisor", str(folder.supervisor), "--node", "redis1")


def test_command_line_runs_in_the_folder_of_the_node(node: LocalNode, folder: LocalHost) -> None:
    program(folder.binaries, "show", 'pwd; printf "%s\\n" "$@"')
    line = node.command_line("show", "a b", "$HOME")
    done = subprocess.run(line, capture_output=True, text=True, check=True)
    assert done.stdout.splitlines() == [str(folder.root), "a b", "$HOME"]
    assert node.command_line()[-1] == "bash"


def test_piped_command_uses_standard_streams(node: LocalNode) -> None:
    words = node.piped("sh", "-c", "read -r line; pwd; echo $line")
    done = subprocess.run(words, input="heard\n", capture_output=True, text=True, check=True)
    assert done.stdout.splitlines() == [node.path(""), "heard"]


def test_log_command_reads_the_file_of_the_node(node: LocalNode, folder: LocalHost) -> None:
    log = str(folder.root / "var/log/sentinel.log")
    assert node.units.log_command("sentinel", 5, follow=False) == ("tail", "-n", "5", log)
    assert node.units.log_command("sentinel", 5, follow=True) == ("tail", "-n", "5", "-F", log)


@pytest.mark.parametrize(
    ("verb", "call"),
    [
        ("start", ("start", "redis1:redis")),
        ("kill", ("kill", "redis1:redis")),
        ("pause", ("signal", "redis1:redis", signal.SIGSTOP)),
        ("resume", ("signal", "redis1:redis", signal.SIGCONT)),
    ],
)
def test_units_are_controlled_through_supervisord(
    verb: str, call: tuple[object, ...], node: LocalNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    calls: list[tuple[object, ...]] = []
    for name in ("start", "kill", "signal"):
        monkeypatch.setattr(
            Supervisor, name, lambda self, *words, name=name: calls.append((name, *words))
        )
    monkeypatch.setattr(Supervisor, "processes", lambda _: {"redis1:redis": "RUNNING"})
    before_s = time.time()
    at_s = getattr(node.units, verb)("redis")
    assert calls == [call]
    if verb in ("kill", "pause"):
        assert before_s <= at_s <= time.time()


@pytest.mark.parametrize(
    ("obstacle", "line"), [("", "Fatal error"), ("unknown error making dispatchers: ENOSPC", None)]
)
@pytest.mark.parametrize("verb", ["start", "restart"])
def test_error_of_a_failed_start_has_the_last_line_of_the_log(
    verb: str, obstacle: str, line: str | None, node: LocalNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(*_: object) -> None:
        raise CommandFailed("supervisord", ("startProcess",), 40, "ABNORMAL_TERMINATION")

    monkeypatch.setattr(Supervisor, verb, refuse)
    monkeypatch.setattr(Supervisor, "runs", lambda *_: False)
    monkeypatch.setattr(Supervisor, "obstacle", lambda *_: obstacle)
    log = Path(node.path("/var/log/redis.log"))
    log.parent.mkdir(parents=True)
    log.write_text("Fatal error\n")
    words = f"^redis1: redis is not running; its log ends with: {line or obstacle}$"
    with pytest.raises(NotStarted, match=words):
        getattr(node.units, verb)("redis")


@pytest.mark.parametrize("name", ["redis-check-aof", "rm"])
def test_manual_command_of_a_local_node_has_no_sudo(
    name: str, node: LocalNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program(tmp_path / "path", name, "exit 0")
    program(tmp_path / "path", "redis-server", "exit 0")
    monkeypatch.setenv("PATH", str(tmp_path / "path"))
    assert node.manual_command(name) == name


def test_files_are_checked_by_the_server_that_wrote_them(
    node: LocalNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    program(tmp_path / "other", "redis-check-rdb", "exit 0")
    server = program(tmp_path / "path", "redis-server", "exit 0")
    monkeypatch.setenv("PATH", f"{tmp_path / 'path'}:{tmp_path / 'other'}")
    assert f"exec -a redis-check-rdb {server} " in node.manual_command("redis-check-rdb")


def test_programs_on_the_path_of_the_caller_are_usable(node: LocalNode, folder: LocalHost) -> None:
    path = node.run("sh", "-c", "echo $PATH").stdout.strip()
    assert path.startswith(f"{folder.binaries}:")
    assert path.endswith(os.environ["PATH"])


def test_marker_exists_until_it_is_removed(node: LocalNode) -> None:
    node.mark("0a", "the text", survives_restart=False)
    assert node.read_marks() == NodeMarks({"0a": "the text"})
    node.unmark("0a")
    node.unmark("0a")
    assert node.read_marks() == NodeMarks()


def test_old_upload_is_removed_with_the_next_one(node: LocalNode, folder: LocalHost) -> None:
    old, new = folder.root / "tmp" / "redis-ha.0a", folder.root / "tmp" / "redis-ha.0b"
    for upload in (old, new):
        upload.mkdir()
    os.utime(old, (0, 0))
    assert node.read_marks() == NodeMarks({}, {str(old): 0})
    with node.upload({"a": b"one"}):
        assert (old.exists(), new.exists()) == (False, True)


def test_commands_do_not_get_the_locale_of_the_operator(
    node: LocalNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("LC_ALL", "de_DE.UTF-8")
    monkeypatch.setenv("LANGUAGE", "de")
    assert node.run("printenv", "LC_ALL", "LANGUAGE").stdout == "C.UTF-8\n\n"
