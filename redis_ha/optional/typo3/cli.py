"""Tasks for TYPO3: print settings, check a site, write the extension, open the site."""

from __future__ import annotations

import sys
from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from redis_ha.cli import hooks, options, pages
from redis_ha.cli.connect import SITE, SQL_DATABASE
from redis_ha.cli.effects import read_only
from redis_ha.cli.options import SEVERAL, Choices, Option, names_in, whole
from redis_ha.cli.output import note, print_json, say, short_path, show, verdict
from redis_ha.cli.task import (
    EnvironmentOptions,
    TaskGroup,
    environment_task,
    lazy_environment_task,
    task,
)
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.places import CMD
from redis_ha.text import shorten

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment
    from redis_ha.optional.typo3.check.php import Php
    from redis_ha.optional.typo3.check.site import Site


VERSION_NAMES = Choices(names_in("optional.typo3.versions", "VERSIONS"))
CACHES = Choices(names_in("optional.typo3.versions", "LIFETIMES"), SEVERAL)
EXTENSIONS = Choices(names_in("optional.typo3.versions", "LOCKS", "GRACEFUL"), SEVERAL)
SiteOption = partial(Option, ignored_with=("--off", "--watch"))
"""An option that affects only `redis.php`."""
RedisOption = partial(Option, ignored_with=("--off",))
"""An option that says how to reach the site's keys."""


@environment_task(
    TaskGroup.SITE,
    help={
        "typo3": Option("the version of the site", VERSION_NAMES),
        "mode": RedisOption("how the site connects to Redis", options.MODES, "none"),
        "site": replace(SITE, excludes=("--prefix",), ignored_with=("--off",)),
        "sql_database": replace(SQL_DATABASE, ignored_with=("--off", "--watch")),
        "caches": SiteOption("caches to move to Redis", CACHES, "those worth it in that version"),
        "only_caches": SiteOption(
            "leave sessions and locks where they are, such as in another set"
        ),
        "with_": SiteOption("installed extensions", EXTENSIONS, "none"),
        "user": RedisOption("the Redis user", None, "app, if the environment has ACL users"),
        "tls": RedisOption("use TLS for the connection"),
        "host": RedisOption("the address of another Redis", None, "the environment's"),
        "port": RedisOption("the port of that Redis", default="6379", number=whole(1, 65535)),
        "socket": RedisOption(
            "the Unix socket of Redis, instead of an address",
            None,
            "none",
            "PATH",
            excludes=("--host",),
        ),
        "env": SiteOption(
            "read the address and password from PHP's environment variables REDIS_HOST, "
            "REDIS_PORT and REDIS_PASSWORD"
        ),
        "folder": RedisOption(
            "the directory on the web server with the password files and ca.crt",
            None,
            "those below /etc/redis-ha",
            "PATH",
        ),
        "more": SiteOption("extension caches to move as well", None, "none", "NAME,NAME"),
        "prefix": RedisOption(
            "a prefix for all keys, instead of the `NAME_` of --site", None, "none"
        ),
        "first_database": RedisOption(
            "the lowest database to use, if several sites share a Redis", number=whole(0, 100_000)
        ),
        "persistent": SiteOption("use persistent connections for caches"),
        "watch": "print a script instead: it installs a service that flushes stale pages "
        "after a failover",
        "off": Option(
            "print the steps that remove Redis from the site instead", excludes=("--watch",)
        ),
    },
)
@read_only()
def settings(
    environment: Environment,
    *,
    typo3: str = "13.4",
    mode: str = "",
    site: str = "",
    sql_database: str = "",
    caches: str = "",
    with_: str = "",
    user: str = "",
    tls: bool = False,
    host: str = "",
    port: int | None = None,
    socket: str = "",
    env: bool = False,
    folder: str = "",
    more: str = "",
    prefix: str = "",
    first_database: int = 0,
    persistent: bool = False,
    watch: bool = False,
    off: bool = False,
    only_caches: bool = False,
) -> None:
    """Print the Redis settings for a TYPO3 site.

    They contain no password; PHP reads it from a file on the web node.
    It needs --mode, --site and --sql-database. Give a site the same ones each
    time; `--site default` stands for the keys without a prefix.
    """
    from redis_ha.operations.connect import SiteOptions, eviction_notes
    from redis_ha.optional.typo3 import settings as typo3_settings

    version = typo3_settings.find_version(typo3)
    if off:
        sys.stdout.write(typo3_settings.removal_script(version))
        return
    request = typo3_settings.SettingsRequest(
        version=version,
        mode=mode,
        caches=_split(caches),
        packages=_split(with_),
        user=user,
        tls=tls,
        server=typo3_settings.external_address(socket or host, 0 if socket else port or 6379)
        if socket or host
        else None,
        more=_split(more),
        prefix=prefix,
        first_database=first_database,
        variables=env,
        persistent=persistent,
        files=typo3_settings.SiteFiles.inside(folder)
        if folder
        else typo3_settings.SiteFiles.of(environment.topology.layout),
        only_caches=only_caches,
    )
    request = typo3_settings.for_site(request, SiteOptions(site, sql_database), is_watch=watch)
    create = typo3_settings.watch_script if watch else typo3_settings.settings_file
    ready = typo3_settings.as_after_up(environment)
    text = create(ready, request)
    typo3_settings.require_unreserved(environment, request)
    if port and not host:
        address = request.server or typo3_settings.address_of(ready, request.mode)
        if address.port and port not in (address.port, ready.topology.redis.port):
            raise RedisHaError(f"--port {port} needs --host: the environment uses {address.port}")
        note("warning: --port has no effect without --host")
    sys.stdout.write(text)
    if not watch:
        of_set = () if request.server else eviction_notes(environment)
        for text in (*typo3_settings.key_notes(request), *of_set):
            note(text)
    if warning := typo3_settings.database_warning(environment, request):
        note(warning)


@task(TaskGroup.SITE, help={"to": Option("the folder for the file", value="FOLDER")})
def extension(to: str = "dist") -> None:
    """Write the package of the TYPO3 extension.

    It is a zip file for Composer and for TYPO3's extension manager.
    """
    from redis_ha.optional.typo3.extension import build

    say(str(build(Path(to).expanduser())))


@task(TaskGroup.SITE, help={"to": Option("the folder of the add-on", value="FOLDER")})
def ddev(to: str = "dist/ddev-redis-ha") -> None:
    """Write the DDEV add-on: three Redis nodes with Sentinels."""
    from shlex import quote
    from shutil import copyfile, copytree

    from redis_ha.templates import FILES

    folder = Path(to).expanduser().absolute()
    copytree(FILES / "typo3" / "ddev", folder, copy_function=copyfile, dirs_exist_ok=True)
    say(str(short_path(folder)))
    note(f"in your DDEV project: `ddev add-on get {quote(str(folder))}`, then `ddev restart`")


def _split(names: str) -> tuple[str, ...]:
    return tuple(names.replace(",", " ").split())


@lazy_environment_task(
    TaskGroup.SITE,
    help={
        "site": Option(
            "the folder of the site, here or as ssh://[USER@]HOST[:PORT]/PATH or "
            "docker://CONTAINER[/PATH]; or the address of the environment's own site",
            None,
            "the environment's own, else the current folder",
            "PATH|URL",
        ),
        "env": Option(
            "a file with environment variables of the site's PHP (.env, a php-fpm pool, Compose, "
            "DDEV), or docker://CONTAINER",
            None,
            "those of this shell",
            "FILE",
        ),
        "php": Option("the PHP that reads the settings", None, "php", "PROGRAM"),
        "json": "print the findings as JSON",
    },
    words=("site",),
)
@read_only()
def check(
    environment_options: EnvironmentOptions,
    site: str = "",
    env: str = "",
    php: str = "",
    json: bool = False,
) -> None:
    """Check the Redis settings of a TYPO3 site.

    The site's own PHP executes the settings. It connects to Redis and the
    database from the site's machine.
    Exit status 1 if something is wrong.
    """
    from redis_ha.cli.doctor import settings_table
    from redis_ha.finding import Severity, failures
    from redis_ha.optional.typo3.check.site_rules import check_typo3, missing_variables

    checked = read_site(environment_options, site, find_php(php, env))
    findings = check_typo3(checked)
    problems = "; ".join(failures(findings))
    if json:
        print_json([finding.as_json() for finding in findings])
    else:
        # The details of what is wrong are in the table and in the error.
        wrong, risky = (
            sum(finding.severity is severity for finding in findings)
            for severity in (Severity.WRONG, Severity.RISKY)
        )
        result = f"{wrong or 'nothing'} wrong, {risky or 'nothing'} risky"
        if names := missing_variables(checked):
            result += f"; {', '.join(names)} not set here (`--env`)"
        verdict(f"TYPO3 {checked.typo3 or 'of an unknown version'}: {result}", good=not problems)
        if findings:
            show(settings_table(findings))
    if problems:
        raise CheckFailed(problems)


def find_php(command: str, variables: str) -> Php:
    """Return the PHP that reads the settings.

    Args:
        command: the program; empty for `php`.
        variables: a file with environment variables, a DDEV project, or the address of a container.

    Raises:
        RedisHaError: there is no such file or container, or it has no variables.
    """
    from redis_ha.optional.typo3.check import variables as environment
    from redis_ha.optional.typo3.check.php import Php, environment_of

    values: Mapping[str, str | None] = {}
    if variables.startswith(environment.CONTAINER_SCHEME):
        values = environment_of(environment.read_container(variables))
    elif variables:
        path = Path(variables).expanduser()
        values = environment.read_variables(path / environment.DDEV if path.is_dir() else path)
    return Php(command or Php.command, values)


def read_site(environment_options: EnvironmentOptions, place: str, php: Php) -> Site:
    """Return the settings of a site.

    Args:
        place: a path or an address; empty for the environment's own site.

    Raises:
        RedisHaError: there is no site, or its settings cause an error.
    """
    from redis_ha.optional.typo3.check import variables as environment
    from redis_ha.optional.typo3.check.php import php_in_container, php_over_ssh
    from redis_ha.optional.typo3.check.site import read_location

    if place.lower().startswith(("http://", "https://")) or not place:
        return _read_own_site(environment_options, place, php)
    if place.startswith(environment.CONTAINER_SCHEME):
        return php_in_container(environment.read_container(place), php)
    if "://" in place:
        return php_over_ssh(read_location(place), php)
    return _read_folder(Path(place).expanduser(), php)


def _read_folder(folder: Path, php: Php) -> Site:
    """Read a site on this machine; a running DDEV project in its container."""
    from redis_ha.optional.typo3.check import variables as environment
    from redis_ha.optional.typo3.check.php import (
        Php,
        is_container_running,
        local_php,
        php_in_container,
    )
    from redis_ha.optional.typo3.check.variable_formats import DDEV_FILES

    container = environment.ddev_container(folder)
    if not container:
        return local_php(folder, php)
    if is_container_running(container):
        note(f"reading the DDEV project in its container {container.name}")
        return php_in_container(container, php)
    note("the DDEV project is not running: reading it with its variables and this machine's PHP")
    variables = DDEV_FILES | environment.read_variables(folder / environment.DDEV)
    return local_php(folder, Php(php.command, variables | dict(php.variables)))


def _read_own_site(environment_options: EnvironmentOptions, address: str, php: Php) -> Site:
    """Read the environment's own site; without one, and without an address, the current folder."""
    from redis_ha.optional.typo3.check.php import php_on_node
    from redis_ha.optional.typo3.check.site import SSH_FORM
    from redis_ha.optional.typo3.role import NAME
    from redis_ha.optional.typo3.service import is_site_url

    with environment_options.opened() as environment:
        inventory = environment.topology.name
        for node in environment.nodes_with(NAME):  # one at most
            if not address or is_site_url(environment, node, address):
                environment.require_up(node.name)
                return php_on_node(node, php)
    if address:
        raise RedisHaError(
            f"{shorten(address)}: settings are not visible through HTTP, and this is not the site "
            f"of `{inventory}` (select another with --inventory). Specify the site's folder: PATH "
            f"on this machine, or {SSH_FORM}"
        )
    note(f"no node of `{inventory}` has the role {NAME}: reading the site in the current folder")
    return _read_folder(Path(), php)


@environment_task(TaskGroup.SITE)
def sync(environment: Environment) -> None:
    """Update the copy of your TYPO3 project.

    This covers its code, database and files. A changed dump replaces the copy's
    database, including everything that was edited there.
    """
    from redis_ha.cli.output import Steps, progress
    from redis_ha.optional.typo3.project import install as project_install
    from redis_ha.optional.typo3.role import NAME, ROLE, Typo3
    from redis_ha.provision import apply

    if not environment.topology.table(Typo3).project:
        raise RedisHaError(
            f"`{environment.topology.name}` has no project of its own: set `typo3.project`"
        )
    environment.require_up()
    with environment.changing(), Steps() as steps:
        for node in environment.nodes_with(NAME):
            project_install.request_sync(node)
        apply.provision(environment, [ROLE], steps.add, progress)
    parts = [step.step for step in steps.steps if step.result == "changed" and step.step in PARTS]
    named = " and ".join(filter(None, (", ".join(parts[:-1]), *parts[-1:])))
    say(f"the copy has the newest {named}" if parts else "the copy is up to date")


PARTS = ("code", "database", "files")
"""The steps that copy a part of the project."""


@environment_task(TaskGroup.SITE, help={"password": "print only the password of `admin`"})
@read_only()
def open_site(environment: Environment, password: bool = False) -> None:
    """Open the TYPO3 site in a browser.

    If this needs an SSH tunnel, the tunnel stays open until Ctrl-C.
    """
    from redis_ha.optional.typo3 import provision, service
    from redis_ha.optional.typo3.role import NAME
    from redis_ha.optional.web import service as web_service
    from redis_ha.optional.web.role import NGINX, PHP

    node = pages.first_node(environment, NAME, "site", "", (NGINX, PHP))
    if not provision.installed_site(node).version:
        fix = f"`{CMD} provision.{NAME}` installs it, or reports what is missing"
        raise CheckFailed("there is no site", node=node.name, fix=fix)
    if password:
        pages.print_password(environment, NAME)
    elif web_service.direct_url(environment, node):
        pages.show_page(service.url(environment, node), _login(environment))
    else:
        with web_service.tunnel(environment, node) as url:
            pages.show_page(url, _login(environment), node)


@hooks.READY.offer
def ready(environment: Environment) -> Iterator[str]:
    """Yield the URL and the login of the site; `up` prints them."""
    from redis_ha.optional.typo3 import service as typo3
    from redis_ha.optional.typo3.role import NAME

    for node in environment.nodes_with(NAME):
        yield f"the site: {typo3.url(environment, node)}"
        yield _login(environment)


def _login(environment: Environment) -> str:
    from redis_ha.optional.typo3.role import Typo3
    from redis_ha.optional.typo3.service import ADMIN, BACKEND

    if environment.topology.table(Typo3).project:
        return f"its backend: /{BACKEND}, with the accounts of your database"
    return f"its backend: /{BACKEND}, user {ADMIN}; `typo3.open --password` prints the password"


NEXT = hooks.NEXT.offer((("typo3.open", "open the site in a browser"),))
"""What `up` suggests if there is a site."""
TASKS = hooks.TASKS.offer(
    {
        "check": check,
        "ddev": ddev,
        "extension": extension,
        "open": open_site,
        "settings": settings,
        "sync": sync,
    }
)
