"""Every task and option has a test, and the check of that can fail."""

from importlib import import_module
from pathlib import Path

import pytest
from invoke import Collection, task

from redis_ha.cli import namespace
from tests.options.checklist import covers, record, untested

NEEDS_SYSTEMD = "tests.suites.production.test_monitor_node"


def test_every_task_and_option_has_a_test():
    files = Path(__file__).parent.glob("test_*.py")
    modules = [vars(import_module(f"tests.options.{file.stem}")) for file in files]
    modules.append(vars(import_module(NEEDS_SYSTEMD).TestFromPackage))
    tests = [module[name] for module in modules for name in module if name.startswith("test_")]
    assert untested(namespace(), tests) == set(), "add a test with `@covers` to tests/options"


@task
def example(context, in_place=False):
    pass


@pytest.mark.parametrize(
    ("subjects", "missing"),
    [
        (["up down logs.redis --in-place", "logs.web"], set()),
        (["up down logs.redis --in-place"], {"logs.web"}),
        (["up logs.redis logs.web --in-place", "down"], {"down --in-place"}),
        (["up down --in-place", "logs.redis logs.web"], {"logs --in-place"}),
    ],
)
def test_task_or_option_without_a_test_is_found(subjects, missing):
    logs = Collection("logs", redis=example, web=example)
    tests = [covers(subject)(example.body) for subject in subjects]
    assert untested(Collection(logs, up=example, down=example), tests) == missing


@pytest.mark.parametrize(
    ("line", "status"),
    [("down --purge-data", 0), ("up --purge", 0), ("down -- --purge", 0), ("down --purge", 2)],
)
def test_a_test_fails_unless_it_types_its_subject(line, status):
    record(["down", "--purge"], 0)  # by an earlier test
    test = covers("down --purge")(lambda: record(line.split(), status))
    with pytest.raises(AssertionError, match="--purge"):
        test()


def test_new_task_is_not_covered_by_the_test_of_its_options():
    test = covers("up --in-place", only_options=True)(example.body)
    assert untested(Collection(up=example), [test]) == {"up"}
