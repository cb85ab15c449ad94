"""The steps by which each task meets a server that loads slowly."""

import shutil
from pathlib import Path

from redis_ha.cluster.changing import wait

KEYS = [f"large:{number}" for number in range(1000)]
LOAD_S = wait.SETTLE_S + 10
DELAYS = {
    "key-load-delay": f"{LOAD_S / len(KEYS) * 1e6:.0f}",
    "loading-process-events-interval-bytes": "1024",
}
SLOW = "redis1"
"""The node that loads slowly. It is the first master."""


def set_databases(nodes):
    """`provision` removes the delays from redis.conf, but not from a file that it includes."""
    config = Path(nodes.environment.node(SLOW).path("/etc/redis/redis.conf"))
    included = config.with_name("delays.conf")
    included.write_text("".join(f"{name} {value}\n" for name, value in DELAYS.items()))
    config.write_text(f"{config.read_text()}include {included}\n")
    path = nodes.environment.topology.path
    path.write_text(f"{path.read_text()}\n[redis]\ndatabases = 40\n")


def lose_passwords(nodes):
    shutil.move(nodes.inv.folder / "secrets.json", nodes.inv.inventory.parent)


def reboot(nodes):
    nodes.environment.node(SLOW).units.restart("redis")


def kill(nodes):
    nodes.environment.node(SLOW).units.kill("redis")


def back_up_and_restore(nodes):
    folder = nodes.inv.inventory.with_name("backups")
    run(nodes, f"backup --to {folder}")
    return run(nodes, f"restore {next(folder.rglob('*.rdb'))} --yes")


SCENARIOS = {
    "up": ["down", "up"],
    "restart": ["restart"],
    "restart --rolling": ["restart --rolling"],
    "provision": [set_databases, "provision"],
    "provision --in-place": [set_databases, "provision --in-place"],
    "restore": [back_up_and_restore],
    "secrets.recover": [lose_passwords, "secrets.recover"],
    "maintenance": [f"maintenance {SLOW} on", reboot, f"maintenance {SLOW} off"],
    "heal": [kill, "heal"],
    "failover": ["failover --load 0.01"],  # the drill's own keys load slowly too
}
"""Commands and other steps, by the task that has to wait."""
SAME_WAITS = {
    "down": "up",
    "backup": "restore",
    "drill": "failover",
    "upgrade": "restart --rolling",  # local nodes have no packages
    **dict.fromkeys(("provision.redis", "provision.sentinel", "provision.guard"), "provision"),
}
"""Tasks that are part of a scenario, or use the same function."""
START_NO_REDIS = {
    *("adopt", "benchmark", "certificates.renew", "ci", "commander.package", "connect"),
    *("engine.install", "engine.stop", "hosts", "init", "leave", "monitor.rules"),
    *("monitor.services", "provision.commander", "provision.proxy", "provision.typo3"),
    *("provision.monitor", "provision.site"),
    *("provision.web", "report", "report.timeline", "reset-master", "run", "secrets.export"),
    *("secrets.import", "secrets.rotate", "shell", "switchover", "test", "typo3.ddev"),
    *("typo3.extension", "typo3.sync", "vagrant.box", "vagrant.install", "write-and-read"),
}


def run(nodes, step):
    return step(nodes) if callable(step) else nodes.run(*step.split())
