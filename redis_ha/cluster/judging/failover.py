"""Predict from a snapshot what happens if the master fails now. Nothing here connects to a server.

A failover works if a majority of the Sentinels can elect a leader, the leader can promote a
replica, the other replicas can follow it, and it then accepts writes.
"""

from collections.abc import Collection, Iterator
from dataclasses import dataclass

from redis_ha.cluster.judging import health
from redis_ha.cluster.reading import acl, redis_replies
from redis_ha.cluster.state import NO_FAILOVER, RedisState, SentinelState, Snapshot
from redis_ha.errors import Diagnosis
from redis_ha.inventory import Inventory
from redis_ha.inventory.model import USUAL_NODES
from redis_ha.kinds import Kind
from redis_ha.places import CMD


@dataclass(frozen=True)
class Failover:
    """The failover that the loss of the master would cause.

    Args:
        min_replicas: the assumed `min-replicas-to-write` of a server that hides its settings.
        held: the servers that cannot join a new master, because no guard releases them.
    """

    snapshot: Snapshot
    min_replicas: int = 1
    held: Collection[str] = ()

    def obstacles(self) -> list[Diagnosis]:
        """Return why it would not work; an empty list if it would."""
        if self.snapshot.master is None:
            return [Diagnosis("no master answers", kind=Kind.NO_MASTER)]
        found = [*self._election_obstacles()]
        if not any(node.link == "up" for node in self._candidates()):
            problem = "no replica is connected, in sync and allowed to become master"
            found.append(Diagnosis(problem, kind=Kind.NO_CANDIDATE))
        return [*found, *filter(None, map(self._promotion_obstacle, self._favourites()))]

    @property
    def successors(self) -> tuple[str, ...]:
        """Return the replicas that could become master. Their offsets decide among them."""
        favourites = self._favourites() if self.snapshot.master else []
        in_sync = [node for node in favourites if node.is_in_sync]
        return tuple(node.name for node in in_sync or favourites)

    def _election_obstacles(self) -> Iterator[Diagnosis]:
        """Yield a problem unless a Sentinel that can use the next master gets enough votes.

        If enough Sentinels run elsewhere, they must manage without those on the master's machine.
        """
        sentinels, favourites = self.snapshot.sentinels, self._favourites()
        known = max([len(sentinels), *(sentinel.known_sentinels for sentinel in sentinels)])
        needed = max([known // 2 + 1, *map(self._needed, sentinels)])
        working = [sentinel for sentinel in sentinels if self._can_vote(sentinel)]
        survivors = [sentinel for sentinel in working if sentinel.node != self.snapshot.master]
        voters = survivors if len(survivors) >= needed else working
        leaders = [
            sentinel
            for sentinel in voters
            if not favourites or any(map(sentinel.can_use, favourites))
        ]
        if any(_votes(leader, voters) >= self._needed(leader) for leader in leaders):
            return
        votes = max((_votes(leader, voters) for leader in leaders), default=0)
        problem = f"it needs {needed} of {known} Sentinels, but only {votes} can vote"
        if len(voters) < len(working):
            problem += f" if the machine of {self.snapshot.master} fails"
        yield Diagnosis(problem, kind=Kind.NO_MAJORITY)

    def _can_vote(self, sentinel: SentinelState) -> bool:
        """Return True if a Sentinel answers, reports the current master, and can reach a Redis."""
        return (
            not sentinel.error
            and not (sentinel.is_in_tilt or sentinel.set_back_s > health.TILT_S)
            and sentinel.master == self.snapshot.master
            and any(map(sentinel.can_use, self.snapshot.nodes))
        )

    def _needed(self, leader: SentinelState) -> int:
        quorum = leader.settings.get("quorum", self.snapshot.quorum)
        return max(leader.known_sentinels // 2 + 1, quorum)

    def _replicas(self) -> list[RedisState]:
        """Return the replicas whose link is up, and the servers whose state is unknown."""
        return [node for node in self.snapshot.nodes if node.link == "up" or node.role == "unknown"]

    def _is_usable(self, node: RedisState) -> bool:
        sentinels = (sentinel for sentinel in self.snapshot.sentinels if not sentinel.error)
        return any(sentinel.can_use(node) for sentinel in sentinels)

    def _candidates(self) -> list[RedisState]:
        return [node for node in self._replicas() if _priority(node) and self._is_usable(node)]

    def _favourites(self) -> list[RedisState]:
        """Return the replicas with the best priority. Their offsets decide among them.

        After a failed promotion, Sentinel selects the same replica again.
        """
        best = min(map(_priority, candidates := self._candidates()), default=0)
        return [node for node in candidates if _priority(node) == best]

    def _promotion_obstacle(self, new: RedisState) -> Diagnosis | None:
        """Return the first thing that goes wrong if Sentinel selects this replica."""
        others = [node for node in self._replicas() if node is not new]
        stranded = [node.name for node in others if not self._can_follow(node, new)]
        refusal = new.refusal or redis_replies.memory_error(new.info)
        needed = self._min_replicas(new)
        if self._refuses_sentinel(new):
            kind, problem = Kind.NO_PROMOTION, "refuses the commands of a promotion"
        elif refusal:
            kind, problem = Kind.NO_WRITES, refusal.problem
        elif stranded:
            kind, problem = Kind.NO_FOLLOWER, f"{', '.join(stranded)} could not replicate from it"
        elif len(others) < needed:
            kind = Kind.NO_WRITES
            problem = (
                f"would reject writes: `min-replicas-to-write` is {needed}, and {len(others)} "
                "replicas would be left"
            )
        else:
            return None
        return Diagnosis(f"may become master, but {problem}", new.name, new.name, kind=kind)

    def _can_follow(self, node: RedisState, new: RedisState) -> bool:
        """Return True if a replica would be able to replicate from the new master.

        Sentinel does not wait for a replica that it considers down, and may leave it out.
        """
        return (
            self._is_usable(node)
            and node.name not in self.held
            and not self._refuses_sentinel(node)
            and not health.refuses_login(new, node)
        )

    def _refuses_sentinel(self, node: RedisState) -> bool:
        return any(denial.effect == NO_FAILOVER for denial in health.denials(node, self.snapshot))

    def _min_replicas(self, node: RedisState) -> int:
        if "min_slaves_good_slaves" not in node.info:  # the limit is off
            return 0
        return int(node.settings.get("min-replicas-to-write", max(1, self.min_replicas)))


def _priority(node: RedisState) -> int:
    return node.priority if node.running_priority is None else node.running_priority


def _votes(leader: SentinelState, voters: list[SentinelState]) -> int:
    """Return the votes that a Sentinel can get. Sentinels with the same ID count once."""
    unheard = {(peer.node, peer.port) for peer in leader.peers_seen if not peer.is_heard}
    ids = {
        voter.myid or voter.name
        for voter in voters
        if (voter.node, voter.port) not in unheard
        if voter is leader or not acl.denies_vote(voter.users, leader.running)
    }
    extras = [peer.is_heard for peer in leader.peers_seen if peer.node is None]
    return min(len(ids), leader.known_sentinels - len(extras)) + sum(extras)


def layout_warnings(topology: Inventory) -> list[Diagnosis]:
    """Return why an inventory allows no failover, even if all its servers work."""
    nodes = topology.redis_nodes
    if not any(node.sentinels for node in topology.nodes):
        problem, fix = "it has no Sentinel", "add three"
    elif sum(node.priority > 0 for node in nodes) <= 1:
        problem, fix = "no replica may become master", "add one with a `priority` above 0"
    elif len(nodes) - 2 < topology.redis.min_replicas_to_write:
        problem = "a new master would have fewer replicas than `redis.min_replicas_to_write`"
        fix = "add a Redis node, or lower that number"
    else:
        return []
    return [Diagnosis(f"this set can never fail over: {problem}", fix=fix, kind=Kind.LAYOUT)]


def size_warnings(topology: Inventory) -> Iterator[Diagnosis]:
    """Yield a finding for each limit that the inventory sets too low for its nodes."""
    nodes, replicas = len(topology.redis_nodes), topology.redis.min_replicas_to_write
    if 0 < replicas < (half := topology.default_min_replicas):  # 0 gives up the promise on purpose
        yield Diagnosis(
            f"with {nodes} Redis nodes, a failover can lose a write that fewer than {half} "
            "replicas have confirmed",
            fix=f"set `redis.min_replicas_to_write = {half}` or remove that key, run `{CMD} up`, "
            f"and have direct clients send `WAIT {half}`",
            kind=Kind.FEW_CONFIRMATIONS,
        )
    sentinels, quorum = (
        sum(len(node.sentinels) for node in topology.nodes),
        topology.sentinel.quorum,
    )
    if len(topology.server_nodes) > USUAL_NODES and quorum < (majority := topology.default_quorum):
        yield Diagnosis(
            f"{quorum} of the {sentinels} Sentinels can replace a master that the others reach",
            fix=f"set `sentinel.quorum = {majority}` or remove that key, and run `{CMD} up`",
            kind=Kind.OUTGROWN,
        )
