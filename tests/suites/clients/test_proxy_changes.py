"""Commands that change the servers and a proxy in one run: `up` and `secrets.rotate`."""

import socket
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import replace

import pytest

from redis_ha.cluster.changing import switchover, wait
from redis_ha.errors import RedisHaError
from redis_ha.inventory.access import Access
from redis_ha.nodes.environment import Environment, opened
from redis_ha.operations import lifecycle, rotation
from redis_ha.operations.status import read_status
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import Proxy
from redis_ha.provision.scripts import ScriptRun, StepResult
from redis_ha.wait import now_s, pause_until
from tests.suites.support.proxy_writers import KEPT, KEY, NEW, Connection, forwarded, writing
from tests.suites.support.steps import provision

pytestmark = [pytest.mark.timeout(300), pytest.mark.usefixtures("quick_sentinels")]


@pytest.fixture(scope="module")
def environment(request: pytest.FixtureRequest) -> Iterator[Environment]:
    """Yield a running set with its proxy. It is not locked, because `up` does that itself."""
    option = request.config.getoption
    with opened(option("--inventory"), option("--provider")) as environment:
        try:
            lifecycle.up(ScriptRun.for_servers(environment, print, print)).require_complete()
            yield environment
        finally:
            lifecycle.down(environment, "purge")


@pytest.fixture(autouse=True)
def _short_trial(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(rotation, "WATCH_S", 2.0)


def write(environment: Environment) -> str:
    with (
        forwarded(environment) as address,
        closing(Connection(address, environment.secrets.redis)) as connection,
    ):
        return connection.send("SET", KEY, "1", "EX", "60")


def test_rotation_blames_no_client_for_the_checks_of_the_proxy(environment: Environment) -> None:
    with writing(environment) as record:
        result = rotation.rotate(environment, "proxy", print, print)
    assert result == rotation.Rotation(("proxy",))
    assert record.writes_of(NEW)
    assert record.failed(NEW) == record.failed(KEPT) == []


@contextmanager
def logged_in(environment: Environment) -> Iterator[Connection]:
    """Yield a connection through the proxy, with the current password of `app`."""
    with (
        forwarded(environment) as address,
        closing(Connection(address, environment.secrets.redis)) as connection,
    ):
        connection.send(*environment.accounts.of("redis", "app").auth)
        yield connection


def test_rotation_finds_an_idle_client_behind_the_proxy_and_spares_a_new_one(
    environment: Environment,
) -> None:
    with logged_in(environment):
        assert [*rotation.rotate(environment, "app", print, print).waiting] == ["app"]
    with logged_in(environment) as new:
        pause_until(now_s() + 2)
        assert rotation.rotate(environment, "app", print, print) == rotation.Rotation(("app",))
        assert new.send("PING") == "PONG"


def test_revoke_cuts_off_a_client_behind_the_proxy(environment: Environment) -> None:
    with logged_in(environment) as connection:
        rotation.revoke(environment, "app", print, print)
        with pytest.raises(ConnectionError):
            connection.send("PING")


@pytest.mark.night
def test_clients_with_only_a_password_notice_no_change_of_users(environment: Environment) -> None:
    with writing(environment) as record:
        for has_users in (False, True):
            provision(environment.with_tables(Access(users=has_users)))
    assert record.failed(NEW) == record.failed(KEPT) == []


@pytest.mark.night
def test_old_password_stays_until_the_proxy_runs_with_the_new_one(environment: Environment) -> None:
    with socket.create_server((proxy_service.address(environment.node("app1")), 0)) as taken:
        proxy = replace(environment.topology.table(Proxy), status_port=taken.getsockname()[1])
        for _ in range(2):  # the second run finds the new file installed
            with pytest.raises(RedisHaError, match="app1"):
                rotation.rotate(environment.with_tables(proxy), "proxy", print, print)
            environment.reload_secrets()
            assert environment.secrets.old("user_proxy")
            assert write(environment) == "OK"
    assert rotation.rotate(environment, "", print, print) == rotation.Rotation(("proxy",))
    assert write(environment) == "OK"


def test_up_follows_a_master_that_changes_while_it_provisions_the_proxy(
    environment: Environment,
) -> None:
    masters: list[str] = []

    def switch_over(step: StepResult) -> None:
        if step.node == "app1" and not masters:
            masters.append(switchover.switch_over(environment).new_master)

    wait.wait_settled(environment)
    result = lifecycle.up(ScriptRun.for_servers(environment, switch_over, print))
    result.require_complete()
    assert [result.snapshot.master] == masters
    assert read_status(environment).problems == []
