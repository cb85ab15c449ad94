"""What the Python modules that `backup.trial` runs on a node do to a fake machine.

Each function takes the machine and the module's request, and yields lines of output.
"""

import json

from redis_ha.backup.held_files import IDS
from redis_ha.backup.history_files import BASE, COMMANDS
from redis_ha.backup.merge.rules import Outcome
from redis_ha.guard.history import UNDO_FOLDER
from tests.unit.procedures.fake import rdb
from tests.unit.procedures.fake.machine import DATA
from tests.unit.procedures.fake.world import Refused

FLUSH = {"id": "0123456789", "at_s": 0, "command": "FLUSHDB", "database": 0, "keys": None}
"""The only deletion in each machine's history."""
FLUSHED = {"session": "of yesterday"}
HELD = f"{DATA}/{UNDO_FOLDER}/{IDS}"


def temporary_server(machine, args):
    base = args[-2] if args[-1].endswith(COMMANDS) else args[-1]
    if (keys := rdb.load(machine.files[base])) is None:
        yield json.dumps({"error": "Can't handle RDB format version"})
    else:
        yield json.dumps({"counts": {0: len(keys)}})


def history_files(machine, ids=(), until=None, **_):
    if until:
        content = machine.files[f"{until[-1]}/{BASE}"] = rdb.dump(FLUSHED)
        yield str(len(content))
        return
    chain = {"name": "1", "since_s": 0, "until_s": machine.world.epoch_s, "is_current": True}
    selected = [FLUSH] if FLUSH["id"] in ids else []
    yield json.dumps([chain | {"deletions": [FLUSH], "selected": selected}])


def held_files(machine, begins=(), ends=(), **_):
    if begins:
        machine.files[HELD] = ",".join(begins).encode()
        machine.record("hold files")
    if ends and machine.remove(HELD):
        machine.record("release files")
    yield json.dumps(HELD in machine.files)


def merge(machine, master, conflicts, **_):
    if conflicts:
        server = machine.world.server_at(master["address"], master["port"])
        if server.role != "master" or server.is_stalled:
            raise Refused("the master does not accept writes")
        yield "writing"
        for key, value in FLUSHED.items():
            server.write(key, value)
        machine.record(f"merge into {server.machine.name}")
    yield json.dumps({"counts": {Outcome.BACK.value: len(FLUSHED)}})


MODULES = {
    "temporary_server": temporary_server,
    "history_files": history_files,
    "held_files": held_files,
    "merge.main": merge,
}
