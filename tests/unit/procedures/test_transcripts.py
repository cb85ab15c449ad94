"""What each procedure does to each node, in order. A refactoring leaves these files as they are."""

import os
import re

import pytest

from redis_ha import state
from redis_ha.places import PROJECT
from tests.unit.procedures.table import PROCEDURES

FOLDER = PROJECT / "tests/golden/procedures"
INCIDENTAL = re.compile(r".*: removes \S+\.py\n| \S+\.py\b|\d+ (?=files)")
"""The modules of the guard and their number, which say nothing about the procedure."""
OF_STEPS = re.compile(r" due \(|^\d+ steps|…$|^nothing was changed;")
"""The progress of a check. The transcript has its due steps in one line for each node."""


def transcript(fake, procedure):
    start, lines = procedure.prepare(fake), []
    if procedure.check:
        fake.load(start)
        procedure.check(fake)
        lines += ["# --check", *(line for line in fake.lines if not OF_STEPS.search(line))]
        for name in fake.world.machines:
            due = re.findall(rf"^{name}: (.+) due \(", "\n".join(fake.lines), re.MULTILINE)
            lines += [f"{name} due: {' '.join(due)}"] if due else []
    fake.load(start)
    procedure.run(fake)
    text = "\n".join([*lines, "# run", *fake.events, ""])
    return INCIDENTAL.sub("", text).replace(str(state.STATE), ".state")


@pytest.mark.parametrize("name", PROCEDURES)
def test_procedure_matches_its_transcript(empty, name):
    path, text = (
        FOLDER / f"{name.lower().replace(' ', '-')}.txt",
        transcript(empty, PROCEDURES[name]),
    )
    if os.environ.get("GOLDEN") == "write":
        path.write_text(text)
    assert text == path.read_text(), "if that is intended, renew it with GOLDEN=write"
