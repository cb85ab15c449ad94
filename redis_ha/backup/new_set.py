"""Give new nodes the data of a backup, before any server starts."""

import hashlib
import shlex

from redis_ha import state
from redis_ha.backup import restore, scheduled, source, transfer
from redis_ha.backup.plan import SESSIONS
from redis_ha.backup.source import Source
from redis_ha.cluster.reading import query
from redis_ha.concurrency import for_each, for_reachable
from redis_ha.errors import ConfirmationNeeded, Diagnosis, RedisHaError
from redis_ha.kinds import Kind
from redis_ha.nodes import read_from_all
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.unfinished_move import GATE
from redis_ha.places import CMD
from redis_ha.provision import first_master
from redis_ha.provision.plan import Confirm
from redis_ha.provision.scripts import ScriptRun

PLACED = "backup-placed"
"""The file in the folder of an environment with the digest of its backup, until the set is up."""
WANTED = "backup-wanted"
"""The file there with the path of that backup. It exists from the start of the command."""


def diagnose_blank(environment: Environment) -> Diagnosis | None:
    """Return the way back to the data, if all servers of a known set are blank."""
    if not first_master.are_blank(environment):
        return None
    listings = scheduled.listings(environment)
    newest = max(listings, key=lambda listing: listing.newest_with_keys.path.name, default=None)
    fix = f"`{CMD} up --from BACKUP` starts it with a backup"
    if newest:
        file = newest.newest_with_keys
        fix = (
            f"`{CMD} up --from {shlex.quote(newest.name(file))}` starts it with the newest good "
            f"backup{newest.keys(file)}"
        )
        if earlier := newest.before_loss(file):
            fix += f", which follows a sudden loss; the last before it is {newest.line(earlier)}"
    return Diagnosis(first_master.BLANK, fix=fix, kind=Kind.BLANK)


def confirm_blank(environment: Environment, confirm: Confirm) -> None:
    """Ask before an empty set takes the place of one that had data.

    Raises:
        ConfirmationNeeded: it was not confirmed; nothing was changed.
    """
    blank = diagnose_blank(environment)
    if blank and not confirm(f"{blank}\nThis command would start it empty."):
        raise ConfirmationNeeded(
            f"{blank.problem}; nothing was changed",
            fix=f"{blank.fix}; `{CMD} up --yes` starts it empty",
        )


def begin(environment: Environment, file: Source) -> None:
    """Record that the set must start with a backup."""
    path = source.name(file)
    is_local = path.exists()
    state.write_private(environment.folder / WANTED, str(path.absolute() if is_local else path))


def require_finished(environment: Environment) -> None:
    """Check that no unfinished run wants the set to start with a backup.

    Raises:
        RedisHaError: one does. Clients would write to an empty set.
    """
    for url in filter(None, read_from_all(environment.server_nodes, GATE).values()):
        raise RedisHaError(
            f"a move from {url.strip()} is unfinished, and this state folder has no record of it",
            fix=f"finish it where it began, or abandon it with `{CMD} down --purge`",
        )
    wanted, placed = environment.folder / WANTED, environment.folder / PLACED
    if not (placed.exists() or (wanted.exists() and not nodes_with_data(environment))):
        return
    backup = shlex.quote(wanted.read_text(encoding="utf-8")) if wanted.exists() else "BACKUP"
    markers = shlex.join(str(path) for path in (wanted, placed) if path.exists())
    raise RedisHaError(
        "an `up --from` has not finished, so the set may not have the data of its backup",
        fix=f"`{CMD} up --from {backup}` finishes it; to continue without the backup, run "
        f"`rm {markers}` and `{CMD} up`",
    )


def require_new(environment: Environment, file: Source, *, are_up: bool = False) -> list[str]:
    """Check that no node has data, except from an interrupted run; return those nodes.

    Args:
        are_up: as for `nodes_with_data`.

    Raises:
        RedisHaError: one has.
    """
    restore.require_loadable(environment, file)
    names = nodes_with_data(environment, are_up=are_up)
    if names and not _is_placed(environment, file):
        (environment.folder / WANTED).unlink(missing_ok=True)
        raise RedisHaError(
            f"`--from` is for new nodes, and there are data on {', '.join(names)}",
            fix=f"they were not changed: `{CMD} up` starts the set with them, and `{CMD} restore` "
            "then replaces them",
        )
    return names


def place(run: ScriptRun, file: Source) -> str | None:
    """Install the packages, and put the data on the first master; return its name.

    That node is selected, so the guards accept no other master. After an interrupted run that has
    started servers, the guards decide as always, and the result is None.

    Raises:
        RedisHaError: a node has data, or cannot take these.
    """
    environment = run.environment
    master = environment.node(environment.topology.first_master.name)
    if names := require_new(environment, file, are_up=True):
        run.log("the nodes have this backup from an interrupted run")
        return master.name if names == [master.name] else None
    run.prepare()
    for note in source.notes(file):
        run.log(note)
    if warning := source.other_set(environment, file):
        run.log(f"warning: {warning}")
    with restore.upload_folder(master) as folder:
        with master.upload({"redis.conf": _settings(environment)}) as upload:
            config = f"{upload}/redis.conf"
            source.upload(environment, master, file, folder, run.log, config=config, saves=True)
        for_each(
            environment.redis_nodes, lambda node: transfer.require_room(node, source.size(file))
        )
        state.write_private(environment.folder / PLACED, _digest(file))
        first_master.select(run, master)
        restore.backup_loader(run, master, file)()
    run.log(f"warning: {SESSIONS}")
    return master.name


def finish(environment: Environment) -> None:
    """Record that the set is up. From now on its nodes count as having data."""
    for name in (WANTED, PLACED):
        (environment.folder / name).unlink(missing_ok=True)


def nodes_with_data(environment: Environment, *, are_up: bool = False) -> list[str]:
    """Return the nodes with data files, or with a master that has no files.

    Args:
        are_up: the nodes have been started, so each of them must answer.

    Raises:
        RedisHaError: a node cannot list its files.
    """
    running = environment.provider.running()
    nodes = [node for node in environment.redis_nodes if are_up or node.name in running]
    ask = for_each if are_up else for_reachable
    stored = ask(nodes, lambda node: first_master.read_stored(environment, node))
    names = {name for name, data in stored.items() if data.exists}
    if nodes and not environment.topology.redis.is_append_only:
        names |= {server.name for server in query.read_snapshot(environment).masters}
    return sorted(names)


def _is_placed(environment: Environment, file: Source) -> bool:
    path = environment.folder / PLACED
    return path.exists() and path.read_text(encoding="utf-8") == _digest(file)


def _digest(file: Source) -> str:
    digests = []
    for path in source.files_of(file):
        with path.open("rb") as content:
            digests.append(hashlib.file_digest(content, "sha256").hexdigest())
    return " ".join(digests)


def _settings(environment: Environment) -> bytes:
    """Return the lines of the inventory for a temporary server: a new node has no file yet."""
    return "".join(f"{line}\n" for line in environment.topology.redis.lines).encode()
