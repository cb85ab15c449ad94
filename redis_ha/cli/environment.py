"""Tasks that start, stop, change and repair the environment."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from redis_ha import roles
from redis_ha.cli import connect, hooks, installation, options, output, status, unfinished_undo
from redis_ha.cli.backup import KEY_OPTIONS
from redis_ha.cli.effects import Values, validated_by
from redis_ha.cli.options import Option
from redis_ha.cli.output import OUT, note, print_json, progress, say, verdict
from redis_ha.cli.permission import CONFIRM, CONFIRM_TLS, require_permission
from redis_ha.cli.task import TaskGroup, environment_task, require_servers, task
from redis_ha.errors import RedisHaError
from redis_ha.places import CMD

if TYPE_CHECKING:
    from redis_ha.cluster.state import Snapshot
    from redis_ha.nodes.environment import Environment
    from redis_ha.operations.lifecycle import UpResult
    from redis_ha.provision.machines import Down

STATUS_JSON = "print the record of `status` instead of tables"
INVENTORY_MODE = 0o644
INVENTORY_HEADER = f"""\
# An environment of redis-ha. `{CMD} {{command}}` applies changes.
# All keys with their meanings and defaults: `{CMD} schema --keys`
"""


@task(TaskGroup.ENVIRONMENT, help={"production": "write the example for your own servers instead"})
def init(production: bool = False) -> None:
    """Write an inventory with comments, ready to edit.

    The file is inventories/default.toml. Without it, `up` uses the defaults.
    With --production it is inventories/production.toml.
    """
    from redis_ha import state
    from redis_ha.inventory.files import INVENTORIES, SAMPLES

    path = INVENTORIES / ("production.toml" if production else "default.toml")
    sample = SAMPLES / ("production.example.toml" if production else "default.toml")
    command = "up --inventory production" if production else "up"
    edit = "enter your servers" if production else "edit it"
    advice = f"{edit}, then `{CMD} {command}` applies it"
    if path.exists():
        raise RedisHaError(f"{output.short_path(path)} exists; {advice}")
    _, table, rest = sample.read_text(encoding="utf-8").replace("./inv", CMD).partition("\n[")
    path.parent.mkdir(exist_ok=True)
    header = INVENTORY_HEADER.format(command=command)
    state.write_private(path, f"{header}{table}{rest}", INVENTORY_MODE)
    say(f"{output.short_path(path)}: {advice}")


def _check_source(values: Values) -> None:
    from redis_ha.cli import move  # slow to import
    from redis_ha.move.source import SourceAddress

    is_move = move.is_server(values["from_"])
    if (values["password_file"] or values["ca"]) and not is_move:
        raise RedisHaError("--password-file and --ca are only for `--from redis://HOST:PORT`")
    if (values["key"] or values["key_command"]) and is_move:
        raise RedisHaError("--key and --key-command are only for `--from BACKUP`")
    if values["from_"] and values["data_from"]:
        raise RedisHaError("use only one of `--from` and `--data-from`")
    if values["ca"] and not SourceAddress.parse(values["from_"]).has_tls:
        raise RedisHaError(
            "--ca is only for a source with TLS, whose address begins with rediss://"
        )


@environment_task(
    TaskGroup.ENVIRONMENT,
    help={
        "json": STATUS_JSON,
        "yes": output.YES_HELP,
        "confirm": CONFIRM_TLS,
        "in_place": output.IN_PLACE_HELP,
        "evict": output.EVICT_HELP,
        "downgrade": output.DOWNGRADE_HELP,
        "verbose": "also show the tables of `status`",
        "data_from": Option(
            "the node whose data all others should copy, if the newest data cannot be determined",
            options.REDIS_NODES,
            "the newest",
            "NODE",
        ),
        "from_": Option(
            "on new nodes: start from a file or directory that `restore` accepts, or move in "
            "from a running server, redis://[USER@]HOST[:PORT]",
            default="no data",
            value="SOURCE",
        ),
        "password_file": Option(
            "a file that only you can read, with the password of that server",
            default="REDIS_HA_REDIS_PASSWORD, or a prompt",
            value="FILE",
        ),
        "ca": Option(
            "the CA of that server, for rediss://", default="the CAs of this system", value="FILE"
        ),
        **{name: replace(option, needs=("--from",)) for name, option in KEY_OPTIONS.items()},
    },
    takes_over_with="yes",
)
@validated_by(_check_source)
def up(
    environment: Environment,
    *,
    json: bool = False,
    yes: bool = False,
    data_from: str = "",
    confirm: str = "",
    in_place: bool = False,
    evict: bool = False,
    downgrade: bool = False,
    verbose: bool = False,
    from_: str = "",
    password_file: str = "",
    ca: str = "",
    key: str = "",
    key_command: str = "",
) -> None:
    """Start the nodes, and apply the inventory.

    Safe to repeat: it changes only what differs from the inventory.
    With --from and a backup, clients get no answer until the set has the data.
    A running server keeps serving until you confirm the switch to the set.
    """
    from redis_ha import state
    from redis_ha.cli import move
    from redis_ha.cluster.changing import wait
    from redis_ha.encryption import Key
    from redis_ha.operations import lifecycle, move_in
    from redis_ha.provision.request import ProvisionRequest
    from redis_ha.provision.scripts import ScriptRun

    is_move, is_first = move.is_server(from_), not (environment.folder / state.APPLIED).exists()
    request = ProvisionRequest(
        data_from=environment.node(data_from).name if data_from else None,
        in_place=in_place,
        may_evict=evict,
        may_downgrade=downgrade,
        announce_gap=partial(unfinished_undo.confirm, environment, yes=yes),
        confirm=output.confirm(yes=yes),
        confirm_tls=lambda _: confirm == environment.topology.name,
    )
    backup = (Path(from_).expanduser(), Key(key, key_command)) if from_ and not is_move else None
    steps, summary = output.Steps(), None
    run = ScriptRun.for_servers(environment, steps.add, progress, request)
    with move.explaining_exit(environment):
        move_in.forget_unstarted(environment)
        if is_move:
            summary = move.move(run, from_, steps, password_file=password_file, ca=ca, yes=yes)
            environment = environment.with_values_of_nodes()  # it has the source's policy now
            run = replace(run, environment=environment)
        elif data_from and not backup:
            move.keep_copy(run, steps)
        result = lifecycle.up(run, backup=backup, display=steps)
        if is_move:  # the master may fail as soon as this command exits
            wait.wait_settled(environment)
        next_steps = summary() if summary else []
    note(steps.summary)
    _show_result(environment, result, json=json, verbose=verbose)
    to_do = [*result.remaining, *_open_steps(environment, is_first=is_first)]
    remaining = ["", "Still to do:", *(f"  {line}" for line in to_do)]
    for line in (*next_steps, *(remaining if to_do else ())):
        (note if json else say)(line)
    result.require_complete()


def _open_steps(environment: Environment, *, is_first: bool) -> list[str]:
    """Return what only a person can provide, and what the services report about that."""
    from redis_ha.monitor.setup import EXPORT, open_steps
    from redis_ha.providers import ExistingMachines
    from redis_ha.verdict import of_roles

    if not isinstance(environment.provider, ExistingMachines):
        return []
    steps = [finding.better for finding in open_steps(environment)]
    return [*map(str, of_roles.diagnose(environment)), *steps, *([EXPORT] if is_first else [])]


def _show_result(environment: Environment, result: UpResult, *, json: bool, verbose: bool) -> None:
    from redis_ha.cluster.judging import guards
    from redis_ha.cluster.judging.failover import layout_warnings
    from redis_ha.cluster.reading import peers
    from redis_ha.monitor.setup import setup_notes

    alarms = [data.alarm for data in guards.read_replaced(environment) if data.is_alarm]
    for finding in (
        *peers.peer_problems(result.snapshot),
        *alarms,
        *layout_warnings(environment.topology),
    ):
        note(str(finding))
    for missing in setup_notes(environment):
        note(f"note: no {missing.setting} was ever set up; {missing.better}")
    if json:
        for service, reason in result.missing_services.items():
            state = f"the {service} may not be ready" if reason.is_temporary else f"no {service}"
            note(f"{state}: {reason}")
        _print_status(environment, result.snapshot)
    else:
        _show_environment(environment.without(result.machine_problems), result, verbose=verbose)


def _print_status(environment: Environment, snapshot: Snapshot) -> None:
    from redis_ha.operations.status import read_status

    print_json(read_status(environment, snapshot).as_json(environment))


NEXT_STEPS = (
    ("failover", "kill the master under load and measure the impact"),
    ("status --watch", "watch which node is master"),
)
NEXT_STEPS_ON_MACHINES = (
    ("doctor", "check the settings of the servers"),
    ("backup", "save all data to this machine"),
)
LAST_STEP = ("down", "stop the nodes; --purge also deletes their data")


def _show_environment(environment: Environment, result: UpResult, *, verbose: bool) -> None:
    """Print the result, what an application needs, and the next steps."""
    from redis_ha.cluster.reading.maintenance import summary
    from redis_ha.providers import ExistingMachines

    snapshot = result.snapshot
    result_text = f"{environment.topology.name} is up ({environment.choice.name})"
    verdict(result_text + summary(snapshot), good=True)
    if verbose:
        status.show_cluster(snapshot)
    else:
        replicas = ", ".join(replica.name for replica in snapshot.replicas)
        say(f"master: {snapshot.master}; replicas: {replicas or 'none'}")
    _show_missing(environment, result)
    is_existing = isinstance(environment.provider, ExistingMachines)
    steps = [*connect.next_steps(), *(NEXT_STEPS_ON_MACHINES if is_existing else NEXT_STEPS)]
    for role in roles.registry():
        if role not in result.missing and environment.nodes_with(role):
            if ready := hooks.READY.of(role):
                for line in ready(environment):
                    say(line)
            steps += hooks.NEXT.of(role) or ()
    steps += [] if is_existing else [LAST_STEP]
    say("")
    connect.show_access(environment)
    output.next_steps(steps)


def _show_missing(environment: Environment, result: UpResult) -> None:
    """Print why optional services are missing. Those that lack programs share one notice."""
    without_programs = installation.missing_packages(environment)
    for service, reason in result.missing_services.items():
        if reason.is_temporary:
            say(f"The {service} may not be ready: {reason}")
        elif service not in without_programs:
            say(f"There is no {service}: {reason}")
    installation.show_advice(environment, result.missing_services)


@environment_task(
    TaskGroup.ENVIRONMENT,
    help={
        "purge": "delete the nodes with all data, and the state folder with the passwords; "
        "production servers keep the data under another name",
        "purge_data": "the same, and delete the data of production servers",
        "confirm": CONFIRM,
    },
)
def down(
    environment: Environment, purge: bool = False, purge_data: bool = False, confirm: str = ""
) -> None:
    """Stop the nodes; --purge deletes them and their data.

    On production servers it stops the services; the machines keep running.
    """
    from redis_ha.cli import move
    from redis_ha.operations import lifecycle

    how: Down = "purge-data" if purge_data else "purge" if purge else "stop"
    require_permission(environment, "down" if how == "stop" else f"down --{how}", confirm)
    result = "is down" if how == "stop" else "is deleted"
    if not lifecycle.exists(environment):
        result = "does not exist, so nothing was changed"
    move.before_down(environment, is_purge=how != "stop")
    lifecycle.down(environment, how, progress, display=output.spinner("stopping the nodes"))
    say(f"{environment.topology.name} {result} ({environment.choice.name})")


@environment_task(
    TaskGroup.RECOVER,
    help={
        "json": STATUS_JSON,
        "acknowledge": "accept that replaced data may have held confirmed writes; see `status`",
    },
)
def heal(environment: Environment, json: bool = False, acknowledge: bool = False) -> None:
    """Revert the changes of an interrupted drill.

    Restores power, network, disks and services until the set is healthy.
    Sentinels forget servers that neither run nor are in the inventory.
    """
    from redis_ha.cluster.changing import reachable
    from redis_ha.operations.status import heal

    environment = reachable.without_application_servers(environment, note)
    with environment.changing(), output.spinner("healing") as log:
        current = heal(environment, log, acknowledge=acknowledge)
    if json:
        print_json(current.as_json(environment))
    else:
        status.show_status(environment, current)
    status.require_healthy(environment, current)


@environment_task(TaskGroup.RECOVER)
def reset_master(environment: Environment) -> None:
    """Make the preferred node (lowest priority) master again."""
    from redis_ha.operations import checks

    environment = require_servers(environment)
    with environment.changing(), output.spinner("switchover to the preferred node"):
        result = checks.reset_master(environment, note)
    say(result)


@environment_task(
    TaskGroup.CHANGE,
    help={
        "to": Option(
            "the new master",
            options.REDIS_NODES,
            "the replica with the lowest nodes.priority",
            "NODE",
        )
    },
    words=("to",),
)
def switchover(environment: Environment, to: str = "") -> None:
    """Make another node master without losing a write."""
    from redis_ha.cluster.changing import reachable

    node = environment.node(to).name if to else None
    environment = reachable.without_dead_nodes(environment, note)
    with environment.changing(), output.spinner("switchover"):
        result = reachable.switch_over(environment, node, note)
    say(str(result))


@environment_task(
    TaskGroup.CHANGE,
    help={
        "rolling": "one node at a time, the master last, without losing a write",
        "confirm": CONFIRM,
    },
)
def restart(environment: Environment, rolling: bool = False, confirm: str = "") -> None:
    """Restart Redis and Sentinel on all nodes."""
    from redis_ha.cluster.changing import restart as cluster_restart
    from redis_ha.cluster.reading import query
    from redis_ha.cluster.reading.patience import patient
    from redis_ha.provision import checks, programs

    if not rolling:
        require_permission(environment, "restart", confirm)
    environment = require_servers(environment)
    with environment.changing(), patient(), output.spinner("restarting") as log:
        environment = checks.before_restart(environment)
        staying = (
            None if rolling else query.read_snapshot(environment, requires_password=False).master
        )
        unfinished_undo.confirm(environment, environment.nodes.keys() - {staying})
        if rolling:
            cluster_restart.restart_rolling(environment, log)
            programs.reload_services(environment, note)
        else:
            cluster_restart.restart_all(environment, log)
    say("restarted")


@environment_task(TaskGroup.CHANGE)
def upgrade(environment: Environment) -> None:
    """Install newer Redis packages, one node at a time.

    The master is last, after a switchover: no acknowledged write is lost.
    It also reloads each proxy whose Python has been updated.
    """
    from redis_ha.provision import programs
    from redis_ha.provision import upgrade as provision_upgrade

    provision_upgrade.require_packages(environment)
    environment = require_servers(environment)
    with environment.changing():
        with output.spinner("looking for newer packages"):
            found = provision_upgrade.check(environment)
        pending = {name: changes for name, changes in found.items() if changes}
        for line in provision_upgrade.neighbour_warnings(environment, pending):
            note(line)
        for node, packages in pending.items():
            say(f"{node}: {packages}")
        unfinished_undo.confirm(environment, pending)
        with output.Steps(listed=True) as steps:
            provision_upgrade.run(environment, pending, steps.add, progress)
        upgraded = dict.fromkeys([*pending, *programs.reload_services(environment, note)])
    lines = [f"upgraded: {', '.join(upgraded)}"] if upgraded else []
    lines += provision_upgrade.holds(found)
    say("\n".join(lines) or "all packages are up to date")


@environment_task(
    TaskGroup.ENVIRONMENT, help={"local": "also write to this machine's hosts file (root)"}
)
def hosts(environment: Environment, local: bool = False) -> None:
    """Write all addresses to the nodes' hosts files."""
    from redis_ha.operations import hosts_file

    environment.require_up()
    for line in hosts_file.lines(environment):
        say(line)
    for host in hosts_file.write(environment, local=local):
        OUT.print(f"written on {host}", style="dim")
