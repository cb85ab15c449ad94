"""A small model of servers, disks and Sentinels around the guard's real decision and memory.

A set of writes is a number with one bit for each write. Every node has a Redis, a guard and a
Sentinel.
"""

from collections import deque
from typing import NamedTuple

from redis_ha.guard import heir, rules
from redis_ha.guard.mark import Mark, Tail, reaches, tail_after
from redis_ha.guard.memory import NOTE_LAG_S, Memory
from redis_ha.guard.rules import Step
from redis_ha.guard.view import LOADING, Report, Sentinel, Server, View

DOWN_AFTER_S, FAILOVER_S, MAX_LAG_S, TILT_S = 2, 10, 2, 30
UNSYNCED_S = 2
"""A power cut takes at most so much from the end of the append-only file."""


class Data(NamedTuple):
    writes: int = 0
    mark: Mark | None = None
    marked: int = 0
    """The writes before the mark. A first mark that comes late does not change them."""
    marks: tuple[tuple[Mark, int], ...] = ()
    """All marks, with the writes before each."""

    @property
    def unmarked(self):
        return self.writes & ~self.marked


class Redis:
    """A server with its disk. It is always held: only its guard lets it copy."""

    def __init__(self, world, address):
        self.world, self.address = world, address
        self.is_up = self.is_hung = self.is_slow = False
        self.data = Data()
        self.disk = [(0, self.data, self.data)]
        """Each state of the append-only file: its time, its data, and those of its base file."""
        self.missing = self.kills = 0
        """`kills` rises when it closes the connections of its clients."""
        self.stop()

    def stop(self):
        self.kills += 1
        self.is_up = self.is_hung = self.is_master = self.is_running = False
        self.master = self.link = self.copy = self.down_s = None
        self.offsets, self.acks, self.priority, self.rewritten_s = (), {}, 0, None

    def start(self, loading_s=0):
        if not self.is_up:
            self.is_up, self.author = True, self.world.new_id()
            self.loaded_s = self.world.now + loading_s
            _, data, self.base = self.disk[-1]
            self.missing |= self.data.writes & ~data.writes
            self.data = data

    @property
    def is_loading(self):
        return self.world.now < self.loaded_s

    @property
    def held_writes(self):
        return self.disk[-1][1].writes | (self.data.writes if self.is_up else 0)

    def store(self, data):
        self.data = data
        if self.rewritten_s is None:
            self.disk.append((self.world.now, data, self.base))

    def rewrite(self):
        self.base = self.data
        self.store(self.data)

    def replicas(self):
        now = self.world.now
        return [replica for replica, ack_s in self.acks.items() if now - ack_s <= MAX_LAG_S]

    def append(self, data):
        """Take a write as master; return how many replicas confirm it, None if it is refused."""
        if not self.is_master or len(self.replicas()) < self.world.min_replicas:
            return None
        self.store(data)
        if self.offsets:
            (history, offset), *earlier = self.offsets
            self.offsets = ((history, offset + 1), *earlier)
        return sum(replica.receive() for replica in list(self.acks))

    def write_mark(self, mark):
        writes, old, marked, marks = self.data
        is_late = mark.is_first and old and old.author == mark.author and old.reign >= mark.reign
        self.append(Data(writes, mark, marked if is_late else writes, (*marks, (mark, writes))))

    def receive(self):
        master = self.link
        if self.is_slow or not self.world.reaches(self, master) or self.is_hung:
            return False
        if self.data is not master.data:
            self.store(master.data)
        self.offsets = (master.offsets[0], *self.offsets[1:])
        master.acks[self] = self.world.now
        return True

    def unlink(self):
        if self.link:
            self.link.acks.pop(self, None)
            self.link, self.down_s = None, self.world.now
        self.copy = None

    def drop_replicas(self):
        for replica in self.world.servers:
            if replica.link is self or (replica.copy and replica.master is self):
                replica.unlink()

    def promote(self):
        if not self.is_master:
            self.unlink()
            self.is_master, self.master, self.down_s = True, None, None
            if self.offsets:
                self.offsets = ((self.world.new_id(), self.offsets[0][1]), self.offsets[0])

    def follow(self, master):
        if self.is_master or self.master is not master:
            self.drop_replicas()
            self.unlink()
            self.is_master, self.master = False, master

    def handshake(self, master):
        self.follow(master)
        self.unlink()
        if not (master.is_master and self.world.reaches(self, master)):
            return
        history, offset = self.offsets[0] if self.offsets else ("", 0)
        if offset <= dict(master.offsets).get(history, -1):
            if history != master.offsets[0][0]:
                self.offsets = ((master.offsets[0][0], offset), self.offsets[0])
            self.attach()
            return
        if not master.is_running:
            master.is_running, master.offsets = True, ((self.world.new_id(), 1),)
        self.copy = master.data, master.offsets[:1]

    def attach(self):
        self.link, self.down_s = self.master, None
        self.link.acks[self] = self.world.now

    def step(self):
        if self.rewritten_s is not None and self.world.now >= self.rewritten_s:
            self.rewritten_s = None
            self.store(self.data)
        if self.link:
            if not self.receive() and self.world.now - self.link.acks[self] > 60:
                self.unlink()
        elif self.copy and not self.is_slow and self.world.reaches(self, self.master):
            (self.data, self.offsets), self.copy = self.copy, None
            self.is_running, self.missing, self.base = True, 0, self.data
            self.rewritten_s = self.world.now + self.world.random.choice((0, 0, 1, 6))
            self.attach()
            self.guard.attached()

    def tail(self, mark):
        """Return what the guard would measure in the append-only file."""
        if mark is None or self.rewritten_s is not None:
            return Tail()
        marks = (None, self.base.writes), *self.data.marks[len(self.base.marks) :]
        sizes = ((one, (self.data.writes & ~before).bit_count()) for one, before in reversed(marks))
        return tail_after(mark, sizes)

    def info(self, report):
        if self.is_loading:
            return Server(self.address, self.author, is_loading=True, report=report)
        syncing = [one.address for one in self.world.servers if one.copy and one.master is self]
        return Server(
            self.address,
            self.author,
            self.is_master,
            False,
            self.data.mark,
            self.data.writes != 0,
            self.world.is_large,
            self.master.address if self.master else "",
            self.link is not None,
            self.copy is not None,
            len(self.acks),
            tuple(syncing),
            self.offsets,
            self.is_running,
            report and report.at(self.data.writes),
        )


class Guard:
    """Does what redis_ha/guard/main.py does, with the model's servers."""

    def __init__(self, world, redis):
        self.world, self.redis, redis.guard = world, redis, self
        self.note, self.watched = None, 0
        """The note on the disk, and the writes that it should vouch for."""
        self.is_chosen = False
        self.stop()

    def stop(self):
        self.memory = self.report = self.situation = self.late = self.first_mark = None
        self.is_hung = self.is_named = False
        self.marks, self.online = deque(), 0
        self.led = self.handover = None

    def start(self):
        self.memory = self.memory or Memory(self.note)

    def step(self):
        redis, world = self.redis, self.world
        if not self.memory or self.is_hung:
            return
        self.notice_crash()
        while self.handover and not (world.is_rough and world.random.random() < 0.3):
            self.continue_handover()
        if not self.handover and redis.is_up and not redis.is_hung:
            self.tick()

    def tick(self):
        redis, world, self.led = self.redis, self.world, None
        if self.late:
            (action, before), self.late = self.late, None
            has_moved = action.step is Step.JOIN and before.position != redis.info(None).position
            if before.author == redis.author and not has_moved:
                self.act(action)
        own = self.look()
        if own.is_linked:
            redis.priority = rules.CANDIDATE
            return
        action = rules.decide(self.view(own))
        redis.priority = action.priority
        if world.hands_over and action.step is Step.LEAD and redis.offsets:
            self.led = redis.offsets[0][0], world.now
        if action.step is not Step.WAIT and world.is_rough and world.random.random() < 0.2:
            self.late = action, own
            world.late.append(self)
        else:
            self.act(action)

    def notice_crash(self):
        if self.led and not self.redis.is_up and not self.handover:
            self.handover, self.led = Handover(self).after_crash(*self.led), None

    def continue_handover(self):
        try:
            self.world.log(f"  {self.redis.address} {next(self.handover)}")
        except (StopIteration, heir.Declined) as end:
            self.world.log(f"  {self.redis.address} ends its hand-over: {end}")
            self.handover = None

    def look(self):
        redis, now, memory = self.redis, self.world.now, self.memory
        own = redis.info(None)
        situation = own.author, own.is_master, own.is_linked, own.is_loading
        if situation != self.situation:
            self.situation, self.since_s, self.is_named = situation, now, False
        if not own.is_loading:
            self.observe(own)
        takes_writes = own.is_master and own.replicas >= self.world.min_replicas
        is_moving = own.is_linked or takes_writes
        if is_moving:
            self.watch()
        self.is_chosen &= not (own.is_linked or (takes_writes and own.replicas > 0))
        had, lost = memory.had(own), memory.lost(own)
        mark = had or own.loaded
        size, is_exact, shown = Tail() if is_moving or own.is_loading else redis.tail(mark)
        had = shown if shown and not reaches(mark, shown) else had
        changes = LOADING if own.is_loading else redis.data.writes
        self.report = Report("", lost, had, size, is_exact, True, self.is_chosen, 0, 0, changes)
        if not (own.is_running or own.is_loading or lost) and own.loaded:
            self.world.excuse(redis, redis.missing & ~self.watched)
        if size >= 0 and not is_exact and (redis.data.unmarked & redis.base.writes or shown):
            self.world.excuse(redis, redis.data.unmarked, "rewritten")
        return Server(*own[:-1], self.report)

    def observe(self, own):
        self.memory.observe(own, self.world.now, is_rewriting=self.redis.rewritten_s is not None)
        self.note = self.memory.note

    def watch(self):
        self.marks.append((self.world.now, self.redis.data.marked))
        while self.marks[0][0] < self.world.now - NOTE_LAG_S:
            self.watched = self.marks.popleft()[1]

    def view(self, own):
        redis, world = self.redis, self.world
        servers, sentinels = (own,), ()
        is_calm = self.is_named and own.replicas >= world.min_replicas
        if not own.is_loading and not (is_calm and world.now - self.surveyed_s < 5):
            self.surveyed_s = world.now
            servers = tuple(
                own if one is redis else one.info(one.guard.report)
                for one in world.servers
                if one is redis or world.reaches(redis, one)
            )
            sentinels = tuple(one.info() for one in world.sentinels if world.reaches(redis, one))
        size, waited_s = len(world.servers), world.now - self.since_s
        now_ms = int((world.now + world.clocks[redis.address]) * 1000)
        view = View(
            *(servers, size, world.min_replicas, sentinels, len(world.sentinels)),
            *(own.address, waited_s, DOWN_AFTER_S, now_ms),
        )
        if sentinels:
            self.is_named = own.is_master and rules.is_agreed(view, own)
        return view

    def act(self, action):
        redis, world = self.redis, self.world
        if action.step is not Step.WAIT and action.step is not Step.LEAD:
            world.log(f"  {redis.address} {action.step.value} {action.target}")
        if action.step is Step.LEAD:
            changes = redis.data.unmarked, len(redis.acks)
            if rules.is_due(action.mark, redis.data.mark) or changes != (0, self.online):
                redis.write_mark(action.mark)
                self.online = len(redis.acks)
                self.observe(redis.info(None))
        elif action.step in (Step.JOIN, Step.COPY):
            self.join(action, world.named[action.target])
        elif action.step is Step.RESUME:
            redis.promote()
        elif action.step is Step.STEP_DOWN and len(redis.acks) < max(1, world.min_replicas):
            redis.follow(None)
        elif action.step in (Step.RESET, Step.ANNOUNCE, Step.ASK):
            self.tell(action, world.sentinels[int(action.target)])

    def tell(self, action, sentinel):
        redis = self.redis
        if action.step is Step.RESET:
            sentinel.reset()
        elif action.step is Step.ANNOUNCE:
            sentinel.hear(redis, action.epoch)
        else:
            sentinel.force()
            if redis.down_s is not None and self.world.now - redis.down_s > 10 * DOWN_AFTER_S:
                redis.promote()
                redis.follow(None)

    def join(self, action, master):
        self.first_mark = action.mark
        if action.step is Step.JOIN:
            self.world.kept |= self.redis.data.writes * action.keeps
            self.world.reported |= self.redis.data.writes * action.alarms
            self.memory.join()
            self.report = self.report._replace(tail=-1, is_exact=False)
            self.redis.handshake(master)
            if self.redis.link:
                self.attached()

    def attached(self):
        """The first mark waits on the master for this moment."""
        self.redis.receive()
        if self.memory and not self.is_hung and not self.redis.is_hung:
            master, mark = self.redis.link, self.first_mark
            if mark is None and (action := rules.decide(self.copying_view(master))):
                mark = action.mark
            if mark:
                master.write_mark(mark)
        self.first_mark = None

    def copying_view(self, master):
        """Return what it saw a moment before its link was up."""
        redis = self.redis
        redis.link, ack_s = None, master.acks.pop(redis)
        view = self.view(redis.info(self.report)._replace(is_running=False))
        redis.link, master.acks[redis] = master, ack_s
        return view


class Handover:
    """Does what redis_ha/guard/handover.py does. Anything may happen between two steps.

    It ignores the time after its decision, and its pause of writes: the guard may freeze at any
    moment.
    """

    def __init__(self, guard):
        self.world, self.guard, self.redis = guard.world, guard, guard.redis

    def after_crash(self, history, led_s):
        view = self.look()._replace(waited_s=self.world.now - led_s)
        chosen = heir.after_crash(view, history, led_s - self.guard.since_s)
        has_guarantee = self.world.min_replicas > 0
        yield from self.promote(view, chosen, self.world.confirmed * has_guarantee)

    def before_stop(self):
        redis, view, author = self.redis, self.look(), self.redis.author
        heir.before_stop(view, redis.info(None))
        yield "has paused writes"
        if redis.is_up and not redis.is_hung and redis.author == author:
            redis.follow(None)
            yield from self.promote(view, heir.before_stop(view, redis.info(None)), ~0)

    def look(self):
        world, redis = self.world, self.redis
        others = [one for one in world.servers if one is not redis and world.reaches(redis, one)]
        self.sentinels = [one for one in world.sentinels if world.reaches(redis, one)]
        self.kills = {one: one.kills for one in others}
        self.epoch = 1 + max((max(one.epoch, one.voted) for one in self.sentinels), default=0)
        servers = tuple(one.info(one.guard.report) for one in others)
        sentinels = tuple(one.info() for one in self.sentinels)
        return View(
            *(servers, len(world.servers), world.min_replicas, sentinels, len(world.sentinels)),
            *(redis.address, 0, DOWN_AFTER_S),
        )

    def promote(self, view, address, required):
        world, redis, chosen = self.world, self.redis, self.world.named[address]
        world.forgotten |= required & redis.data.writes & ~chosen.data.writes
        yield f"chooses {address}"
        votes = 0
        for one in self.sentinels:
            votes += world.reaches(redis, one) and one.vote(redis, self.epoch)
            yield f"has {votes} votes in epoch {self.epoch}"
        is_connected = world.reaches(redis, chosen) and chosen.kills == self.kills[chosen]
        if votes < heir.votes_needed(view) or not is_connected:
            return
        chosen.promote()
        chosen.kills += 1
        world.handovers += 1
        yield f"promotes {address}"
        for one in self.sentinels:
            if world.reaches(redis, one):
                one.hear(chosen, self.epoch)
                yield f"tells Sentinel {one.number}"


class Watcher:
    """A Sentinel. It reads the replicas with a delay, and hears of other Sentinels with one."""

    def __init__(self, world, number, address):
        self.world, self.number, self.address = world, number, address
        self.is_up = self.is_hung = False
        self.forget(world.servers[0])

    def forget(self, master):
        self.master, self.promoted, self.epoch, self.current = master, None, 0, 0
        self.voted = 0
        self.stop()

    def stop(self):
        self.is_up = self.is_hung = False
        self.master = self.promoted or self.master
        self.reset()
        self.tilt_s = 0

    def start(self):
        if not self.is_up:
            self.is_up = True
            self.reset()

    def reset(self):
        self.seen_s = self.was_master_s = self.world.now
        self.down_s = self.failover = self.promoted = None
        self.retry_s, self.ranks = 0, {}

    def is_down(self):
        others = (one for one in self.world.sentinels if one.master is self.master)
        agreeing = sum(one.down_s is not None and self.world.reaches(self, one) for one in others)
        return self.down_s is not None and agreeing > len(self.world.sentinels) // 2

    def info(self):
        return Sentinel(
            str(self.number),
            (self.promoted or self.master).address,
            self.epoch,
            self.promoted not in self.ranks if self.promoted else self.down_s is not None,
            self.master.address if self.failover else "",
            False,
            tuple(one.address for one, rank in self.ranks.items() if rank[0] == rules.PREFERRED),
            len(self.world.sentinels) // 2 + 1,
        )

    def step(self):
        world, now = self.world, self.world.now
        if not (world.is_rough and world.random.random() < 0.3):
            self.read()
        if now < self.tilt_s:
            return
        is_down = now - self.seen_s >= DOWN_AFTER_S or now - self.was_master_s > DOWN_AFTER_S + 4
        self.down_s = (self.down_s or now) if is_down else None
        if self.failover:
            self.reconfigure() if self.promoted else self.select()
        elif is_down and now >= self.retry_s and self.is_down():
            self.elect()
        elif not is_down and self.was_master_s == now and now >= self.retry_s:
            self.correct()

    def read(self):
        world, now = self.world, self.world.now
        for other in world.sentinels:
            if other.current >= self.current and other is not self and world.reaches(self, other):
                self.current = other.current
            if other.epoch > self.epoch and world.reaches(self, other):
                self.hear(other.promoted or other.master, other.epoch)
        for server in world.servers:
            if not world.reaches(self, server):
                self.ranks.pop(server, None)
            elif server is self.master:
                self.seen_s = now
                self.was_master_s = now if server.is_master else min(self.was_master_s, now - 0.01)
            elif server.is_master:  # its INFO has no priority
                self.ranks.setdefault(server, (rules.CANDIDATE, 0))
            else:
                self.ranks[server] = server.priority, -(server.offsets or ((0, 0),))[0][1]

    def hear(self, master, epoch):
        if epoch > self.epoch:
            self.epoch, self.current = epoch, max(epoch, self.current)
            self.switch(master)

    def switch(self, master):
        if master is not self.master:
            self.master = master
            self.reset()

    def vote(self, master, epoch):
        """Say whether it votes for a guard."""
        if master is not self.master or self.voted >= epoch or self.current > epoch:
            return False
        self.current = self.voted = epoch
        self.retry_s = self.world.now + 2 * FAILOVER_S
        return True

    def elect(self):
        world = self.world
        self.voted = self.current = self.current + 1
        self.retry_s = world.now + 2 * FAILOVER_S
        voters = [
            one
            for one in world.sentinels
            if world.reaches(self, one) and one.master is self.master and one.current < self.current
        ]
        for voter in voters:
            voter.current, voter.voted, voter.retry_s = self.current, self.current, self.retry_s
        if len(voters) + 1 > len(world.sentinels) // 2:
            self.failover = self.current, world.now

    def force(self):
        if self.is_up and not self.failover and self.candidates():
            self.voted = self.current = self.current + 1
            self.failover, self.retry_s = (self.current, self.world.now), self.world.now + 20

    def candidates(self):
        now = self.world.now
        longest_s = 10 * DOWN_AFTER_S + now - (self.down_s or now)
        return [
            server
            for server, (priority, _) in self.ranks.items()
            if priority and now - (server.down_s or now) <= longest_s
        ]

    def select(self):
        best = min(self.candidates(), key=self.ranks.get, default=None)
        if best and self.world.reaches(self, best) and not best.is_loading:
            self.world.log(f"  Sentinel {self.number} promotes {best.address}")
            best.promote()
            best.kills += 1
            self.promoted, self.epoch, self.reconfigured = best, self.failover[0], {best}
        else:
            self.failover = None

    def reconfigure(self):
        world, new = self.world, self.promoted
        others = [one for one in self.ranks if one is not new]
        for server in others:
            if server not in self.reconfigured and world.reaches(self, server):
                self.reconfigured.add(server)
                server.kills += 1
                server.follow(new)
        is_over = world.now - self.failover[1] > FAILOVER_S
        if world.reaches(self, new) and (is_over or all(one.link is new for one in others)):
            self.switch(new)

    def correct(self):
        """Make other masters and their replicas follow, if they stay as they are for a while."""
        world = self.world
        for server in world.servers:
            is_wrong = server is not self.master and server.master is not self.master
            if is_wrong and world.reaches(self, server) and world.random.random() < 0.15:
                server.follow(self.master)


class World:
    """The nodes, the network, and the writes of clients."""

    def __init__(self, random, size, min_replicas, hands_over=False):
        self.random, self.min_replicas, self.hands_over = random, min_replicas, hands_over
        self.handovers = self.forgotten = 0
        """The promotions by guards, and the writes that a replica lacked when one chose it."""
        self.now, self.ids, self.lines, self.late = 1000.0, 0, [], []
        self.is_rough, self.is_large = False, random.random() < 0.3
        self.servers = [Redis(self, f"redis{number + 1}") for number in range(size)]
        self.named = {server.address: server for server in self.servers}
        self.clocks = dict.fromkeys(self.named, 0)
        self.guards = [Guard(self, server) for server in self.servers]
        places = [*self.named, "witness"][: size | 1]
        self.sentinels = [Watcher(self, number, place) for number, place in enumerate(places)]
        self.actors = [*self.guards, *self.sentinels, *self.servers]
        self.cut = frozenset()
        self.next_write, self.confirmed = 1, 0
        self.excused = {}
        """By reason: the confirmed writes that may be lost."""
        self.kept = self.reported = 0
        """The writes in files that guards have kept, and in those with an alarm."""

    def log(self, text):
        self.lines.append((self.now, text))

    def new_id(self):
        self.ids += 1
        return str(self.ids)

    def reaches(self, one, other):
        return (
            other.is_up
            and not other.is_hung
            and (not self.cut or (one.address, other.address) not in self.cut)
        )

    def excuse(self, server, writes, reason="unnoticed"):
        if writes:
            self.excused[reason] = self.excused.get(reason, 0) | writes

    def write(self):
        """Let a client write to every master; say whether one write was confirmed."""
        before = self.confirmed
        for server in self.servers:
            if server.is_master and not server.is_hung:
                bit, data = self.next_write, server.data
                self.next_write <<= 1
                copies = server.append(data._replace(writes=data.writes | bit))
                if copies is not None and copies >= self.min_replicas:
                    self.confirmed |= bit
                    self.log(f"  {server.address} confirms write {bit.bit_length()}")
        return self.confirmed != before

    def run(self, actors):
        for actor in actors:
            if type(actor) is Guard or (actor.is_up and not actor.is_hung):
                actor.step()

    def advance(self, seconds):
        """Let time pass. A guard does not act on a decision that is older than a second."""
        self.now += seconds
        while self.late:
            guard = self.late.pop()
            guard.late = guard.late if seconds <= 1 and not guard.is_hung else None
        for server in self.servers:
            if server.is_master and not server.is_hung:
                for replica in server.acks:
                    replica.receive()
