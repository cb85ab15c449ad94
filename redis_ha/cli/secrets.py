"""The tasks `secrets.rotate`, `secrets.export`, `secrets.import` and `secrets.recover`."""

from __future__ import annotations

from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

from redis_ha.cli import output
from redis_ha.cli.backup import KEY_OPTIONS
from redis_ha.cli.options import Option
from redis_ha.cli.output import note, progress, say
from redis_ha.cli.task import TaskGroup, environment_task, require_servers
from redis_ha.errors import CheckFailed, RedisHaError
from redis_ha.places import CMD

if TYPE_CHECKING:
    from redis_ha.nodes.environment import Environment
    from redis_ha.operations.rotation import Rotation


@environment_task(
    TaskGroup.CHANGE,
    help={
        "only": Option("the ACL user whose password changes", None, "all users", "USER"),
        "finish": "remove the old passwords of a pending rotation, even if clients still use them",
        "revoke": "after a leak: replace all valid passwords at once, and lock their clients out",
    },
)
def rotate(
    environment: Environment, only: str = "", finish: bool = False, revoke: bool = False
) -> None:
    """Change the passwords under load.

    Old and new passwords are valid until everything has the new ones.
    Exit status 1 if a client may still use an old one, which then stays valid;
    one request of that client may fail. On production servers, the old
    passwords of applications always stay until a second run.
    """
    from redis_ha.monitor import credentials
    from redis_ha.operations import rotation

    environment = require_servers(environment)
    run = rotation.revoke if revoke else partial(rotation.rotate, finish=finish)
    with environment.changing(), output.Steps() as steps:
        result = run(environment, only, steps.add, progress)
    credentials.report_outdated(environment, note)
    is_for_sites = result.waiting == {"app": [rotation.APPLICATIONS]}
    _show_rotation(result, rotation.without_installed_login(environment) if is_for_sites else None)


def _hand_out(others: list[str] | None) -> str:
    """Return who still needs the new passwords. `others` lacks the sites, which have them."""
    source = f"the new ones from `{CMD} connect env --no-cache`"
    if others is None:
        return f"give the clients {source}"
    if others:
        return f"the sites have the new ones; give the clients on {', '.join(others)} {source}"
    return "the sites have the new ones, and no other machine is connected; check the sites"


def _show_rotation(result: Rotation, others: list[str] | None = None) -> None:
    """Print which passwords were created and removed, and the next step.

    Raises:
        CheckFailed: old passwords are still valid.
    """
    say(f"new passwords: {', '.join(result.created) or 'none'}")
    say(f"old passwords removed: {', '.join(result.done) or 'none'}")
    if result.waiting:
        clients = "; ".join(f"{user}: {', '.join(at)}" for user, at in result.waiting.items())
        raise CheckFailed(
            f"clients may still use old passwords ({clients}), so these stay valid",
            fix=f"{_hand_out(others)}, then run `{CMD} "
            "secrets.rotate` again to remove the old ones. That run causes one failed request for "
            "each client that still uses an old one. Add --finish if these clients are idle or "
            "send a wrong password",
        )
    if result.created:
        say(f"`{CMD} connect env --no-cache` prints the new login for your applications")
    else:
        say(f"the current passwords stay valid; after a leak, run `{CMD} secrets.rotate --revoke`")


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
        raise RedisHaError(f"specify a file and a key: `{CMD} secrets.export FILE --recipient KEY`")
    with environment.changing(only_here=True):
        names = secrets_export.export(environment, Path(file).expanduser(), recipient)
    say(f"{file}: {', '.join(names)}; your colleague runs `{CMD} secrets.import`")


@environment_task(
    TaskGroup.CHANGE,
    help={
        "file": Option(
            "a file written by `secrets.export`", default="none, name one", value="FILE"
        ),
        "key": Option("the file with your private key", default="none", value="FILE"),
        "key_command": KEY_OPTIONS["key_command"],
    },
    words=("file",),
)
def import_(environment: Environment, file: str = "", key: str = "", key_command: str = "") -> None:
    """Import a colleague's passwords and keys.

    Never overwrites a newer state, or the passwords of other nodes.
    """
    from redis_ha.encryption import Key
    from redis_ha.operations import secrets_export

    if not file:
        raise RedisHaError(f"specify a file: `{CMD} secrets.import FILE --key FILE`")
    with environment.changing(only_here=True):
        names = secrets_export.take_over(
            environment, Path(file).expanduser(), Key(key, key_command)
        )
    say(f"{environment.folder}: {', '.join(names)}")


@environment_task(TaskGroup.RECOVER)
def recover(environment: Environment) -> None:
    """Rebuild a lost state folder from the servers.

    Clients keep their passwords and their CA. With ACL users the servers
    restart one at a time: writers wait until the master is back.
    Applies the inventory.
    """
    from redis_ha.monitor import credentials
    from redis_ha.operations import secrets_recovery

    environment.require_up(*environment.nodes)
    with environment.changing(is_owner=False), output.Steps() as steps:
        lost = secrets_recovery.recover(environment, steps.add, progress)
    note(steps.summary)
    credentials.report_outdated(environment, note)
    say(f"recovered: {environment.folder}; back it up with `{CMD} secrets.export`")
    if lost.kept:
        say(
            f"not recovered: the passwords of {', '.join(lost.kept)}. Each user has a new one, and "
            f"the lost one stays valid until `{CMD} secrets.rotate` removes it"
        )
    if lost.replaced:
        say(f"not recovered: the passwords {', '.join(lost.replaced)}. Only the new ones are valid")
    if lost.has_lost_ca:
        say(
            "not recovered: the key of the CA. The certificates stay valid; before a renewal or a "
            f"new node, `{CMD} certificates.renew --ca` switches to a new CA"
        )


TASKS = {"rotate": rotate, "export": export, "import": import_, "recover": recover}
