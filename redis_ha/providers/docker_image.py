"""Builds the image of Docker nodes when its content has changed."""

from collections.abc import Sequence
from hashlib import sha256

import docker
from docker.errors import APIError, BuildError, DockerException, ImageNotFound

from redis_ha import proc, templates
from redis_ha.archive import Entry, tar
from redis_ha.errors import ProviderError
from redis_ha.providers import Log, ssh_keys
from redis_ha.providers.docker_engine import BASE_SYSTEM
from redis_ha.templates import PROJECT

CONTEXT = PROJECT / "docker" / "node"
ROLE_DOCKERFILE = PROJECT / "docker" / "role" / "Dockerfile"
IMAGE_NAME = "redis-ha-node"


def ensure_image(
    client: docker.DockerClient, log: Log, base: str, scripts: Sequence[str] = ()
) -> str:
    """Return the name of the node image; build it if it does not exist.

    Args:
        base: the base image.
        scripts: provision scripts of roles, which run during the build.

    Raises:
        ProviderError: the build failed.
    """
    files = _build_context()
    plain = _image_tag(files, base)
    if not _is_present(client, plain):
        _ensure_base(client, log, base)
        log(f"building the node image {plain}")
        _build_image(client, plain, files, base, {"BASE_IMAGE": base})
    if not scripts:
        return plain
    names = " ".join(scripts)
    files = {"Dockerfile": ROLE_DOCKERFILE.read_bytes(), **templates.scripts(*scripts)}
    tag = _image_tag(files, plain, names)
    if not _is_present(client, tag):
        role_names = ", ".join(script.split("/")[1] for script in scripts)
        log(f"building the node image {tag}: {role_names}")
        _build_image(client, tag, files, base, {"NODE_IMAGE": plain, "SCRIPTS": names})
    return tag


def _image_tag(files: dict[str, bytes], *parameters: str) -> str:
    digest = sha256("\0".join(parameters).encode())
    for name, content in sorted(files.items()):
        digest.update(f"{name}\0{len(content)}\0".encode() + content)
    return f"{IMAGE_NAME}:{digest.hexdigest()[:12]}"


def _is_present(client: docker.DockerClient, name: str) -> bool:
    try:
        client.images.get(name)
    except ImageNotFound:
        return False
    return True


def _ensure_base(client: docker.DockerClient, log: Log, base: str) -> None:
    """Pull the base image if it is missing; if that fails, build it from packages."""
    if _is_present(client, base):
        return
    log(f"pulling {base}")
    try:
        client.images.pull(base)
    except (DockerException, OSError):
        log(f"cannot pull {base}: building it from the distribution's packages")
        proc.run(str(PROJECT / "docker" / "base-image.sh"), base, timeout_s=900)


def _build_image(
    client: docker.DockerClient,
    tag: str,
    files: dict[str, bytes],
    base: str,
    arguments: dict[str, str],
) -> None:
    try:
        client.images.build(
            fileobj=tar(
                {
                    name: Entry(content, 0o755 if name.endswith(".sh") else 0o644)
                    for name, content in files.items()
                }
            ),
            custom_context=True,
            tag=tag,
            buildargs=arguments,
            labels={BASE_SYSTEM: base},
            rm=True,
            forcerm=True,
        )
    except BuildError as error:
        lines = [str(entry.get("stream", "")).strip() for entry in error.build_log]
        tail = " | ".join([line for line in lines if line][-3:])
        raise ProviderError(f"cannot build the node image: {error.msg}: {tail}") from None
    except APIError as error:
        raise ProviderError(f"cannot build the node image: {error.explanation}") from None


def _build_context() -> dict[str, bytes]:
    """Return the files of the build context, with the CA bundle of this machine."""
    files = {
        str(path.relative_to(CONTEXT)): path.read_bytes()
        for path in CONTEXT.rglob("*")
        if path.is_file() and path.name != "host.crt"
    }
    if bundle := ssh_keys.certificate_bundle():
        files["ca/host.crt"] = bundle.read_bytes()
    return files
