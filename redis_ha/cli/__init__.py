"""The command line: each task parses its options, calls the library and sets the exit status."""

from collections.abc import Iterator, Mapping
from typing import Any

from invoke.collection import Collection
from invoke.tasks import Task

from redis_ha import roles
from redis_ha.cli import hooks, suggestions


def namespace() -> Collection:
    """Return all tasks under their names on the command line."""
    collection = Collection(*_single_tasks())
    for name, tasks in _task_families().items():
        collection.add_collection(Collection(name, **tasks))
    collection.collections["provision"].default = "all"
    collection.collections["certificates"].default = "show"
    collection.collections["monitor"].default = "serve"
    collection.collections["report"].default = "make"
    suggestions.register(_environment_tasks(collection))
    return collection


def _environment_tasks(collection: Collection) -> Iterator[str]:
    """Yield all names of the tasks that take `--inventory`."""
    for name, aliases in collection.task_names.items():
        if any(flag.name == "--inventory" for flag in getattr(collection[name], "flags", ())):
            yield from (name, *aliases)


def _single_tasks() -> Iterator[Task[Any]]:
    """Yield the tasks with a name of one word, such as `status`."""
    from redis_ha.cli import (
        adoption,
        backup,
        connect,
        doctor,
        drill,
        environment,
        host,
        logs,
        maintenance,
        memory,
        ports,
        provision,
        report,
        status,
    )

    yield from (environment.init, environment.up, environment.down, status.status, doctor.doctor)
    yield from (connect.connect, environment.switchover, environment.restart, environment.upgrade)
    yield from (environment.heal, environment.reset_master, environment.hosts)
    yield maintenance.maintenance
    yield from (backup.backup, backup.restore, backup.history)
    yield from (logs.audit, adoption.adopt, adoption.leave)
    yield from (logs.events, memory.memory, provision.diff, provision.render, ports.ports)
    yield from (environment.shell, environment.run, drill.failover, drill.drill)
    yield from (drill.sentinel, drill.write_and_read, drill.benchmark, report.judge)
    yield from (host.test, host.ci, host.schema)


def _task_families() -> dict[str, Mapping[str, Task[Any]]]:
    """Return the tasks with a name of two words, such as `logs.redis`, by the first one."""
    from redis_ha.cli import certificates, host, logs, monitor, provision, report, secrets

    return {
        "provision": provision.provision,
        "logs": logs.logs,
        "report": report.TASKS,
        "monitor": monitor.TASKS,
        "secrets": secrets.TASKS,
        "certificates": certificates.TASKS,
        "engine": {"install": host.install_engine, "stop": host.stop_engine},
        "vagrant": {"install": host.install_vagrant, "box": host.box, "machines": host.machines},
        **{name: tasks for name in roles.names() if (tasks := hooks.TASKS.of(name))},
    }
