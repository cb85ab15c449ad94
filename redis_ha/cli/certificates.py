"""The tasks `certificates` and `certificates.renew`."""

from __future__ import annotations

import sys
from typing import TYPE_CHECKING

from redis_ha.cli import output
from redis_ha.cli.effects import read_only
from redis_ha.cli.output import note, print_json, progress, show, table
from redis_ha.cli.task import TaskGroup, environment_task, require_servers
from redis_ha.errors import CheckFailed, NotApplicable
from redis_ha.places import CMD

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment
    from redis_ha.provision.scripts import OnStep

NO_TLS = (
    "this environment has no certificates: set `tls = true` in the table `access` of the inventory"
)


@environment_task(TaskGroup.INSPECT, help={"json": "print the certificates as JSON"})
@read_only()
def certificates(environment: Environment, json: bool = False) -> None:
    """Show each server's certificate and when it expires.

    Each is read from a new connection, which verifies it.
    Exit status 1 if a server has none that clients accept.
    """
    from redis_ha.cluster.changing import reachable
    from redis_ha.cluster.reading.certificates import served_certificates

    environment = reachable.without_dead_nodes(environment, note)
    if not environment.tls.is_used:
        raise NotApplicable(NO_TLS)
    served = served_certificates(environment)
    if json:
        print_json([certificate.as_json() for certificate in served])
    else:
        columns = ("server", "subject", "CA", "expires", ">days")
        rows = (
            (
                *(entry.server, entry.subject or "-", entry.issuer or "-"),
                f"{entry.until:%Y-%m-%d}" if entry.until else "-",
                "-" if entry.days is None else str(entry.days),
            )
            for entry in served
        )
        show(table("", columns, rows))
    dead = [f"{name} does not answer" for name, node in environment.dead.items() if node.servers]
    if problems := [*(entry.diagnosis for entry in served if entry.diagnosis), *dead]:
        raise CheckFailed(*problems)


@environment_task(
    TaskGroup.CHANGE,
    help={"ca": "also replace the CA, which every client trusts", "yes": output.YES_HELP},
)
def renew(environment: Environment, ca: bool = False, yes: bool = False) -> None:
    """Replace all certificates under load.

    Connections to Redis stay open. The Sentinels restart one at a time.
    With --ca all nodes first trust the old and the new CA. Clients that redis-ha
    does not configure need the new one as well: exit status 1 lists them.
    It sees only those that are connected, so on production servers it always asks
    before it drops the old CA. Without a terminal it warns instead.
    """
    from redis_ha.inventory.access import ON_NODES, Access
    from redis_ha.monitor import credentials
    from redis_ha.operations import renewal

    environment = require_servers(environment)
    if not environment.tls.is_used:
        raise NotApplicable(NO_TLS)
    own = environment.topology.table(Access).certificates
    if own and (ca or own != ON_NODES):
        raise NotApplicable(
            f"you supply the certificates: replace them in {own}, then run `{CMD} provision`"
        )
    with environment.changing(), output.Steps() as steps:
        if ca:
            _replace_authority(environment, steps.add, yes=yes)
        else:
            renewal.renew(environment, steps.add, progress)
    note(steps.summary)
    credentials.report_outdated(environment, note)


def _replace_authority(environment: Environment, on_step: OnStep, *, yes: bool) -> None:
    from redis_ha.operations import renewal
    from redis_ha.providers import ExistingMachines
    from redis_ha.provision.access.certificates import store_of

    needs_answer = isinstance(environment.provider, ExistingMachines) and not yes
    asks = needs_answer and sys.stdin.isatty()
    confirm = output.confirm(yes=yes)
    renewal.replace_authority(environment, on_step, progress, confirm, always_asks=asks)
    if needs_answer and not asks:
        note(
            "warning: the servers now use the new CA. No direct client was connected; if you have "
            f"one, it cannot connect until it trusts {store_of(environment).path}"
        )


TASKS = {"show": certificates, "renew": renew}
