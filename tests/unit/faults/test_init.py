"""Every fault injects and heals."""

import json
from dataclasses import replace

import pytest

from redis_ha import faults, inventory, journal, recover
from redis_ha.errors import NotApplicable, RedisHaError, Unreachable
from redis_ha.faults import FAULTS, inject, named
from redis_ha.faults import target as faults_target
from redis_ha.faults.target import Target
from redis_ha.nodes.environment import Environment
from redis_ha.wait import now_s
from tests.unit import builders
from tests.unit.faults.doubles import Blows, environment

OTHERS = "--others 10.0.0.12,10.0.0.13"
CUT = "network.sh cut " + OTHERS
# the steps on redis1, the master: those of the injection, then those of healing
STEPS: dict[str, tuple[list[str], list[str]]] = {
    "kill": (["hold redis", "kill redis"], ["start redis"]),
    "hang": (["pause redis"], ["resume redis"]),
    "flap": (["hold redis", "kill redis", "start redis"], ["start redis"]),
    "crash": (["crash redis"], ["start redis"]),
    "host": (
        ["hold redis", "hold sentinel", "kill redis sentinel"],
        ["start redis", "start sentinel"],
    ),
    "sentinel-kill": (["hold sentinel", "kill sentinel"], ["start sentinel"]),
    "sentinel-hang": (["pause sentinel"], ["resume sentinel"]),
    "power": (["close"], ["start redis", "start sentinel"]),
    "cold-start": (["close"], ["start redis", "start sentinel"]),
    "partition": (["network.sh arm", CUT], ["network.sh heal"]),
    "partition-in": (["network.sh arm", f"{CUT} --direction in"], ["network.sh heal"]),
    "partition-out": (["network.sh arm", f"{CUT} --direction out"], ["network.sh heal"]),
    "partition-sentinel": (["network.sh arm", f"{CUT} --ports 26379"], ["network.sh heal"]),
    "loss": (["network.sh arm", f"{CUT} --percent 10"], ["network.sh heal"]),
    "disk-full": (
        ["hold redis", "disk.sh mount", "disk.sh fill"],
        ["disk.sh empty", "start redis", "disk.sh look", "disk.sh unmount"],
    ),
}
STEPS["partition-groups"] = STEPS["partition-web"] = STEPS["partition"]
ON_REPLICAS = {"replicas-gone"}
PLANNED = {  # they need a real cluster
    "switchover",
    "rolling-restart",
    "sentinel-failover",
    "setting",
    "setting-restart",
    "upgrade",
    "restore",
}


@pytest.fixture(autouse=True)
def _no_sleep(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("time.sleep", lambda _: None)


def scene_of(built: Environment, name: str, spec: str = "", number: int = 0) -> Target:
    kind = named(name)
    return faults_target.make_target(built, spec or kind.target, kind.affects, "redis1", number)


def entries(built: Environment) -> list[str]:
    """Return the kinds of the entries in the journal."""
    files = (built.folder / journal.FOLDER).glob("*.json")
    return [json.loads(file.read_text())["kind"] for file in files]


def test_every_fault_has_steps() -> None:
    assert STEPS.keys() | ON_REPLICAS | PLANNED == FAULTS.keys()


@pytest.mark.parametrize("name", STEPS)
def test_fault_is_injected_and_healed(name: str) -> None:
    blows = Blows()
    target = scene_of(environment(blows), name)
    before_s = now_s()
    with inject(name, target) as at_s:
        assert before_s <= at_s <= now_s()
        assert blows.of("redis1") == STEPS[name][0]
        assert set(entries(target.environment)) <= recover.KINDS.keys()
        assert entries(target.environment)
    assert blows.of("redis1") == [*STEPS[name][0], *STEPS[name][1]]
    assert not entries(target.environment)


def test_replicas_gone_spares_master() -> None:
    blows = Blows()
    with inject("replicas-gone", scene_of(environment(blows), "replicas-gone")):
        assert blows.of("redis1") == []
        for name in ("redis2", "redis3"):
            assert blows.of(name) == ["hold redis", "kill redis"]
    assert [blows.of(name)[-1] for name in ("redis2", "redis3")] == ["start redis"] * 2


@pytest.mark.parametrize("name", STEPS)
def test_fault_heals_on_interrupt(name: str) -> None:
    blows = Blows()
    with pytest.raises(KeyboardInterrupt), inject(name, scene_of(environment(blows), name)):
        raise KeyboardInterrupt
    assert blows.of("redis1") == [*STEPS[name][0], *STEPS[name][1]]


@pytest.mark.parametrize("name", STEPS)
@pytest.mark.parametrize("step", [0, -1])
def test_fault_heals_after_failed_injection(name: str, step: int) -> None:
    broken, healed = STEPS[name]
    blows = Blows(fails=f"redis1: {broken[step]}")
    target = scene_of(environment(blows), name)
    with pytest.raises(Unreachable), inject(name, target):
        pytest.fail("the injection did not fail")
    assert blows.of("redis1")[-1] == healed[-1]
    heals_by_same_step = broken[step] in healed
    assert bool(entries(target.environment)) is heals_by_same_step


ON_EVERY_TARGET = [name for name in STEPS if name not in ("power", "cold-start", "partition-web")]
"""Faults that act on every target; `partition-web` acts on the smaller side."""


@pytest.mark.parametrize("name", ON_EVERY_TARGET)
def test_other_nodes_heal_if_one_fails(name: str) -> None:
    blows = Blows(fails=f"redis1: {STEPS[name][1][0]}")
    target = scene_of(environment(blows), name, "majority")
    with pytest.raises(Unreachable):
        _inject_and_heal(name, target)
    for node in ("redis1", "redis2"):
        steps = blows.of(node)[-len(STEPS[name][1]) :]
        assert steps == STEPS[name][1]
    assert entries(target.environment)  # the next `heal` continues


def _inject_and_heal(name: str, target: Target) -> None:
    try:
        with inject(name, target):
            pass
    except Unreachable:
        raise
    else:
        pytest.fail("the error while healing is lost")


@pytest.mark.parametrize("name", ["power", "cold-start"])
def test_power_is_restored_before_services(name: str) -> None:
    blows = Blows()
    target = scene_of(environment(blows), name, "majority")
    with inject(name, target):
        assert blows.lines == ["redis1: close", "redis2: close", "cut redis1 redis2"]
    assert blows.lines[3] == "restore redis1 redis2"
    assert sorted(blows.lines[4:]) == [
        *("redis1: start redis", "redis1: start sentinel"),
        *("redis2: start redis", "redis2: start sentinel"),
    ]


SIDES = {
    "master": (("redis1", "web1"), "10.0.0.12,10.0.0.13"),
    "replicas": (("redis1",), "10.0.0.12,10.0.0.13,10.0.0.21"),
}
"""Where packets are dropped, and the addresses of the other side."""


@pytest.mark.parametrize(("spec", "sides"), SIDES.items(), ids=SIDES)
def test_partition_web_keeps_web_node_with_target(
    spec: str, sides: tuple[tuple[str, ...], str]
) -> None:
    blows = Blows()
    names, others = sides
    target = scene_of(environment(blows), "partition-web", spec)
    with inject("partition-web", target):
        for name in (*builders.NAMES, "web1"):
            cut = ["network.sh arm", f"network.sh cut --others {others}"]
            assert blows.of(name) == (cut if name in names else [])
        assert len(entries(target.environment)) == len(names)
    assert [blows.of(name)[-1] for name in names] == ["network.sh heal"] * len(names)


def test_partition_web_needs_web_node() -> None:
    topology = inventory.load("default")
    built = environment(Blows(), topology=replace(topology, nodes=topology.redis_nodes))
    with pytest.raises(NotApplicable, match="needs a node with the role `web` that runs neither"):
        inject("partition-web", scene_of(built, "partition-web"))


def test_services_start_if_power_is_not_restored() -> None:
    blows = Blows(fails="restore")
    target = scene_of(environment(blows), "power")
    with pytest.raises(Unreachable):
        _inject_and_heal("power", target)
    assert blows.of("redis1")[-2:] == ["start redis", "start sentinel"]


def test_cold_start_order_changes_with_round() -> None:
    orders = set()
    for number in range(7):
        blows = Blows()
        with inject("cold-start", scene_of(environment(blows), "cold-start", number=number)):
            pass
        orders.add(next(line for line in blows.lines if line.startswith("restore")))
    assert len(orders) == 6


def test_cold_start_without_power_control_restarts_processes() -> None:
    blows = Blows()
    target = scene_of(environment(blows, machines=False), "cold-start", number=5)
    with inject("cold-start", target):
        assert [blows.of(name)[-1] for name in target.names] == ["kill redis sentinel"] * 3
    assert blows.lines[-6:] == [
        f"{name}: start {unit}"
        for name in ("redis3", "redis2", "redis1")
        for unit in ("redis", "sentinel")
    ]


NO_NETWORK = "local nodes share the network of this machine; use containers (`--provider docker`)"
NO_DISK = "local nodes share the disk of this machine; use containers (`--provider docker`)"
NO_POWER = (
    "local nodes have no power to cut: `host` kills all of a node's processes; "
    "or use containers (`--provider docker`)"
)
WHOLE = "this fault needs a whole node: leave out the port"
NETWORK = tuple(name for name in STEPS if name.startswith(("partition", "loss")))
OBSTACLES = [
    *((name, "", False, NO_NETWORK) for name in NETWORK),
    *(
        (name, "all", True, "the target includes all nodes, so there is nothing to cut it off from")
        for name in NETWORK
    ),
    *((name, "redis1:26379", True, WHOLE) for name in (*NETWORK, "power", "cold-start")),
    ("disk-full", "", False, NO_DISK),
    ("power", "", False, NO_POWER),
    ("cold-start", "redis1:26379", False, WHOLE),
]


@pytest.mark.parametrize(("name", "spec", "machines", "reason"), OBSTACLES)
def test_impossible_fault_has_reason(name: str, spec: str, machines: bool, reason: str) -> None:
    blows = Blows()
    target = scene_of(environment(blows, machines=machines), name, spec)
    with pytest.raises(NotApplicable) as caught:
        inject(name, target)
    assert str(caught.value) == f"`{name}` is not possible here: {reason}"
    assert caught.value.exit_status == 2
    assert blows.lines == []


@pytest.mark.parametrize("name", sorted(FAULTS.keys() - {*NETWORK, *PLANNED, "disk-full", "power"}))
def test_fault_works_on_local_processes(name: str) -> None:
    blows = Blows()
    with inject(name, scene_of(environment(blows, machines=False), name)):
        assert blows.lines


def test_unknown_fault_lists_known_faults() -> None:
    with pytest.raises(
        RedisHaError, match=f"^unknown fault `fire`; choose from {', '.join(FAULTS)}$"
    ):
        faults.named("fire")
