"""The translation of command lines for Invoke, and the messages about wrong ones."""

import pytest

from redis_ha import roles
from redis_ha.cli.parser import GLOBAL_OPTIONS, OTHER_TOOLS
from redis_ha.errors import RedisHaError
from tests.unit.cli.lines import read


@pytest.mark.parametrize(
    ("typed", "parsed"),
    [
        ("shell redis1", "shell --node redis1"),
        ("shell", "shell"),
        ("shell --provider local", "shell --provider local"),
        ("shell --provider local redis2", "shell --provider local --node redis2"),
        ("render redis2 --provider local", "render --node redis2 --provider local"),
        ("status", "status"),
        ("status --config up down", "status down"),
        ("failover hang", "failover --fault hang"),
        ("failover hang redis2 --rounds 2", "failover --fault hang --target redis2 --rounds 2"),
        ("failover --fault hang redis2", "failover --fault hang --target redis2"),
        ("failover --load=0.5 hang", "failover --load 0.5 --fault hang"),
        ("drill kill,hang", "drill --faults kill,hang"),
        ("switchover redis2", "switchover --to redis2"),
        ("logs redis", "logs.redis"),
        ("logs redis --lines 5", "logs.redis --lines 5"),
        ("provision redis --check", "provision.redis --check"),
        ("provision", "provision"),
        ("engine install", "engine.install"),
        ("report reports/x", "report --from reports/x"),
        ("report compare a b", "report.compare --before a --after b"),
        ("report.compare a b", "report.compare --before a --after b"),
        ("report.compare --before a --after b", "report.compare --before a --after b"),
        ("judge -", "judge --folder -"),
        ("shell redis1 status", "shell --node redis1 status"),
        ("up failover down --purge", "up failover down --purge"),
        ("failover switchover", "failover --fault switchover"),
        ("failover switchover all", "failover --fault switchover --target all"),
        ("failover hang switchover", "failover --fault hang switchover"),
        ("failover --rounds 2 switchover", "failover --rounds 2 switchover"),
        ("drill switchover", "drill --faults switchover"),
        ("switchover status", "switchover status"),
        ("provision --check sentinel", "provision --check sentinel"),
        ("failover -e switchover", "failover --fault switchover"),
        ("up -y", "up --yes"),
        ("logs.redis -f", "logs.redis --follow"),
        ("", ""),
    ],
)
def test_line_is_translated_for_invoke(typed: str, parsed: str) -> None:
    assert read(typed) == parsed


@pytest.mark.parametrize(
    ("typed", "message"),
    [
        ("stauts", "unknown task `stauts` (did you mean `status`?); `./inv` lists all tasks"),
        (
            "restore a.rdb b.rdb",
            "`restore` takes one FILE, and `b.rdb` is not a task; `./inv` lists all tasks",
        ),
        ("start", "unknown task `start` (did you mean `up`?); `./inv` lists all tasks"),
        (
            "destroy",
            "unknown task `destroy` (did you mean `down --purge`?); `./inv` lists all tasks",
        ),
        ("version", "unknown task `version` (did you mean `--version`?); `./inv` lists all tasks"),
        ("logs -f redis", "options follow the second word of `logs`: `./inv logs redis -f`"),
        (
            "up site",
            "unknown task `site` (did you mean `up --inventory site`?); `./inv` lists all tasks",
        ),
        (
            "up --dry-run",
            "`up` has no option `--dry-run` (did you mean `provision --check`?); "
            "see `./inv help up`",
        ),
        ("up -f", "`-f` needs a value"),
        (
            "connect SET a b",
            "unknown task `a`; put a command after `--`: `./inv connect -- COMMAND`",
        ),
        ("zzz", "unknown task `zzz`; `./inv` lists all tasks"),
        ("status redis1", "unknown task `redis1`; `./inv` lists all tasks"),
        ("log redis", "unknown task `log` (did you mean `logs`?); `./inv` lists all tasks"),
        (
            "logs",
            f"`logs` needs a second word: {' or '.join(roles.BUILT_IN)}",
        ),
        (
            "logs sentinels",
            "unknown task `logs sentinels` (did you mean `sentinel`?); "
            "choose from redis, sentinel, guard, commander, proxy, web, typo3, site, monitor",
        ),
        (
            "failover --falut kill",
            "`failover` has no option `--falut` (did you mean `--fault`?); "
            "see `./inv help failover`",
        ),
        (
            "logs redis --colour",
            "`logs.redis` has no option `--colour`; see `./inv help logs.redis`",
        ),
        (
            "--provider local status",
            "unknown global option `--provider`; put it after the task; `./inv` lists all tasks",
        ),
        (
            "--hlep",
            "unknown global option `--hlep` (did you mean `--help`?); `./inv` lists all tasks",
        ),
        ("failover --fault", "`--fault` needs a value: --fault FAULT"),
        ("failover hang --fault kill", "`--fault` is given twice"),
        ("status --json=yes", "`--json` takes no value"),
    ],
)
def test_wrong_line_is_refused_with_suggestion(typed: str, message: str) -> None:
    with pytest.raises(RedisHaError) as error:
        read(typed)
    assert str(error.value) == message


@pytest.mark.parametrize("line", OTHER_TOOLS.values())
def test_hint_for_a_word_of_another_tool_is_a_valid_line(line: str) -> None:
    assert line in GLOBAL_OPTIONS or read(line.partition(" -- ")[0])
