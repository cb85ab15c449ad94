"""Imports change no other library, and slow packages are imported only if a command needs them."""

import re
import subprocess
import sys

import pytest

from redis_ha.templates import PROJECT


def run_python(code: str) -> str:
    """Return the output of code in a new Python."""
    process = subprocess.run(
        (sys.executable, "-c", f"import sys; {code}"), capture_output=True, text=True, check=True
    )
    return process.stdout.strip()


def test_the_package_imports_nothing() -> None:
    code = "before = {*sys.modules}; import redis_ha; print({*sys.modules} - before)"
    assert run_python(code) == "{'redis_ha'}"


def test_the_mocks_of_invoke_work_beside_the_tasks() -> None:
    code = "import redis_ha.cli, invoke; print(invoke.MockContext(run='ok').run('any').stdout)"
    assert run_python(code) == "ok"


STATUS = "redis_ha.recover, redis_ha.verdict.differences, redis_ha.provision.runtime_drift"
"""What `status` imports for the nodes of every provider."""


@pytest.mark.parametrize(
    ("modules", "libraries"),
    [
        (
            "redis_ha.nodes.local, redis_ha.providers.local",
            {"cryptography.hazmat.primitives.serialization", "docker", "fabric"},
        ),
        ("redis_ha.nodes.ssh, redis_ha.providers.docker", {"docker", "requests", "supervisor"}),
    ],
    ids=["local", "docker"],
)
@pytest.mark.slow
def test_status_imports_no_library_of_other_providers(modules: str, libraries: set[str]) -> None:
    code = f"import {STATUS}, {modules}; print({libraries} & {{*sys.modules}})"
    assert run_python(code) == "set()"


IMPORT_OF_A_TEST = re.compile(r"^ *(?:from|import) tests\b[\w. ]*\btest_\w+", re.MULTILINE)


def test_no_test_imports_another() -> None:
    """Put what two test files share into a module of its own, or into `conftest.py`."""
    assert IMPORT_OF_A_TEST.search("from tests.unit.test_wait import clock")
    files = (PROJECT / "tests").rglob("*.py")
    assert [path for path in files if IMPORT_OF_A_TEST.search(path.read_text())] == []
