"""What each procedure does to each node, in order. A refactoring leaves these files as they are."""

import os
import re

import pytest

from redis_ha.places import PROJECT
from tests.unit.procedures.table import PROCEDURES

FOLDER = PROJECT / "tests/golden/procedures"
INCIDENTAL = re.compile(r".*: removes \S+\.py\n| \S+\.py\b|\d+ (?=files)")
"""The modules of the guard and their number, which say nothing about the procedure."""


def transcript(fake, procedure):
    start, lines = procedure.prepare(fake), []
    if procedure.check:
        fake.load(start)
        procedure.check(fake)
        lines += ["# --check", *fake.lines]
        for name in fake.world.machines:
            due = [step.step for step in fake.steps if (step.node, step.result) == (name, "due")]
            lines += [f"{name} due: {' '.join(due)}"] if due else []
    fake.load(start)
    procedure.run(fake)
    return INCIDENTAL.sub("", "\n".join([*lines, "# run", *fake.events, ""]))


@pytest.mark.parametrize("name", PROCEDURES)
def test_procedure_matches_its_transcript(empty, name):
    path, text = (
        FOLDER / f"{name.lower().replace(' ', '-')}.txt",
        transcript(empty, PROCEDURES[name]),
    )
    if os.environ.get("GOLDEN") == "write":
        path.write_text(text)
    assert text == path.read_text(), "if that is intended, renew it with GOLDEN=write"
