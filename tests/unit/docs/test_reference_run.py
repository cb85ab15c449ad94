"""Pages show the recorded run; `GOLDEN=write pytest tests/unit/docs` updates them."""

import os
import re
from functools import reduce

import pytest

from redis_ha.templates import PROJECT
from tests.comparison import verdict
from tests.unit.docs import comparison, reference_run
from tests.unit.docs.pages import page

RUN = reference_run.drills()
MEASURED = comparison.MEASURED.read_text("utf-8")
ORDINARY = comparison.ORDINARY.read_text("utf-8")
SHOWN = {
    ("README.md", "comparison"): comparison.headline(MEASURED, ORDINARY),
    ("docs/evidence/README.md", "reference run"): reference_run.results(RUN),
    ("docs/evidence/README.md", "client libraries"): reference_run.libraries(RUN),
    ("docs/results.md", "comparison"): (
        f"{comparison.summary(MEASURED)}\n{comparison.ORDINARY_TITLE}\n\n"
        f"{comparison.ordinary_summary(ORDINARY)}"
    ),
}


@pytest.mark.parametrize(("name", "part"), SHOWN)
def test_page_shows_the_recorded_run(name: str, part: str) -> None:
    place = re.compile(rf"(?<=<!-- {part}: begin -->\n).*?(?=<!-- {part}: end -->)", re.DOTALL)
    text, wanted = page(name).text, f"\n{SHOWN[name, part]}\n"
    if os.environ.get("GOLDEN") == "write":
        text = place.sub(lambda _: wanted, text)
        (PROJECT / name).write_text(text, encoding="utf-8")
    assert place.findall(text) == [wanted]


def test_recorded_run_has_the_conditions_that_the_pages_name() -> None:
    assert {(drill.provider, *drill.versions) for drill in RUN} == {("docker", "8.0.2")}
    assert {(len(drill.rounds), drill.environment["cores"]) for drill in RUN} == {(1, 2)}
    assert {done.load_share for drill in RUN for done in drill.rounds} == {0.1}
    assert {drill.settings["down_after_ms"] for drill in RUN} == {2000}


def test_partial_run_replaces_only_its_rows() -> None:
    def measured(**pauses_s: float) -> str:
        results = {fault: verdict.Result(pause_s) for fault, pause_s in pauses_s.items()}
        return verdict.table(
            [verdict.Comparison(name, verdict.Terms(), one, one) for name, one in results.items()]
        )

    assert comparison.merged(measured(kill=1, hang=2), measured(kill=3)) == measured(kill=3, hang=2)


def test_runs_of_ordinary_clients_add_up_over_the_servers() -> None:
    def measured(server: str, lost: int) -> str:
        proxy = verdict.Result(1, ordinary=verdict.Ordinary(1, 600), server=server)
        plain = verdict.Result(1, ordinary=verdict.Ordinary(1, 500, lost, lost))
        return verdict.ordinary_table([verdict.Comparison("`kill`", verdict.Terms(), proxy, plain)])

    runs = [measured("Redis 7.0", 99), measured("Valkey 9.1, TLS", 2), measured("Redis 7.0", 5)]
    *_, row = comparison.ordinary_summary(reduce(comparison.merged, runs)).splitlines()
    assert row == "| `kill` | Redis 7.0; Valkey 9.1, TLS | 2 | 0 of 1,200 | 7 of 1,000 | 0 | 7 |"


def test_new_comparison_has_one_row_for_each_fault() -> None:
    guarded = verdict.Result(0.1, changes=3, unconfirmed_s=(0.2,))
    plain = verdict.Result(3.1, lost=40, is_stranded=True, changes=4)
    measured = verdict.table([verdict.Comparison("`kill`", verdict.Terms(), guarded, plain)])
    _, _, row, _, sentence = comparison.summary(measured).splitlines()
    assert row == "| `kill` | 0.1 | 3.1 | 0 | 40 | 0.2 | 0.0 |"
    assert sentence.endswith("except these: `kill` (plain).")
