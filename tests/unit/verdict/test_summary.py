"""Findings as a short list."""

from redis_ha.errors import Diagnosis
from redis_ha.kinds import Kind
from redis_ha.verdict.summary import problem_lines, warning_lines


def lost(node):
    silence = f"does not answer: {node} is not running"
    return [
        Diagnosis("is down", node, node, kind=Kind.DOWN),
        Diagnosis(silence, f"Sentinel {node}:26379", node, kind=Kind.DOWN),
        Diagnosis("guard is not running", node=node, fix="start it", kind=Kind.UNGUARDED),
    ]


def test_each_kind_has_one_line_and_each_fix_appears_once():
    crash = Diagnosis("has crashed", "c", "c", "start it", Kind.START)
    assert problem_lines([*lost("a"), *lost("b"), crash]) == [
        "a, b are down; Sentinels a:26379, b:26379 do not answer: the node is not running",
        "a, b: guard is not running",
        "c has crashed",
        "fix for a, b, c: start it",
    ]


def test_only_equal_warnings_share_a_line():
    fixes = {"a": "wait", "b": "wait", "c": "restart it"}
    warnings = [Diagnosis("is slow", node, node, fix) for node, fix in fixes.items()]
    assert warning_lines(warnings) == ["each of a, b is slow; wait", "c is slow; restart it"]
