"""What the log of each server ends with, and what mends it."""

import pytest

from redis_ha import inventory
from redis_ha.errors import CommandFailed, NotStarted
from redis_ha.nodes import start_failure
from redis_ha.nodes.start_failure import relevant_line
from redis_ha.proc import LATE, Result
from redis_ha.roles.layout import DEFAULT_LAYOUT

TOPOLOGY = inventory.load("default")
REDIS = TOPOLOGY.processes(TOPOLOGY.node("redis1")).named("redis")
AT = "26 Nov 2026 00:20:12.090"
FOLDER = "/var/lib/redis/appendonlydir"

STARTS = {
    "Redis 7": [
        f"1:C {AT} # oO0OoO0OoO0Oo Redis is starting oO0OoO0OoO0Oo",
        f"1:C {AT} # Redis version=7.0.15, bits=64, commit=00000000, just started",
        f"1:C {AT} # Configuration loaded",
        f"1:M {AT} # Server initialized",
        f"1:M {AT} # WARNING Memory overcommit must be enabled!",
    ],
    "Redis 8": [
        f"1:C {AT} * oO0OoO0OoO0Oo Redis is starting oO0OoO0OoO0Oo",
        f"1:C {AT} * Configuration loaded",
        f"1:M {AT} * Server initialized",
    ],
    "Valkey 9": [
        f"1:M {AT} * oO0OoO0OoO0Oo Valkey is starting oO0OoO0OoO0Oo",
        f"1:M {AT} * Running mode=standalone, port=6379.",
        f"1:M {AT} * Server initialized",
    ],
}
SYSTEMD = [
    "redis-server.service: Main process exited, code=exited, status=1/FAILURE",
    "redis-server.service: Failed with result 'exit-code'.",
    "Failed to start redis-server.service - Advanced key-value store.",
]
AOF = (
    "Bad file format reading the append only file appendonly.aof.2.incr.aof: make a backup of your "
    "AOF file, then use ./redis-check-aof --fix <filename.manifest>"
)
RDB = "Internal error in RDB reading offset 0, function at rdb.c:3249 -> Unexpected EOF reading RDB"
SHORT = "Short read or OOM loading DB. Unrecoverable error, aborting now."
CHECKED = "[offset 0] Checking RDB file appendonly.aof.2.base.rdb"
MANIFEST = "Invalid AOF manifest file format"
RULE = "Error loading ACL rule '+nonsense' for the user named 'shop': Unknown command or category"
MISSING = "Unable to obtain the AOF file appendonly.aof.2.incr.aof length. stat: No such file"


@pytest.mark.parametrize("start", STARTS.values(), ids=STARTS)
@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        ([f"1:M {AT} * RDB is base AOF", f"1:M {AT} # {AOF}"], AOF),
        ([f"1:M {AT} # {SHORT}", f"1:M {AT} # {RDB}", CHECKED], RDB),
        ([f"1:M {AT} # >>> 'x'", "", f"1:M {AT} # {MANIFEST}"], MANIFEST),
        ([f"1:M {AT} # {RULE}", f"1:M {AT} # Critical error while loading ACLs. Exiting."], RULE),
    ],
)
def test_last_warning_of_the_last_run_is_the_reason(
    start: list[str], lines: list[str], reason: str
) -> None:
    older = [*start, f"1:M {AT} # something else", *SYSTEMD]
    assert relevant_line([*older, *start, *lines, *SYSTEMD]) == reason


@pytest.mark.parametrize("start", STARTS.values(), ids=STARTS)
def test_log_without_a_warning_gives_its_last_line(start: list[str]) -> None:
    assert relevant_line([*start, f"1:M {AT} * Ready to accept connections"]) == (
        "Ready to accept connections"
    )


@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        (
            [
                *STARTS["Redis 8"],
                "*** FATAL CONFIG FILE ERROR (Redis 8.0.2) ***",
                "Reading the configuration file, at line 3",
                ">>> 'nonsense'",
                "Bad directive or wrong number of arguments",
            ],
            "Reading the configuration file, at line 3 >>> 'nonsense' "
            "Bad directive or wrong number of arguments",
        ),
        (["Error: listen EADDRINUSE 127.0.0.1:8081", "", SYSTEMD[0]], None),
        (["redis.service: Failed at step EXEC spawning /usr/bin/redis-server: No such file"], None),
        ([], ""),
    ],
)
def test_last_line_of_another_program_is_the_reason(lines: list[str], reason: str | None) -> None:
    assert relevant_line(lines) == (lines[0] if reason is None else reason)


class Node:
    """A node whose log holds some lines."""

    layout = DEFAULT_LAYOUT
    name = "redis2"

    def __init__(self, *lines: str, obstacle: str = "") -> None:
        self.lines, self._obstacle = lines, obstacle

    def run(self, *argv: str, sudo: bool = False, check: bool = True, **_: object) -> Result:
        assert (argv[:2], sudo, check) == (("log", "redis"), False, False)
        return Result(argv, 0, "\n".join(self.lines))

    def path(self, absolute: str) -> str:
        return absolute

    def manual_command(self, program: str) -> str:
        return f"sudo {program}"

    def log_command(self, unit: str, lines: int, *, follow: bool) -> tuple[str, ...]:
        assert not follow
        return ("log", unit, str(lines))

    def obstacle(self, unit: str) -> str:
        assert unit == "redis"
        return self._obstacle


ANEW = (
    "only if another node is master and has your data, "
    f"run `sudo mv {FOLDER} /var/lib/redis-damaged` on redis2"
)
CHECK_RDB = f"`sudo redis-check-rdb {FOLDER}/*.base.rdb` on redis2 shows the damage"
FIXES = {
    AOF: f"`sudo redis-check-aof --fix {FOLDER}/appendonly.aof.2.incr.aof` on redis2 truncates it",
    AOF.replace("incr.aof", "base.rdb"): CHECK_RDB,
    RDB: CHECK_RDB,
    SHORT: CHECK_RDB,
    MISSING: f"restore the missing files in {FOLDER} on redis2 from a backup",
    MANIFEST: f"restore the missing files in {FOLDER} on redis2",
}


@pytest.mark.parametrize(("log_line", "fix"), FIXES.items(), ids=[text[:30] for text in FIXES])
def test_damaged_data_have_two_fixes(log_line: str, fix: str) -> None:
    node = Node(f"1:M {AT} # {log_line}")
    words = str(start_failure.start_reason(node, node, REDIS))
    assert words.startswith(f"redis2: redis is not running; its log ends with: {log_line}; ")
    assert fix in words
    assert words.count(ANEW) == 1
    assert "\n" not in words


def test_data_of_a_newer_server_are_not_damaged() -> None:
    node = Node(
        f"1:M {AT} # Can't handle RDB format version 12",
        f"1:M {AT} # Error reading the RDB preamble of the append only file x.base.rdb",
        f"1:M {AT} # Fatal error loading the DB, check server logs. Exiting.",
    )
    words = str(start_failure.start_reason(node, node, REDIS))
    assert (
        "its log ends with: Can't handle RDB format version 12; the data are not damaged" in words
    )
    assert "Install that version on redis2" in words
    assert "`" not in words


@pytest.mark.parametrize(
    "warnings",
    [
        ["Can't open the append-only file appendonly.aof.1.incr.aof: Permission denied"],
        ["Fatal error: can't open the AOF manifest file a.manifest for reading: Permission denied"],
        ["Fatal error loading the DB: Permission denied. Exiting."],
        [
            "Fatal error: can't open the RDB file dump.rdb for reading: Permission denied",
            "Fatal error loading the DB, check server logs. Exiting.",
        ],
    ],
)
def test_files_of_root_are_not_damaged(warnings: list[str]) -> None:
    node = Node(*(f"1:M {AT} # {warning}" for warning in warnings))
    fix = start_failure.start_reason(node, node, REDIS).fix
    assert "`sudo chown -R redis:redis /var/lib/redis/` on redis2" in fix
    assert ANEW not in fix


def test_refusal_of_the_repair_counts_more_than_an_earlier_run() -> None:
    refusal = "Redis must not start: /a b/c.incr.aof has half a transaction at byte 23, and it is"
    node = Node(*STARTS["Redis 8"], f"1:M {AT} # User requested shutdown...", refusal, *SYSTEMD)
    words = str(start_failure.start_reason(node, node, REDIS))
    assert f"its log ends with: {refusal}; " in words
    assert "| sudo dd of='/a b/c.incr.aof' bs=1 seek=23 conv=notrunc` on redis2" in words
    assert ANEW in words


def test_reason_without_a_known_fix_is_reported() -> None:
    node = Node("bind: Address already in use")
    assert str(start_failure.start_reason(node, node, REDIS)) == (
        "redis2: redis is not running; its log ends with: bind: Address already in use"
    )
    silent = Node()
    words = str(start_failure.start_reason(silent, silent, REDIS))
    assert words == "redis2: redis is not running; its log is empty"


def test_reason_of_the_service_manager_comes_first() -> None:
    node = Node("of an earlier run", obstacle="can't find command 'redis-server'")
    assert str(start_failure.start_reason(node, node, REDIS)).endswith(
        " can't find command 'redis-server'"
    )


def test_start_that_times_out_has_no_reason_from_the_log() -> None:
    node = Node()
    late = CommandFailed("redis2", ("systemctl",), LATE, "no response for 60 s")
    with (
        pytest.raises(CommandFailed, match="no response for 60 s"),
        start_failure.start_error(node, node, REDIS),
    ):
        raise late
    with (
        pytest.raises(NotStarted, match="its log is empty"),
        start_failure.start_error(node, node, REDIS),
    ):
        raise CommandFailed("redis2", ("systemctl",), 1, "Job failed. See `systemctl status`")


@pytest.mark.parametrize(
    ("line", "masked"),
    [
        ("requirepass hunter2-hunter2 more", "requirepass ******** more"),
        ("sentinel auth-pass mymaster hunter2-hunter2", "sentinel auth-pass mymaster ********"),
        ("sentinel sentinel-pass hunter2-hunter2", "sentinel sentinel-pass ********"),
        ("primaryauth hunter2-hunter2", "primaryauth ********"),
    ],
)
def test_password_in_a_configuration_error_is_masked(line: str, masked: str) -> None:
    lines = [
        "*** FATAL CONFIG FILE ERROR (Redis 8.0.2) ***",
        "Reading the configuration file, at line 9",
        f">>> '{line}'",
        "wrong number of arguments",
    ]
    assert relevant_line(lines) == (
        f"Reading the configuration file, at line 9 >>> '{masked}' wrong number of arguments"
    )
