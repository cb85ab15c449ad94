"""The interface that users rely on: tests compare it with `released.json`.

`python -m tests.released` wrote that file for release 0.12.0, which has all of the
earlier releases. Everything in it must remain; additions are fine. Write it again only for a
release.

"names for roles" has the imports that the manual lists, and the attributes of the objects that
roles receive and return. Add to it by hand.
"""

import json
import re
import sys
from collections.abc import Iterator
from dataclasses import fields
from importlib import import_module
from pathlib import Path
from typing import Any

from redis_ha import errors, migrations, secrets
from redis_ha.cli import namespace, program
from redis_ha.drill.evidence import EVIDENCE
from redis_ha.drill.record import DRILL
from redis_ha.faults import FAULTS
from redis_ha.inventory.node import RESERVED
from redis_ha.inventory.schema import schema
from redis_ha.providers import PROVIDERS
from redis_ha.report.memory import RECORD as MEMORY
from redis_ha.roles import BUILT_IN
from redis_ha.roles.connection import Connection
from redis_ha.roles.file import File
from redis_ha.roles.process import Process
from redis_ha.roles.role import Role
from tests.contract import record_fields

FILE = Path(__file__).with_suffix(".json")
CHECKOUT = Path(__file__).resolve().parents[1]
VARIABLE = re.compile(r"\b(?:REDIS_HA|INVOKE)_[A-Z_]+\b")
INTERNAL = {"REDIS_HA_MACHINES", "REDIS_HA_ROOT_CMD", "REDIS_HA_SESSIONS"}
"""Variables between programs of this project, which users do not set."""
CAPABILITY = re.compile(r'Hook\b[^"\n]*\(\s*"(cli|doctor|provision|services)", "(\w+)"')
"""The hooks of other layers are only for the built-in services."""


def interface() -> dict[str, Any]:
    """Return all names that users, scripts and additional roles use."""
    return {
        "tasks": dict(sorted(tasks())),
        "exit statuses": {
            kind.__name__: kind.exit_status for kind in (errors.RedisHaError, errors.CheckFailed)
        },
        "faults": sorted(FAULTS),
        "providers": sorted(PROVIDERS),
        "inventory keys": sorted(paths(schema()) | retired_keys()),
        "reserved names": sorted(RESERVED),
        "documented records": documented_records(),
        "memory record": sorted(paths(MEMORY.json_schema())),
        "drill record": sorted(paths(DRILL.json_schema())),
        "evidence": sorted(paths(EVIDENCE.json_schema())),
        "variables": sorted(variables()),
        "roles": {
            "own": sorted(BUILT_IN),
            **{
                kind.__name__: [field.name for field in fields(kind)]
                for kind in (Role, File, Process, Connection)
            },
            "capabilities": sorted(capabilities()),
        },
        "names for roles": {
            module: [name for name in names if role_can_use(module, name)]
            for module, names in json.loads(FILE.read_text("utf-8"))["names for roles"].items()
        },
    }


def tasks() -> Iterator[tuple[str, dict[str, Any]]]:
    """Yield the options of each task by name, and the options that need no name."""
    for name, task in program.by_name(namespace()).items():
        options = {
            flag.name: {"takes a value": flag.takes_value, "default": flag.default}
            for flag in task.flags
        }
        yield name, {"options": options, "words": [flag.name for flag in task.words]}


def retired_keys() -> set[str]:
    """Return the released keys that inventories may still have, because a migration drops them."""
    released = json.loads(FILE.read_text("utf-8"))["inventory keys"]
    pairs = (key.split(".") for key in released if key.count(".") == 1)
    migrated = migrations.INVENTORY.migrated
    return {f"{table}.{key}" for table, key in pairs if not migrated({table: {key: 1}})[table]}


def paths(whole: dict[str, Any]) -> set[str]:
    """Return all keys in a JSON Schema, such as `rounds.writes.lost`."""
    return set(_schema_keys(whole, whole, "", ()))


def _schema_keys(
    whole: dict[str, Any], part: Any, prefix: str, kinds: tuple[str, ...]
) -> Iterator[str]:
    if isinstance(part, list):
        for member in part:
            yield from _schema_keys(whole, member, prefix, kinds)
    elif isinstance(part, dict):
        if (kind := str(part.get("$ref", "")).rpartition("/")[2]) and kind not in kinds:
            yield from _schema_keys(whole, whole["$defs"][kind], prefix, (*kinds, kind))
        for name, value in part.get("properties", {}).items():
            yield f"{prefix}{name}"
            yield from _schema_keys(whole, value, f"{prefix}{name}.", kinds)
        for word in ("anyOf", "items", "additionalProperties"):
            yield from _schema_keys(whole, part.get(word), prefix, kinds)


def documented_records() -> dict[str, list[str]]:
    """Return the fields that docs/reference/records.md promises, by command."""
    tables = ("status", "provision", "diff", "doctor")
    records = {name: record_fields.documented_fields(name) for name in tables}
    others = record_fields.PAGE.read_text("utf-8").partition("\n## Others\n")[2].partition("\n#")[0]
    for name, row in re.findall(r"^\| `([^`]+)`[^|]*\|(.*)", others, re.MULTILINE):
        records.setdefault(name, set()).update(re.findall(r"`([\w\[\]]+)`", row))
    return {name: sorted(names) for name, names in records.items() if names}


def role_can_use(module: str, name: str) -> bool:
    """Return whether a module has a name, or an attribute of a class such as `Node.address`."""
    owner = import_module(f"redis_ha.{module}")
    kind, _, attribute = name.rpartition(".")
    owner = getattr(owner, kind, None) if kind else owner
    return attribute in (*dir(owner), *getattr(owner, "__annotations__", ()))


def variables() -> set[str]:
    """Return the environment variables that the program reads."""
    paths = (CHECKOUT / "redis_ha").rglob("*.py")
    names = {name for path in paths for name in VARIABLE.findall(path.read_text("utf-8"))}
    passwords = {f"REDIS_HA_{name.upper()}_PASSWORD" for name in secrets.names()}
    return (names | passwords) - INTERNAL


def capabilities() -> set[str]:
    """Return the functions that modules of roles may have, such as `services: detail`."""
    texts = (path.read_text("utf-8") for path in (CHECKOUT / "redis_ha").rglob("*.py"))
    return {f"{layer}: {name}" for text in texts for layer, name in CAPABILITY.findall(text)}


def missing(released: Any, now: Any, prefix: str = "") -> Iterator[str]:
    """Yield the released names that are missing or have changed."""
    if isinstance(released, dict) and isinstance(now, dict):
        for name, value in released.items():
            if name in now:
                yield from missing(value, now[name], f"{prefix}{name}: ")
            else:
                yield f"{prefix}{name}"
    elif isinstance(released, list) and isinstance(now, list):
        yield from (f"{prefix}{entry}" for entry in released if entry not in now)
    elif released != now:
        yield f"{prefix}{released}, now {now}"


if __name__ == "__main__":
    sys.stdout.write(f"{json.dumps(interface(), indent=1)}\n")
