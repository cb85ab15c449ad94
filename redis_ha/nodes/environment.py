"""An environment: its inventory, provider, state folder, nodes and passwords."""

from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from redis_ha import inventory, providers, roles, state
from redis_ha import secrets as secrets_module
from redis_ha.concurrency import Once
from redis_ha.errors import Unreachable
from redis_ha.inventory.access import Access
from redis_ha.journal import Journal
from redis_ha.nodes import (
    Node,
    audit,
    handover_switch,
    identity,
    kept_defaults,
    neighbours,
    release,
    unfinished_move,
)
from redis_ha.nodes.accounts import Account, Accounts, Phase, read_phase
from redis_ha.nodes.tls import Tls, TlsPhase, read_tls
from redis_ha.places import CMD
from redis_ha.providers import Choice, Host, LocalHost, Provider, relocation
from redis_ha.roles import users
from redis_ha.roles.adopted import Adopted

Connect = Callable[..., Any]
"""Connects to a server, as `cluster.client.connect` does."""


@dataclass(frozen=True)
class Environment:
    """One environment as commands use it.

    Its fields do not change. A procedure that needs other ones works on a copy, which shares the
    nodes with their connections, the passwords and `at_end`. Nodes and passwords are loaded at
    their first use.

    Args:
        given_nodes: its nodes by name; by default the provider's nodes.
        given_secrets: its passwords; by default the saved ones.
        connect: connects to its servers; by default through the network.
        planned_phase: the phase for which files are rendered, if it is not the current one.
        planned_tls: the same for TLS.
        accepts_expired: connect also to servers with an expired certificate.
        assumes_handover: the inventory omits `sentinel.handover`, and no node has been queried.
        assumed_keys: the same for the keys of `kept_defaults`.
        dead: the nodes that the command skips, by name. They are not in `nodes`.
        at_end: what to do before the connections are closed, by name.
    """

    topology: inventory.Inventory
    choice: Choice
    provider: Provider
    folder: Path
    given_nodes: Mapping[str, Node] | None = field(default=None, kw_only=True, compare=False)
    given_secrets: secrets_module.Secrets | None = field(default=None, kw_only=True, compare=False)
    connect: Connect | None = field(default=None, kw_only=True)
    planned_phase: Phase | None = field(default=None, kw_only=True)
    planned_tls: TlsPhase | None = field(default=None, kw_only=True)
    accepts_expired: bool = field(default=False, kw_only=True)
    assumes_handover: bool = field(default=False, kw_only=True)
    assumed_keys: frozenset[str] = field(default=frozenset(), kw_only=True)
    dead: Mapping[str, Node] = field(default_factory=dict, kw_only=True, compare=False)
    at_end: dict[str, Callable[[], object]] = field(
        default_factory=dict, kw_only=True, compare=False
    )
    _nodes: Once[Mapping[str, Node]] = field(default_factory=Once, init=False, compare=False)
    _secrets: Once[secrets_module.Secrets] = field(default_factory=Once, init=False, compare=False)

    def __post_init__(self) -> None:
        self._nodes.value, self._secrets.value = self.given_nodes, self.given_secrets

    @property
    def journal(self) -> Journal:
        """Return the journal of temporary changes."""
        return Journal(self.folder, lambda: self.nodes)

    def _copy(self, **changes: Any) -> "Environment":
        """Return a copy with other fields. It shares nodes and passwords by default."""
        shared: dict[str, Any] = {"given_nodes": self.nodes, "given_secrets": self.secrets}
        return replace(self, **(shared | changes))

    def with_tables(self, *tables: object) -> "Environment":
        """Return this environment with other tables. A value that they change is not assumed."""
        topology = self.topology.with_tables(*tables)
        old, new = map(kept_defaults.of_inventory, (self.topology, topology))
        assumed = frozenset(key for key in self.assumed_keys if old[key] == new[key])
        return self._copy(topology=topology, assumed_keys=assumed)

    def with_handover(self, *, is_on: bool) -> "Environment":
        """Return this environment with a value for the missing key `sentinel.handover`."""
        topology = handover_switch.with_value(self.topology, is_on=is_on)
        return self._copy(topology=topology, assumes_handover=False)

    def with_handover_of_nodes(self) -> "Environment":
        """Return this environment with its nodes' hand-over setting instead of the assumed one."""
        if not self.assumes_handover:
            return self
        is_on = handover_switch.read(self.topology, self.folder, self.redis_nodes)
        return self.with_handover(is_on=is_on)

    def with_values(self, values: kept_defaults.Values) -> "Environment":
        """Return this environment with values for keys that its inventory omits."""
        topology = kept_defaults.with_values(self.topology, values, self.assumed_keys)
        return self._copy(topology=topology, assumed_keys=self.assumed_keys - values.keys())

    def with_values_of_nodes(self) -> "Environment":
        """Return this environment with its nodes' values for all keys that are only assumed."""
        environment = self.with_handover_of_nodes()
        if not self.assumed_keys:
            return environment
        known = kept_defaults.of_folder(self.topology, self.folder)
        return environment.with_values(known | kept_defaults.of_nodes(self.redis_nodes))

    def with_inventory(self, topology: inventory.Inventory) -> "Environment":
        """Return this environment with another inventory, and that inventory's nodes."""
        provider = providers.make_provider(self.choice.name, topology)
        return self._copy(topology=topology, provider=provider, given_nodes=None, dead={})

    def without(self, names: Collection[str]) -> "Environment":
        """Return this environment, excluding these nodes from all commands and queries."""
        if not names:
            return self
        living = {name: node for name, node in self.nodes.items() if name not in names}
        dead = {**self.dead, **{name: self.nodes[name] for name in names}}
        return self._copy(given_nodes=living, dead=dead)

    @property
    def whole(self) -> "Environment":
        """Return this environment with its dead nodes, for files and rules that list all nodes."""
        if not self.dead:
            return self
        known = {**self.nodes, **self.dead}
        nodes = {spec.name: known[spec.name] for spec in self.topology.nodes}
        return self._copy(given_nodes=nodes, dead={})

    def planned(self, phase: Phase) -> "Environment":
        """Return this environment, whose files are rendered for another phase."""
        return self._copy(planned_phase=phase)

    def with_tls(self, phase: TlsPhase) -> "Environment":
        """Return this environment, whose files are rendered for another phase of TLS."""
        return self._copy(planned_tls=phase)

    def accepting_expired(self) -> "Environment":
        """Return this environment, which also accepts expired certificates."""
        return self._copy(accepts_expired=True)

    def with_connect(self, connect: Connect) -> "Environment":
        """Return this environment with another way to connect to its servers."""
        return self._copy(connect=connect)

    def with_secrets(self, secrets: secrets_module.Secrets | None = None) -> "Environment":
        """Return this environment with other passwords, by default as they are saved now."""
        return self._copy(given_secrets=secrets)

    @property
    def secrets(self) -> secrets_module.Secrets:
        """Return the passwords. Missing ones are generated; `provision` saves them."""
        return self._secrets.get(self._load_secrets)

    def reload_secrets(self) -> None:
        """Use the passwords as they are saved now."""
        self._secrets.value = self._load_secrets()

    def masked(self, text: str) -> str:
        """Mask the passwords that are in use; generate none for this."""
        secrets = self._secrets.value
        return secrets.masked(text) if secrets else text

    def _load_secrets(self) -> secrets_module.Secrets:
        applications = self.topology.table(Access).applications
        return secrets_module.load(self.folder, [users.secret(user.name) for user in applications])

    @property
    def phase(self) -> Phase:
        """Return the progress of a change between a single password and ACL users."""
        return read_phase(self.folder)

    @property
    def accounts(self) -> Accounts:
        """Return the logins of programs, for their configuration."""
        adopted = self.topology.table(Adopted).users
        return Accounts(self.secrets, self.planned_phase or self.phase, adopted)

    @property
    def tls(self) -> Tls:
        """Return what the configuration of servers and clients uses."""
        return read_tls(self.folder, self.planned_tls)

    @property
    def next_tls(self) -> TlsPhase:
        """Return the phase of TLS that the inventory leads to next, or the current one."""
        return self.tls.phase.next(is_wanted=self.topology.table(Access).tls)

    @property
    def nodes(self) -> Mapping[str, Node]:
        """Return every node by name, without a connection to it."""
        return self._nodes.get(self._create_nodes)

    def _create_nodes(self) -> dict[str, Node]:
        return {host.spec.name: self._create_node(host) for host in self.provider.hosts()}

    def _create_node(self, host: Host) -> Node:
        node: Node
        processes = self.topology.processes(host.spec)
        # Fabric and supervisor are slow to import, and an environment needs only one of them.
        if isinstance(host.access, LocalHost):
            from redis_ha.nodes.local import LocalNode

            node = LocalNode(host, host.access, processes)
        else:
            from redis_ha.nodes.ssh import SshNode

            node = SshNode(host, host.access, processes)
        node.journal = Journal(self.folder)
        return node

    def nodes_with(self, role: str) -> list[Node]:
        """Return the nodes that have a role."""
        definition = roles.registry()[role]
        return [node for node in self.nodes.values() if definition.is_on(node.spec)]

    @property
    def redis_nodes(self) -> list[Node]:
        return self.nodes_with("redis")

    @property
    def sentinel_nodes(self) -> list[Node]:
        return self.nodes_with("sentinel")

    @property
    def server_nodes(self) -> list[Node]:
        """Return the nodes with a Redis or a Sentinel."""
        return [node for node in self.nodes.values() if node.servers]

    def node(self, name: str) -> Node:
        """Return the node called `name`.

        Raises:
            InventoryError: the inventory has no such node.
        """
        return self.whole.nodes[self.topology.node(name).name]

    def node_at(self, address: str, port: int | str = "") -> Node | None:
        """Return the node with this address, None for no such node.

        Args:
            port: the port of its Redis, for existing servers that share an address.
        """
        del port
        return next((node for node in self.whole.nodes.values() if node.address == address), None)

    def redis_port(self, node: Node) -> int:
        """Return the port of a node's Redis."""
        del node
        return self.topology.redis.port

    def client_options(self, role: str) -> Mapping[str, Any]:
        """Return the login and other options for connections to the servers of a role.

        During a change a server may accept only one of the others.
        """
        phase, one_password = self.phase, Account("", self.secrets[role])
        tls = read_tls(self.folder).client_options(any_date=self.accepts_expired)
        if user := self.topology.table(Adopted).users.get(role):
            return {"password": one_password.password, "user": user}
        if phase is Phase.ONE_PASSWORD:
            return {"password": one_password.password, **tls}
        secret = users.secret(users.OPERATOR)
        passwords = dict.fromkeys(filter(None, (self.secrets.old(secret), self.secrets[secret])))
        operators = [Account(users.OPERATOR, password) for password in passwords]
        if phase is Phase.REMOVING:  # the login that will remain comes first
            first, *others = one_password, *operators
        else:
            first, *others = *operators, one_password
        login = {"password": first.password, "user": first.user or None, "others": tuple(others)}
        return {**login, **tls}

    def is_up(self) -> bool:
        """Return True if all nodes are running, except those that this command skips."""
        return self.provider.running() >= {*self.nodes} if self.dead else self.provider.is_up()

    def require_logins(self) -> None:
        """Check that existing machines accept the login, unless this command skips some.

        Raises:
            CheckFailed: some do not; the message has the reason for each.
        """
        if isinstance(self.provider, providers.ExistingMachines) and not self.dead:
            self.provider.require_logins()

    def require_up(self, *names: str) -> None:
        """Check that the named nodes are running; by default all nodes.

        Raises:
            Unreachable: they do not run.
            RedisHaError: existing machines belong to another state folder; not with names.
        """
        if not names:
            self.require_logins()
        is_up = self.provider.running() >= set(names) if names else self.is_up()
        if not is_up:
            raise Unreachable(
                f"the nodes of `{self.topology.name}` are not running ({self.choice.name}); "
                f"bring them up with `{CMD} up --provider {self.choice.name}`"
            )
        if not names:
            self.require_own()

    def require_created(self) -> None:
        """Check that each local node has its folder.

        Raises:
            Unreachable: one is new in the inventory.
        """
        local = (node for node in self.nodes.values() if not node.is_machine)
        if names := [node.name for node in local if not Path(node.path("/")).exists()]:
            problem = f"not created yet: {', '.join(names)}"
            raise Unreachable(problem, fix=f"run `{CMD} up`")

    def require_own(self, *, is_current: bool = False) -> None:
        """Check that this state folder can read the servers of existing machines.

        Args:
            is_current: also that it is not out of date.

        Raises:
            RedisHaError: they belong to another one.
        """
        if isinstance(self.provider, providers.ExistingMachines):
            identity.require_own(self, is_reading=not is_current)

    def require_not_newer(self) -> None:
        """Check that this release may change the running nodes.

        Raises:
            NotApplicable: a newer release provisioned one of them.
        """
        release.require_not_newer(self._running_redis_nodes())

    def _running_redis_nodes(self) -> Iterator[Node]:
        if running := self.provider.running():  # or else the provider may have no nodes yet
            yield from (node for node in self.redis_nodes if node.name in running)

    @contextmanager
    def changing(
        self,
        *,
        only_here: bool = False,
        is_owner: bool = True,
        during_move: bool = False,
        may_downgrade: bool = False,
    ) -> Iterator[None]:
        """Lock the environment for a command that changes it.

        Existing machines may have several operators, so they are locked too and log the command.

        Args:
            only_here: the command changes nothing on the nodes.
            is_owner: refuse servers that belong to another state folder.
            during_move: the command may run while a move from another server is unfinished.
            may_downgrade: accept nodes that a newer release has provisioned.
        """
        if not (only_here or during_move):
            unfinished_move.require_none(self.folder)
        with state.exclusive(self.folder), ExitStack() as stack:
            if isinstance(self.provider, providers.ExistingMachines) and not only_here:
                silent = self.provider.problems
                nodes = [node for node in self.nodes.values() if node.name not in silent]
                stack.enter_context(audit.locked(nodes))
                if is_owner:
                    identity.require_own(self)
                    neighbours.require_own_name(self)
            if not (only_here or may_downgrade):
                self.require_not_newer()
            yield

    def close(self) -> None:
        """Run the `at_end` actions, and close all connections."""
        for action in self.at_end.values():
            action()
        for node in (self._nodes.value or {}).values():
            node.close()


@contextmanager
def opened(
    inventory_name: str,
    provider: str,
    log: providers.Log = providers.no_log,
    confirm: Callable[[str], bool] = lambda _: False,
) -> Iterator[Environment]:
    """Load an inventory and select a provider; close all connections at the end.

    Args:
        log, confirm: for a project that was moved or copied.

    Raises:
        ConfirmationNeeded: as for `relocation.settle`.
        RedisHaError: the inventory or the provider does not exist.
    """
    loaded = inventory.load(inventory_name)
    topology = replace(loaded, name=state.claimed(loaded.name, loaded.path))
    choice = providers.choose(provider, topology.name, topology)
    relocation.settle(topology.name, choice.name, log, confirm)
    selected = providers.make_provider(choice.name, topology)
    if note := selected.relocation_note():
        log(note)
    folder = state.folder(topology.name, choice.name)
    identity.bind_instance(topology, folder)
    state.claim(topology.name, topology.path)
    is_assumed = topology.sentinel.handover is None
    topology = handover_switch.assume(topology, folder)
    keys = kept_defaults.omitted(topology)
    topology = kept_defaults.assume(topology, folder, keys)
    environment = Environment(
        topology, choice, selected, folder, assumes_handover=is_assumed, assumed_keys=keys
    )
    with closing(environment):
        yield environment
