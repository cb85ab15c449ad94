"""The task `memory`: what fills the memory, and which limit fits."""

from __future__ import annotations

from dataclasses import asdict
from json import dumps
from typing import TYPE_CHECKING

from redis_ha import report
from redis_ha.cli import output
from redis_ha.cli.effects import Values, read_only, validated_by
from redis_ha.cli.options import Option, whole
from redis_ha.cli.output import note, print_json, saved, say, show, table, verdict
from redis_ha.cli.permission import CONFIRM, require_permission
from redis_ha.cli.streams import print_secret
from redis_ha.cli.task import TaskGroup, existing_set, require_servers, server_task
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.finding import Finding, failures
from redis_ha.places import CMD
from redis_ha.text import KIB, MIB, in_mib, mib, printable
from redis_ha.wait import DAY_S

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from rich.table import Table

    from redis_ha.memory.model import Memory
    from redis_ha.memory.scan import PurposeMemory
    from redis_ha.nodes.environment import Environment

KEY_LENGTH = 44
"""The maximum length of a key in a table."""


def _check_fill(values: Values) -> None:
    if values["fill"] and values["sentinels"]:
        raise RedisHaError("--fill: not for existing sets, which are only read")
    if values["fill"] and (values["over"] or values["every"]):
        raise RedisHaError("--fill only writes test data: omit --over and --every")


@server_task(
    TaskGroup.INSPECT,
    help={
        "over": Option(
            "measure again after this time and show the growth",
            None,
            "no second look",
            "SECONDS",
            whole(1, DAY_S),
        ),
        "every": "measure every key instead of a sample: exact, but slower",
        "fill": Option(
            "write TYPO3-like test data of this size, such as 100mb; 0 removes them",
            None,
            "no data are made",
            "SIZE",
        ),
        "json": "print the record instead of tables",
        "confirm": CONFIRM,
    },
)
@read_only(unless=("fill",))
@validated_by(_check_fill)
def memory(
    environment: Environment,
    *,
    over: int | None = None,
    every: bool = False,
    fill: str = "",
    json: bool = False,
    confirm: str = "",
) -> None:
    """Show what fills the memory, and recommend a maxmemory.

    Reads the keys on a replica and uses at most a tenth of its time.
    Exit status 1 if `maxmemory` has to change.
    """
    if fill:
        require_permission(environment, "memory --fill", confirm)
    environment = require_servers(environment)
    if fill:
        _fill(environment, fill, json=json)
        return
    from redis_ha.memory import rules, run

    if servers := existing_set(environment):
        from redis_ha.cluster.judging import existing

        existing.require_master(servers)
    with output.spinner("reading keys"):
        measured = run.examine_memory(environment, over_s=over or 0, every=every)
    findings, record = rules.check_memory(measured), rules.memory_json(measured)
    path = report.keep_report("memory", environment.choice.name, record, is_private=True)
    if json:
        print_secret(f"{dumps(record, indent=2)}\n")
    else:
        _show(measured, findings)
    saved(path)
    saved(report.write_memory_report(path), "page")
    if problems := failures(findings):
        raise CheckFailed("; ".join(problems))


def _fill(environment: Environment, size: str, *, json: bool) -> None:
    from redis_ha.memory import fill as memory_fill

    size_bytes = memory_fill.chosen_size(size)
    with environment.changing(), output.spinner("writing") as log:
        result = memory_fill.fill(environment, size_bytes, log)
    if json:
        print_json(asdict(result))
        return
    if result.removed:
        say(f"removed {result.removed:,} keys of an earlier run from database {result.database}")
    if size_bytes:
        place = f"database {result.database} of {result.node}"
        say(f"wrote {result.made:,} keys to {place}: {result.bytes / MIB:,.0f} MiB")
        note(f"`{CMD} memory` shows them; `{CMD} memory --fill 0` removes them")
    elif not result.removed:
        say("there is nothing to remove")


def _show(memory: Memory, findings: Sequence[Finding]) -> None:
    from redis_ha.cli.doctor import settings_table
    from redis_ha.memory import model

    good = not any(finding.is_wrong for finding in findings)
    if good and not memory.purposes:
        verdict(f"Redis has no keys; it uses {mib(memory.server.counted)}", good=True)
        if findings:
            show(settings_table(findings))
        return
    verdict(model.memory_verdict(memory), good=good)
    say(memory_facts(memory))
    show(purposes(memory))
    if any(purpose.keys_a_minute is not None for purpose in memory.purposes):
        show(growth_table(memory))
    show(largest_keys(memory))
    show(limit_table(memory))
    if findings:
        show(settings_table(findings))


def memory_facts(memory: Memory) -> str:
    """Return how the keys were measured."""
    reason = ", because there is no replica" if memory.role == "master" else ""
    return (
        f"{memory.seen_on} ({memory.role}{reason}): {memory.read:,} names read, "
        f"{memory.measured:,} keys measured in {memory.took_s:.1f} s, "
        f"{memory.busy_share:.0%} of the server's time"
    )


def purposes(memory: Memory) -> Table:
    """Return a row for each purpose and type of key, the largest first, and totals."""
    from redis_ha.report.memory import ROWS, purpose_table

    title, columns, rows = purpose_table(memory, ROWS)
    if others := memory.purposes[ROWS:]:
        rows = [*rows, ["", f"{len(others)} others", "-", *_totals(others), "-", "-", "-"]]
    for database in sorted({purpose.database for purpose in memory.purposes}):
        of_database = [purpose for purpose in memory.purposes if purpose.database == database]
        if len(of_database) > 1:
            rows = [*rows, [str(database), "total", "", *_totals(of_database)]]
    return table(title, columns, rows)


def _totals(purposes: Sequence[PurposeMemory]) -> tuple[str, str]:
    """Return the cells for the number of keys and their size in MiB."""
    size = sum(purpose.bytes for purpose in purposes)
    return f"{sum(purpose.keys for purpose in purposes):,}", in_mib(size)


def growth_table(memory: Memory) -> Table:
    """Return a row for each purpose whose memory changed."""
    rows = (
        (
            purpose.database,
            printable(purpose.name),
            purpose.kind or None,
            f"{purpose.keys_a_minute:+,.0f}",
            f"{(purpose.bytes_a_minute or 0) / KIB:+,.1f}",
        )
        for purpose in memory.purposes
        if purpose.keys_a_minute is not None
    )
    columns = (">db", "purpose", "type", ">keys/min", ">KiB/min")
    return table(f"Changes in {memory.growth.over_s:.0f} s", columns, rows)


def largest_keys(memory: Memory) -> Table:
    """Return the largest of the measured keys."""
    rows = []
    for key in memory.largest:
        name = printable(key.name)
        name = name if len(name) <= KEY_LENGTH else f"{name[: KEY_LENGTH - 2]} .."
        rows.append((key.database, name, key.kind, f"{key.size:,}"))
    return table("Largest measured keys", (">db", "key", "type", ">bytes"), rows)


def limit_table(memory: Memory) -> Table:
    """Return the memory figures of the server whose limit applies."""
    rows = (
        (name, None if size is None else in_mib(size), comment)
        for name, size, comment in _limit_rows(memory)
    )
    return table(f"Memory of {memory.server.node}", ("", ">MiB", ""), rows)


def _limit_rows(memory: Memory) -> Iterator[tuple[str, float | None, str]]:
    server, growth = memory.server, memory.growth
    maximum = server.maxmemory
    yield "maxmemory", maximum or None, server.policy if maximum else "no limit"
    share = f"{server.counted / maximum:.0%} of maxmemory" if maximum else ""
    yield "used", server.counted, share
    fixed_keys = sum(map(memory.fixed_size, memory.purposes))
    yield (
        "keys that cannot be evicted",
        fixed_keys,
        f"{fixed_keys / max(memory.size, 1):.0%} of the keys' memory",
    )
    yield "keys without TTL", memory.without_ttl_size, ""
    yield "overhead", memory.overhead, "never evicted; of which:"
    yield "- replication backlog", server.backlog, ""
    yield "- scripts and functions", server.scripts, f"{server.script_count:,} cached scripts"
    yield "- client buffers", server.clients, ""
    rest = memory.overhead - server.backlog - server.scripts - server.clients
    yield "- the rest", max(0, rest), "the server itself and its key tables"
    yield "RSS", server.resident, f"fragmentation {server.fragmentation:.2f}"
    yield "copied by the last fork", server.copied, "copy-on-write of pages written meanwhile"
    copyable = ""
    if server.free is not None:
        share = f"{min(1.0, server.free / max(server.resident, 1)):.0%}"
        copyable = f"enough to copy {share} of the pages"
    yield "free on the machine", server.free, copyable
    per_minute = growth.evicted * 60 / growth.over_s if growth.over_s else 0.0
    evictions = f"in {growth.over_s:.0f} s; {per_minute:,.0f} evictions/min"
    yield "growth", growth.bytes, evictions
