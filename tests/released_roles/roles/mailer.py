"""A mailer with its queue in Redis."""

from typing import Annotated

from redis_ha.roles.connection import Connection, Outside
from redis_ha.roles.file import File
from redis_ha.roles.process import Process, Program, StartProblem
from redis_ha.roles.role import Role
from redis_ha.values import TextPattern, table


@table
class Mailer:
    """A mailer."""

    sender: Annotated[str, TextPattern(r"^[a-z]+$", "a word")] = "mailer"
    """The name in its mails."""


def processes(spec, topology):
    mailer = Process(
        role="mailer",
        name="mailer",
        units=("mailer.service",),
        port=8025,
        program=Program(("sleep", "infinity"), ready_s=0),
        troubles=(StartProblem(pattern=r"stale (?P<file>\S+)", fix="remove {file} on {node}"),),
        adopted=None,
        logfile="/var/log/mail.log",
    )
    return (mailer,)


def connections(topology):
    yield Connection("redis", "queue", node="redis1")
    yield Connection(to="mailer", reason="mails", source=Outside.NETWORKS)


def has_alias(topology):
    return topology.table(Mailer).sender == "alias"


ROLE = Role(
    name="mailer",
    table=Mailer,
    processes=processes,
    files=(
        File("mailer/login.j2", "/etc/mailer/login"),
        File("mailer/login.j2", "/etc/mailer/alias", needed=has_alias),
    ),
    optional="mailer",
    connections=connections,
)
