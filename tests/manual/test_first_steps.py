"""The commands of the tutorial and the README work as written, on real nodes."""

import json
import os
import shutil
from collections.abc import Iterable, Iterator
from itertools import chain

import pytest
from redis import Redis

from redis_ha.templates import PROJECT
from tests import periods
from tests.manual.reader import Reader, Step, blocks, steps
from tests.unit.docs.pages import Page, page

TUTORIAL = page("docs/tutorial.md")
NETWORK = f"127.10.{os.getpid() % 250}."
"""In place of the tutorial's: tests of several checkouts may run at the same time."""
SELECT = "export INVOKE_INVENTORY=tutorial.toml INVOKE_PROVIDER=local"


@pytest.fixture
def prepared(reader: Reader) -> Iterator[Reader]:
    """Return a reader who has saved the tutorial's inventory."""
    (inventory,) = blocks(TUTORIAL, "toml")
    (reader.folder / "tutorial.toml").write_text(inventory.replace("127.0.10.", NETWORK))
    yield reader
    if (reader.folder / ".state/tutorial/local").exists():
        reader.run(f"{SELECT}; ./inv down --purge")


def follow(reader: Reader, listed: Iterable[Step]) -> None:
    """Run the steps on the tutorial's set."""
    for step in listed:
        if " failover" in step.command:
            shorten_periods(reader)
        reader.follow_demo([step])


def shorten_periods(reader: Reader) -> None:
    """On a busy machine Sentinels may enter TILT, and a drill does not wait 30 s for its end."""
    secrets = json.loads((reader.folder / ".state/tutorial/local/secrets.json").read_text())
    login = {"username": "operator", "password": secrets["user_operator"]}
    for host in (11, 12, 13):
        with Redis(f"{NETWORK}{host}", 26379, protocol=2, **login) as sentinel:
            sentinel.execute_command("SENTINEL", "DEBUG", *chain(*periods.QUICK.items()))


def test_tutorial(prepared: Reader) -> None:
    follow(prepared, steps(TUTORIAL))
    assert "<svg" in (prepared.folder / "reports/report.html").read_text()
    assert not (prepared.folder / ".state/tutorial/local").exists()


@pytest.mark.night
def test_readme(prepared: Reader) -> None:
    """The tutorial's inventory takes the place of `default`, whose addresses may be in use."""
    up, test, *rest = steps(page("README.md"))
    assert test.command == "./inv test"  # the session `bare_machine` runs it
    follow(prepared, [Step(SELECT), up, *rest])
    assert not (prepared.folder / ".state/tutorial/local").exists()


@pytest.mark.night
@pytest.mark.needs("Docker")
@pytest.mark.timeout(1800)
@pytest.mark.parametrize("reader", ["checkout"], indirect=True)
def test_readme_with_docker(reader: Reader) -> None:
    """Nothing is selected or prepared: `up` finds the engine, and builds the images."""
    up, _test, *rest = steps(page("README.md"))
    for folder in ("docker", "php", "requirements"):  # the reader's copy has only the core
        shutil.copytree(PROJECT / folder, reader.folder / folder, symlinks=True, dirs_exist_ok=True)
    try:
        assert "default is up (docker)" in reader.follow(up)
        reader.follow_demo(rest)
        assert not (reader.folder / ".state/default/docker").exists()
    finally:
        if (reader.folder / ".state/default/docker").exists():
            reader.run("./inv down --purge")


@pytest.mark.parametrize("reader", ["checkout"], indirect=True)
@pytest.mark.parametrize("block", ["$ false", "$ echo 1 lost\n0 kept", "$ ./inv nosuch"])
def test_wrong_page_is_noticed(reader: Reader, block: str) -> None:
    right, wrong = steps(Page("a.md", f"```console\n$ echo 2.5 s ago\n3 s…\n{block}\n```"))
    reader.follow(right)
    with pytest.raises(AssertionError):
        reader.follow(wrong)
