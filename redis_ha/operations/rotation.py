"""Rotate the passwords of ACL users, or the single shared password, while clients write.

1. New passwords are saved next to the old ones, and all servers accept both.
2. Everything that this tool configures gets the new ones.
3. The old ones are removed on trial, and connections that may have used them are closed. If a
   client then tries an old password, it is restored at once and the client is reported. The same
   happens if a client does not reconnect, because an idle client would be locked out later. A
   proxy logs its clients in again itself, so only those with an old password notice this.

The trial sees only open connections, and PHP keeps none between requests. So on existing machines
the old passwords of applications are tried only in a later run, when the operator has had the
chance to hand out the new ones.

A single shared password is also used by this tool and by the replicas, so it is replaced only after
all servers accept the new one.

The saved passwords show how far a rotation has progressed, so the next run can resume it.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from functools import partial
from itertools import chain

import redis

from redis_ha import roles, secrets, state
from redis_ha.cluster.changing import hung, wait
from redis_ha.cluster.changing.disconnect import close_connections
from redis_ha.cluster.judging.health import silent_servers, sole_refusals
from redis_ha.cluster.reading import certificates, query
from redis_ha.cluster.reading.acl import client_fields, log_entries
from redis_ha.cluster.reading.client import (
    LINKS,
    OWN_NAME,
    Server,
    all_servers,
    client_address,
    is_client,
    send,
    server_connection,
)
from redis_ha.cluster.reading.patience import patient
from redis_ha.concurrency import for_each
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.monitor import credentials
from redis_ha.nodes import identity
from redis_ha.nodes.accounts import Phase, hashed
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.providers import ExistingMachines, Log
from redis_ha.provision import application_servers, apply, checks, plan
from redis_ha.provision.access.clients import other_clients, proxy_sockets
from redis_ha.provision.access.logins import rotating_users, secrets_of, user_names
from redis_ha.provision.access.users import SAVE, Commands, renew_links
from redis_ha.provision.scripts import OnStep
from redis_ha.roles import users
from redis_ha.roles.adopted import is_adopted
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.sentinel import NAME as SENTINEL
from redis_ha.text import unknown_name
from redis_ha.wait import now_s, poll

WATCH_S = 5.0
"""How long servers watch for logins with an old password."""
POLL_S = 0.05
LOG_LENGTH = "128"
"""The default length of ACL LOG."""
STEP = "password"
ROUTINE_LINE = re.compile(r"(; nothing restarts| \([\d.]+ s\))$")
APPLICATIONS = "your applications"
UNANNOUNCED = "rotation"
"""The file in the state folder that lists the users whose new passwords are not announced yet.
A run that resumes an interrupted one still counts as the first run for these users."""
Login = tuple[str, str]
"""A user name and a client address."""
Logins = set[Login]


@dataclass(frozen=True)
class Rotation:
    """The result of a rotation.

    Args:
        done: the users whose old password has been removed.
        waiting: users whose old password may still be in use, each with its clients.
        created: the users who got their new password in this run, or in an interrupted one.
    """

    done: tuple[str, ...]
    waiting: dict[str, list[str]] = field(default_factory=dict)
    created: tuple[str, ...] = field(default=(), compare=False)


@patient()
def rotate(
    environment: Environment, only: str, on_step: OnStep, log: Log, *, finish: bool = False
) -> Rotation:
    """Change the passwords of all users, or of one; resume an interrupted rotation.

    Args:
        finish: only remove the old passwords, even if clients seem to use them. A server does not
            show which wrong password a client has sent.

    Raises:
        NotApplicable: a change of users is unfinished, a server does not answer, or `finish` would
            lock out an application server; nothing was changed.
        RedisHaError: there is no such user, or a variable sets its password; nothing was changed.
    """
    _check_request(environment, only)
    if finish:
        if not (started := _started(environment, only)):
            raise NotApplicable(
                f"--finish: no rotation of {only or 'a password'} has begun",
                fix="to replace a leaked password at once, use --revoke",
            )
        _require_no_lockout(environment, started)
    return _rotate(environment, only, on_step, log, finish=finish)


@patient()
def revoke(environment: Environment, only: str, on_step: OnStep, log: Log) -> Rotation:
    """Replace every valid password, even if clients still use it. See `rotate` for the errors."""
    _check_request(environment, only)
    _require_no_lockout(environment, [only] if only else user_names(environment))
    if _started(environment, only):  # either of the two passwords may have leaked
        _rotate(environment, only, on_step, log, finish=True)
    return _rotate(environment, only, on_step, log, finish=True)


def without_installed_login(environment: Environment) -> list[str] | None:
    """Return the clients whose password `up` does not install; None if it installs none."""
    sites = {
        node.address
        for node in environment.nodes.values()
        if any(role.serves_applications for role in roles.of(node.spec))
    }
    if not sites:
        return None
    proxies = {node.address for node in environment.nodes_with(roles.PROXY)}
    connected = other_clients(environment, query.read_snapshot(environment))
    return sorted({*proxies, *connected} - sites)


def _started(environment: Environment, only: str) -> list[str]:
    return [user for user in rotating_users(environment) if only in ("", user)]


def _rotate(
    environment: Environment, only: str, on_step: OnStep, log: Log, *, finish: bool
) -> Rotation:
    checked = checks.before_new_credentials(environment, log)
    rotation = _change_passwords(checked, only, on_step, log, finish=finish)
    environment.reload_secrets()  # the checks may have returned a copy
    return rotation


def _change_passwords(
    environment: Environment, only: str, on_step: OnStep, log: Log, *, finish: bool
) -> Rotation:
    if started := _started(environment, only):
        log(f"continuing the earlier rotation of {', '.join(started)}")
    changing = [only] if only else started or user_names(environment)
    beginning = [user for user in changing if user not in started]
    names = [name for user in beginning for name in secrets_of(user)]
    identity.join(environment)
    environment.secrets.save(environment.folder)
    prepared = secrets.prepare_rotation(environment.folder, names)
    identity.publish(environment)
    if environment.phase is Phase.ONE_PASSWORD:
        _set_default(environment, lambda server: _also_accept(environment, server, prepared))
    unannounced = {*_read_unannounced(environment), *beginning}
    _save_unannounced(environment, unannounced)
    secrets.begin_rotation(environment.folder, names)
    start_s = now_s()
    environment.reload_secrets()
    log("updating the servers and the services")
    apply.provision(environment, plan.available_roles(environment), on_step, _without_steps(log))
    waiting = {} if finish else _exempt_from_trial(environment, changing, unannounced)
    tried = [user for user in changing if user not in waiting]
    waiting |= _Trial(environment, tried, start_s, log).run(is_final=finish)
    done = tuple(user for user in changing if user not in waiting)
    secrets.end_rotation(environment.folder, [name for user in done for name in secrets_of(user)])
    environment.reload_secrets()
    if users.DEFAULT in done:
        _set_default(environment, lambda server: _requirepass_commands(environment, server))
    apply.provision(environment, plan.required_roles(), on_step, _without_steps(log))
    _save_unannounced(environment, unannounced - {*changing})
    return Rotation(done, waiting, tuple(user for user in changing if user in unannounced))


def _without_steps(log: Log) -> Log:
    """Return a log that drops the routine lines of `provision`, which repeat for each server."""
    return lambda line: None if ROUTINE_LINE.search(line) else log(line)


def _check_request(environment: Environment, only: str) -> None:
    if is_adopted(environment.topology):
        raise NotApplicable("adopted servers have their passwords in their own files")
    if environment.phase not in (Phase.USERS, Phase.ONE_PASSWORD):
        raise NotApplicable(f"a change of ACL users is unfinished; run `{CMD} provision` first")
    if only and only not in user_names(environment):
        raise RedisHaError(unknown_name("user", only, user_names(environment)))
    application_servers.require_no_lockout(environment)
    _require_servers(environment)


def _require_no_lockout(environment: Environment, changing: Iterable[str]) -> None:
    for user in changing:
        if names := application_servers.with_password_of(environment, user):
            raise application_servers.lockout(f"removing the old password of `{user}`", names)


def _read_unannounced(environment: Environment) -> list[str]:
    path = environment.folder / UNANNOUNCED
    return path.read_text(encoding="utf-8").split() if path.exists() else []


def _save_unannounced(environment: Environment, names: set[str]) -> None:
    path = environment.folder / UNANNOUNCED
    if names:
        state.write_private(path, "".join(f"{name}\n" for name in sorted(names)))
    else:
        path.unlink(missing_ok=True)


def _exempt_from_trial(
    environment: Environment, changing: Sequence[str], unannounced: set[str]
) -> dict[str, list[str]]:
    """Return the users who keep their old password for now, with the clients that may use it."""
    clients = {user: application_servers.with_password_of(environment, user) for user in changing}
    for user in _used_by_services(environment, changing):
        clients[user].append(credentials.SERVICES)
    if isinstance(environment.provider, ExistingMachines):
        for user in changing:
            if user in unannounced and (user == users.APP or user not in users.USERS):
                clients[user].append(APPLICATIONS)
    return {user: names for user, names in clients.items() if names}


def _used_by_services(environment: Environment, changing: Iterable[str]) -> set[str]:
    """Return the users whose old password was issued to services that run unattended.

    These services log in too rarely for a trial to notice them. If a password was lost, so was the
    list of issued credentials, and the services may still have that password.
    """
    passwords, issued = environment.secrets, credentials.issued(environment)

    def is_issued(password: str | None) -> bool:
        return password is not None and hashed(password) in issued

    def may_have_lost(user: str, name: str) -> bool:
        is_lost = user in (users.BACKUP, users.MONITOR) and bool(passwords.lost(name))
        return is_lost and not is_issued(passwords[name])

    return {
        user
        for user in changing
        for name in secrets_of(user)
        if is_issued(passwords.old(name)) or may_have_lost(user, name)
    }


def _set_default(environment: Environment, commands: Callable[[Server], Commands]) -> None:
    """Change the password of `default` on all servers, and save it in the same step."""

    def change(server: Server) -> None:
        with (
            server.node.journaled("provision", STEP),
            server_connection(environment, server) as client,
        ):
            pipeline = client.pipeline(transaction=server.role == REDIS)  # Sentinel has no MULTI
            for command in (*commands(server), SAVE[server.role]):
                send(pipeline, *command)
            pipeline.execute()

    for_each(all_servers(environment), change)


def _also_accept(environment: Environment, server: Server, prepared: Mapping[str, str]) -> Commands:
    """Return the commands that make a server accept a new password next to the current one.

    CONFIG SET requirepass removes all other passwords, so ACL SETUSER has to come after it.
    """
    if server.role not in prepared:
        return ()
    current, new = environment.secrets[server.role], prepared[server.role]
    return (
        *_requirepass_commands(environment, server),
        ("ACL", "SETUSER", users.DEFAULT, hashed(current), hashed(new)),
    )


def _requirepass_commands(environment: Environment, server: Server) -> Commands:
    """Return the command that makes the saved password the only one; none for a Sentinel."""
    if server.role == SENTINEL:
        return ()
    return (("CONFIG", "SET", "requirepass", environment.secrets[REDIS]),)


def _require_servers(environment: Environment) -> None:
    """Check that every server answers: one that returns later would have only old passwords.

    Raises:
        NotApplicable: one does not, or refuses commands.
    """
    snapshot = wait.snapshot_after_stall(environment)
    if expired := certificates.expired(snapshot):
        raise NotApplicable(*expired)
    if refusals := sole_refusals(snapshot):
        raise NotApplicable("passwords cannot be rotated yet", *refusals)
    if silent := silent_servers(snapshot):
        hung.require_none(environment)
        fix = f"`{CMD} status` says why, and `{CMD} up` starts a stopped server"
        raise NotApplicable(f"{', '.join(silent)} must answer first", fix=fix)


class _Trial:
    """Removes the old passwords from all servers, and restores any that a client still uses.

    Args:
        start_s: when the nodes began to get the new passwords.
    """

    def __init__(
        self, environment: Environment, selected: Sequence[str], start_s: float, log: Log
    ) -> None:
        self._accounts, self._selected = environment.accounts, selected
        # This tool logs in with the new password from here on.
        self._environment = environment.with_secrets(environment.secrets.without_old())
        self._start_s, self._log = start_s, log
        self._servers = all_servers(environment)
        self._waiting: dict[str, list[str]] = {}
        self._disconnected: Logins = set()

    def run(self, *, is_final: bool) -> dict[str, list[str]]:
        """Return the users whose old password is in use, each with the addresses of its clients.

        Args:
            is_final: never restore an old password.
        """
        if self._selected:
            self._log("removing the old passwords" + ("" if is_final else " on trial"))
        self._trial_s = now_s()
        try:
            self._set_old(self._selected, is_valid=False)
            self._close_old_logins()
            if not is_final:
                poll(
                    self._restore_if_used,
                    accept=lambda _: False,
                    timeout_s=WATCH_S,
                    interval_s=POLL_S,
                )
                self._keep(self._disconnected, "did not connect again, and may still have")
        except BaseException:
            self._set_old(self._selected, is_valid=True)
            raise
        for_each(self._servers, self._save)
        return self._waiting

    def _save(self, server: Server) -> None:
        with self._connect(server) as client:
            send(client, *SAVE[server.role])

    def _restore_if_used(self) -> None:
        """Restore an old password as soon as a client has tried it."""
        self._keep(self._logins(self._refused), "was refused, and may still use")
        if self._disconnected:
            self._disconnected -= self._logins(_connected)

    def _keep(self, logins: Logins, reason: str) -> None:
        """Restore the old passwords of these users, and log the clients that need them."""
        for user, address in sorted(logins):
            if user not in self._selected or address in self._waiting.get(user, ()):
                continue
            if user not in self._waiting:
                self._set_old([user], is_valid=True)
            self._waiting.setdefault(user, []).append(address)
            self._log(f"{user}: {address} {reason} the old password; it stays valid")

    def _logins(self, read: Callable[[Server, redis.Redis], Iterable[Login]]) -> Logins:
        """Return the logins that a function finds on all servers."""

        def on_server(server: Server) -> Logins:
            with self._connect(server) as client:
                return {*read(server, client)}

        return {*chain.from_iterable(for_each(self._servers, on_server).values())}

    def _connect(self, server: Server) -> AbstractContextManager[redis.Redis]:
        return server_connection(self._environment, server)

    def _set_old(self, selected: Iterable[str], *, is_valid: bool) -> None:
        """Enable or disable the old passwords of users, without saving the change to disk."""

        def change(server: Server) -> None:
            with self._connect(server) as client:
                for user in selected:
                    name = server.role if user == users.DEFAULT else users.secret(user)
                    current = str(send(client, "ACL", "GETUSER", user))
                    if hashed(self._accounts.secrets[name])[1:] not in current:
                        continue  # the user has no login here
                    for digest in (rule[1:] for rule in self._accounts.old_rules(name)):
                        if is_valid is not (digest in current):
                            sign = "#" if is_valid else "!"
                            send(client, "ACL", "SETUSER", user, f"{sign}{digest}")

        for_each(self._servers, change)

    def _close_old_logins(self) -> None:
        """Close the connections that may have used an old password."""
        master = query.read_snapshot(self._environment).master
        replica = self._environment.accounts.of(REDIS, users.REPLICA)
        if master and (replica.user or users.DEFAULT) in self._selected:
            renew_links(self._environment, self._environment.nodes[master], replica, is_old=True)
        if self._selected:
            self._disconnected = self._logins(partial(self._close, _proxied(self._environment)))

    def _close(self, proxied: set[str], server: Server, client: redis.Redis) -> list[Login]:
        """Close the old logins on a server; return those that are expected to reconnect.

        Args:
            proxied: the result of `_proxied`.
        """
        nodes = {node.address for node in self._environment.nodes.values()}
        age_s = now_s() - self._start_s - 1  # Redis counts whole seconds

        def may_be_old(entry: Mapping[str, str]) -> bool:
            """A service on a node that connected after the start already has the new password."""
            address = client_address(entry)
            is_application = is_client(entry) and {address, entry["addr"]} & proxied
            is_service = address in nodes and not is_application
            return not (is_service and int(entry["age"]) < age_s)

        entries = [
            entry
            for entry in filter(may_be_old, client.client_list())
            if entry["user"] in {*self._selected} - {users.REPLICA}
            if entry["name"] != OWN_NAME and not LINKS & {*entry["flags"]}
        ]
        close_connections(server, client, entries)
        return [
            (entry["user"], client_address(entry))
            for entry in entries
            if is_client(entry) and int(entry["age"]) > max(age_s, 0)
            if entry.get("cmd") != "reset"  # a proxy keeps it for its next client
        ]

    def _refused(self, _: Server, client: redis.Redis) -> Iterator[Login]:
        """Yield the logins that a server has refused since the trial began."""
        log = send(client, "ACL", "LOG", LOG_LENGTH)
        for entry in log_entries(log):
            is_recent = float(entry["age-seconds"]) <= now_s() - self._trial_s
            if is_recent and entry["reason"] == "auth":
                yield entry["username"], client_address(client_fields(entry["client-info"]))


def _proxied(environment: Environment) -> set[str]:
    """Return the addresses and ports from which proxies connect; only the address if unknown."""
    machines = [node for node in environment.nodes_with(roles.PROXY) if node.is_machine]
    sources = for_each(machines, lambda node: proxy_sockets(node) or {node.address})
    return {*chain.from_iterable(sources.values())}


def _connected(_: Server, client: redis.Redis) -> Iterator[Login]:
    return (
        (entry["user"], client_address(entry)) for entry in client.client_list() if is_client(entry)
    )
