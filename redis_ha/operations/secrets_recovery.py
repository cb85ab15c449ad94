"""Rebuild a lost state folder from the files on the servers, while clients write.

The files contain some passwords in plain text, and only hashes of the others. A user with only a
hash gets a new password, and keeps the lost one until `secrets.rotate` removes it. The nodes keep
their certificates, so clients need no new CA.

This tool logs in as `operator`. Without that password, a server can learn a new one only from its
file, so the servers restart one at a time, the master last. An interrupted run can be resumed.
"""

import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from redis_ha import roles, secrets, state
from redis_ha.cluster.changing import gate, persist
from redis_ha.cluster.changing.gate import Stop
from redis_ha.cluster.changing.intents import Intent
from redis_ha.cluster.changing.wait import wait_healthy
from redis_ha.cluster.reading import acl, config_file
from redis_ha.cluster.reading.client import (
    Server,
    all_servers,
    connect,
    send,
    server_connection,
)
from redis_ha.cluster.reading.liveness import Liveness
from redis_ha.cluster.reading.patience import patient
from redis_ha.concurrency import for_each
from redis_ha.errors import NotApplicable, RedisHaError
from redis_ha.inventory.access import Access
from redis_ha.kinds import Kind
from redis_ha.monitor import credentials
from redis_ha.nodes import Node, accounts, identity, tls
from redis_ha.nodes.accounts import Phase, hashed
from redis_ha.nodes.certificates import join_authorities
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.tls import NODE_CA, NODE_CERTIFICATE, TlsPhase
from redis_ha.places import CMD
from redis_ha.providers import Log
from redis_ha.provision import apply, checks, plan, records, replacement
from redis_ha.provision.access import team
from redis_ha.provision.access.certificates import store_of
from redis_ha.provision.scripts import OnStep
from redis_ha.roles import guard, users
from redis_ha.roles.adopted import Adopted, is_adopted
from redis_ha.roles.process import Process
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.sentinel import NAME as SENTINEL

GUARD_KEYS = {REDIS: "password", SENTINEL: "sentinel_password"}
"""The keys in the guard's configuration that hold its password for each role."""
MAX_RESTARTS = 3
"""A server may rewrite its file just before it stops, which removes the new password again."""


@dataclass(frozen=True)
class Recovery:
    """What could not be recovered.

    Args:
        kept: ACL users with a new password. The lost one stays valid.
        replaced: other passwords, such as the console's. Only the new one is valid.
        has_lost_ca: the key of the nodes' CA is lost, so it cannot issue certificates.
    """

    kept: tuple[str, ...]
    replaced: tuple[str, ...]
    has_lost_ca: bool


@dataclass(frozen=True)
class _Files:
    """The configuration of all nodes.

    Args:
        servers: the role and the text of each Redis or Sentinel configuration file.
        guard: the settings of a guard.
    """

    servers: Sequence[tuple[str, str]]
    guard: Mapping[str, str]

    def passwords(self, *roles: str) -> Iterator[str]:
        """Yield the passwords in the files of these roles, `requirepass` first."""
        configs = [config_file.parse_config(text) for role, text in self.servers if role in roles]
        settings = [setting for config in configs for setting in config.items()]
        for key, values in sorted(settings, key=lambda setting: setting[0] != ("requirepass",)):
            if any(map(config_file.PASSWORD.search, key[:2])):
                yield " ".join(values[-1])

    def rules(self, user: str, *roles: str) -> list[acl.Rules]:
        """Return a user's rules in each file of these roles; empty if the user is not in it."""
        texts = [text for role, text in self.servers if role in roles]
        return [acl.parse_users(text.splitlines()).get(user, frozenset()) for text in texts]


@patient()
def recover(environment: Environment, on_step: OnStep, log: Log) -> Recovery:
    """Rebuild the state folder from the servers, and apply the inventory. No client is locked out.

    Raises:
        NotApplicable: the nodes were not configured by this tool; nothing was changed.
        RedisHaError: they have a different set name or different ports; nothing was changed.
        Unreachable: a node does not answer; nothing was changed.
        TimedOut: a server does not answer before or after its restart; the rest were left alone.
    """
    nodes = for_each(environment.server_nodes, identity.read)
    files = _own_files(environment, nodes)
    identity.require_same_set(environment, nodes)
    team.require_agreement(environment, log)
    _keep_copy(environment.folder, log)
    if not is_adopted(environment.topology):
        accounts.save_phase(environment.folder, _phase(files))
        _recover_tls(environment, files)
    replaced = _recover_passwords(environment, files)
    credentials.assume_issued(environment)
    state.remember(environment.topology.name, environment.choice.name)
    _admit_operator(checks.before_restart(environment), log)
    identity.remember(environment.folder, (node.identity for node in nodes.values()))
    environment = environment.with_values_of_nodes()
    apply.provision(environment, plan.available_roles(environment), on_step, log)
    if not replacement.still_to_remove(environment):
        records.finish(environment)
    wait_healthy(environment)
    logins = _logins(environment)
    kept = (logins[name][0] for name in logins if name in environment.secrets.rotating)
    has_lost_ca = environment.tls.is_used and store_of(environment).has_lost_key
    return Recovery(tuple(dict.fromkeys(kept)), replaced, has_lost_ca)


def _own_files(environment: Environment, nodes: Mapping[str, identity.Ownership]) -> _Files:
    """Return the files that this tool has written or adopted."""
    is_foreign = is_adopted(environment.topology)
    servers = [
        (process.role, text)
        for node in environment.server_nodes
        for process in node.servers
        if config_file.MANAGED in (text := nodes[node.name].configs[process.name]) or is_foreign
    ]
    guard_config = max(node.configs.get(guard.NAME, "") for node in nodes.values())
    if not (guard_config if is_foreign else servers):
        raise NotApplicable(
            "the nodes were not configured by redis-ha, so there is nothing to recover",
            fix=f"`{CMD} up` installs new servers, and `{CMD} adopt` takes over existing ones",
        )
    return _Files(servers, dict(line.partition(" ")[::2] for line in guard_config.splitlines()))


def _keep_copy(folder: Path, log: Log) -> None:
    """Back up the existing password file, which may be the only copy for other servers."""
    path = folder / secrets.FILE
    if not path.exists():
        return
    copy = path.with_name(f"{path.name}.replaced-{time.strftime('%Y-%m-%d-%H%M%S')}")
    state.write_private(copy, path.read_text(encoding="utf-8", errors="replace"))
    log(f"saved the previous passwords to {copy}")
    (folder / identity.FILE).unlink(missing_ok=True)
    try:
        secrets.read_passwords(path)
    except RedisHaError:
        path.unlink()


def _phase(files: _Files) -> Phase:
    """Return the servers' phase in the change to ACL users. The inventory sets the direction."""
    peers = files.rules(users.PEER, SENTINEL) + files.rules(users.REPLICA, REDIS)
    if not any(peers):
        return Phase.ONE_PASSWORD
    defaults = files.rules(users.DEFAULT, REDIS, SENTINEL)
    is_open = any(
        acl.user_rights(rules) | {"on"} == {*config_file.ALL_RIGHTS} for rules in defaults
    )
    return Phase.USERS if all(peers) and not is_open else Phase.ADDING


def _recover_tls(environment: Environment, files: _Files) -> None:
    """Save the servers' TLS phase, and copy their certificates."""
    kinds = [config_file.has_tls(text) for _, text in files.servers]
    access = environment.topology.table(Access)
    changing = TlsPhase.ADDING if access.tls else TlsPhase.REMOVING
    phase = TlsPhase.TLS if all(kinds) else changing if any(kinds) else TlsPhase.PLAIN
    tls.save_phase(environment.folder, phase)
    if phase is TlsPhase.PLAIN:
        return

    def read(path: str) -> dict[str, str]:
        return for_each(
            environment.server_nodes, lambda node: persist.read_config_file(node, node.path(path))
        )

    pairs = {} if access.certificates else read(NODE_CERTIFICATE)  # the operator has those keys
    store_of(environment).take_over(join_authorities(*read(NODE_CA).values()), pairs)


def _logins(environment: Environment) -> dict[str, tuple[str, ...]]:
    """Return the ACL user and the roles of its servers, by the name of its password."""
    applications = (user.name for user in environment.topology.table(Access).applications)
    return {
        **{role: (users.DEFAULT, role) for role in (REDIS, SENTINEL)},
        **{users.secret(user): (user, REDIS, SENTINEL) for user in (*users.USERS, *applications)},
    }


def _recover_passwords(environment: Environment, files: _Files) -> tuple[str, ...]:
    """Save the servers' passwords; return the names of other passwords that were regenerated."""
    environment.reload_secrets()
    present = environment.secrets
    used = (role for role in roles.registry().values() if environment.nodes_with(role.name))
    others = (name for role in used for name in role.secrets if name not in _logins(environment))
    replaced = tuple(name for name in others if name in present.unsaved)
    if is_adopted(environment.topology):
        found = {role: _adopted_password(environment, files, role) for role in GUARD_KEYS}
    else:
        found = dict(_server_passwords(environment, files))
    secrets.restore(environment.folder, present, found)
    environment.reload_secrets()
    return replaced


def _adopted_password(environment: Environment, files: _Files, role: str) -> str:
    """Return the password for a role. The guard of an earlier release has none for Sentinel."""
    if GUARD_KEYS[role] in files.guard:
        return files.guard[GUARD_KEYS[role]]
    configs = (config_file.parse_config(text) for server, text in files.servers if server == role)
    required = (
        " ".join(config[("requirepass",)][-1]) for config in configs if ("requirepass",) in config
    )
    present = environment.secrets[role]
    if present == environment.secrets.unsaved.get(role):  # just generated
        present = ""
    has_user = environment.topology.table(Adopted).users.get(role)
    return present if has_user else next(required, present)


def _server_passwords(environment: Environment, files: _Files) -> Iterator[tuple[str, str]]:
    """Yield each password that the servers accept, and the hashes of the unknown ones."""
    stored = secrets.read_passwords(environment.folder / secrets.FILE)
    for name, (user, *places) in _logins(environment).items():
        present = environment.secrets[name]
        hashes = {rule for rules in files.rules(user, *places) for rule in rules if rule[0] == "#"}
        candidates = [*files.passwords(*places), files.guard.get(GUARD_KEYS[REDIS], ""), present]
        if user == users.DEFAULT and not hashes:  # only `requirepass` counts
            hashes = {hashed(next(filter(None, candidates)))}
        # The servers refuse a stored password that a colleague has replaced. Do not revive it.
        is_replaced = bool(hashes) and present == stored.get(name)
        new = secrets.generate_password() if is_replaced else present
        password = next((candidate for candidate in candidates if hashed(candidate) in hashes), new)
        yield name, password
        if lost := hashes - {hashed(password)}:
            yield f"{secrets.LOST}{name}", " ".join(sorted(lost))


def _admit_operator(environment: Environment, log: Log) -> None:
    """Make all servers accept the password of `operator`."""
    if environment.phase is Phase.ONE_PASSWORD:
        return
    environment = environment.accepting_expired()
    rule = hashed(environment.secrets[users.secret(users.OPERATOR)])
    locked: dict[str, list[Stop]] = {SENTINEL: [], REDIS: []}
    for server in all_servers(environment):
        reply = gate.ask(environment, server, partial(_is_locked, environment, server))
        if reply in (True, Liveness.HUNG):
            locked[server.role].append(Stop(server.node, [server.process.name]))
        else:
            _add_password(server.node, server.process, rule)
    limited = _with_login_of_sentinels(environment)
    for stops in locked.values():
        gate.one_by_one(
            limited, Intent.RECOVERY, log, stops, lambda stop, _: _admit(stop, rule, log)
        )


def _admit(stop: Stop, rule: str, log: Log) -> None:
    """Add the password to the file of a server, and restart it."""
    (server,) = stop.servers
    node, process = server.node, server.process
    _add_password(node, process, rule)
    for _ in range(MAX_RESTARTS):
        log(f"{server.name} restarts to load the new password of {users.OPERATOR}")
        with node.journaled("restart", process.name):
            node.units.restart(process.name)
        was_removed = _add_password(node, process, rule)
        if not was_removed:
            break


def _is_locked(environment: Environment, server: Server) -> bool:
    """Return True if a server refuses the login, or accepts it only as `default`.

    Raises:
        RedisHaError: it neither accepts nor refuses the login.
    """
    try:
        with server_connection(environment, server) as client:
            send(client, "ACL", "LIST")
    except RedisHaError as error:
        if error.diagnosis.kind in (Kind.DOWN, Kind.BUSY, Kind.LOADING, Kind.MAXCLIENTS):
            raise
        return error.diagnosis.kind in (Kind.PASSWORD, Kind.OWN_RIGHTS)
    return False


def _with_login_of_sentinels(environment: Environment) -> Environment:
    """Add the Sentinels' login, which may read the state of a Redis and save its settings."""
    login = environment.accounts.of(REDIS, users.SENTINEL)

    def with_login(address: str, port: int, password: str, **options: Any) -> Any:
        if port == environment.topology.redis.port:
            *earlier, last = options["others"]  # the last one is `default`, which may not
            options["others"] = (*earlier, login, last)
        return (environment.connect or connect)(address, port, password, **options)

    return environment.with_connect(with_login)


def _add_password(node: Node, process: Process, rule: str) -> bool:
    """Add a password to the line of `operator`. Return True if that changed the file."""
    path, start = node.path(process.config), f"user {users.OPERATOR} "
    lines = persist.read_config_file(node, path).splitlines()
    new = [
        f"{line} {rule}" if line.startswith(start) and rule not in line else line for line in lines
    ]
    if new != lines:
        persist.replace_config(node, path, "\n".join([*new, ""]))
    return new != lines
