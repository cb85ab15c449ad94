import os
import threading
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import IO

import pytest

from redis_ha import state
from redis_ha.errors import RedisHaError, Unwritable


def mode(path: Path) -> int:
    return path.stat().st_mode & 0o777


def test_state_folder_is_private(own_state: Path) -> None:
    folder = state.folder("default", "local")
    assert folder == own_state / "default/local"
    assert [mode(path) for path in (own_state, folder.parent, folder)] == [0o700] * 3


def test_open_state_folder_becomes_private(own_state: Path) -> None:
    state.folder("default", "local").chmod(0o755)
    assert mode(state.folder("default", "local")) == 0o700


def test_private_file_is_created_with_its_mode(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    modes = []

    def replace(draft: Path, target: Path) -> Path:
        modes.append(mode(draft))
        os.rename(draft, target)  # noqa: PTH104 - this is what is replaced
        return target

    monkeypatch.setattr(Path, "replace", replace)
    state.write_private(tmp_path / "file", "text")
    assert modes == [0o600]
    assert (tmp_path / "file").read_text() == "text"


def test_error_on_a_full_disk_has_the_path(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(*_: object, **__: object) -> IO[str]:
        return Path("/dev/full").open("w", encoding="utf-8")

    target = tmp_path / "file"
    target.write_text("old")
    monkeypatch.setattr("os.fdopen", full)
    words = f"^cannot write {target}: No space left on device; fix this"
    with pytest.raises(Unwritable, match=words):
        state.write_private(target, "new")
    assert [path.read_text() for path in tmp_path.iterdir() if path.is_file()] == ["old"]


def test_private_file_replaces_an_open_one(tmp_path: Path) -> None:
    target = tmp_path / "file"
    target.write_text("old")
    target.chmod(0o644)
    state.write_private(target, "new")
    assert (target.read_text(), mode(target)) == ("new", 0o600)
    assert list(tmp_path.glob(".file*")) == []


def test_second_command_is_refused(tmp_path: Path) -> None:
    refused: list[str] = []

    def second() -> None:
        with pytest.raises(RedisHaError) as caught, state.exclusive(tmp_path):
            pytest.fail("it got in")
        refused.append(str(caught.value))

    with state.exclusive(tmp_path):
        thread = threading.Thread(target=second)
        thread.start()
        thread.join()
    assert refused == [
        f"another command is changing this environment ({tmp_path}); wait for it to finish"
    ]
    with state.exclusive(tmp_path):
        pass  # it is free again


def test_provider_is_saved_until_it_is_deleted(own_state: Path) -> None:
    assert state.last_used("default") is None
    state.remember("default", "docker")
    assert state.last_used("default") == "docker"
    assert state.last_used("two-nodes") is None
    state.forget("default", "local")  # another one's
    assert state.last_used("default") == "docker"
    state.forget("default", "docker")
    assert state.last_used("default") is None


def test_fingerprint_is_constant_for_a_checkout(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    here = state.fingerprint("default")
    assert state.fingerprint("default") == here
    assert state.fingerprint("two-nodes") != here
    monkeypatch.setattr(state, "WORKSPACE", Path("/elsewhere"))
    assert state.fingerprint("default") != here


def opened(file: Path) -> str:
    """Open the state as a command does; return its name."""
    file.parent.mkdir(exist_ok=True)
    file.touch()
    name = state.claimed(file.stem, file)
    state.folder(name, "local")
    state.claim(name, file)
    return name


def test_inventories_with_the_same_name_have_different_states(tmp_path: Path) -> None:
    one, other = tmp_path / "one" / "x.toml", tmp_path / "other" / "x.toml"
    assert opened(one) == "x"
    apart = opened(other)
    assert apart.startswith("x-")
    assert [opened(one), opened(other), opened(one)] == ["x", apart, "x"]


def test_second_inventory_keeps_its_nodes_when_the_first_is_deleted(tmp_path: Path) -> None:
    one, other = tmp_path / "one" / "x.toml", tmp_path / "other" / "x.toml"
    opened(one)
    second = opened(other)
    state.remember(second, "local")
    one.unlink()
    assert opened(other) == second


def test_state_without_an_owner_belongs_to_the_inventory(tmp_path: Path) -> None:
    state.folder("x", "local")
    assert opened(tmp_path / "one" / "x.toml") == "x"


def test_moved_inventory_keeps_its_environment(tmp_path: Path) -> None:
    one, moved = tmp_path / "one" / "x.toml", tmp_path / "moved" / "x.toml"
    assert opened(one) == "x"
    one.unlink()
    assert opened(moved) == "x"
    assert opened(one) != "x"


def test_link_to_an_inventory_has_the_same_environment(tmp_path: Path) -> None:
    one = tmp_path / "one" / "x.toml"
    assert opened(one) == "x"
    (tmp_path / "linked").symlink_to(one.parent)
    assert opened(tmp_path / "linked" / "x.toml") == "x"


@pytest.fixture
def sample(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Return an inventory that comes with the program, in a workspace that has none."""
    monkeypatch.setattr(state, "WORKSPACE", tmp_path / "mine")
    monkeypatch.setattr(state, "SAMPLES", tmp_path / "program")
    (tmp_path / "mine" / "inventories").mkdir(parents=True)
    return tmp_path / "program" / "x.toml"


def test_copied_sample_keeps_its_environment(sample: Path, tmp_path: Path) -> None:
    assert opened(sample) == "x"
    assert opened(tmp_path / "mine" / "inventories" / "x.toml") == "x"


def test_sample_does_not_share_its_environment(sample: Path, tmp_path: Path) -> None:
    assert opened(sample) == "x"
    assert opened(tmp_path / "other" / "x.toml") != "x"
    assert opened(sample) == "x"


def test_installation_in_another_folder_keeps_the_environment(
    sample: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    assert opened(sample) == "x"
    monkeypatch.setattr(state, "SAMPLES", tmp_path / "newer")
    assert opened(tmp_path / "newer" / "x.toml") == "x"


def test_name_is_free_after_a_purge(own_state: Path, tmp_path: Path) -> None:
    one, other = tmp_path / "one" / "x.toml", tmp_path / "other" / "x.toml"
    assert opened(one) == "x"
    secrets = own_state / "x" / "local" / "secrets.json"
    secrets.touch()
    state.forget("x", "local")
    assert opened(other) != "x", "something of it is still there"
    secrets.unlink()
    state.forget("x", "local")
    assert opened(tmp_path / "third" / "x.toml") == "x"


def test_renamed_inventory_leaves_an_abandoned_environment(tmp_path: Path) -> None:
    shop, other = tmp_path / "one" / "shop.toml", tmp_path / "other" / "x.toml"
    for file in (shop, other):
        state.remember(opened(file), "local")
    store = shop.rename(shop.with_name("store.toml"))
    assert opened(store) == "store"
    assert state.abandoned(store) == [shop]
    assert state.abandoned(other) == []
    state.forget("shop", "local")
    assert state.abandoned(store) == []


def test_two_threads_can_write_one_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    both_have_written = threading.Barrier(2, timeout=30)
    monkeypatch.setattr(os, "fsync", lambda _: both_have_written.wait())
    write = partial(state.write_private, tmp_path / "file", is_durable=True)
    with ThreadPoolExecutor(2) as pool:
        list(pool.map(write, ("one", "other")))
    assert (tmp_path / "file").read_text() in ("one", "other")
