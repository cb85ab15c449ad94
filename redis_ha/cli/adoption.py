"""The tasks `adopt` and `leave`."""

from __future__ import annotations

import shlex
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from redis_ha.cli import output
from redis_ha.cli.effects import read_only
from redis_ha.cli.options import SERVERS, Option
from redis_ha.cli.output import note, say, short_path, verdict
from redis_ha.cli.permission import is_production
from redis_ha.cli.task import TaskGroup, environment_task, require_servers, task
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.places import CMD

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment

SSH_CONFIG = "as in ~/.ssh/config"
NO_TLS = "such a set cannot be adopted: move its data with `backup --sentinels` and `restore`"
NEXT_STEPS = {
    "diff": "show what `provision` would add",
    "provision": "add it; no server restarts",
    "doctor": "check the settings",
}


@task(
    TaskGroup.ENVIRONMENT,
    help={
        **SERVERS,
        "sentinels": replace(
            SERVERS["sentinels"],
            text="one or more Sentinels of the set, separated by commas",
            default="none, name one",
        ),
        "write": Option("the new inventory", default="none, name one", value="FILE"),
        "ssh_user": Option("the SSH user", default=SSH_CONFIG, value="NAME"),
        "ssh_key": Option("the private key", default=SSH_CONFIG, value="FILE"),
        "jump": Option("the SSH jump hosts", default=SSH_CONFIG, value="HOST"),
        "sudo_password": Option(
            "the source of the password for sudo: env:NAME, file:PATH or command:COMMAND",
            default="a prompt",
            value="SOURCE",
        ),
    },
)
def adopt(
    *,
    sentinels: str = "",
    write: str = "",
    master: str = "",
    user: str = "",
    sentinel_user: str = "",
    password_file: str = "",
    ssh_user: str = "",
    ssh_key: str = "",
    jump: str = "",
    sudo_password: str = "",
) -> None:
    """Write the inventory of a set that is already running.

    Takes a verified backup first, and changes nothing on the machines.
    Paths, units, users, passwords, limits and persistence stay as they are.
    """
    from redis_ha.cli import existing
    from redis_ha.operations import adoption

    path = Path(write).expanduser()
    if not sentinels or path.suffix != ".toml":
        raise RedisHaError(
            "specify a Sentinel and a new file: "
            f"`{CMD} adopt --sentinels 10.0.0.1:26379 --write inventories/NAME.toml`"
        )
    if path.exists():
        raise RedisHaError(f"{path} already exists: choose a new file name")
    servers = dict.fromkeys(SERVERS, "") | {"sentinels": sentinels, "master": master}
    servers |= {"user": user, "sentinel_user": sentinel_user, "password_file": password_file}
    hosts = {"user": ssh_user, "key": ssh_key, "jump": jump, "sudo_password": sudo_password}
    with existing.opened(servers, NO_TLS) as found:
        file = adoption.adopt(found, path, {key: hosts[key] for key in hosts if hosts[key]}, note)
    say(f"{short_path(file.path)}: {file}")
    verdict(f"{path} describes the {len(found.nodes)} machines", good=True)
    say("Next:", style="bold")
    for command, purpose in NEXT_STEPS.items():
        say(f"  {CMD} {command:<9} --inventory {shlex.quote(str(path))}   {purpose}")


@environment_task(
    TaskGroup.ENVIRONMENT,
    help={
        "check": "only show what would be removed",
        "open_ports": "also remove the firewall of redis-ha",
        "yes": "do not ask for confirmation",
    },
)
@read_only(when="check")
def leave(
    environment: Environment, *, check: bool = False, open_ports: bool = False, yes: bool = False
) -> None:
    """Remove redis-ha from machines; Redis keeps running.

    Removes the guard, the history, scripts and drop-ins. No server restarts,
    and the set still fails over. Lists what remains and what cannot be undone.
    """
    from redis_ha import recover
    from redis_ha.provision import uninstall

    name = environment.topology.name
    if not is_production(environment):
        raise NotApplicable(
            f"`leave` is for production servers; `{CMD} down --purge` removes nodes"
        )
    environment = require_servers(environment)
    irreversible = list(uninstall.irreversible(environment))
    remaining = list(uninstall.remaining(environment, opens_ports=open_ports))
    question = "; ".join([f"this removes redis-ha from the machines of {name}", *irreversible])
    if check:
        uninstall.leave(environment, say, opens_ports=open_ports, is_check=True)
    elif output.confirm(yes=yes)(question):
        with environment.changing():
            recover.undo(environment, note)
            uninstall.leave(environment, note, opens_ports=open_ports, is_check=False)
        verdict(f"Redis and Sentinel of {name} run without redis-ha", good=True)
    else:
        raise RedisHaError(f"{question}; nothing was changed; confirm with `{CMD} leave --yes`")
    for line in (*irreversible, *remaining):
        say(line)
