"""The content of a report, and its texts in every form."""

from random import Random
from typing import Any

import pytest

from redis_ha.cli import drill_tables
from redis_ha.cli.drill_tables import round_line
from redis_ha.drill.record import Drill, parse_drill
from redis_ha.report import compare, junit, markdown, model, phrases
from redis_ha.report.figures import Figures
from redis_ha.report.model import Summary
from tests import drills
from tests.drills import SETTINGS, not_applicable, one_round
from tests.unit.builders import figures

UNSAFE = {**SETTINGS, "min_replicas_to_write": 0}


def drill(*rounds: dict[str, Any], **changes: Any) -> Drill:
    return parse_drill(drills.drill(rounds or [one_round(Random(1))], **changes))


# Matrix


def test_matrix_has_a_column_for_each_provider_and_variant() -> None:
    matrix = model.build_matrix([drill(), drill(), drill(provider="local"), drill(settings=UNSAFE)])
    titles = [column.title for column in matrix.columns]
    assert titles == ["docker", "docker, min_replicas_to_write 0", "local"]
    assert [cell.kind for cell in matrix.rows["kill master"]] == ["valid"] * 3
    assert [number for number, _ in matrix.rows["kill master"][0].drills] == [1, 2]


def test_another_inventory_has_its_own_column() -> None:
    matrix = model.build_matrix([drill(), drill(), drill(inventory="two-nodes")])
    assert [column.title for column in matrix.columns] == ["docker", "docker, two-nodes"]


def test_old_and_new_records_share_a_column() -> None:
    matrix = model.build_matrix([drill(), parse_drill(drills.old_record())])
    assert [column.title for column in matrix.columns] == ["docker"]


def test_cell_of_a_drill_that_is_not_applicable_has_a_reason() -> None:
    matrix = model.build_matrix([parse_drill(not_applicable(fault="partition"))])
    (cell,) = matrix.rows["partition master"]
    assert (cell.kind, cell.result) == ("not applicable", None)
    assert "nothing to cut" in cell.reason


def test_cell_without_drills_is_not_run() -> None:
    matrix = model.build_matrix([drill(), drill(fault="hang", provider="local")])
    assert [[cell.kind for cell in row] for row in matrix.rows.values()] == [
        ["valid", "not run"],
        ["not run", "valid"],
    ]


def test_cell_has_worst_verdict_and_median_of_all_rounds() -> None:
    first = drill(one_round(Random(1), rto_s=3.0))
    second = drill(
        one_round(Random(1), rto_s=4.0), one_round(Random(1), rto_s=None, verdict="invalid")
    )
    (cell,) = model.build_matrix([first, second]).rows["kill master"]
    assert cell.result
    assert (cell.kind, cell.result.recovery_s) == ("invalid", 3.5)
    assert (len(cell.result.rounds), cell.result.unrecovered) == (3, 1)


def test_cell_of_a_comparison_has_no_verdict() -> None:
    comparison = drill(one_round(Random(1), lost=7), comparison=True)
    (cell,) = model.build_matrix([comparison]).rows["kill master"]
    assert cell.result
    assert (cell.kind, cell.result.lost) == ("comparison", 7)


def test_usual_settings_ignore_records_without_them() -> None:
    unsafe = {"settings": {"min_replicas_to_write": 0}}
    old: dict[str, Any] = {"settings": {}}
    usual = model.usual_settings([drill(), drill(), drill(**unsafe), drill(**old), drill(**old)])
    assert usual["min_replicas_to_write"] == 1


# Clients


def test_client_figures_cover_all_rounds() -> None:
    rows = model.client_figures(drill(one_round(Random(1)), one_round(Random(2), lost=5)))
    assert [client.kind for client in rows] == ["sentinel", "unconfirmed", "role", "naive"]
    naive = rows[3]
    assert naive.total("lost") == 5
    assert (naive.median("first_write_s") or 0) < (naive.longest("first_write_s") or 0)
    assert model.client_figures(parse_drill(drills.old_record())) == []


def test_only_drills_with_third_party_clients_are_compared() -> None:
    third_party = drill(clients={"ioredis": "ioredis 5.6.0, Node.js 20.20.2"})
    ((title, clients),) = model.compare_by_fault([drill(), third_party])
    assert title == "kill master on docker"
    assert [client.kind for client in clients] == [
        "sentinel",
        "unconfirmed",
        "role",
        "naive",
    ]
    naive = clients[3]
    assert naive.errors == naive.total("attempted") - naive.total("acknowledged")


def test_gap_text_counts_rounds_without_recovery() -> None:
    recovered, lost = figures(first_write_s=3.0), figures(first_write_s=None)
    assert phrases.gap_text(Figures("ioredis", (recovered, recovered))) == "3.30 s"
    assert phrases.gap_text(Figures("ioredis", (lost, lost))) == "never again"
    text = phrases.gap_text(Figures("ioredis", (recovered, lost)))
    assert text == "3.30 s, never again in 1 of 2"


@pytest.mark.parametrize(
    ("changes", "is_match"),
    [
        ({}, True),
        ({"settings": {**UNSAFE, "min_replicas_max_lag": 10}}, True),
        ({"settings": {**UNSAFE, "quorum": 3}}, False),
        ({"settings": SETTINGS}, False),
        ({"fault": "hang"}, False),
        ({"provider": "local"}, False),
        ({"comparison": False}, False),
        ({"verdict": "not applicable"}, False),
    ],
)
def test_drill_without_safety_has_the_same_setup(changes: dict[str, Any], is_match: bool) -> None:
    other = drill(**{"settings": UNSAFE, "comparison": True, **changes})
    assert (model.without_safety(drill(), [other]) is other) is is_match


def test_safety_costs_have_a_row_for_each_kind_of_client() -> None:
    costs = model.safety_costs(drill(), drill(settings=UNSAFE, comparison=True))
    assert [safe.kind for safe, _ in costs] == ["sentinel", "unconfirmed", "role", "naive"]


# Web clients

PAGES = {
    "statuses": {"200": 90, "503": 3},
    "errors": 3,
    "last_error_s": 3.1,
    "late_errors": 1,
    "logged_out": 2,
    "went_back": 4,
}
LOCKS = {"holds": 50, "doubled": 5, "doubled_s": 1.0}
EDITS = {"saved": 30, "lost": 1, "stale": ["/story-1", "/story-2"], "unserved": []}


def with_visitors(*changes: dict[str, Any], **fields: Any) -> Drill:
    """Return a drill with visitors and a round for each set of changed page results."""
    rounds = []
    for pages in changes:
        result = one_round(Random(1), **fields)
        usual = result["clients"]["sentinel"]
        result["clients"]["php-session"] = {**usual, "pages": {**PAGES, **pages}}
        result["clients"]["php-lock"] = {**usual, "pages": {**PAGES, **pages}, "locks": LOCKS}
        rounds.append(result)
    return drill(*rounds)


def with_edits(**changes: Any) -> Drill:
    """Return a drill with two rounds and all clients of a TYPO3 site."""
    rounds = []
    for _ in range(2):
        result = one_round(Random(1))
        usual = result["clients"]["sentinel"]
        for kind in phrases.TYPO3_KINDS:
            result["clients"][kind] = {**usual, "pages": {**PAGES, "outdated": 1}}
        result["clients"]["typo3-editor"]["edits"] = {**EDITS, **changes}
        rounds.append(result)
    return drill(*rounds)


def terminal_headings(record: Drill) -> list[str]:
    """Return the headings of the last table in the terminal."""
    *_, table = drill_tables.drill_details(record)
    return [str(column.header).replace("\n", " ") for column in table.columns]


def test_results_of_visitors_are_summed_over_rounds() -> None:
    sessions, locks = model.visitor_results(with_visitors({}, {"errors": 9}))
    assert list(sessions.cells) == ["186", "12", "9", "2", "4", "8", "–"]
    assert (locks.kind, locks.counts["doubled"]) == ("php-lock", 10)
    assert [*sessions.counts] == [*phrases.VISITORS]


def test_drill_without_visitors() -> None:
    assert model.visitor_results(drill()) == []
    assert phrases.web_text(drill().rounds[0]) == ""
    assert "--clients" not in phrases.command_line(drill())


def test_every_form_of_the_report_has_the_results_of_visitors() -> None:
    record = with_visitors({})
    text = (
        "; php-session: 3 HTTP errors, 2 logged out, 4 older sessions"
        "; php-lock: 3 HTTP errors, 2 logged out, 4 older sessions, 5 shared locks"
    )
    assert text in round_line(record.rounds[0])
    assert text[2:] in junit.render([with_visitors({}, verdict="invalid")])
    headings = ["client", *phrases.VISITORS.values()]
    assert terminal_headings(record) == headings
    assert f"| {' | '.join(headings)} |" in markdown.render([record])
    assert "--clients php-lock,php-session" in phrases.command_line(record)


def test_results_of_edits_are_summed_over_rounds() -> None:
    results = model.edit_results(with_edits())
    assert results
    assert list(results.cells) == ["60", "2", "10", "4", "0"]
    assert [*results.counts] == [*phrases.EDITS]
    assert model.edit_results(with_visitors({})) is None


def test_every_form_of_the_report_has_the_results_of_edits() -> None:
    record = with_edits()
    text = "; TYPO3: 465 pages, 15 HTTP errors, 10 logged out, 1 of 30 edits lost, 2 stale pages"
    assert text in round_line(record.rounds[0])
    assert terminal_headings(record) == [*phrases.EDITS.values()]
    assert f"| {' | '.join(phrases.EDITS.values())} |" in markdown.render([record])
    assert "--clients typo3-editor,typo3-page,typo3-visitor" in phrases.command_line(record)


def test_comparison_has_the_results_of_web_clients() -> None:
    good = with_visitors({"errors": 0, "logged_out": 0, "went_back": 0})
    (pair,) = compare.compare_runs([good], [with_visitors({})]).pairs
    changes = {change.name: (change.before, change.after, change.word) for change in pair.changes}
    assert changes["HTTP errors"] == ("0", "6", "worse")
    assert changes["logged out"] == ("0", "4", "worse")
    assert changes["shared locks"] == ("5", "5", "same")
    assert [reason.split(": ")[1] for reason in pair.reasons] == [
        "logged out 0 before, 4 now",
        "older sessions 0 before, 8 now",
    ]
    (pair,) = compare.compare_runs([with_edits(lost=0, stale=[])], [with_edits()]).pairs
    assert [reason.split(": ")[1] for reason in pair.reasons] == [
        "edits lost 0 before, 1 now",
        "stale pages 0 before, 2 now",
    ]


# Summary

VALID = drill()
LOSSY = drill(one_round(Random(1), lost=9))
COMPARISON = drill(one_round(Random(1), lost=9), comparison=True)
NOT_APPLICABLE = parse_drill(not_applicable())


def test_summary_has_the_worst_verdict() -> None:
    summary = Summary(tuple(parse_drill(record) for record in drills.twenty()))
    assert summary.verdict == "invalid"
    assert summary.sentence == (
        "20 drills: 2 invalid, 1 unknown, 15 valid, 1 only for comparison, 1 not applicable."
    )
    assert (Summary((VALID, LOSSY)).lost, Summary((VALID, LOSSY)).verdict) == (9, "invalid")


def test_summary_ignores_comparisons_and_drills_that_are_not_applicable() -> None:
    summary = Summary((VALID, COMPARISON, NOT_APPLICABLE))
    assert (summary.verdict, summary.lost, summary.rounds) == ("valid", 0, 1)
    assert summary.acknowledged == VALID.acknowledged


def test_summary_is_unknown_without_verdicts_that_count() -> None:
    summary = Summary((COMPARISON, NOT_APPLICABLE))
    assert summary.verdict == "unknown"
    assert summary.sentence == "No drill has a verdict that counts."


def test_summary_lists_all_versions_and_providers() -> None:
    valkey = drill(versions=["9.1.2"], server="Valkey")
    other = drill(versions=["7.2.4"], provider="local", environment={"cores": 8})
    facts = dict(Summary((VALID, VALID, valkey, other)).facts)
    assert (facts["Redis"], facts["Valkey"]) == ("8.0.2, 7.2.4", "9.1.2")
    assert (facts["provider"], facts["cores"]) == ("docker, local", "2, 8")
    assert "typo3.mode" not in facts
    sites = [drill(settings={"typo3_mode": mode}) for mode in ("proxy", "sentinel")]
    assert dict(Summary(tuple(sites)).facts)["typo3.mode"] == "proxy, sentinel"
