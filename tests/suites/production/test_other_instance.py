"""Existing machines that have other Redis instances and a German locale.

The tests build on each other. After each, the other instances must be as they were.
"""

from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from redis_ha import proc
from redis_ha.concurrency import for_each
from redis_ha.templates import PROJECT
from tests.contract.inv import Inv, Result
from tests.suites.support.machines import NAME, Machines, machines

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(1200)]
SCRIPT = PROJECT / "tests/suites/support/files/hosts/other-instance.sh"
FOLDERS = {"server1": "/var/lib/redis", "server2": "/var/lib/redis/shop"}
"""The `dir` of redis-server@shop, by machine. The third machine has no such instance."""
ALLOW = '["down", "down --purge", "down --purge-data", "restore"]'
CONFIRM = ("--confirm", NAME)
FIREWALL = '[access]\nallow_from = ["192.0.2.0/24"]\n'


def shell(machines: Machines, name: str, command: str) -> str:
    return machines.environment.node(name).run("sh", "-ec", command, sudo=True).stdout


def script(machines: Machines, name: str, *words: str) -> str:
    node = machines.environment.node(name)
    with node.upload({"script": SCRIPT.read_bytes()}) as folder:
        return node.run("bash", f"{folder}/script", *words, sudo=True, timeout_s=900).stdout


def data_folder(machines: Machines, name: str) -> set[str]:
    return set(shell(machines, name, "ls /var/lib/redis").split())


def succeeds(result: Result) -> Result:
    assert result.status == 0, result.err
    return result


@pytest.fixture(scope="module")
def prepared(machines: Machines) -> Machines:
    for_each(
        map(machines.environment.node, FOLDERS),
        lambda node: script(machines, node.name, "install", FOLDERS[node.name]),
    )
    return machines


@pytest.fixture
def inv(prepared: Machines) -> Iterator[Inv]:
    """Yield the command, and compare the other instances before and after the test."""
    prepared.accept_host_keys()  # a purge deletes the state folder
    before = [script(prepared, name, "describe") for name in FOLDERS]
    yield prepared.inventory(FIREWALL, allow=ALLOW)
    assert [script(prepared, name, "describe") for name in FOLDERS] == before


@contextmanager
def instance_with_our_names(machines: Machines) -> Iterator[None]:
    file = "/etc/redis/redis-blog.conf"
    shell(machines, "server2", f"printf 'port 6401\\ndir /var/lib/redis\\n' >{file}")
    try:
        yield
    finally:
        shell(machines, "server2", f"rm {file}")


def assert_refused(result: Result) -> None:
    assert result.status == 2, result.err
    assert result.error.startswith(
        "redis-ha: redis2: another Redis (/etc/redis/redis-blog.conf) also uses "
        "/var/lib/redis/dump.rdb; nothing was changed"
    )


def test_machines_speak_german(prepared: Machines) -> None:
    """Without this, the other tests would prove nothing about locales."""
    node = prepared.environment.node("server1")
    command = node.piped("sudo", "tar", "-cf", "/dev/null", "/missing")
    assert "nicht gefunden" in proc.run(*command, check=False).stderr
    assert node.read("/missing") == {"/missing": None}


def test_purge_refuses_the_default_instance_of_another_tool(inv: Inv, machines: Machines) -> None:
    shell(machines, "server1", "systemctl start redis-server; redis-cli save")
    result = inv("down", "--purge-data", *CONFIRM)
    shell(machines, "server1", "redis-cli ping; systemctl stop redis-server")
    assert result.status == 2
    assert "redis1: redis-ha did not install the Redis that runs there" in result.error
    assert (
        "keeps what may belong to another Redis"
        in succeeds(inv("down", "--purge-data", *CONFIRM)).err
    )
    shell(machines, "server1", "rm /var/lib/redis/dump.rdb")


def test_up_refuses_shared_names_before_any_change(inv: Inv, machines: Machines) -> None:
    with instance_with_our_names(machines):
        assert_refused(inv("up"))
    assert not shell(machines, "server3", "command -v redis-server || true")


def test_up_takes_no_data_of_the_other_instances(inv: Inv, machines: Machines) -> None:
    succeeds(inv("up"))
    assert succeeds(inv("backup", "--to", str(machines.folder), "--json")).record["keys"] == 0


def backup(machines: Machines) -> str:
    return str(next(machines.folder.glob("*.rdb")))


def test_restore_and_purge_refuse_shared_names(inv: Inv, machines: Machines) -> None:
    with instance_with_our_names(machines):
        assert_refused(inv("restore", backup(machines), *CONFIRM))
        assert_refused(inv("down", "--purge-data", *CONFIRM))
    succeeds(inv("status"))


def test_restore_replaces_only_our_data(inv: Inv, machines: Machines) -> None:
    succeeds(inv("restore", backup(machines), *CONFIRM))
    assert any("appendonlydir.replaced-" in name for name in data_folder(machines, "server1"))


def test_down_and_purge_stop_and_rename_only_ours(inv: Inv, machines: Machines) -> None:
    succeeds(inv("down", *CONFIRM))
    succeeds(inv("down", "--purge", *CONFIRM))
    assert "appendonlydir" not in data_folder(machines, "server1")
    left = "find /usr/local/lib/redis-ha /etc/redis-ha -type f; nft list tables"
    assert shell(machines, "server1", f"{{ {left}; }} | grep redis || true") == ""


def test_purge_deletes_only_our_data(inv: Inv, machines: Machines) -> None:
    succeeds(inv("up", "--from", backup(machines)))
    succeeds(inv("down", "--purge-data", *CONFIRM))
    assert data_folder(machines, "server1") == {"dump-shop.rdb", "shop-aof"}
    assert data_folder(machines, "server2") == {"shop"}
    assert data_folder(machines, "server3") == set()


def test_leave_removes_only_our_files(inv: Inv, machines: Machines) -> None:
    succeeds(inv("up"))
    succeeds(inv("leave", "--yes"))
    assert "Managed by" not in shell(machines, "server1", "cat /etc/redis/redis.conf")
