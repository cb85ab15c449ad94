"""The table of earlier releases, and the turns that they take."""

import re

from redis_ha import __version__
from redis_ha.templates import PROJECT
from tests import earlier_releases
from tests.earlier_releases import COMMITS, LAST, in_turn


def test_table_has_each_earlier_release_of_the_changelog():
    changelog = (PROJECT / "CHANGELOG.md").read_text(encoding="utf-8")
    sections = dict(re.findall(r"^## (\S+)\n\n(?:Commit (\w+))?", changelog, re.MULTILINE))
    earlier = [name for name in reversed(sections) if name not in ("Unreleased", __version__)]
    assert earlier == [*COMMITS][: len(earlier)]
    assert [name for name in earlier if not COMMITS[name].startswith(sections[name] or "-")] == []


def test_each_night_takes_the_last_release_and_another_older_one(monkeypatch):
    nights = []
    for day in range(len(COMMITS) - 1):
        monkeypatch.setattr(earlier_releases, "DAY", day)
        nights.append([case.values[0] for case in in_turn() if not case.marks])
    assert {(len(night), night[-1]) for night in nights} == {(2, LAST)}
    assert {release for night in nights for release in night} == {*COMMITS}


def test_release_run_takes_all_releases_since_the_first_with_a_feature():
    cases = in_turn("0.8.0")
    assert [case.values[0] for case in cases] == [*COMMITS][7:]
    assert {mark.name for case in cases for mark in case.marks} == {"release"}
