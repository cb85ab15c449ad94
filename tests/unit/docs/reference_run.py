"""What docs/evidence/README.md shows of the recorded run, made from its records."""

from collections.abc import Iterable

from redis_ha.drill.record import Drill, Round
from redis_ha.report import load
from redis_ha.templates import PROJECT

FOLDER = PROJECT / "docs" / "evidence"
OTHERS = ("unconfirmed", "role", "naive")
LIBRARIES = ("sentinel", "phpredis", "redis-py", "ioredis")
FAULTS = ("switchover", "kill", "hang", "power", "partition")


def drills() -> list[Drill]:
    """Return the drills of the recorded run."""
    return load.read_drills(FOLDER)


def is_usual(drill: Drill) -> bool:
    """Return whether a drill ran with the shipped settings."""
    return drill.settings["handover"] and not drill.comparison


def results(row: Iterable[Drill]) -> str:
    """Return a row for each drill."""
    head = ("drill", "verdict", "recovery", "predicted", "lost with `WAIT`", *OTHERS)
    return table(head, "llrrrrrr", [_result(drill) for drill in row])


def libraries(row: Iterable[Drill]) -> str:
    """Return how client libraries came through each fault, beside the clients that decide."""
    chosen = {drill.fault: drill.rounds[0] for drill in row if is_usual(drill)}
    rows = [
        (f"`{fault}`", f"`{kind}`", *_client(chosen[fault], kind))
        for fault in FAULTS
        for kind in LIBRARIES
    ]
    head = ("fault", "client", "longest pause", "writes with errors", "lost writes")
    return table(head, "llrrr", rows)


def _client(done: Round, kind: str) -> tuple[str, ...]:
    client = done.clients[kind]
    errors = _number(client.failed + client.indeterminate)
    pause = "never" if client.first_write_s is None else _seconds(client.longest_gap_s)
    return pause, errors, _number(client.lost)


def _named(drill: Drill) -> str:
    if not drill.settings["handover"]:
        return f"`{drill.fault}`, `--no-handover`"
    needed = drill.settings["min_replicas_to_write"]
    return f"`{drill.fault}`" + (f", `min-replicas-to-write {needed}`" if drill.comparison else "")


def _result(drill: Drill) -> tuple[str, ...]:
    (done,) = drill.rounds
    confirmed = f"{_number(done.writes.lost)} of {_number(done.writes.acknowledged)}"
    others = (_number(done.clients[kind].lost) for kind in OTHERS)
    figures = (_recovery(done), _seconds(done.predicted_s), confirmed, *others)
    return (_named(drill), drill.verdict, *figures)


def _recovery(done: Round) -> str:
    return "never stopped" if done.rto_s == 0 else _seconds(done.rto_s)


def _seconds(value: float | None) -> str:
    return "" if value is None else f"{value:.2f}"


def _number(value: int) -> str:
    """Return a number with thousands separators."""
    return f"{value:,}"


def table(head: Iterable[str], sides: str, rows: Iterable[Iterable[str]]) -> str:
    """Return a table in Markdown. `sides` aligns each column: `l` or `r`."""
    rule = ["---:" if side == "r" else "---" for side in sides]
    lines = [_line(head), f"|{'|'.join(rule)}|", *(_line(row) for row in rows)]
    return "".join(f"{line}\n" for line in lines)


def _line(cells: Iterable[str]) -> str:
    return f"| {' | '.join(cells)} |".replace("  ", " ")
