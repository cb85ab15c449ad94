"""The TYPO3 site in a drill: its users, its edited pages, and another mode (`--mode`)."""

import json
import re
from collections.abc import Collection, Iterable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace

from redis_ha.drill import hooks
from redis_ha.drill.web_history import EDITOR, OF_SITE, VISITOR, EditedPage, page_and_number
from redis_ha.errors import RedisHaError
from redis_ha.inventory import Inventory
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.nodes.pages import get_text, linked_pages
from redis_ha.optional.typo3 import role as typo3_role
from redis_ha.optional.typo3.project import users as project_users
from redis_ha.optional.typo3.role import NAME, ROLE, Typo3, asks_sentinels, contradictions
from redis_ha.optional.typo3.service import BACKEND
from redis_ha.optional.typo3.settings import MODES, failover_wait_s
from redis_ha.optional.web import role as web_role
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.clients import SITE_LOAD, SiteLoad
from redis_ha.providers import Log
from redis_ha.provision import apply
from redis_ha.provision.access import firewall
from redis_ha.text import shorten

PROGRAM = f"{web_role.PROGRAM}/bin/typo3-texts.php"
DRILL_FOLDER = "redis-ha-drill/"
"""The path of the edited pages in a custom project."""
EDIT_TEXT = r"redis-ha:drill:[0-9a-f]+:typo3-editor-\d+:\d+\.\d+"
READ_S = 30


@hooks.MODE.offer
def site_mode(topology: Inventory) -> str:
    """Return how the site connects to Redis."""
    return topology.table(Typo3).mode


@hooks.DEADLINES.offer
def deadlines(environment: Environment) -> dict[str, float]:
    """Return how long pages wait for the set. TYPO3's own backends may fail in a failover."""
    topology = environment.topology
    return dict.fromkeys(OF_SITE, failover_wait_s(topology)) if asks_sentinels(topology) else {}


def with_mode(environment: Environment, mode: str) -> Environment:
    """Return the environment with another `typo3.mode`; its nodes have their own connections."""
    table = replace(environment.topology.table(Typo3), mode=mode)  # type: ignore[arg-type]
    topology = environment.topology.with_tables(table)
    return replace(environment, topology=topology, given_nodes=None, at_end={})


@hooks.TEMPORARY_MODE.offer
@contextmanager
def temporary_mode(environment: Environment, mode: str, log: Log) -> Iterator[Environment]:
    """Provision the site with a mode, and afterwards with the inventory's mode.

    Raises:
        RedisHaError: the site cannot have this mode; nothing was changed.
    """
    site = environment.topology.table(Typo3)
    if mode not in MODES:
        raise RedisHaError(f"--mode: takes {', '.join(MODES)}, not `{shorten(mode)}`")
    if not environment.nodes_with(NAME):
        raise RedisHaError("--mode: there is no TYPO3 site; `--inventory site` has one")
    if mode == site.mode:
        yield environment
        return
    if site.project:
        raise RedisHaError("--mode: for a project of your own, set `typo3.mode` in the inventory")
    with closing(with_mode(environment, mode)) as changed:
        for problem in contradictions(changed.topology):
            raise RedisHaError(f"--mode: {problem}")
        try:
            _provision(changed, log)
            yield changed
        finally:
            _provision(environment, log)


def _provision(environment: Environment, log: Log) -> None:
    log(f"switching the site to mode {site_mode(environment.topology)}")
    firewall.apply(environment, lambda _: None, log, is_check=False)
    apply.provision(environment, [ROLE], lambda _: None, log)


def find_pages(environment: Environment, node: Node) -> tuple[str, ...]:
    """Return the paths of up to 20 pages of any site, as its menus and content link to them.

    This also opens the backend once: the first time TYPO3 compiles it, which takes long.

    Raises:
        RedisHaError: the first page is not served.
    """
    with web_service.tunnel(environment, node) as root:
        get_text(f"{root}{BACKEND}")
        return linked_pages(root, get_text)


@hooks.EDITED_PAGES.offer
def read_edited_pages(
    environment: Environment, node: Node, edits: Iterable[str]
) -> dict[str, EditedPage]:
    """Return the pages that these edits have changed, by path.

    Raises:
        RedisHaError: the database cannot be read.
    """
    numbers = sorted({page_and_number(edit)[0] for edit in edits})
    texts = _record_texts(node)
    has_project = bool(environment.topology.table(Typo3).project)
    pages = {}
    with web_service.tunnel(environment, node) as root:
        for number in numbers:
            html = get_text(f"{root}{DRILL_FOLDER if has_project else ''}story-{number}")
            record = texts.get(number)
            pages[f"/story-{number}"] = EditedPage(record, _find_edit(html or ""), html is not None)
    return pages


def _record_texts(node: Node) -> dict[int, str]:
    """Return the edits in the site's database by the number of their page."""
    account = ("runuser", "-u", web_role.ACCOUNT, "--") if node.is_machine else ()
    command = (*account, web_service.php(node), node.path(PROGRAM), node.path(web_role.SITE))
    output = node.run(*command, sudo=node.is_machine, timeout_s=READ_S).stdout
    edits = filter(None, (_find_edit(str(text)) for text in json.loads(output).values()))
    return {page_and_number(edit)[0]: edit for edit in edits}


def _find_edit(text: str) -> str | None:
    edit = re.search(EDIT_TEXT, text)
    return edit[0] if edit else None


@SITE_LOAD.offer
def site_load(
    environment: Environment, node: Node, kinds: Collection[str], requests_per_s: float
) -> SiteLoad | None:
    """Return the load of the TYPO3 site, None without any of its kinds."""
    site_kinds = tuple(kind for kind in OF_SITE if kind in kinds)
    if not site_kinds:
        return None
    secrets = environment.secrets
    load = SiteLoad(
        site_kinds, requests_per_s, secrets[typo3_role.EDITOR], secrets[typo3_role.VISITOR]
    )
    if not environment.topology.table(Typo3).project:
        return load
    load = replace(load, pages=find_pages(environment, node))
    if not {VISITOR, EDITOR} & {*site_kinds}:
        return load
    users = project_users.add_users(environment, node)
    return replace(load, first_record=users.first_record, cookies=users.cookies)
