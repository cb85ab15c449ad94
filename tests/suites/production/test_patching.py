"""An operator of two sets with a proxy does only what the commands and the manual print.

The tests build on each other: a machine is replaced, the packages are updated, and all reboot.
"""

import os
import re
import shutil

import pytest

from redis_ha.errors import RedisHaError
from redis_ha.wait import wait_until
from tests.contract.places import copy_checkout
from tests.manual.reader import INV, Step, blocks, reading
from tests.suites.support.machines import JUMP, container, docker, enter_servers, machines, repack
from tests.unit.docs.pages import page

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(1800)]

SETS = ("production", "cache")
OLD, SERVERS = "server1", ("server4", "server2", "server3")
APPLICATION_SERVER = '\n[[nodes]]\nname = "app1"\naddress = "{}"\nroles = ["proxy"]\n'
ADVICE = re.compile(r"`(\./inv (?!connect)[^`]+)`")


@pytest.fixture(scope="module")
def operator(machines, tmp_path_factory):
    """Yield a shell in a checkout from which both sets were installed."""
    checkout = tmp_path_factory.mktemp("operator") / "work"
    checkout.mkdir()
    copy_checkout(checkout)
    with reading(checkout, INV, os.environ["PATH"]) as operator:
        run(operator, "./inv init --production")
        enter_servers(operator, machines, APPLICATION_SERVER.format(machines.addresses[JUMP]))
        cache = blocks(page("docs/several-sets.md"), "toml")[0]
        (checkout / "inventories/cache.toml").write_text(cache)
        shutil.copytree(checkout / ".state/production/hosts", checkout / ".state/cache/hosts")
        for name in SETS:
            run(operator, f"./inv up --inventory {name} --provider hosts")
            run(operator, f"./inv connect --inventory {name} -- SET cart books")
        yield operator


def run(operator, command):
    output = operator.follow(Step(command))
    print(f"$ {command}\n{output}")  # noqa: T201
    return output


def follow(operator, command):
    """Run a command, then those that it advises, and so on; return the commands that ran."""
    commands = [command]
    for current in commands:
        advised = dict.fromkeys(ADVICE.findall(run(operator, current)))
        commands.extend([line for line in advised if line not in commands])
    return commands


def nodes(machines, *names):
    return [*map(machines.environment.node, names)]


def processes(node):
    """Return the command line of each Redis, Sentinel, guard and proxy, by process ID."""
    lines = node.run("ps", "-eo", "pid=,args=").stdout
    return dict(re.findall(r"(?m)^ *(\d+) (.*(?:redis-s|redis-guard|redis-proxy).*)", lines))


def old_programs(machines):
    """Return the processes whose executable, according to the kernel, is no installed file."""
    old = []
    for node in nodes(machines, *SERVERS, JUMP):
        for pid, line in processes(node).items():
            if program := re.match(r"/usr/s?bin/redis-\w+", line):
                stat = ("stat", "-Lc", "%i", program[0], f"/proc/{pid}/exe")  # it may have ended
                inodes = {*node.run(*stat, sudo=True, check=False).stdout.split()}
                old += [line] if len(inodes) > 1 else []
    return old


def versions(machines):
    command = ("dpkg-query", "-Wf", "${Version}", "redis-tools")
    return [node.run(*command).stdout.rpartition("+")[2] for node in nodes(machines, *SERVERS)]


def test_replacement_leaves_nothing_on_the_old_machine(machines, operator):
    path, addresses = operator.folder / "inventories/production.toml", machines.addresses
    path.write_text(path.read_text().replace(f'"{addresses[OLD]}"', f'"{addresses[SERVERS[0]]}"'))
    assert processes(machines.environment.node(OLD))
    status, output = operator.run("./inv status --inventory cache")
    assert (status, {*ADVICE.findall(output)}) == (1, {"./inv up --inventory cache"}), output
    follow(operator, "./inv up --inventory production")
    assert not processes(machines.environment.node(OLD))


def test_upgrade_reaches_both_sets_and_names_a_hold(machines, operator):
    servers = nodes(machines, *SERVERS)
    repack(servers, "offer", "+ha1")
    servers[2].run("apt-mark", "hold", "redis-server", sudo=True)
    output = run(operator, "./inv upgrade --inventory production")
    assert [version == "ha1" for version in versions(machines)] == [True, True, False]
    assert old_programs(machines)
    assert "`./inv upgrade --inventory cache`" in run(operator, "./inv status --inventory cache")
    for command in ADVICE.findall(output.partition("on hold")[2]):
        follow(operator, command)
    assert (versions(machines), old_programs(machines)) == (["ha1"] * 3, [])


def test_update_of_python_reaches_both_proxies(machines, operator):
    def pythons():
        """Return the inode of the executable of each proxy, by process ID."""
        pids = (pid for pid, line in processes(machines.jump).items() if "redis-proxy" in line)
        return {pid: inode(f"/proc/{pid}/exe") for pid in pids}

    def inode(path):
        return machines.jump.run("stat", "-Lc", "%i", path, sudo=True).stdout

    program = machines.jump.run("realpath", "/usr/bin/python3").stdout.strip()
    package = f"{program.rpartition('/')[2]}-minimal"
    machines.jump.run("apt-get", "-qq", "reinstall", package, sudo=True, timeout_s=300)
    before = pythons()
    assert len(before) == len(SETS)
    assert inode(program) not in before.values()
    for name in SETS:
        follow(operator, f"./inv status --inventory {name}")
    assert pythons() == dict.fromkeys(before, inode(program))


def test_maintenance_begins_and_ends_in_both_sets(operator):
    assert "./inv maintenance redis1 on --inventory cache" in ADVICE.findall(
        run(operator, "./inv maintenance redis1 on --inventory production")
    )
    run(operator, "./inv maintenance redis1 on --inventory cache")
    follow(operator, "./inv maintenance redis1 off --inventory production")
    assert "maintenance" not in run(operator, "./inv status --inventory cache")


def test_script_of_the_manual_patches_and_reboots_the_servers(machines, operator):
    repack(nodes(machines, *SERVERS), "offer", "+ha2")
    for node in machines.environment.nodes.values():  # a reboot ends a container
        assert docker("update", "--restart=always", container(machines.environment, node))
        node.run("touch", "/run/first-boot", sudo=True)
        node.close()
    (script,) = blocks(page("docs/operations.md"), "bash")
    (operator.folder / "patch.sh").write_text(script)
    run(operator, "bash patch.sh")
    assert all(map(has_rebooted, nodes(machines, *SERVERS)))
    assert versions(machines) == ["ha2"] * 3


def has_rebooted(node):
    node.close()
    try:
        node.run("test", "!", "-e", "/run/first-boot")
        return node.run("systemctl", "is-active", "multi-user.target").ok
    except RedisHaError:
        return False


def test_nothing_is_left_after_the_other_machines_have_rebooted(machines, operator):
    others = nodes(machines, OLD, JUMP)
    assert docker("restart", *(container(machines.environment, node) for node in others))
    wait_until(lambda: all(map(has_rebooted, others)), what="both have booted", timeout_s=120)
    assert (processes(machines.environment.node(OLD)), old_programs(machines)) == ({}, [])
    for name in SETS:
        assert "books" in run(operator, f"./inv connect --inventory {name} -- GET cart")
        output = run(operator, f"./inv status --inventory {name}")
        assert ADVICE.findall(output) == []
        assert "maintenance" not in output
    assert "backup" not in run(operator, "./inv monitor --once --inventory cache")
