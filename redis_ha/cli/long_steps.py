"""Show the progress of long steps: bars on a terminal, and an occasional line in a log."""

import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager

from rich.progress_bar import ProgressBar
from rich.table import Table
from rich.text import Text

from redis_ha import progress

REFRESH_S = 1.0
LOG_INTERVAL_S = 30.0
BAR_WIDTH = 24


class LongSteps:
    """Rich renders this as one row for each long step."""

    def __init__(self) -> None:
        self._items: list[progress.Progress] = []

    def __rich__(self) -> Table:
        rows = Table.grid(padding=(0, 2))
        for item in self._items:
            bar = ProgressBar(item.total, item.done, BAR_WIDTH) if item.total > 0 else ""
            rows.add_row(Text(f"  {item}"), bar)
        return rows

    @contextmanager
    def followed(self, log: Callable[[str], None], *, is_terminal: bool) -> Iterator[None]:
        """Keep the rows current while the block runs. Without a terminal, log them instead."""
        ended = threading.Event()

        def follow() -> None:
            while not ended.wait(REFRESH_S if is_terminal else LOG_INTERVAL_S):
                self._items = progress.current()
                if not (is_terminal or ended.is_set()):
                    for item in self._items:
                        log(str(item))

        threading.Thread(target=follow, daemon=True).start()
        try:
            with progress.announcing_to(log):
                yield
        finally:
            ended.set()
