"""A move to existing machines with systemd, firewall and TLS, with a reboot during the copy."""

import pytest

from redis_ha.cluster.changing import wait
from redis_ha.wait import wait_until
from tests.suites.support.local_set import succeeded
from tests.suites.support.machines import container, docker, machines
from tests.suites.support.move import PASSWORD, NewSet, SourceServer, running, writing

__all__ = ["machines"]

pytestmark = [pytest.mark.night, pytest.mark.timeout(1500)]


def test_no_write_is_lost_after_a_reboot_of_the_first_node(machines, tmp_path):
    first = machines.environment.node("server1")
    gateway = f"{first.address.rpartition('.')[0]}.1"
    machines.accept_host_keys()
    (password_file := tmp_path / "password").write_text(PASSWORD)
    password_file.chmod(0o600)
    with running(SourceServer(tmp_path / "source", gateway, password=PASSWORD)) as source:
        nodes = NewSet(machines.inventory(source.access_table(f"{gateway}/32")))
        words = (source.url, "--password-file", str(password_file))
        with writing(source, pause_s=0.02) as writes, nodes.asking(*words) as question:
            assert docker("restart", container(machines.environment, first))
            source("SET", "after the reboot", 1)
            wait_until(lambda: nodes.has("redis3", "after the reboot"), what="copy", timeout_s=180)
            assert nodes.writable_nodes() == []
            with nodes.environment() as environment:
                units = environment.node("redis1").units
                assert units.active("redis", "guard", "sentinel") == {"redis"}
            succeeded(question.answer("y"))

        with nodes.environment() as environment:
            units = environment.node("redis1").units
            units.hold("redis")
            units.kill("redis")
            state = wait.wait_at_most(
                environment, lambda now: now.master not in (None, "redis1"), 20
            )
            assert state.master in ("redis2", "redis3")
            assert nodes.missing(writes) == 0
            assert not source.takes_writes()
            units.start("redis")
            wait.wait_healthy(environment)
            for node in environment.redis_nodes:
                places = ("/etc", "/var/lib/redis", "/var/lib/redis-ha", "/var/log")
                search = ("grep", "-rlFf", "-", *places)  # sudo logs its arguments
                assert not node.feed(PASSWORD, *search, sudo=True).stdout
        assert " 0 changed" in succeeded(nodes.inv("provision")).out
