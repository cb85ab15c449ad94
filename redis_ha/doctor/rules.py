"""Rules about failovers: who takes over, how long it takes, and which writes it loses."""

from collections.abc import Collection, Iterator
from dataclasses import replace
from itertools import chain
from math import ceil

from redis_ha import roles
from redis_ha.cluster.judging import failover_time
from redis_ha.doctor import hooks, server_rules
from redis_ha.doctor.hooks import Rule
from redis_ha.doctor.settings import ProcessSettings, Settings
from redis_ha.finding import Finding, Severity, worst_first
from redis_ha.guard import timing
from redis_ha.inventory.model import Client
from redis_ha.roles.sentinel import full_syncs_s

SHORTEST_MS = 1_000
"""A down-after up to this is risky. Without the hand-over, Sentinel pings and reconnects once in
this time, and may replace a new master that has not answered a ping yet."""
PRODUCTION_MS = 2_500
"""Sentinel reconnects after half of down-after, and TCP repeats a lost SYN a second later. This
value leaves time for both."""
LONGEST_MS = 10_000
"""A longer down-after gets a note."""
ELECTION_S = 3
"""An election (with up to 1 s random delay), the promotion, and the INFO that reports it."""
TAIL_S = 60
"""Longest acceptable delay after a failed election. Sentinel retries after 2 × failover-timeout."""
SPREAD_S = 1.0
"""A single recovery may exceed the predicted median by this time."""


def down_after(settings: Settings) -> Iterator[Finding]:
    """Check that a short pause causes no failover, and that a failure is noticed soon."""
    if not settings.sentinels:
        return
    now, better = settings.down_after_ms, _safe_down_after_ms(settings)
    if now <= SHORTEST_MS:
        severity = Severity.RISKY
        why = f"a single reply from the master that takes {now / 1000:g} s causes a failover"
    elif now > LONGEST_MS:
        severity, better = Severity.NOTE, min(better, LONGEST_MS)
        why = f"when the master fails, writes fail for about {predicted_s(settings):.1f} s"
    else:
        return
    yield Finding("down-after-milliseconds", severity, str(now), str(better), why)


def short_outages(settings: Settings) -> Iterator[Finding]:
    """Mention the down-after that rides out a longer outage; for production servers only."""
    if not settings.sentinels:
        return
    now = settings.down_after_ms
    if _safe_down_after_ms(settings) <= now < PRODUCTION_MS:
        why = (
            f"a network outage of more than {now / 2000:g} s can cause a failover; {PRODUCTION_MS} "
            f"rides out 1.5 s, but replaces a lost master {(PRODUCTION_MS - now) / 1000:g} s later"
        )
        yield Finding("down-after-milliseconds", Severity.NOTE, str(now), str(PRODUCTION_MS), why)


def _safe_down_after_ms(settings: Settings) -> int:
    """Return the shortest down-after with which an isolated master stops in time."""
    if settings.topology.sentinel.handover:
        return timing.SHORTEST_DOWN_AFTER_S * 1000
    return (settings.max_lag_s + 1) * 1000


def failover_timeout(settings: Settings) -> Iterator[Finding]:
    """Compare the delay after a failed election with the time for elections and full syncs."""
    if not settings.sentinels:
        return
    now_s = settings.failover_timeout_ms / 1000
    copies_s = _copies_s(settings)
    least_s = max(ELECTION_S, copies_s)
    if now_s < ELECTION_S:
        why = f"an election and a promotion may take {ELECTION_S} s: Sentinel gives up before that"
    elif now_s < least_s:
        why = f"full syncs take about {copies_s} s in turn; after the timeout all start at once"
    elif 2 * now_s > max(TAIL_S, 2 * least_s):
        why = f"after a failed election there is no master for {2 * now_s:g} s, until the next one"
    else:
        return
    now, better = str(settings.failover_timeout_ms), str(max(10, least_s) * 1000)
    yield Finding("failover-timeout", Severity.RISKY, now, better, why)


def _copies_s(settings: Settings) -> int:
    """Return the time for full syncs of all replicas, `parallel-syncs` at a time."""
    at_once = min(sentinel.parallel_syncs for sentinel in settings.sentinels)
    largest = max(redis.maxmemory for redis in settings.redis)
    return full_syncs_s(len(settings.redis), at_once, largest)


def retry_budget(settings: Settings) -> Iterator[Finding]:
    """Compare the client's retry time with the predicted recovery from a hang."""
    if not settings.sentinels:
        return
    recovery_s = predicted_s(settings)
    budget_ms = settings.topology.table(Client).retry_budget_ms
    better_ms = ceil((recovery_s + SPREAD_S) * 2) * 500
    severity, now = Severity.NOTE, str(budget_ms)
    why = f"a hung master is replaced after about {recovery_s:.2f} s"
    if budget_ms is None:
        now = "not known"
        why += ": clients have to retry for longer"
    elif budget_ms < recovery_s * 1000:
        severity = Severity.RISKY
        why += ": the client gives up before that, and users see an error"
    elif budget_ms < better_ms:
        why += " (median): half of all recoveries take longer"
    else:
        return
    yield Finding("client.retry_budget_ms", severity, now, str(better_ms), why)


def predicted_s(settings: Settings, *, is_silent: bool = True) -> float:
    """Return the time until the first write after a hang, or after a crash, which takes less."""
    sentinel = settings.topology.sentinel
    inputs = failover_time.FailoverInputs(
        down_after_s=max(100, settings.down_after_ms) / 1000,
        quorum=sentinel.quorum,
        is_silent=is_silent,
        sentinels_left=sum(len(node.sentinels) for node in settings.topology.nodes),
        min_replicas=settings.min_replicas,
        ping_period_s=sentinel.ping_ms / 1000,
        guard_announces=bool(sentinel.handover),
    )
    return failover_time.estimate(inputs).median_s


PAIR = 2
"""With two nodes, writes cannot wait for a replica and also survive the loss of a node."""


def two_masters(settings: Settings) -> Iterator[Finding]:
    """Check that an isolated master stops before the new one accepts writes."""
    if not settings.min_replicas or not settings.sentinels:
        return
    lag, is_fenced = settings.max_lag_s, bool(settings.topology.sentinel.handover)
    stops = timing.Timing(settings.down_after_ms / 1000, lag).stop_s(is_fenced=is_fenced)
    begins = predicted_s(settings, is_silent=False)
    if begins > stops:
        return
    shorter = 0 if is_fenced else min(lag, ceil(begins - timing.LAG_ROUNDING_S) - 1)
    yield Finding(
        "down-after-milliseconds",
        Severity.RISKY,
        f"{settings.down_after_ms} with min-replicas-max-lag {lag}",
        str(_safe_down_after_ms(settings))
        + (f", or min-replicas-max-lag {shorter}" if shorter > 0 else ""),
        f"an isolated master acknowledges writes for up to {stops:g} s, the new master from "
        f"{begins:.2f} s on: for up to {stops - begins:.2f} s both do, and the writes to the old "
        "one are lost",
    )


def enough_replicas(settings: Settings) -> Iterator[Finding]:
    """Check that an isolated master stops, and that the loss of one node does not stop writes."""
    now, spare = settings.min_replicas, len(settings.redis) - 2
    if spare < 0:
        yield Finding("nodes", Severity.RISKY, "1 Redis", "3", "no replica can take over")
        return
    least = min(cut_off(settings), spare)
    if now > spare:
        why = "the loss of one node stops all writes: the master then has too few replicas"
        better = str(spare) if spare else "0, or a third Redis node"
    elif now == 0:
        why = "an isolated master keeps acknowledging writes, and they are lost"
        if not spare:
            why += "; with two nodes, 1 would stop writes whenever one is lost"
        better = str(max(least, 1)) if spare else "1, with a third Redis node"
    elif now < least:
        why = (
            f"a master that is isolated with {least - 1} of its replicas keeps acknowledging "
            "writes, and they are lost"
        )
        better = str(least)
    else:
        return
    yield Finding("min-replicas-to-write", Severity.RISKY, str(now), better, why)


def guarantee(settings: Settings) -> Iterator[Finding]:
    """Check that guards can find all confirmed writes; servers of other tools have no guards."""
    if settings.redis and settings.min_replicas < (half := len(settings.redis) // 2):
        why = (
            "the guards give no guarantee: the servers that take over may miss a write that fewer "
            "than half the nodes have confirmed"
        )
        now = str(settings.min_replicas)
        yield Finding("min-replicas-to-write", Severity.NOTE, now, str(half), why)


def cut_off(settings: Settings) -> int:
    """Return how many Redis nodes a partition can separate from Sentinels that can still elect.

    With one Sentinel on each of n nodes this is a minority: (n - 1) / 2, rounded down.
    """
    if not settings.sentinels:
        return (len(settings.redis) - 1) // 2
    remaining, separated = len(settings.sentinels) - settings.needed, 0
    for count in sorted(settings.sentinels_of.get(redis.node, 0) for redis in settings.redis):
        remaining -= count
        if remaining >= 0:
            separated += 1
    return min(separated, len(settings.redis) - 1)


def priorities(settings: Settings) -> Iterator[Finding]:
    """Check that at least one replica may take over."""
    by_priority = sorted((redis.priority, redis.node) for redis in settings.redis)
    candidates = sum(priority > 0 for priority, _ in by_priority)
    if candidates < PAIR <= len(by_priority):
        free = by_priority[-1][0] + 25
        yield Finding(
            "replica-priority",
            Severity.WRONG,
            ", ".join(f"{node} {priority}" for priority, node in by_priority),
            ", ".join(f"{node} {free}" for priority, node in by_priority if not priority),
            "Sentinel never promotes a replica with priority 0: no replica can take over",
        )


ENOUGH = 3
"""The smallest number of Sentinels that tolerates the loss of one."""


def number_of_sentinels(settings: Settings) -> Iterator[Finding]:
    """Check that there are at least three Sentinels, and an odd number."""
    count = len(settings.sentinels)
    if count == 0:
        yield Finding(
            "Sentinels", Severity.WRONG, "0", "3", "without Sentinel there is no failover"
        )
    elif count < ENOUGH:
        why = f"a failover needs {settings.needed} of {count} Sentinels: none of them may be lost"
        yield Finding("Sentinels", Severity.RISKY, str(count), "3", why)
    elif count % 2 == 0:
        why = f"{count} Sentinels tolerate no more failures than {count - 1}"
        better = f"{count - 1} or {count + 1}"
        yield Finding("Sentinels", Severity.NOTE, str(count), better, why)


def quorum(settings: Settings) -> Iterator[Finding]:
    """Compare the quorum with the majority that an election always needs."""
    count = len(settings.sentinels)
    if count < ENOUGH:
        return
    now, majority = settings.quorum, settings.majority
    severity = Severity.RISKY
    if now > count:
        severity = Severity.WRONG
        why = f"there are only {count} Sentinels: they can never agree that the master is down"
    elif now > majority:
        why = (
            f"failovers stop working when more than {count - now} Sentinels are lost; with "
            f"{majority} they tolerate the loss of {count - majority}"
        )
    elif now == 1:
        why = "a single Sentinel that cannot reach the master can start a failover"
    elif now < majority:
        why = (
            f"if {now} of {count} Sentinels lose their connection to the master, they replace it, "
            "although most of them still reach it"
        )
    else:
        return
    yield Finding("quorum", severity, str(now), str(majority), why)


def loss_of_a_host(settings: Settings) -> Iterator[Finding]:
    """Check that enough Sentinels remain when any node is lost."""
    count = len(settings.sentinels)
    critical = {
        name: lost for name, lost in settings.sentinels_of.items() if count - lost < settings.needed
    }
    if not critical or count < ENOUGH or settings.quorum > settings.majority:
        return
    hosts = [node.name for node in settings.topology.nodes]
    spread = f"one each on {', '.join(hosts[:ENOUGH])}"
    if len(hosts) < ENOUGH:
        spread = "one on each node, and a third on any other machine, such as the web server"
    yield Finding(
        "Sentinels per node",
        Severity.RISKY,
        ", ".join(f"{name} {lost} of {count}" for name, lost in critical.items()),
        spread,
        f"if one of these nodes is lost, no failover is possible: it needs {settings.needed}",
    )


def partition(settings: Settings) -> Iterator[Finding]:
    """Check that no partition separates the Sentinels from most Redis nodes."""
    nodes, separated = len(settings.redis), cut_off(settings)
    if nodes < ENOUGH or not settings.sentinels or separated <= nodes - 2:
        return
    yield Finding(
        "Sentinels per node",
        Severity.RISKY,
        ", ".join(f"{name} {count}" for name, count in settings.sentinels_of.items()),
        f"one each on {', '.join(redis.node for redis in settings.redis)}",
        f"a partition can separate the Sentinels from the master and {separated - 1} of "
        f"{nodes - 1} replicas: they elect a new master while the old one keeps acknowledging "
        "writes, whatever min-replicas-to-write is",
    )


HOSTNAMES = "hostnames"
"""The kind of these findings."""


def hostnames(settings: Settings) -> Iterator[Finding]:
    """Check that Sentinels are set to use hostnames where the configuration has some."""
    processes: list[ProcessSettings] = [*settings.redis, *settings.sentinels]
    if not any(process.names for process in processes):
        return
    options = {
        "resolve-hostnames": (
            [sentinel.node for sentinel in settings.sentinels if not sentinel.resolve_hostnames],
            Severity.WRONG,
            "without it Sentinel accepts no hostnames: it does not start, or finds no master",
        ),
        "announce-hostnames": (
            [sentinel.node for sentinel in settings.sentinels if not sentinel.announce_hostnames],
            Severity.RISKY,
            "without it clients and configuration files get IP addresses: when a node's address "
            "changes, they no longer find it",
        ),
    }
    for option, (nodes, severity, why) in options.items():
        if nodes:
            now = f"no ({', '.join(dict.fromkeys(nodes))})"
            yield Finding(option, severity, now, "yes", why, kind=HOSTNAMES)


RULES: tuple[Rule, ...] = (
    two_masters,
    enough_replicas,
    priorities,
    number_of_sentinels,
    quorum,
    loss_of_a_host,
    partition,
    hostnames,
    down_after,
    failover_timeout,
    retry_budget,
    server_rules.client_options,
    server_rules.redis_settings,
    server_rules.passwords,
    server_rules.readable_passwords,
    server_rules.different_between_nodes,
)


def check_settings(settings: Settings, without: Collection[Rule] = ()) -> list[Finding]:
    """Return the findings of all other rules, the worst first."""
    role_rules = (hooks.RULES.of(name) or () for name in roles.registry())
    rules = (rule for rule in chain(RULES, *role_rules) if rule not in without)
    findings = [finding for rule in rules for finding in rule(settings)]
    return worst_first(_with_one_advice(finding, findings) for finding in findings)


def _with_one_advice(finding: Finding, findings: list[Finding]) -> Finding:
    """For different values, advise the one that another rule advises, not the most common one."""
    others = (
        other for other in findings if other.setting == finding.setting and other is not finding
    )
    if finding.kind == server_rules.UNEVEN and (other := next(others, None)):
        return replace(finding, better=f"{other.better} everywhere")
    return finding


def join_findings(findings_by_source: dict[str, list[Finding]]) -> list[Finding]:
    """Return the findings of several sources such as "inventory" and "nodes", the worst first.

    Each finding appears once and lists its sources.
    """
    sources: dict[Finding, list[str]] = {}
    for source, findings in findings_by_source.items():
        for finding in findings:
            sources.setdefault(finding, []).append(source)
    return worst_first(
        replace(finding, where=", ".join(names)) for finding, names in sources.items()
    )
