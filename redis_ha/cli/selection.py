"""Refuse a command line on which a task would get another environment than the one named."""

import shlex
from collections.abc import Sequence
from pathlib import Path

from invoke.config import Config

from redis_ha import inventory, providers, state
from redis_ha.cli.chain import Step
from redis_ha.cli.task import EnvironmentOptions
from redis_ha.errors import RedisHaError
from redis_ha.places import CMD

OTHER_SOURCES = ("credentials", "sentinels")
"""The options that name a set without an inventory."""
RECORD_PROVIDER = ("up", "secrets.import", "secrets.recover")
"""After these tasks, `auto` is the provider that they have used."""


def check(steps: Sequence[Step], config: Config) -> None:
    """Check the environment of each task.

    Raises:
        RedisHaError: the line names one environment, and a task would work on another.
    """
    for index, step in enumerate(steps):
        neighbours, selection = (steps[:index], steps[index + 1 :]), step.selection
        if selection:
            _check_step(step, selection, *neighbours)
        elif not step.is_ours:
            step.conflict = _conflict(step.name, EnvironmentOptions.of(config), *neighbours)


def _check_step(
    step: Step, selection: EnvironmentOptions, before: Sequence[Step], after: Sequence[Step]
) -> None:
    if source := _other_source(step):
        _check_source(step, selection, source)
    elif step.is_changing and (error := _conflict(step.name, selection, before, after)):
        raise error
    elif confirmed := step.values.get("confirm"):
        _check_confirmation(confirmed, selection)


def _conflict(
    name: str, selection: EnvironmentOptions, before: Sequence[Step], after: Sequence[Step]
) -> RedisHaError | None:
    """Return the error if a task gets by default what its neighbours do not name."""
    if "inventory" not in selection.typed:
        for other in (*before, *after):
            if source := _other_source(other):
                return RedisHaError(
                    f"`{other.name}` has --{source}, but `{name}` would get the inventory "
                    f"`{selection.inventory}`",
                    fix=f"give `{name}` its own --inventory",
                )
            if _typed(other, "inventory") and not _has_inventory(other, selection):
                return _mismatch("inventory", other, name, selection.inventory)
    if "provider" in selection.typed:
        return None
    naming = (step for step in (*reversed(before), *after) if _typed(step, "provider"))
    nearest = next((step for step in naming if _has_inventory(step, selection)), None)
    if not nearest:
        return None
    provider = _provider(selection, before)
    is_same = _typed(nearest, "provider") in (provider, selection.provider)
    return None if is_same else _mismatch("provider", nearest, name, provider)


def _mismatch(option: str, naming: Step, name: str, default: str) -> RedisHaError:
    value = shlex.quote(_typed(naming, option))
    return RedisHaError(
        f"`{naming.name}` has --{option} {value}, but `{name}` would get `{default}`",
        fix=f"name it for all tasks with `INVOKE_{option.upper()}={value} {CMD} …`, or give each "
        f"task its own --{option}",
    )


def _typed(step: Step, option: str) -> str:
    return str(step.values.get(option) or "") if step.is_ours else ""


def _other_source(step: Step) -> str:
    return next((option for option in OTHER_SOURCES if _typed(step, option)), "")


def _has_inventory(step: Step, selection: EnvironmentOptions) -> bool:
    """Return True if a task gets this inventory, under whatever name."""
    if not step.selection:
        return False
    names = {step.selection.inventory, selection.inventory}
    return len(names) == 1 or len({inventory.load(name).path.resolve() for name in names}) == 1


def _provider(selection: EnvironmentOptions, before: Sequence[Step]) -> str:
    """Return the provider that a task gets after the earlier ones have run."""
    if selection.provider != providers.AUTO:
        return selection.provider
    topology = inventory.load(selection.inventory)
    recorded = state.last_used(state.claimed(topology.name, topology.path))
    for step in before:
        if not _has_inventory(step, selection):
            continue
        typed = _typed(step, "provider")
        used = recorded if typed in ("", providers.AUTO) else typed
        if step.name in RECORD_PROVIDER:
            recorded = used
        elif used == recorded and (_typed(step, "purge") or _typed(step, "purge_data")):
            recorded = None
    return recorded or providers.best_available(topology).name


def _check_source(step: Step, selection: EnvironmentOptions, source: str) -> None:
    """Accept --inventory and --provider beside another source only if they name the same set."""
    if not selection.typed:
        return
    from redis_ha.nodes.environment import opened

    try:
        name, addresses = _read_source(source, step.values[source])
    except RedisHaError:
        return  # the task reports it, `monitor --once` with its own exit status
    with opened(selection.inventory, selection.provider) as environment:
        if name not in (None, environment.topology.name) or not any(
            map(environment.node_at, addresses)
        ):
            options = " and ".join(f"--{option}" for option in selection.typed)
            raise RedisHaError(f"--{source} names another set than {options}", fix="omit one")


def _read_source(source: str, value: str) -> tuple[str | None, list[str]]:
    """Return the name of a set's inventory, if the source has it, and its addresses."""
    from redis_ha.cluster.judging.existing import Endpoint
    from redis_ha.monitor import credentials

    if source == "sentinels":
        return None, [Endpoint.read(item).address for item in value.split(",")]
    content = credentials.read(Path(value).expanduser())
    return content.name, [*content.addresses.values()]


def _check_confirmation(confirmed: object, selection: EnvironmentOptions) -> None:
    """Refuse `--confirm production` on another environment, even if that one needs none."""
    if not isinstance(confirmed, str):  # the switch of an external role
        return
    topology = inventory.load(selection.inventory)
    name = state.claimed(topology.name, topology.path)
    if confirmed not in (name, topology.name, topology.path.stem, selection.inventory):
        raise RedisHaError(
            f"--confirm names `{confirmed}`, but the environment is `{name}`: nothing was changed",
            fix=f"select another one with --inventory, or use `--confirm {name}`",
        )
