"""Three servers with the traits of ordinary ones. The tests build on each other."""

import re
import shlex
import subprocess
import time

import pytest

from redis_ha.concurrency import for_each
from redis_ha.nodes.environment import opened
from redis_ha.wait import now_s, pause_until, wait_until
from tests.contract.inv import COMMAND
from tests.manual.reader import blocks, steps
from tests.suites.support import FILES, advice, undo
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import (
    NAME,
    USER,
    machines,
    reboot,
    shell,
    wait_for_status,
)
from tests.unit.docs.pages import page

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(1500)]
SERVERS = ("server1", "server2", "server3")
TABLES = """
[backup]
history_hours = 1

[access]
tls = true
"""
FIREWALL = 'allow_from = ["{prefix}.1"]\n'
COPY = "/usr/bin/cp -a"
"""The `cp -a` of Debian's Rust coreutils does not keep the owner of subfolders."""
MOVE_BEHIND_LINK = f"""
systemctl stop redis-server redis-guard
{COPY} /var/lib/redis /srv/linked
while mountpoint -q /var/lib/redis; do umount /var/lib/redis; done
: >/etc/fstab
rm -r /var/lib/redis
ln -s /srv/linked /var/lib/redis
systemctl daemon-reload
systemctl start redis-server
"""
TRAITS = {
    "server1": ("vpn {prefix}.111", "late_disk", "hardening"),
    "server2": (
        "second_address {prefix}.112 {prefix}.212 {prefix}.0/24",
        "missing_locale",
        f"chatty_fish {USER}",
        "own_firewall",
    ),
    "server3": ("address {prefix}.113 28", "rust_tools"),
}


@pytest.fixture(scope="module")
def prefix(machines):
    return machines.jump.address.rpartition(".")[0]


@pytest.fixture(scope="module")
def inv(machines, prefix):
    """Return the command for the installed set. SSH keeps using the containers' own addresses."""
    script = (FILES / "hosts/shape.sh").read_text()

    def shape(node):
        with node.upload({"shape.sh": script.encode()}) as folder:
            for trait in ("private_tmpdir", *TRAITS[node.name]):
                shell(machines, f"bash {folder}/shape.sh {trait.format(prefix=prefix)}", node.name)

    for_each([*map(machines.environment.node, SERVERS)], shape)
    reboot(machines, *SERVERS)
    wait_until(
        lambda: ".113/" in shell(machines, "ip address"), what="the late address", timeout_s=120
    )
    machines.accept_host_keys()
    allow = '["failover", "down", "restore"]'
    inv = machines.inventory(TABLES + FIREWALL.format(prefix=prefix), allow=allow)
    numbers = iter(range(111, 114))
    text = re.sub(
        r"(?m)^address = (.+)",
        lambda match: f'login = {match[1]}\naddress = "{prefix}.{next(numbers)}"',
        inv.inventory.read_text(),
    )
    inv.inventory.write_text(text)
    succeeded(inv("up"))
    return inv


@pytest.fixture
def environment(inv):
    with opened(str(inv.inventory), "hosts") as environment:
        yield environment


@pytest.fixture
def writer(inv, environment):
    """Write during the test, and check that the master has each confirmed key at its end."""
    with undo.writing(environment) as writer:
        writer.wait_for_more()
        yield writer
        writer.wait_for_more()
    wait_for_status(inv)
    with undo.master(environment) as client:
        writer.assert_nothing_lost(client)


def test_reboot_hands_over_before_the_vpn_stops(inv, machines, environment, writer):
    if wait_for_status(inv)["master"] != "redis1":
        succeeded(inv("switchover", "--to", "redis1"))
    journal = f"journalctl --output=cat --since=@{time.time():.3f}"
    reboot(machines, "server1")
    wait_for_status(inv)
    log = shell(machines, journal, "server1")
    assert '"held_s": ' in log[: log.index("Stopping wg-quick@office")]
    with undo.master(environment) as client:
        assert writer.count_unanswered(client) == 0


@pytest.mark.parametrize("names", [*([name] for name in SERVERS), SERVERS], ids="+".join)
def test_reboot_loses_no_write(inv, machines, writer, names):
    reboot(machines, *names)
    wait_for_status(inv)


def test_failover_backup_and_undo(inv, environment, tmp_path):
    succeeded(inv("failover", "--confirm", NAME, "--load", "0.2"))
    back_up_and_undo(inv, environment, tmp_path)


def back_up_and_undo(inv, environment, tmp_path):
    undo.wait_for_history(environment)
    known = {deletion["id"] for deletion in inv("history", "--json").record["deletions"]}
    with undo.master(environment) as client:
        client.mset(undo.OLD)
        assert "warning" not in succeeded(inv("backup", "--to", str(tmp_path))).err
        client.flushdb()
    deletions = inv("history", "--json").record["deletions"]
    flushes = (deletion for deletion in deletions if deletion["command"] == "FLUSHDB")
    (flush,) = (deletion for deletion in flushes if deletion["id"] not in known)
    succeeded(inv("restore", "--without", flush["id"], "--yes"))
    with undo.master(environment) as client:
        assert {*undo.OLD} <= {*client.keys()}


@pytest.mark.parametrize(("process", "unit"), [("sentinel", "sentinel"), ("redis", "server")])
def test_empty_configuration_opens_no_port(inv, machines, writer, process, unit):
    path, unit = f"/etc/redis/{process}.conf", f"redis-{unit}"
    shell(machines, f"systemctl kill -s STOP {unit}; : >{path}; systemctl kill -s KILL {unit}")
    assert "up` repairs" in advice.finding(inv, f"{path} has lost its address")
    assert not re.search(r"(\*|0\.0\.0\.0):2?6379", shell(machines, "ss -ltn"))
    succeeded(inv("up"))


def test_advised_chown_gives_the_files_back(inv, machines, writer):
    shell(machines, "systemctl stop redis-server; chown -R 1234:1234 /var/lib/redis/")
    shell(machines, advice.node_command(inv("up").error))
    succeeded(inv("up"))


def test_rules_that_would_block_a_peer_are_reverted(inv, machines, prefix):
    narrow = inv.inventory.read_text()
    inv.inventory.write_text(narrow.replace(f'"{prefix}.1"]', f'"{prefix}.1", "{prefix}.213"]'))
    succeeded(inv("up"))
    rule = f"ip daddr {prefix}.111 snat to {prefix}.213"
    chain = f"chain out {{ type nat hook postrouting priority 0; {rule}; }}"
    shell(machines, f"ip address add {prefix}.213 dev eth0; nft 'table ip test {{ {chain}; }}'")
    inv.inventory.write_text(narrow)
    assert "redis1: redis3 could not connect through the new firewall" in inv("up").error
    assert f"{prefix}.213" in shell(machines, "nft list ruleset", "server1")
    shell(machines, "nft delete table ip test")
    succeeded(inv("up"))


def test_all_servers_move_to_disks_that_hide_their_files(inv, machines, writer):
    for name in SERVERS:
        shell(
            machines, f"{COPY} /var/lib/redis /srv/new; mount --bind /srv/new /var/lib/redis", name
        )
    assert len(wait_for_status(inv, "a mount hides the files")["problems"]) == 3
    assert "Redis was left running" in inv("down", "--confirm", NAME).error
    for name in SERVERS:
        shell(machines, "echo '/srv/new /var/lib/redis none bind,nofail' >/etc/fstab", name)
    succeeded(inv("restart", "--rolling"))
    for name in SERVERS:
        shell(machines, "ls /srv/new/appendonlydir.replaced-*/*.manifest", name)


def test_older_data_raise_the_alarm_and_block_no_write(inv, machines, environment):
    with undo.writing(environment) as writer:
        for name in SERVERS:
            shell(machines, f"{COPY} /var/lib/redis /srv/old; sed -i s/new/old/ /etc/fstab", name)
        pause_until(now_s() + 15)
        reboot(machines, *SERVERS)
        wait_for_status(inv, "has resumed with older data")
        writer.wait_for_more()
    succeeded(inv("heal", "--acknowledge"))
    succeeded(inv("status"))


def test_manual_finds_the_keys_in_hidden_files(inv, machines, tmp_path):
    manual = page("docs/lost-data.md")
    succeeded(inv("connect", "--", "SET", "order:7", "paid"))
    shell(machines, f"{COPY} /var/lib/redis/appendonlydir /tmp/with-order", "server2")
    succeeded(inv("connect", "--", "DEL", "order:7"))
    load, compare = blocks(manual, "sh")
    load = load.replace("/var/lib/redis/appendonlydir.replaced-DATE", "/tmp/with-order")
    shell(machines, load, "server2")
    (tmp_path / "kept.txt").write_text(shell(machines, "cat kept.txt", "server2"))
    compare = compare.replace("./inv connect", shlex.join([*COMMAND, "connect", *inv.options]))
    assert subprocess.check_output(("bash", "-ec", compare), cwd=tmp_path) == b"order:7\n"
    below_mount = steps(manual)[0].command
    shell(
        machines,
        f"{below_mount}; ls /var/tmp/hidden/appendonlydir; mountpoint /var/lib/redis",
        "server2",
    )


def test_linked_data_folder_keeps_the_history_and_needs_no_restart(
    inv, machines, environment, tmp_path
):
    with advice.losing_no_write(environment):
        for name in SERVERS:
            shell(machines, MOVE_BEHIND_LINK, name)
            wait_for_status(inv, "the guard cannot write /var/lib/redis")
        succeeded(inv("switchover"))
        processes = undo.run_ids(environment)
        succeeded(inv("up"))
        wait_for_status(inv)
        assert " 0 changed" in succeeded(inv("provision")).out
        assert undo.run_ids(environment) == processes
    back_up_and_undo(inv, environment, tmp_path)


def test_up_rescues_the_data_of_deleted_folders(inv, machines, environment, writer):
    for name in SERVERS:
        shell(machines, "rm -r /srv/linked", name)
    advice.check_lost_folders(inv, environment)
