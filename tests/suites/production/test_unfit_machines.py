"""Obstacles on existing machines. The tests build on each other: from bare machines to a set."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from redis_ha.concurrency import for_each
from redis_ha.nodes import audit
from redis_ha.wait import wait_until
from tests.contract.inv import Inv
from tests.suites.support.machines import USER, Machines, machines, shell

__all__ = ["machines"]
pytestmark = [pytest.mark.week, pytest.mark.timeout(900)]
FOLDER = "/srv/my packages"
INSTALL = "DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends"
KEYS = f"/home/{USER}/.ssh/authorized_keys"
OBSTACLES = {
    "less than 50 MiB are free": ("mount -t tmpfs -o size=4k full /var/lib", "umount /var/lib"),
    "/tmp: No space left on device": ("mount -t tmpfs -o size=4k full /tmp", "umount -l /tmp"),
    "/etc: Read-only file system": ("mount -o rbind,ro /etc /etc", "umount -Rl /etc"),
    "no key is accepted": (f"mv {KEYS} {KEYS}.old", f"mv {KEYS}.old {KEYS}"),
    "sudo refuses the password": (f"passwd --lock {USER}", f"passwd --unlock {USER}"),
    "not in the sudoers file": (f"mv /etc/sudoers.d/{USER} /", f"mv /{USER} /etc/sudoers.d"),
    # Containers share the clock of the kernel.
    "minutes behind": (
        "echo -2h >/etc/faketimerc; ls /usr/lib/*/faketime/libfaketime.so.1 >/etc/ld.so.preload",
        "rm /etc/ld.so.preload",
    ),
}
"""The commands that cause and remove each obstacle, by its words in the message."""


@contextmanager
def obstacle(machines: Machines, cause: str, remove: str) -> Iterator[None]:
    shell(machines, cause)
    try:
        yield
    finally:
        shell(machines, remove)


@pytest.fixture(scope="module")
def inv(machines: Machines) -> Inv:
    """Return the command for machines with a folder of packages and no repositories."""
    shell(machines, f"apt-get -qq update; {INSTALL} libfaketime needrestart unattended-upgrades")
    download = (
        f"apt-get -qq update; mkdir '{FOLDER}'; "
        f"{INSTALL} -d -o 'Dir::Cache::Archives={FOLDER}' redis-server redis-sentinel; "
        "rm -rf /etc/apt/sources.list* /var/lib/apt/lists/*"
    )
    for_each(machines.environment.sentinel_nodes, lambda node: shell(machines, download, node.name))
    machines.accept_host_keys()
    return machines.inventory(f'packages = "{FOLDER}"\npackage_wait_s = 2\n', allow='["restore"]')


@pytest.mark.parametrize("words", OBSTACLES)
def test_obstacle_has_one_line_and_others_go_on(inv: Inv, machines: Machines, words: str) -> None:
    with obstacle(machines, *OBSTACLES[words]):
        result = inv("up")
    assert result.status == 1
    assert result.error.startswith("redis-ha: redis3: ")
    assert words in result.error
    assert "redis1, redis2: only packages are installed" in result.err
    assert "Redis server" in shell(machines, "redis-server --version", "server1")


def test_held_package_lock_is_named(inv: Inv, machines: Machines) -> None:
    other = "systemd-run --unit=other apt-get -o 'APT::Update::Pre-Invoke::=sleep 600' update"
    with obstacle(machines, other, "systemctl stop other"):
        result = inv("up")
    assert result.status == 2
    assert result.error.startswith("redis-ha: redis3: ")
    assert "still holds the package lock after 2 s" in result.error


def test_other_redis_stops_up(inv: Inv, machines: Machines) -> None:
    shell(machines, "systemctl start redis-server", "server1")
    result = inv("up")
    # It leaves a snapshot without keys, which must not stop the next run.
    shell(machines, "systemctl stop redis-server && test -s /var/lib/redis/dump.rdb", "server1")
    assert result.status == 2
    assert "redis1: redis-ha did not install the Redis that runs there" in result.error


def test_next_run_continues_and_restarts_no_other_service(inv: Inv, machines: Machines) -> None:
    shell(machines, """echo '$nrconf{restart} = "a";' >/etc/needrestart/conf.d/automatic.conf""")
    shell(machines, "cp /bin/sleep /bin/old; systemd-run --service-type=exec -u old /bin/old 1h")
    shell(machines, "cp --remove-destination /bin/sleep /bin/old")
    result = inv("up")
    assert result.status == 0, result.err
    assert "old.service" in shell(machines, "needrestart -b -r l")  # its restart is still due
    assert "all packages are up to date" in inv("upgrade").out


def test_doctor_names_automatic_restarts(inv: Inv, machines: Machines) -> None:
    shell(machines, "systemctl unmask apt-daily-upgrade.timer")
    shell(machines, "systemctl enable apt-daily-upgrade.timer")
    found = {item["name"]: item.get("now") for item in inv("doctor", "--json").record}
    assert found["unattended-upgrades"] == "apt-daily-upgrade.timer on redis3"
    assert found["needrestart"] == "automatic mode on redis3"
    assert not found.keys() & {"scheduled restart", "scheduled upgrade", "automatic reboot"}


def test_lock_ends_with_a_killed_command(inv: Inv, machines: Machines) -> None:
    def log_has(text: str) -> None:
        wait_until(lambda: text in shell(machines, f"cat {audit.LOG}"), what=text, timeout_s=120)

    with inv.start("provision") as process:
        log_has("command\tprovision")
        process.kill()
    log_has("connection lost")
    assert inv("up").status == 0
    assert "connection lost" in inv("audit").out


def test_restore_needs_room_for_the_old_data(inv: Inv, machines: Machines, tmp_path: Path) -> None:
    file = inv("backup", "--to", str(tmp_path), "--json").record["path"]
    before = shell(machines, "ls /var/lib/redis", "server1")
    with obstacle(
        machines, "mount -t tmpfs -o size=4k full /var/lib/redis", "umount /var/lib/redis"
    ):
        result = inv("restore", file, "--yes")
    assert result.status == 1
    assert "redis3: /var/lib/redis has 1 MiB free" in result.error
    assert shell(machines, "ls /var/lib/redis", "server1") == before
