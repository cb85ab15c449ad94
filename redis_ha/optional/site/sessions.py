"""Give each site its own PHP sessions, and leave it those that it has."""

import json
import re
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from itertools import chain

from redis_ha.cluster.reading.client import redis_client
from redis_ha.concurrency import for_each, run_each
from redis_ha.errors import RedisHaError
from redis_ha.inventory.site import DEFAULT_SITE, SESSIONS_KIND, Site, SiteLogin
from redis_ha.nodes import Node, write_file
from redis_ha.nodes.environment import Environment
from redis_ha.operations.connect import session_database
from redis_ha.optional.site.role import KEY, NAME
from redis_ha.provision import session_prefixes
from redis_ha.provision.scripts import ScriptRun
from redis_ha.provision.session_prefixes import Prefixes, Record, owner

FILE = "sessions.json"
ENTRIES = r'"(lock_)?prefix"[[:space:]]*:[[:space:]]*"([^"\\]|\\.)*"|"password"'
"""Finds the prefixes in a login. The name of its password shows that the file exists."""
SCAN_COUNT = 5000
HasSessions = Callable[[Prefixes], bool]


@dataclass(frozen=True)
class Installed:
    """A login that a node has now."""

    node: str
    login: SiteLogin
    prefixes: Prefixes

    @property
    def place(self) -> str:
        return f"{self.node}:{self.login.folder}/{FILE}"

    def __str__(self) -> str:
        return f"`{self.login.site}` ({self.node}:{self.login.folder})"


def installed_on(environment: Environment, node: Node) -> list[Installed]:
    """Return the logins for PHP sessions that a node has. No password leaves the node."""
    found = []
    for login in environment.topology.table(Site).logins_on(node.name):
        if login.kind == SESSIONS_KIND:
            # The site's account may have put a pipe there.
            grep = ("grep", "-aoE", "-D", "skip", ENTRIES, node.path(f"{login.folder}/{FILE}"))
            if lines := node.run(*grep, sudo=True, check=False).stdout.splitlines():
                entries = ",".join(line for line in lines if line != '"password"')
                with suppress(ValueError):  # then PHP cannot read it either
                    found.append(
                        Installed(node.name, login, Prefixes(**json.loads(f"{{{entries}}}")))
                    )
    return found


def assign(
    logins: Sequence[SiteLogin],
    recorded: Mapping[str, Prefixes],
    installed: Sequence[Installed],
    has_sessions: HasSessions,
) -> dict[str, Prefixes]:
    """Add the sites with an installed login to the recorded ones.

    Such a site keeps its prefixes, also under a new name, unless another site of the inventory has
    them. It gives them up to join a site that already has its name.

    Args:
        installed: of several sites with the same prefixes, the first one keeps them.
    """
    sites, names = dict(recorded), {login.site for login in logins}
    for one in sorted(installed, key=lambda one: one.prefixes != Prefixes.of(one.login.site)):
        name, former = one.login.site, owner(sites, one.prefixes)
        if name in sites or former in names:
            continue
        named = Prefixes.of(name)
        if one.prefixes == named or not (name == DEFAULT_SITE or has_sessions(named)):
            sites.pop(former or "", None)
            sites[name] = one.prefixes
    return sites


@dataclass(frozen=True)
class Plan:
    """The prefixes that the sites will have.

    Args:
        sites: by name, with those that have left the inventory.
        recorded: the newest record.
        copies: the record of each server node that answers.
    """

    sites: dict[str, Prefixes]
    installed: Sequence[Installed]
    recorded: Record
    copies: Mapping[str, Record]


def plan(environment: Environment, foreign: Collection[str] = ()) -> Plan | None:
    """Return the prefixes for the logins of the inventory, None without logins for PHP sessions.

    Args:
        foreign: the files that this set did not write, as `NODE:PATH`. They may be copies.

    Raises:
        RedisHaError: two sites cannot be told apart, or the record cannot be read.
    """
    table, nodes = environment.topology.table(Site), environment.nodes_with(NAME)
    if not (logins := table.session_logins):
        return None
    _require_names(logins)
    found = [*chain(*for_each(nodes, partial(installed_on, environment)).values())]
    found.sort(key=lambda one: (one.place in foreign, logins.index(one.login)))
    recorded, copies = session_prefixes.read(environment)
    sites = assign(logins, recorded.sites, found, partial(_has_sessions, environment))
    for login in logins:  # the login of a node that is away may have prefixes to keep
        if any(login in table.logins_on(node.name) for node in nodes):
            sites[login.site] = session_prefixes.of_site(sites, login.site)
    return Plan(sites, found, recorded, copies)


def _require_names(logins: Sequence[SiteLogin]) -> None:
    unnamed = [login.site for login in logins if not login.name]
    for site in unnamed:
        if unnamed.count(site) > 1:
            folders = " and ".join(login.folder for login in logins if login.site == site)
            raise RedisHaError(
                f"the logins in {folders} may be those of one site or of several",
                fix=f"give each `[[{KEY}]]` a `name`: only equal names share their sessions",
            )


def _has_sessions(environment: Environment, prefixes: Prefixes) -> bool:
    """Return True if a Redis that answers has a session with this prefix."""
    pattern = re.sub(r"[][*?\\]", r"\\\g<0>", prefixes.prefix) + "*"

    def search(node: Node) -> bool:
        with redis_client(environment, node, database=session_database(environment)) as client:
            return any(client.scan_iter(pattern, SCAN_COUNT))

    return True in run_each(environment.redis_nodes, search).values()


def logouts(environment: Environment, planned: Plan) -> Iterator[str]:
    """Yield whose users a plan logs out, and whose it may log out."""
    for one in planned.installed:
        if one.prefixes.prefix != planned.sites[one.login.site].prefix:
            other = owner(planned.sites, one.prefixes)
            reason = f", which now shares the sessions of `{other}` (equal `name`s keep that)"
            is_shared = any(
                (two.login.site, two.prefixes) == (other, one.prefixes) for two in planned.installed
            )
            yield f"log out the users of {one}{reason if is_shared else ''}"
    known = {*planned.recorded.sites, *(one.login.site for one in planned.installed)}
    if new := ", ".join(f"`{name}`" for name in planned.sites if name not in known):
        for name in _without_login(environment, planned.sites):
            yield (
                f"start {new} without the stored sessions of `{name}`, which has no login in the "
                f'inventory (if that is the same site, set `name = "{name}"`)'
            )


def _without_login(environment: Environment, sites: Mapping[str, Prefixes]) -> Iterator[str]:
    """Yield the sites outside the inventory that have sessions, as after a change of folder."""
    names = {login.site for login in environment.topology.table(Site).session_logins}
    unrecorded = {} if owner(sites, Prefixes()) else {DEFAULT_SITE: Prefixes()}
    for name, prefixes in {**sites, **unrecorded}.items():
        if name not in names and _has_sessions(environment, prefixes):
            yield name


def record(run: ScriptRun, planned: Plan) -> None:
    """Write the prefixes to the server nodes that lack them."""
    new = planned.recorded
    if planned.sites != new.sites:
        new = Record(number=new.number + 1, sites=planned.sites)
    for name, copy in planned.copies.items():
        if copy != new:
            node = run.environment.node(name)
            run.step(node, "sites.json", partial(write_file, node, session_prefixes.FILE, new.text))
