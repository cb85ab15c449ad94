"""Imports change no other library, and slow packages are imported only if a command needs them."""

import subprocess
import sys

import pytest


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


STATUS = "redis_ha.recover, redis_ha.doctor.differences, redis_ha.provision.observed"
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
def test_status_imports_no_library_of_other_providers(modules: str, libraries: set[str]) -> None:
    code = f"import {STATUS}, {modules}; print({libraries} & {{*sys.modules}})"
    assert run_python(code) == "set()"
