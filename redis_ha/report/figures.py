"""The figures of one kind of client over the rounds of a drill."""

from dataclasses import dataclass

from redis_ha.drill.evidence import middle
from redis_ha.drill.record import ClientFigures


@dataclass(frozen=True)
class Figures:
    """The results of one kind of client over all rounds."""

    kind: str
    rounds: tuple[ClientFigures, ...]

    def median(self, name: str) -> float | None:
        """Return the median of a time; None if no round has it."""
        return middle(self._times_s(name))

    def longest(self, name: str) -> float | None:
        """Return the maximum of a time; None if no round has it."""
        return max(self._times_s(name), default=None)

    def total(self, name: str) -> int:
        """Return the sum of a number."""
        return sum(getattr(result, name) for result in self.rounds)

    @property
    def errors(self) -> int:
        """Return the number of writes that were refused, not answered or not confirmed."""
        return self.total("failed") + self.total("indeterminate")

    def refusals(self, code: str) -> int | None:
        """Return the number of writes that got this error; None if a record did not count them."""
        counts = [
            result.refusals.get(code, 0) for result in self.rounds if result.refusals is not None
        ]
        return sum(counts) if len(counts) == len(self.rounds) else None

    @property
    def unrecovered(self) -> int:
        """Return the number of rounds in which the client never wrote again."""
        return sum(result.first_write_s is None for result in self.rounds)

    def _times_s(self, name: str) -> list[float]:
        times_s = (getattr(result, name) for result in self.rounds)
        return [time_s for time_s in times_s if time_s is not None]
