"""Docker images of machines that are not nodes."""

from contextlib import closing

import docker

from redis_ha.providers import docker_image
from tests.suites.support import FILES


def build(name: str, base: str) -> str:
    """Build `files/hosts/NAME.Dockerfile` on a base image; return the tag."""
    tag = f"redis-ha-test:{name}-{base.rpartition(':')[2]}"
    files = docker_image._build_context()
    files["Dockerfile"] = (FILES / f"hosts/{name}.Dockerfile").read_bytes()
    with closing(docker.from_env()) as client:
        docker_image._ensure_base(client, print, base)
        docker_image._build_image(client, tag, files, base, {"BASE_IMAGE": base})
    return tag
