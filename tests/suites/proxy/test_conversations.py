"""Random conversations get the same bytes through the proxy as from a single Redis."""

import hashlib
import re
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from random import Random

import pytest

from redis_ha.guard.stream import encode
from redis_ha.wait import now_s, pause_until
from tests.suites.support.bare_proxy import NETWORK, BareProxy
from tests.suites.support.raw_client import RawClient, packet

STEPS = 120
SCRIPT = b"return {redis.call('INCR', KEYS[1]), ARGV[1], {redis.status_reply(ARGV[2])}}"
DIGEST = hashlib.sha1(SCRIPT).hexdigest()
TRICKY = (b"", b"\r\n", b"*1\r\n$4\r\nPING\r\n", b"+QUEUED\r\n", b"-UNBLOCKED force unblock\r\n")
INLINE = (
    b"PING\r\n",
    b'  set \'in line\'\t"a\\x41\\n\\""\n',
    b"get in' line'\r\n",
    b"echo 'it\\'s \\n'\r\n",
    b"\r\n*0\r\n*-1\r\nincr inline\r\n",
)
NOT_THE_PROTOCOL = (
    b"*x\r\n",
    b"*01\r\n",
    b"*1\r\n$x\r\n",
    b"*1\r\n$-1\r\n",
    b"*1\r\n$04\r\nPING\r\n",
    b"*2\r\n$3\r\nGET\r\n:1\r\n",
    b'get "open\r\n',
    b"x" * 70_000,
)

pytestmark = pytest.mark.timeout(600)


@pytest.fixture
def single(bare: BareProxy) -> str:
    """Return the address of a Redis without replicas or a proxy."""
    address = f"{NETWORK}.98"
    bare.start_single(address)
    return address


def draw_value(random: Random) -> bytes:
    size = random.choice((0, 1, 9, 10, 99, 100, 299, 300, 301, 5000, *[20] * 30, 130_000, 270_000))
    return random.choice(TRICKY) + random.randbytes(size)


def draw_command(random: Random) -> tuple:
    key, value = f"key{random.randrange(3)}", draw_value(random)
    items = [
        random.randbytes(random.choice((3, 3, 3, 400))) for _ in range(random.randrange(1, 50))
    ]
    return random.choice(
        [
            *[("GET", key), ("set", key, value), ("INCR", "n"), ("INCR", key), ("ECHO", value)] * 2,
            ("MGET", *(f"key{random.randrange(5)}" for _ in range(random.randrange(1, 6)))),
            ("RPUSH", "list", *items),
            ("LRANGE", "list", 0, random.randrange(100)),
            ("BLPOP", "list", "0.001"),
            ("LPOP", "list", 20),
            ("ZADD", "ranks", random.random(), items[0]),
            ("ZRANGE", "ranks", 0, 40, "WITHSCORES"),
            ("HSET", "hash", "field", value),
            ("HGETALL", "hash"),
            ("SELECT", random.choice((0, 1, 2, 99))),
            ("CLIENT", "SETNAME", key),
            ("client", "getname"),
            ("EVAL", SCRIPT, 1, "n", value, "s" * random.choice((1, 2000))),
            ("EVALSHA", DIGEST, 1, "n", "short", "QUEUED"),
        ]
    )


def draw_steps(random: Random, *, may_subscribe: bool) -> Iterator[tuple[bytes, int]]:
    """Yield packets, each with the number of its replies. Transactions span several of them."""
    yield encode(("SCRIPT", "LOAD", SCRIPT)), 1
    for _ in range(STEPS):
        kind = random.choice(("commands",) * 6 + ("transaction", "inline", "reads", "subscription"))
        commands = [draw_command(random) for _ in range(random.choice((1, 1, 2, 5, 20)))]
        if kind == "transaction":
            yield packet("MULTI", *["GET"] * (refused := random.random() < 0.2)), 1 + refused
            commands = [one for one in commands if len(encode(one)) < 10_000 and 99 not in one]
            yield b"".join(map(encode, commands)), len(commands)
            yield packet(random.choice(("EXEC", "EXEC", "DISCARD")), "INCR n"), 2
        elif kind == "inline":
            yield random.choice(INLINE), 1
        elif kind == "reads":
            yield packet(*["GET n"] * 40, "GET"), 41
        elif kind == "subscription" and may_subscribe:
            ends = ("UNSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE p* other", "INCR n")
            yield packet("SUBSCRIBE", "SUBSCRIBE a b a", "PSUBSCRIBE p*", "PING", *ends), 12
        else:
            yield b"".join(map(encode, commands)), len(commands)


def send_in_pieces(random: Random, client: RawClient, data: bytes) -> None:
    """Cut mostly near a header, where a parser has most of its states."""
    headers = [index for index in range(min(len(data), 200)) if data[index] in b"*$\r"]
    places = [*headers, *range(max(len(data) - 3, 0), len(data)), random.randrange(len(data) + 1)]
    start = 0
    for end in sorted(random.choices(places, k=random.choice((0, 0, 1, 3)))):
        client.socket.sendall(data[start:end])
        pause_until(now_s() + 0.001)
        start = end
    client.socket.sendall(data[start:])


def reference_replies(direct: RawClient, count: int) -> Iterator[bytes]:
    """After a blocking command, Valkey 9.1.0 may leave a long pipeline until more bytes arrive."""
    for _ in range(count):
        while direct.is_silent():
            direct.socket.sendall(b"\r\n")  # it has no reply
        yield direct.read()


def comparable(replies: bytes) -> bytes:
    """Hide the order in which `UNSUBSCRIBE` leaves the channels: each server has its own."""
    return re.sub(rb"(\nunsubscribe\r\n\$1\r\n)[ab]", rb"\1?", replies)


def digest_of(client: RawClient) -> bytes:
    return client.call("DEBUG DIGEST")


@pytest.mark.parametrize("protocol", [2, 3])
@pytest.mark.parametrize("changes_master", [False, True], ids=["one master", "planned changes"])
def test_replies_and_data_equal_those_of_a_single_redis(
    bare: BareProxy, single: str, seed: int, is_night: bool, protocol: int, changes_master: bool
) -> None:
    for number in range(seed, seed + (10 if is_night else 1)):
        random, proxied, direct = Random(f"{number} {protocol}"), bare.raw(), bare.raw(single)
        for client in (proxied, direct):
            client.call(f"HELLO {protocol}")
        with ThreadPoolExecutor(1) as operator:
            changes = []
            for data, count in draw_steps(random, may_subscribe=not changes_master):
                if changes_master and random.random() < 0.2 and all(one.done() for one in changes):
                    changes.append(operator.submit(bare.switch_over))
                send_in_pieces(random, proxied, data)
                direct.socket.sendall(data)
                replies, expected = proxied.read(count), b"".join(reference_replies(direct, count))
                assert comparable(replies) == comparable(expected), f"seed {number}: {data[:200]}"
        assert bool([change.result() for change in changes]) is changes_master
        assert digest_of(bare.raw()) == digest_of(direct)


def test_messages_and_invalidations_pass_between_replies(bare: BareProxy, single: str) -> None:
    def converse(address: str) -> bytes:
        old, new, other = (bare.raw(address) for _ in range(3))
        new.call("HELLO 3", "CLIENT TRACKING on", "GET key", "SUBSCRIBE news")
        old.call("SUBSCRIBE news")
        other.call(f"PUBLISH news {'x' * 300_000}", "SET key value")
        old.send("PING", "UNSUBSCRIBE", "INCR n", "QUIT")
        first = old.read_to_end()
        new.send("INCR n", "RESET", "QUIT")
        return first + new.read_to_end()

    assert converse("") == converse(single)


def test_bytes_that_are_not_the_protocol_end_only_their_connection(bare, single: str) -> None:
    def reply_to(garbage: bytes, address: str) -> bytes:
        with closing(bare.raw(address)) as client:
            client.socket.sendall(packet("INCR n") + garbage)
            return client.read_to_end()

    neighbour = bare.raw()
    for garbage in NOT_THE_PROTOCOL:
        assert reply_to(garbage, "") == reply_to(garbage, single), garbage[:20]
    assert neighbour.call("GET n") == bare.raw(single).call("GET n")


def test_a_replica_can_copy_the_data_through_it(bare: BareProxy) -> None:
    client = bare.raw()
    client.call("SET key value")
    client.send("SYNC")
    stream = b""
    while b"value" not in stream:
        stream += (data := client.socket.recv(65536))
        assert data
