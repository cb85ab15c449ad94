"""Search for lost writes: random faults against the model, then three checks.

`python -m tests.unit.guard.simulation FIRST COUNT` runs the sequences with these seeds, each
without and with `sentinel.handover`.

A confirmed write may be lost within the limits in docs/design.md, if its files are kept:
- chosen: `up --data-from` has selected other data.
- unnoticed: a server has lost it, and its note does not show that.
- rewritten: it follows the last mark, and a rewritten file hides writes after that mark.
"""

import sys
from collections import Counter
from random import Random

from redis_ha.guard import compare
from tests.unit.guard.model import TILT_S, UNSYNCED_S, Data, Handover, World

SETS = ((3, 1),) * 10 + ((5, 2), (5, 2), (3, 2), (2, 1), (2, 0), (1, 0), (3, 0), (5, 1), (4, 2))
"""The number of nodes, and `min-replicas-to-write`."""
FAULT_COUNT = 9
PATIENCE_S = 120
PROGRESS = 5000


class Violation(AssertionError):
    pass


def crash(world, node):
    world.servers[node].drop_replicas()
    world.servers[node].unlink()
    world.servers[node].stop()
    world.guards[node].report, world.guards[node].is_chosen = None, False


def restart(world, node):
    crash(world, node)
    world.servers[node].start(world.random.choice((0, 0, 1, 5)))


def stop_machine(world, node):
    crash(world, node)
    world.guards[node].stop()
    world.sentinels[node].stop()


def cut_power(world, node):
    """The end of the data and the last note are lost independently."""
    disk, was_up = world.servers[node].disk, world.guards[node].memory
    stop_machine(world, node)
    synced_s = world.now - world.random.uniform(0, UNSYNCED_S)
    while was_up and len(disk) > 1 and disk[-1][0] > synced_s and world.random.random() < 0.8:
        disk.pop()
    if world.random.random() < 0.1:
        lose_note(world, node)


def cut_all_power(world, node):
    for each in range(len(world.servers)):
        cut_power(world, each)


def boot(world, node):
    world.servers[node].start(world.random.choice((0, 0, 0, 1, 5)))
    world.guards[node].start()
    world.sentinels[node].start()


def boot_with_wrong_clock(world, node):
    if not world.servers[node].is_up:
        world.clocks[world.servers[node].address] = world.random.choice((-900, 900))
    boot(world, node)


def empty_disk(world, node):
    crash(world, node)
    world.servers[node].disk = [(0, Data(), Data())]


def reinstall(world, node):
    stop_machine(world, node)
    empty_disk(world, node)
    lose_note(world, node)


def set_disk_back(world, node):
    crash(world, node)
    disk = world.servers[node].disk
    del disk[world.random.randint(1, len(disk)) :]


def lose_note(world, node):
    guard = world.guards[node]
    guard.stop()
    guard.note, guard.watched = None, 0


def hang(world, node):
    world.servers[node].is_hung = world.servers[node].is_up


def hang_machine(world, node):
    hang(world, node)
    world.sentinels[node].is_hung = world.guards[node].is_hung = True


def lag(world, node):
    world.servers[node].is_slow = True


def wake(world, node):
    server, sentinel = world.servers[node], world.sentinels[node]
    if sentinel.is_hung:
        sentinel.tilt_s = world.now + TILT_S
    server.is_hung = server.is_slow = sentinel.is_hung = world.guards[node].is_hung = False
    if server.is_up:
        world.guards[node].start()


def kill_guard(world, node):
    world.guards[node].stop()


def hang_guard(world, node):
    world.guards[node].is_hung = True


def cut_off(world, node, others=None):
    one = world.servers[node].address
    others = others or [sentinel.address for sentinel in world.sentinels]
    world.cut |= {pair for two in others if two != one for pair in ((one, two), (two, one))}


def cut_one_link(world, node):
    cut_off(world, node, [world.random.choice(world.servers).address])


def mend_network(world, node):
    world.cut = frozenset()


def flush_functions(world, node):
    server = world.servers[node]
    if server.is_up and not server.is_hung:
        server.append(server.data._replace(mark=None))


def rewrite_file(world, node):
    if world.servers[node].is_up:
        world.servers[node].rewrite()


def tilt_sentinels(world, node):
    for sentinel in world.sentinels:
        sentinel.tilt_s = world.now + TILT_S


def reset_sentinels(world, node):
    """All lose their files, and get new ones that name any master."""
    for sentinel in world.sentinels:
        was_up = sentinel.is_up
        sentinel.forget(world.servers[node])
        if was_up:
            sentinel.start()


FAULTS = (
    *(crash, restart, hang, lag) * 8,
    *(stop_machine, cut_power) * 6,
    *(cut_all_power, empty_disk, set_disk_back, cut_off) * 4,
    *(reinstall, hang_machine, kill_guard, hang_guard, cut_one_link) * 2,
    *(flush_functions, rewrite_file, boot_with_wrong_clock) * 2,
    *(lose_note, tilt_sentinels, reset_sentinels),
    *(boot, boot, boot, boot, boot, wake, wake, mend_network) * 6,
)
"""The more often one is listed, the more often it is drawn."""


def interrupt_handover(world, node):
    """Let a hand-over take some steps. Then its guard ends, freezes, or goes on later."""
    guard = world.guards[node]
    for _ in range(world.random.randrange(2 * len(world.sentinels) + 5)):
        if guard.handover and not guard.is_hung:
            guard.continue_handover()
    world.random.choice((kill_guard, hang_guard, mend_network, mend_network))(world, node)


def crash_master(world, node):
    node = after_a_calm_reign(world, node)
    crash(world, node)
    world.guards[node].notice_crash()
    interrupt_handover(world, node)


def hand_over_master(world, node):
    node = after_a_calm_reign(world, node)
    guard, server = world.guards[node], world.servers[node]
    if server.is_master and not server.is_hung and guard.memory and not guard.handover:
        guard.handover = Handover(guard).before_stop()
        interrupt_handover(world, node)


def after_a_calm_reign(world, node):
    """Return a master that is old enough for a hand-over, and has just taken a write."""
    for _ in range(world.random.choice((0, 4, 4))):
        world.advance(1)
        world.run(world.actors)
    world.write()
    return next((number for number, one in enumerate(world.servers) if one.is_master), node)


HANDOVER_FAULTS = (*FAULTS, *(crash_master,) * 30, *(hand_over_master,) * 15, *(boot, wake) * 20)
REPAIRS = (boot, boot_with_wrong_clock, wake)


def inject(world, fault):
    servers, random = world.servers, world.random
    if fault in REPAIRS:
        likely = [one for one in servers if not one.is_up or one.is_hung or one.is_slow]
    else:
        likely = [one for one in servers if one.is_master and random.random() < 0.4]
    server = random.choice(likely or servers)
    world.log(f"{fault.__name__} {server.address}")
    before = existing_writes(world)
    fault(world, servers.index(server))
    world.excuse(server, before & ~existing_writes(world), "destroyed")


def existing_writes(world):
    writes = 0
    for server in world.servers:
        writes |= server.held_writes
    return writes


def disturb(world, faults):
    """Let all act in any order, with faults and writes at any moment in between."""
    random, actors = world.random, world.actors[:]
    world.is_rough = True
    for fault in random.choices(faults, k=FAULT_COUNT):
        random.shuffle(actors)
        moment = random.randrange(len(actors))
        world.run(actors[:moment])
        if random.random() < 0.7:
            world.write()
        inject(world, fault)
        for _ in range(random.choice((0, 0, 1, 1, 2, 4))):
            world.advance(random.choice((0.1, 1, 2, 3)))
            world.run(actors[moment:])
            world.write()
            world.run(actors[:moment])
    world.is_rough = False


def settle(world, is_done):
    """Let time pass without faults; say whether a state is reached."""
    deadline_s, seconds = world.now + PATIENCE_S, 1
    while not is_done(world):
        if world.now > deadline_s:
            return False
        world.advance(min(seconds, 2) if any(one.link for one in world.servers) else seconds)
        world.run(world.actors)
        seconds = min(seconds + 0.5, 4)
    return True


def takes_writes(world):
    named = {one.promoted or one.master for one in world.sentinels if one.is_up}
    return any(one.is_master for one in named) and world.write()


def is_healthy(world):
    """Say what `status` would say."""
    master = world.sentinels[0].master
    return (
        master.is_master
        and all(one.master is master and not one.failover for one in world.sentinels)
        and all(one is master or (one.link is master and one.priority) for one in world.servers)
        and all(one.data is master.data for one in world.servers)
    )


def count_intact(world):
    servers = [guard.redis.info(guard.report) for guard in world.guards if guard.redis.is_up]
    return sum(server.is_intact and server.mark is not None for server in servers)


def check_failover_comes(world):
    """No failover stays away while enough intact servers and Sentinels run."""
    world.log("the network and all that runs work again")
    mend_network(world, 0)
    for node in range(len(world.servers)):
        wake(world, node)
    size, needed = len(world.servers), world.min_replicas
    has_majority = sum(one.is_up for one in world.sentinels) > len(world.sentinels) // 2
    if not has_majority or sum(one.is_up for one in world.servers) <= needed:
        return

    def is_done(world):
        return count_intact(world) < compare.enough(size, needed) or takes_writes(world)

    world.run(world.guards)
    if not settle(world, is_done):
        raise Violation("enough intact servers run, and no master takes writes")


def check_up_ends_it(world, outcomes):
    world.log("up")
    for node in range(len(world.servers)):
        boot(world, node)
    if settle(world, is_healthy):
        return
    world.write()
    sets = [server.data.writes for server in world.servers]
    has_diverged = any(one & ~other and other & ~one for one in sets for other in sets)
    is_short = count_intact(world) < compare.enough(len(sets), world.min_replicas)
    has_two_sets = len({one.data.mark.set_id for one in world.servers if one.data.mark}) > 1
    if has_two_sets and not (has_diverged or is_short):
        outcomes["up asked after FUNCTION FLUSH"] += 1
    elif not (has_diverged or is_short):
        raise Violation("up asks, although enough servers are intact and agree")
    outcomes["up asked"] += 1
    node = world.random.randrange(len(sets))
    world.log(f"up --data-from redis{node + 1}")
    world.excuse(None, world.confirmed & ~sets[node] & existing_writes(world), "chosen")
    for each in range(len(sets)):
        restart(world, each)
    world.guards[node].is_chosen = True
    if not settle(world, is_healthy) or world.sentinels[0].master.data.writes != sets[node]:
        raise Violation("up --data-from does not end the wait with these data")


def check_handovers(world, outcomes):
    if world.forgotten:
        raise Violation(f"a guard chose a replica without write {world.forgotten.bit_length()}")
    if world.handovers:
        outcomes["handed over"] += world.handovers


def check_writes(world, outcomes):
    if world.min_replicas < max(1, len(world.servers) // 2):
        return
    lost = world.confirmed & ~world.sentinels[0].master.data.writes
    lost &= ~world.excused.get("destroyed", 0)
    replaced = lost
    for reason in ("chosen", "unnoticed", "rewritten"):
        if lost & world.excused.get(reason, 0):
            outcomes[f"lost: {reason}"] += 1
            lost &= ~world.excused[reason]
    if lost:
        raise Violation(f"the confirmed write {lost.bit_length()} is lost")
    if replaced & ~world.kept:
        raise Violation(f"a copy replaced write {replaced.bit_length()}, and kept no files")
    if replaced & ~world.reported & ~world.excused.get("chosen", 0):
        outcomes["lost without an alarm"] += 1


def check_healthy_is_true(world):
    if len(world.servers) - 1 <= world.min_replicas:
        return
    for sentinel in world.sentinels if not world.min_replicas else ():
        sentinel.tilt_s = 0  # without a guarantee, only Sentinel decides
    master = world.sentinels[0].master
    world.log(f"crash {master.address}, the master of a healthy set")
    crash(world, world.servers.index(master))
    if not settle(world, takes_writes):
        raise Violation("the set was healthy, and no new master takes writes")


def describe(world):
    for guard in world.guards:
        redis = guard.redis
        state = redis.info(guard.report) if redis.is_up else "down"
        world.log(f"{redis.data.writes:b} priority {redis.priority} {state}")
    for sentinel in world.sentinels:
        world.log(sentinel.info() if sentinel.is_up else "down")


def run(seed, outcomes, faults=FAULTS, *, hands_over=False):
    """Run one sequence, and count how it ended.

    Raises:
        Violation: with the seed and the steps.
    """
    random = Random(seed)
    world = World(random, *random.choice(SETS), hands_over)
    try:
        for actor in (*world.sentinels, *world.servers, *world.guards):
            actor.start()
        if not settle(world, is_healthy):
            raise Violation("a new set does not start")
        world.write()
        world.run(world.guards)
        world.advance(random.choice((0.1, 4)))
        disturb(world, faults)
        check_handovers(world, outcomes)
        check_failover_comes(world)
        check_up_ends_it(world, outcomes)
        check_writes(world, outcomes)
        check_healthy_is_true(world)
    except Violation as violation:
        describe(world)
        steps = "\n".join(f"{now:7.1f} {line}" for now, line in world.lines)
        nodes = f"{len(world.servers)} nodes, min-replicas-to-write {world.min_replicas}"
        nodes += ", hand-over" * hands_over
        raise Violation(f"seed {seed} ({nodes}): {violation}\n{steps}") from None


def main(first, count):
    """Print the first violation with its steps, the others in one line, and the outcomes."""
    outcomes = Counter(sequences=count, violations=0)
    for seed in range(first, first + count):
        try:
            run(seed, outcomes)
            run(seed, outcomes, HANDOVER_FAULTS, hands_over=True)
        except Violation as violation:
            text = str(violation)
            sys.stdout.write(f"{text.splitlines()[0] if outcomes['violations'] else text}\n")
            outcomes["violations"] += 1
        if (done := seed - first + 1) % PROGRESS == 0:
            sys.stdout.write(f"{done} of {count} sequences, {outcomes['violations']} violations\n")
            sys.stdout.flush()
    sys.stdout.write("".join(f"{number:7} {name}\n" for name, number in outcomes.items()))
    return outcomes["violations"] > 0


if __name__ == "__main__":
    sys.exit(main(*map(int, sys.argv[1:])))
