"""Existing machines, such as production servers. They are used over SSH, and never created."""

import shutil
from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import cached_property, partial
from pathlib import Path

from redis_ha import inventory, state
from redis_ha.errors import ProviderError, RedisHaError, Unreachable
from redis_ha.inventory.hosts import Hosts, SshAddress
from redis_ha.places import CMD
from redis_ha.providers import (
    ExistingMachines,
    Host,
    Log,
    Ssh,
    no_log,
    routes,
    ssh_config,
    ssh_login,
)
from redis_ha.providers.passwords import passwords
from redis_ha.providers.ssh_config import HostConfig
from redis_ha.providers.ssh_host_keys import HostKeyRefused, UntrustedKey


class HostsProvider(ExistingMachines):
    """Logs in to the machines of an inventory."""

    name = "hosts"

    def __init__(self, topology: inventory.Inventory) -> None:
        super().__init__()
        self._topology = topology
        self._settings = topology.table(Hosts)
        self._folder = state.folder(topology.name, self.name)

    def hosts(self) -> tuple[Host, ...]:
        """Return all machines.

        Raises:
            ProviderError: the inventory has no addresses, or the SSH configuration has an error.
        """
        variables = (  # for provision/common/packages.sh
            f"PACKAGE_FOLDER={self._settings.packages}",
            f"PACKAGE_WAIT_S={self._settings.package_wait_s}",
        )
        return tuple(
            Host(spec, str(spec.address), self._logins[spec.name], variables)
            for spec in self._topology.nodes
        )

    def log_in(self) -> None:
        """Log in to all machines, which may ask for passwords; set `problems`.

        Raises:
            Unreachable: the host keys of some are not accepted.
        """
        logins = self._logins
        with ThreadPoolExecutor(len(logins)) as pool:
            results = zip(
                logins, pool.map(ssh_login.problem_of, logins, logins.values()), strict=True
            )
            problems = {name: problem for name, problem in results if problem}
        if lines := [*_host_key_lines(problems, logins)]:
            raise Unreachable(lines[0], details=lines[1:])
        self.problems = {name: str(problem) for name, problem in problems.items()}

    def reach_through(self, name: str, address: str) -> None:
        """Connect to a server outside the inventory from a machine, as its own Redis would."""
        if address not in (str(spec.address) for spec in self._topology.nodes):
            routes.add(
                address, partial(ssh_login.connect_through, name, self._logins[name], address)
            )

    def down(self, *, purge: bool, log: Log = no_log) -> None:
        """Forget the machines after a purge; they keep running."""
        del log
        if purge:
            shutil.rmtree(self._folder, ignore_errors=True)

    @cached_property
    def _logins(self) -> dict[str, Ssh]:
        if missing := [spec.name for spec in self._topology.nodes if not spec.address]:
            raise ProviderError(
                f"production servers need an `address` in {self._topology.path}: "
                f"{', '.join(missing)}; `{CMD} init --production` writes an example"
            )
        logins = {}
        for spec in self._topology.nodes:
            logins[spec.name] = self._machine(SshAddress.read(spec.login or str(spec.address)))
            # So only SSH has to be open for this machine.
            address = str(spec.address)
            login = (spec.name, logins[spec.name], address)
            routes.add(address, partial(ssh_login.connect_through, *login))
        return logins

    @property
    def _key(self) -> Path | None:
        return Path(self._settings.key).expanduser() if self._settings.key else None

    def _machine(self, given: SshAddress) -> Ssh:
        """Return the login to a node. The inventory overrides the SSH configuration."""
        settings = self._settings
        login = SshAddress(given.host, given.user or settings.user, given.port or settings.port)
        config = ssh_config.lookup(login)
        if self._key:
            config = replace(config, keys=(self._key,), only_keys=True)
        return self._ssh(config, self._key, self._jump_host(settings.jump or config.jump))

    def _jump_host(self, text: str, passed: frozenset[str] = frozenset()) -> Ssh | None:
        """Return the last of the jump hosts in a text, None without any.

        Args:
            passed: the hops already visited. `Host *` also matches them, which would cause a loop.
        """
        jump = None
        for hop in filter(None, text.split(",")):
            if hop in passed:
                return None
            login = SshAddress.read(hop.removeprefix("ssh://"))
            if self._settings.user and not login.user:
                user = ssh_config.configured_user(login.host, self._settings.user)
                login = replace(login, user=user)
            config = ssh_config.lookup(login)
            if self._key:
                config = replace(config, keys=(self._key, *config.keys))
            jump = self._ssh(config, None, jump or self._jump_host(config.jump, passed | {hop}))
        return jump

    def _ssh(self, config: HostConfig, key: Path | None, jump: Ssh | None) -> Ssh:
        config = replace(config, proxy_command="") if jump else config
        known, secrets = self._folder / "known_hosts", passwords(self._settings)
        return Ssh(config.address, config.user, key, known, config.port, jump, secrets, config)


def _host_key_lines(
    problems: Mapping[str, RedisHaError], logins: Mapping[str, Ssh]
) -> Iterator[str]:
    """Yield each reason for refusing a host key, then its servers and the commands to run."""
    by_reason: dict[str, dict[str, UntrustedKey]] = {}
    others: dict[str, str] = {}
    for name, problem in problems.items():
        if isinstance(key := problem.__cause__, UntrustedKey):
            server = name if key.ssh == logins[name] else "jump host"
            by_reason.setdefault(key.reason, {})[f"{server} ({key.host}): {key.fingerprint}"] = key
        elif isinstance(key, HostKeyRefused):
            others.setdefault(str(key), str(problem))  # machines may share a jump host
    for reason, keys in by_reason.items():
        yield f"SSH host key {reason}"
        yield from keys
        for text in next(iter(keys.values())).steps:
            yield f"{text}:"
            yield from dict.fromkeys(f"  `{key.steps[text]}`" for key in keys.values())
    yield from others.values()
