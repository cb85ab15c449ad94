"""Tables fit a terminal of 80 columns: no header is cut, no figure is lost."""

from collections.abc import Iterator
from dataclasses import replace

import pytest
from rich.console import Console
from rich.table import Table

from redis_ha.cli import doctor, drill_tables, memory, ports, report, status
from redis_ha.cli.drill import benchmark_table, check_table, delay_table
from redis_ha.cluster.judging.processes import ProcessState
from redis_ha.cluster.state import Snapshot
from redis_ha.drill.record import Drill
from redis_ha.faults import FAULTS
from redis_ha.finding import Finding, Requirement, Severity
from redis_ha.memory.model import Growth, Memory
from redis_ha.memory.scan import Key, PurposeMemory
from redis_ha.operations import benchmark, checks
from redis_ha.ports import Reachability, Route
from redis_ha.report import compare
from tests.unit.builders import (
    WRITES,
    changed,
    drill,
    drill_round,
    figures,
    memory_server,
    redis_view,
    snapshot,
)

COLUMNS = 80
BIG = 123_456_789


def large() -> Snapshot:
    """Return a cluster with the largest possible figures and a long name."""
    view = redis_view("redis1", offset=BIG * 100, lag_bytes=BIG, server="Valkey", version="9.1.2")
    return changed(snapshot(), nodes=(view, *snapshot().nodes[1:]))


def drills() -> list[Drill]:
    """Return drills with long names and large figures."""
    late = drill_round(
        late_phase="elected",
        elections=2,
        rto_s=23.45,
        clients={"sentinel": figures(), "unconfirmed": figures()},
        writes=changed(WRITES, acknowledged=99_999, attempted=99_999),
    )
    long = [changed(drill(late, late), fault=name, target="minority") for name in FAULTS]
    skipped = drill(applicable=False, reason="no power to cut")
    return [*long, skipped, changed(long[0], comparison=True)]


def sample(server: str) -> benchmark.BenchmarkRun:
    return benchmark.BenchmarkRun(server, "LRANGE_100", 123_456.7, 2.5, 12.34)


def measured() -> benchmark.BenchmarkReport:
    run = sample("master")
    medians = benchmark.Medians("LRANGE_100", run, run, run, 0.12)
    return benchmark.BenchmarkReport("docker", "redis1", 100_000, (medians,))


def filled() -> Memory:
    """Return a result with large numbers and with control characters in names."""
    purpose = PurposeMemory(
        database=15,
        name="redis-ha-fill-rootline\x1b",
        kind="entries by tag",
        keys=BIG,
        bytes=99_999 << 20,
        error=0.123,
        measured=BIG,
        without_ttl=BIG,
        without_ttl_bytes=99_999 << 20,
        ttl_median_s=99_999.0,
        keys_a_minute=-BIG,
        bytes_a_minute=-BIG * 1024,
    )
    return Memory(
        provider="docker",
        seen_on="redis3",
        role="master",
        server=memory_server(counted=99_999 << 20, maxmemory=99_999 << 20, resident=1 << 20),
        growth=Growth(60.0, BIG, BIG),
        purposes=(purpose, *(replace(purpose, name=f"x{number}:*") for number in range(30))),
        largest=(Key(99_999 << 20, 15, "k\n" * 99, "string"),),
        took_s=20,
        busy_share=0.05,
        read=BIG,
        measured=BIG,
    )


def shown() -> Iterator[tuple[str, Table]]:
    """Yield every table by its name."""
    drill = drills()[0]
    yield "status", status.redis_table(large())
    yield "sentinels", status.sentinel_table(large())
    views = [ProcessState("redis1", "commander", "commander", "failed", "10.213.7.11:8081")]
    yield "processes", status.process_table(views)
    yield "recovery", drill_tables.recovery(drill)
    yield "phases", drill_tables.phases(drill)
    yield "writes", drill_tables.writes(drill)
    yield "clients", drill_tables.clients(drill)
    yield "matrix", drill_tables.matrix(drills())
    yield "catalogue", drill_tables.catalogue()
    yield "differences", report.show_differences(compare.compare_runs(drills(), drills()))
    yield "benchmark", benchmark_table(measured())
    check = checks.SentinelCheck("redis1:26379", "knows every replica", False, "knows 1 of 2")
    yield "checks", check_table(checks.SentinelReport("docker", (check,)))
    delay = checks.Delay("redis1", 100_000, 1234.56, 1234.56, 12345.67)
    yield (
        "delays",
        delay_table(checks.ReplicationReport("local", "redis1", 1, (delay,))),
    )
    need = Requirement("supported server on redis1", False, "not on PATH " * 9, True, "apt " * 20)
    yield "requirements", doctor.requirements_table("Needed", [need])
    risky = Finding("down-after-milliseconds", Severity.RISKY, "1 " * 30, "2000", "why " * 30, "x")
    yield "purposes", memory.purposes(filled())
    yield "changes of keys", memory.growth_table(filled())
    yield "largest keys", memory.largest_keys(filled())
    yield "limits", memory.limit_table(filled())
    yield "settings", doctor.settings_table([risky])
    places = ("this machine", "192.168.100.100", "redis1", "192.168.100.101")
    yield "ports", ports.routes_table([Route(*places, 26379, "votes, " * 9, Reachability.FILTERED)])


TABLES = dict(shown())


def rendered(table: Table, width: int = COLUMNS) -> list[str]:
    console = Console(width=width, no_color=True)
    with console.capture() as output:
        console.print(table)
    return output.get().splitlines()


@pytest.mark.parametrize("name", TABLES)
def test_a_table_fits_80_columns_with_whole_headers(name: str) -> None:
    lines = rendered(TABLES[name])
    assert max(map(len, lines)) <= COLUMNS
    words = " ".join(lines).split()
    wanted = [word for column in TABLES[name].columns for word in str(column.header).split()]
    assert [word for word in wanted if word not in words] == []
    assert "…" not in "".join(lines)


def test_verdict_of_doctor_names_risky_settings_but_no_notes():
    note = Finding("client.retry_budget_ms", Severity.NOTE, "not known", "4000", "why")
    risky = Finding("failover-timeout", Severity.RISKY, "41000", "10000", "why")
    assert doctor.all_clear([note]) == "nothing is missing, no setting is wrong"
    assert doctor.all_clear([note, risky, risky]).endswith("is wrong; risky: failover-timeout")
