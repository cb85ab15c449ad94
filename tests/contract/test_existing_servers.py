"""Commands with `--sentinels` examine servers of other tools and change nothing on them."""

import os
import pty
import select
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest
import redis

from tests import bare_server
from tests.contract import existing_servers
from tests.contract.existing_servers import (
    AUTH_PASS,
    NETWORK,
    ONE_PASSWORD,
    OPERATOR,
    PASSWORD,
    PORT,
    SENTINEL,
    SENTINEL_PASSWORD,
    SENTINEL_PORT,
    SENTINEL_USERS,
    SOUND,
    USERS,
    Certificates,
    Set,
    command_counts,
    connected,
    run_id,
    running,
)
from tests.contract.inv import COMMAND, Result, environment, run
from tests.unit import resp

pytestmark = pytest.mark.night

GONE = f"{NETWORK}.39"
FORGOTTEN = f"""
sentinel known-replica {{master}} {GONE} {PORT}
sentinel known-sentinel {{master}} {GONE} {SENTINEL_PORT} {run_id(9)}
"""
OTHER = f"{NETWORK}.49"
SECOND_MASTER = f"sentinel monitor cache {OTHER} {PORT} 2\n"

READ = {
    *("acl|dryrun", "acl|list", "acl|log", "auth", "client|list", "config|get", "info", "ping"),
    *("pubsub|numsub", "scan", "select", "memory|usage", "pttl", "type", "psubscribe"),
    "slowlog|get",
}
"""The commands of redis-ha."""
ALWAYS = {"replconf", "publish"}
"""What replicas and Sentinels send all the time."""


@dataclass(frozen=True)
class Servers:
    """The running sets, and what a program at the address of a former replica received."""

    plain: Set
    users: Set
    faulty: Set
    certificates: Certificates
    received: list[list[str]]

    @property
    def tls_options(self) -> tuple[str, ...]:
        """Return the options for the set with users and TLS."""
        users = ("--user", "operator", "--sentinel-user", "operator")
        return (*users, "--ca", str(self.certificates.ca))


@pytest.fixture(scope="module")
def servers(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Servers]:
    folder = tmp_path_factory.mktemp("existing")
    certificates = existing_servers.make_certificates(folder / "tls")
    plain = Set(11, sentinel=SENTINEL + AUTH_PASS + SECOND_MASTER)
    users = Set(
        21,
        settings=SOUND + USERS,
        sentinel=SENTINEL_USERS,
        login=OPERATOR,
        sentinel_login=OPERATOR,
        tls=certificates.context,
    )
    faulty = Set(
        31,
        settings=SOUND.replace("appendonly yes", "appendonly no") + ONE_PASSWORD,
        of_one={1: "replica-priority 0", 2: "replica-priority 0\nrequirepass another-one"},
        sentinel=SENTINEL + AUTH_PASS + FORGOTTEN,
        quorum=1,
        links=1,
    )
    received: list[list[str]] = []

    def answer(words: list[str]) -> bytes:
        received.append(words)
        return resp.error("ERR not a Redis")

    with ExitStack() as stack:
        stack.enter_context(resp.served(answer, GONE, PORT))
        stack.enter_context(bare_server.running(folder / "other", OTHER, PORT))
        stack.enter_context(running(folder, plain, users, faulty))
        yield Servers(plain, users, faulty, certificates, received)


def examine(task: str, servers: Set, *options: str) -> Result:
    """Run a task with the passwords of a set."""
    return run(
        *(task, "--sentinels", servers.sentinels, "--master", servers.master, *options),
        REDIS_HA_REDIS_PASSWORD=servers.login[1],
        REDIS_HA_SENTINEL_PASSWORD=servers.sentinel_login[1],
    )


def findings(result: Result) -> list[tuple[str, str]]:
    """Return the failed checks of `doctor --json`."""
    return [(check["name"], check["detail"]) for check in result.record if not check["ok"]]


def test_a_sound_set_has_no_finding(servers: Servers) -> None:
    result = examine("doctor", servers.plain, "--json")
    assert (result.status, findings(result)) == (0, []), result.err
    first = result.record[0]
    replicas = " or ".join(servers.plain.addresses[1:])
    assert first["detail"] == f"{replicas} would replace {NETWORK}.11"
    assert sum(check["name"].startswith("supported server") for check in result.record) == 3


def test_a_sound_set_with_acl_users_and_tls_has_no_finding(servers: Servers) -> None:
    result = examine("doctor", servers.users, *servers.tls_options, "--json")
    assert (result.status, findings(result)) == (0, []), result.err


def test_status_has_the_record_of_own_nodes(servers: Servers) -> None:
    result = examine("status", servers.plain, "--json")
    record = result.record
    assert (result.status, record["healthy"], record["problems"]) == (0, True, []), result.err
    assert (record["provider"], record["inventory"]) == ("existing", "mymaster")
    assert record["master"] == f"{NETWORK}.11"
    assert [node["role"] for node in record["nodes"]] == ["master", "replica", "replica"]
    assert {sentinel["master"] for sentinel in record["sentinels"]} == {record["master"]}


def test_one_sentinel_is_enough(servers: Servers) -> None:
    one = f"{NETWORK}.12:{SENTINEL_PORT}"
    result = examine("status", servers.plain, "--json", "--sentinels", one)
    assert "given twice" in result.error
    result = run(
        *("status", "--json", "--master", "mymaster", "--sentinels", one),
        REDIS_HA_REDIS_PASSWORD=PASSWORD,
        REDIS_HA_SENTINEL_PASSWORD=SENTINEL_PASSWORD,
    )
    assert (result.status, len(result.record["sentinels"])) == (0, 3), result.err


def test_every_planted_fault_is_found(servers: Servers) -> None:
    result = examine("doctor", servers.faulty, "--json")
    found = dict(findings(result))
    assert result.status == 1
    assert f"{NETWORK}.33:{PORT} refuses the password that the master accepts" in result.out
    assert "no replica is connected, in sync and allowed" in found["able to fail over"]
    assert "does not answer" in found["remembered_replica"]
    assert "counts toward the majority" in found["remembered_sentinel"]
    assert {"quorum", "appendonly", "replica-priority"} <= found.keys()
    assert "./inv" not in result.out
    assert "a failover would not work now" in result.error


def test_only_connected_replicas_get_the_password(servers: Servers) -> None:
    """Sentinel itself logs in with the password alone, this tool with a user name."""
    examine("doctor", servers.faulty)
    logins = {len(words) for words in servers.received if words[0] == "AUTH"}
    assert logins == {2}


def connections(client: redis.Redis) -> int:
    return int(client.info("stats")["total_connections_received"])


def test_other_masters_are_not_contacted(servers: Servers) -> None:
    with connected(OTHER, PORT, ("default", "")) as client:
        before = connections(client)
        assert examine("doctor", servers.plain).status == 0
        assert connections(client) == before


def test_without_a_name_several_masters_are_an_error(servers: Servers) -> None:
    result = run(
        *("status", "--sentinels", servers.plain.sentinels),
        REDIS_HA_SENTINEL_PASSWORD=SENTINEL_PASSWORD,
    )
    assert (result.status, result.error.partition(": ")[2]) == (
        2,
        "these Sentinels monitor several masters: cache, mymaster; select one with --master",
    )


def test_no_command_writes(servers: Servers) -> None:
    """A Sentinel counts no commands."""
    with ExitStack() as stack:
        clients = [stack.enter_context(servers.plain.redis_client(number)) for number in range(3)]
        clients[0].set("key", "value")
        clients[0].wait(2, 2000)
        before = [command_counts(client) for client in clients]
        for task in ("doctor", "status", "memory", "events"):
            result = examine(task, servers.plain)
            assert result.status == 0, result.err
        after = [command_counts(client) for client in clients]
    sent = {
        name
        for old, new in zip(before, after, strict=True)
        for name, count in new.items()
        if count != old.get(name, 0)
    }
    assert {"config|get", "scan"} <= sent
    assert sent - READ - ALWAYS == set()


def test_missing_rights_are_named(servers: Servers) -> None:
    users = servers.users
    result = run(
        *("doctor", "--json", "--sentinels", users.sentinels, "--ca", str(servers.certificates.ca)),
        *("--user", "monitor", "--sentinel-user", "operator"),
        REDIS_HA_REDIS_PASSWORD="monitor-password",
        REDIS_HA_SENTINEL_PASSWORD="operator-password",
    )
    assert result.status == 0, result.err
    assert [name for name, _ in findings(result)] == ["right to CONFIG GET", "right to ACL LIST"]
    assert result.record[0]["ok"]


def test_memory_masks_session_ids(servers: Servers) -> None:
    token = "k3v9d8s7f6g5h4j3k2l1m0n9"
    with servers.plain.redis_client(0) as client:
        client.set(f"PHPREDIS_SESSION:{token}", "x" * 5000)
        client.set(f"sess_{token}", "x" * 5000)
        client.set(f"login:{token}", "x" * 5000)
        assert client.wait(2, 2000) == 2
    result = examine("memory", servers.plain, "--json")
    assert result.status == 0, result.err
    assert token not in result.out
    names = {key["name"] for key in result.record["largest"]}
    assert {"PHPREDIS_SESSION:*", "login:*", "sess_*"} <= names


def test_events_have_servers_that_are_down_and_new_events(servers: Servers) -> None:
    record = examine("events", servers.faulty, "--json").record
    texts = {event["says"] for event in record if event["event"] == "+sdown"}
    assert f"Sentinel {GONE}:{SENTINEL_PORT} does not answer" in texts
    command = [*COMMAND, "events", "--follow", "--json", "--sentinels", servers.plain.sentinels]
    variables = {
        "REDIS_HA_REDIS_PASSWORD": PASSWORD,
        "REDIS_HA_SENTINEL_PASSWORD": SENTINEL_PASSWORD,
    }
    with (
        subprocess.Popen(
            [*command, "--master", "mymaster"],
            env=environment(**variables),
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            text=True,
        ) as process,
        servers.plain.sentinel_client(0) as client,
    ):
        assert process.stdout
        _change_until_reported(client, process.stdout.fileno())
        line = process.stdout.readline()
        process.terminate()
    assert "changed a setting of master" in line


def _change_until_reported(client: redis.Redis, descriptor: int) -> None:
    """Set a value that is set already, until the event arrives."""
    words = ("SENTINEL", "SET", "mymaster", "failover-timeout", "10000")
    for _ in range(100):
        client.execute_command(*words)
        if select.select([descriptor], [], [], 0.2)[0]:
            return
    pytest.fail("no event")


def password_file(folder: Path, mode: int = 0o600) -> str:
    path = folder / "passwords"
    path.write_text(f"{PASSWORD}\n{SENTINEL_PASSWORD}\n")
    path.chmod(mode)
    return str(path)


def test_passwords_come_from_a_private_file(servers: Servers, tmp_path: Path) -> None:
    words = ("status", "--sentinels", servers.plain.sentinels, "--master", "mymaster")
    result = run(*words, "--password-file", password_file(tmp_path))
    assert result.status == 0, result.err
    result = run(*words, "--password-file", password_file(tmp_path, 0o640))
    assert (result.status, "others can read it" in result.error) == (2, True)


def test_password_file_is_read_as_an_editor_saves_it(servers: Servers, tmp_path: Path) -> None:
    words = ("status", "--sentinels", servers.plain.sentinels, "--master", "mymaster")
    file = Path(password_file(tmp_path))
    file.write_text(f"{PASSWORD}\r\n{SENTINEL_PASSWORD}", encoding="utf-16")
    result = run(*words, "--password-file", str(file))
    assert result.status == 0, result.err
    file.write_text(f"{PASSWORD}\r\n{SENTINEL_PASSWORD}\t", encoding="utf-16")
    result = run(*words, "--password-file", str(file))
    assert (result.status, "line 2 begins or ends with a space" in result.error) == (2, True)
    file.write_text(PASSWORD, encoding="utf-8-sig")
    result = run(*words, "--password-file", str(file))
    assert result.error.endswith(f"asks for a password: put it on line 2 of {file}")


def test_without_a_password_the_error_names_the_ways(servers: Servers) -> None:
    result = run("status", "--sentinels", servers.plain.sentinels)
    assert result.status == 2
    assert (
        "asks for a password: use --password-file, or set REDIS_HA_REDIS_PASSWORD" in result.error
    )


def test_a_terminal_is_asked_for_the_password(servers: Servers) -> None:
    words = ("status", "--sentinels", servers.plain.sentinels, "--master", "mymaster")
    terminal, device = pty.openpty()
    process = subprocess.Popen(
        ("setsid", "--ctty", *COMMAND, *words),  # the prompt opens the controlling terminal
        stdin=device,
        stdout=device,
        stderr=device,
        env=environment(REDIS_HA_SENTINEL_PASSWORD=SENTINEL_PASSWORD),
    )
    os.close(device)
    output = b""
    while b"Password for default on" not in output:
        output += os.read(terminal, 1000)
    os.write(terminal, f"{PASSWORD}\n".encode())
    while b"healthy" not in output:
        output += os.read(terminal, 1000)
    os.close(terminal)
    process.wait()
    assert PASSWORD.encode() not in output


def test_a_wrong_password_is_not_printed(servers: Servers) -> None:
    result = run(
        *("status", "--sentinels", servers.plain.sentinels, "--master", "mymaster"),
        REDIS_HA_REDIS_PASSWORD="not-the-right-one",
        REDIS_HA_SENTINEL_PASSWORD=SENTINEL_PASSWORD,
    )
    assert (result.status, result.out) == (2, "")
    assert f"{NETWORK}.11:{PORT} refuses the password" in result.error
    assert "not-the-right-one" not in result.err


REFUSED: dict[str, tuple[tuple[str, ...], str]] = {
    "an option without --sentinels": (("status", "--master", "a"), "only works with --sentinels"),
    "no address": (("status", "--sentinels", "redis://:x@h"), "--sentinels: takes addresses such"),
    "no such file": (("status", "--sentinels", "h", "--ca", "/no.pem"), "/no.pem: No such file"),
    "nobody there": (("status", "--sentinels", f"{GONE}:1"), f"Sentinel {GONE}:1 does not answer"),
}


@pytest.mark.parametrize(("words", "message"), REFUSED.values(), ids=REFUSED)
def test_wrong_options_are_errors(words: tuple[str, ...], message: str) -> None:
    result = run(*words)
    assert (result.status, message in result.error) == (2, True), result.error


@pytest.mark.parametrize("task", [("status", "--watch"), ("memory", "--fill", "1mb")])
def test_options_that_need_own_nodes_are_refused(task: tuple[str, ...], servers: Servers) -> None:
    result = examine(task[0], servers.plain, *task[1:])
    assert (result.status, f"{task[1]}: not for existing sets" in result.error) == (2, True)


def test_doctor_takes_less_than_two_seconds_of_processor_time(servers: Servers, time_limit) -> None:
    for existing, options in (
        (servers.plain, ()),
        (servers.users, servers.tls_options),
        (servers.faulty, ()),
    ):
        began_s = processor_s()
        examine("doctor", existing, *options)
        time_limit(processor_s() - began_s, 2)


def processor_s() -> float:
    """Return the processor time of all commands so far."""
    times = os.times()
    return times.children_user + times.children_system


def test_without_a_master_the_error_says_so(servers: Servers) -> None:
    """The last test: it stops the master of a set without a failover."""
    with suppress(redis.ConnectionError), servers.faulty.redis_client(0) as client:
        client.shutdown(nosave=True, force=True)
    for task in ("doctor", "status", "memory"):
        result = examine(task, servers.faulty)
        assert (result.status, "./inv" in result.error) == (1, False)
        assert f"{NETWORK}.31 is down" in result.error
        assert "only the master shows which replicas are connected" in result.error
