"""Wrong input ends with exit status 2 and a one-line error, and changes nothing."""

import os
import socket
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.contract.conftest import DEFAULT
from tests.contract.inv import Inv, run

INVENTORIES = {
    "unknown key": ("[redis]\n", "[redis]\ncolour = 1\n", "redis.colour: unknown key; valid keys"),
    "unknown table": (
        "[redis]\n",
        "[reddis]\n",
        "reddis: unknown key (did you mean `redis`?)",
    ),
    "duplicate name": (
        'name = "redis2"',
        'name = "redis1"',
        "nodes.name: `redis1` is used 2 times",
    ),
    "duplicate address": ("host = 12", "host = 11", "nodes.host: `11` is used 2 times"),
    "priority too high": ("priority = 75", "priority = 7500", "nodes[1].priority: "),
    "priority as text": ("priority = 75", 'priority = "high"', "nodes[1].priority: "),
    "quorum too high": ("[sentinel]", "[sentinel]\nquorum = 4", "sentinel.quorum: at most 3"),
    "port out of range": ("port = 6379", "port = 70000", "redis.port: "),
    "duplicate port": (
        "sentinels = [26379]",
        "sentinels = [6379]",
        "nodes.sentinels: redis1 uses port 6379 already",
    ),
    "console port in use": (
        "port = 8081",
        "port = 6379",
        "commander.port: redis1 uses port 6379 already",
    ),
    "negative retry budget": (
        "[commander]",
        "[client]\nretry_budget_ms = -1\n\n[commander]",
        "client.retry_budget_ms: ",
    ),
    "unknown role": ('"proxy", "web"]', '"proxy", "wep"]', "nodes[3].roles[1]: "),
    "missing host": ("host = 12\n", "", "nodes[1].host: is required"),
    "network is not loopback": ("127.0.0.0/24", "10.0.0.0/24", "local.network: "),
    "too many replicas": ("[redis]", "[redis]\nmin_replicas_to_write = 3", "at most 2"),
    "invalid TOML": ("[redis]", "[redis", "not valid TOML"),
}


@pytest.mark.parametrize(("old", "new", "message"), INVENTORIES.values(), ids=INVENTORIES)
def test_an_invalid_inventory_is_an_error_with_the_key(
    old: str, new: str, message: str, tmp_path: Path
) -> None:
    path = tmp_path / "broken.toml"
    assert old in DEFAULT
    path.write_text(DEFAULT.replace(old, new))
    result = Inv(path)("up")
    assert (result.status, result.out) == (2, "")
    assert all(error.startswith(f"redis-ha: {path}: ") for error in result.errors)
    assert message in result.errors[0]
    assert not Inv(path).folder.exists()


ARGUMENTS = {
    "unknown task": (("nope",), "unknown task `nope`; `./inv` lists all tasks"),
    "misspelt task": (("stauts",), "unknown task `stauts` (did you mean `status`?)"),
    "--help for an unknown task": (("--help", "nope"), "unknown task `nope`"),
    "help for an unknown task": (("help", "nope"), "unknown task `nope`"),
    "incomplete task": (
        ("logs",),
        "`logs` needs a second word: redis or sentinel or guard or commander or proxy or web "
        "or typo3",
    ),
    "judge without a folder": (("judge",), "specify a directory: `./inv judge reports`"),
    "judge without records": (("judge", "files"), "files: no recorded drills"),
    "unknown option": (("status", "--nope"), "`status` has no option `--nope`"),
    "unknown option before a task": (("--nope",), "unknown global option `--nope`"),
    "option without a value": (("failover", "--fault"), "`--fault` needs a value: --fault FAULT"),
    "option without a value before a task": (("--list-format",), "`--list-format` needs a value"),
    "not a number before a task": (("--list", "--list-depth", "x"), "invalid literal"),
    "missing configuration file": (
        ("--config", "/nope", "ci"),
        "Config files of type '' (from file",
    ),
    "unknown group of tasks": (
        ("--list", "log"),
        "unknown task family `log` (did you mean `logs`?)",
    ),
    "unknown list format": (("--list", "--list-format", "x"), "unknown list format `x`"),
    "unknown shell": (("--print-completion-script", "tcsh"), "unknown shell `tcsh`"),
    "unknown provider": (
        ("status", "--provider", "nope"),
        "unknown provider `nope`; choose from auto, docker",
    ),
    "unknown inventory": (
        ("status", "--inventory", "nope"),
        "no such inventory; there are default",
    ),
    "missing inventory file": (
        ("up", "--inventory", "/nope.toml"),
        "/nope.toml: no such inventory",
    ),
}


@pytest.mark.parametrize(("words", "message"), ARGUMENTS.values(), ids=ARGUMENTS)
def test_invalid_arguments_are_errors(words: tuple[str, ...], message: str) -> None:
    result = run(*words)
    assert (result.status, result.out) == (2, "")
    assert message in result.error


@pytest.mark.parametrize("task", ["up", "status"])
def test_without_docker_the_error_says_how_to_install_it(task: str, bare: Inv) -> None:
    options = ("--provider", "docker", "--inventory", str(bare.inventory))
    result = run(task, *options, DOCKER_HOST="unix:///nonexistent")
    assert result.status == 2
    assert "no Docker engine answers: sudo ./inv engine.install; `--provider local`" in result.error


WITHOUT_CAPABILITIES = ("setpriv", "--bounding-set=-dac_override,-dac_read_search")


@pytest.fixture
def closed_socket(tmp_path: Path) -> Iterator[Path]:
    """Listen on a socket whose mode denies access."""
    path = tmp_path / "engine.sock"
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(path))
        listener.listen()
        path.chmod(0)
        yield path


@pytest.mark.parametrize(
    ("words", "status"),
    [
        (("up", "--provider", "docker"), 2),
        (("doctor", "--json", "--provider", "docker"), 1),
        (("status", "--provider", "auto"), 1),
    ],
)
def test_a_docker_socket_without_permission_is_an_error_with_the_fix(
    words: tuple[str, ...], status: int, bare: Inv, closed_socket: Path
) -> None:
    result = run(
        *(*words, "--inventory", str(bare.inventory)),
        under=() if os.geteuid() else WITHOUT_CAPABILITIES,
        DOCKER_HOST=f"unix://{closed_socket}",
    )
    assert result.status == status
    text = result.out + result.err
    assert f"may not open the Docker socket {closed_socket}" in text
    assert "sudo usermod -aG " in text
    assert "no Docker engine" not in text


@pytest.mark.parametrize(("layer", "words"), [("roles", ("status",)), ("cli", ("--list",))])
def test_a_broken_role_module_is_an_error_with_its_line(
    layer: str, words: tuple[str, ...], tmp_path: Path
) -> None:
    for folder in {"roles", layer}:
        (tmp_path / folder).mkdir()
        (tmp_path / folder / "broken.py").write_text("")
    (tmp_path / layer / "broken.py").write_text("import os\nos.nothing\n")
    result = run(*words, REDIS_HA_ROLES=str(tmp_path))
    assert (result.status, result.out) == (2, "")
    assert result.error == (
        f"redis-ha: {tmp_path / layer / 'broken.py'}:2: AttributeError: "
        "module 'os' has no attribute 'nothing'"
    )


def test_upgrade_refuses_local_nodes(bare: Inv) -> None:
    result = bare("upgrade")
    assert (result.status, result.out) == (2, "")
    assert "processes without packages of their own" in result.error


RUNNING_ENVIRONMENT = {
    "unknown node": (
        ("shell", "--node", "nope"),
        "no node `nope` in inventory `contract`; it has redis1",
    ),
    "unknown fault": (("failover", "--fault", "nope"), "unknown fault `nope`; choose from"),
    "misspelt fault": (("failover", "hnag"), "unknown fault `hnag` (did you mean `hang`?)"),
    "misspelt node": (("shell", "redi1"), "(did you mean `redis1`?)"),
    "unknown target": (("failover", "--target", "nope"), "no node `nope`"),
    "target without Redis": (
        ("failover", "--target", "web1"),
        "--target: `web1` has no redis here",
    ),
    "impossible fault": (
        ("failover", "--fault", "power"),
        "`power` is not possible here: local nodes have no power to cut",
    ),
    "replicas not a number": (
        ("failover", "--min-replicas", "few"),
        "--min-replicas: takes a whole number from 0 to 1000, not `few`",
    ),
    "zero load": (
        ("failover", "--load", "0"),
        "--load: takes a share above 0 and up to 1, such as 0.2, not `0`",
    ),
    "load not a number": (
        ("drill", "--load", "half"),
        "--load: takes a share above 0 and up to 1, such as 0.2, not `half`",
    ),
    "unknown fault in a list": (
        ("drill", "--faults", "kill,nope"),
        "unknown fault `nope`; choose from",
    ),
    "zero rounds": (
        ("failover", "--rounds", "0"),
        "--rounds: takes a whole number from 1 to 1000, not `0`",
    ),
    "rounds not a number": (
        ("failover", "--rounds", "x"),
        "--rounds: takes a whole number from 1 to 1000, not `x`",
    ),
    "too many replicas": (
        ("failover", "--min-replicas", "3"),
        "--min-replicas: at most 2 here (the number of replicas)",
    ),
    "run without a command": (("run",), "no command given; put it after `--`"),
    "JSON file in a missing folder": (
        ("provision", "--json", "/proc/no/file"),
        "--json /proc/no/file: No such",
    ),
}


@pytest.mark.parametrize(
    ("words", "message"), RUNNING_ENVIRONMENT.values(), ids=RUNNING_ENVIRONMENT
)
def test_invalid_arguments_for_a_running_environment_are_errors(
    words: tuple[str, ...], message: str, inv: Inv
) -> None:
    result = inv(*words)
    assert (result.status, result.out) == (2, "")
    assert message in result.error


PASSWORDS = ("REDIS_HA_REDIS_PASSWORD", "REDIS_HA_SENTINEL_PASSWORD")


@pytest.mark.parametrize("variable", PASSWORDS)
@pytest.mark.parametrize("task", ["status", "provision"])
def test_a_wrong_password_is_an_error_with_the_nodes(task: str, variable: str, inv: Inv) -> None:
    result = inv(task, **{variable: "another-password"})
    assert (result.status, result.out) == (2, "")
    assert "refuses the password" in result.error
    assert [name for name in ("redis1", "redis2", "redis3") if name not in result.error] == []
    assert result.error.count("was this environment brought up with") == 1
    assert "another-password" not in result.err


@pytest.mark.parametrize("task", ["provision", "failover", "logs.redis"])
def test_commands_for_stopped_nodes_fail_and_name_the_command_that_starts_them(
    task: str, bare: Inv
) -> None:
    result = bare(task)
    assert (result.status, result.out) == (2, "")
    assert result.error.endswith("bring them up with `./inv up --provider local`")
