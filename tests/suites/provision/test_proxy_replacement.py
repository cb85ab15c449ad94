"""`up` replaces the HAProxy of 0.11.0, with TLS and users. The tests build on each other."""

import re
import shutil
from contextlib import closing, contextmanager
from dataclasses import dataclass

import pytest

from redis_ha import state
from redis_ha.cluster.changing import switchover
from redis_ha.nodes import read_file, write_file
from redis_ha.nodes.environment import Environment, opened
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.roles import PROXY
from redis_ha.roles.layout import DEFAULT_LAYOUT, HAPROXY_CONFIG
from tests.contract import places
from tests.earlier_releases import check_out
from tests.servers import SERVERS
from tests.suites.support.proxy_writers import (
    KEPT,
    KEY,
    Connection,
    answered_writes,
    forwarded,
    writing,
)

pytestmark = [pytest.mark.night, pytest.mark.timeout(1200)]

LAST_WITH_HAPROXY = "0.11.0"
INVENTORY = """\
extends = "default"
without = ["web1"]

[access]
tls = true

[local]
network = "127.0.81.128/26"

[[nodes]]
name = "redis1"
roles = ["redis"]

[[nodes]]
name = "app1"
host = 21
roles = ["proxy"]
"""
DROP_IN = "/etc/systemd/system/redis-proxy.service.d/hide.conf"
GAP_S = 2
"""The longest time between the end of HAProxy and the first write through the new proxy."""


@dataclass(frozen=True)
class Installation:
    """A running set of the earlier release, whose checkout has the present code."""

    checkout: places.Checkout
    environment: Environment
    options: tuple[str, ...]

    @property
    def node(self):
        return self.environment.node("app1")

    @property
    def pid(self):
        return self.node.units.pid(PROXY)

    @property
    def program(self):
        return self.node.run("cat", f"/proc/{self.pid}/comm", sudo=True).stdout.strip()

    def inv(self, *words):
        result = self.checkout(*words, *self.options)
        print(f"$ ./inv {' '.join(words)}\n{result.out}{result.err}")  # noqa: T201
        return result

    def succeed(self, *words):
        result = self.inv(*words)
        assert result.status == 0
        return result

    def text_of(self, *words):
        result = self.inv(*words)
        return " ".join((result.out + result.err).split())

    def proxy_state(self):
        record = self.succeed("status", "--json").record
        return next(entry["detail"] for entry in record["processes"] if entry["role"] == PROXY)

    @contextmanager
    def undisturbed(self):
        """Check that the proxy's process and a client's connection outlast the block."""
        pid, password = self.pid, self.environment.secrets.redis
        with (
            forwarded(self.environment) as address,
            closing(Connection(address, password)) as connection,
        ):
            yield
            assert connection.send("SET", KEY, "1") == "OK"
        assert self.pid == pid

    @contextmanager
    def edited(self, path, old, new):
        file = self.checkout.root / path
        text = file.read_text()
        assert old in text
        file.write_text(text.replace(old, new))
        try:
            yield
        finally:
            file.write_text(text)


@pytest.fixture(scope="module")
def installed(request, tmp_path_factory):
    provider = request.config.getoption("--provider")
    options = ("--inventory", "haproxy", "--provider", provider)
    root = check_out(LAST_WITH_HAPROXY, tmp_path_factory.mktemp("checkout"))
    inventory = root / "inventories/haproxy.toml"
    inventory.write_text(INVENTORY)
    places.make_venv(root)
    server = SERVERS[0]  # the bundled one has no TLS
    server.provide()
    variables = (f"{name}={value}" for name, value in server.variables.items())
    checkout = places.Checkout(root, ("env", *variables), timeout_s=1200)
    try:
        result = checkout("up", *options)
        assert result.status == 0, result.out + result.err
        for name in ("redis_ha", "files", "provision", ".venv"):
            shutil.rmtree(root / name)
        places.copy_checkout(root)
        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(state, "WORKSPACE", root)
            patch.setattr(state, "STATE", root / ".state")
            with opened(str(inventory), provider) as environment:
                yield Installation(checkout, environment, options)
    finally:
        assert checkout("down", "--purge", *options).status == 0


def test_status_says_that_haproxy_does_not_confirm(installed):
    assert "does not confirm writes until" in installed.proxy_state()


def test_proxy_is_not_replaced_before_its_user_exists(installed):
    with installed.undisturbed():
        assert "creates the user" in installed.text_of("provision.proxy")


def test_haproxy_serves_on_if_the_new_proxy_cannot_log_in(installed):
    template = "files/proxy/proxy.json.j2"
    with installed.undisturbed(), installed.edited(template, "login.password", '"wrong"'):
        assert re.search("HAProxy serves on.* fails: WRONGPASS", installed.text_of("up"))
    assert "does not confirm writes until" in installed.proxy_state()


def test_new_guards_drain_haproxy(installed):
    """The last test has updated the guards, but not the proxy."""
    with answered_writes(installed.environment) as writers:
        for _ in range(3):
            assert switchover.switch_over(installed.environment).timing.by_handover
            writers[0].wait_for_more()
    assert installed.program == "haproxy"


@pytest.mark.only_on("docker", reason="it needs systemd")
def test_haproxy_returns_if_the_new_unit_does_not_start(installed):
    node, folder = installed.node, f"{DEFAULT_LAYOUT.scripts}/proxy"
    write_file(node, DROP_IN, f"[Service]\nInaccessiblePaths=-{folder}\n")
    try:
        assert "HAProxy serves on" in installed.text_of("up")
    finally:
        node.run("rm", DROP_IN, sudo=True)
    assert installed.program == "haproxy"
    with installed.undisturbed():
        assert "does not confirm writes until" in installed.proxy_state()


def test_up_closes_the_connections_once(installed, time_limit):
    with writing(installed.environment) as record:
        installed.succeed("up")
    failed = record.failed(KEPT)
    gap_s = record.first_s(KEPT, failed[-1].ended_s) - failed[0].began_s
    print(f"no write for {gap_s:.2f} s")  # noqa: T201
    assert record.first_s(KEPT, failed[0].ended_s) > failed[-1].ended_s
    if installed.node.is_machine:  # a local node restarts as a whole
        time_limit(gap_s, GAP_S)
    assert installed.program == "redis-proxy"
    assert installed.proxy_state().endswith(", confirms writes")
    assert not read_file(installed.node, HAPROXY_CONFIG)
    with installed.undisturbed():
        installed.succeed("diff")
        installed.succeed("up")


@pytest.mark.only_on("docker", reason="it needs systemd")
def test_proxy_has_its_own_account_and_the_package_stays(installed):
    node = installed.node
    owner = node.run("stat", "-c", "%U", f"/proc/{installed.pid}", sudo=True).stdout
    assert owner.strip() == DEFAULT_LAYOUT.proxy_account
    assert node.run("ls", DEFAULT_LAYOUT.proxy_config, sudo=True).stdout == "proxy.json\n"
    assert node.run("test", "-x", "/usr/sbin/haproxy").ok


def test_new_settings_and_nodes_close_no_connection(installed):
    inventory = "inventories/haproxy.toml"
    more = "[proxy]\nconfirm_writes = false\n"
    more += '[[nodes]]\nname = "redis4"\nhost = 14\nroles = ["redis"]\n'
    with installed.undisturbed():
        with installed.edited(inventory, "[access]", f"{more}[access]"):
            installed.succeed("up", "--yes")
            assert installed.proxy_state().endswith("does not confirm writes")
            assert "redis4" in read_file(installed.node, proxy_service.CONFIG)
        installed.succeed("up", "--yes")


@pytest.mark.parametrize("words", ["secrets.rotate --only proxy", "certificates.renew --ca --yes"])
def test_new_credentials_close_no_connection(installed, words):
    with installed.undisturbed():
        installed.succeed(*words.split())
    assert installed.proxy_state().endswith(", confirms writes")


def test_new_program_runs_in_the_same_process(installed):
    pid, module = installed.pid, "redis_ha/proxy/config.py"
    with installed.edited(module, "self.confirm_writes and", "False and"):
        installed.succeed("provision.proxy")
        assert installed.proxy_state().endswith("does not confirm writes")
    assert installed.pid == pid
