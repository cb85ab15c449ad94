"""Requests to the console, as its page sends them."""

import json
import urllib.error
import urllib.request

from redis_ha.nodes.environment import Environment
from redis_ha.optional.commander import service as commander_service


def run_command(environment: Environment, url: str, command: str) -> str:
    """Sign in, and send a Redis command like the command line of the page."""
    user, password = commander_service.settings(environment).user, environment.secrets["commander"]
    token = json.loads(post(f"{url}signin", {"username": user, "password": password}, ""))
    path = f"apiv1/exec/{connection_id(environment)}"
    return post(url + path, {"cmd": command}, token["bearerToken"])


def connection_id(environment: Environment) -> str:
    first = environment.sentinel_nodes[0]
    where = f"{first.address}:{first.spec.sentinels[0]}"
    return f"S:{where}:{environment.topology.sentinel.master_name}-0"


def post(url: str, data: dict[str, str], token: str) -> str:
    headers = {"Content-Type": "application/json", "Authorization": f"Bearer {token}"}
    request = urllib.request.Request(url, json.dumps(data).encode(), headers)
    try:
        with urllib.request.urlopen(request, timeout=10) as answer:
            return str(answer.read().decode())
    except urllib.error.HTTPError as error:
        with error:
            return error.read().decode()
