"""Connections of guards to the servers of the model, in place of `redis_ha.guard.stream`."""

from collections import deque
from itertools import count

from redis_ha.guard.stream import Refused
from tests.unit.guard.simulation.clock import Process, Signal, sleep

RETRANSMIT_S = 0.2
CHANGES = {"REPLICAOF", "PUBLISH", "WAIT", "PAUSE", "KILL", "SET", "IS-MASTER-DOWN-BY-ADDR"}
"""A packet that begins with one of these commands is part of a change of master."""
BLOCKED = object()
"""In place of a reply: the server runs the command again later."""


def deliver(source, target, function, *arguments):
    """Call a function in a process when the network lets a packet from a node pass."""
    if source.reaches(target.node):
        target.soon(function, *arguments)
    elif target.is_alive and source.has_power:
        target.clock.after(RETRANSMIT_S, deliver, source, target, function, *arguments)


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


class Stream:
    def __init__(self, client, node, program, timeout_s):
        self.client, self.name = client, ""
        self.blocked_since_s = None
        self._commands, self._replies, self._signal = deque(), deque(), Signal()
        self._is_closed = False
        client.require_life()
        if not client.node.reaches(node):
            sleep(1)
        if not client.node.reaches(node):
            raise TimeoutError("timed out")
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
        deliver(self.client.node, self.server, self._arrive, commands)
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
        self._to_client(self._replies.extend, replies)

    def _to_client(self, function, *arguments):
        if self.server.node.reaches(self.client.node):
            function(*arguments)
            self._signal.notify()
        elif self.client.is_alive and not self._is_closed:
            self.client.clock.after(RETRANSMIT_S, self._to_client, function, *arguments)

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

    def wait_closed(self, timeout_s):
        if timeout_s and not self._is_closed:
            self._signal.wait(timeout_s)
        return self._is_closed

    def close_by_server(self):
        self._forget()
        self._to_client(setattr, self, "_is_closed", True)

    def close(self):
        self._is_closed = True
        if self in self.client.streams:
            self.client.streams.remove(self)
        deliver(self.client.node, self.server, self._forget)

    def _forget(self):
        if self in self.server.streams:
            self.server.streams.remove(self)
