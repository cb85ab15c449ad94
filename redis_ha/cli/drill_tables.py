"""Drill results as tables and lines, and the live display of a running drill."""

from __future__ import annotations

import threading
from collections.abc import Iterator
from typing import TYPE_CHECKING, Self

from rich.console import Group
from rich.live import Live
from rich.spinner import Spinner

from redis_ha.cli.output import ERR, coloured, note, paragraph, progress, say, show, table
from redis_ha.report import phrases
from redis_ha.wait import ticks

if TYPE_CHECKING:
    from collections.abc import Sequence

    from rich.table import Table

    from redis_ha.drill.record import Drill, Round
    from redis_ha.drill.timeline import RoundMonitor, RoundStatus


def round_line(result: Round) -> str:
    """Return the result of a round in one line."""
    problems = f" ({'; '.join(result.problems)})" if result.problems else ""
    master = result.old_master
    if result.new_master != result.old_master:
        master = f"{result.old_master} -> {result.new_master or 'no single master'}"
    recovery = phrases.resumed_text(result.rto_s)
    if result.predicted_s is not None:
        outlier = f"; outlier: {phrases.outlier_text(result)}" if result.late_phase else ""
        recovery += f" (predicted {result.predicted_s:.2f} s{outlier})"
    declined = f"; {phrases.declined_text(result)}" if result.declined else ""
    lost = phrases.lost_text(result.writes, result.lost_through_proxy)
    return (
        f"{master}: {recovery}, {lost}: {result.verdict}{problems}"
        f"{declined}{phrases.switchovers(result)}{phrases.web_text(result)}"
    )


def show_drill(drill: Drill, *, verbose: bool) -> None:
    """Print the details after the verdict, with tables only for the requested clients."""
    from redis_ha.report.model import web_tables

    for line in drill_notes(drill):
        say(line)
    if verbose:
        grids = [*drill_details(drill)]
    else:
        grids = [clients(drill)] if drill.clients else []
        grids += [table(*content) for content in web_tables(drill)]
    if grids:
        say("")
    for grid in grids:
        show(grid)


def show_series(drills: Sequence[Drill]) -> None:
    """Print the details after the verdict on several drills."""
    show(matrix(drills))
    judged = [drill for drill in drills if drill.is_judged]
    for line in _without_wait(judged, "the verdicts do not count them"):
        say(line)
    if comparison := compared_clients(drills):
        show(comparison)


def drill_notes(drill: Drill) -> Iterator[str]:
    """Yield the masters and problems of a single round, refused writes, and other losses."""
    from redis_ha.report.model import client_figures

    if len(drill.rounds) == 1:  # several rounds have printed a line each
        (result,) = drill.rounds
        predicted = result.predicted_s and f"; the settings predict {result.predicted_s:.2f} s"
        masters = phrases.masters_text(result)
        yield f"master: {masters}{predicted or ''}{phrases.switchovers(result)}"
        if result.declined:
            yield phrases.declined_text(result)
        yield from result.problems
    figures = client_figures(drill)
    if figures and (refusals := phrases.refusals_text(figures[0])):
        yield f"refused writes of clients with WAIT: {refusals}"
    yield from _without_wait([drill], "the verdict does not count them")
    shown = (phrases.PROXIED, *phrases.WITHOUT_WAIT)
    others = [client for client in figures[1:] if client.kind not in shown]
    if losses := [f"{client.kind} {lost:,}" for client in others if (lost := client.total("lost"))]:
        yield f"lost by other clients, which the verdict does not count: {', '.join(losses)}"


def _without_wait(drills: Sequence[Drill], remark: str) -> Iterator[str]:
    """Yield the losses of clients without WAIT, with a remark on those that do not count."""
    yield from phrases.proxy_obstacles(drills)
    for route, losses, is_counted in phrases.without_wait(drills):
        yield f"{route}without WAIT: {losses}{'' if is_counted else f'; {remark}'}"


def drill_details(drill: Drill) -> Iterator[Table]:
    """Yield the tables about a single drill."""
    from redis_ha.report.model import web_tables

    yield from (recovery(drill), phases(drill), writes(drill), clients(drill))
    if any(result.switchovers for result in drill.rounds):
        yield switchover_times(drill)
    yield from (table(*content) for content in web_tables(drill))


def recovery(drill: Drill) -> Table:
    """Return a row for each round: old and new master, measured and predicted recovery."""
    columns = (">round", "verdict", "old", "new", ">write s", ">predicted s", "expected s")
    return table(
        f"{drill.title} on {drill.provider}, down-after {(drill.down_after_ms or 0) / 1000:g} s",
        (*columns, "outlier"),
        (
            (
                number,
                coloured(result.verdict),
                result.old_master,
                result.new_master,
                _seconds(result.rto_s),
                _seconds(result.predicted_s),
                result.band_s and " to ".join(map(_seconds, result.band_s)),
                phrases.outlier_text(result) or None,
            )
            for number, result in enumerate(drill.rounds, 1)
        ),
    )


def phases(drill: Drill) -> Table:
    """Return a row for each round with the times of the phases."""
    return table(
        "Phases, seconds after the fault",
        (">round", *(f">{name}" for name in phrases.PHASES.values())),
        (
            (number, *map(_seconds, vars(result.phases).values()))
            for number, result in enumerate(drill.rounds, 1)
        ),
    )


def writes(drill: Drill) -> Table:
    """Return a row for each round with the writes that the verdict depends on."""
    return table(
        "Writes of clients with WAIT",
        (">round", *(f">{name}" for name in phrases.WRITES)),
        ((number, *vars(result.writes).values()) for number, result in enumerate(drill.rounds, 1)),
    )


def clients(drill: Drill) -> Table:
    """Return a row for each kind of client: medians of times, sums of writes."""
    from redis_ha.report.model import client_figures

    times = {
        "first_write_s": ">first\nwrite s",
        "longest_gap_s": ">longest\ngap s",
        "longest_wait_s": ">longest\nwait s",
    }
    return table(
        "Clients (times are medians)",
        ("client", *times.values(), ">acknowledged", ">errors", ">lost", "refused"),
        (
            (
                client.kind,
                *(_or_never(client.median(name)) for name in times),
                client.total("acknowledged"),
                client.errors,
                client.total("lost"),
                phrases.refusals_text(client),
            )
            for client in client_figures(drill)
        ),
    )


def switchover_times(drill: Drill) -> Table:
    """Return a row for each planned switchover."""
    return table(
        "Planned switchovers, seconds after writes were paused",
        (">round", "new", ">paused", ">announced", "INFO", "next write"),
        (
            (
                number,
                switchover.new_master,
                _seconds(switchover.held_s),
                _seconds(switchover.named_s),
                phrases.info_timing(switchover),
                ", ".join(f"{kind} {_or_never(at_s)}" for kind, at_s in switchover.again_s.items()),
            )
            for number, result in enumerate(drill.rounds, 1)
            for switchover in result.switchovers
        ),
    )


def compared_clients(drills: Sequence[Drill]) -> Table | None:
    """Return a row for each drill and kind of client, None without third-party clients."""
    from redis_ha.report.model import compare_by_fault

    rows = [
        (
            "" if number else title,
            client.kind,
            phrases.gap_text(client),
            client.errors,
            client.total("acknowledged"),
            client.total("lost"),
        )
        for title, clients in compare_by_fault(drills)
        for number, client in enumerate(clients)
    ]
    columns = ("drill", "=client", "longest gap", ">errors", ">acknowledged", ">lost")
    return table("Clients by fault (gaps are medians)", columns, rows) if rows else None


def catalogue() -> Table:
    """Return a row for each fault."""
    from redis_ha.faults import FAULTS

    rows = ((name, fault.target, fault.summary) for name, fault in FAULTS.items())
    return table("Faults", ("=fault", "=target", "what happens"), rows)


def matrix(drills: Sequence[Drill]) -> Table:
    """Return a row for each drill."""
    columns = ("=fault", "target", ">rounds", ">median\ns", ">worst\ns", ">predicted\ns")
    return table(
        "Drills (writes: confirmed ones)",
        (*columns, ">writes", ">lost", "verdict"),
        (
            (
                drill.fault,
                drill.target + (" (min-replicas 0)" if drill.comparison else ""),
                len(drill.rounds),
                _seconds(drill.recovery_s),
                _seconds(max(drill.recoveries_s, default=None)),
                _seconds(drill.rounds[-1].predicted_s if drill.rounds else None),
                drill.acknowledged,
                drill.lost,
                coloured(drill.verdict),
            )
            for drill in drills
        ),
    )


def _seconds(value: float | None) -> str:
    return "-" if value is None else phrases.seconds(value)


def _or_never(value: float | None) -> str:
    return "never" if value is None else _seconds(value)


REFRESH_S = 0.25
LIVE_PHASES = (*phrases.STEPS.values(), "first write")
"""The names of the phases in the live display, in the order of `Phases`."""


class LiveDrill:
    """Shows running rounds: a live display in a terminal, otherwise a line for each phase.

    Args:
        title: is shown before the first round and between rounds.
    """

    def __init__(self, title: str) -> None:
        self._title = title
        self._round: RoundMonitor | None = None
        self._printed: list[str] = []
        self._screen = Live(console=ERR, auto_refresh=False, transient=True)
        self._done = threading.Event()
        self._thread = threading.Thread(target=self._refresh_until_done, daemon=True)

    def __enter__(self) -> Self:
        if ERR.is_terminal:
            self._screen.start()
        else:
            note(f"{self._title} …")
        self._thread.start()
        return self

    def __exit__(self, *error: object) -> None:
        self._done.set()
        self._thread.join()
        self._refresh()  # the last changes
        if ERR.is_terminal:
            self._screen.stop()

    def begin(self, monitor: RoundMonitor) -> None:
        """Show another round."""
        monitor.log = progress
        self._printed.clear()
        self._round = monitor

    def end(self, line: str) -> None:
        """Print the result of the round, if there is a line."""
        self._refresh()
        self._round = None
        if line:
            progress(line)

    def _refresh_until_done(self) -> None:
        for _ in ticks(REFRESH_S):
            if self._done.is_set():
                return
            self._refresh()

    def _refresh(self) -> None:
        monitor = self._round
        if ERR.is_terminal:
            waiting = Spinner("dots", f"{self._title} …")
            view = live_view(monitor.title, monitor.status()) if monitor else waiting
            self._screen.update(view, refresh=True)
        elif monitor:
            for name, line in live_lines(monitor.status()).items():
                if name not in self._printed:
                    self._printed.append(name)
                    progress(line)


def live_lines(status: RoundStatus) -> dict[str, str]:
    """Return a line for each completed phase, in order of time, and for the stage, by name."""
    lines = {}
    if status.since_s is not None:
        phases = zip(vars(status.phases).values(), LIVE_PHASES, strict=True)
        reached = sorted((at_s, name) for at_s, name in phases if at_s is not None)
        for at_s, name in [(0.0, "fault"), *reached]:
            lines[name] = f"+{phrases.with_unit(at_s)} {name}"
    return lines | {status.stage: f"{status.stage} …"}


def write_counts(status: RoundStatus) -> str:
    """Return the numbers of writes so far, in the words of the verdict and its tables."""
    return (
        f"{status.confirmed:,} writes confirmed, {status.failed:,} failed, "
        f"{status.indeterminate:,} indeterminate"
    )


def live_view(title: str, status: RoundStatus) -> Group:
    """Return the display of a running round: stage, phases, writes."""
    elapsed = "" if status.since_s is None else f", {status.since_s:.1f} s after the fault"
    times_s = (None if status.since_s is None else 0.0, *vars(status.phases).values())
    return Group(
        paragraph(f"{title}: {status.stage}{elapsed}", "bold"),
        table("", (f">{name}" for name in ("fault", *LIVE_PHASES)), [map(_seconds, times_s)]),
        paragraph(write_counts(status)),
    )
