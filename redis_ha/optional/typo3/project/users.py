"""The users of a drill on the copy of a project: an editor with pages of its own, and a visitor."""

import json
from contextlib import suppress
from dataclasses import dataclass
from functools import partial

from redis_ha.errors import RedisHaError
from redis_ha.nodes import Node
from redis_ha.nodes.environment import Environment
from redis_ha.optional.typo3 import role as typo3_role
from redis_ha.optional.web import role as web_role
from redis_ha.optional.web import service as web_service
from redis_ha.text import last_line

PROGRAM = f"{web_role.PROGRAM}/bin/typo3-drill.php"
TIMEOUT_S = 60


@dataclass(frozen=True)
class ProjectUsers:
    """Users that exist until the command ends.

    Args:
        first_record: the uid of the first text that the editor changes.
        cookies: one for each of the visitor's sessions.
    """

    first_record: int
    cookies: tuple[str, ...]


def add_users(environment: Environment, node: Node) -> ProjectUsers:
    """Add the users and their pages to the site, replacing any from an earlier drill.

    Raises:
        RedisHaError: TYPO3 refuses them.
    """
    environment.at_end[f"users on {node.name}"] = partial(_remove, node)
    password = environment.secrets[typo3_role.EDITOR]
    result = node.feed(password, *_command(node, "add"), sudo=True, timeout_s=TIMEOUT_S)
    try:
        added = json.loads(result.stdout)
    except ValueError:
        reason = last_line(result.stderr or result.stdout)
        raise RedisHaError(f"{node.name}: cannot add an editor and a visitor: {reason}") from None
    return ProjectUsers(added["first"], tuple(added["cookies"]))


def _command(node: Node, action: str) -> tuple[str, ...]:
    """Return the command by which root runs the program with the account of the site."""
    program = (web_service.php(node), PROGRAM, web_role.SITE, action)
    return ("runuser", "-u", web_role.ACCOUNT, "--", *program)


def _remove(node: Node) -> None:
    """Run the program that removes the users. If the node is gone, the next drill removes them."""
    with suppress(RedisHaError):
        node.feed("\n", *_command(node, "remove"), sudo=True, timeout_s=TIMEOUT_S)
