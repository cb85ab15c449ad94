"""The task `doctor`: missing programs and risky settings."""

from __future__ import annotations

from typing import TYPE_CHECKING

from rich.text import Text

from redis_ha.cli.effects import read_only
from redis_ha.cli.output import coloured, print_json, show, table, verdict
from redis_ha.cli.task import TaskGroup, existing_set, server_task
from redis_ha.errors import CheckFailed
from redis_ha.finding import Finding, Requirement, Severity, failures

if TYPE_CHECKING:
    from collections.abc import Iterable

    from rich.table import Table

    from redis_ha.cluster.judging.existing import ExistingSet
    from redis_ha.nodes.environment import Environment


@server_task(TaskGroup.ENVIRONMENT, help={"json": "print the findings as JSON"})
@read_only()
def doctor(environment: Environment, json: bool = False) -> None:
    """Find missing programs and risky settings.

    Each finding comes with a better value or a command.
    Exit status 1 if something is missing or wrong, or the set is not healthy.
    """
    from redis_ha.doctor import run
    from redis_ha.monitor.setup import open_steps, setup_notes

    if servers := existing_set(environment):
        _examine_existing(servers, json=json)
        return
    found = run.examine_environment(environment)
    snapshot, of_set = (found.snapshot, run.verdict_checks(found)) if found else (None, [])
    requirements = run.doctor_report(environment, snapshot)
    findings = run.examine_settings(environment, snapshot)
    if snapshot and snapshot.master:
        findings += setup_notes(environment.without(snapshot.stopped))
        findings += open_steps(environment)
    missing = dict.fromkeys(f"missing: {item.name}" for item in requirements if item.is_blocking)
    problems = "; ".join(
        [*missing, *map(str, found.problems if found else ()), *failures(findings)]
    )
    if json:
        _print_record([*requirements, *of_set], findings)
    else:
        verdict(problems or all_clear(findings), good=not problems)
        if of_set:
            show(requirements_table("Servers", of_set))
        needed = [item for item in requirements if item.needed]
        show(requirements_table(f"Needed by {environment.choice.name} nodes", needed))
        if findings:
            show(settings_table(findings))
        hidden = (*run.FOR_TESTS, "vagrant")
        others = [item for item in requirements if not item.needed and item.name not in hidden]
        show(requirements_table("For other providers and individual commands", others))
    if problems:
        raise CheckFailed(problems)


def all_clear(findings: Iterable[Finding]) -> str:
    """Return the verdict without problems. It lists risky settings, which are not failures."""
    risky = dict.fromkeys(one.setting for one in findings if one.severity == Severity.RISKY)
    caveat = f"; risky: {', '.join(risky)}" if risky else ""
    return f"nothing is missing, no setting is wrong{caveat}"


def _examine_existing(environment: ExistingSet, *, json: bool) -> None:
    """Report whether existing servers could fail over now, and which settings are risky."""
    from redis_ha.doctor import existing, run
    from redis_ha.verdict.read import read_verdict

    found = read_verdict(environment)
    failover = Requirement("able to fail over", found.is_ready, found.failover_text, True, "")
    _, *checks = run.verdict_checks(found)
    checks += existing.doctor_report(environment, found.snapshot)
    findings = existing.examine_settings(environment, found.snapshot)
    if json:
        _print_record([failover, *checks], findings)
    else:
        verdict(found.failover_line, good=found.is_ready)
        show(requirements_table("Servers", checks))
        if findings:
            show(settings_table(findings))
    problems = [] if found.is_ready else [found.failover_line]
    problems += [*(problem.statement for problem in found.problems), *failures(findings)]
    if problems:
        raise CheckFailed("; ".join(problems))


def _print_record(checks: Iterable[Requirement], findings: Iterable[Finding]) -> None:
    print_json([*(item.as_json() for item in checks), *(item.as_json() for item in findings)])


def requirements_table(title: str, requirements: Iterable[Requirement]) -> Table:
    """Return a row for each program or resource of this machine."""
    rows = []
    for requirement in requirements:
        style = "green" if requirement.ok else "red" if requirement.is_blocking else "yellow"
        state = Text("ok" if requirement.ok else "no", style=style)
        rows.append((state, requirement.name, requirement.detail, requirement.mend))
    return table(title, ("", "name", "found", "fix"), rows)


def settings_table(findings: Iterable[Finding]) -> Table:
    """Return a row for each setting that should change: its value, a better one, and why."""
    rows = []
    for finding in findings:
        place = f"\n({finding.where})" if finding.where else ""
        values = f"{finding.setting}: {finding.now}\nbetter: {finding.better}{place}"
        rows.append((coloured(finding.severity), values, finding.why))
    return table("Settings", ("", "setting and better value", "why"), rows)
