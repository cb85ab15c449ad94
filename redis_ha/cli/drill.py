"""Tasks that test a set: with faults under load, and without a fault."""

from __future__ import annotations

from contextlib import contextmanager
from dataclasses import astuple, replace
from functools import wraps
from typing import TYPE_CHECKING, Any

from redis_ha import report
from redis_ha.cli import drill_tables, options, output, unfinished_undo
from redis_ha.cli.effects import Values, read_only, validated_by
from redis_ha.cli.options import Option
from redis_ha.cli.permission import CONFIRM, require_permission
from redis_ha.cli.task import (
    EnvironmentOptions,
    TaskGroup,
    environment_task,
    lazy_environment_task,
    require_servers,
)
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.places import CMD
from redis_ha.report import phrases
from redis_ha.roles import TYPO3, WEB

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from pathlib import Path

    from rich.table import Table

    from redis_ha.cli.task import Body
    from redis_ha.drill.hooks import VisitedSite
    from redis_ha.drill.plan import DrillPlan
    from redis_ha.drill.record import Drill
    from redis_ha.nodes.environment import Environment
    from redis_ha.operations import benchmark as benchmark_module
    from redis_ha.operations import checks

ROUNDS = options.whole(1, 1000)
LOAD_OPTIONS = {
    "load": Option(
        "the load as a share of the full load",
        None,
        "what the nodes can take",
        "SHARE",
        options.SHARE,
    ),
    "clients": Option(
        "additional clients: visitors of the web node, or client libraries of other languages",
        options.CLIENTS,
        "none",
    ),
    "site": Option(
        "also request the pages of this site; a DDEV project selects the nodes of its add-on",
        None,
        "none",
        "URL",
    ),
    "mode": Option(
        "how the TYPO3 site connects to Redis during the drill; without --clients, adds its users",
        options.MODES,
        "the inventory's",
    ),
    "requests": Option(
        "page requests per second of all visitors",
        None,
        "50 of php-session, 20 of a TYPO3 site",
        "N",
        options.whole(1, 1000),
    ),
}


def _on_nodes_of_site(body: Body) -> Body:
    """Run a task on the nodes of the DDEV project of `--site`, or else on the inventory's."""

    @wraps(body)
    def with_environment(chosen: EnvironmentOptions, *, site: str = "", **values: Any) -> None:
        from redis_ha.drill.hooks import ADD_ON, SITE_HOST

        site = site.strip()
        host = SITE_HOST.required_of(WEB)(site) if site else None
        names_nodes = chosen.typed or chosen != EnvironmentOptions("default", "auto")
        if host and not names_nodes and (add_on := ADD_ON.required_of(TYPO3)(host)):
            output.note(f"provider: {add_on.choice.name} ({add_on.choice.why})")
            body(add_on, site=site, **values)
            return
        with chosen.opened() as environment:
            body(environment, site=site, **values)

    return with_environment


def _client_kinds(clients: str, mode: str) -> tuple[str, ...]:
    """Return the additional clients. Only the users of the site notice its mode."""
    from redis_ha.drill.plan import split_names
    from redis_ha.drill.web_history import EDITOR, PAGE, VISITOR

    return tuple(split_names(clients)) or ((PAGE, VISITOR, EDITOR) if mode else ())


@contextmanager
def _prepared(
    environment: Environment, plans: Sequence[DrillPlan], mode: str
) -> Iterator[Environment]:
    """Lock and check the environment, and switch its TYPO3 site to the mode temporarily."""
    from redis_ha.drill.hooks import TEMPORARY_MODE
    from redis_ha.drill.plan import before_drills

    unfinished_undo.confirm(environment)
    with environment.changing():
        environment = before_drills(environment, plans, output.note)
        if not mode:
            yield environment
            return
        with TEMPORARY_MODE.required_of(TYPO3)(environment, mode, output.progress) as changed:
            yield changed


def _explore(environment: Environment, url: str, requests_per_s: int | None) -> VisitedSite | None:
    from redis_ha.drill.hooks import EXPLORE

    explore = EXPLORE.required_of(WEB)
    return explore(environment, url, requests_per_s, output.progress) if url else None


def _check_requests(values: Values) -> None:
    from redis_ha.drill.web_history import VISIT_KINDS

    kinds = _client_kinds(values["clients"], values["mode"])
    if values["requests"] and not (values["site"] or {*kinds} & {*VISIT_KINDS}):
        raise RedisHaError(f"--requests only works with --site, or with {', '.join(VISIT_KINDS)}")


@lazy_environment_task(
    TaskGroup.TEST,
    help={
        "fault": Option(
            f"the fault to inject; `{CMD} drill --list-faults` explains each", options.FAULTS
        ),
        "target": Option("the server or node for the fault", options.TARGETS, "the fault's own"),
        "rounds": Option("the number of rounds", value="N", number=ROUNDS),
        "min_replicas": Option(
            "min-replicas-to-write during the drill, to see its effect",
            None,
            "the inventory's",
            "N",
            options.whole(0, 1000),
        ),
        "no_handover": "leave the failover to the Sentinels, even with `sentinel.handover`",
        **LOAD_OPTIONS,
        "json": Option("also write the record to this file (- for stdout)", None, "none", "FILE"),
        "confirm": CONFIRM,
        "verbose": "also show the tables of phases, writes and clients",
    },
    words=("fault", "target"),
)
@_on_nodes_of_site
@validated_by(_check_requests)
def failover(
    environment: Environment,
    *,
    fault: str = "kill",
    target: str = "",
    rounds: int = 1,
    min_replicas: int | None = None,
    no_handover: bool = False,
    load: float | None = None,
    clients: str = "",
    site: str = "",
    mode: str = "",
    requests: int | None = None,
    json: str = "",
    confirm: str = "",
    verbose: bool = False,
) -> None:
    """Inject a fault under load and check every write.

    Exit status 1 if a write is lost or the set does not recover.
    """
    from redis_ha.drill import conditions
    from redis_ha.drill import run as drill_run
    from redis_ha.drill.plan import DrillPlan

    if fault in (node.name for node in environment.topology.redis_nodes):  # as in Patroni
        fix = f"`{CMD} switchover {fault}` makes it master, `{CMD} failover kill {fault}` kills it"
        raise RedisHaError(f"`failover` takes a fault, and `{fault}` is a node", fix=fix)
    require_permission(environment, "failover", confirm)
    environment.require_up()
    kinds = _client_kinds(clients, mode)
    plan = DrillPlan(fault, report.HISTORIES, target, rounds, min_replicas, load, kinds, requests)
    plan = replace(plan, site=_explore(environment, site, requests), handover=not no_handover)
    competitors = conditions.competing_processes()
    with (
        _prepared(environment, [plan], mode) as prepared,
        drill_tables.LiveDrill(f"{fault} {plan.spec}") as live,
    ):
        drill = drill_run.run_drill(
            prepared,
            plan,
            lambda result: live.end(drill_tables.round_line(result) if rounds > 1 else ""),
            on_begin=live.begin,
        )
        path = report.keep_report("failover", environment.choice.name, drill.as_json())
    result = f"{drill.verdict}: {phrases.verdict_text(drill)}"
    if json != "-":
        output.verdict(result, good=drill.verdict == "valid")
        drill_tables.show_drill(drill, verbose=verbose)
    for line in conditions.notes([drill], competitors, load):
        output.note(line)
    if json:
        output.write_json(json, drill.as_json())
    output.saved(path)
    if not json:
        output.say(f"Next: {CMD} report {output.short_path(path)}")
    if drill.verdict != "valid":
        raise CheckFailed(result)


@lazy_environment_task(
    TaskGroup.TEST,
    help={
        "faults": Option("the faults to inject", options.FAULT_LIST),
        "rounds": Option("the number of rounds of each fault", value="N", number=ROUNDS),
        "compare": Option(
            "faults to repeat with min-replicas-to-write 0, for comparison",
            options.COMPARED,
            "none",
        ),
        **LOAD_OPTIONS,
        "list_faults": "only list the faults",
        "json": Option("write the records to this file (- for stdout)", None, "none", "FILE"),
        "confirm": CONFIRM,
    },
    words=("faults",),
)
@_on_nodes_of_site
@read_only(when="list_faults", unless=("json",))
@validated_by(_check_requests)
def drill(
    environment: Environment,
    *,
    faults: str = "all",
    rounds: int = 1,
    compare: str = "",
    load: float | None = None,
    clients: str = "",
    site: str = "",
    mode: str = "",
    requests: int | None = None,
    list_faults: bool = False,
    json: str = "",
    confirm: str = "",
) -> None:
    """Inject several faults in turn, and write a report.

    Exit status 1 if a drill is not valid; comparisons do not count.
    """
    from redis_ha.drill import conditions
    from redis_ha.drill.plan import series_plans
    from redis_ha.report import load as load_records

    if list_faults:
        _list_faults(json)
        return
    require_permission(environment, "drill", confirm)
    environment.require_up()
    folder = report.report_folder("drill", environment.choice.name)
    plans = series_plans(
        environment,
        faults,
        rounds,
        folder,
        compare=compare,
        load=load,
        clients=_client_kinds(clients, mode),
        requests_per_s=requests,
    )
    visited = _explore(environment, site, requests)
    competitors = conditions.competing_processes()
    with _prepared(environment, plans, mode) as prepared:
        drills = _run_series(prepared, [replace(plan, site=visited) for plan in plans], folder)
    pairs = zip(plans, drills, strict=True)
    failed = [plan.name for plan, result in pairs if result.fails]
    summary = f"not valid: {', '.join(failed)}" if failed else "all applicable drills are valid"
    if json != "-":
        output.verdict(summary, good=not failed)
        drill_tables.show_series(drills)
    for line in conditions.notes(drills, competitors, load):
        output.note(line)
    if json:
        output.write_json(json, [result.as_json() for result in drills])
    for path in report.write_report(load_records.record_files(folder), folder):
        output.saved(path)
    output.to_job_summary(folder / "report.md")
    if failed:
        raise CheckFailed(summary)


def _list_faults(json: str) -> None:
    from redis_ha.faults import FAULTS

    if json != "-":
        output.show(drill_tables.catalogue())
    if json:
        faults = [
            {"fault": name, "target": fault.target, "summary": fault.summary}
            for name, fault in FAULTS.items()
        ]
        output.write_json(json, faults)


def _run_series(environment: Environment, plans: Sequence[DrillPlan], folder: Path) -> list[Drill]:
    """Run the drills in turn, and save each record immediately."""
    from redis_ha.drill.run import run_series

    drills: list[Drill] = []
    with drill_tables.LiveDrill("drills") as live:
        results = run_series(
            environment,
            plans,
            output.progress,
            lambda result: live.end(drill_tables.round_line(result)),
            on_begin=live.begin,
        )
        for number, (plan, result) in enumerate(zip(plans, results, strict=True), 1):
            drills.append(result)
            name = f"{number:02}-{plan.name}.json"
            report.save_report(folder / name, result.as_json())
            output.progress(f"{result.title}: {phrases.verdict_text(result)}")
    return drills


JSON = {"json": "print the record instead of a table"}


def _show_result(
    name: str,
    environment: Environment,
    record: dict[str, Any],
    details: Table,
    *,
    json: bool,
    success: str = "",
    problem: str = "",
) -> None:
    """Save the record, and print either the record or the table.

    Raises:
        CheckFailed: there is a problem.
    """
    path = report.keep_report(name, environment.choice.name, record)
    if json:
        output.print_json(record)
    else:
        if result := problem or success:
            output.verdict(result, good=not problem)
        output.show(details)
    output.saved(path)
    if problem:
        raise CheckFailed(problem)


@environment_task(TaskGroup.TEST, help={**JSON, "confirm": CONFIRM})
def benchmark(environment: Environment, json: bool = False, confirm: str = "") -> None:
    """Compare the master's throughput with a default Redis."""
    from redis_ha.operations import benchmark as benchmark_module

    require_permission(environment, "benchmark", confirm)
    environment = require_servers(environment)
    with output.spinner("redis-benchmark, one server at a time") as log:
        result = benchmark_module.run_benchmark(
            environment,
            lambda run: log(
                f"{BENCHMARKED[run.server]:<21} {run.test} "
                f"{run.per_second:>9,.0f}/s, p99 {run.p99_ms:.2f} ms"
            ),
        )
    _show_result("benchmark", environment, result.as_json(), benchmark_table(result), json=json)


@environment_task(TaskGroup.TEST, help={**JSON, "confirm": CONFIRM})
def write_and_read(environment: Environment, json: bool = False, confirm: str = "") -> None:
    """Measure the delay between master and replicas."""
    from redis_ha.operations import checks

    require_permission(environment, "write-and-read", confirm)
    environment = require_servers(environment)
    with output.spinner("writing and reading"):
        result = checks.write_and_read(environment)
    _show_result(
        "write-and-read",
        environment,
        result.as_json(),
        delay_table(result),
        json=json,
        success="every write arrived on every replica",
        problem="" if result.ok else "not every write arrived on every replica",
    )


@environment_task(TaskGroup.TEST, help=JSON)
@read_only()
def sentinel(environment: Environment, json: bool = False) -> None:
    """Check that all Sentinels agree and have a quorum.

    Each Sentinel must also know every replica and every other Sentinel.
    """
    from redis_ha.operations import checks

    environment = require_servers(environment)
    result = checks.check_sentinels(environment)
    failed = [f"{check.sentinel} {check.check}" for check in result.checks if not check.ok]
    problem = f"the Sentinels do not agree: {', '.join(failed) or 'there are none'}"
    _show_result(
        "sentinel",
        environment,
        result.as_json(),
        check_table(result),
        json=json,
        success="all Sentinels agree and see a quorum",
        problem="" if result.ok else problem,
    )


def check_table(result: checks.SentinelReport) -> Table:
    """Return a row for each check of `sentinel`."""
    columns = ("Sentinel", "check", "verdict", "detail")
    rows = (
        (item.sentinel, item.check, output.ok_cell(item.ok), item.detail) for item in result.checks
    )
    return output.table("", columns, rows)


def delay_table(result: checks.ReplicationReport) -> Table:
    """Return a row for each replica."""
    columns = ("replica", ">writes read", ">median ms", ">p99 ms", ">max ms")
    rows = (
        (name, read, *(f"{time_ms:.2f}" for time_ms in times_ms))
        for name, read, *times_ms in map(astuple, result.replicas)
    )
    return output.table("Replication delay", columns, rows)


BENCHMARKED = {"master": "master", "vendor": "default", "replicated": "default with replicas"}
"""The servers as the table calls them, by their names in the record."""


def benchmark_table(result: benchmark_module.BenchmarkReport) -> Table:
    """Return a row for each command: the master, and a server in default configuration."""
    columns = ("test", ">master\n1/s", ">default\n1/s", ">ratio", ">default with\nreplicas 1/s")
    return output.table(
        f"Throughput of {result.master} and of a server in default configuration,\n"
        "alone and with replicas (medians; ±: difference between rounds)",
        (*columns, ">ratio", ">±\n%", ">master\np99 ms", ">default\np99 ms"),
        (
            (
                comparison.test,
                f"{comparison.master.per_second:,.0f}",
                f"{comparison.vendor.per_second:,.0f}",
                f"{comparison.ratio:.2f}",
                f"{comparison.replicated.per_second:,.0f}",
                f"{comparison.replicated_ratio:.2f}",
                f"{comparison.spread:.0%}".removesuffix("%"),
                f"{comparison.master.p99_ms:.2f}",
                f"{comparison.vendor.p99_ms:.2f}",
            )
            for comparison in result.comparisons
        ),
    )
