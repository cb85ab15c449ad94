"""The data of a simulated server, and its append-only file.

A set of writes is a number with one bit for each write.
"""

from typing import NamedTuple

from redis_ha.guard.mark import Mark

WRITE_BYTES = 30


class Data(NamedTuple):
    """The state after one command, with all earlier ones.

    Args:
        mark: the text that the function returns.
        loaded_mark: the mark that this command has written by `FUNCTION LOAD`.
        marked: the writes before the last mark that a guard has written.
    """

    previous: "Data | None" = None
    writes: int = 0
    mark: str | None = None
    loaded_mark: Mark | None = None
    marked: int = 0

    def with_write(self, bit):
        return Data(self, self.writes | bit, self.mark, None, self.marked)

    def with_mark(self, text):
        old, new = Mark.parse(self.mark), Mark.parse(text)
        is_late = new.is_first and old and old.master_id == new.master_id and old.term >= new.term
        return Data(self, self.writes, text, new, self.marked if is_late else self.writes)

    def with_functions(self, text):
        """Return the state after `FUNCTION FLUSH` or `FUNCTION RESTORE`."""
        return Data(self, self.writes, text, None, self.marked)

    @property
    def unmarked(self):
        return self.writes & ~self.marked


class State(NamedTuple):
    at_s: float
    data: Data
    base: Data


class File:
    """Each state that the append-only file has had, so that faults can take it back."""

    def __init__(self):
        empty = Data()
        self.states = [State(0, empty, empty)]
        self.rewritten_s = 0

    @property
    def data(self):
        return self.states[-1].data

    @property
    def base(self):
        return self.states[-1].base

    def append(self, at_s, data):
        self.states.append(State(at_s, data, self.base))

    def rewrite(self, at_s, data):
        self.states.append(State(at_s, data, data))
        self.rewritten_s = at_s

    def marks(self):
        """Yield what `Disk.marks` finds in a real file."""
        data, base, size = self.data, self.base, 0
        while data is not base:
            if data.loaded_mark:
                yield data.loaded_mark, size
            else:
                size += WRITE_BYTES
            data = data.previous
        yield None, size
