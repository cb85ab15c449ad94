"""The task `connect`, and the lines of `up` about connecting an application."""

from __future__ import annotations

import os
import re
import shlex
import signal
import subprocess
import sys
from contextlib import ExitStack, nullcontext
from pathlib import Path
from typing import TYPE_CHECKING

from invoke.exceptions import Exit

from redis_ha.cli import output
from redis_ha.cli.effects import Values, read_only
from redis_ha.cli.options import Choices, Option
from redis_ha.cli.parser import remainder
from redis_ha.cli.streams import following, print_secret
from redis_ha.cli.task import TaskGroup, environment_task
from redis_ha.errors import RedisHaError
from redis_ha.places import CMD
from redis_ha.text import unknown_name

if TYPE_CHECKING:
    from collections.abc import Sequence

    from redis_ha.nodes.environment import Environment

FORMS = {
    "env": "these lines contain passwords: keep them out of git",
    "redis-py": str(output.short_path(Path(sys.executable))),
    "ioredis": "npm install ioredis && node",
    "phpredis": "php",
    "php-sessions": "this file contains a password, and needs `proxy.php_sessions = true`: see "
    "docs/php-sessions.md",
    "typo3": "for a site on this machine. Most sites are better off with the extension "
    f"redis_sentinel: `{CMD} typo3.extension` writes it, and `{CMD} typo3.settings --mode "
    "sentinel` prints its settings for any web server",
}
"""What `connect` can print, with the hint that follows it; for a program, the command to run it."""
PROGRAM_FILES = {"redis-py": "app.py", "ioredis": "app.mjs", "phpredis": "app.php"}
LANGUAGES = {"python": "redis-py", "node": "ioredis", "javascript": "ioredis", "php": "phpredis"}
ENDLESS = re.compile(r"(?i)(?<!\S)(monitor|[ps]?subscribe|--stat|--latency\S*|-r -1)(?!\S)")
"""The arguments with which redis-cli runs until it is interrupted."""
SITE = Option("the name of the site; only equal names share their keys", None, "none", "NAME")
SQL_DATABASE = Option(
    "the SQL database of the live TYPO3 site, or `any`; a copy with another gets its own keys",
    None,
    "none",
    "NAME,NAME",
)


def _reserves(values: Values) -> str:
    return " with env --site" if values.get("form") == "env" and values.get("site") else ""


@environment_task(
    TaskGroup.ENVIRONMENT,
    help={
        "form": Option(
            "print settings or a short program instead", Choices(lambda _: FORMS), "none"
        ),
        "user": Option("the ACL user", default="app", value="NAME"),
        "site": SITE,
        "sql_database": SQL_DATABASE,
        "no_cache": Option("with `env`: print only the logins, without a database for a cache"),
    },
    words=("form",),
)
@read_only(when="form", changes=_reserves)
def connect(
    environment: Environment,
    form: str = "",
    user: str = "",
    site: str = "",
    sql_database: str = "",
    *,
    no_cache: bool = False,
) -> None:
    """Open redis-cli on the master, or print a client program.

    Words after `--` go to redis-cli: `connect -- GET example:1`.
    A command without options also works if redis-cli is not installed.
    Only `env` and `php-sessions` print passwords. The programs read them from
    private files; repeat the command after `secrets.rotate`.
    `env --site NAME` also reserves a database for the cache of that site.
    """
    from redis_ha.operations.connect import (
        FORMS_WITH_PASSWORDS,
        SiteOptions,
        find_client,
        printed_form,
    )

    _check_form(form, site, sql_database, no_cache=no_cache)
    if not environment.provider.running():
        environment.require_up()
    environment.require_own(is_current=True)  # an old folder has old passwords
    args = remainder()
    if form:
        options = SiteOptions(site, sql_database, no_cache)
        text = printed_form(environment, form, user, options, output.note)
        (print_secret if form in FORMS_WITH_PASSWORDS else sys.stdout.write)(text)
        if advice := _firewall_advice(environment):
            output.note(advice)
        output.note(_hint(form))
    elif args and not args[0].startswith("-") and not find_client():
        _send_command(environment, user, args)
    elif status := _run_client(environment, user, args):
        raise Exit(code=status)


def _check_form(form: str, site: str, sql_database: str, *, no_cache: bool) -> None:
    if library := LANGUAGES.get(form.lower()):
        raise RedisHaError(f"unknown form `{form}` (did you mean `{library}`?)")
    if form and form not in FORMS:
        raise RedisHaError(
            unknown_name("form", form, FORMS),
            fix=f"a command for Redis goes after `--`: `{CMD} connect -- PING`",
        )
    if site and form not in ("env", "php-sessions", "typo3"):
        raise RedisHaError("--site: only the forms `env`, `php-sessions` and `typo3` take it")
    if sql_database and form != "typo3":
        raise RedisHaError("--sql-database: only the form `typo3` takes it")
    if no_cache and (site or form != "env"):
        raise RedisHaError("--no-cache: only the form `env` takes it, instead of --site")


def _firewall_advice(environment: Environment) -> str:
    """Return how a client outside the inventory gets in; nothing without a firewall."""
    from redis_ha.inventory.access import Access

    if not environment.topology.table(Access).allow_from:
        return ""
    return "a client outside the inventory needs its address in `access.allow_from`"


def _hint(form: str) -> str:
    """Return what to do with a printed form. The shell may have saved it already."""
    if form not in PROGRAM_FILES:
        return FORMS[form]
    target = Path(os.path.realpath("/dev/stdout"))
    if os.access(target, os.R_OK) and target.is_file():
        return f"run it with: {FORMS[form]} {shlex.quote(str(output.short_path(target)))}"
    return f"save it as {PROGRAM_FILES[form]}, then: {FORMS[form]} {PROGRAM_FILES[form]}"


def _send_command(environment: Environment, user: str, args: Sequence[str]) -> None:
    from redis_ha.operations import plain_client
    from redis_ha.operations.connect import master_client

    is_endless = args[0].lower() in plain_client.STREAMING
    with (
        master_client(environment, user) as (master, client),
        following() if is_endless else nullcontext(),
    ):
        output.note(f"master: {master}")
        for reply in plain_client.send(client, args, is_terminal=sys.stdout.isatty()):
            sys.stdout.buffer.write(reply)
            sys.stdout.flush()
    _suggest_drill(args)


def _run_client(environment: Environment, user: str, args: Sequence[str]) -> int:
    from redis_ha.operations.connect import client_command

    with client_command(environment, user) as command, ExitStack() as cleanup:
        output.note(f"master: {command.master}")
        handler = signal.signal(signal.SIGINT, lambda *_: None)  # Ctrl-C is meant for redis-cli
        cleanup.callback(signal.signal, signal.SIGINT, handler)
        variables = {**os.environ, **command.variables}
        # Python ignores SIGPIPE. A client that inherits this finishes its work without a reader.
        is_endless = bool(ENDLESS.search(" ".join(args)))
        status = subprocess.call([*command.argv, *args], env=variables, restore_signals=is_endless)
    _suggest_drill(args)
    return 0 if status == -signal.SIGPIPE else status


def _suggest_drill(args: Sequence[str]) -> None:
    """Name the drill for a DEBUG command, with which Sentinel's manual tests a failover."""
    match " ".join(args).lower().split():
        case ["debug", subcommand, *_]:
            from redis_ha.faults import SYNONYMS

            if fault := SYNONYMS.get(subcommand):
                output.note(f"`{CMD} failover {fault}` tests this fault, and needs no DEBUG")


def next_steps() -> list[tuple[str, str]]:
    """Return the commands that `up` suggests, with their purposes."""
    from redis_ha.operations.connect import find_client

    prompt = ("connect", "open redis-cli on the master")
    command = ("connect -- PING", "send a command to the master")
    program = ("connect redis-py", "print a program that writes through a failover")
    return [prompt if find_client() else command, program]


def show_access(environment: Environment) -> None:
    """Print what an application needs, without a password."""
    from redis_ha.operations.connect import application_access

    access = application_access(environment)
    rows = {
        "Sentinels": ", ".join(access.sentinel_endpoints),
        "master name": access.master_name,
        "user": f"{access.redis.name}; `{CMD} connect env --no-cache` prints the password",
        "TLS": access.ca and f"the CA is {output.short_path(access.ca)}",
        "firewall": _firewall_advice(environment),
        "proxy": ", ".join(map(str, access.proxies)),
    }
    output.listing("Connect:", {name: text for name, text in rows.items() if text})
