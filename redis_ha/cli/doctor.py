"""The task `doctor`: missing programs and risky settings."""

from __future__ import annotations

from typing import TYPE_CHECKING

from rich.text import Text

from redis_ha.cli.output import coloured, print_json, show, table, verdict
from redis_ha.cli.task import TaskGroup, existing_set, server_task
from redis_ha.doctor.finding import FAILOVER, WARNING, Finding, Requirement, failures
from redis_ha.errors import CheckFailed

if TYPE_CHECKING:
    from collections.abc import Iterable

    from rich.table import Table

    from redis_ha.cluster.existing import ExistingSet
    from redis_ha.nodes.environment import Environment


@server_task(TaskGroup.ENVIRONMENT, help={"json": "print the findings as JSON"})
def doctor(environment: Environment, json: bool = False) -> None:
    """Find missing programs and risky settings.

    Each finding comes with a better value or a command.
    Exit status 1 if something is missing or wrong.
    """
    from redis_ha.doctor import run

    if servers := existing_set(environment):
        _examine_existing(servers, json=json)
        return
    snapshot = run.examine_environment(environment)
    requirements = run.doctor_report(environment, snapshot)
    findings = run.examine_settings(environment, snapshot)
    missing = [f"missing: {item.name}" for item in requirements if item.is_blocking]
    problems = "; ".join([*dict.fromkeys(missing), *failures(findings)])
    if json:
        print_json(
            [*(item.as_json() for item in requirements), *(item.as_json() for item in findings)]
        )
    else:
        verdict(problems or "nothing is missing, no setting is wrong", good=not problems)
        needed = [item for item in requirements if item.needed]
        of_set = [item for item in requirements if item.name in (FAILOVER, WARNING)]
        others = [item for item in requirements if not item.needed and item not in of_set]
        if of_set:
            show(requirements_table("Servers", of_set))
        show(requirements_table(f"Needed by {environment.choice.name} nodes", needed))
        if findings:
            show(settings_table(findings))
        show(requirements_table("For other providers and single commands", others))
    if problems:
        raise CheckFailed(problems)


def _examine_existing(environment: ExistingSet, *, json: bool) -> None:
    """Say whether a failover of existing servers would work now, and what is unwise."""
    from redis_ha.doctor import existing

    checks, findings = existing.examine(environment)
    failover, *others = checks
    verb = "would work now" if failover.ok else "would not work now"
    text = f"a failover {verb}: {failover.detail}"
    problems = [check.detail for check in others if check.is_blocking] + failures(findings)
    if json:
        print_json([*(item.as_json() for item in checks), *(item.as_json() for item in findings)])
    else:
        verdict(text, good=failover.ok)
        show(requirements_table("Servers", others))
        if findings:
            show(settings_table(findings))
    if problems or not failover.ok:
        raise CheckFailed("; ".join([*([] if failover.ok else [text]), *problems]))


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
