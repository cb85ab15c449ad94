"""Tasks that apply the inventory to the nodes, or compare them with it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from redis_ha import roles
from redis_ha.cli import options, output, unfinished_undo
from redis_ha.cli.effects import Values, read_only, validated_by
from redis_ha.cli.options import Option
from redis_ha.cli.output import OUT, note, print_json, say, write_json
from redis_ha.cli.permission import CONFIRM_TLS
from redis_ha.cli.task import Options, TaskGroup, environment_task, require_servers, role_tasks
from redis_ha.errors import CheckFailed, NotApplicable, RedisHaError
from redis_ha.places import CMD
from redis_ha.text import printable

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment
    from redis_ha.operations.drift import Drift
    from redis_ha.operations.saved_plan import SavedPlan
    from redis_ha.providers import InventoryChange
    from redis_ha.roles.role import Role

ALL = "all"
OPTIONS: Options = {
    "check": "only show what would change, in order",
    "save": Option("with --check: write the plan to this file", None, "none", "PLAN"),
    "plan": Option("apply a saved plan; stop if anything has changed since", None, "none", "PLAN"),
    "in_place": output.IN_PLACE_HELP,
    "evict": output.EVICT_HELP,
    "downgrade": output.DOWNGRADE_HELP,
    "json": Option(
        "write the record of the steps to this file (- for stdout)", None, "none", "FILE"
    ),
    "yes": output.YES_HELP,
    "confirm": CONFIRM_TLS,
    "verbose": "show every step, also those that are ok",
}


def _check_save(values: Values) -> None:
    if values["save"] and not values["check"]:
        raise RedisHaError("--save only works with --check")


@role_tasks((ALL, *roles.names()), TaskGroup.CHANGE, OPTIONS)
@read_only(when="check", unless=("save", "json"), is_dry_run=True)
@validated_by(_check_save)
def provision(
    environment: Environment,
    role: str,
    *,
    check: bool = False,
    save: str = "",
    plan: str = "",
    in_place: bool = False,
    evict: bool = False,
    downgrade: bool = False,
    json: str = "",
    yes: bool = False,
    confirm: str = "",
    verbose: bool = False,
) -> None:
    """Apply the inventory to the role ROLE.

    Redis, Sentinel and the guard are always provisioned together.
    """
    from redis_ha import providers
    from redis_ha.monitor import credentials
    from redis_ha.operations import saved_plan
    from redis_ha.provision import application_servers, apply
    from redis_ha.provision.request import ProvisionRequest

    approved = _approved_plan(plan, in_place=in_place)
    in_place = approved.in_place if approved else in_place
    change = providers.change_of(environment.provider)
    environment = _reachable(environment, check=check, is_planned=bool(save or plan))
    selected = _selected_roles(environment, role)
    lines = list(change.lines)
    _require_nodes(environment, change, only_lists=check and not (save or plan))
    steps = output.Steps(listed=check, verbose=verbose)
    announce_gap = partial(unfinished_undo.confirm, environment, yes=yes or check)
    make_plan = partial(
        saved_plan.make, environment, selected, in_place=in_place, announce_gap=announce_gap
    )
    lock = environment.changing(only_here=check, may_downgrade=downgrade)
    with lock, _writing(steps, json), steps:
        if approved:
            approved.require_same(make_plan(lambda _: None))
        if save:
            made = make_plan(steps.add)
            made.write(Path(save).expanduser())
            lines += [*made.steps, f"plan: {save}"]
        elif not change.renamed:  # renamed nodes cannot be checked until `up` moves their files
            request = ProvisionRequest(
                is_check=check,
                in_place=in_place,
                may_evict=evict,
                announce_gap=announce_gap,
                is_planned=bool(approved),
                confirm=output.confirm(yes=yes),
                confirm_tls=lambda _: confirm == environment.topology.name,
            )
            log = lines.append if check else output.progress
            apply.provision(environment, selected, steps.add, log, request)
    if not check:
        credentials.report_outdated(environment, note)
    if json != "-":
        _show_result(lines, steps.summary, check=check)
    if not check:
        wanted = roles.registry().values() if role == ALL else selected
        application_servers.require_none_skipped(environment, wanted)


provision[ALL].__doc__ = """Apply the inventory to all running nodes.

Installs packages and files, and starts services; changes only what differs.
Settings that Redis can change at runtime need no restart. Before a master
restarts, another node takes over.
"""


def _show_result(lines: list[str], summary: str, *, check: bool) -> None:
    if check and lines:
        note("nothing was changed; this is what a real run would do:")
    for line in (*lines, summary):
        say(line)


def _approved_plan(plan: str, *, in_place: bool) -> SavedPlan | None:
    """Return the plan of `--plan`; refuse options that contradict each other."""
    from redis_ha.operations.saved_plan import SavedPlan

    approved = SavedPlan.read(Path(plan).expanduser()) if plan else None
    if approved and in_place and not approved.in_place:
        raise RedisHaError(f"{plan} was saved without --in-place: omit that option")
    return approved


def _reachable(environment: Environment, *, check: bool, is_planned: bool) -> Environment:
    """Return the environment without the nodes that do not answer, if this run can skip them."""
    from redis_ha.cluster.changing import reachable

    if is_planned:
        environment.require_up()
        return environment
    return (
        reachable.without_dead_nodes(environment, note) if check else require_servers(environment)
    )


def _require_nodes(environment: Environment, change: InventoryChange, *, only_lists: bool) -> None:
    """Refuse nodes that only `up` can create or rename. A plain check may list the renames."""
    if not change.renamed:
        environment.require_created()
    elif not only_lists:
        raise NotApplicable(f"{'; '.join(change.lines)}: run `{CMD} up` to apply this")


def _selected_roles(environment: Environment, role: str) -> list[Role]:
    """Return the roles to provision; refuse those that depend on a skipped application server."""
    from redis_ha.provision import application_servers, plan

    if role == ALL:
        selected, missing = plan.split_available(environment)
        for service, reason in missing.items():
            note(f"no {service}: {reason}")
    else:
        selected = plan.with_dependencies(role)
        if not environment.nodes_with(role):
            application_servers.require_none_skipped(environment, selected)
    if any(one.is_clustered for one in selected):
        application_servers.require_no_lockout(environment)
        monitor = roles.registry()[roles.MONITOR]
        if monitor not in selected and _has_running_monitors(environment):
            selected = [*selected, monitor]  # it compares the servers with its own settings
    return selected


def _has_running_monitors(environment: Environment) -> bool:
    nodes = environment.nodes_with(roles.MONITOR)
    return bool(nodes) and all(
        node.is_machine and node.units.is_active(roles.MONITOR) for node in nodes
    )


@contextmanager
def _writing(steps: output.Steps, json: str) -> Iterator[None]:
    """Write the record of the steps at the end, also after an error."""
    try:
        yield
    finally:
        if json:
            write_json(json, steps.as_json())


@environment_task(
    TaskGroup.INSPECT,
    help={
        "node": Option("only this node's files", options.NODES, "those of every node"),
        "to": Option(
            "write the files for all machines to this new directory instead, with instructions for "
            "a manual installation; no machine is contacted",
            default="none",
            value="FOLDER",
            excludes=("--node",),
        ),
    },
    words=("node",),
)
@read_only(unless=("to",))
def render(environment: Environment, node: str = "", to: str = "") -> None:
    """Print all generated files, with masked passwords."""
    if to:
        from redis_ha.operations import export

        export.export(environment, Path(to).expanduser())
        say(f"{to}/{export.PAGE} has the instructions")
        return
    from redis_ha.cluster.reading import query
    from redis_ha.provision import current_master, files
    from redis_ha.provision.access import users

    environment.require_up()
    snapshot = query.read_snapshot(environment, requires_password=False)
    environment = users.as_wanted(environment)
    master = current_master.find_master(environment, snapshot)
    targets = [environment.node(node)] if node else environment.nodes.values()
    for target in targets:
        for file in files.read_files(environment, target, master):
            OUT.print(f"# {target.name}: {file.path}", style="bold")
            OUT.print(environment.secrets.masked(file.text))


@environment_task(
    TaskGroup.INSPECT,
    help={
        "node": Option("only this node", options.NODES, "every node"),
        "vendor": Option(
            "show only how the files of Redis and Sentinel differ from the vendor's, or from the "
            "server's built-in settings",
        ),
        "json": "print the record instead",
        "verbose": Option(
            "show every file, and how it differs from the vendor's version",
            ignored_with=("--vendor",),
        ),
    },
    words=("node",),
)
@read_only()
def diff(
    environment: Environment,
    *,
    node: str = "",
    vendor: bool = False,
    json: bool = False,
    verbose: bool = False,
) -> None:
    """Compare files and running servers with the inventory.

    Exit status 1 if they differ, except with --vendor.
    """
    if node:
        node = environment.node(node).name
        environment.require_up(node)
    if vendor:
        _show_vendor_diff(environment, node, json=json)
    else:
        _show_drift(require_servers(environment), node, json=json, verbose=verbose)


def _show_vendor_diff(environment: Environment, node: str, *, json: bool) -> None:
    from redis_ha.operations import drift, vendor_diff

    nodes = [server for server in environment.server_nodes if node in ("", server.name)]
    if not nodes:
        raise NotApplicable(f"--vendor: {node} runs neither Redis nor Sentinel")
    environment.require_up(*(server.name for server in nodes))
    environment.without(environment.nodes.keys() - {one.name for one in nodes}).require_created()
    diffs = vendor_diff.compare(environment, nodes)
    if json:
        print_json({"files": [*map(asdict, diffs)]})
        return
    for file in diffs:
        baseline = file.vendor_path or "the built-in defaults, as there is no vendor's file"
        say(f"--- {file.node}: {baseline}\n+++ {file.node}: {file.path}", style="bold")
        for line in file.lines:
            OUT.print(printable(line, allowed="\t"), style=drift.STYLES[line[0]])
        say("" if file.lines else "no difference\n")


def _show_drift(environment: Environment, node: str, *, json: bool, verbose: bool) -> None:
    from redis_ha.operations import drift
    from redis_ha.provision import application_servers

    environment.require_created()
    report = drift.examine(environment).without(environment.nodes.keys() - {node} if node else ())
    if json:
        print_json(report.as_json())
    else:
        if not report.drifted:
            output.verdict(f"no drift: {len(report.files)} files are as rendered", good=True)
        for line, style in (report if verbose else _findings(report)).lines():
            say(line, style=style)
        if verbose:
            note(f"`{CMD} diff --vendor` shows only what differs from the vendor's settings")
    if report.drifted:
        nodes = ", ".join(report.drifted)
        raise CheckFailed(f"drift on {nodes}; `{CMD} provision` applies the inventory")
    if not node:
        application_servers.require_none_skipped(environment, roles.registry().values())


def _findings(report: Drift) -> Drift:
    """Return the files with drift or unmanaged settings, without the vendor's files."""
    files = (file for file in report.files if file.differences or file.running or file.unmanaged)
    return replace(report, files=tuple(replace(file, vendor=None) for file in files))
