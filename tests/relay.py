"""Relays that delay all data in both directions, for kernels without netem.

On a node, `relay.py ADDRESS DELAY_S OFFSET PORT...` serves each port at its number plus the offset.
So this file needs only the standard library.
"""

import asyncio
import sys
import threading
from asyncio import StreamReader, StreamWriter
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager, suppress
from functools import partial

Place = tuple[str, int]


@contextmanager
def relays(targets: Mapping[Place, Place], delay_s: float) -> Iterator[list[int]]:
    """Lead each place to its target, and yield their ports. Port 0 takes a free one."""
    end = asyncio.Event()
    with asyncio.Runner() as runner:
        servers = [runner.run(_listen(*places, delay_s)) for places in targets.items()]
        thread = threading.Thread(target=runner.run, args=(end.wait(),))
        thread.start()
        try:
            yield [server.sockets[0].getsockname()[1] for server in servers]
        finally:
            runner.get_loop().call_soon_threadsafe(end.set)
            thread.join()
            for server in servers:
                server.close()


async def _listen(place: Place, target: Place, delay_s: float) -> asyncio.Server:
    # From the server's own address, a connection escapes the rules that lead to the relay.
    source = (place[0], 0) if place[0] == target[0] else None
    return await asyncio.start_server(partial(_relay, target, source, delay_s), *place)


async def _relay(
    target: Place,
    source: Place | None,
    delay_s: float,
    requests: StreamReader,
    client: StreamWriter,
) -> None:
    with suppress(OSError, asyncio.CancelledError), closing(client):
        await asyncio.sleep(2 * delay_s)  # for the handshake of TCP
        replies, server = await asyncio.open_connection(*target, local_addr=source)
        with closing(server):
            await asyncio.gather(
                _forward(requests, server, delay_s), _forward(replies, client, delay_s)
            )


async def _forward(reader: StreamReader, writer: StreamWriter, delay_s: float) -> None:
    with suppress(OSError), closing(writer):
        while data := await reader.read(2**16):
            asyncio.get_running_loop().call_later(delay_s, writer.write, data)
        await asyncio.sleep(delay_s)


def main(address: str, delay_s: str, offset: str, *ports: str) -> None:
    targets = {(address, port + int(offset)): (address, port) for port in map(int, ports)}
    with relays(targets, float(delay_s)):
        threading.Event().wait()


if __name__ == "__main__":
    main(*sys.argv[1:])
