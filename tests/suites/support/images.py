"""Docker images of machines that are not nodes."""

from contextlib import closing

import docker

from redis_ha import proc
from redis_ha.providers import docker_image
from tests import servers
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


def with_runtime(base: str, name: str, version: str, programs: str) -> str:
    """Add a language's runtime to an image, in place of its official image; return the tag."""
    tag = f"{base}-{name}{version}"
    arguments = {"BASE_IMAGE": base, "NAME": name, "PROGRAMS": programs}
    proc.run(
        *("docker", "build", "--quiet", f"--tag={tag}"),
        *(f"--build-arg={key}={value}" for key, value in arguments.items()),
        *(f"--file={FILES}/hosts/runtime.Dockerfile", str(servers.runtime(name, version))),
        timeout_s=600,
    )
    return tag


def with_python(base: str) -> str:
    return with_runtime(base, "python", servers.PYTHON, "python3")
