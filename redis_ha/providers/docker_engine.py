"""Find the Docker engine and Docker Compose, or explain why they cannot be used."""

import json
import os
import pwd
import re
import socket
from contextlib import closing, suppress
from dataclasses import dataclass
from hashlib import sha256
from http import HTTPStatus
from http.client import HTTPConnection, HTTPException
from pathlib import Path
from typing import Any
from urllib.parse import quote

from redis_ha import proc
from redis_ha.errors import ProviderError, RedisHaError
from redis_ha.places import ROOT_CMD

USUAL_SOCKET = "unix:///var/run/docker.sock"
DEFAULT_CONTEXT = "default"
"""The context that uses DOCKER_HOST, or the usual socket without it."""


def context_address() -> str:
    """Return the address of the engine: from DOCKER_HOST or the current Docker context."""
    if address := os.environ.get("DOCKER_HOST"):
        return address
    folder = Path(os.environ.get("DOCKER_CONFIG") or "~/.docker").expanduser()
    configured = _read_json(folder / "config.json").get("currentContext")
    context = str(os.environ.get("DOCKER_CONTEXT") or configured or DEFAULT_CONTEXT)
    if context == DEFAULT_CONTEXT:
        return USUAL_SOCKET
    meta = folder / "contexts" / "meta" / sha256(context.encode()).hexdigest() / "meta.json"
    endpoints = _read_json(meta).get("Endpoints", {})
    return str(endpoints.get("docker", {}).get("Host") or f"context {context}")


def _read_json(file: Path) -> dict[str, Any]:
    """Return the object in a JSON file, an empty one if there is none."""
    try:
        return _parse_object(file.read_bytes())
    except OSError:
        return {}


def _parse_object(text: bytes) -> dict[str, Any]:
    try:
        value = json.loads(text)
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}


INSTALL = f"{ROOT_CMD} engine.install"
UNIX = "unix://"
DESKTOP = "Docker Desktop"
SELECTING_VARIABLES = ("DOCKER_HOST", "DOCKER_CONTEXT")
"""They take precedence over the current context."""
OLDEST_COMPOSE = (2, 15)
"""The first version with the option `cgroup`, which nodes need."""
TIMEOUT_S = 5
LIST_TIMEOUT_S = 60
"""A busy engine is slow to respond."""
WITHOUT_DOCKER = "`--provider local` needs no Docker"
GROUP = "docker"


@dataclass(frozen=True)
class Engine:
    """The Docker engine of this user.

    Args:
        problem: why it cannot be used, None if it can.
        fix: the command that fixes the problem.
    """

    socket: Path
    problem: str | None = None
    fix: str = ""

    @property
    def answers(self) -> bool:
        return self.problem is None

    @property
    def refusal(self) -> str:
        """Return the problem with its fix."""
        return f"{self.problem}: {self.fix}"


def find_engine() -> Engine:
    """Check the engine that the `docker` command uses."""
    address = context_address()
    path = Path(address.removeprefix(UNIX))
    if not address.startswith(UNIX):
        problem = f"the Docker engine of this user is not on this machine ({address})"
        return Engine(path, problem, _local_engine_fix())
    try:
        is_ok, _ = _get(path, "/_ping")
        if is_ok:
            return Engine(path, *_network_problem(path))
    except PermissionError:
        return _permission_problem(path)
    except OSError:  # the socket does not exist or has no listener
        pass
    return Engine(path, "no Docker engine answers", INSTALL)


def _local_engine_fix() -> str:
    """Return how to get an engine on this machine, and how to select it."""
    names = " ".join(name for name in SELECTING_VARIABLES if os.environ.get(name))
    select = f"unset {names}" if names else "docker context use default"
    return f"{INSTALL} installs a local one, `{select}` selects it"


def _network_problem(path: Path) -> tuple[str, str] | tuple[()]:
    """Return why this machine cannot reach the addresses of containers, with the fix."""
    try:
        info = _parse_object(_get(path, "/info")[1])
    except OSError:
        return ()
    if DESKTOP in str(info.get("OperatingSystem", "")):
        problem = f"{DESKTOP} runs containers in a virtual machine, their addresses are unreachable"
        return problem, _local_engine_fix()
    if any("rootless" in str(option) for option in info.get("SecurityOptions") or ()):
        problem = "the Docker engine is rootless: the addresses of its containers are unreachable"
        return problem, _local_engine_fix()
    return ()


def list_containers(label: str) -> list[dict[str, Any]]:
    """Return the containers with a label in the engine's own format, without the slow SDK.

    Raises:
        RedisHaError: the engine does not answer, or refuses.
    """
    filters = quote(json.dumps({"label": [label]}))
    path = Path(context_address().removeprefix(UNIX))
    try:
        is_ok, body = _get(path, f"/containers/json?all=1&filters={filters}", LIST_TIMEOUT_S)
    except OSError as error:
        raise engine_error(error.strerror or str(error)) from None
    if not is_ok:
        raise engine_error(str(_parse_object(body).get("message", "no list of containers")))
    containers: list[dict[str, Any]] = json.loads(body)
    return containers


def engine_error(reason: str) -> ProviderError:
    """Return the error of a request that failed, with a fix if no request can work."""
    engine = find_engine()
    problem = f"the Docker engine on {engine.socket}: {reason}"
    return ProviderError(f"{problem if engine.answers else engine.refusal}; {WITHOUT_DOCKER}")


def _get(path: Path, resource: str, timeout_s: float = TIMEOUT_S) -> tuple[bool, bytes]:
    """Return whether a request has succeeded, and the body of the response.

    Raises:
        OSError: there is no response.
    """
    with closing(HTTPConnection("docker")) as connection:
        connection.sock = socket.socket(socket.AF_UNIX)
        connection.sock.settimeout(timeout_s)
        connection.sock.connect(str(path))
        try:
            connection.request("GET", resource)
            with connection.getresponse() as response:
                return response.status == HTTPStatus.OK, response.read()
        except HTTPException:
            raise OSError("its response is not valid HTTP") from None


def compose_problem() -> str | None:
    """Return why Docker Compose cannot be used, None if it can."""
    try:
        version = compose_version()
    except RedisHaError:
        return "Docker Compose is missing"
    numbers = tuple(int(part) for part in re.findall(r"\d+", version)[:2])
    if numbers >= OLDEST_COMPOSE:
        return None
    return f"Docker Compose {version} is too old, 2.15 or newer is needed"


def compose_version() -> str:
    """Return the version of Docker Compose.

    Raises:
        RedisHaError: there is none.
    """
    return proc.run("docker", "compose", "version", "--short").stdout.strip()


def _permission_problem(path: Path) -> Engine:
    user = str(os.geteuid())
    with suppress(KeyError):  # a user id without a name
        user = pwd.getpwuid(os.geteuid()).pw_name
    group = GROUP
    with suppress(OSError, KeyError):  # an inaccessible directory, or a group id without a name
        group = GROUP if path.group() == "root" else path.group()
    fix = f"sudo usermod -aG {group} {user}, then log in again, or use sudo"
    return Engine(path, f"{user} may not open the Docker socket {path}", fix)


BASE_SYSTEM = "redis-ha.system"
"""The label with the name of the base image."""
