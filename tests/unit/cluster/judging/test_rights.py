"""Missing permissions of Sentinel's user, which its connections show."""

from collections.abc import Iterator, Mapping
from contextlib import ExitStack

import pytest

from redis_ha.cluster.reading import acl, redis_replies
from redis_ha.cluster.reading.client import connect
from redis_ha.cluster.reading.redis_replies import RedisReplies
from redis_ha.cluster.state import MissingPermission
from tests.unit import resp

OF_APPLICATION = "id=3 name=app-sub user=app"
OF_SENTINEL = "id=4 name=sentinel-a1-pubsub user=sentinel"


def denied(user: str, command: str) -> bytes:
    return resp.bulk(f"User {user} has no permissions to run the '{command}' command")


def log_entry(reason: str, age_s: float, user: str, name: str) -> bytes:
    return resp.pairs(
        reason=reason, username=user, age_seconds=age_s, client_info=f"id=5 name={name} db=0"
    )


class Query:
    """Queries a server with some replies other than those of a healthy one."""

    def __init__(self, stack: ExitStack) -> None:
        self._stack = stack

    def __call__(self, changes: Mapping[str, bytes], connections: str = "") -> RedisReplies:
        def answer(words: list[str]) -> bytes:
            command = " ".join(words)
            if command.startswith("ACL DRYRUN") and command not in changes:
                return resp.bulk("OK")
            usual = {"INFO everything": resp.bulk("role:master\r\n"), "ACL LOG 10": resp.array()}
            return changes.get(command, usual.get(command, resp.OK))

        port = self._stack.enter_context(resp.served(answer, connections=connections))
        client = connect("127.0.0.1", port, "secret")
        self._stack.callback(client.close)
        return redis_replies.ask_redis(client)


@pytest.fixture
def query() -> Iterator[Query]:
    with ExitStack() as stack:
        yield Query(stack)


def test_healthy_server_denies_nothing(query: Query) -> None:
    replies = query({}, f"{OF_APPLICATION}\n")
    assert (replies.denials, replies.refused_login_s) == ((), None)


def test_missing_permissions_of_the_default_user(query: Query) -> None:
    replies = query(
        {
            "ACL DRYRUN default SLAVEOF NO ONE": denied("default", "slaveof"),
            "ACL DRYRUN default EXEC": resp.error("ERR Command 'EXEC' not found"),
        }
    )
    assert replies.denials == (
        MissingPermission("default", "SLAVEOF NO ONE", "+slaveof"),
        MissingPermission("default", "EXEC", "+exec", is_unknown=True),
    )


@pytest.mark.parametrize(
    "reply", ["ERR User 'default' not found", "NOPERM no", "ERR unknown subcommand 'DRYRUN'"]
)
def test_error_of_acl_dryrun_is_no_denial(reply: str, query: Query) -> None:
    changes = {f"ACL DRYRUN default {one}": resp.error(reply) for one in acl.NEEDED.values()}
    assert query({**changes, "ACL LOG 10": resp.error(reply)}).denials == ()


def test_user_is_that_of_the_connections(query: Query) -> None:
    changes = {
        "ACL DRYRUN default SLAVEOF NO ONE": denied("default", "slaveof"),
        "ACL DRYRUN app PING": denied("app", "ping"),
        "ACL DRYRUN sentinel INFO": denied("sentinel", "info"),
    }
    replies = query(changes, f"{OF_APPLICATION}\n{OF_SENTINEL}\n")
    assert replies.denials == (MissingPermission("sentinel", "INFO", "+info"),)


NAMELESS = "id=6 name= sub=1 user=watcher"


@pytest.mark.parametrize(
    ("connections", "count", "user"),
    [
        ((NAMELESS,), 1, "watcher"),
        ((NAMELESS, OF_SENTINEL), 2, "watcher"),
        ((NAMELESS,), 0, "default"),
        ((NAMELESS, NAMELESS), 1, "default"),
    ],
    ids=["alone", "beside one with a name", "of an application", "one of two"],
)
def test_unnamed_sentinels_are_found_by_their_number(
    connections: tuple[str, ...], count: int, user: str, query: Query
) -> None:
    subscribers = resp.array(resp.bulk(acl.HELLO), f":{count}\r\n".encode())
    changes = {
        f"PUBSUB NUMSUB {acl.HELLO}": subscribers,
        "ACL DRYRUN watcher CLIENT SETNAME 1": denied("watcher", "client|setname"),
        "ACL DRYRUN default CLIENT SETNAME 1": denied("default", "client|setname"),
    }
    replies = query(changes, "".join(f"{line}\n" for line in connections))
    assert [denial.user for denial in replies.denials] == [user]


@pytest.mark.parametrize(
    ("entry", "is_found"),
    [
        (("channel", 3.5, "guard", "sentinel-a1-pubsub"), True),
        (("channel", acl.RECENT_S + 1, "guard", "sentinel-a1-pubsub"), False),
        (("channel", 3.5, "guard", "application"), False),
        (("auth", 3.5, "guard", "sentinel-a1-pubsub"), False),
    ],
    ids=["a Sentinel", "long ago", "another client", "a login"],
)
def test_user_without_subscribe_is_found_in_the_acl_log(
    entry: tuple[str, float, str, str], is_found: bool, query: Query
) -> None:
    denial = denied("guard", "subscribe")
    replies = query(
        {
            "ACL LOG 10": resp.array(log_entry(*entry)),
            "ACL DRYRUN guard SUBSCRIBE __sentinel__:hello": denial,
        }
    )
    assert [denial.user for denial in replies.denials] == ["guard"] * is_found


def test_last_refused_login_counts(query: Query) -> None:
    entries = [log_entry("auth", 90.0, "x", ""), log_entry("auth", 7.5, "x", "")]
    entries += [log_entry("auth", 1.0, user, "") for user in ("held", "held:replica")]
    assert query({"ACL LOG 10": resp.array(*entries)}).refused_login_s == 7.5
