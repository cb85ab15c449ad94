"""Install the passwords and the CA of sites.

These are not files of the role, because the site's account may be able to write to their folder.
Only `SCRIPT` reads and writes there, and it follows no link.
"""

from collections.abc import Mapping
from contextlib import suppress
from functools import partial

from redis_ha.cluster.reading.client import Server, all_servers, connection
from redis_ha.concurrency import for_each
from redis_ha.errors import (
    CommandFailed,
    NotApplicable,
    RedisHaError,
    ServerRefused,
    Unreachable,
    WrongPassword,
)
from redis_ha.inventory.access import Access
from redis_ha.inventory.site import SESSIONS_KIND, Site, SiteLogin
from redis_ha.nodes import Node, uploaded
from redis_ha.nodes.environment import Environment
from redis_ha.operations.connect import sessions_login
from redis_ha.optional.site import sessions
from redis_ha.optional.site.role import NAME, ROLE
from redis_ha.places import CMD
from redis_ha.provision import hooks, plan, run_hooks
from redis_ha.provision.access import certificates, users
from redis_ha.provision.scripts import ScriptRun, run_script
from redis_ha.provision.session_prefixes import Prefixes
from redis_ha.roles.users import APP
from redis_ha.text import last_line

SCRIPT = "provision/site/login.sh"
CA = "ca.crt"
PASSWORDS = {"redis-password": "redis", "sentinel-password": "sentinel"}
"""TYPO3's password files, each with the role of the servers that accept it."""
FILES = {"typo3": (CA, *PASSWORDS), SESSIONS_KIND: (sessions.FILE,)}
"""In the order of their installation: TYPO3 connects as soon as it has the passwords."""


@hooks.IS_ESSENTIAL.offer
def is_essential(environment: Environment) -> bool:
    """Return True: a site cannot use the set without its login."""
    del environment
    return True


@hooks.CONSENT.offer
def consent(environment: Environment) -> str | None:
    """Return which files of others would be replaced, and what the sites would notice.

    Raises:
        RedisHaError: a folder or a group cannot be used, or two sites cannot be told apart.
    """
    files, impacts = _origins(environment), []
    if foreign := _foreign(files):
        impacts.append(f"replace files that this set did not write ({', '.join(foreign)})")
    if planned := sessions.plan(environment, foreign):
        impacts += sessions.logouts(environment, planned)
    changes_user = (
        users.is_changing(environment) or users.next_phase(environment) is not environment.phase
    )
    if changes_user and any(path.endswith(tuple(PASSWORDS)) for path in files):
        impacts.append(
            "give TYPO3 the password of another user, so that it cannot log in until you deploy "
            "a new redis.php from `typo3.settings`"
        )
    return f"`{CMD} up` would {', and '.join(impacts)}" if impacts else None


def _origins(environment: Environment) -> dict[str, str]:
    """Return `own` or `foreign` for the existing files of all nodes, by `NODE:PATH`."""
    by_node = for_each(environment.nodes_with(NAME), partial(_existing_files, environment))
    return {f"{node}:{path}": by_node[node][path] for node in by_node for path in by_node[node]}


def _foreign(origins: Mapping[str, str]) -> list[str]:
    return [path for path, origin in origins.items() if origin == "foreign"]


def _existing_files(environment: Environment, node: Node) -> dict[str, str]:
    """Return `own` or `foreign` for each file that is already there, by path."""
    has_ca = environment.tls.is_used or environment.topology.table(Access).tls
    lines = []
    with uploaded(node, SCRIPT) as script:
        for login in environment.topology.table(Site).logins_on(node.name):
            names = [name for name in FILES[login.kind] if name != CA or has_ca]
            try:
                lines += script.run(*_flags(environment, node, login), *names).stdout.splitlines()
            except CommandFailed as error:
                problem = last_line(error.output).removeprefix("login.sh: ")
                raise RedisHaError(problem, node=node.name) from None
    return {words[2]: words[1] for words in map(str.split, lines) if words[:1] == ["file"]}


@run_hooks.INSTALL_LOGINS.offer
def install_logins(run: ScriptRun) -> None:
    """Give each site the current passwords, and the CAs that clients trust.

    Raises:
        NotApplicable: a server does not accept the password yet; no file was changed.
    """
    environment = run.environment
    if not run.is_check and not run.has_servers:
        for_each(all_servers(environment), partial(_require_accepted, environment))
    texts = {
        name: f"{environment.accounts.of(role, APP).password}\n" for name, role in PASSWORDS.items()
    }
    if environment.tls.is_used:
        texts[CA] = certificates.store_of(environment).trusted
    logins = {
        site: sessions_login(environment, prefixes) for site, prefixes in _record_sites(run).items()
    }
    for_each(environment.nodes_with(NAME), partial(_install, run, texts, logins))


def _record_sites(run: ScriptRun) -> Mapping[str, Prefixes]:
    """Record the prefixes of the sites before any file has them, and return them by name."""
    environment = run.environment
    foreign = (
        _foreign(_origins(environment)) if environment.topology.table(Site).session_logins else ()
    )
    if not (planned := sessions.plan(environment, foreign)):
        return {}
    sessions.record(run, planned)
    return planned.sites


@run_hooks.INSTALL_AUTHORITIES.offer
def install_authorities(run: ScriptRun, authorities: str) -> None:
    """Give the sites these CAs. The passwords stay: the servers may not have new ones yet."""
    plan.confirm_impact(run.environment, ROLE, run.request.confirm)
    for_each(run.environment.nodes_with(NAME), partial(_install, run, {CA: authorities}, {}))


def _require_accepted(environment: Environment, server: Server) -> None:
    """Refuse a password that a server rejects, as after an interrupted rotation."""
    account = environment.accounts.of(server.role, APP)
    login = {"user": account.user or None, "password": account.password}
    options = {**environment.tls.client_options(), **login, "via": environment.connect}
    with suppress(Unreachable, ServerRefused):
        try:
            with connection(server.name, server.node.address, server.port, **options) as client:
                client.ping()
        except WrongPassword:
            raise NotApplicable(
                f"{server.name} does not accept the password for the sites yet",
                fix=f"`{CMD} up` updates the servers first",
            ) from None


def _install(
    run: ScriptRun, common: Mapping[str, str], logins: Mapping[str, str], node: Node
) -> None:
    """Install those of the files that belong to the logins of a node.

    Args:
        common: the files that all sites get, by name.
        logins: the `sessions.json` of each site.
    """
    for login in run.environment.topology.table(Site).logins_on(node.name):
        own = {sessions.FILE: logins[login.site]} if login.site in logins else {}
        texts = {**common, **own}
        names = [name for name in FILES[login.kind] if name in texts]
        if not names:
            continue
        files = {f"login/{name}": texts[name].encode() for name in names}
        with uploaded(node, SCRIPT, files) as script:
            check = ("--check",) if run.is_check else ()
            source = ("--from", f"{script.folder}/login")
            flags = (*check, *_flags(run.environment, node, login), *source, *names)
            changed = run_script(node, script, flags, run.report, run.log)
        if changed:
            run.log(f"{node.name} {NAME}: {', '.join(changed)} installed in {login.folder}")


def _flags(environment: Environment, node: Node, login: SiteLogin) -> tuple[str, ...]:
    """A local node has no groups, so its files are private."""
    group = ("--group", login.group) if node.is_machine else ()
    name = environment.topology.name
    return (*node.provision_flags(), "--set", name, "--folder", login.folder, *group)
