"""The tasks `monitor`, `monitor.rules` and `monitor.services`."""

from __future__ import annotations

import getpass
import os
import re
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from invoke.exceptions import Exit

from redis_ha import places
from redis_ha.cli import suggestions
from redis_ha.cli.effects import read_only
from redis_ha.cli.options import CREDENTIALS, SERVERS, Option, whole
from redis_ha.cli.output import note, say
from redis_ha.cli.task import (
    EnvironmentOptions,
    TaskGroup,
    environment_task,
    lazy_environment_task,
    task,
)
from redis_ha.errors import RedisHaError
from redis_ha.text import endpoint, shorten

if TYPE_CHECKING:
    from redis_ha.monitor.exporter import Exporter
    from redis_ha.monitor.source import Find, Source
    from redis_ha.nodes.environment import Environment

LOOPBACK = "127.0.0.1:9379"
LISTEN = Option("where the metrics are served", value="ADDRESS:PORT")
SOURCES = {
    "precious": Option(
        "the databases whose flush raises an alert, separated by commas",
        default="`monitor.precious`",
        value="NUMBERS",
    ),
    "backups": Option(
        "a directory that receives a backup at least once a day",
        default="`backup.folder`",
        value="FOLDER",
    ),
    **CREDENTIALS,
    **SERVERS,
}


@lazy_environment_task(
    TaskGroup.INSPECT,
    help={
        "listen": replace(LISTEN, ignored_with=("--once", "--textfile")),
        "once": "check once, with the output and exit status of a plugin for Nagios or Icinga",
        "textfile": Option(
            "write the metrics once, for node_exporter; - prints them",
            default="none",
            value="FILE",
        ),
    },
    more=SOURCES,
)
@read_only(unless=("textfile",))
def serve(
    options: EnvironmentOptions,
    listen: str = LOOPBACK,
    once: bool = False,
    textfile: str = "",
    **sources: Any,
) -> None:
    """Serve metrics for Prometheus, without SSH.

    The metrics show whether a failover would work, and include the findings
    of `status` that need no SSH. With `monitor.notify` in the inventory,
    it also sends alerts by itself.
    Exit status with --once: 0 OK, 1 WARNING, 2 CRITICAL, 3 UNKNOWN.
    """
    from redis_ha.monitor.exporter import Exporter, serving

    if once:
        if sources["precious"] and not textfile:
            note("warning: --precious has no effect on flushes: a single check cannot see them")
        if status := _check(options, sources, textfile):
            raise Exit(code=status)
        return
    address, port = _address(listen)
    with _found(options, sources) as source:
        exporter = Exporter(
            source.name, source.find, note, source.proxies, counts_changes=not textfile
        )
        if textfile:
            _write_metrics(exporter, textfile)
        else:
            with suppress(KeyboardInterrupt), serving(exporter, address, port):
                note(f"metrics of {source.name}: http://{endpoint(address, port)}/metrics")
                _notify_forever(source, sources)


def _notify_forever(source: Source, sources: Mapping[str, Any]) -> None:
    """Send the notifications. Servers without an inventory have no command for them."""
    from redis_ha.monitor import delivery
    from redis_ha.monitor.notifier import Notifier, checking
    from redis_ha.monitor.outbox import Outbox

    deliveries = delivery.Deliveries(source.store(delivery.SUBJECT))
    outbox = Outbox(source.sender, note, source.store("outbox"), deliveries)
    notifier = Notifier(source.find, outbox, source.proxies, suggestions.completed)
    try:
        with (
            suggestions.selecting({"--inventory": source.name} if sources["credentials"] else {}),
            nullcontext() if sources["sentinels"] else checking(notifier),
        ):
            while True:  # a signal delivered to another thread would not end `pause()`
                time.sleep(1)
                outbox.send_due()
    finally:
        outbox.flush()


def _write_metrics(exporter: Exporter, textfile: str) -> None:
    if textfile == "-":
        sys.stdout.write(exporter.text())
    else:
        exporter.write(Path(textfile).expanduser())


def _check(options: EnvironmentOptions, sources: Mapping[str, Any], textfile: str) -> int:
    """Print the result of one check, write its metrics if asked, and return its exit status."""
    from redis_ha.monitor.check import Check
    from redis_ha.monitor.exporter import Exporter
    from redis_ha.providers import no_log

    try:
        with _found(options, sources) as source:
            exporter = Exporter(
                source.name, source.find, no_log, source.proxies, counts_changes=False
            )
            if textfile:
                _write_metrics(exporter, textfile)
            else:
                exporter.collect()
            if isinstance(exporter.latest, RedisHaError):
                raise exporter.latest
            check = Check.of(exporter.latest)
    except (RedisHaError, OSError) as error:
        check = Check.failed(error if isinstance(error, RedisHaError) else RedisHaError(error))
    report = note if textfile == "-" else say
    report(str(check))
    return int(check.state)


@contextmanager
def _found(options: EnvironmentOptions, sources: Mapping[str, Any]) -> Iterator[Source]:
    """Yield the set that the options select."""
    from redis_ha.backup.scheduled import service_home
    from redis_ha.cli import existing
    from redis_ha.cluster.judging.existing import Endpoint
    from redis_ha.monitor import credentials, source
    from redis_ha.monitor.source import Source
    from redis_ha.roles.users import MONITOR

    servers = {name: sources.get(name, "") for name in SERVERS}
    precious = _databases(sources["precious"])

    def adjusted(find: Find) -> Find:
        return lambda: source.adjusted(find(), precious, sources["backups"])

    if sources["credentials"]:
        path = Path(sources["credentials"]).expanduser()
        content = credentials.read(path)
        name, node = content.name, content.node.name if content.node else ""
        folder = service_home(name) if os.access(service_home(name), os.R_OK) else path.parent
        yield Source(name, adjusted(lambda: credentials.read(path).open(MONITOR)), folder, node)
    elif any(servers.values()):
        with existing.opened(servers) as first:
            given = [Endpoint.read(text) for text in servers["sentinels"].split(",")]
            yield Source(first.topology.name, adjusted(source.of_sentinels(first, given)))
    else:
        with options.opened() as environment:
            find = adjusted(source.of_inventory(environment))
            yield Source(environment.topology.name, find, environment.folder)


def _databases(text: str) -> tuple[int, ...]:
    numbers = (whole(0, 1023).required("--precious", word) for word in text.split(",") if text)
    return tuple(sorted({*map(int, numbers)}))


def _address(text: str) -> tuple[str, int]:
    """Parse the value of --listen."""
    match = re.fullmatch(r"(?:\[([0-9a-fA-F:.]+)\]|([\w.-]{1,63})):(\d+)", text, re.ASCII)
    if not match:
        raise RedisHaError(f"--listen: takes an address such as {LOOPBACK}, not `{shorten(text)}`")
    return match[1] or match[2], int(whole(1, 65535).required("--listen: the port", match[3]))


@task(TaskGroup.INSPECT, help={"to": Option("the directory for the files", value="FOLDER")})
def rules(to: str = "monitoring") -> None:
    """Write alert rules and a dashboard.

    They are for Prometheus and Grafana, and work with any set.
    """
    from redis_ha.monitor import services

    for path in services.write_rules(Path(to).expanduser()):
        say(str(path))


@environment_task(
    TaskGroup.INSPECT,
    help={
        "to": Option("the directory for the files", value="FOLDER"),
        "listen": LISTEN,
        "account": Option("the system user that runs the services", default="you", value="NAME"),
        "program": Option(
            "the path of redis-ha on that machine", default="this program", value="PATH"
        ),
        "removed": Option(
            "record that you have removed these services everywhere, so that rotations no longer "
            "wait for them",
            excludes=("--to", "--listen", "--account", "--program"),
        ),
    },
)
def services(
    environment: Environment,
    to: str = "monitoring",
    listen: str = LOOPBACK,
    account: str = "",
    program: str = "",
    *,
    removed: bool = False,
) -> None:
    """Write systemd units for `monitor` and `backup`.

    They run on any machine that has redis-ha and can reach the servers.
    Their credentials file has only the users `monitor` and `backup`.
    On a node with the role `monitor`, `up` installs and updates them instead.
    """
    from redis_ha.monitor.credentials import forget_issued
    from redis_ha.monitor.services import Machine, write_services

    if removed:
        forget_issued(environment)
        say("rotations and renewals no longer wait for services that were installed by hand")
        return
    this = places.PROJECT / "inv" if places.CMD != places.NAME else Path(sys.argv[0]).absolute()
    machine = Machine(
        program or str(this), account or getpass.getuser(), endpoint(*_address(listen))
    )
    commands = write_services(environment, machine, Path(to).expanduser(), note)
    if not environment.accounts.has_users:
        note("this set has no ACL users: the credentials contain its password, with full access")
    note("run these commands on the machine that will host the services:")
    for command in commands:
        say(command)


TASKS = {"serve": serve, "rules": rules, "services": services}
