"""Read the settings of a TYPO3 site with its own PHP: here, on a node, in a container, over SSH.

PHP gets the program on standard input, so nothing is copied to the site.
"""

import base64
import json
import shlex
from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from redis_ha import proc
from redis_ha.errors import CommandFailed, ProviderError, RedisHaError, Unreachable
from redis_ha.nodes import Node
from redis_ha.optional.typo3.check import site
from redis_ha.optional.typo3.check import variables as site_variables
from redis_ha.optional.typo3.check.site import Site, SshLocation
from redis_ha.optional.typo3.check.variables import Container
from redis_ha.optional.web import service as web_service
from redis_ha.optional.web.role import ACCOUNT, SITE
from redis_ha.proc import Result
from redis_ha.templates import PROJECT
from redis_ha.text import shorten

PROGRAM = PROJECT / "php" / "carried" / "typo3-settings.php"
CLASSES = PROJECT / "php" / "src" / "Typo3"
CLASSES_MARK, VALUES_MARK = "@CLASSES@", "@GIVEN@"
PLATFORM = "Composer detected issues in your platform"
BEGUN = "redis-ha: PHP reads"
"""The program prints this first on standard error. Later errors do not come from SSH."""
READ_S = 60
"""The timeout for the settings and the connections to all servers in them."""
CONNECT_TIMEOUT_S = 10
DOCKER_TIMEOUT_S = 10
SSH_COMMAND = (
    *("ssh", "-T", "-a", "-x", "-o", "BatchMode=yes", "-o", f"ConnectTimeout={CONNECT_TIMEOUT_S}"),
    *("-o", "ClearAllForwardings=yes", "-o", "RemoteCommand=none"),
)
"""Uses the SSH configuration of the current user, and asks for no password."""
SSH_ERROR = 255
"""The exit status of OpenSSH for its own errors."""


@dataclass(frozen=True)
class Php:
    """The PHP that runs a site's settings.

    Args:
        command: its name or path, also with arguments.
        variables: the environment variables of the site; None is an unknown value.
    """

    command: str = "php"
    variables: Mapping[str, str | None] = field(default_factory=dict)

    @property
    def known_variables(self) -> dict[str, str]:
        """Return the variables with a known value."""
        return {name: value for name, value in self.variables.items() if value is not None}

    @property
    def args(self) -> tuple[str, ...]:
        """Return the command as a list of arguments.

        Raises:
            RedisHaError: a quote is not closed.
        """
        try:
            return tuple(shlex.split(self.command))
        except ValueError as error:
            raise RedisHaError(f"--php {shorten(self.command)}: {error}") from error


def local_php(folder: Path, php: Php = Php()) -> Site:
    """Return the settings of a site on this machine, and the state of the servers in them.

    Raises:
        RedisHaError: the folder contains no site, or its settings cause an error.
        ProviderError: PHP is not installed here.
    """
    return _read("", (*php.args, "--", str(folder)), php)


def php_on_node(node: Node, php: Php = Php()) -> Site:
    """Return the settings of the environment's site.

    Raises:
        RedisHaError: as for `local_php`.
        Unreachable: the node does not accept commands.
    """
    account = ("runuser", "-u", ACCOUNT, "--") if node.is_machine else ()
    argv = php.args if php.command != Php.command else (web_service.php(node),)
    return _read(f"{node.name}: ", (*account, *argv, "--", node.path(SITE)), php, node)


def php_over_ssh(location: SshLocation, php: Php = Php()) -> Site:
    """Return the settings of a site on another machine.

    Raises:
        RedisHaError: as for `local_php`.
        ProviderError: PHP is not installed there.
        Unreachable: a login without a password is not possible.
    """
    user = ("-l", location.user) if location.user else ()
    port = ("-p", str(location.port)) if location.port else ()
    command = shlex.join((*php.args, "--", location.folder))
    ssh = (*SSH_COMMAND, *user, *port, "--", location.host, command)
    return _read(f"{location}: ", ssh, php)


def php_in_container(container: Container, php: Php = Php()) -> Site:
    """Return the settings of a site in a Docker container of this machine.

    Raises:
        RedisHaError: as for `local_php`.
        ProviderError: the container is not running, or has no PHP.
    """
    command = (*site_variables.EXEC, container.name, *php.args, "--", container.folder)
    return _read(f"{container.name}: ", command, php)


def environment_of(container: Container) -> dict[str, str]:
    """Return the environment variables of a container, which may be stopped.

    Raises:
        CommandFailed: there is no such container.
        ProviderError: Docker is not installed here.
    """
    result = proc.run(
        *site_variables.INSPECT, container.name, where=container.name, timeout_s=DOCKER_TIMEOUT_S
    )
    pairs = (pair.partition("=") for pair in json.loads(result.stdout) or ())
    return {name: value for name, _, value in pairs}


def is_container_running(container: Container) -> bool:
    """Return True if a container is running."""
    try:
        return proc.run(*site_variables.EXEC, container.name, "true", timeout_s=DOCKER_TIMEOUT_S).ok
    except (CommandFailed, ProviderError):
        return False


def site_program(
    variables: Mapping[str, str] | None = None, marks: Mapping[str, int] | None = None
) -> str:
    """Return the PHP program as one string, with its classes and the variables to set."""
    classes = {
        f"RedisHa\\Typo3\\{path.stem}": path.read_text(encoding="utf-8")
        for path in sorted(CLASSES.glob("*.php"))
    }
    text = PROGRAM.read_text(encoding="utf-8").replace(CLASSES_MARK, _pack(classes))
    values = {"variables": dict(variables or {}), "marks": dict(marks or {})}
    return text.replace(VALUES_MARK, _pack(values))


def _pack(content: object) -> str:
    return base64.b64encode(json.dumps(content).encode()).decode()


def _read(prefix: str, argv: tuple[str, ...], php: Php, node: Node | None = None) -> Site:
    """Read a site. If variables are missing, read it again to find the options that need them.

    Args:
        prefix: the start of error messages.
        argv: the command that runs PHP.
        node: where root runs the command; None for this machine.
    """
    variables = php.known_variables
    plain = _run_php(prefix, argv, site_program(variables), node)
    if not (marks := site_variables.mark_missing(plain, php.variables)):
        return plain
    try:
        marked = _run_php(prefix, argv, site_program(variables, marks), node)
    except RedisHaError:  # the settings fail with a number for some variable
        return plain
    return site_variables.join_missing(plain, marked)


def _run_php(prefix: str, argv: tuple[str, ...], program: str, node: Node | None) -> Site:
    if node:
        result = node.feed(program, *argv, sudo=True, timeout_s=READ_S)
    else:
        result = proc.run(*argv, input_text=program, check=False, timeout_s=READ_S)
    return site.read_site(_report(prefix, argv, result))


def _report(prefix: str, argv: tuple[str, ...], result: Result) -> dict[str, Any]:
    if BEGUN not in result.stderr:
        reason = (result.stderr.strip().splitlines() or [f"status {result.status}"])[-1].strip()
        if result.status == SSH_ERROR:
            raise Unreachable(f"{prefix}SSH failed: {reason}")
        raise ProviderError(f"{prefix}PHP does not start: {reason}")
    report = _last_line(result.stdout)
    if report is None:
        output = result.stderr.replace(BEGUN, "").strip() or result.stdout.strip()
        reason = shorten(output) or f"status {result.status}"
        hint = "; select the PHP of the site with `--php`" if PLATFORM in output else ""
        raise ProviderError(
            f"{prefix}{argv[-1]}: PHP fails while reading the settings: {reason}{hint}"
        )
    if "error" in report:
        raise RedisHaError(f"{prefix}{report['error']}")
    return report


def _last_line(output: str) -> dict[str, Any] | None:
    """Return the JSON object in the last line; a login shell may print lines before it."""
    try:
        report = json.loads((output.splitlines() or [""])[-1])
    except ValueError:
        return None
    return report if isinstance(report, dict) else None
