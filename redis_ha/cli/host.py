"""Tasks for this machine: container engine, Vagrant, and the development of redis-ha."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from redis_ha import proc
from redis_ha.cli.effects import read_only
from redis_ha.cli.options import Option
from redis_ha.cli.output import note, print_json, say
from redis_ha.cli.task import TaskGroup, environment_task, task
from redis_ha.errors import CommandFailed, RedisHaError
from redis_ha.places import IS_CHECKOUT
from redis_ha.templates import PROJECT

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment

ENGINE_SCRIPT = PROJECT / "provision" / "engine" / "install.sh"


def _run_script(name: str, *command: str) -> None:
    try:
        proc.run("bash", *command, on_line=note, timeout_s=900)
    except CommandFailed as error:
        sys.stderr.write(error.output)
        raise RedisHaError(f"{name} is not available; see the output above") from None


@task(TaskGroup.MACHINES)
def install_engine() -> None:
    """Install and start Docker Engine and Compose v2 (root).

    Uses the packages of the distribution.
    """
    _run_script("the engine", str(ENGINE_SCRIPT))


@task(TaskGroup.MACHINES)
def stop_engine() -> None:
    """Stop an engine that engine.install started.

    If systemd manages the engine, use systemctl instead.
    """
    _run_script("the engine", str(ENGINE_SCRIPT), "--stop")


@task(TaskGroup.DEVELOPMENT, help={"keys": "print all keys as Markdown tables instead"})
@read_only()
def schema(keys: bool = False) -> None:
    """Print the JSON Schema of inventories, for editors."""
    from redis_ha.inventory import schema as inventory_schema

    if keys:
        sys.stdout.write(inventory_schema.keys_as_markdown())
    else:
        print_json(inventory_schema.schema())


@task(TaskGroup.MACHINES)
def install_vagrant() -> None:
    """Install and start Vagrant, libvirt and QEMU (root).

    Uses the packages of the distribution.
    """
    from redis_ha.providers import vagrant_host

    _run_script("libvirt", str(vagrant_host.HOST_SCRIPT), "install")


@task(TaskGroup.MACHINES)
def box() -> None:
    """Build the Vagrant box for libvirt and VirtualBox (root).

    Uses the packages of the distribution, and needs no box registry.
    """
    from redis_ha.providers import vagrant_box

    built = vagrant_box.build(note)
    say(f"{built.name} {built.version}")


@environment_task(
    TaskGroup.MACHINES, help={"prepare": "first start libvirt and build the box, where needed"}
)
@read_only(unless=("prepare",))
def machines(environment: Environment, prepare: bool = False) -> None:
    """Print the machines as JSON, for vagrant/Vagrantfile."""
    from redis_ha.providers.vagrant import VagrantProvider

    provider = VagrantProvider(environment.topology)
    if prepare:
        provider.prepare(note)
    provider.log_emulation(note)
    sys.stdout.write(f"{provider.described()}\n")


@task(
    TaskGroup.DEVELOPMENT,
    help={
        "all": "run everything that a pull request needs; some of it needs Docker",
        "rest": Option("run only what --all adds", ignored_with=("--all",)),
    },
)
def test(all: bool = False, rest: bool = False) -> None:  # noqa: A002 - the name of the option
    """Run the quick tests, which need no root and no Docker.

    With CI=true a test that cannot run is a failure.
    """
    _run_tests(has_quick=all or not rest, has_rest=all or rest)


@task(TaskGroup.DEVELOPMENT)
def ci() -> None:
    """Run the tests of a pull request, as test --all does."""
    _run_tests(has_quick=True, has_rest=True)


def _run_tests(*, has_quick: bool, has_rest: bool) -> None:
    if not IS_CHECKOUT:
        raise RedisHaError("an installed package has no tests; clone redis-ha to run them")
    from tests.runner.run import run_all
    from tests.runner.sessions import PULL_REQUEST, QUICK, runs_of

    tiers = {QUICK: has_quick, PULL_REQUEST: has_rest}
    run_all(runs_of(*(tier for tier, is_wanted in tiers.items() if is_wanted)))
