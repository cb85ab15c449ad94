"""Delay the packets between local nodes, for kernels without netem. This needs root.

The kernel holds each packet in a netfilter queue until a thread releases it. Unlike a relay, this
also delays TCP's handshake, and TCP derives its retransmission timeout from the real round trip.
"""

import select
import socket
import struct
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from threading import Event, Thread

from redis_ha import proc
from redis_ha.tool import locate
from redis_ha.wait import now_s

# From linux/netfilter/nfnetlink_queue.h
NETLINK_NETFILTER, SO_RCVBUFFORCE = 12, 33
PACKET, CONFIG, VERDICT_BATCH = 0x300, 0x302, 0x303
BIND = struct.pack("=HH", 8, 1) + struct.pack("!BxH", 1, 0)
COPY_METADATA = struct.pack("=HH", 9, 2) + struct.pack("!IB3x", 0, 1)
MAX_LENGTH = struct.pack("=HH", 8, 3) + struct.pack("!I", 2**16)
ACCEPT = struct.pack("=HH", 12, 2) + struct.pack("!I", 1)
PACKET_ID = struct.Struct("!24xI")


class PacketDelay:
    """Delays the connections whose two ends have addresses in a network, such as `127.60.7`."""

    def __init__(self, network: str) -> None:
        _, high, low = map(int, network.split("."))
        self._queue, self._subnet = high << 8 | low, f"{network}.0/24"
        self._socket = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, NETLINK_NETFILTER)
        self._round_trip_s = 0.0

    @contextmanager
    def running(self) -> Iterator[None]:
        """Serve the queue during the block."""
        ended = Event()
        thread = Thread(target=self._release_packets, args=(ended,))
        with self._socket:
            self._socket.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, 2**24)
            self._send(CONFIG, BIND + COPY_METADATA + MAX_LENGTH)
            thread.start()
            try:
                yield
            finally:
                self.set_round_trip(0)
                ended.set()
                thread.join()

    def set_round_trip(self, seconds: float) -> None:
        """Change the round trip, also that of open connections. With 0, packets skip the queue."""
        if bool(seconds) != bool(self._round_trip_s):
            proc.run(
                *(str(locate("iptables")), "--wait", "--table", "mangle"),
                *("--append" if seconds else "--delete", "INPUT", "--match", "conntrack"),
                *("--ctorigdst", self._subnet, "--ctrepldst", self._subnet),
                *("--jump", "NFQUEUE", "--queue-num", str(self._queue), "--queue-bypass"),
            )
        self._round_trip_s = seconds

    def _release_packets(self, ended: Event) -> None:
        held: deque[tuple[float, int]] = deque()
        while held or not ended.is_set():
            wait_s = max(0, held[0][0] - now_s()) if held else 0.1
            if select.select([self._socket], [], [], wait_s)[0]:
                message = self._socket.recv(4096)
                if struct.unpack_from("=4xH", message) == (PACKET,):
                    held.append((now_s() + self._round_trip_s / 2, *PACKET_ID.unpack_from(message)))
            due = []
            while held and held[0][0] <= now_s():
                due.append(held.popleft()[1])
            if due:  # this releases all packets up to that ID
                self._send(VERDICT_BATCH, ACCEPT + struct.pack("!I", due[-1]))

    def _send(self, kind: int, attributes: bytes) -> None:
        body = struct.pack("!xxH", self._queue) + attributes
        self._socket.send(struct.pack("=IHHII", 16 + len(body), kind, 1, 0, 0) + body)
