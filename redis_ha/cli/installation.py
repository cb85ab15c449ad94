"""The advice for optional services whose programs this machine lacks: install them in one step."""

from __future__ import annotations

import os
import shutil
from collections.abc import Collection
from itertools import chain
from typing import TYPE_CHECKING

from redis_ha import roles
from redis_ha.cli import output
from redis_ha.cli.suggestions import completed
from redis_ha.places import CMD

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment


def missing_packages(environment: Environment) -> dict[str, list[str]]:
    """Return the Debian packages that this machine lacks, by the service that needs them."""
    from redis_ha.provision import hooks  # slow to import

    by_service: dict[str, list[str]] = {}
    for role in roles.registry().values():
        if role.optional and environment.nodes_with(role.name):
            find = hooks.MISSING_PACKAGES.of(role.name)
            if find and (packages := find(environment)):
                by_service.setdefault(role.optional, []).extend(packages)
    return by_service


def advice(environment: Environment, services: Collection[str]) -> list[str]:
    """Return a sentence and two commands; nothing unless one of these services lacks a program.

    The commands cover all services, so that nothing is missing afterwards.
    """
    missing = missing_packages(environment) if services else {}
    if missing.keys().isdisjoint(services):
        return []
    *others, last = (f"the {service}" for service in missing)
    names = f"{', '.join(others)} and {last}" if others else last
    is_root = os.geteuid() == 0
    sudo = "sudo " if not is_root and shutil.which("sudo") else ""
    how = "run" if is_root or sudo else "run the first line as root"
    packages = " ".join(sorted({*chain(*missing.values())}))
    return [
        f"this machine lacks the programs for {names}. On Debian or Ubuntu, {how}:",
        f"{sudo}apt-get update && {sudo}apt-get install --no-install-recommends {packages}",
        completed(f"{CMD} up"),
    ]


def show_advice(environment: Environment, services: Collection[str]) -> None:
    """Print the advice, if there is any."""
    if lines := advice(environment, services):
        sentence, *commands = lines
        output.say(sentence)
        for command in commands:
            output.OUT.print(f"  {command}")  # unwrapped, for copying
