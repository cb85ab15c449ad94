from contextlib import nullcontext
from pathlib import Path

import pytest

from redis_ha import inventory, roles
from redis_ha.errors import CommandFailed, NotStarted
from redis_ha.nodes import systemd
from redis_ha.nodes.systemd import SIGNAL, SystemdUnits
from redis_ha.proc import LATE, Result
from redis_ha.roles import sentinel
from redis_ha.roles.process import STOPS_S
from redis_ha.templates import PROJECT
from tests.unit.nodes.doubles import RecordingNode

TOPOLOGY = inventory.load("two-nodes")
PROCESSES = TOPOLOGY.processes(TOPOLOGY.node("redis1"))


HOLD_DOWN = "sudo bash /upload/provision/common/hold-down.sh"
RUNS_SIGNAL = f"sudo bash /upload/{SIGNAL}"
CASES = {
    "start": [
        f"{HOLD_DOWN} off redis.service",
        "removed",
        "sudo systemctl start redis.service",
        "systemctl is-active redis.service",
    ],
    "hold": [f"{HOLD_DOWN} on redis.service", "removed"],
    "kill": [f"{RUNS_SIGNAL} KILL redis.service", "removed"],
    "pause": [f"{RUNS_SIGNAL} STOP redis.service", "removed"],
    "resume": ["sudo systemctl kill --signal=CONT redis.service"],
}


@pytest.mark.parametrize(("verb", "commands"), CASES.items(), ids=CASES)
def test_unit_is_controlled_through_systemctl(verb: str, commands: list[str]) -> None:
    node = RecordingNode()
    getattr(SystemdUnits(node, PROCESSES), verb)("redis")
    assert node.commands == commands


def test_start_of_a_unit_that_waits_for_its_restart_is_repeated() -> None:
    class Waiting(RecordingNode):
        def run(self, *argv, **options):
            result = super().run(*argv, **options)
            return Result(argv, 3, "activating\n") if "is-active" in argv else result

    node = Waiting()
    SystemdUnits(node, PROCESSES).start("redis")
    assert node.commands == [*CASES["start"], *CASES["start"][-2:]]


def test_services_are_killed_together_at_one_time() -> None:
    node = RecordingNode()
    assert SystemdUnits(node, PROCESSES).kill("redis", "sentinel") == 7.5
    assert node.commands[0] == f"{RUNS_SIGNAL} KILL redis.service redis-sentinel.service"


def test_script_is_uploaded_with_its_library() -> None:
    node = RecordingNode()
    SystemdUnits(node, PROCESSES).hold("sentinel")
    assert node.uploaded >= {"provision/common/hold-down.sh", "provision/common/lib.sh"}


@pytest.mark.parametrize(
    ("unit", "name"),
    [
        ("redis", "redis.service"),
        ("sentinel", "redis-sentinel.service"),
        ("sentinel-26380", "redis-sentinel@26380.service"),
    ],
)
def test_unit_names_are_valid_on_debian_and_enterprise_linux(unit: str, name: str) -> None:
    node = RecordingNode()
    SystemdUnits(node, PROCESSES).restart(unit)
    assert node.commands == [f"sudo systemctl restart {name}"]


DEBIAN = "Id=redis-server.service\nLoadState=loaded\nFragmentPath=/lib/redis-server.service\n"
ALIASES = {
    "enabled": DEBIAN,
    "disabled": "Id=redis.service\nLoadState=not-found\nFragmentPath=\n",
    "masked": "Id=redis.service\nLoadState=masked\nFragmentPath=/etc/redis.service\n",
    "of another instance": "Id=shop.service\nLoadState=loaded\nFragmentPath=/etc/shop.service\n",
}


@pytest.mark.parametrize("alias", ALIASES.values(), ids=ALIASES)
def test_unit_is_controlled_by_its_real_name(alias: str) -> None:
    node = RecordingNode()
    node.unit_files = f"{alias}\n{DEBIAN}"
    SystemdUnits(node, PROCESSES).restart("redis")
    assert node.commands == ["sudo systemctl restart redis-server.service"]


def test_log_command_has_every_name_of_a_unit() -> None:
    command = SystemdUnits(RecordingNode(), PROCESSES).log_command("redis", 5, follow=False)
    assert command[-2:] == ("--unit=redis-server.service", "--unit=redis.service")


def test_process_of_another_node_is_unknown() -> None:
    with pytest.raises(KeyError, match="greeter"):
        SystemdUnits(RecordingNode(), PROCESSES).start("greeter")


def test_log_command_reads_the_journal() -> None:
    units = SystemdUnits(RecordingNode(), PROCESSES)
    command = units.log_command("sentinel", 20, follow=False)
    assert " ".join(command) == (
        "sudo -n journalctl --output=cat --lines=20 --unit=redis-sentinel.service"
    )
    assert units.log_command("sentinel", 20, follow=True) == (*command, "--follow")


@pytest.mark.parametrize(
    ("states", "restarts", "active"),
    [
        (["active running"], 5, True),
        (["activating start"], 0, True),
        (["activating start"], 5, True),
        (["activating start", "deactivating stop-post"], 5, False),
        (["activating start-pre"], 0, True),
        (["activating start-pre"], 5, False),
        (["activating start-pre", "activating start", "active running"], 1, True),
        (["activating start-pre", "activating start", "deactivating stop-post"], 5, False),
        (["activating auto-restart"], 5, False),
        (["failed failed"], 0, False),
        (["inactive dead"], 0, False),
    ],
)
def test_unit_is_active_in_these_states(states, restarts, active, monkeypatch) -> None:
    monkeypatch.setattr("redis_ha.nodes.systemd.ATTEMPT_S", 0.3)
    replies = iter(states)

    class Answers(RecordingNode):
        def run(self, *argv: str, sudo: bool = False, check: bool = True, **_: object) -> Result:
            super().run(*argv, sudo=sudo, check=check)
            state, step = next(replies, states[-1]).split()
            return Result(argv, 0, f"ActiveState={state}\nSubState={step}\nNRestarts={restarts}\n")

    assert SystemdUnits(Answers(), PROCESSES).is_active("commander") is active


def test_one_command_reads_several_units() -> None:
    class Answers(RecordingNode):
        def run(self, *argv: str, **_: object) -> Result:
            return Result(argv, 0, "NRestarts=0\nActiveState=failed\n\nActiveState=active\n")

    assert SystemdUnits(Answers(), PROCESSES).active("redis", "commander") == {"commander"}


def test_timer_is_active_without_a_number_of_restarts() -> None:
    class Timer(RecordingNode):
        def run(self, *argv: str, sudo: bool = False, check: bool = True) -> Result:
            super().run(*argv, sudo=sudo, check=check)
            return Result(argv, 0, "ActiveState=active\n")

    assert SystemdUnits(Timer(), PROCESSES).is_active("commander")


@pytest.mark.parametrize("verb", ["start", "restart"])
def test_error_of_a_failed_start_has_the_reason_from_the_journal(verb: str) -> None:
    class Fails(RecordingNode):
        def run(self, *argv: str, sudo: bool = False, check: bool = True, **_: object) -> Result:
            super().run(*argv, sudo=sudo, check=check)
            if argv[:2] == ("systemctl", verb):
                raise CommandFailed("redis1", argv, 1, "Job failed. See `systemctl status`")
            return Result(argv, 0, "Fatal error" if "journalctl" in argv else "")

    units = SystemdUnits(Fails(), PROCESSES)
    with pytest.raises(NotStarted, match=r"^redis1: redis is not running; .*: Fatal error$"):
        getattr(units, verb)("redis")


@pytest.mark.parametrize("verb", ["start", "restart"])
def test_a_start_may_take_as_long_as_loading_the_data(verb: str) -> None:
    class Loads(RecordingNode):
        def run(self, *argv: str, timeout_s: float = 60, **options: bool) -> Result:
            if argv[:2] == ("systemctl", verb) and timeout_s < 300:
                raise CommandFailed("redis1", argv, LATE, "no output")
            return super().run(*argv, **options)

    getattr(SystemdUnits(Loads(), PROCESSES), verb)("redis")


@pytest.mark.parametrize(("pages", "ends"), [((10, 20, 30), True), ((10, 10, 30), False)])
def test_long_start_is_awaited_while_the_memory_grows(pages, ends):
    remaining, verbs = [*pages], []

    class Loads(RecordingNode):
        def run(self, *argv, **options):
            if argv[1] in ("start", "restart") and remaining:
                verbs.append(argv[1])
                raise CommandFailed("redis1", argv, LATE, "no output")
            if "--property=MainPID" in argv:
                return Result(argv, 0, "7")
            if argv == ("cat", "/proc/7/statm"):
                return Result(argv, 0, f"99 {remaining.pop(0)}")
            return super().run(*argv, **options)

    with nullcontext() if ends else pytest.raises((CommandFailed, NotStarted)):
        SystemdUnits(Loads(), PROCESSES).restart("redis")
    assert verbs.count("restart") == 1


@pytest.mark.parametrize("active", [True, False])
def test_resume_ignores_a_stopped_unit(active: bool) -> None:
    class Refuses(RecordingNode):
        def run(self, *argv: str, sudo: bool = False, check: bool = True, **_: object) -> Result:
            super().run(*argv, sudo=sudo, check=check)
            state = "active" if active else "failed"
            return Result(argv, int(argv[1] == "kill"), f"ActiveState={state}\nNRestarts=0\n")

    with pytest.raises(CommandFailed) if active else nullcontext():
        SystemdUnits(Refuses(), PROCESSES).resume("redis")


@pytest.mark.parametrize(
    ("stops_s", "journal", "killed"),
    [
        (0, "redis-server.service: State 'stop-sigterm' timed out. Killing.", True),
        (0, "it took as long to start", False),
        (30, "redis-server.service: State 'stop-sigterm' timed out. Killing.", False),
    ],
)
def test_restart_returns_whether_systemd_killed_the_unit(
    stops_s: float, journal: str, killed: bool, monkeypatch: pytest.MonkeyPatch
) -> None:
    class Says(RecordingNode):
        def run(self, *argv: str, sudo: bool = False, check: bool = True, **_: object) -> Result:
            super().run(*argv, sudo=sudo, check=check)
            return Result(argv, 0, journal if "journalctl" in argv else "")

    monkeypatch.setattr(systemd, "STOPS_S", stops_s)
    assert SystemdUnits(Says(), PROCESSES).restart("redis") is killed


@pytest.mark.parametrize("folder", ["redis", "adopted"])
def test_redis_may_repair_and_load_its_data_for_any_time(folder: str) -> None:
    """Redis is ready after that, and Debian's unit would kill it after 90 s."""
    drop_in = (PROJECT / "files" / folder / "10-redis-ha.conf.j2").read_text()
    assert "\nTimeoutStartSec=infinity\n" in drop_in


def test_sentinels_start_the_same_way_with_every_package() -> None:
    files = [file for file in roles.registry()["sentinel"].files if file.source == sentinel.DROP_IN]
    for file, name in zip(files, ("sentinel", "sentinel-%i"), strict=True):
        start = f"ExecStart=/usr/bin/redis-sentinel /etc/redis/{name}.conf --supervised systemd"
        assert f"\nExecStart=\n{start}" in file.made(inventory.load("default"))


def test_stop_timeouts_are_equal() -> None:
    bound = f"\nTimeoutStopSec={STOPS_S}\n"
    files = [file for role in roles.registry().values() for file in role.files]
    drop_ins = [file for file in files if file.path.endswith(".service.d/10-redis-ha.conf")]
    assert {Path(file.path).parent.name for file in drop_ins} == {
        "redis.service.d",
        "redis-sentinel.service.d",
        "redis-sentinel@.service.d",
    }
    for file in drop_ins:
        is_own = not file.source.startswith("adopted/")  # these keep the limit of their unit
        assert (bound in (PROJECT / "files" / file.source).read_text()) is is_own
    assert f"\nSTOPS_S={STOPS_S}\n" in (PROJECT / "provision/common/services.sh").read_text()
