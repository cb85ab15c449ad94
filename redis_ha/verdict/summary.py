"""Findings as a short list for people: a line for each kind, and each fix once."""

from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import replace

from redis_ha.errors import Diagnosis

PLURALS = {"is down": "are down", "does not answer": "do not answer"}
SENTINEL = "Sentinel "


def problem_lines(problems: Sequence[Diagnosis]) -> list[str]:
    """Return a line for each kind of problem, and then one for each fix."""
    kinds = _grouped(problems, lambda problem: problem.kind)
    fixes = _grouped((problem for problem in problems if problem.fix), lambda problem: problem.fix)
    return [
        *("; ".join(map(_statement, _grouped(kind, _wording))) for kind in kinds),
        *map(_fix, fixes),
    ]


def warning_lines(warnings: Sequence[Diagnosis]) -> list[str]:
    """Return a line for each warning with its fix. Nodes with the same warning share the line."""
    groups = _grouped(warnings, lambda warning: (_wording(warning), warning.fix))
    return [str(Diagnosis(_statement(group), fix=group[0].fix)) for group in groups]


def _grouped(
    findings: Iterable[Diagnosis], key: Callable[[Diagnosis], Hashable]
) -> list[list[Diagnosis]]:
    groups: dict[Hashable, list[Diagnosis]] = {}
    for finding in findings:
        groups.setdefault(key(finding), []).append(finding)
    return [*groups.values()]


def _wording(finding: Diagnosis) -> tuple[str, bool, bool]:
    """Return what two findings must have in common to share a sentence."""
    problem = finding.problem.replace(f": {finding.node} is ", ": the node is ")
    return problem, bool(finding.server), bool(finding.node)


def _statement(same: Sequence[Diagnosis]) -> str:
    """Return one sentence for a problem that several servers or nodes have."""
    first, problem = same[0], _wording(same[0])[0]
    subjects = [*dict.fromkeys(finding.server or finding.node for finding in same)]
    if len(subjects) == 1:
        return first.statement
    names = ", ".join(subjects)
    if not first.server:
        return replace(first, node=names, problem=problem).statement
    if all(subject.startswith(SENTINEL) for subject in subjects):
        names = f"Sentinels {names.replace(SENTINEL, '')}"
    verb, colon, reason = problem.partition(":")
    if verb in PLURALS:
        return f"{names} {PLURALS[verb]}{colon}{reason}"
    return f"each of {names} {problem}"


def _fix(same: Sequence[Diagnosis]) -> str:
    subjects = dict.fromkeys(filter(None, (problem.server or problem.node for problem in same)))
    return f"fix for {', '.join(subjects)}: {same[0].fix}" if subjects else f"fix: {same[0].fix}"
