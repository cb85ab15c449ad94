import os
import socket
import stat
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path
from secrets import token_hex

import paramiko
import pytest

from redis_ha import interrupt, nodes
from redis_ha.concurrency import run_each
from redis_ha.errors import CommandFailed, Unreachable, Unwritable
from redis_ha.nodes import ssh as nodes_ssh
from redis_ha.nodes.ssh import SshNode
from redis_ha.providers import Ssh, ssh_keys, ssh_login
from tests.unit.builders import program
from tests.unit.interrupts import ENDLESS_S, interrupted_when
from tests.unit.nodes.doubles import AWKWARD, node_of


@pytest.fixture
def node(ssh: Ssh) -> Iterator[SshNode]:
    client = node_of(ssh)
    yield client
    client.close()


def test_known_host_accepts_commands(node: SshNode) -> None:
    result = node.run("sh", "-c", "echo out; echo err >&2")
    assert (result.status, result.stdout, result.stderr) == (0, "out\n", "err\n")


def test_connection_has_tcp_nodelay(node: SshNode) -> None:
    node.run("true")
    sock = node._connection.transport.sock
    assert sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY)


def test_unknown_host_key_is_rejected(ssh: Ssh) -> None:
    ssh.known_hosts.write_text("")
    node = node_of(ssh)
    with pytest.raises(Unreachable) as caught:
        node.run("true")
    node.close()
    message = str(caught.value)
    assert message.startswith(f"redis1: no SSH to ops@127.0.0.1:{ssh.port}: ")
    assert "not found in known_hosts" in message


def test_changed_host_key_is_rejected(ssh: Ssh, tmp_path: Path) -> None:
    _, other = ssh_keys.ensure_key(tmp_path / "other")
    ssh_keys.write_known_hosts(ssh.known_hosts, {f"[127.0.0.1]:{ssh.port}": other})
    node = node_of(ssh)
    with pytest.raises(Unreachable, match=r"^redis1: no SSH to .* does not match"):
        node.run("true")
    node.close()


def test_wrong_login_key_is_refused(ssh: Ssh, tmp_path: Path) -> None:
    ssh_keys.ensure_key(tmp_path / "stranger")
    node = node_of(replace(ssh, key=tmp_path / "stranger"))
    with pytest.raises(Unreachable, match=r"^redis1: no SSH to ops@.*Authentication failed"):
        node.run("true")
    node.close()


def test_host_without_ssh_is_unreachable(ssh: Ssh) -> None:
    node = node_of(replace(ssh, port=1))
    with pytest.raises(Unreachable, match=r"^redis1: no SSH to ops@127\.0\.0\.1:1: "):
        node.run("true")
    node.close()


def test_unused_node_can_be_closed(tmp_path: Path) -> None:
    """The keys do not exist before the first `up`."""
    node_of(Ssh("127.0.0.1", "ops", tmp_path / "no", tmp_path / "none")).close()


def test_ssh_configuration_of_the_user_is_ignored(
    node: SshNode, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh/config").write_text("Host *\n  ProxyCommand false\n")
    monkeypatch.setenv("HOME", str(tmp_path))
    assert node.run("true").ok


def test_arguments_are_not_changed(node: SshNode) -> None:
    result = node.run("printf", "%s\\0", *AWKWARD)
    assert result.stdout.split("\0")[:-1] == list(AWKWARD)


def test_sudo_is_only_used_on_request(node: SshNode) -> None:
    assert node.run("sh", "-c", "echo $SUDO", sudo=True).stdout == "yes\n"
    assert node.run("sh", "-c", "echo $SUDO").stdout == "\n"


def test_error_has_node_command_status_and_output(node: SshNode) -> None:
    with pytest.raises(CommandFailed, match=r"^redis1: `sh -c .*` exited with status 7: broken$"):
        node.run("sh", "-c", "echo fine; echo broken >&2; exit 7")
    assert node.run("false", check=False).status == 1


def test_command_that_times_out_is_ended_on_the_node(node: SshNode, tmp_path: Path) -> None:
    pid = tmp_path / "pid"
    with pytest.raises(CommandFailed, match=r"status 124: still running after 0\.2 s$") as caught:
        node.run("sh", "-c", f"echo $$ >'{pid}'; exec sleep 20", timeout_s=0.2)
    assert caught.value.status == 124
    assert not Path(f"/proc/{pid.read_text().strip()}").exists()


def test_ctrl_c_ends_a_resumable_command_on_the_node(node, tmp_path, time_limit) -> None:
    pid = tmp_path / "pid"

    def work(node: SshNode) -> None:
        with interrupt.resumable():
            script = f"echo $$ >'{pid}'; sleep {ENDLESS_S}; true"
            node.run("sh", "-c", script, sudo=True, timeout_s=ENDLESS_S)

    with interrupted_when(lambda: pid.exists() and pid.read_text(), time_limit):
        run_each([node], work)
    assert not Path(f"/proc/{pid.read_text().strip()}").exists()


def test_ctrl_c_ends_a_resumable_upload(node, tmp_path, time_limit, monkeypatch) -> None:
    monkeypatch.setattr(nodes_ssh, "UPLOAD_TIMEOUT_S", ENDLESS_S)
    stall = f"cd '{tmp_path}'; touch begun; while [ -e begun ]; do sleep 0.1; done"
    program(tmp_path / "bin", "tar", stall)

    def work(node: SshNode) -> None:
        with interrupt.resumable(), node.upload({"a": bytes(50 * nodes_ssh.CHUNK)}):
            pytest.fail("it is complete")

    try:
        with interrupted_when((tmp_path / "begun").exists, time_limit):
            run_each([node], work)
    finally:
        (tmp_path / "begun").unlink()


def test_output_is_passed_on_line_by_line(node: SshNode, capfd: pytest.CaptureFixture[str]) -> None:
    received: list[str] = []
    result = node.run("printf", "one\ntwo\n", on_line=received.append)
    assert received == ["one", "two"]
    assert result.stdout == "one\ntwo\n"
    assert capfd.readouterr() == ("", "")


def test_characters_of_several_bytes_are_not_split(node: SshNode, tmp_path: Path) -> None:
    """The output may be split at any byte."""
    text = f"a{'ä→' * 5000}\n"
    file = tmp_path / "letters"
    file.write_text(text, encoding="utf-8")
    lines: list[str] = []
    assert node.run("cat", str(file), on_line=lines.append).stdout == text
    assert lines == [text.rstrip("\n")]
    assert node.run("sh", "-c", 'cat "$1" >&2', "-", str(file)).stderr == text
    assert node.read(str(file)) == {str(file): text}


def test_files_are_read_with_sudo(node: SshNode, tmp_path: Path) -> None:
    assert node.path("/etc/redis") == "/etc/redis"
    one, link, none = (str(tmp_path / name) for name in ("a file", "link", "none"))
    Path(one).write_text("täxt\n")
    Path(link).symlink_to(one)
    assert node.read(one, none, link) == {one: "täxt\n", none: None, link: "täxt\n"}
    assert node.read(none) == {none: None}
    assert node.read(f"{none}/fd00::1") == {f"{none}/fd00::1": None}


def test_binary_bytes_do_not_damage_the_next_file(node: SshNode, tmp_path: Path) -> None:
    one, two = tmp_path / "one", tmp_path / "two"
    one.write_bytes(b"\xff" * 600)
    two.write_text("text")
    assert node.read(str(one), str(two)) == {str(one): "\ufffd" * 600, str(two): "text"}


def test_folder_is_no_missing_file(node: SshNode, tmp_path: Path) -> None:
    with pytest.raises(CommandFailed, match=f"no file: {tmp_path}"):
        node.read(str(tmp_path))
    with pytest.raises(CommandFailed, match="Not a directory"):
        node.read("/etc/hostname/below")


def test_upload_is_private_and_removed_at_the_end(node: SshNode) -> None:
    with node.upload({"a/b.sh": b"one", "c": b"\xff"}) as where:
        assert Path(where, "a/b.sh").read_bytes() == b"one"
        assert Path(where, "c").read_bytes() == b"\xff"
        assert stat.S_IMODE(Path(where).stat().st_mode) == 0o700
        assert stat.S_IMODE(Path(where, "c").stat().st_mode) == 0o600
    assert not Path(where).exists()


FULL = "No space left on device"


def test_error_of_a_failed_upload_has_path_and_reason(node: SshNode, tmp_path: Path) -> None:
    says = f"echo 'tar: a: Cannot write: {FULL}' >&2; echo 'tar: Exiting' >&2; exit 2"
    program(tmp_path / "bin", "tar", says)
    much = b"one" * (1 << 20)  # of which it reads nothing
    with pytest.raises(Unwritable) as caught, node.upload({"a": much}):
        pytest.fail("it is there")
    assert str(caught.value) == (
        f"redis1: cannot write /tmp: {FULL}; fix this and repeat the command"
    )


def test_upload_does_not_remove_recent_ones(node: SshNode) -> None:
    with node.upload({"a/b": b"one"}) as first:
        with node.upload({"c": b"two"}) as second:
            assert str(first) not in node.read_marks().uploads
        assert not Path(second).exists()
        assert Path(first, "a/b").read_bytes() == b"one"
    assert not Path(first).exists()


def test_large_upload_is_complete(node: SshNode) -> None:
    content = bytes(range(256)) * (1 << 14)
    with node.upload({"a": content, "b": b""}) as where:
        assert Path(where, "a").read_bytes() == content
        assert Path(where, "b").read_bytes() == b""


def test_large_upload_is_sent_in_chunks(node: SshNode, monkeypatch: pytest.MonkeyPatch) -> None:
    """Paramiko copies the rest of a text after each packet: the time grew with its square."""
    sizes: list[int] = []
    send = paramiko.Channel.sendall

    def noted(channel: paramiko.Channel, text: bytes) -> None:
        sizes.append(len(text))
        send(channel, text)

    with monkeypatch.context() as patch:
        patch.setattr(paramiko.Channel, "sendall", noted)
        with node.upload({"a": bytes(3 * nodes_ssh.CHUNK)}) as where:
            assert Path(where, "a").stat().st_size == 3 * nodes_ssh.CHUNK
    assert len(sizes) > 3
    assert max(sizes) == nodes_ssh.CHUNK


def test_command_line_checks_the_host_key_and_quotes_once(node: SshNode, ssh: Ssh) -> None:
    line = node.command_line("echo", "a b")
    assert line[0] == "ssh"
    assert line[-2:] == ("ops@127.0.0.1", "echo 'a b'")
    assert {"StrictHostKeyChecking=yes", f'UserKnownHostsFile="{ssh.known_hosts}"'} < set(line)
    assert line[line.index("-F") + 1] == os.devnull
    assert node.command_line()[-1] == "ops@127.0.0.1"


def test_scripts_on_a_machine_have_no_flags(node: SshNode) -> None:
    assert (node.provision_flags(), node.service_flags()) == ((), ())
    assert node.bind == ("127.0.0.1", "10.213.7.11")


def test_closed_node_connects_again(node: SshNode) -> None:
    first = node._connection
    assert node.run("true").ok
    node.close()
    node.close()
    assert node.run("true").ok
    assert node._connection is not first


def test_connection_that_ends_during_a_command_is_unreachable(node: SshNode, ssh: Ssh) -> None:
    def disconnect(_line: str) -> None:
        ssh_login.session(ssh).transport().sock.shutdown(socket.SHUT_RDWR)

    with pytest.raises(Unreachable, match="the connection was lost during a command"):
        node.run("sh", "-c", "echo started; sleep 3", on_line=disconnect)


@pytest.mark.programs("ssh")
def test_error_of_a_failed_tunnel_has_the_reason(ssh: Ssh) -> None:
    ssh.known_hosts.write_text("")
    node = node_of(ssh)
    with (
        pytest.raises(Unreachable, match=r"^redis1: no tunnel to 127\.0\.0\.1:1: Host key verif"),
        node.forwarded("127.0.0.1", 1),
    ):
        pass
    node.close()


@pytest.mark.programs("ssh")
def test_parallel_tunnels_have_different_ports(node: SshNode, ssh: Ssh) -> None:
    other = node_of(ssh)
    with (
        socket.create_server(("127.0.0.1", 0)) as service,
        ThreadPoolExecutor(2) as pool,
        ExitStack() as stack,
    ):
        address = service.getsockname()
        places = list(
            pool.map(lambda item: stack.enter_context(item.forwarded(*address)), (node, other))
        )
        assert len(set(places)) == 2
        for place in places:
            socket.create_connection(place).close()


@pytest.mark.programs("ssh")
def test_tunnel_does_not_use_a_port_of_another_program(
    node: SshNode, monkeypatch: pytest.MonkeyPatch
) -> None:
    with socket.create_server(("127.0.0.1", 0)) as somebody:
        taken = somebody.getsockname()[1]
        free = nodes_ssh._free_port
        monkeypatch.setattr(
            nodes_ssh, "_free_port", lambda preferred: free(0) if preferred == 0 else taken
        )
        with node.forwarded("127.0.0.1", 1) as (_, port):
            assert port != taken


def test_parallel_commands_share_one_connection(node: SshNode) -> None:
    with ThreadPoolExecutor(8) as pool:
        done = list(pool.map(lambda number: node.run("echo", str(number)), range(8)))
    assert [item.stdout for item in done] == [f"{number}\n" for number in range(8)]


def test_old_upload_is_removed_with_the_next_one(node: SshNode) -> None:
    names = [f"redis-ha.{token_hex(8)}" for _ in range(2)] + [f"redis-ha.{token_hex(8)}.own"]
    old, new, others = (Path(nodes.UPLOADS, name) for name in names)
    for item in (old, new, others):
        item.mkdir(mode=0o700)
    for item in (old, others):
        os.utime(item, (0, 0))
    try:
        received = node.read_marks().uploads
        assert [item for item in (old, new, others) if str(item) in received] == [old]
        with node.upload({"a": b"one"}):
            pass
        assert [item.exists() for item in (old, new, others)] == [False, True, True]
    finally:
        for item in (new, others):
            item.rmdir()


@pytest.mark.parametrize("sudo", [False, True])
def test_commands_do_not_get_the_locale_of_the_machine(
    node: SshNode, tmp_path: Path, sudo: bool
) -> None:
    program(tmp_path / "bin", "sudo", 'shift; LC_ALL=de_DE.UTF-8 LANGUAGE=de exec "$@"')
    assert node.run("printenv", "LC_ALL", "LANGUAGE", sudo=sudo).stdout == "C.UTF-8\n\n"
