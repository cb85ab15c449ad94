"""A model of Sentinel with its timers, elections and TILT, after `sentinel.c` of Redis 7.0.

It reads servers without a delay, unless a packet is lost. It knows all of them from its file.
"""
# ruff: noqa: C901, PLR0911 - one branch for each command

from collections import Counter
from dataclasses import dataclass

from redis_ha.guard.stream import Refused
from redis_ha.roles.sentinel import QUICK_INFO_MS
from tests.unit.guard.simulation.network import Route, Server, deliver

DOWN_AFTER_S, FAILOVER_TIMEOUT_S, TILT_S = 2, 10, 30
PING_S, ASK_S, INFO_S, HELLO_S = 1, 1, 2, 2
SHORT_PING_S, SHORT_INFO_S = 0.4, QUICK_INFO_MS / 1000
"""The periods with `sentinel.handover`. A Sentinel may refuse them."""
VALID_PERIODS = 5
RECONNECT_S = 15
"""Sentinel replaces a silent connection only once it is this old."""


@dataclass
class Saved:
    """What a Sentinel keeps in its file."""

    master: object
    epoch: int = 0
    current_epoch: int = 0
    voted_epoch: int = 0


class Watched:
    """What a Sentinel knows about a server."""

    def __init__(self, node, route, now, is_master):
        self.node, self.route, self.pong_s, self.ping_s = node, route, now, now
        self.info_s = self.down_since_s = self.reconfigured_s = None
        self.is_master, self.role_s, self.up_since_s = is_master, now, now
        self.follows, self.follows_s, self.is_linked, self.link_down_s = None, now, False, 0
        self.priority, self.offset = 100, 0
        self.is_disconnected = self.is_done = self.is_blocked = False

    @property
    def is_held_up(self):
        """Whether its connection waits for a retransmission, or a firewall blocks it."""
        return self.is_blocked or self.route.is_stalled or self.route.is_forgotten


class Sentinel(Server):
    def __init__(self, node):
        super().__init__(node)
        self.saved, self.name = node.saved, f"{node.address}:26379"
        self.tilt_until_s = self.hello_s = 0
        self._timer_s = self.clock.now
        is_quick = self.world.setup.hands_over and self.world.random.random() < 0.9
        self._ping_s, self._info_s = (SHORT_PING_S, SHORT_INFO_S) if is_quick else (PING_S, INFO_S)
        self.down_after_s = self.world.setup.down_after_s
        self._quorum = self.world.setup.quorum or self.world.setup.majority
        self._watch(self.saved.master)
        self.after(self.world.random.uniform(0, 0.1), self._timer)

    def _watch(self, master):
        now = self.clock.now
        self.servers = {
            node: Watched(node, Route(self.node, node), now, node is master)
            for node in self.world.nodes
        }
        self.master = self.servers[master]
        self.state = self.promoted = self.leader = None
        self.start_s = self.state_s = self.asked_s = 0
        self.is_forced, self.votes, self.down_replies = False, {}, {}

    @property
    def named(self):
        return self.saved.master

    @property
    def is_in_tilt(self):
        return self.clock.now < self.tilt_until_s

    def _peers(self):
        for node in self.world.sentinel_nodes:
            other = node.sentinel
            if other is not self and other.is_alive and self.node.reaches(node):
                yield other

    def _listeners(self):
        """Yield those that get its hello: directly, or from a server or a replica of that."""
        reached = [one for one in self.world.nodes if self.node.reaches(one) and one.redis.is_alive]
        servers = [one.redis for one in reached if not one.redis.is_frozen]
        relays = [one.node for one in servers]
        relays += [link.replica.node for one in servers for link in one.links if link.is_flowing]
        for node in self.world.sentinel_nodes:
            is_reached = self.node.reaches(node) or any(map(node.reaches, relays))
            if node is not self.node and node.sentinel.is_alive and is_reached:
                yield node.sentinel

    def _timer(self):
        now = self.clock.now
        self.after(self.world.random.uniform(0.06, 0.14), self._timer)
        if now - self._timer_s > 2:
            self.tilt_until_s = now + TILT_S
        self._timer_s = now
        for server in self.servers.values():
            self._ping(server, now)
        if now - self.hello_s > HELLO_S:
            self._send_hello()
        if now < self.tilt_until_s:
            return
        for server in self.servers.values():
            self._check_down(server, now)
        if self.master.down_since_s or self.state:
            self._fail_over(now)

    # Watching

    def _ping(self, server, now):
        redis = server.node.redis
        is_silent = server.ping_s and now - server.ping_s > self.down_after_s / 2
        if is_silent and server.route.is_forgotten and now - server.route.opened_s > RECONNECT_S:
            server.route = Route(self.node, server.node)
        is_reached = self.node.reaches(server.node) and not server.is_held_up
        server.is_disconnected = is_reached and not redis.is_alive
        is_due = now - server.pong_s > self._ping_s
        if not is_reached or not redis.is_alive or redis.is_frozen:
            if server.ping_s is None and (server.is_disconnected or is_due):
                server.ping_s = server.pong_s if server.is_disconnected else now
                server.route.send(self._await_pong, server, redis)
            return
        if server.node.is_disk_full:
            server.ping_s = server.ping_s or now
        elif server.ping_s or is_due:
            server.pong_s, server.ping_s = now, None
        is_urgent = server is not self.master and (self.state or server.link_down_s)
        if server.info_s is None or now - server.info_s > (1 if is_urgent else self._info_s):
            self._read_info(server, redis, now)

    def _await_pong(self, server, redis):
        """A server that is busy with one command after another replies between them."""
        if redis.is_alive and redis.is_frozen:
            redis.soon(self._pong, server)

    def _pong(self, server):
        if self.node.reaches(server.node) and not server.node.is_disk_full:
            server.pong_s, server.ping_s = self.clock.now, None

    def _read_info(self, server, redis, now):
        server.info_s, server.link_down_s = now, 0
        if server.is_master != redis.is_master:
            server.is_master, server.role_s, server.follows_s = redis.is_master, now, now
        if not redis.is_master:  # the INFO of a master has no priority
            server.priority, server.offset = int(redis.settings["replica-priority"]), redis.offset
            server.is_linked = redis.is_linked
            if not redis.is_linked:
                server.link_down_s = now - redis.link_down_s if redis.link_down_s else -1
            if server.follows is not redis.follows:
                server.follows, server.follows_s = redis.follows, now
        if server is not self.master and not self.is_in_tilt:
            self._act_on_info(server, now)

    def _act_on_info(self, server, now):
        if server is self.promoted:
            if server.is_master and self.state == "wait_promotion":
                self.saved.master, self.saved.epoch = server.node, self.failover_epoch
                self._enter("reconf_slaves")
                self.hello_s = 0
            return
        master = self.master
        is_sane = master.is_master and not master.down_since_s and master.info_s
        is_sane = is_sane and now - master.info_s < 2 * self._info_s
        wait_s = 4 * HELLO_S if server.is_master else FAILOVER_TIMEOUT_S
        is_wrong = server.is_master or server.follows is not master.node
        if is_wrong and is_sane and now - max(server.follows_s, server.up_since_s) > wait_s:
            self._send_slaveof(server, master.node)
        if server.reconfigured_s and server.is_linked and server.follows is self.promoted.node:
            server.is_done = True

    def _check_down(self, server, now):
        is_down = server.ping_s is not None and now - server.ping_s > self.down_after_s
        if server is self.master and not server.is_master:
            is_down = is_down or now - server.role_s > self.down_after_s + 2 * self._info_s
        if is_down:
            server.down_since_s = server.down_since_s or now
            server.up_since_s = now
        else:
            server.down_since_s = None

    def _send_slaveof(self, server, master):
        redis = server.node.redis

        def reconfigure():
            if not redis.is_loading:
                self.world.log(f"  Sentinel of {self.node}: {server.node} follows {master}")
                redis.follow(master) if master else redis.promote()
                redis.drop_clients()

        self.clock.after(0.001, deliver, self.node, redis, reconfigure)

    def _send_hello(self):
        saved, self.hello_s = self.saved, self.clock.now
        for other in self._listeners():
            other.soon(other.hear, saved.master, saved.epoch, saved.current_epoch)
        for node in self.world.nodes:
            redis = node.redis
            is_reached = redis.is_running and self.node.reaches(node)
            if is_reached and redis.is_master and not redis.is_paused:
                redis.propagate()

    def hear(self, master, epoch, current_epoch):
        saved = self.saved
        saved.current_epoch = max(saved.current_epoch, current_epoch)
        if epoch > saved.epoch:
            saved.epoch = epoch
            if master is not self.master.node:
                self._switch(master)

    def _switch(self, master):
        self.world.log(f"  Sentinel of {self.node} names {master} in epoch {self.saved.epoch}")
        self.saved.master = master
        self._watch(master)

    # Failover

    def _fail_over(self, now):
        others = sum(now - at_s < VALID_PERIODS * ASK_S for at_s in self.down_replies.values())
        is_agreed = others + 1 >= self._quorum
        may_start = is_agreed and now - self.start_s > 2 * FAILOVER_TIMEOUT_S
        if not self.state and may_start:
            self._start()
        elif self.state:
            getattr(self, f"_{self.state}")(now)
        if self.master.down_since_s and now - self.asked_s > ASK_S:
            self._ask_peers()

    def _enter(self, state):
        self.state, self.state_s = state, self.clock.now

    def _start(self):
        self.saved.current_epoch += 1
        self.failover_epoch, self.asked_s = self.saved.current_epoch, 0
        self.start_s = self.clock.now + self.world.random.random()
        self.world.log(f"  Sentinel of {self.node} tries a failover in epoch {self.failover_epoch}")
        self._enter("wait_start")

    def _abort(self):
        self.world.log(f"  Sentinel of {self.node} aborts its failover in {self.state}")
        self.state, self.promoted, self.is_forced = None, None, False

    def _ask_peers(self):
        self.asked_s = self.clock.now
        question = self.master, self.saved.current_epoch, self.name if self.state else "*"
        for other in self._peers():
            delay_s = self.world.random.choice((0.001,) * 9 + (0.1,))  # votes can split
            other.after(delay_s, self._ask_one, other, *question)

    def _ask_one(self, other, master, epoch, candidate):
        is_down, leader, leader_epoch = other.is_master_down(master.node, epoch, candidate)
        if master is self.master:
            self.down_replies[other.name] = self.clock.now if is_down else 0
            if leader != "*":
                self.votes[other.name] = leader, leader_epoch

    def is_master_down(self, master, epoch, candidate):
        if master is not self.master.node:
            return False, "*", 0
        is_down = bool(self.master.down_since_s) and not self.is_in_tilt
        if candidate == "*":
            return is_down, "*", 0
        return is_down, self._vote(epoch, candidate) or "*", self.saved.voted_epoch

    def _vote(self, epoch, candidate):
        saved = self.saved
        saved.current_epoch = max(saved.current_epoch, epoch)
        if saved.voted_epoch < epoch == saved.current_epoch:
            self.leader, saved.voted_epoch = candidate, epoch
            if candidate != self.name:
                self.start_s = self.clock.now + self.world.random.random()
        return self.leader

    def _wait_start(self, now):
        current = self.saved.current_epoch
        votes = Counter(leader for leader, epoch in self.votes.values() if epoch == current)
        own_vote = self._vote(self.failover_epoch, max(votes, key=votes.get, default=self.name))
        votes[own_vote] += self.saved.voted_epoch == self.failover_epoch
        if self.is_forced or votes[self.name] >= max(self._quorum, self.world.setup.majority):
            self._enter("select_slave")
        elif now - self.start_s > FAILOVER_TIMEOUT_S:
            self._abort()

    def _best_replica(self):
        now = self.clock.now
        longest_s = 10 * self.down_after_s + now - (self.master.down_since_s or now)
        valid_s = VALID_PERIODS * self._ping_s if self.master.down_since_s else 3 * self._info_s
        candidates = [
            server
            for server in self.servers.values()
            if server is not self.master and server.priority and server.info_s
            if not (server.down_since_s or server.is_disconnected)
            if now - server.info_s < valid_s and server.link_down_s <= longest_s
        ]
        return min(candidates, key=lambda one: (one.priority, -one.offset), default=None)

    def _select_slave(self, now):
        self.promoted = self._best_replica()
        self._enter("send_slaveof_noone") if self.promoted else self._abort()

    def _send_slaveof_noone(self, now):
        if self.promoted.is_disconnected:
            self._wait_promotion(now)
        else:
            self._send_slaveof(self.promoted, None)
            self._enter("wait_promotion")

    def _wait_promotion(self, now):
        if now - self.state_s > FAILOVER_TIMEOUT_S:
            self._abort()

    def _reconf_slaves(self, now):
        new = self.promoted
        others = [one for one in self.servers.values() if one not in (new, self.master)]
        others = [one for one in others if not one.is_done]
        is_late = now - self.state_s > FAILOVER_TIMEOUT_S
        for server in others:  # one at a time, as with `parallel-syncs 1`
            may_send = is_late or not any(one.reconfigured_s for one in others)
            if may_send and not (server.reconfigured_s or server.is_disconnected):
                server.reconfigured_s = now
                self._send_slaveof(server, new.node)
        if not new.down_since_s and (is_late or all(one.down_since_s for one in others)):
            self._switch(new.node)

    # Commands

    def answer(self, stream, command):
        match command:
            case ("SENTINEL", "MASTER", _):
                return self._master_entry()
            case ("SENTINEL", "GET-MASTER-ADDR-BY-NAME", _):
                return [self.named.address, "6379"]
            case ("SENTINEL", "REPLICAS", _):
                replicas = (one for one in self.servers.values() if one is not self.master)
                return [
                    [*self._entry(one), "slave-priority", str(one.priority)] for one in replicas
                ]
            case ("SENTINEL", "SENTINELS", _):
                others = (node for node in self.world.sentinel_nodes if node is not self.node)
                return [["ip", one.address, "port", "26379", "runid", "id"] for one in others]
            case ("SENTINEL", "IS-MASTER-DOWN-BY-ADDR", address, _, epoch, candidate):
                if self.world.setup.sentinels == "refuse":
                    raise Refused("NOPERM")
                reply = self.is_master_down(self.world.by_address[address], epoch, candidate)
                if reply[1] == candidate:
                    stream.client.voters.add(self.node)
                return [f"{reply[0]:d}", reply[1], str(reply[2])]
            case ("SENTINEL", "FAILOVER", _):
                return self.force_failover()
            case ("PUBLISH", _, message):
                *_, current_epoch, _, address, _, epoch = message.split(",")
                if self.world.setup.sentinels != "ignore":
                    self.hear(self.world.by_address[address], int(epoch), int(current_epoch))
                return "1"
        raise AssertionError(f"the model does not know {command}")

    def force_failover(self):
        if self.state:
            return Refused("INPROG Failover already in progress")
        if not self._best_replica():
            return Refused("NOGOODSLAVE No suitable replica to promote")
        self._start()
        self.is_forced = True
        return "OK"

    def _entry(self, server):
        now = self.clock.now
        fields = ["ip", server.node.address, "runid", "id" if server.info_s else ""]
        fields += ["flags", "promoted" if server is self.promoted else ""]
        fields += ["last-ok-ping-reply", int((now - server.pong_s) * 1000)]
        fields += ["last-ping-sent", int((now - (server.ping_s or now)) * 1000)]
        if server.down_since_s:
            fields += ["s-down-time", int((now - server.down_since_s) * 1000)]
        return fields

    def _master_entry(self):
        fields = self._entry(self.master)
        fields += ["config-epoch", self.saved.epoch, "quorum", self._quorum]
        fields += ["down-after-milliseconds", int(self.down_after_s * 1000)]
        fields += ["failover-timeout", FAILOVER_TIMEOUT_S * 1000]
        return [*fields, "failover-state", self.state] if self.state else fields
