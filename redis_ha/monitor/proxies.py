"""Notice a dead or frozen proxy, by the subscriptions that each proxy renews on the master.

They all have the same name, so only the address tells proxies apart. Only one that has
subscribed before can be missing.
"""

from collections.abc import Mapping
from contextlib import suppress
from threading import Lock

from redis_ha.cluster.reading.acl import client_fields
from redis_ha.cluster.reading.client import redis_client, send
from redis_ha.errors import Diagnosis, ServerRefused, Unreachable
from redis_ha.guard.drain import LISTENER
from redis_ha.kinds import Kind
from redis_ha.monitor.credentials import WatchedSet
from redis_ha.monitor.store import Store
from redis_ha.places import CMD

RENEWED_S = 12
"""A proxy without a younger subscription is frozen, or its machine is lost."""


class Proxies:
    """The proxies that the monitor has seen. The metrics and the notifications share them."""

    def __init__(self, store: Store) -> None:
        self._store, self._lock = store, Lock()
        self._known = set(store.load())

    def diagnose(self, environment: WatchedSet, master: str) -> list[Diagnosis]:
        """Return a problem for each proxy that is missing; none if the master does not say."""
        expected = environment.credentials.proxies
        if expected == {} and not self._known:
            return []
        with self._lock, suppress(Unreachable, ServerRefused):
            connected, alive = _listeners(environment, master, "TYPE", "pubsub")
            if self._known - alive:  # a proxy that may no longer subscribe still connects
                connected, alive = _listeners(environment, master)
            # If all of the inventory's proxies are alive, the others were removed or have moved.
            is_complete = expected is not None and len(alive) >= len(expected)
            self._remember(alive if is_complete else self._known | connected)
            return [_missing(address, expected or {}) for address in sorted(self._known - alive)]
        return []

    def _remember(self, addresses: set[str]) -> None:
        if addresses != self._known:
            self._known = addresses
            self._store.save(sorted(addresses))


def _listeners(environment: WatchedSet, master: str, *selection: str) -> tuple[set[str], set[str]]:
    """Return the addresses of the proxies with a connection, and of those with a recent one."""
    with redis_client(environment, environment.node(master)) as client:
        lines = str(send(client, "CLIENT", "LIST", *selection)).splitlines()
    connected, alive = set(), set()
    for fields in (client_fields(line) for line in lines if f" name={LISTENER} " in line):
        address = fields["addr"].rpartition(":")[0].strip("[]")
        connected.add(address)
        if int(fields["age"]) <= RENEWED_S:
            alive.add(address)
    return connected, alive


def _missing(address: str, expected: Mapping[str, str]) -> Diagnosis:
    """Name the proxy's node if that is certain: it may connect from another address."""
    names = (name for name in expected if expected[name] == address or len(expected) == 1)
    return Diagnosis(
        "the proxy is down, frozen or cut off from the master",
        node=next(names, address),
        fix=f"`{CMD} status` shows which, and `{CMD} up` starts a stopped one",
        kind=Kind.PROXY_DOWN,
    )
