"""Simulated time, and processes that can be frozen, slowed down and killed.

Everything runs in one thread, in the order of one queue. So a sequence replays exactly.
"""

from heapq import heappop, heappush
from inspect import ismethod
from itertools import count

from greenlet import GreenletExit, getcurrent, greenlet

SLICE_S, SLICES_S = 0.02, 0.5
"""A slow process runs for the first time in each second one."""


class Clock:
    def __init__(self):
        self.now = 1000.0
        self._queue, self._numbers = [], count()
        self._is_interrupted = False

    def after(self, seconds, function, *arguments):
        heappush(self._queue, (self.now + seconds, next(self._numbers), function, arguments))

    def run(self, seconds):
        """Let this time pass, or less if `interrupt` is called."""
        end_s, queue = self.now + seconds, self._queue
        self._is_interrupted = False
        while queue and queue[0][0] <= end_s:
            self.now, _, function, arguments = heappop(queue)
            function(*arguments)
            if self._is_interrupted:
                return
        self.now = end_s

    def interrupt(self):
        self._is_interrupted = True


class Process:
    """One life of a program."""

    def __init__(self, node):
        self.node, self.world, self.clock = node, node.world, node.world.clock
        self.is_alive, self.is_frozen = True, False
        self._deferred, self._threads = [], []

    @property
    def is_running(self):
        """Return whether it gets the processor now."""
        is_due = not self.node.is_slow or self.clock.now % SLICES_S < SLICE_S
        return self.is_alive and not self.is_frozen and is_due

    def after(self, seconds, function, *arguments):
        """Call a function when this time has passed and the process runs."""
        self.clock.after(seconds, self.soon, function, *arguments)

    def soon(self, function, *arguments):
        if self.is_running:
            function(*arguments)
        elif self.is_frozen:
            self._deferred.append((function, arguments))
        elif self.is_alive:
            self.after(SLICES_S - self.clock.now % SLICES_S + 1e-6, function, *arguments)

    def thaw(self):
        deferred, self._deferred, self.is_frozen = self._deferred, [], False
        for function, arguments in deferred:
            self.after(self.world.random.uniform(0, 0.002), function, *arguments)

    def kill(self):
        self.is_alive = self.is_frozen = False
        for thread in self._threads:
            thread.kill()

    def start_thread(self, work):
        self._threads = [thread for thread in self._threads if thread.is_alive()]
        self._threads.append(thread := Thread(self, work))
        thread.resume()
        return thread

    def require_life(self):
        """After SIGKILL, no `finally` does anything."""
        if not self.is_alive:
            raise GreenletExit


class Thread(greenlet):
    """What the guard uses of `threading.Thread`.

    Attributes:
        purpose: the class whose method it runs, or else the purpose of the thread that started it.
    """

    def __init__(self, process, work):
        super().__init__()
        self.process, self._work, self.ended = process, work, Signal()
        self.wait_number, self._has_ended = 0, False
        self.purpose = (
            type(work.__self__) if ismethod(work) else getattr(getcurrent(), "purpose", None)
        )

    def run(self):
        self._work()
        self._has_ended = True
        self.ended.notify()

    def is_alive(self):
        return not self._has_ended

    def join(self, timeout_s):
        if not self._has_ended:
            self.ended.wait(timeout_s)

    def resume(self, wait_number=0):
        if wait_number == self.wait_number:
            self.wait_number += 1
            self.parent = getcurrent()
            self.switch()

    def kill(self):
        if self:
            self.parent = getcurrent()
            self.throw()


class Signal:
    """Something for which threads wait."""

    def __init__(self):
        self._waiting = []

    def wait(self, timeout_s):
        thread = getcurrent()
        self._waiting.append((thread, thread.wait_number))
        sleep(timeout_s)

    def notify(self):
        waiting, self._waiting = self._waiting, []
        for thread, wait_number in waiting:
            if wait_number == thread.wait_number:
                thread.process.after(0, thread.resume, wait_number)


def sleep(seconds):
    """Let the present thread wait."""
    thread = getcurrent()
    thread.process.require_life()
    thread.process.after(seconds, thread.resume, thread.wait_number)
    thread.parent.switch()
