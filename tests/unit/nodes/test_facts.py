"""A failed command on a node is never taken for an answer."""

from types import SimpleNamespace

import pytest

from redis_ha import proc
from redis_ha.errors import CommandFailed
from redis_ha.nodes import facts


def run_here(*argv, sudo, check):
    return proc.run("env", "LC_ALL=C", *argv, check=check)


NODE = SimpleNamespace(name="redis1", run=run_here)


def test_listing_skips_missing_paths_but_no_other_error(tmp_path):
    assert facts.listing(NODE, "find", f"{tmp_path}/missing", str(tmp_path), "-prune") == [
        str(tmp_path)
    ]
    (tmp_path / "loop").symlink_to("loop")
    with pytest.raises(CommandFailed, match="symbolic links"):
        facts.listing(NODE, "find", f"{tmp_path}/missing", f"{tmp_path}/loop/")


def test_exit_status_says_yes_or_no(tmp_path):
    assert facts.is_true(NODE, "test", "-d", str(tmp_path))
    assert not facts.is_true(NODE, "test", "-f", str(tmp_path))


def test_missing_program_is_absent_but_lists_nothing():
    assert facts.describe(NODE, "no-such-program") is None
    with pytest.raises(CommandFailed):
        facts.listing(NODE, "no-such-program")


@pytest.mark.parametrize("ask", [facts.listing, facts.is_true, facts.describe])
@pytest.mark.parametrize("script", ["exit 124", "kill -9 $$", "echo I/O error >&2; exit 1"])
def test_failure_is_raised(ask, script):
    with pytest.raises(CommandFailed):
        ask(NODE, "sh", "-c", script)
