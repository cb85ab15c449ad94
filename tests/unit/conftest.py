"""Every unit test has its own state folder, and ignores the caller's environment variables."""

from pathlib import Path

import pytest
from hypothesis import settings

from redis_ha import secrets, state, wait
from redis_ha.providers import local

settings.register_profile("day", max_examples=50, derandomize=True, deadline=None, database=None)
settings.register_profile(
    "night", settings.get_profile("day"), max_examples=50_000, derandomize=False
)
settings.load_profile("day")

FOREIGN = (
    "DOCKER_HOST",
    "REDIS_HA_CA_BUNDLE",
    "REDIS_HA_REDIS_PASSWORD",
    "REDIS_HA_ROLES",
    "REDIS_HA_SENTINEL_PASSWORD",
    "SSL_CERT_FILE",
    "XDG_RUNTIME_DIR",
)


@pytest.fixture(autouse=True)
def own_state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Hide the real state folder and the caller's environment variables."""
    for variable in FOREIGN:
        monkeypatch.delenv(variable, raising=False)
    runtime = tmp_path / "run"
    runtime.mkdir()
    monkeypatch.setenv("XDG_RUNTIME_DIR", str(runtime))
    monkeypatch.setattr(local, "SHARED", runtime)  # a long path would lead to the real folder
    folder = tmp_path / "state"
    monkeypatch.setattr(state, "STATE", folder)
    return folder


ROUNDS = 4
"""Use the fewest rounds that bcrypt allows, to save time."""


@pytest.fixture(autouse=True)
def _quick_hashes(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(secrets, "ROUNDS", ROUNDS)


@pytest.fixture(autouse=True)
def _quick_looks(monkeypatch: pytest.MonkeyPatch) -> None:
    """Poll at short intervals: doubles are ready at once."""
    for waiting in (wait.poll, wait.wait_until):
        monkeypatch.setitem(waiting.__kwdefaults__ or {}, "interval_s", 0.01)
