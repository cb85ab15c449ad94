"""Switch a running set from one password to ACL users, or back, while clients keep writing.

Each login remains valid until no program uses it:

1. All servers get the users. `default` keeps all rights.
2. Replicas and Sentinels log in as their users.
3. The other programs get their new configuration.
4. `default` gets the rights of an application.

Switching back takes the same steps in reverse order. The next run resumes an interrupted change.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import nullcontext
from dataclasses import dataclass, replace
from functools import partial
from itertools import groupby
from shlex import split

import redis

from redis_ha.cluster.changing import wait
from redis_ha.cluster.changing.disconnect import drained
from redis_ha.cluster.reading import acl, acl_rules, config_file, query
from redis_ha.cluster.reading.client import (
    Server,
    redis_client,
    send,
    sentinel_connection,
    server_connection,
)
from redis_ha.cluster.reading.redis_replies import memory_error
from redis_ha.cluster.reading.sentinel import sentinel_client
from redis_ha.cluster.state import UNREACHABLE, Snapshot
from redis_ha.concurrency import for_each
from redis_ha.errors import NotApplicable, RedisHaError, TimedOut
from redis_ha.inventory.access import Access, starts_with_users
from redis_ha.nodes import Node, identity
from redis_ha.nodes.accounts import Account, Phase, save_phase
from redis_ha.nodes.environment import Environment
from redis_ha.places import CMD
from redis_ha.provision import files as provision_files
from redis_ha.provision import unmanaged
from redis_ha.provision.live_settings import LiveFiles
from redis_ha.provision.plan import Stage, Task
from redis_ha.provision.scripts import ScriptRun, skipped_in_check
from redis_ha.roles import guard, users
from redis_ha.roles.redis import NAME as REDIS
from redis_ha.roles.sentinel import NAME as SENTINEL
from redis_ha.version import Version
from redis_ha.wait import wait_until

STEP = "ACL users"
DEFAULT_OFF = (users.DEFAULT, "reset", "off")
CLOSING = (("ACL", "DELUSER"), ("CLIENT", "KILL"))
"""The commands that close connections."""
SAVE = {REDIS: ("CONFIG", "REWRITE"), SENTINEL: ("SENTINEL", "FLUSHCONFIG")}
"""The command that writes the users of a server to its file."""
RECONNECT_S = 10.0
"""Maximum time for a replica or a Sentinel to reconnect."""
PAUSE_MS = "1000"
"""Maximum pause of writes while a required replica reconnects. That usually takes 30 ms."""
POLL_S = 0.01


@dataclass(frozen=True)
class RunningServer(Server):
    """A server that responds.

    Args:
        users: its ACL users and their rules.
    """

    users: acl.Users
    version: Version | None = None


Commands = tuple[tuple[str, ...], ...]


def next_phase(environment: Environment) -> Phase:
    """Return the first phase of the change that the inventory asks for, or the current phase."""
    phase, wanted = environment.phase, environment.topology.table(Access).wants_users
    if wanted is None:
        wanted = phase in (Phase.ADDING, Phase.USERS)
    if wanted:
        return phase if phase is Phase.USERS else Phase.ADDING
    return phase if phase is Phase.ONE_PASSWORD else Phase.REMOVING


def as_wanted(environment: Environment) -> Environment:
    """Return the environment as it will be once users and TLS match the inventory."""
    ends = {Phase.ADDING: Phase.USERS, Phase.REMOVING: Phase.ONE_PASSWORD}
    phase = next_phase(environment)
    return environment.with_tls(environment.next_tls.end).planned(ends.get(phase, phase))


def begin_stopped(run: ScriptRun, snapshot: Snapshot) -> ScriptRun:
    """Begin the change if no server is running: all of them start with their new files.

    New nodes start with ACL users, unless the inventory says otherwise.
    """
    environment = run.environment
    if _servers(environment, snapshot):
        return run
    phase = next_phase(environment)
    if (
        phase is not Phase.USERS
        and starts_with_users(environment.topology)
        and _is_new(environment)
    ):
        phase = Phase.USERS
    return run if phase is environment.phase else _enter(run, phase)


def will_have_users(environment: Environment) -> bool:
    """Return True if the set has ACL users once the inventory is applied."""
    if next_phase(environment) in (Phase.ADDING, Phase.USERS):
        return True
    return starts_with_users(environment.topology) and _is_new(environment)


def _is_new(environment: Environment) -> bool:
    """Return True if no Redis or Sentinel has been configured yet."""
    configs = for_each(environment.server_nodes, provision_files.read_configs).values()
    return not any(
        config_file.MANAGED in (text or "") for config in configs for text in config.values()
    )


def _enter(run: ScriptRun, phase: Phase) -> ScriptRun:
    """Return a run that renders the files of a phase. A check does not save that phase."""
    if run.is_check:
        return replace(run, environment=run.environment.planned(phase))
    save_phase(run.environment.folder, phase)
    return run


def check(environment: Environment, snapshot: Snapshot, files: LiveFiles) -> None:
    """Check that the inventory's users can be created on the servers. Change nothing.

    Raises:
        NotApplicable: a server has an ACL file, or an unrelated user with one of the names.
    """
    phase = next_phase(environment)
    if phase in (Phase.ADDING, Phase.USERS):
        _require_no_acl_file(files)
    if environment.phase is Phase.ONE_PASSWORD and phase is not Phase.ONE_PASSWORD:
        _require_free_names(environment, _servers(environment, snapshot))


def change(
    run: ScriptRun, snapshot: Snapshot, files: LiveFiles, master: str
) -> tuple[ScriptRun, Snapshot, LiveFiles]:
    """Change the users of running servers, and the logins of replicas and Sentinels.

    Returns:
        The run, the snapshot and the files after the change. With `--check`, the run and the files
        are as they would be.
    """
    environment = run.environment
    phase, servers = next_phase(environment), _servers(environment, snapshot)
    if phase is Phase.ONE_PASSWORD or not servers:
        return run, snapshot, files
    planned = environment.planned(phase)
    commands = {
        server.name: tuple(_commands(environment, server, _wanted(planned, server, master)))
        for server in servers
    }
    has_changed = _run_commands(run, servers, commands)
    if phase is Phase.USERS and not has_changed:
        return run, snapshot, files
    run = _enter(run, phase)
    if phase is not Phase.USERS:
        _use_new_logins(run, snapshot, phase, master)
    return run, *_read_again(run, snapshot, files, master)


@skipped_in_check
def _use_new_logins(run: ScriptRun, snapshot: Snapshot, phase: Phase, master: str) -> None:
    """Give the replicas, the Sentinels and the guards the logins of a phase."""
    environment = run.environment
    identity.publish(environment)
    _change_logins(run, snapshot, environment.planned(phase))
    names = [node.name for node in snapshot.nodes if node.is_down or phase is Phase.REMOVING]
    _change_guards(run, map(environment.node, names), master)


def is_changing(environment: Environment) -> bool:
    """Return True if a change of users is in progress, or would be if this were not a check."""
    return environment.accounts.phase in (Phase.ADDING, Phase.REMOVING)


def finish(run: ScriptRun) -> None:
    """Complete the change, once all programs have their new logins."""
    environment, phase = run.environment, run.environment.accounts.phase
    if run.is_check:
        last = "gets the rights of an application" if phase is Phase.ADDING else "is the only user"
        run.log(f"last: `default` {last}")
        return
    snapshot = wait.snapshot_after_stall(environment)
    failing = [server.name for server in snapshot.nodes if server.has_error]
    failing += [sentinel.name for sentinel in snapshot.sentinels if sentinel.error]
    failing += environment.dead  # their programs may still have the old logins
    if failing:
        run.log(
            f"{', '.join(failing)}: not healthy; run `{CMD} provision` later to finish the change "
            "of users"
        )
        return
    servers, end = _servers(environment, snapshot), Phase.ONE_PASSWORD
    commands: dict[str, Commands] = {}
    if phase is Phase.ADDING:
        end, master = Phase.USERS, environment.topology.first_master.name
        planned = environment.planned(end)
        for server in servers:
            wanted = _wanted(planned, server, master)
            commands[server.name] = tuple(_commands(environment, server, wanted))
    else:
        for server in servers:
            commands[server.name] = tuple(
                ("ACL", "DELUSER", name) for name in _own_users(environment, server)
            )
    _run_commands(run, servers, commands)
    save_phase(environment.folder, end)
    identity.publish(environment)


def _servers(environment: Environment, snapshot: Snapshot) -> list[RunningServer]:
    """Return the servers that respond."""
    answering = [
        *((state.name, REDIS, state.port, state.users) for state in snapshot.nodes),
        *((state.node, SENTINEL, state.port, state.users) for state in snapshot.sentinels),
    ]
    return [
        RunningServer(
            environment.nodes[name],
            role,
            port,
            acl.parse_users(lines),
            snapshot.version_at(name, port),
        )
        for name, role, port, lines in answering
        if lines
    ]


def _wanted(planned: Environment, server: RunningServer, master: str) -> dict[str, tuple[str, ...]]:
    """Return the users that a server should have in a phase, with their rules."""
    accounts = planned.accounts
    if not accounts.has_users:
        return {users.DEFAULT: (*config_file.ALL_RIGHTS, *accounts.rule(server.role).split())}
    context = provision_files.context_for(planned, server.node, master).for_version(server.version)
    lines = map(split, provision_files.user_lines(context, server.role))
    return {name: tuple(acl_rules.split_rules(rules)) for _, name, *rules in lines}


def _commands(
    environment: Environment, server: RunningServer, wanted: Mapping[str, tuple[str, ...]]
) -> Iterator[tuple[str, ...]]:
    """Yield the commands that give a server these users."""
    for name, rules in wanted.items():
        if server.users.get(name) != config_file.user_rules(rules):
            yield ("ACL", "SETUSER", name, "reset", *rules)
    if environment.phase is Phase.USERS and users.OPERATOR in wanted:
        for name in _own_users(environment, server):
            if name not in wanted:
                yield ("ACL", "DELUSER", name)


def _own_users(environment: Environment, server: RunningServer) -> Iterator[str]:
    """Yield the users on a server whose password belongs to this environment."""
    for name, rules in server.users.items():
        secret = users.secret(name)
        if secret in environment.secrets and rules & {*environment.accounts.rule(secret).split()}:
            yield name


def _require_free_names(environment: Environment, servers: Iterable[RunningServer]) -> None:
    """Check that no server has an unrelated user with a name that redis-ha needs.

    Raises:
        NotApplicable: a server has such a user.
    """
    applications = {user.name for user in environment.topology.table(Access).applications}
    for server in servers:
        others = {*server.users} - {*_own_users(environment, server)}
        if taken := sorted(others & ({*users.USERS} | applications)):
            raise NotApplicable(
                f"already has a user `{taken[0]}`, and access.users needs that name: recreate "
                f"the user under another name, then run `ACL DELUSER {taken[0]}` there",
                server=server.name,
            )


def _require_no_acl_file(files: LiveFiles) -> None:
    """Check that no server keeps its users in an ACL file.

    Raises:
        NotApplicable: a server does; it would not start with users in both files.
    """
    for name, node_files in files.items():
        for file in node_files:
            current = file.current or "" if file.target.file.is_rewritten else ""
            if path := acl.acl_file(current):
                raise NotApplicable(
                    f"{file.path} uses the ACL file {path}, but access.users needs the users in "
                    "the configuration file: move their lines there, remove `aclfile`, and restart",
                    node=name,
                )


def _run_commands(
    run: ScriptRun, servers: Iterable[RunningServer], commands: Mapping[str, Commands]
) -> bool:
    """Change and save the users of the servers in one step. Return True if any had to change."""
    changing = [server for server in servers if commands[server.name]]
    for server in changing:
        names = ", ".join(command[2] for command in commands[server.name])
        run.log(f"{server.name}: users change ({names}); nothing restarts")

    def set_users(server: RunningServer) -> None:
        run.step(server.node, STEP, partial(_set_users, run, server, commands[server.name]))

    for_each(changing, set_users)
    return bool(changing)


def _set_users(run: ScriptRun, server: RunningServer, commands: Commands) -> None:
    def change(client: redis.Redis, command: tuple[str, ...]) -> None:
        try:
            send(client, *command)
        except redis.ResponseError as error:
            reason = run.environment.secrets.masked(str(error))
            name = " ".join(command[:3])
            raise RedisHaError(f"refuses {name}: {reason}", server=server.name) from None

    with (
        server.node.journaled("provision", STEP),
        server_connection(run.environment, server) as client,
    ):
        steps = _with_lockout(server, commands)
        for closes, group in groupby(steps, lambda command: command[:2] in CLOSING):
            with drained(server, client) if closes else nullcontext():
                for command in group:
                    change(client, command)
        change(client, SAVE[server.role])


def _with_lockout(server: RunningServer, commands: Commands) -> Iterator[tuple[str, ...]]:
    """Yield the commands, disconnecting `default` before it is disabled with all its rights."""
    for command in commands:
        if server.role == REDIS and command[2:5] == DEFAULT_OFF:
            yield "ACL", "SETUSER", users.DEFAULT, "off"
            yield "CLIENT", "KILL", "USER", users.DEFAULT  # `off` refuses only new logins
        yield command


def _read_again(
    run: ScriptRun, snapshot: Snapshot, files: LiveFiles, master: str
) -> tuple[Snapshot, LiveFiles]:
    """Return the snapshot and the files after a change.

    With `--check`, running servers keep their files as read: the change itself would rewrite them.
    """
    running = {server.node.name for server in _servers(run.environment, snapshot)}

    def read(node: Node) -> list[provision_files.NodeFile]:
        new = provision_files.read_files(run.environment, node, master, run.roles)
        if not run.is_check:
            return unmanaged.keep_unmanaged(files[node.name], new, has_deleted=True)
        return [
            old if old.target.file.is_rewritten and node.name in running else file
            for old, file in zip(files[node.name], new, strict=True)
        ]

    if not run.is_check:
        snapshot = query.read_snapshot(run.environment)
    return snapshot, for_each(run.nodes, read)


def _change_logins(run: ScriptRun, snapshot: Snapshot, planned: Environment) -> None:
    """Switch replicas and Sentinels to their planned logins, without any failed login."""
    replica = planned.accounts.of(REDIS, users.REPLICA)
    running = [state.name for state in snapshot.nodes if state.users]
    environment = run.environment
    for_each(
        [environment.nodes[name] for name in running],
        lambda node: _set_master_login(environment, node, replica),
    )
    if snapshot.master:
        renew_links(environment, environment.nodes[snapshot.master], replica)
    is_full = any(memory_error(master.info) for master in snapshot.masters)
    for sentinel in snapshot.sentinels:
        if sentinel.users:
            node = environment.nodes[sentinel.node]
            _set_sentinel_login(planned, node, sentinel.port, is_full=is_full)


def _change_guards(run: ScriptRun, nodes: Iterable[Node], master: str) -> None:
    """Give the guards their new logins before their Redis starts with its new file.

    That file may drop the guard's old user, and Redis gets its replication login from the guard.
    """

    def task(node: Node) -> Task:
        files = provision_files.read_files(run.environment, node, master, [guard.ROLE])
        return Task(node.name, (guard.ROLE,), (guard.NAME,), tuple(files))

    run.configure(Stage(tuple(for_each(nodes, task).values())))


def _set_master_login(environment: Environment, node: Node, replica: Account) -> None:
    login = ("masteruser", replica.user, "masterauth", replica.password)
    with redis_client(environment, node) as client:
        send(client, "CONFIG", "SET", *login)
        send(client, *SAVE[REDIS])


def renew_links(
    environment: Environment, master: Node, replica: Account, *, is_old: bool = False
) -> None:
    """Disconnect the replicas that use another login, one at a time, so that they log in again.

    Replication usually resumes without a full sync. The old login is about to lose its rights.

    Args:
        is_old: also disconnect replicas that use this user, because its password has changed.
    """
    wait.wait_for_syncs(environment)  # closing its link would restart a full sync
    user = replica.user or users.DEFAULT
    with redis_client(environment, master) as client:
        links = client.client_list(_type="replica")
        needs_all = len(links) <= environment.topology.redis.min_replicas_to_write
        wait_for_links = partial(
            wait_until,
            lambda: _online_replicas(client.info("replication")),
            accept=lambda count: count >= len(links),
            show=lambda count: f"{count} of {len(links)} replicas",
            what=f"the replicas of {master.name} log in as {user}",
            timeout_s=RECONNECT_S,
            interval_s=POLL_S,
        )
        for link in links:
            if link["user"] == user and not is_old:
                continue
            if needs_all:
                send(client, "CLIENT", "PAUSE", PAUSE_MS, "WRITE")
            send(client, "CLIENT", "KILL", "ID", link["id"])
            try:
                wait_for_links()
            except TimedOut:  # the replica may have needed a full sync after all
                wait.wait_for_syncs(environment)
                wait_for_links()
            if needs_all:
                send(client, "CLIENT", "UNPAUSE")


def _online_replicas(info: Mapping[str, object]) -> int:
    entries = (info.get(f"slave{number}") for number in range(int(str(info["connected_slaves"]))))
    return sum(isinstance(entry, dict) and entry["state"] == "online" for entry in entries)


def _set_sentinel_login(planned: Environment, node: Node, port: int, *, is_full: bool) -> None:
    """Change the logins of a Sentinel, which then reconnects by itself.

    Args:
        is_full: the master is at `maxmemory`. Redis 8.8 then refuses the Sentinel's `SUBSCRIBE`,
            so the Sentinel calls it `disconnected` until it has room again.
    """
    accounts, master = planned.accounts, planned.topology.sentinel.master_name
    own, peer = accounts.of(REDIS, users.SENTINEL), accounts.of(SENTINEL, users.PEER)
    login = (("sentinel-user", peer.user), ("sentinel-pass", peer.password))
    down = {*_unreachable(planned, node, port)}
    if is_full:
        down.add(master)
    with sentinel_connection(planned, node, port) as client:
        # Set both in one command: the new user would not work with the old password.
        send(client, "SENTINEL", "SET", master, "auth-user", own.user, "auth-pass", own.password)
        try:
            send(client, "SENTINEL", "CONFIG", "SET", *login[0], *login[1])
        except redis.ResponseError:  # before Redis 7.2 it takes only one setting at a time
            for setting in login:
                send(client, "SENTINEL", "CONFIG", "SET", *setting)
        send(client, *SAVE[SENTINEL])
    wait_until(
        lambda: _unreachable(planned, node, port),
        accept=down.issuperset,
        show=", ".join,
        what=f"Sentinel {node.name}:{port} is connected again",
        timeout_s=RECONNECT_S,
        interval_s=POLL_S,
    )


def _unreachable(environment: Environment, node: Node, port: int) -> list[str]:
    """Return the servers that a Sentinel cannot reach."""
    with sentinel_client(environment, node, port) as sentinel:
        info = sentinel.info()
    entries = [info.master, *info.replicas, *info.peers]
    return [entry["name"] for entry in entries if UNREACHABLE & {*entry["flags"].split(",")}]
