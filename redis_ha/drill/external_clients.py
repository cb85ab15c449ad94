"""Third-party client libraries in a drill, run on this machine or on the web node."""

import json
import shutil
import sys
import tempfile
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, field
from pathlib import Path
from types import MappingProxyType

from redis_ha import npm, proc, tool
from redis_ha.drill import hooks
from redis_ha.drill.clients import ClientSettings, client_settings
from redis_ha.errors import CommandFailed, RedisHaError
from redis_ha.nodes.environment import Environment
from redis_ha.roles import WEB
from redis_ha.templates import PROJECT
from redis_ha.text import last_line

RATE_PER_S = 50.0
"""Writes per second of each client, whatever the load of the others."""
PYTHON, NODE, PHP = "redis-py", "ioredis", "phpredis"
"""Names of the libraries."""
DETECTOR = "failoverDetector"
"""With this option ioredis subscribes to the Sentinels. If one announces another master while
ioredis connects, the client never recovers (`Connection is closed`). Seen in 5.6, 5.11 and 6.0."""


@dataclass(frozen=True)
class ExternalClientKind:
    """A library with options.

    Args:
        options: its options besides the connection; empty for its defaults.
    """

    library: str
    options: Mapping[str, object] = field(default_factory=dict)


EXTERNAL_KINDS: Mapping[str, ExternalClientKind] = MappingProxyType(
    {
        "redis-py": ExternalClientKind(PYTHON),
        "redis-py-timeout": ExternalClientKind(PYTHON, {"socket_timeout": 0.5}),
        "ioredis": ExternalClientKind(NODE),
        "ioredis-timeout": ExternalClientKind(NODE, {"commandTimeout": 500}),
        "ioredis-detector": ExternalClientKind(NODE, {DETECTOR: True}),
        "ioredis-both": ExternalClientKind(NODE, {"commandTimeout": 500, DETECTOR: True}),
        "phpredis": ExternalClientKind(PHP),
    }
)
"""By the names in histories, records and on the command line."""


@dataclass(frozen=True)
class ExternalClient:
    """The configuration of one client.

    Args:
        kind: a key of `EXTERNAL_KINDS`.
        command: runs its program, from this machine.
    """

    kind: str
    command: tuple[str, ...]
    settings: ClientSettings

    @property
    def name(self) -> str:
        return self.kind

    @property
    def servers(self) -> dict[str, str]:
        """Return the name of every Redis by address."""
        return self.settings.names

    def config_line(self, prefix: str) -> str:
        """Return its configuration as JSON in one line.

        It contains passwords, so it is sent to the program through a pipe.
        """
        config = {
            **asdict(self.settings),
            "servers": self.servers,
            "rate_per_s": RATE_PER_S,
            "client": f"{self.kind}-1",
            "prefix": prefix,
            "options": EXTERNAL_KINDS[self.kind].options,
        }
        return json.dumps(config)


CLIENT_FOLDER = PROJECT / "clients"
RECIPE = CLIENT_FOLDER / "ioredis"
VERSION_TIMEOUT_S = 30


def external_clients(
    environment: Environment, kinds: Collection[str]
) -> tuple[ExternalClient, ...]:
    """Return the configurations of the third-party clients among these kinds.

    Raises:
        RedisHaError: a program or node is missing for one of them.
    """
    settings = client_settings(environment)
    return tuple(
        ExternalClient(kind, _client_command(environment, kind), settings)
        for kind in EXTERNAL_KINDS
        if kind in kinds
    )


def client_versions(environment: Environment, kinds: Collection[str]) -> dict[str, str]:
    """Return the version of the library and its runtime for each third-party kind.

    Raises:
        RedisHaError: a program or node is missing for one of them.
    """
    return {kind: _client_version(environment, kind) for kind in EXTERNAL_KINDS if kind in kinds}


def _client_version(environment: Environment, kind: str) -> str:
    command = _client_command(environment, kind, "--about")
    try:
        output = proc.run(*command, timeout_s=VERSION_TIMEOUT_S).stdout
        versions = json.loads(last_line(output))
    except CommandFailed as error:
        reason = last_line(error.output)
        raise RedisHaError(f"--clients: {kind}: {reason}") from None
    return f"{versions['client']}, {versions['runtime']}"


def _client_command(environment: Environment, kind: str, *flags: str) -> tuple[str, ...]:
    """Return the command that runs the program of a client, from this machine."""
    try:
        library = EXTERNAL_KINDS[kind].library
        if library == PYTHON:
            return (sys.executable, str(CLIENT_FOLDER / "redis_py" / "writer.py"), *flags)
        if library == NODE:
            return (_find_node_js(), str(_client_package() / "writer.mjs"), *flags)
        return _php_command(environment, *flags)
    except RedisHaError as error:
        raise RedisHaError(f"--clients: {kind}: {error}") from None


def _find_node_js() -> str:
    if program := tool.locate("node"):
        return program
    raise RedisHaError("Node.js is not installed on this machine; install version 26, with npm")


def _php_command(environment: Environment, *flags: str) -> tuple[str, ...]:
    nodes = environment.nodes_with(WEB)
    if not nodes:
        raise RedisHaError(f"no node of `{environment.topology.name}` has the role `{WEB}`")
    return hooks.PHP_COMMAND.required_of(WEB)(nodes[0], "writer.php", flags)


def _client_package() -> Path:
    """Return a folder with the ioredis client and its dependencies, installed once.

    Raises:
        ProviderError: npm fails.
    """
    name = f"{NODE}-{npm.locked_version(RECIPE, NODE)}-{npm.recipe_digest(RECIPE)[:12]}"
    folder = npm.CACHE / name
    if not folder.exists():
        npm.CACHE.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=npm.CACHE) as temporary:
            draft = Path(temporary, name)
            shutil.copytree(RECIPE, draft, ignore=shutil.ignore_patterns("node_modules"))
            npm.install(draft, NODE)
            with suppress(OSError):  # another command was quicker
                draft.rename(folder)
    return folder
