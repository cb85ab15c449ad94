"""Template variables and files of a web node (nginx and PHP-FPM)."""

import getpass
import os
import re
from collections.abc import Mapping
from urllib.parse import quote

from redis_ha import secrets
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.proxy import service as proxy_service
from redis_ha.optional.proxy.role import Proxy
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import (
    ACCOUNT,
    FOLDER,
    MAX_CHILDREN,
    NAME,
    NGINX_ACCOUNT,
    PROGRAM,
    SOURCES,
    Web,
)
from redis_ha.providers import ExistingMachines, Log, local_daemon, supervisor
from redis_ha.provision import hooks
from redis_ha.roles.users import APP
from redis_ha.templates import read_source
from redis_ha.text import endpoint

HTPASSWD = f"{FOLDER}/htpasswd"
HASH_ROUNDS = 4
"""The lowest cost of bcrypt. nginx checks the hash for each poll of the status page, and serves no
other request meanwhile. A generated password is too long to guess at any cost."""
PACKAGES = {"nginx": "nginx-light", "php-fpm": "php-fpm"}
PHP_EXTENSIONS = ("php-apcu", "php-redis")
MEMORY = "/proc/meminfo"
CHILD_MB = 64
"""The memory of a PHP process that runs TYPO3."""
MIN_CHILDREN, CHILDREN_IN_FOLDER = 4, 8
RUN = "/run/redis-web-php"
RUN_IN_FOLDER = "../../../run/redis-web-php"
"""Relative to /var/lib/redis, where the processes start: a socket's path has at most 107 bytes."""


@hooks.IS_ESSENTIAL.offer
def is_essential(environment: Environment) -> bool:
    """Return True if `up` must fail without this role: in production it has real visitors."""
    return isinstance(environment.provider, ExistingMachines)


@hooks.MISSING_PACKAGES.offer
def missing_packages(environment: Environment) -> list[str]:
    """Return the Debian packages that this machine lacks for a web node."""
    packages = [PACKAGES[program] for program in _missing_programs(environment)]
    return [*packages, *PHP_EXTENSIONS] if packages else []


@hooks.OBSTACLE.offer
def obstacle(environment: Environment) -> str | None:
    """Return why no web node can run here, None if it can."""
    if not (missing := _missing_programs(environment)):
        return None
    command = f"apt-get install {' '.join(missing_packages(environment))}"
    return f"{' and '.join(missing)} not installed on this machine (Debian: `{command}`)"


def _missing_programs(environment: Environment) -> list[str]:
    nodes = [node for node in environment.nodes_with(NAME) if not node.is_machine]
    return [
        process.program.argv[0]
        for process in (nodes[0].processes.of(NAME) if nodes else ())
        if process.program and not supervisor.installed_program(process.program)
    ]


@hooks.PAYLOADS.offer
def payloads(
    environment: Environment, nodes: list[Node], log: Log, *, is_check: bool
) -> Mapping[str, Mapping[str, bytes]]:
    """Return the first page, for a site that has none."""
    del environment, log, is_check
    return {node.name: {"index.html": read_source("web/index.html").encode()} for node in nodes}


@hooks.VARIABLES.offer
def variables(
    environment: Environment, node: Node, files: Mapping[str, str | None]
) -> Mapping[str, object]:
    """Return the template variables of a web node."""
    current_hash = (files.get(HTPASSWD) or "").strip().partition(":")[2]
    return {
        "root": node.path(""),
        "run": RUN if node.is_machine else RUN_IN_FOLDER,
        "log": "syslog" if node.is_machine else node.path("/var/log/php.log"),
        "program": PROGRAM,
        "account": _account(environment, node, ACCOUNT),
        "nginx_account": _account(environment, node, NGINX_ACCOUNT),
        "node_is_machine": node.is_machine,
        "children": children(environment, node, files.get(MEMORY)),
        "listens": web_service.addresses(environment, node),
        "waits": web_service.web_timeouts(environment.topology),
        "redis_nodes": environment.redis_nodes,
        "sentinel_addresses": sentinel_addresses(environment),
        "prepend": (SOURCES / "prepend.php").exists(),
        "confirm_replicas": _confirmations(environment),
        "password_hash": secrets.reuse_hash(environment.secrets[NAME], current_hash, HASH_ROUNDS),
        **_proxy_variables(environment, node),
    }


def _confirmations(environment: Environment) -> int:
    """Return how many replicas must confirm a session: as many as for any confirmed write.

    If the master requires none, one still confirms, provided that a failover leaves a replica.
    """
    replicas = len(environment.redis_nodes) - 1
    return environment.topology.redis.min_replicas_to_write or int(replicas > 1)


def sentinel_addresses(environment: Environment) -> list[str]:
    """Return address and port of each Sentinel, in the PHP library's format."""
    nodes = environment.sentinel_nodes
    return [endpoint(node.address, port) for node in nodes for port in node.spec.sentinels]


@hooks.FACTS.offer
def facts(environment: Environment, node: Node) -> dict[str, str | None]:
    """Return the memory of a machine, if the number of PHP processes depends on it.

    Raises:
        Unreachable: the node does not accept commands.
    """
    if not node.is_machine or environment.topology.table(Web).children:
        return {}
    return {MEMORY: node.run("cat", MEMORY).stdout}


def children(environment: Environment, node: Node, memory: str | None) -> int:
    """Return the number of PHP processes: the inventory's, or one that fits the node's memory.

    They get half of the memory. The other half is for MariaDB, nginx and the system. Local nodes
    share one machine, and have a fixed number.

    Args:
        memory: the content of /proc/meminfo; None if it was not read.
    """
    if configured := environment.topology.table(Web).children:
        return configured
    if not node.is_machine:
        return CHILDREN_IN_FOLDER
    total = re.search(r"^MemTotal: +(\d+) kB", memory or "", re.MULTILINE)
    memory_mb = int(total[1]) // 1024 if total else 0
    return min(max(MIN_CHILDREN, memory_mb // 2 // CHILD_MB), MAX_CHILDREN)


@hooks.SETTLE.offer
def settle(environment: Environment, node: Node) -> None:
    """Wait until a web node serves pages.

    Raises:
        TimedOut: it runs, but does not serve pages.
    """
    web_service.wait_ready(environment, node)


def _account(environment: Environment, node: Node, name: str) -> str:
    """Return the account of a process; empty if it runs as the nodes' owner, who is not root."""
    if node.is_machine:
        return name
    owner = local_daemon.Owner.of(environment.folder / local_daemon.CONFIG)
    return "" if os.geteuid() or owner.ids else getpass.getuser()


def _proxy_variables(environment: Environment, node: Node) -> Mapping[str, object]:
    """Return the address of the node's proxy, and the `session.save_path` of php-redis."""
    topology = environment.topology
    address, port = proxy_service.address(node), topology.table(Proxy).port
    database, timeouts = topology.table(Web).session_database, web_service.web_timeouts(topology)
    login = environment.accounts.of("redis", APP)
    words = [f"auth[]={quote(word, safe='')}" for word in login.auth[1:]]
    auth = "&".join(words) if login.user else words[0].replace("[]", "")
    save_path = (
        f"tcp://{endpoint(address, port)}?{auth}&database={database}"
        f"&timeout={timeouts.connect_s:g}&read_timeout={timeouts.read_s:g}&prefix=session:"
    )
    return {"proxy_address": address, "proxy_port": port, "save_path": save_path}
