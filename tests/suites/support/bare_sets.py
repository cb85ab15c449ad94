"""Sets of bare servers, without redis-ha: one master, two replicas and three Sentinels each."""

import os
import signal
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

import pytest
import redis

from redis_ha.cluster.judging import existing
from redis_ha.secrets import Secrets
from redis_ha.verdict.model import Verdict
from redis_ha.verdict.read import read_verdict
from redis_ha.wait import wait_until
from tests import bare_server, servers
from tests.contract.existing_servers import PORT, SENTINEL_PORT, Set
from tests.contract.inv import Result, run

NETWORK = "127.0.203"
ALL = (0, 1, 2)
MASTER, FAVOURITE, FOLLOWER = ALL
PATIENT_MS = 600_000
"""With this `down-after-milliseconds`, a busy machine causes no failover."""
PERIODS = ("INFO-PERIOD", 500, "ASK-PERIOD", 200, "TILT-TRIGGER", PATIENT_MS)


@dataclass(frozen=True)
class BareSet(Set):
    """A set whose first replica has the best priority.

    Args:
        is_acquainted: its Sentinels have different ids, and know each other from the start.
    """

    first: int = 1
    is_acquainted: bool = True

    @property
    def addresses(self) -> list[str]:
        return [f"{NETWORK}.{self.first + number}" for number in ALL]

    def redis_text(self, number: int) -> str:
        priority = "replica-priority 10\n" if number == FAVOURITE else ""
        return priority + super().redis_text(number)

    def sentinel_text(self, number: int) -> str:
        lines = super().sentinel_text(number).splitlines()
        if not self.is_acquainted:
            lines = [line for line in lines if not ("myid" in line or "known-sentinel" in line)]
            lines.append(f"sentinel myid {'a' * 40}")
        return "\n".join([*lines, f"sentinel down-after-milliseconds {self.master} {PATIENT_MS}"])

    def to_redis(self, numbers: tuple[int, ...], *words: object) -> None:
        for number in numbers:
            with self.redis_client(number) as client:
                client.execute_command(*words)

    def to_sentinels(self, numbers: tuple[int, ...], *words: object) -> None:
        for number in numbers:
            with self.sentinel_client(number) as client:
                client.execute_command(*words)

    def info(self, number: int) -> dict:
        with self.redis_client(number) as client:
            return client.info()

    def kill_redis(self, *numbers: int) -> None:
        for number in numbers:
            os.kill(self.info(number)["process_id"], signal.SIGKILL)

    def kill_sentinels(self, *numbers: int) -> None:
        for number in numbers:
            with self.sentinel_client(number) as client:
                os.kill(client.info()["process_id"], signal.SIGKILL)

    def hurry(self, down_after_ms: int = 1000) -> None:
        """Let the Sentinels that run notice a loss soon, and repeat a failed election soon."""
        times = ("down-after-milliseconds", down_after_ms, "failover-timeout", 2000)
        for number in ALL:
            with suppress(redis.ConnectionError):
                self.to_sentinels((number,), "SENTINEL", "SET", self.master, *times)

    def has_failed_over(self) -> bool:
        """Return whether a former replica takes writes, and the other one follows it if it runs."""
        infos = {}
        for number in (FAVOURITE, FOLLOWER):
            with suppress(redis.ConnectionError):
                infos[number] = self.info(number)
        for number, info in infos.items():
            others = [other for other in infos.values() if other is not info]
            links = {(one.get("master_host"), one.get("master_link_status")) for one in others}
            if info["role"] == "master" and links <= {(self.addresses[number], "up")}:
                with suppress(redis.ResponseError):
                    self.to_redis((number,), "SET", "after", "the failover")
                    return True
        return False

    def verdict(self) -> Verdict:
        logins = {"redis": self.login, "sentinel": self.sentinel_login}
        login = existing.ExistingLogin(
            Secrets({role: password for role, (_, password) in logins.items()}),
            {role: user for role, (user, _) in logins.items()},
        )
        sentinels = [existing.Endpoint(address, SENTINEL_PORT) for address in self.addresses]
        return read_verdict(existing.discover(sentinels, self.master, login))

    def examine(self, *words: str) -> Result:
        """Run a command with `--sentinels`."""
        return run(
            *(*words, "--sentinels", self.sentinels),
            REDIS_HA_REDIS_PASSWORD=self.login[1],
            REDIS_HA_SENTINEL_PASSWORD=self.sentinel_login[1],
        )


def provided(server: servers.Server) -> dict[str, str]:
    """Return the environment variables for a server; skip the test if there is none."""
    try:
        server.provide()
    except servers.Unavailable as error:
        (pytest.fail if servers.is_required() else pytest.skip)(str(error))
    return server.variables


@contextmanager
def running(folder: Path, *sets: BareSet, server: servers.Server | None = None) -> Iterator[None]:
    """Run sets until their replicas are in sync, and their Sentinels know that."""
    with ExitStack() as stack:
        variables = provided(server) if server else {}
        _start(stack, folder, sets, "redis", variables)
        _wait(sets, lambda one, number: one.info(number).get("master_link_status") != "down")
        _start(stack, folder, sets, "sentinel", variables)
        _wait(sets, _knows_all)
        yield


def _start(
    stack: ExitStack, folder: Path, sets: tuple[BareSet, ...], role: str, variables: dict[str, str]
) -> None:
    for one in sets:
        for number, address in enumerate(one.addresses):
            text = one.redis_text(number) if role == "redis" else one.sentinel_text(number)
            port = PORT if role == "redis" else SENTINEL_PORT
            place = (folder / f"{address}-{role}", address, port)
            stack.enter_context(bare_server.running(*place, text, role=role, variables=variables))


def _wait(sets: tuple[BareSet, ...], is_ready) -> None:
    def probe(one: BareSet, number: int) -> bool:
        with suppress(redis.ConnectionError):
            return is_ready(one, number)
        return False

    for one in sets:
        wait_until(
            lambda one=one: all(probe(one, number) for number in ALL),
            what=f"the set of {one.addresses[MASTER]} is ready",
            timeout_s=90,
        )


def _knows_all(one: BareSet, number: int) -> bool:
    with one.sentinel_client(number) as client:
        with suppress(redis.ResponseError):  # Redis 6.2 has fixed periods
            client.execute_command("SENTINEL", "DEBUG", *PERIODS)
        replicas = client.execute_command("SENTINEL", "REPLICAS", one.master)
        peers = client.execute_command("SENTINEL", "SENTINELS", one.master)
    linked = [replica for replica in replicas if replica["master-link-status"] == "ok"]
    connected = [peer for peer in peers if peer["flags"] == "sentinel"]
    return len(linked) == 2 and len(connected) == 2 * one.is_acquainted
