"""`run` and `logs`: commands and logs of the nodes."""

import subprocess
from datetime import datetime

from redis_ha.cluster.reading.logs import DATE
from tests.contract.inv import COMMAND, Inv


def test_run_passes_arguments_unchanged_to_every_node(inv: Inv) -> None:
    result = inv("run", "--", "printf", "%s|", "a b", "$HOME", "it's")
    assert result.status == 0, result.err
    assert [line.split("│", 1)[1].strip() for line in result.out.splitlines()] == [
        "a b|$HOME|it's|"
    ] * 4


def test_run_on_one_node_passes_stdin(inv: Inv) -> None:
    result = subprocess.run(
        [*COMMAND, "run", *inv.options, "--node", "redis1", "--", "cat"],
        input="hello\n",
        capture_output=True,
        text=True,
        timeout=60,
        check=True,
    )
    assert result.stdout.split("│")[1:] == [" hello\n"]


def test_run_on_all_nodes_has_an_empty_stdin(inv: Inv) -> None:
    result = inv("run", "--", "cat")
    assert (result.status, result.out) == (0, "")


def test_run_of_a_failing_command_exits_with_1_and_names_the_node(inv: Inv) -> None:
    result = inv("run", "--node", "redis1", "--", "false")
    assert result.status == 1
    assert result.error == "redis-ha: `false` failed on redis1 (status 1)"


def test_logs_merge_all_nodes_by_time(inv: Inv) -> None:
    result = inv("logs.sentinel", "--lines", "20")
    assert result.status == 0
    lines = [line.split() for line in result.out.splitlines()]
    stamps = [" ".join(words[2:6]) for words in lines if words[1].endswith(":X")]
    assert stamps == sorted(stamps, key=lambda stamp: datetime.strptime(stamp, DATE))
    assert {words[0] for words in lines} == {"redis1", "redis2", "redis3"}
