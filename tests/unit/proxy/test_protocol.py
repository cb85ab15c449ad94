"""Requests and replies are split at the same places, however their bytes arrive."""

import io
from itertools import accumulate, pairwise

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from redis_ha.guard.stream import encode, read_reply
from redis_ha.proxy import commands
from redis_ha.proxy.carryover import Carryover
from redis_ha.proxy.conversation import Conversation
from redis_ha.proxy.replies import ReplyScanner
from redis_ha.proxy.requests import COPY_LIMIT, RequestParser

seeded = settings(derandomize=True, deadline=None, max_examples=150, database=None)
texts = st.binary(max_size=12) | st.sampled_from([b"\r\n", b"*1\r\n", b"x" * 299, b"\n" * 300])
cuts = st.lists(st.floats(0, 1), max_size=12)
lines = st.sampled_from(
    [b"+OK", b"-ERR no", b":-1", b"$-1", b"*-1", b"_", b",1.5", b"#t", b"(12", b"+" + b"s" * 3000]
).map(lambda line: line + b"\r\n")
strings = st.builds(
    lambda kind, text: b"%s%d\r\n%s\r\n" % (kind, len(text), text),
    st.sampled_from([b"$", b"$", b"=", b"!"]),
    texts,
)


def aggregate(kind: bytes, items: list[bytes], repeats: int) -> bytes:
    items = items * repeats
    return b"%s%d\r\n%s" % (kind, len(items), b"".join(items) * (2 if kind in b"%|" else 1))


def aggregates(values: st.SearchStrategy[bytes]) -> st.SearchStrategy[bytes]:
    def of(*kinds: bytes) -> st.SearchStrategy[bytes]:
        sizes = st.sampled_from([1, 1, 17])
        return st.builds(aggregate, st.sampled_from(kinds), st.lists(values, max_size=3), sizes)

    return of(b"*", b"~", b"%") | st.builds(bytes.__add__, of(b"|"), values)


replies = st.recursive(lines | strings, aggregates, max_leaves=6)
PUSH = b">2\r\n$10\r\ninvalidate\r\n*1\r\n$3\r\nkey\r\n"


def pieces(data: bytes, shares: list[float]) -> list[bytes]:
    places = sorted({0, len(data), *(int(share * len(data)) for share in shares)})
    return [data[start:end] for start, end in pairwise(places)]


@seeded
@given(st.lists(replies | st.just(PUSH), max_size=5), cuts)
def test_each_reply_ends_where_it_should(frames: list[bytes], shares: list[float]) -> None:
    scanner, ends, offset, tail = ReplyScanner(), [], 0, b""
    for piece in pieces(b"".join(frames), shares):
        data, start = tail + piece, 0
        while start < len(data):
            end, count = scanner.scan(data, start, 1)
            if end == start:
                break
            ends += [offset + end] * count
            start = end
        offset, tail = offset + start, data[start:]
    expected = zip(accumulate(map(len, frames)), frames, strict=True)
    assert ends == [end for end, frame in expected if frame != PUSH]


@seeded
@given(st.lists(replies, min_size=1, max_size=3), st.integers(1, 40), cuts)
def test_the_reply_to_a_write_is_found_behind_those_of_reads(frames, repeats, shares) -> None:
    conversation, reads = Conversation(Carryover()), frames * repeats
    for requests in (encode(["GET", "key"]) * len(reads), encode(["INCR", "n"])):
        conversation.receive(requests)
        assert conversation.take_requests(commands.WRITE, True) == requests
    results = [conversation.follow(piece) for piece in pieces(b"".join(reads), shares)]
    assert b"".join(data for data, _ in results) == b"".join(reads)
    assert not any(has_write for _, has_write in results)
    assert conversation.follow(b":1\r\n") == (b":1\r\n", True)
    assert not conversation.pending


names = st.sampled_from([b"GET", b"set", b"EVAL", b"Select", b"CLIENT", b"", b"\r\n", b"x" * 400])
words = st.builds(
    lambda name, rest: [name, *rest],
    names,
    st.lists(texts | st.just(b"x" * COPY_LIMIT), max_size=3),
)


@seeded
@given(st.lists(words, max_size=5), cuts)
def test_requests_pass_unchanged(commands_: list[list[bytes]], shares: list[float]) -> None:
    data, parser = b"".join(map(encode, commands_)), RequestParser()
    requests = [request for piece in pieces(data, shares) for request in parser.feed(piece)]
    assert parser.error is None
    assert b"".join(request.data for request in requests) == data
    assert sum(request.count for request in requests) == len(commands_)


fragments = st.sampled_from(
    [*b"* $ 0 1 2 3 -1 GET ' \" \\ \\x4".split(), b"\r\n", b"\n", b" ", b"\0"]
)


@seeded
@given(st.lists(fragments, max_size=25).map(b"".join), cuts)
def test_any_bytes_give_only_well_formed_requests(data: bytes, shares: list[float]) -> None:
    parser, requests = RequestParser(), []
    for piece in pieces(data, shares):
        requests += [] if parser.error else parser.feed(piece)
    for request in requests:
        stream = io.BytesIO(request.data)
        assert all(read_reply(stream) for _ in range(request.count))
        assert stream.read() == b""


@pytest.mark.parametrize(
    ("command", "effect", "may_block"),
    [
        ("get key", commands.READ, False),
        ("client list", commands.READ, False),
        ("CLIENT|LIST", commands.WRITE, False),
        ("Function Kill", commands.LOCAL, False),
        ("FUNCTION FLUSH", commands.WRITE, False),
        ("PUBLISH news text", commands.LOCAL, False),
        ("EXEC", commands.WRITE, False),
        ("FT.SEARCH index words", commands.WRITE, False),
        ("BLMPOP 0 1 jobs LEFT", commands.WRITE, True),
        ("XREAD STREAMS BLOCK 0", commands.READ, False),
        ("XREADGROUP GROUP BLOCK BLOCK STREAMS events >", commands.WRITE, False),
        ("XREADGROUP GROUP group name NOACK block 0 STREAMS events >", commands.WRITE, True),
    ],
)
def test_effect_of_a_command(command: str, effect: int, may_block: bool) -> None:
    (request,) = RequestParser().feed(f"{command}\r\n".encode())
    assert (request.effect, request.may_block) == (effect, may_block)
