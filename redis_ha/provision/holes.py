"""Recover a stopped Redis whose append-only file has a hole, and which therefore cannot start.

A full disk and a power cut can leave the same zeros, so only an operator may decide to skip them.
"""

import shlex
from collections.abc import Iterator, Mapping
from functools import partial

from redis_ha.cluster.changing import gaps, gate
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.reading import query
from redis_ha.cluster.state import Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import DataUnclear
from redis_ha.nodes import Node
from redis_ha.nodes.python import manual_python
from redis_ha.places import CMD
from redis_ha.providers import no_log
from redis_ha.provision import first_master, stored_data
from redis_ha.provision.scripts import ScriptRun, skipped_in_check
from redis_ha.roles import aof_repair, redis

Files = Mapping[str, bool]
"""For the path of each file with holes, whether it has certainly lost writes."""


def set_aside(run: ScriptRun, snapshot: Snapshot) -> Snapshot:
    """Set aside the files with holes, so that their nodes sync. Return the new snapshot.

    Raises:
        DataUnclear: there is no master to sync from; no data were changed.
    """
    if not (run.has_servers and run.environment.topology.redis.is_append_only):
        return snapshot
    # systemd restarts a Redis that refuses its files, so it may be loading them again.
    stopped = {one.name for one in snapshot.nodes if one.is_down or one.info.get("loading")}
    found = for_each([node for node in run.nodes if node.name in stopped], partial(_find, run))
    if not (damaged := {name: files for name, files in found.items() if files}):
        return snapshot
    nodes = [*map(run.environment.node, damaged)]
    if not _has_source(run, damaged, may_elect=2 * len(stopped) < len(snapshot.nodes)):
        for_each(nodes, partial(_update_program, run))
        raise DataUnclear(
            f"the append-only files of {', '.join(damaged)} have a hole of zeros, and there is no "
            "master to sync from, so no data were changed",
            details=[*_advice(run, damaged)],
        )
    for node in nodes:
        run.log(f"{node.name}: its append-only files have a hole, so it needs a full sync")
        run.step(node, stored_data.DAMAGE_STEP, partial(_save, run, node))
    return query.read_snapshot(run.environment)


def _find(run: ScriptRun, node: Node) -> Files:
    lines = gaps.find(node, stored_data.manifest_path(run.environment, node), no_log, "holes")
    return {path: kind == "lossy" for kind, path in (line.split(" ", 1) for line in lines)}


def _has_source(run: ScriptRun, damaged: Mapping[str, Files], *, may_elect: bool) -> bool:
    """Return True if an operator has selected intact data, or the guards accept a master."""
    environment = run.environment
    if name := run.request.data_from:
        stored = first_master.read_stored(environment, environment.node(name))
        return name not in damaged and stored.exists
    guarded = first_master.wait_with_guards(
        environment, lambda guarded: guarded.has_master or not may_elect
    )
    return guarded.has_master


def _save(run: ScriptRun, node: Node) -> None:
    stop = partial(stored_data.stop_processes, run, node, [redis.NAME])
    gate.at_once(run.environment, Intent.DISCARD, run.log, [Stop(node, [redis.NAME])], stop)
    stored_data.save_data(run, node, is_required=True)


@skipped_in_check
def _update_program(_: ScriptRun, node: Node) -> None:
    """Install the program that the advice names: that of an earlier release cannot skip holes."""
    files = aof_repair.as_folder()
    with node.upload(files) as folder:
        for name in sorted(files, reverse=True):  # the program after its modules
            path = f"{aof_repair.FOLDER}/{name}" if "/" in name else aof_repair.PROGRAM.path
            node.run("install", "-CD", "-m", "644", f"{folder}/{name}", node.path(path), sudo=True)


def _advice(run: ScriptRun, damaged: Mapping[str, Files]) -> Iterator[str]:
    nodes = [*map(run.environment.node, damaged)]
    yield (
        "Skipping the zeros loses nothing after a full disk, but can hide missing writes after a "
        "power cut."
    )
    if lossy := [name for name, files in damaged.items() if any(files.values())]:
        yield (
            f"On {', '.join(lossy)}, the zeros have already replaced some writes, as happens when "
            "a disk is full twice."
        )
    yield f"To skip them and keep the originals, run these commands and then `{CMD} up`:"
    for node in nodes:
        args = node.path(aof_repair.PROGRAM.path), "skip-holes", *damaged[node.name]
        yield f"  on {node.name}: `{manual_python(node, *args)}`"
    if len(nodes) < len(run.environment.redis_nodes):
        yield f"To start with the data of the other nodes instead, run these and then `{CMD} up`:"
        for node in nodes:
            folder = stored_data.manifest_path(run.environment, node).parent
            paths = shlex.join([str(folder), f"{folder.parent}-damaged"])
            yield f"  on {node.name}: `{node.manual_command('mv')} {paths}`"
