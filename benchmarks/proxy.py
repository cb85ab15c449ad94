"""Compare the proxy of a running local environment with a bare HAProxy that has one thread.

Both lead to the same master, and are measured in turn. The table has the medians of all rounds.
HAProxy confirms nothing, so its writers send `WAIT` themselves.

    .venv/bin/python -m benchmarks.proxy --inventory NAME --rounds 5
"""

import argparse
import csv
import io
import select
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from statistics import median
from tempfile import TemporaryDirectory

from rich.console import Console
from rich.table import Table

from redis_ha import proc
from redis_ha.cluster.reading import query
from redis_ha.guard.stream import encode
from redis_ha.nodes.environment import Environment, opened
from redis_ha.nodes.tls import NODE_CA
from redis_ha.optional.proxy.role import NAME, Proxy
from redis_ha.tool import locate

HAPROXY_PORT = 16379
HAPROXY = """\
global
    nbthread 1
listen redis
    bind {address}:{port}
    timeout connect 5s
    timeout client 1h
    timeout server 1h
    server master {master}
"""
SMALL, LARGE, LIST = "benchmark:small", "benchmark:large", "benchmark:list"
READS = {
    "GET, 1 client": f"-c 1 -n 15000 GET {SMALL}",
    "GET, 50 clients": f"-c 50 -n 60000 GET {SMALL}",
    "GET, pipelines of 16": f"-c 50 -n 480000 -P 16 GET {SMALL}",
    "GET of 100 kB": f"-c 50 -n 8000 GET {LARGE}",
    "LRANGE of 100": f"-c 50 -n 25000 LRANGE {LIST} 0 99",
    "connect, log in and GET": f"-c 10 -n 3000 -k 0 GET {SMALL}",
}
"""The arguments of redis-benchmark."""
SET, WAIT = encode(("SET", SMALL, "xxx")), encode(("WAIT", 1, 0))
WRITES = {"then WAIT": ((SET,), (WAIT,)), "with WAIT in its packet": ((SET, WAIT),)}
"""The packets of a write that the client confirms itself."""
WRITE_S = 1.5
Endpoint = tuple[str, int]


def main() -> None:
    """Measure all cases in turn, and print a table with the ratios."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--inventory", default="default")
    parser.add_argument("--rounds", type=int, default=5)
    options = parser.parse_args()
    table = Table("per second", "HAProxy", "proxy", "ratio", box=None)
    with opened(options.inventory, "local") as environment, haproxy(environment) as peer:
        own = (peer[0], environment.topology.table(Proxy).port)
        for name, pair in cases(environment.secrets.redis, peer, own):
            rounds = [[measure() for measure in pair] for _ in range(options.rounds)]
            theirs, ours = map(median, zip(*rounds, strict=True))
            table.add_row(name, f"{theirs:,.0f}", f"{ours:,.0f}", f"{ours / theirs:.2f}")
    Console().print(table)


def cases(
    password: str, peer: Endpoint, own: Endpoint
) -> Iterator[tuple[str, Sequence[Callable[[], float]]]]:
    """Yield each case with its two measurements. Their keys exist meanwhile."""
    with connect(own, password) as client:
        values = (("SET", LARGE, "x" * 100_000), ("RPUSH", LIST, *["xxx"] * 100))
        exchange(client, [SET, *map(encode, values)])
        for name, arguments in READS.items():
            yield name, [partial(read_rate, one, password, arguments) for one in (peer, own)]
        for clients in (1, 50):
            ours = partial(write_rate, own, password, clients, [(SET,)])
            for name, packets in WRITES.items():
                theirs = partial(write_rate, peer, password, clients, packets)
                yield f"SET {name}, {clients} at a time", (theirs, ours)
        exchange(client, [encode(("DEL", SMALL, LARGE, LIST))])


@contextmanager
def haproxy(environment: Environment) -> Iterator[Endpoint]:
    """Run an HAProxy beside the proxy, and yield its address."""
    environment.require_up()
    (node,) = environment.nodes_with(NAME)
    master = environment.node(str(query.read_snapshot(environment).master))
    tls = f" ssl verify required ca-file {node.path(NODE_CA)}" if environment.tls.is_used else ""
    target = f"{master.address}:{environment.topology.redis.port}{tls}"
    with TemporaryDirectory() as folder:
        config = Path(folder, "haproxy.cfg")
        config.write_text(HAPROXY.format(address=node.address, port=HAPROXY_PORT, master=target))
        with subprocess.Popen([str(locate("haproxy")), "-f", config]) as process:
            try:
                time.sleep(1)
                yield node.address, HAPROXY_PORT
            finally:
                process.terminate()


def read_rate(endpoint: Endpoint, password: str, arguments: str) -> float:
    """Return the requests per second of redis-benchmark."""
    target = ("-h", endpoint[0], "-p", str(endpoint[1]), "-a", password)
    result = proc.run("redis-benchmark", *target, "--csv", *arguments.split(), timeout_s=300)
    return float(next(csv.DictReader(io.StringIO(result.stdout)))["rps"])


def write_rate(
    endpoint: Endpoint, password: str, clients: int, packets: Sequence[Sequence[bytes]]
) -> float:
    """Return the writes per second of clients that each wait for the replies to a packet."""
    with ExitStack() as stack, select.epoll() as epoll:
        sockets = [stack.enter_context(connect(endpoint, password)) for _ in range(clients)]
        steps = {one.fileno(): (one, 0, 0) for one in sockets}
        for one in sockets:
            epoll.register(one, select.EPOLLIN)
            one.send(b"".join(packets[0]))
        count, deadline_s = 0, time.monotonic() + WRITE_S
        while time.monotonic() < deadline_s:
            for descriptor, _ in epoll.poll():
                one, step, replies = steps[descriptor]
                replies += one.recv(100).count(b"\n")
                if replies == len(packets[step]):
                    step, replies = (step + 1) % len(packets), 0
                    count += not step
                    one.send(b"".join(packets[step]))
                steps[descriptor] = one, step, replies
    return count / WRITE_S


def connect(endpoint: Endpoint, password: str) -> socket.socket:
    """Return a connection that has logged in."""
    client = socket.create_connection(endpoint)
    exchange(client, [encode(("AUTH", password))])
    return client


def exchange(client: socket.socket, commands: Sequence[bytes]) -> None:
    """Run commands whose replies are single lines."""
    for command in commands:
        client.sendall(command)
        if (reply := client.recv(1000)).startswith(b"-"):
            raise OSError(reply.decode())


if __name__ == "__main__":
    main()
