"""The tasks `secrets.rotate`, `secrets.export` and `secrets.import`."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

from redis_ha.cli import output
from redis_ha.cli.options import Option
from redis_ha.cli.output import note, progress, say
from redis_ha.cli.task import TaskGroup, environment_task
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.places import CMD

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment


@environment_task(
    TaskGroup.CHANGE,
    help={"only": Option("the ACL user whose password changes", None, "all users", "USER")},
)
def rotate(environment: Environment, only: str = "") -> None:
    """Change the passwords under load.

    Old and new passwords are valid until everything has the new ones.
    Exit status 1 if a client still uses an old one, which then stays valid.
    """
    from redis_ha.operations import rotation

    environment.require_up()
    with environment.changing(), output.Steps() as steps:
        result = rotation.rotate(environment, only, steps.add, progress)
    note(steps.summary)
    if result.done:
        say(f"new passwords: {', '.join(result.done)}")
    if result.waiting:
        clients = "; ".join(f"{user}: {', '.join(at)}" for user, at in result.waiting.items())
        raise CheckFailed(
            f"clients still use old passwords ({clients}); give them the new ones, then "
            f"`{CMD} secrets.rotate` removes the old ones"
        )


@environment_task(
    TaskGroup.CHANGE,
    help={
        "file": Option("the new file", default="none, name one", value="FILE"),
        "recipient": Option(
            "the public key of your colleague: `age1…` or `ssh-ed25519 …`",
            default="none, name one",
            value="KEY",
        ),
    },
    words=("file",),
)
def export(environment: Environment, file: str = "", recipient: str = "") -> None:
    """Save passwords and keys for a colleague.

    The file also has the known hosts, and is encrypted with `age`.
    """
    from redis_ha.operations import secrets_export

    if not file or not recipient:
        raise RedisHaError(f"name a file and a key: `{CMD} secrets.export FILE --recipient KEY`")
    names = secrets_export.export(environment, Path(file).expanduser(), recipient)
    say(f"{file}: {', '.join(names)}; your colleague runs `{CMD} secrets.import`")


@environment_task(
    TaskGroup.CHANGE,
    help={
        "file": Option("a file of `secrets.export`", default="none, name one", value="FILE"),
        "key": Option("the file with your private key", default="none", value="FILE"),
        "key_command": Option("a command that prints this key", default="none", value="COMMAND"),
    },
    words=("file",),
)
def import_(environment: Environment, file: str = "", key: str = "", key_command: str = "") -> None:
    """Use an environment of a colleague.

    The passwords of other nodes are not overwritten.
    """
    from redis_ha.encryption import Key
    from redis_ha.operations import secrets_export

    if not file:
        raise RedisHaError(f"name a file: `{CMD} secrets.import FILE --key FILE`")
    with environment.changing(only_here=True):
        names = secrets_export.take_over(
            environment, Path(file).expanduser(), Key(key, key_command)
        )
    say(f"{environment.folder}: {', '.join(names)}")


TASKS = {"rotate": rotate, "export": export, "import": import_}
