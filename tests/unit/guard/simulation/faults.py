"""The faults and repairs that can happen to a node."""

import math

from tests.unit.guard.simulation.sentinel import TILT_S, Saved

UNSYNCED_S = 2
"""With `appendfsync everysec`, a power cut takes at most so much from the end of the file."""
UNWRITTEN_S = (0.05, 0.3, 1, 2)
"""For how long a busy disk has kept Redis from writing. After 2 s, Redis writes anyway."""
LOOK_S = 0.3
"""A guard looks at its server at least once in this time."""
FOREIGN_MARK = "foreign.90.90.9000000.foreign.89.1.0.1.former.0.0.0"


def _kill(*processes):
    for process in processes:
        if process.is_alive:
            process.kill()


def _freeze(*processes):
    for process in processes:
        process.is_frozen = process.is_alive


def _lose_since(node, seconds):
    """Let a file lose its end. Its guard can only notice the loss of marks that it has watched."""
    file, before, since_s = node.file, node.file.data.writes, node.world.clock.now - seconds
    file.states[1:] = [state for state in file.states[1:] if state.at_s <= since_s]
    node.world.excused["unnoticed"] |= before & ~node.file.data.writes & ~node.noted


def _unsynced_s(node):
    """Return the time since Redis last synced a write at once."""
    return max(0, node.world.clock.now - node.synced_s - 1e-6)


def _running(node):
    redis = node.redis
    return redis if redis.is_alive and not redis.is_frozen and not redis.is_loading else None


# Processes and machines


def crash(node):
    redis = node.redis
    if not redis.is_alive:
        return
    redis.kill()
    node.is_disk_full = False
    # A full copy is on the disk only after the rewrite that follows it.
    node.is_damaged |= bool(redis.is_rewriting)
    is_noted = node.watched and node.watched[0][0] < node.world.clock.now - 2 * LOOK_S
    if not is_noted:
        node.world.excused["unsaved copy"] |= redis.data.writes & ~node.file.data.writes


def _crash_and_lose(node, seconds):
    """The file lacks writes before the guard sees the crash. The guard knows only earlier marks."""
    file, was_running, seen_s = node.file, node.redis.is_alive, node.world.clock.now - LOOK_S
    before = file.data.writes
    unseen = ~[state for state in file.states if state.at_s <= seen_s][-1].data.marked
    if was_running and node.is_slow:  # its guard looks less often
        unseen = ~node.redis.seen_by_guard
    crash(node)
    _lose_since(node, seconds)
    if was_running:
        node.world.excused["unwritten"] |= before & unseen & ~file.data.writes


def crash_during_a_sync(node):
    """With `appendfsync everysec`, Redis keeps writes in its memory while the disk is busy."""
    world, before, unwritten_s = node.world, node.file.data, 0
    if node.redis.is_alive and not world.setup.syncs_always:
        written_s = max(node.redis.started_s, node.file.rewritten_s)
        unwritten_s = min(world.random.choice(UNWRITTEN_S), world.clock.now - written_s)
        unwritten_s = min(unwritten_s, _unsynced_s(node))
    _crash_and_lose(node, unwritten_s)
    node.is_damaged |= node.file.data.mark != before.mark


def restart(node):
    crash(node)
    loading_s = node.world.random.choice((0, 0, 1, 5))
    node.world.clock.after(node.world.random.choice((0.001, 0.1)), node.start_redis, loading_s)


def crash_all(node):
    for each in node.world.nodes:
        crash(each)


def stop_machine(node):
    crash(node)
    _kill(*node.processes)


def cut_power(node):
    world, was_running = node.world, node.redis.is_alive
    node.has_power = False
    stop_machine(node)
    if was_running and not world.setup.syncs_always:
        since_rewrite_s = world.clock.now - node.file.rewritten_s  # Redis syncs its result
        _lose_since(
            node, min(world.random.uniform(0, UNSYNCED_S), since_rewrite_s, _unsynced_s(node))
        )


def cut_all_power(node):
    for each in node.world.nodes:
        each.has_power = False
    for each in node.world.nodes:
        cut_power(each)


def boot(node):
    node.has_power = True
    node.start_redis(node.world.random.choice((0, 0, 0, 1, 5)))
    _keep_guard(node)
    node.start_sentinel()


def set_clock_back(node):
    node.clock_error_s -= 900


def set_clock_ahead(node):
    node.clock_error_s += 900


def hang(node):
    _freeze(node.redis)


def hang_machine(node):
    _freeze(*node.processes)


def lag(node):
    node.lags = True


def slow_down(node):
    node.is_slow = True


def slow_down_all(node):
    for each in node.world.sentinel_nodes:
        slow_down(each)


def wake(node):
    node.lags = node.is_slow = node.is_disk_full = False
    for process in node.processes:
        process.thaw()
    if node.redis.is_alive:
        _keep_guard(node)


def _keep_guard(node):
    """Start a guard, or the next one as soon as this one has ended."""
    node.guard.restart_s = 0.1
    node.start_guard()


def kill_guard(node):
    _kill(node.guard, node.handover)
    if node.world.has_client(node.redis) and node.redis.follows:
        node.world.kept_connection = None  # by Design, the next guard does not close this one


def restart_guard(node):
    kill_guard(node)
    node.world.clock.after(1, node.start_guard)


def stop_guard(node):
    node.guard.must_end = True


def restart_all_guards(node):
    """As in a `provision` that changes their file."""
    for each in node.world.nodes:
        stop_guard(each)
        each.guard.restart_s = node.world.random.choice((0.3, 1, 3))


def hang_guard(node):
    _freeze(node.guard, node.handover)


# Disks


def _damage(node, seconds):
    _crash_and_lose(node, seconds)
    node.is_damaged = True


def empty_disk(node):
    _damage(node, math.inf)


def cut_file(node):
    _damage(node, node.world.random.choice((0.1, 0.5, 2, 4)))


def restore_old_disk(node):
    _damage(node, 7)


def lose_note(node):
    kill_guard(node)
    node.files.pop("note", None)
    node.world.excused["unnoticed"] |= node.noted & ~node.file.data.writes
    node.noted = 0


def reinstall(node):
    stop_machine(node)
    lose_note(node)
    empty_disk(node)


def fill_disk(node):
    """A master answers writes and PING with an error. A replica would end."""
    node.is_disk_full = node in node.world.masters


def rewrite_file(node):
    if (redis := _running(node)) and not redis.is_rewriting:
        node.file.rewrite(node.world.clock.now, redis.data)


# The network


def _cut(node, others):
    for other in others:
        if other is not node:
            node.cut.add(other)
            other.cut.add(node)
            node.cut_s = other.cut_s = node.world.clock.now


def cut_off(node):
    _cut(node, node.world.sentinel_nodes)


def cut_one_link(node, *others):
    _cut(node, others or [node.world.random.choice(node.world.sentinel_nodes)])


def cut_two_links(node):
    others = [other for other in node.world.sentinel_nodes if other is not node]
    _cut(node, node.world.random.sample(others, min(2, len(others))))


def forget_connections(node):
    """Its firewall drops the packets of all open connections, while new ones work."""
    node.firewall_resets += 1
    node.cut_s = node.world.clock.now


def mend_network(node):
    for each in node.world.sentinel_nodes:
        each.cut.clear()


# Applications and operators


def _change_functions(node, mark):
    redis = _running(node)
    if redis and not redis.refusal() and not redis.is_paused:
        redis.append(redis.data.with_functions(mark))


def flush_functions(node):
    _change_functions(node, None)


def restore_foreign_mark(node):
    _change_functions(node, FOREIGN_MARK)


def fill_up(node):
    """Clients go on with writes that a full server takes, such as `DEL`."""
    node.world.is_full = True


def pause_clients(node):
    node.world.is_idle = not node.world.is_idle


def maintain(node):
    node.world.in_maintenance[:] = [node]


def end_maintenance(node):
    node.world.in_maintenance.clear()


def hand_over(node):
    node.start_handover()


def force_failover(node):
    sentinel = node.sentinel
    if sentinel.is_alive:
        node.world.overruled_s = node.world.clock.now
        sentinel.soon(sentinel.force_failover)


def tilt_sentinel(node):
    node.sentinel.tilt_until_s = node.world.clock.now + TILT_S


def tilt_sentinels(node):
    for each in node.world.sentinel_nodes:
        tilt_sentinel(each)


def reset_sentinels(node):
    """All lose their files, and get new ones that name this node."""
    node.world.overruled_s = node.world.clock.now
    for each in node.world.sentinel_nodes:
        was_running = each.sentinel.is_alive
        _kill(each.sentinel)
        each.saved = Saved(node)
        if was_running:
            each.start_sentinel()


def wait(node):
    pass


WEIGHTS = {
    **dict.fromkeys((crash, restart, hang, lag), 8),
    **dict.fromkeys((stop_machine, cut_power, hand_over), 6),
    **dict.fromkeys((cut_all_power, empty_disk, cut_file, cut_off, hang_machine), 3),
    **dict.fromkeys(
        (
            crash_all,
            crash_during_a_sync,
            restore_old_disk,
            reinstall,
            kill_guard,
            restart_guard,
            hang_guard,
            stop_guard,
            restart_all_guards,
        ),
        2,
    ),
    **dict.fromkeys((cut_one_link, cut_two_links, forget_connections), 4),
    **dict.fromkeys((rewrite_file, fill_disk, slow_down), 2),
    **dict.fromkeys((flush_functions, restore_foreign_mark, fill_up, maintain), 2),
    **dict.fromkeys((lose_note, tilt_sentinel, tilt_sentinels, reset_sentinels, slow_down_all), 1),
    **dict.fromkeys((pause_clients, end_maintenance, force_failover), 1),
    **dict.fromkeys((set_clock_back, set_clock_ahead), 1),
    boot: 36,
    wake: 18,
    mend_network: 6,
}
"""How often each one is drawn."""
REPAIRS = (boot, wake)
BY_NAME = {fault.__name__: fault for fault in (*WEIGHTS, wait)}
