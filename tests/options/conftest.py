"""The command line in this process, with or without the fake set. Files go to an empty folder."""

import os
import shlex
import subprocess
import sys
from contextlib import nullcontext

import pytest

from redis_ha import report, secrets, state
from redis_ha.backup import rdb
from redis_ha.cli import program
from redis_ha.cluster.reading import client
from redis_ha.nodes import environment
from redis_ha.templates import PROJECT
from tests.contract.inv import Result
from tests.options.command_line import checked
from tests.unit.conftest import ROUNDS
from tests.unit.procedures import sets
from tests.unit.procedures.conftest import addresses, empty, in_production  # noqa: F401 - fixtures


@pytest.fixture(autouse=True)
def _empty_folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def own_state(tmp_path, monkeypatch):
    """Hide the state, backups and reports of the checkout, and the caller's variables."""
    for name in [name for name in os.environ if name.startswith(("REDIS_HA_", "INVOKE_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("INVOKE_PROVIDER", "local")
    monkeypatch.setattr(state, "STATE", tmp_path / "state")
    monkeypatch.setattr(rdb, "WORKSPACE", tmp_path)
    monkeypatch.setattr(report, "REPORTS", tmp_path / "reports")
    monkeypatch.setattr(secrets, "ROUNDS", ROUNDS)
    return state.STATE


@pytest.fixture
def inv(own_state, monkeypatch, capsys):
    """Return a function that runs a line in this process, and checks its exit status."""

    def run(line, status=0):
        args = shlex.split(line)
        monkeypatch.setattr(sys, "argv", ["inv", "--search-root", str(PROJECT), *args])
        capsys.readouterr()
        return checked(args, Result(program._run_tasks() or 0, *capsys.readouterr()), status)

    return run


@pytest.fixture
def machines(empty, addresses, monkeypatch):  # noqa: F811 - fixtures
    """Three fake machines without Redis, on which `inv` works."""

    def connect(*args, **options):
        return empty.connect(*args, **options)  # it changes when a set is loaded

    monkeypatch.setattr(environment, "opened", lambda *_, **__: nullcontext(empty.environment))
    monkeypatch.setattr(client, "connect", connect)
    return empty


@pytest.fixture
def fake(machines):
    """A healthy fake set with users and `KEYS`; redis1 is master."""
    return sets.with_users(machines)


@pytest.fixture
def production(in_production, fake):  # noqa: F811 - a fixture
    """The fake set as production servers."""
    return fake


@pytest.fixture
def recipient():
    """Return a public key of `age`; the private one is in the file `key`."""
    subprocess.run(["age-keygen", "-o", "key"], check=True, capture_output=True)
    return subprocess.check_output(["age-keygen", "-y", "key"], text=True).strip()
