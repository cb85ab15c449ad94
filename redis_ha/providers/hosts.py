"""Existing machines, such as production servers. They are used over SSH, and never created."""

import getpass
import shutil
from concurrent.futures import ThreadPoolExecutor
from functools import cached_property, partial
from pathlib import Path

from redis_ha import inventory, state
from redis_ha.errors import CheckFailed, ProviderError
from redis_ha.inventory.hosts import Hosts, Login
from redis_ha.places import CMD
from redis_ha.providers import Host, Log, Ssh, no_log, routes, ssh_login
from redis_ha.providers.passwords import passwords
from redis_ha.providers.ssh_config import UserConfig


class HostsProvider:
    """Logs in to the machines of an inventory."""

    name = "hosts"

    def __init__(self, topology: inventory.Inventory) -> None:
        self._topology = topology
        self._settings = topology.table(Hosts)
        self._folder = state.folder(topology.name, self.name)
        self.problems: dict[str, str] = {}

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
            Unreachable: the host key of one is not accepted.
        """
        logins = self._logins
        with ThreadPoolExecutor(len(logins)) as pool:
            problems = dict(
                zip(logins, pool.map(ssh_login.problem_of, logins, logins.values()), strict=True)
            )
        self.problems = {name: str(problem) for name, problem in problems.items() if problem}

    def running(self) -> frozenset[str]:
        """Return the machines that accept the login."""
        self.log_in()
        return frozenset(self._logins.keys() - self.problems.keys())

    def is_up(self) -> bool:
        """Return true if all machines accept the login.

        Raises:
            CheckFailed: some do not; the message has the reason for each.
        """
        self.log_in()
        problems, self.problems = self.problems, {}
        if problems:
            raise CheckFailed("; ".join(problems.values()))
        return True

    def up(self, log: Log) -> None:
        """Do nothing: the machines exist."""

    def down(self, *, purge: bool, log: Log = no_log) -> None:
        """Forget the machines after a purge; they keep running."""
        del log
        if purge:
            shutil.rmtree(self._folder, ignore_errors=True)

    @cached_property
    def _logins(self) -> dict[str, Ssh]:
        if missing := [spec.name for spec in self._topology.nodes if not spec.address]:
            raise ProviderError(
                f"existing machines need an `address` in {self._topology.path}: "
                f"{', '.join(missing)}; `{CMD} init --production` writes an example"
            )
        config, settings = UserConfig.read(), self._settings
        logins = {}
        for spec in self._topology.nodes:
            given = Login.read(spec.login or str(spec.address))
            entry = config.lookup(given.host)
            logins[spec.name] = Ssh(
                entry.address,
                given.user or settings.user or entry.user or getpass.getuser(),
                self._key or entry.key,
                self._folder / "known_hosts",
                given.port or settings.port or entry.port,
                self._jump_host(config, settings.jump or entry.jump),
                passwords(settings),
            )
            # So only SSH has to be open for this machine.
            address = str(spec.address)
            login = (spec.name, logins[spec.name], address)
            routes.add(address, partial(ssh_login.connect_through, *login))
        return logins

    @property
    def _key(self) -> Path | None:
        return Path(self._settings.key).expanduser() if self._settings.key else None

    def _jump_host(
        self, config: UserConfig, text: str, passed: frozenset[str] = frozenset()
    ) -> Ssh | None:
        """Return the last of the jump hosts in a text, None without any.

        Args:
            passed: those that this one leads to. `Host *` in a configuration also matches them.
        """
        jump = None
        for hop in filter(None, text.split(",")):
            if hop in passed:
                return None
            given = Login.read(hop)
            entry = config.lookup(given.host)
            jump = Ssh(
                entry.address,
                given.user or entry.user or self._settings.user or getpass.getuser(),
                entry.key or self._key,
                self._folder / "known_hosts",
                given.port or entry.port,
                jump or self._jump_host(config, entry.jump, passed | {hop}),
                passwords(self._settings),
            )
        return jump
