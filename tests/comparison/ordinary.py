"""Clients that never send `WAIT`: they use the proxy of a set, or else ask its Sentinels.

Each of their writes takes a new lock with `SET NX`, and never releases it.
"""

from collections.abc import Collection, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial

import redis

from redis_ha.drill import checks, proxy
from redis_ha.drill.clients import NoMaster, ProxyClient, SentinelAware, WritingClient
from redis_ha.drill.run import RECONNECT_S
from redis_ha.drill.worker import try_write
from redis_ha.roles import PROXY
from redis_ha.wait import now_s, poll, wait_until
from tests.comparison.clients import ORDINARY, Attempt, Clients
from tests.comparison.verdict import NEVER, Ordinary

WRITERS = 2
RIVAL = "rival"


class Owner:
    """Takes locks, and sends no command twice."""

    def __init__(self, client: WritingClient) -> None:
        self._client = client

    @property
    def node(self) -> str | None:
        return self._client.node

    def write(self, key: str) -> Attempt:
        outcome, error = try_write(self._client, key, 0)
        if error:
            self._client.failed()
        return outcome, error

    def failed(self) -> None:
        self._client.failed()


class OrdinaryClients(Clients):
    """The ordinary clients of one round."""

    @contextmanager
    def running(self) -> Iterator[None]:
        """Run the clients during the block, which begins after their first write."""
        with ExitStack() as stack:
            self._new_client = partial(SentinelAware, self._settings())
            for node in self._environment.nodes_with(PROXY):
                settings = stack.enter_context(proxy.tunnel(self._environment, node))
                self._new_client = partial(ProxyClient, settings)
            stack.callback(self.stop)
            for _ in range(WRITERS):
                self._start(ORDINARY, Owner(self._new_client()))
            assert self.writes_again(), self.history.last_failure()
            yield

    def writes_again(self) -> bool:
        """Wait for a new acknowledged write, and return whether there is one."""
        since_s = now_s()
        return bool(poll(lambda: self.history.acknowledged_after(since_s), timeout_s=RECONNECT_S))

    def result(self, since_s: float, keys: Collection[str], *, is_stranded: bool) -> Ordinary:
        """Compare the writes with the keys of the master, and let a rival ask for each lock."""
        writes = self.history.writes()
        counts = checks.account_for(writes, keys)
        return Ordinary(
            pause_s=NEVER if is_stranded else checks.availability(writes, since_s).longest_gap_s,
            acknowledged=counts.acknowledged,
            lost=counts.lost,
            shared_locks=0 if is_stranded else self._count_shared_locks(),
            repeated=checks.count_repeated(writes),
            denied=checks.count_denied(writes, keys),
            unanswered=counts.recovered,
        )

    def _count_shared_locks(self) -> int:
        held = [write.key for write in self.history if write.acknowledged]
        owners = wait_until(
            partial(_ask_for_locks, self._new_client(), held),
            what="the rival gets its replies",
            timeout_s=RECONNECT_S,
        )
        return sum(owner in (None, RIVAL) for owner in owners)


def _ask_for_locks(client: WritingClient, keys: list[str]) -> list[str | None] | None:
    """Try to take these locks. Return the owner that each one had; None after an error."""
    try:
        with suppress(redis.RedisError, NoMaster):
            pipeline = client.get().pipeline(transaction=False)
            for key in keys:
                pipeline.set(key, RIVAL, nx=True, get=True)
            return pipeline.execute()
    finally:
        client.failed()
    return None
