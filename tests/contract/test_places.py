"""Checkouts in unusual folders, and terminals with other character sets."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.contract import places
from tests.contract.conftest import SUBNET, one_node, write_inventory
from tests.contract.places import Checkout

pytestmark = pytest.mark.night

FOLDER_NAME = "a b%d'ä"
WITHOUT_CAPABILITIES = ("setpriv", "--bounding-set=-dac_override,-dac_read_search")
"""Runs a command as root to which file modes apply."""


@pytest.fixture(scope="module")
def checkout(tmp_path_factory: pytest.TempPathFactory) -> Checkout:
    return places.copy_checkout(tmp_path_factory.mktemp("places") / FOLDER_NAME)


@pytest.fixture(scope="module")
def idle_options(tmp_path_factory: pytest.TempPathFactory) -> tuple[str, ...]:
    """Return the options of an environment that was never up."""
    return write_inventory(tmp_path_factory.mktemp("idle"), "idle", f"127.11.{SUBNET}.0/24").options


def test_local_nodes_work_in_a_folder_with_special_characters(
    checkout: Checkout, tmp_path: Path
) -> None:
    inv = write_inventory(tmp_path, "odd", f"127.9.{SUBNET}.0/24")
    text = inv.inventory.read_text().replace('roles = ["redis", "commander"]', 'roles = ["redis"]')
    inv.inventory.write_text(text)
    options = ("--provider", "local", "--inventory", str(inv.inventory))
    try:
        up = checkout("up", *options)
        assert up.status == 0, up.err
        check = checkout("provision", "--check", *options)
        assert check.out.endswith(" 0 changed\n"), check.out
        assert checkout("status", *options).status == 0
    finally:
        down = checkout("down", "--purge", *options)
    assert down.status == 0, down.err
    assert not (checkout.root / ".state/odd/local").exists()


def test_inv_works_through_a_link_to_the_checkout(checkout: Checkout, tmp_path: Path) -> None:
    (tmp_path / "link").symlink_to(checkout.root)
    result = Checkout(tmp_path / "link")("--list")
    assert (result.status, result.err) == (0, "")
    assert "Start the nodes, and apply the inventory" in result.out


@pytest.fixture
def read_only(tmp_path: Path) -> Iterator[Checkout]:
    """Return a read-only checkout."""
    checkout = places.copy_checkout(
        tmp_path / "sealed", () if os.geteuid() else WITHOUT_CAPABILITIES
    )
    folders = [checkout.root, *(path for path in checkout.root.rglob("*") if path.is_dir())]
    for folder in folders:
        if not folder.is_symlink():
            folder.chmod(0o555)
    yield checkout
    for folder in folders:
        if not folder.is_symlink():
            folder.chmod(0o755)


def test_list_and_status_work_in_a_read_only_checkout(
    read_only: Checkout, idle_options: tuple[str, ...]
) -> None:
    assert read_only("--list").status == 0
    result = read_only("status", *idle_options)
    assert result.status == 1, result.err
    assert "does not exist yet" in result.error


@pytest.mark.parametrize("words", [("up",), ("down",), ("provision",)])
def test_changes_fail_in_a_read_only_checkout(
    words: tuple[str, ...], read_only: Checkout, idle_options: tuple[str, ...]
) -> None:
    result = read_only(*words, *idle_options)
    assert (result.status, result.out) == (2, "")
    assert "Permission denied" in result.error or "are not running" in result.error
    assert not (read_only.root / ".state").exists()


def test_inv_needs_a_venv_that_it_cannot_create_in_a_read_only_checkout(
    read_only: Checkout,
) -> None:
    read_only.root.joinpath(".venv").chmod(0o755)
    read_only.root.joinpath(".venv/complete").unlink()
    result = read_only("--list")
    assert (result.status, result.out) == (2, "")
    assert result.err.startswith(f"inv: cannot create .venv: {read_only.root} is not writable; ")


NOBODY = 65534


def foreign_files(checkout: Checkout, owner: int) -> list[Path]:
    folders = [checkout.root / name for name in (".state", "reports")]
    files = [path for folder in folders for path in (folder, *folder.rglob("*"))]
    assert {path.name for path in files} >= {"secrets.json", "redis.conf", "one"}
    return [path for path in files if path.lstat().st_uid != owner]


def test_files_that_root_creates_belong_to_the_owner_of_the_checkout(tmp_path: Path) -> None:
    owner = os.geteuid() or NOBODY
    checkout = places.copy_checkout(tmp_path / "theirs")
    for path in (checkout.root, *checkout.root.rglob("*")):
        os.chown(path, owner, -1, follow_symlinks=False)
    inventory = tmp_path / "one.toml"
    inventory.write_text(one_node(f"127.10.{SUBNET}.0/24"))
    options = ("--provider", "local", "--inventory", str(inventory))
    try:
        up = checkout("up", *options)
        assert up.status == 0, up.err
        assert checkout("sentinel", *options).status == 0
        # The servers of root may replace a file in their node's folder after any command.
        node = checkout.root / ".state/one/local/redis1"
        assert node.is_dir()
        assert [path for path in foreign_files(checkout, owner) if node not in path.parents] == []
        assert checkout("down", *options).status == 0
        assert foreign_files(checkout, owner) == []
    finally:
        checkout("down", "--purge", *options)


@pytest.mark.parametrize("redirections", [">&-", "2>&-", ">&- 2>&-", "<&- >&- 2>&-"])
def test_closed_streams_do_not_change_the_exit_status(
    redirections: str, checkout: Checkout, idle_options: tuple[str, ...]
) -> None:
    script = f'"$0" "$@" {redirections}'
    for words, status in ((("--list",), 0), (("nope",), 2), (("status", *idle_options), 1)):
        result = Checkout(checkout.root, ("bash", "-c", script))(*words)
        assert result.status == status, result.err
        assert "Traceback" not in result.err


FULL_DISK = {">/dev/full": "redis-ha: No space left on device\n", ">/dev/full 2>/dev/full": ""}


@pytest.mark.parametrize(("redirections", "error"), FULL_DISK.items(), ids=["stdout", "both"])
@pytest.mark.parametrize("words", [("--list",), ("schema",), ("help", "up")])
def test_a_full_disk_is_a_one_line_error(
    redirections: str, error: str, words: tuple[str, ...], checkout: Checkout
) -> None:
    result = Checkout(checkout.root, ("bash", "-c", f'"$0" "$@" {redirections}'))(*words)
    assert (result.status, result.out, result.err) == (2, "", error)


CHARACTER_SETS = {
    "C": {"LC_ALL": "C"},
    "ASCII": {"PYTHONIOENCODING": "ascii"},
    "no UTF-8": {"LC_ALL": "C", "PYTHONUTF8": "0", "PYTHONCOERCECLOCALE": "0"},
    "Latin-1 locale": {"LC_ALL": "", "LANG": "xx_XX.ISO-8859-1"},
    "Latin-1": {"PYTHONIOENCODING": "iso-8859-1"},
}


@pytest.mark.parametrize("variables", CHARACTER_SETS.values(), ids=CHARACTER_SETS)
def test_messages_are_printed_in_any_character_set(
    variables: dict[str, str], checkout: Checkout, idle_options: tuple[str, ...]
) -> None:
    result = checkout("status", "--inventory", "東.toml", **variables)
    assert (result.status, result.out) == (2, ""), result.err
    assert result.error.endswith(
        "toml: no such inventory; there are default, fast, site, two-nodes"
    )
    status = checkout("status", *idle_options, **variables)
    assert status.status == 1
    assert "does not exist yet" in status.error
