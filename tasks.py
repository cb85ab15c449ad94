"""All tasks, by subject. `./inv` lists them, and `./inv help TASK` explains one."""

import os
import sys
from pathlib import Path

if sys.platform == "win32":  # it cannot run `./inv`, which has this check too
    from redis_ha.__main__ import require_linux

    require_linux()

# Any Invoke hands over to `./inv`, which has the locked packages. An installed package has none.
INV = Path(__file__).resolve().with_name("inv")
if "invoke.main" in sys.modules and INV.exists():
    os.execv(INV, (INV, *sys.argv[1:]))

from invoke.collection import Collection

from redis_ha import roles
from redis_ha.cli import (
    adoption,
    backup,
    certificates,
    commands,
    connect,
    doctor,
    drill,
    environment,
    hooks,
    host,
    logs,
    maintenance,
    memory,
    monitor,
    ports,
    provision,
    report,
    secrets,
    status,
)

ns = Collection(
    # Set up
    environment.init,
    environment.up,
    environment.down,
    doctor.doctor,
    connect.connect,
    environment.hosts,
    adoption.adopt,
    adoption.leave,
    # Change. Each role has a task, such as provision.redis, provision.web and provision.commander.
    Collection("provision", **provision.provision),
    environment.switchover,
    environment.restart,
    environment.upgrade,
    maintenance.maintenance,
    # Inspect
    status.status,
    logs.audit,
    logs.events,
    memory.memory,
    provision.diff,
    provision.render,
    ports.ports,
    commands.shell,
    commands.run,
    Collection("logs", **logs.logs),  # logs.redis, logs.sentinel, …
    Collection("monitor", **monitor.TASKS),
    # Test the set
    drill.failover,
    drill.drill,
    drill.sentinel,
    drill.write_and_read,
    drill.benchmark,
    report.judge,
    Collection("report", **report.TASKS),
    # Recover
    environment.heal,
    environment.reset_master,
    backup.backup,
    backup.restore,
    backup.history,
    # Passwords and TLS
    Collection("secrets", **secrets.TASKS),
    Collection("certificates", **certificates.TASKS),
    # This machine
    Collection("engine", install=host.install_engine, stop=host.stop_engine),
    Collection("vagrant", install=host.install_vagrant, box=host.box, machines=host.machines),
    # Develop redis-ha
    host.test,
    host.ci,
    host.schema,
)
ns.collections["provision"].default = "all"
ns.collections["monitor"].default = "serve"
ns.collections["report"].default = "make"
ns.collections["certificates"].default = "show"

# The tasks that roles bring, such as commander.open, web.open and typo3.settings
for role in roles.names():
    if role_tasks := hooks.TASKS.of(role):
        ns.add_collection(Collection(role, **role_tasks))

# Add your own with `ns.add_task(…)`: docs/reference/commands.md#tasks-of-your-own
