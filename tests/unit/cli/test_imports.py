"""Listing tasks must be fast: each completion waits for it."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from redis_ha.templates import PROJECT

SLOW = ("jinja2", "pydantic", "fabric", "paramiko", "docker", "redis", "jsonschema")


@pytest.fixture(scope="module")
def imported() -> set[str]:
    """Return every module that listing the tasks imports."""
    command = ("-X", "importtime", "-m", "redis_ha.cli.program", "--search-root", str(PROJECT))
    result = subprocess.run(
        (sys.executable, *command, "--list"), capture_output=True, text=True, check=True
    )
    return set(re.findall(r"\| +([\w.]+)$", result.stderr, re.MULTILINE))


def test_task_list_imports_no_slow_library(imported: set[str]) -> None:
    assert {"invoke", "redis_ha.cli.host"} <= imported
    assert imported & set(SLOW) == set()


@pytest.mark.slow
def test_modules_of_tasks_are_compiled_once(tmp_path: Path) -> None:
    variables = {"PYTHONPYCACHEPREFIX": str(tmp_path), "PYTHONDONTWRITEBYTECODE": ""}
    command = ("-m", "redis_ha.cli.program", "--search-root", str(PROJECT), "schema", "--keys")
    subprocess.run((sys.executable, *command), check=True, env=os.environ | variables)
    assert [*tmp_path.rglob("schema.*.pyc")]
