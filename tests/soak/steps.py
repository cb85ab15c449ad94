"""The steps of a sequence. Each one works in every state, if only by doing nothing."""

import re
import shutil
from collections.abc import Callable
from dataclasses import dataclass, replace
from random import SystemRandom
from signal import SIGCONT, SIGKILL, SIGSTOP, Signals
from tempfile import TemporaryDirectory

from redis_ha.wait import now_s, pause_until, poll
from tests.soak.disk import Disk, read_only_configuration
from tests.soak.nodes import (
    DOWN_AFTER_S,
    GUARD,
    HANDS_OVER_AFTER_S,
    MACHINE,
    MASTER_NAME,
    REDIS,
    SENTINEL,
)
from tests.soak.trial import Trial, Violation

Action = Callable[[Trial, list[str]], object]
"""Gets the nodes that the target of the step names."""
MASTER, ONE, ALL = "master", "one", "all"
"""Targets. A sequence has the name of a node in place of `ONE`."""
SINGLE, ANY = (MASTER, ONE), (MASTER, ONE, ONE, ALL)
REACTS_S = DOWN_AFTER_S + 2
"""The time in which Sentinels and guards usually react."""
HANDOVER_S = 0.03
"""The time from a crash to the last step of a hand-over."""


@dataclass(frozen=True)
class Step:
    """A kind of step.

    Args:
        targets: those that it draws from; none if it concerns the whole set.
        weight: how often it is drawn, compared with the others.
    """

    action: Action
    targets: tuple[str, ...] = ()
    weight: int = 1


def command(*words: str) -> Action:
    return lambda trial, names: trial.run(*words, *names)


def change(switch: str) -> Action:
    """Turn a switch of the inventory on or off."""

    def action(trial: Trial, _: list[str]) -> None:
        setup = trial.nodes.setup
        trial.nodes.setup = replace(setup, **{switch: not getattr(setup, switch)})
        trial.apply_inventory("provision")

    return action


def up(trial: Trial, _: list[str]) -> None:
    trial.check_up()


def begin_maintenance(trial: Trial, names: list[str]) -> None:
    """Put nodes into maintenance, in which they stay during the next steps."""
    for name in names:
        trial.in_maintenance.add(name)  # a command that fails may have begun it
        trial.run("maintenance", name, "on")


def end_maintenance(trial: Trial, _: list[str]) -> None:
    for name in trial.in_maintenance.copy():
        if trial.run("maintenance", name, "off").status != 2:
            trial.in_maintenance.remove(name)


def boot_all(trial: Trial, _: list[str]) -> None:
    trial.nodes.boot_all()


def backup_and_restore(trial: Trial, _: list[str]) -> None:
    """A restore destroys all copies of the writes that came after its backup."""
    since_s = now_s() - 1  # the lag that a replica may have
    with TemporaryDirectory() as folder:
        backup = trial.run("backup", "--to", folder, "--json")
        if backup.status == 0 and trial.run("restore", backup.record["path"], "--yes").status != 2:
            trial.excused |= trial.writer.run_since(since_s)


def undo(trial: Trial, _: list[str]) -> None:
    """Flush a database with a counter, count on, and undo the flush twice. It excuses no loss."""
    nodes = trial.nodes

    def in_database_9(script: str) -> object:
        master = nodes.master()
        return master and nodes.ask(master, "EVAL", f"redis.call('SELECT', 9) {script}", "0")

    def reign() -> object:
        return (master := nodes.master()) and nodes.info(master).get("master_replid")

    def ids() -> list[str]:
        listing = trial.run("history", "--json")
        return [] if listing.status else [one["id"] for one in listing.record["deletions"]]

    earlier, first_reign = ids(), reign()
    flush = "redis.call('SET', 'n', 10) redis.call('FLUSHDB') return redis.call('INCR', 'n')"
    is_flushed = in_database_9(flush)
    trial.writer.write(timeout_s=REACTS_S)
    for deletion in [one for one in ids() if one not in earlier][-1:] * 2:
        status = trial.run("restore", "--without", deletion, "--yes").status
        count = in_database_9("return redis.call('GET', 'n') or 'none'")
        if is_flushed and not status and reign() == first_reign and count not in ("11", None):
            raise Violation("the undo brings back wrong data", f"10 and 1 add up to {count}")


def up_from_backup(trial: Trial, _: list[str]) -> None:
    """Lose all nodes. The writes since the backup go with them, but no write to the new set."""
    nodes, since_s = trial.nodes, now_s() - 1  # the lag that a replica may have
    resume(trial, nodes.setup.machines)
    with TemporaryDirectory() as folder:
        backup = trial.run("backup", "--to", folder, "--json")
        if backup.status or trial.run("down").status:
            return
        trial.excused |= trial.writer.run_since(since_s)
        for name in nodes.setup.machines:
            shutil.rmtree(nodes.folder / name)
        if (result := trial.apply_inventory("up", "--from", backup.record["path"])).status:
            raise Violation("`up --from` does not start the set", result.err)
    trial.damaged.clear()
    trial.remember_disks()


def write(trial: Trial, _: list[str]) -> None:
    trial.remember_disks()
    trial.writer.write(timeout_s=REACTS_S)


def wait(*_: object) -> None:
    pause_until(now_s() + REACTS_S)


def stop(*roles: str) -> Action:
    """Kill processes, which stay down."""

    def action(trial: Trial, names: list[str]) -> None:
        with trial.destroying():
            trial.nodes.kill(names, *roles)

    return action


def start(*roles: str) -> Action:
    return lambda trial, names: trial.nodes.start(names, *roles)


def terminate(*roles: str) -> Action:
    def action(trial: Trial, names: list[str]) -> None:
        with trial.destroying():
            trial.nodes.terminate(names, *roles)

    return action


def hang(*roles: str) -> Action:
    return lambda trial, names: trial.freeze(names, *roles)


def resume(trial: Trial, names: list[str]) -> None:
    trial.nodes.signal(SIGCONT, names, *MACHINE)


def in_turn(*actions: Action) -> Action:
    return lambda trial, names: [action(trial, names) for action in actions]


def stall(trial: Trial, names: list[str]) -> None:
    """Hang until Sentinel promotes another server."""
    nodes = trial.nodes
    nodes.signal(SIGSTOP, names, REDIS)
    others = [name for name in nodes.answering(REDIS) if name not in names]
    poll(
        lambda: any(nodes.info(name).get("role") == "master" for name in others),
        timeout_s=REACTS_S,
        interval_s=0.05,
    )
    nodes.signal(SIGCONT, names, REDIS)


def crash_and(number: Signals) -> Action:
    """Kill a master that is old enough for a hand-over, and signal its guard during that."""

    def action(trial: Trial, names: list[str]) -> None:
        pause_until(now_s() + HANDS_OVER_AFTER_S)
        with trial.destroying():
            trial.nodes.interrupt_handover(names, number, SystemRandom().uniform(0, HANDOVER_S))

    return action


def hand_over(trial: Trial, names: list[str]) -> None:
    """Do what systemd does before it stops Redis. Some machines have only a Sentinel."""
    for name in names:
        if name in trial.nodes.names:
            trial.nodes.hand_over(name)


def pad(trial: Trial, _: list[str]) -> None:
    trial.writer.pad()


def start_first(trial: Trial, names: list[str]) -> None:
    """Kill all Redis servers, and give these a head start."""
    stop(REDIS)(trial, trial.nodes.names)
    trial.nodes.start(names, *MACHINE)
    wait()
    trial.nodes.start(trial.nodes.setup.machines, *MACHINE)


def power_cut(trial: Trial, names: list[str]) -> None:
    """Stop all machines, which lose the last second of their data, and boot these."""
    since_s = now_s() - 1
    stop(*MACHINE)(trial, trial.nodes.setup.machines)
    last_second = trial.writer.sent_since(since_s)
    trial.excused |= trial.writer.run_since(since_s)
    for disk in trial.disks.values():
        disk.cut(last_second)
    trial.nodes.start(names, *MACHINE)


def damage(fault: Callable[[Trial, str, Disk], object], *, with_note: bool = False) -> Action:
    """Kill Redis, change its files, and start it again.

    Args:
        with_note: the fault sets the note back as well, so the guard must not run.
    """
    roles = (REDIS, GUARD) if with_note else (REDIS,)

    def action(trial: Trial, names: list[str]) -> None:
        with trial.destroying(with_note=with_note):
            trial.nodes.kill(names, *roles)
            for name in trial.disks.keys() & names:
                fault(trial, name, trial.disks[name])
        trial.nodes.start(names, *roles)

    return action


def empty(trial: Trial, name: str, disk: Disk) -> None:
    disk.replace_data({})


def new_disk(trial: Trial, name: str, disk: Disk) -> None:
    trial.nodes.kill([name], GUARD)
    disk.replace_data({})
    disk.replace_notes({})


def older_data(trial: Trial, name: str, disk: Disk) -> None:
    disk.replace_data(trial.older[name][1])


def older_disk(trial: Trial, name: str, disk: Disk) -> None:
    disk.replace_notes(trial.older[name][0])
    older_data(trial, name, disk)


def cut(trial: Trial, name: str, disk: Disk) -> None:
    disk.cut(trial.writer.sent_since(now_s() - 10))


def edit_configuration(role: str, edit: Callable[[str], str | None]) -> Action:
    """Kill a server, and change its file; None deletes it. It may not start before `up`."""

    def action(trial: Trial, names: list[str]) -> None:
        stop(role)(trial, names)
        for name in trial.disks.keys() & names:
            path = trial.disks[name].configuration / f"{role}.conf"
            if path.exists() and (text := edit(path.read_text())) is not None:
                path.write_text(text)
            else:
                path.unlink(missing_ok=True)
        trial.nodes.start(names, role)

    return action


def double_replicas(text: str) -> str:
    return re.sub(r"sentinel known-replica .*\n", r"\g<0>\g<0>", text)


def lose_state(trial: Trial, _: list[str]) -> None:
    """Remove the passwords and certificates of a running set from this machine, and recover."""
    trial.check_up()
    folder = trial.nodes.folder
    for name in ("secrets.json", "identity", "users", "tls"):
        (folder / name).unlink(missing_ok=True)
    shutil.rmtree(folder / "certificates", ignore_errors=True)
    if trial.apply_inventory("up").status != 2:
        raise Violation("`up` changes the servers of another state folder", "it did not refuse")
    if (result := trial.run("secrets.recover")).status:
        raise Violation("`secrets.recover` does not end the state", result.err)


def unwritable(action: Action) -> Action:
    """Take a step while no server can write its configuration."""

    def without_files(trial: Trial, names: list[str]) -> None:
        with read_only_configuration(trial.nodes):
            action(trial, names)

    return without_files


def by_hand(*words: str, role: str = REDIS, user: str = "operator") -> Action:
    def action(trial: Trial, names: list[str]) -> None:
        for name in set(names) & set(trial.nodes.answering(role)):
            trial.nodes.ask(name, *words, role=role, user=user)

    return action


def without_writer(action: Action) -> Action:
    """Pause the application, for a step that cuts off a master that still takes writes."""

    def paused(trial: Trial, names: list[str]) -> None:
        with trial.writer.paused():
            action(trial, names)

    return paused


COMMANDS = {
    "up": Step(up, weight=2),
    "status": Step(lambda trial, _: trial.check_healthy(), weight=3),
    "monitor": Step(lambda trial, _: trial.check_monitor(), weight=2),
    "follow-status": Step(lambda trial, _: trial.check_advice("status"), weight=3),
    "follow-doctor": Step(lambda trial, _: trial.check_advice("doctor")),
    "lose-state": Step(lose_state),
    "down-up": Step(in_turn(command("down"), up)),
    "down-boot": Step(in_turn(command("down"), boot_all)),
    "provision": Step(lambda trial, _: trial.apply_inventory("provision")),
    "restart": Step(command("restart"), weight=2),
    "rolling-restart": Step(command("restart", "--rolling")),
    "switchover": Step(command("switchover"), (ONE,), weight=2),
    "maintenance": Step(begin_maintenance, (MASTER, ONE), weight=4),
    "end-maintenance": Step(end_maintenance),
    "reset-master": Step(command("reset-master")),
    "heal": Step(command("heal")),
    "failover": Step(command("failover", "--load", "0.02")),
    "backup-restore": Step(backup_and_restore),
    "undo": Step(undo),
    "up-from": Step(up_from_backup),
    "rotate": Step(command("secrets.rotate")),
    "renew": Step(command("certificates.renew", "--yes")),
    "change-users": Step(change("users")),
    "change-tls": Step(change("tls")),
    "change-history": Step(change("history")),
}
PROCESSES = {
    "write": Step(write, weight=12),
    "wait": Step(wait, weight=4),
    "fill": Step(lambda trial, _: trial.writer.fill(), weight=4),
    "make-room": Step(lambda trial, _: trial.writer.make_room()),
    "crash": Step(in_turn(stop(REDIS), start(REDIS)), ANY, weight=5),
    "stop": Step(stop(REDIS), SINGLE, weight=4),
    "stop-machine": Step(stop(*MACHINE), SINGLE, weight=4),
    "boot": Step(in_turn(resume, start(*MACHINE)), (ONE, ALL, ALL), weight=12),
    "start-first": Step(start_first, SINGLE, weight=3),
    "power-cut": Step(power_cut, (ONE, ALL), weight=3),
    "hang": Step(hang(REDIS), SINGLE, weight=2),
    "hang-machine": Step(hang(*MACHINE), SINGLE),
    "lag": Step(in_turn(hang(REDIS), pad, write), (ONE,), weight=2),
    "stall": Step(stall, (MASTER,), weight=2),
    "crash-sentinel": Step(in_turn(stop(SENTINEL), start(SENTINEL)), ANY),
    "crash-guard": Step(in_turn(stop(GUARD), start(GUARD)), ANY),
    "hang-guard": Step(hang(GUARD), SINGLE),
}
FILES = {
    "empty": Step(damage(empty), SINGLE, weight=2),
    "new-disk": Step(in_turn(damage(new_disk), start(GUARD)), SINGLE, weight=2),
    "older-data": Step(damage(older_data), SINGLE, weight=2),
    "older-disk": Step(damage(older_disk, with_note=True), SINGLE),
    "cut": Step(damage(cut), SINGLE, weight=2),
    "no-redis-conf": Step(edit_configuration(REDIS, lambda _: None), SINGLE),
    "no-sentinel-conf": Step(edit_configuration(SENTINEL, lambda _: None), ANY),
    "doubled-replicas": Step(edit_configuration(SENTINEL, double_replicas), ANY),
    "unsaved-failover": Step(unwritable(in_turn(stop(REDIS), wait, write)), (MASTER,)),
}
BY_HAND = {
    "stop-guard": Step(terminate(GUARD), ANY),
    "restart-redis": Step(in_turn(terminate(REDIS), start(REDIS)), ANY, weight=2),
    "appendonly-no": Step(by_hand("CONFIG", "SET", "appendonly", "no"), SINGLE, weight=2),
    "config-rewrite": Step(by_hand("CONFIG", "REWRITE"), ANY),
    "rewrite-aof": Step(by_hand("BGREWRITEAOF"), ANY),
    "kill-links": Step(by_hand("CLIENT", "KILL", "TYPE", "replica"), (MASTER,)),
    "kill-clients": Step(by_hand("CLIENT", "KILL", "TYPE", "normal"), ANY),
    "replicaof-no-one": Step(by_hand("REPLICAOF", "NO", "ONE"), (ONE,)),
    "sentinel-reset": Step(by_hand("SENTINEL", "RESET", MASTER_NAME, role=SENTINEL), (ONE,)),
    "sentinel-failover": Step(
        without_writer(in_turn(by_hand("SENTINEL", "FAILOVER", MASTER_NAME, role=SENTINEL), wait)),
        (ONE,),
    ),
    "function-flush": Step(by_hand("FUNCTION", "FLUSH", user="app"), (MASTER,), weight=2),
}
HANDOVER = {
    "late-crash": Step(in_turn(wait, stop(REDIS), write, start(REDIS)), (MASTER,), weight=6),
    "crash-kill-guard": Step(crash_and(SIGKILL), (MASTER,), weight=6),
    "crash-hang-guard": Step(crash_and(SIGSTOP), (MASTER,), weight=4),
    "hand-over": Step(hand_over, SINGLE, weight=3),
    "systemd-stop": Step(in_turn(hand_over, terminate(REDIS)), ANY, weight=3),
}
"""Only for a setup with `handover`."""
STEPS = COMMANDS | PROCESSES | FILES | BY_HAND | HANDOVER


def take(trial: Trial, step: str) -> None:
    """Take a step such as `restart`, `crash:master` or `boot:redis2`."""
    name, _, target = step.partition(":")
    nodes = trial.nodes
    if target == MASTER:
        names = list(filter(None, [nodes.master()]))
    else:
        names = [node for node in nodes.setup.machines if target in (ALL, node)]
    STEPS[name].action(trial, names)
