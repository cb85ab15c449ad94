"""Real local nodes in a project that is renamed and copied."""

import shutil
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from tests.contract import places
from tests.contract.conftest import SUBNET
from tests.contract.places import Checkout

pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]

NODES = "".join(
    f'[[nodes]]\nname = "redis{n}"\nhost = 1{n}\nsentinels = [26379]\nroles = ["redis"]\n'
    for n in "123"
)


def run(project: Path, *words: str) -> str:
    result = Checkout(project, timeout_s=300)(*words, INVOKE_INVENTORY="x", INVOKE_PROVIDER="local")
    assert result.status == 0, result.out + result.err
    return result.out


def with_new_venv(project: Path) -> Path:
    shutil.rmtree(project / ".venv")
    places.make_venv(project)
    return project


def processes_in(folder: Path) -> set[str]:
    pids = set()
    for cwd in Path("/proc").glob("[0-9]*/cwd"):
        with suppress(OSError):
            if cwd.readlink().is_relative_to(folder):
                pids.add(cwd.parent.name)
    return pids


def test_local_nodes_keep_their_data_in_a_renamed_project_and_in_its_copy(tmp_path: Path) -> None:
    first = places.copy_checkout(tmp_path / "first").root
    (first / "inventories/x.toml").write_text(f'[local]\nnetwork = "127.41.{SUBNET}.0/24"\n{NODES}')
    with ExitStack() as cleanup:
        cleanup.callback(lambda: [run(f.parent, "down", "--purge") for f in tmp_path.glob("*/inv")])
        run(first, "up")
        run(first, "connect", "--", "SET", "cart", "original")
        before = processes_in(first)
        moved = with_new_venv(first.rename(tmp_path / "möved it"))
        run(moved, "up")
        assert not before & processes_in(moved)
        assert not [*first.rglob("*.aof")]  # running guards recreate that path for their notes
        run(moved, "down")

        copy = with_new_venv(shutil.copytree(moved, tmp_path / "copy", symlinks=True))
        run(copy, "up")
        assert not processes_in(moved)
        assert run(copy, "connect", "--", "GETSET", "cart", "copy") == "original\n"
        run(copy, "down")

        run(moved, "up")
        run(copy, "down", "--purge")
        assert run(moved, "connect", "--", "GET", "cart") == "original\n"
    assert not processes_in(tmp_path)
