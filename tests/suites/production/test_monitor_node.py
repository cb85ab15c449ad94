"""Nodes with the role `monitor`, on clean servers. The tests of a class build on each other."""

import json
import re
import shutil
from dataclasses import replace
from functools import partial

import pytest

from redis_ha import ports, state
from redis_ha.concurrency import for_each
from redis_ha.nodes.environment import opened
from redis_ha.optional.monitor.program import LOCK
from redis_ha.optional.monitor.role import CREDENTIALS, SERVER_FOLDER
from redis_ha.wait import wait_until
from tests.options.checklist import covers
from tests.package.conftest import installed, wheel
from tests.suites.support import FILES
from tests.suites.support import machines as containers
from tests.suites.support.machines import JUMP, NAME, Machines, container, docker
from tests.suites.support.monitor_node import APPLICATION, MONITOR, Operator

__all__ = ["installed", "wheel"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(1200)]

TLS = "[access]\ntls = true\n"
CHECKED = r"newest backup \d{4}-.* keys, checked"
SERVERS = ("server1", "server2", "server3")
INSTALL = "DEBIAN_FRONTEND=noninteractive apt-get -qq install --no-install-recommends"
PACKAGES = "/srv/packages"
NO_INDEX = "rm -rf /etc/apt/sources.list* /var/lib/apt/lists/*"
SETTINGS = {
    "at run time": {
        'maxmemory = "2gb"': 'maxmemory = "1gb"',
        "down_after_ms = 2500": "down_after_ms = 3000",
        'allow_from = ["nodes"]': 'allow_from = ["nodes", "10.239.255.1/32"]',
    },
    "with a restart": {
        "[redis]\n": "[redis]\ndatabases = 32\n",
        "[access]\n": '[sentinel.directives]\nloglevel = "warning"\n[access]\n',
    },
    "of the guards, the proxy and the monitor": {
        "history_hours = 24": "history_hours = 12",
        "[backup]\n": "[proxy]\nport = 6390\n[backup]\n",
        "backup_hours = 24": "backup_hours = 12",
    },
}
"""Edits of the template, by their kind."""
SLOW_FILE = "/etc/systemd/system/redis-server.service.d/slow.conf"
SLOW_START = (
    f"printf '[Service]\\nExecStartPre=+/usr/bin/env sleep 50\\n' >{SLOW_FILE};"
    "systemctl daemon-reload"
)
"""Each Redis then stays away for longer than an alert waits. `+` leaves the unit's sandbox."""


@pytest.fixture(scope="class")
def machines(request, tmp_path_factory):
    """Yield machines with their IPv4 addresses, which a replaced container gets again."""
    option = request.config.getoption
    with opened(option("--inventory"), option("--provider")) as environment:
        try:
            containers.start(environment)
            addresses = {name: node.address for name, node in environment.nodes.items()}
            machines = Machines(environment, addresses, tmp_path_factory.mktemp("owner"))
            containers.prepare(machines)
            yield machines
        finally:
            shutil.rmtree(state.STATE / NAME, ignore_errors=True)
            environment.provider.down(purge=True)


def check_first_up(operator):
    assert re.search(f"monitor on app1: {CHECKED}", operator.run("up").out)
    operator.expect("STARTED")
    assert len(operator.backups()) == 1
    assert not re.search("redis|valkey", operator.shell("dpkg-query --show"))


class TestFromCheckout:
    @pytest.fixture
    def operator(self, machines):
        return Operator(machines)

    def test_one_up_gives_a_message_and_a_checked_backup(self, operator):
        operator.write_inventory(f'{TLS}allow_from = ["10.239.255.1/32"]\n{MONITOR}')
        operator.add_node("app1", APPLICATION, ["proxy", "monitor"])
        operator.accept_host_keys()
        check_first_up(operator)
        assert re.search(CHECKED, operator.run("status", "--json").out)
        own_server = operator.shell(f"{SERVER_FOLDER}/redis-server --version")
        assert own_server == operator.shell("redis-server --version", "server1")
        logins = json.loads(operator.shell(f"cat {CREDENTIALS}"))["logins"].values()
        assert {login["user"] for (login,) in logins} == {"monitor", "backup"}
        assert operator.shell(f"stat -c '%U %a' {CREDENTIALS}") == "redis-ha-monitor 400\n"

    def test_rotation_new_ca_and_added_node_need_no_copying(self, operator):
        pid, password = operator.monitor_pid(), operator.password("user_backup")
        with operator.visitors():
            assert "monitor.services" not in operator.attempt("secrets.rotate").err
            assert operator.password("user_backup") != password
            assert password not in (operator.state / "hosts/secrets.json").read_text()
            assert operator.take_backup() == 1
            operator.give_site_its_password()
            operator.run("certificates.renew", "--ca", "--yes")
            assert operator.take_backup() == 1
            operator.run("diff")
            operator.add_node("redis4", JUMP, ["redis"])
            operator.run("up")
            assert operator.take_backup() == 1
        assert "redis4" in operator.shell("curl -fsS http://127.0.0.1:9379/metrics")
        assert operator.monitor_pid() == pid
        assert operator.messages() == []

    def test_reboot_makes_up_for_a_missed_backup_and_raises_no_alert(self, operator):
        before = operator.backups()
        operator.shell(
            "cd /etc/systemd/system; mkdir redis-ha-backup.timer.d;"
            "printf '[Timer]\\nRandomizedDelaySec=0\\n' >redis-ha-backup.timer.d/now.conf;"
            "touch -d '2 days ago' /var/lib/systemd/timers/stamp-redis-ha-backup.timer"
        )
        containers.reboot(operator.machines, APPLICATION)
        operator.expect("STARTED")
        operator.expect_silence()
        wait_until(lambda: operator.backups() != before, what="a backup", timeout_s=90)

    def test_set_comes_back_after_the_loss_of_all_redis_servers(self, operator):
        operator.run("connect", "--", "SET", "session", "kept")
        assert operator.take_backup() == 2
        nodes = operator.machines.environment
        for node in nodes.nodes.values():
            if node.name != APPLICATION:
                assert docker("rm", "--force", "--volumes", container(nodes, node))
                node.close()
        operator.expect("no Redis or Sentinel answers")
        containers.start(nodes)
        containers.prepare(operator.machines)
        operator.shell("test ! -e /var/lib/redis", "server1")
        for task, status in (("status", 1), ("up", 2)):
            result = operator.attempt(task)
            text = " ".join((result.out + result.err).split())
            assert result.status == status, text
            assert re.search(r"up --from app1:\S+.*newest good backup \(2 keys\)", text), text
        operator.run("up", "--from", "app1:latest")
        assert "kept" in operator.run("connect", "--", "GET", "session").out
        assert operator.take_backup() == 2

    def test_purge_keeps_the_backups(self, operator):
        before = operator.backups()
        operator.run("down", "--purge-data", "--confirm", NAME)
        assert operator.backups() == before
        assert "redis-ha-" not in operator.shell("ls /etc /opt; systemctl list-unit-files")


class TestFromPackage:
    @pytest.fixture
    def operator(self, machines, installed):
        return Operator(machines, (str(installed.program),), "production")

    def test_one_up_gives_a_message_and_a_checked_backup(self, operator):
        operator.write_inventory(TLS + MONITOR)
        operator.add_node("app1", APPLICATION, ["monitor"])
        operator.accept_host_keys()
        check_first_up(operator)
        assert " 0 changed" in operator.run("provision.monitor").out

    @covers("logs.monitor")
    def test_log_shows_the_message(self, operator):
        assert "sent: [redis-ha production via app1]" in operator.run("logs.monitor").out

    def test_restore_fetches_a_backup_from_the_node(self, operator):
        operator.run("connect", "--", "SET", "session", "kept")
        operator.take_backup()
        operator.run("connect", "--", "SET", "session", "spoiled")
        newest = f"app1:{operator.backups()[-1]}"
        assert newest in operator.attempt("restore", "app1:newest", "--check").error
        operator.run("restore", newest, "--confirm", operator.name)
        assert "kept" in operator.run("connect", "--", "GET", "session").out

    @covers("provision.monitor")
    def test_failed_update_changes_nothing_and_the_operators_packages_work(self, operator):
        operator.shell(
            "cd /opt/redis-ha-monitor; mv release-* release-0; ln -sfT release-0 current"
        )
        operator.shell("mkdir /srv/packages")
        pid, files = operator.monitor_pid(), f"ls -l /opt/redis-ha-monitor; cat {CREDENTIALS}"
        before = operator.shell(files)
        operator.edit("[hosts]\n", '[hosts]\npackages = "/srv/packages"\n')
        operator.edit("TOKEN", "TOKEN2")
        diff = operator.attempt("diff").out
        assert "credentials.json" in diff
        assert "TOKEN" not in diff
        assert "`hosts.packages`" in operator.attempt("provision.monitor").error
        assert (operator.monitor_pid(), operator.shell(files)) == (pid, before)

        operator.copy(LOCK, "/srv")
        operator.shell(
            "cd /srv; python3 -m venv tools;"
            "tools/bin/pip -q download --only-binary=:all: -r monitor.txt -d packages"
        )
        operator.run("provision.monitor")
        assert operator.monitor_pid() != pid
        operator.edit('packages = "/srv/packages"\n', "")

    def test_units_installed_by_hand_stay_until_the_change_over(self, operator):
        folder = operator.machines.folder / "units"
        options = (f"--to={folder}", "--account=ops", "--program=/bin/true")
        commands = operator.run("monitor.services", *options).out
        operator.copy(folder, "/srv/units", "server1")
        operator.shell(commands.replace(str(folder), "/srv/units"), "server1")
        operator.shell(f"sudo -u ops install -D /dev/null {operator.home}/backups/a.rdb", "server1")
        operator.edit('["redis"]', '["redis", "monitor"]')
        refusal = operator.attempt("up")
        assert "installed by hand" in refusal.error
        operator.shell("\n".join(re.findall(r"(?m)^ +(sudo .*)", refusal.err)), "server1")
        operator.run("monitor.services", "--removed")
        assert re.search(f"monitor on redis1: {CHECKED}", operator.run("up").out)
        operator.expect("STARTED", "redis1", "server1")
        assert "a.rdb" in operator.backups("server1")

    def test_removing_the_role_and_leaving_keep_the_backups(self, operator):
        before = [*map(operator.backups, ("server1", APPLICATION))]
        operator.edit('["redis", "monitor"]', '["redis"]')
        operator.run("up")
        assert operator.monitor_pid()
        operator.run("leave", "--yes")
        assert [*map(operator.backups, ("server1", APPLICATION))] == before
        for machine in ("server1", APPLICATION):
            assert "redis-ha-" not in operator.shell("ls /etc /opt /etc/systemd/system", machine)


class TestTemplate:
    @pytest.fixture
    def operator(self, machines, installed):
        return Operator(machines, (str(installed.program),), "production")

    def test_init_addresses_and_up_give_the_whole_site(self, operator):
        machines = operator.machines
        operator.fill_in_template()
        output = operator.run("up").out
        assert re.search(f"monitor on app1: {CHECKED}", output)
        to_do = output.partition("Still to do:")[2]
        assert all(step in to_do for step in ("monitor.notify", "backup.after", "secrets.export"))
        assert "only on app1" in operator.run("doctor", "--json").out
        assert "tls-port 6379" in operator.shell("cat /etc/redis/redis.conf", "server1")
        for port in (6379, 26379):
            assert ports.connect(machines.addresses["server1"], port) is ports.Reachability.REFUSED
        assert "`access.allow_from`" in operator.attempt("connect", "redis-py").err

    def test_plain_client_keeps_its_writes_in_a_partition(self, operator):
        def wait_for_writes():
            count = len(written())
            wait_until(lambda: len(written()) > count + 100, what="writes", timeout_s=120)

        def written():
            return {*operator.shell("touch /srv/written; cat /srv/written").split()}

        operator.give_site_its_password()
        operator.copy(FILES / "plain_writer.py", "/srv")
        output = "--property=StandardOutput=append:/srv/written"
        operator.shell(f"systemd-run --unit=writer {output} python3 /srv/plain_writer.py")
        wait_for_writes()
        peers = ", ".join(operator.machines.addresses[name] for name in ("server2", "server3"))
        chain = f"chain in {{ type filter hook input priority -50; ip saddr {{ {peers} }} drop; }}"
        operator.shell(f"nft 'table inet cut {{ {chain}; }}'", "server1")
        wait_for_writes()
        operator.shell("nft delete table inet cut", "server1")
        wait_until(lambda: operator.attempt("status").status == 0, what="health", timeout_s=180)
        operator.shell("systemctl stop writer")
        stored = operator.run("connect", "--", "SMEMBERS", "written")
        assert "master: redis1" not in stored.err
        assert written() <= {*re.findall(r"\d+", stored.out)}

    def test_dead_webhook_and_stopped_copy_show(self, operator):
        operator.edit("[monitor]", "[monitor]\nnotify = 'curl -fsSL http://127.0.0.1:9/TOKEN'\n")
        operator.edit("[backup]", "[backup]\nafter = 'touch copying; sleep 600'\n")
        assert re.search("alerts do not arrive.*127.0.0.1 port 9", operator.run("up").out)
        operator.shell("systemctl start --no-block redis-ha-backup")
        wait_until(
            lambda: "copying" in operator.shell(f"ls {operator.home}"), what="a copy", timeout_s=90
        )
        operator.shell("systemctl stop redis-ha-backup")
        status = operator.run("status", "--json").out
        assert "alerts do not arrive" in status
        assert "the last backup was not copied" in status

    def test_copy_into_the_private_folder_of_the_unit_shows(self, operator):
        operator.edit("touch copying; sleep 600", 'cp "$1" /var/tmp/copy')
        operator.run("provision.monitor")
        operator.shell("! systemctl start redis-ha-backup")
        assert "/var/tmp/copy, which systemd deletes" in operator.run("status", "--json").out

    def test_own_commands_send_no_alert(self, operator):
        operator.edit('cp "$1" /var/tmp/copy', "true")
        operator.edit("[monitor]\nnotify = 'curl -fsSL http://127.0.0.1:9/TOKEN'\n", MONITOR)
        assert "do not arrive" not in operator.run("up").out
        operator.take_backup()
        wait_until(
            lambda: "RESOLVED: the last backup" in "".join(operator.messages()),
            what="the end of the alert",
            timeout_s=180,
        )
        operator.edit("down_after_ms = 2500", "down_after_ms = 3000")
        operator.run("provision.sentinel", "--yes")
        for _ in range(2):
            operator.run("restore", "app1:latest", "--confirm", operator.name)
        operator.run("restart", "--rolling")
        operator.expect_silence()
        operator.expect_silence()


class TestTemplateWithoutApplicationServerAndIndex:
    @pytest.fixture
    def operator(self, machines, installed):
        return Operator(machines, (str(installed.program),), "production")

    def test_up_says_what_is_missing_before_any_change(self, operator):
        operator.fill_in_template()
        text = operator.inventory.read_text().partition("# Your application server")[0]
        operator.inventory.write_text(text.replace('["redis"]', '["redis", "monitor"]', 1))
        for_each(map(operator.machines.environment.node, SERVERS), partial(download, operator))
        operator.shell(NO_INDEX, "server3")
        before = installed_packages(operator)
        error = operator.attempt("up").error
        assert re.search("redis3: cannot get the packages redis-server.*`hosts.packages`", error)
        assert installed_packages(operator) == before

        for server in ("server1", "server2"):
            operator.shell(NO_INDEX, server)
        operator.edit("# packages =", "packages =")
        error = operator.attempt("up").error
        assert re.search("redis1: pip cannot .*`hosts.packages`.*only Python was installed", error)
        assert installed_packages(operator)[1:] == before[1:]
        assert "redis" not in installed_packages(operator)[0]

    def test_folder_of_packages_gives_the_whole_site(self, operator, tmp_path):
        operator.copy(LOCK, "/srv")
        operator.shell(
            f"cd /srv; apt-get -qq update; {INSTALL} python3-venv; python3 -m venv tools;"
            "tools/bin/pip -q download --only-binary=:all: -r monitor.txt -d packages"
        )
        nodes = operator.machines.environment
        source = f"{container(nodes, nodes.node(APPLICATION))}:/srv/packages"
        assert docker("cp", source, str(tmp_path))
        operator.copy(tmp_path / "packages", "/srv", "server1")
        assert re.search(f"monitor on redis1: {CHECKED}", operator.run("up").out)
        assert "tls-port 6379" in operator.shell("cat /etc/redis/redis.conf", "server1")
        address = operator.machines.addresses["server1"]
        assert ports.connect(address, 6379) is ports.Reachability.REFUSED
        assert "PONG" in operator.run("connect", "--", "PING").out
        assert "repl-backlog-size" not in operator.run("doctor", "--json").out


def download(operator, node):
    operator.shell(
        f"apt-get -qq update; mkdir {PACKAGES}; {INSTALL} -d -o Dir::Cache::Archives={PACKAGES}"
        " redis-server redis-sentinel openssl nftables python3 python3-venv",
        node.name,
    )


def installed_packages(operator):
    return [operator.shell("dpkg-query --show", server) for server in SERVERS]


class TestMonthOfWork:
    @pytest.fixture
    def operator(self, machines, installed):
        return Operator(machines, (str(installed.program),), "production")

    @pytest.mark.timeout(2400)
    def test_only_a_failure_sends_an_alert(self, operator):
        def work(*words):
            operator.run(*words)
            assert operator.messages() == [], words

        operator.fill_in_template()
        operator.edit("[monitor]\n", MONITOR)
        check_first_up(operator)
        assert "give the clients the new ones" in operator.attempt("secrets.rotate").error
        work("secrets.rotate")
        work("certificates.renew", "--ca", "--yes")
        operator.edit(operator.machines.addresses["server3"], operator.machines.addresses[JUMP])
        work("up", "--yes")

        work("connect", "--", "SET", "session", "kept")
        assert operator.take_backup() == 1
        for machine in ("server1", "server2", JUMP):
            operator.shell(SLOW_START, machine)
        work("restart", "--rolling")
        work("restore", "app1:latest", "--confirm", operator.name)
        for machine in ("server1", "server2", JUMP):
            operator.shell(f"rm {SLOW_FILE}; systemctl daemon-reload", machine)

        for edits in SETTINGS.values():
            for old, new in edits.items():
                operator.edit(old, new)
            work("up", "--yes")
        operator.expect_silence()
        operator.expect_silence()

        operator.shell("systemctl stop redis-guard", JUMP)
        operator.expect("PROBLEM: redis3")


class TestNamedSets:
    @pytest.fixture
    def operator(self, machines, installed):
        return Operator(machines, (str(installed.program),), "sessions")

    def test_set_without_users_asks_first(self, operator):
        operator.write_inventory(f"[access]\nusers = false\n{MONITOR}")
        operator.add_node("app1", APPLICATION, ["monitor"])
        operator.accept_host_keys()
        assert "the password that allows everything" in operator.attempt("up").error
        operator.run("up", "--yes")
        operator.expect("STARTED")
        operator.run("provision.monitor")

    def test_users_and_tls_come_later_and_the_role_hides_no_client(self, operator):
        address, password = operator.machines.addresses["server1"], operator.password("redis")
        client = f"exec 3<>/dev/tcp/{address}/6379; echo AUTH {password} >&3; cat <&3"
        operator.shell(f"systemd-run --unit=client bash -c '{client}'")
        operator.edit("users = false", "users = true\ntls = true")
        assert f"{operator.machines.addresses[APPLICATION]} is" in operator.attempt("up").error
        operator.shell("systemctl stop client")
        operator.run("up")
        assert password not in operator.shell(f"cat {CREDENTIALS}")
        assert operator.take_backup() == 0
        operator.run("diff")

    def test_second_set_shares_the_node(self, operator):
        cache, pid = replace(operator, name="cache"), operator.monitor_pid()
        cache.write_inventory(f'[redis]\nport = 6380\n[backup]\nfolder = "/srv/cache"\n{MONITOR}')
        text = cache.inventory.read_text().replace("26379", "26380")
        cache.inventory.write_text(f'instance = "cache"\n{text}')
        cache.add_node("app1", APPLICATION, ["monitor"])
        cache.accept_host_keys()
        assert "`monitor.port`" in cache.attempt("up").error
        cache.edit("[monitor]\n", "[monitor]\nport = 9380\n")
        assert re.search(CHECKED, cache.run("up").out)
        cache.expect("STARTED")
        cache.edit("[monitor]\n", "[monitor]\nbackup_hours = 0\n")
        cache.run("provision.monitor")
        assert "redis-cache-backup" not in cache.shell("systemctl list-unit-files")
        cache.run("down", "--purge-data", "--confirm", "cache")
        assert cache.shell("stat -c %U /srv/cache/*.rdb") == "redis-cache-monitor\n"
        assert operator.monitor_pid() == pid
        assert operator.messages() == []
