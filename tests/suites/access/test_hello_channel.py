"""On every supported server, applications cannot publish on the channel of the Sentinels."""

from collections.abc import Iterator
from contextlib import ExitStack

import pytest
import redis

from redis_ha.cluster.changing import wait
from redis_ha.cluster.reading.acl import HELLO
from redis_ha.cluster.reading.client import connect, redis_client, send
from redis_ha.nodes import Node
from redis_ha.roles.users import DEFAULT, secret
from tests import servers
from tests.suites.support.local_set import LocalSet, started

NETWORK = 163
TABLES = """
[commander]
read_only = false

[access]
users = [
    { name = "chat", keys = ["chat:*"], channels = ["*"], commands = ["publish"] },
    { name = "herald", channels = ["*"], read_only = true, commands = ["publish", "psubscribe"] },
    { name = "listener", channels = ["*"], read_only = true, commands = ["psubscribe"] },
    { name = "shop", channels = ["shop"] },
]
"""
PUBLISHERS = ("app", "chat", "console", DEFAULT, "herald")
RESERVED = (HELLO, "__sentinel", "__sentinel__:other")
ORDINARY = ("shop", "", "_", "__", "__socket", "__sentine", "__sentinex", "__SENTINEL", "ä b")
OLDEST, *NEWEST = servers.SERVERS


@pytest.fixture(
    scope="module",
    params=[OLDEST, *(pytest.param(server, marks=pytest.mark.night) for server in NEWEST)],
    ids=lambda server: server.name,
)
def nodes(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[LocalSet]:
    try:
        request.param.provide()
    except servers.Unavailable as error:
        (pytest.fail if servers.is_required() else pytest.skip)(str(error))
    inventory = tmp_path_factory.mktemp("set") / "hello-channel.toml"
    with started(inventory, NETWORK, TABLES, request.param.variables) as local_set:
        yield local_set


def master(nodes: LocalSet) -> Node:
    return nodes.environment.node(str(wait.wait_healthy(nodes.environment).master))


def login(nodes: LocalSet, user: str) -> redis.Redis:
    password = nodes.environment.secrets["redis" if user == DEFAULT else secret(user)]
    return connect(master(nodes).address, 6379, password, name=None, user=user)


def open_channels(nodes: LocalSet, user: str) -> set[str]:
    with redis_client(nodes.environment, master(nodes)) as client:
        return {
            channel
            for channel in (*RESERVED, *ORDINARY)
            if send(client, "ACL", "DRYRUN", user, "PUBLISH", channel, "1") == "OK"
        }


def reported_users(nodes: LocalSet) -> set[str]:
    findings = nodes.inv("doctor", "--json").record
    return {finding["name"].split()[1] for finding in findings if HELLO in str(finding)}


def test_users_lose_only_the_reserved_channels(nodes: LocalSet) -> None:
    expected = {user: {*ORDINARY} for user in PUBLISHERS} | {"listener": set(), "shop": {"shop"}}
    assert {user: open_channels(nodes, user) for user in expected} == expected


def test_scripts_have_the_same_limit_in_any_database(nodes: LocalSet) -> None:
    script = "redis.call('SELECT', 3) return redis.call('PUBLISH', ARGV[1], '1')"
    with login(nodes, "app") as client:
        assert client.eval(script, 0, "shop") == 0
        with pytest.raises(redis.ResponseError, match=r"(?i)permission|can't"):
            client.eval(script, 0, HELLO)


def test_up_closes_the_channel_but_no_connection(nodes: LocalSet) -> None:
    for node in nodes.environment.redis_nodes:  # the rights that 0.7.0 gave
        with redis_client(nodes.environment, node) as client:
            for user in PUBLISHERS:
                send(client, "ACL", "SETUSER", user, "clearselectors", "+publish")
            client.config_rewrite()
    assert reported_users(nodes) == {*PUBLISHERS}

    with ExitStack() as stack:
        for user in PUBLISHERS:
            subscriber = stack.enter_context(stack.enter_context(login(nodes, user)).pubsub())
            subscriber.psubscribe("sh*")
            assert subscriber.get_message(timeout=30)
        nodes.run("up")
        assert stack.enter_context(login(nodes, "app")).publish("shop", "1") == len(PUBLISHERS)

    assert reported_users(nodes) == set()
    assert HELLO not in open_channels(nodes, "app")
    steps = nodes.run("provision", "--json", "-").record
    assert {step["result"] for step in steps} == {"ok"}


@pytest.mark.night
def test_limit_survives_a_restart_and_guards_still_hand_over(nodes: LocalSet) -> None:
    nodes.run("down")
    nodes.run("up")
    assert "did not hand over" not in nodes.run("switchover").out
    assert open_channels(nodes, "app") == {*ORDINARY}
    assert nodes.status()["changed"] == []
