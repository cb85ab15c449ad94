"""Connections of guards to the servers of the model, in place of `redis_ha.guard.stream`."""

from collections import deque
from itertools import count

from redis_ha.guard.stream import CONNECT_S, SYN_S, Refused
from tests.unit.guard.simulation.clock import Process, Signal, sleep

RETRANSMIT_S, LONGEST_RETRANSMIT_S = 0.2, 1.6
"""TCP doubles its wait after each loss. The limit stands in for programs that reconnect."""
CHANGES = {"REPLICAOF", "PUBLISH", "WAIT", "PAUSE", "KILL", "SET", "IS-MASTER-DOWN-BY-ADDR"}
"""A packet that begins with one of these commands is part of a change of master."""
BLOCKED = object()
"""In place of a reply: the server runs the command again later."""


class Route:
    """One direction of a TCP connection. A lost packet holds up the later ones."""

    def __init__(self, source, target, longest_wait_s=LONGEST_RETRANSMIT_S):
        self._source, self._target, self._clock = source, target, source.world.clock
        self._delay_s = source.round_trip_s(target) / 2
        self._packets, self._longest_wait_s = deque(), longest_wait_s
        self.opened_s, self._resets_before = self._clock.now, self._resets

    @property
    def _resets(self):
        return self._source.firewall_resets + self._target.firewall_resets

    @property
    def is_forgotten(self):
        """Whether a firewall drops its packets for good."""
        return self._resets != self._resets_before and self._source is not self._target

    @property
    def is_passable(self):
        return self._source.reaches(self._target) and not self.is_forgotten

    @property
    def is_stalled(self):
        return bool(self._packets)

    def send(self, function, *arguments):
        """Call a function when the packet arrives."""
        self._packets.append((function, arguments))
        if len(self._packets) == 1:
            self._transmit(RETRANSMIT_S + 2 * self._delay_s)

    def _transmit(self, wait_s):
        if not self._source.has_power:
            self._packets.clear()
        elif self.is_forgotten:
            return
        elif not self._source.reaches(self._target):
            self._clock.after(wait_s, self._transmit, min(2 * wait_s, self._longest_wait_s))
        else:
            packets, self._packets = self._packets, deque()
            for function, arguments in packets:
                if self._delay_s:
                    self._clock.after(self._delay_s, function, *arguments)
                else:
                    function(*arguments)


def deliver(source, target, function, *arguments):
    """Send a single packet from a node, and call a function in the process that gets it."""
    Route(source, target.node).send(target.soon, function, *arguments)


class Server(Process):
    """What Redis and Sentinel share: connections."""

    def __init__(self, node):
        super().__init__(node)
        self.streams, self.client_ids = [], count(1)

    def kill(self):
        super().kill()
        self.close_streams()

    def close_streams(self, spared=None):
        for stream in [*self.streams]:
            if stream is not spared:
                stream.close_by_server()

    def execute(self, stream, command):
        if command[0] == "AUTH" or command[:2] == ("CLIENT", "NO-EVICT"):
            return "OK"
        if command[:2] == ("CLIENT", "SETNAME"):
            stream.name = command[2]
            return "OK"
        try:
            return self.answer(stream, command)
        except Refused as error:
            return error


def _repeat_syn(source, target, is_hurried):
    """Wait until a SYN gets through. TCP itself would repeat it only after the timeout."""
    clock = source.world.clock
    deadline_s = clock.now + CONNECT_S - 1e-6
    while not (is_hurried() and source.reaches(target)):
        sleep(SYN_S)
        if clock.now >= deadline_s:
            raise TimeoutError("timed out")


class Stream:
    def __init__(self, client, node, program, is_hurried):
        self.client, self.name = client, ""
        self.blocked_since_s = None
        self._commands, self._replies, self._signal = deque(), deque(), Signal()
        self._is_closed = self.is_inherited = False
        client.require_life()
        if not client.node.reaches(node):
            _repeat_syn(client.node, node, is_hurried)
        if round_trip_s := client.node.round_trip_s(node):
            sleep(round_trip_s * (2 if client.world.setup.has_tls else 1))
        self._out, self._back = Route(client.node, node), Route(node, client.node)
        self.server = getattr(node, program)
        if not self.server.is_alive:
            raise ConnectionRefusedError("Connection refused")
        self.id = str(next(self.server.client_ids))
        self.server.streams.append(self)
        client.streams.append(self)

    def send(self, commands):
        self.client.world.tap(self.client, commands, self.server)
        is_change = not CHANGES.isdisjoint(commands[-1][:2] + commands[0][:2])
        self.client.between_commands(is_change)
        self._out.send(self.server.soon, self._arrive, commands)
        if is_change:
            self.client.between_commands(is_change)

    def _arrive(self, commands):
        self._commands.extend(commands)
        self.process_commands()

    def process_commands(self):
        """Run the commands in one go, up to one that blocks."""
        replies = []
        while self._commands and self in self.server.streams:
            reply = self.server.execute(self, self._commands[0])
            if reply is BLOCKED:
                break
            self._commands.popleft()
            self.blocked_since_s = None
            replies.append(reply)
        self._back.send(self._wake_client, self._replies.extend, replies)

    def _wake_client(self, function, *arguments):
        function(*arguments)
        self._signal.notify()

    def receive(self, count, timeout_s):
        clock = self.client.clock
        deadline_s = clock.now + timeout_s
        while len(self._replies) < count:
            if self._is_closed:
                raise ConnectionError("the server has closed the connection")
            if clock.now >= deadline_s:
                raise TimeoutError("timed out")
            self._signal.wait(deadline_s - clock.now + 1e-6)
        return [self._replies.popleft() for _ in range(count)]

    def wait_readable(self, timeout_s):
        if not (self._replies or self._is_closed):
            self._signal.wait(timeout_s)
        return bool(self._replies or self._is_closed)

    def wait_closed(self, timeout_s):
        if timeout_s and not self._is_closed:
            self._signal.wait(timeout_s)
        return self._is_closed

    def close_by_server(self):
        self._forget()
        if not self.is_inherited:
            self._back.send(self._wake_client, setattr, self, "_is_closed", True)

    def close(self):
        self._is_closed = True
        if self in self.client.streams:
            self.client.streams.remove(self)
        self._out.send(self.server.soon, self._forget)

    def _forget(self):
        if self in self.server.streams:
            self.server.streams.remove(self)
