"""What keeps `up` from changing existing machines."""

import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from redis_ha import inventory, state
from redis_ha.errors import CheckFailed, NotApplicable, RedisHaError
from redis_ha.proc import Result
from redis_ha.providers import HOSTS
from redis_ha.provision import machines, other_instances
from redis_ha.provision.scripts import ScriptRun
from redis_ha.roles.layout import DEFAULT_LAYOUT
from tests.unit import builders

TOPOLOGY = inventory.load("default")


class Machine:
    """A machine on which `examine.sh` and `other-instances.sh` print these texts."""

    layout = DEFAULT_LAYOUT
    is_machine = True

    def __init__(self, name: str, output: str, instances: str = "") -> None:
        self._instances = instances
        self.spec, self.name, self._output = TOPOLOGY.node(name), name, output
        self.address = f"192.0.2.{self.spec.host}"
        self.processes = TOPOLOGY.processes(self.spec)
        self.servers = self.processes.of("redis", "sentinel")

    @contextmanager
    def upload(self, files: Mapping[str, bytes]) -> Iterator[str]:
        assert machines.EXAMINE in files
        yield "/upload"

    def read(self, *paths: str) -> dict[str, str]:
        """Its files have the lines of its output."""
        return dict.fromkeys(paths, self._output)

    def path(self, absolute: str) -> str:
        return absolute

    def provision_flags(self) -> tuple[str, ...]:
        return ()

    def run(self, *argv: str, **_: Any) -> Result:
        if argv[1].endswith(other_instances.SCRIPT):
            return Result(argv, 0, self._instances)
        return Result(argv, 0, f"clock {time.time():.0f}\n{self._output}")


@pytest.fixture
def prepared(monkeypatch: pytest.MonkeyPatch) -> list[frozenset[str] | None]:
    """Return the machines on which packages were installed."""
    runs: list[frozenset[str] | None] = []
    monkeypatch.setattr(ScriptRun, "prepare", lambda run: runs.append(run.only_on))
    return runs


def check(
    problems: dict[str, str], folder: Path, instances: str = "", **outputs: str
) -> dict[str, str]:
    nodes = {
        spec.name: Machine(spec.name, outputs.get(spec.name, ""), instances)
        for spec in TOPOLOGY.nodes
    }
    built = replace(
        builders.on_machines(builders.environment((), TOPOLOGY, folder)), given_nodes=nodes
    )
    return machines.check_machines(built, problems, lambda _: None, lambda _: None)


def test_machines_without_a_problem_can_be_changed(tmp_path: Path, prepared: list[Any]) -> None:
    assert check({}, tmp_path) == {}
    assert prepared == []


def test_missing_web_node_does_not_keep_the_servers(tmp_path: Path, prepared: list[Any]) -> None:
    assert check({"web1": "web1: no SSH"}, tmp_path) == {"web1": "web1: no SSH"}
    assert prepared == []


PROBLEMS = {
    "unwritable /var/lib Read-only file system": "cannot write /var/lib: Read-only file system",
    "selinux one\nselinux two": "SELinux would block its servers: run `one && two`",
    "clock 1000000000": "minutes behind this machine's: correct it",
}


@pytest.mark.parametrize(("output", "message"), PROBLEMS.items())
def test_others_get_packages_if_a_server_cannot_be_used(
    output: str, message: str, tmp_path: Path, prepared: list[Any]
) -> None:
    with pytest.raises(CheckFailed) as caught:
        check({"redis3": "redis3: no SSH"}, tmp_path, redis2=output)
    assert str(caught.value).startswith("redis3: no SSH; redis2: ")
    assert message in str(caught.value)
    assert prepared == [frozenset({"redis1", "web1"})]


def test_machine_that_cannot_get_its_packages_stops_all_changes(
    tmp_path: Path, prepared: list[Any]
) -> None:
    with pytest.raises(RedisHaError, match="redis2: cannot get a b c; nothing was changed"):
        check({}, tmp_path, redis2="packages cannot get a b c")
    assert prepared == []


OTHERS = {
    "server redis-server.service redis-server 127.0.0.1:6379": False,
    "server other.service redis-server *:6379": True,
}


@pytest.mark.parametrize(("output", "port_helps"), OTHERS.items())
def test_redis_of_another_tool_stops_with_the_choices(
    output: str, port_helps: bool, tmp_path: Path, prepared: list[Any]
) -> None:
    with pytest.raises(RedisHaError) as caught:
        check({}, tmp_path, redis1=output)
    message = str(caught.value)
    assert message.startswith(
        "redis1: redis-ha did not install the Redis that runs there: redis-ser"
    )
    assert "up --from redis://192.0.2.11:6379`" in message
    assert "up --data-from redis1`" in message
    assert "adopt --sentinels 192.0.2.11" not in message
    assert ("set another port" in message) is port_helps
    assert (caught.value.exit_status, prepared) == (2, [])


@pytest.mark.parametrize("sentinel", ["- redis-sentinel -", "other.service redis-server *:26379"])
def test_redis_with_a_sentinel_can_be_adopted(sentinel, tmp_path, prepared):
    with pytest.raises(RedisHaError, match=r"adopt --sentinels 192\.0\.2\.11"):
        check({}, tmp_path, redis1=f"{next(iter(OTHERS))}\nserver {sentinel}")


def test_other_changes_need_up_first(tmp_path: Path) -> None:
    built = builders.on_machines(builders.environment((), TOPOLOGY, tmp_path))
    with pytest.raises(NotApplicable, match="up` first: it checks"):
        machines.require_checked(built)
    state.remember(TOPOLOGY.name, HOSTS)
    machines.require_checked(built)


@pytest.mark.parametrize(
    ("sentinel", "advice"),
    [("server - redis-sentinel -\n", "a set with TLS cannot be adopted"), ("", "--from rediss://")],
)
def test_redis_with_tls_gets_no_advice_to_adopt_it(tmp_path, prepared, sentinel, advice) -> None:
    output = f"server redis-server.service redis-server on port 6379\n{sentinel}tls-port 6379\n"
    with pytest.raises(RedisHaError, match=advice) as caught:
        check({}, tmp_path, redis1=output)
    assert "adopt --sentinels" not in str(caught.value)


SHARED = {
    "dump.rdb": "also uses /var/lib/redis/dump.rdb",
    "appendonlydir": "also uses /var/lib/redis/appendonlydir",
    "restore": "also uses /var/lib/redis/restore",
    ".": "has unknown files in /var/lib/redis",
    "/etc/redis/redis.conf": "includes /etc/redis/redis.conf",
}


@pytest.mark.parametrize(("name", "message"), SHARED.items())
def test_instance_that_may_share_a_file_stops_up(
    name: str, message: str, tmp_path: Path, prepared: list[Any]
) -> None:
    with pytest.raises(RedisHaError) as caught:
        check({}, tmp_path, f"{name}\tshop.service\n")
    assert f"redis1: another Redis (shop.service) {message}; nothing was" in str(caught.value)
    assert (caught.value.exit_status, prepared) == (2, [])


def test_instance_with_its_own_files_is_no_obstacle(tmp_path: Path) -> None:
    assert check({}, tmp_path, "dump-shop.rdb\tshop.service\nblog\tblog.service\n") == {}
