"""The boxes of Vagrant: which one an inventory gets, and building our own."""

import json
import os
import shutil
from collections.abc import Iterator
from dataclasses import dataclass
from hashlib import sha256
from pathlib import Path, PurePosixPath
from urllib.parse import urlsplit

from redis_ha import proc, state
from redis_ha.errors import CommandFailed, ProviderError
from redis_ha.inventory.networks import Vagrant
from redis_ha.places import ROOT_CMD, WORKSPACE, ignore_in_git
from redis_ha.providers import Log, ssh_keys
from redis_ha.templates import PROJECT
from redis_ha.text import last_line


@dataclass(frozen=True)
class BoxImage:
    """A box, the disk image of machines.

    Args:
        version: empty for the newest.
        url: where Vagrant downloads a missing box: a catalogue of versions, or the box's file.
            Without one, Vagrant asks its registry.
        checksum: the SHA-256 of that file; a catalogue has its own.
    """

    name: str
    version: str = ""
    url: str = ""
    checksum: str = ""

    @property
    def is_own_build(self) -> bool:
        """Return True if it comes from `build`. Boxes of earlier releases have no catalogue."""
        return self.name == OWN_NAME and bool(self.url)


ENTERPRISE_LINUX = BoxImage(
    "almalinux/9", "9.8.20261102", "https://vagrant.almalinux.org/almalinux/9"
)
REGISTRY_BOXES = {
    ("debian-13", "virtualbox"): BoxImage("bento/debian-13", "202510.26.0"),
    ("debian-13", "libvirt"): BoxImage("debian/trixie64", "13.20260519.1"),
    ("enterprise-linux-9", "virtualbox"): BoxImage("almalinux/9", "9.5.20241203"),
    ("enterprise-linux-9", "libvirt"): BoxImage("almalinux/9", "9.5.20241203"),
}
"""The boxes that earlier releases have downloaded. They are used if Vagrant still has them."""

OWN_NAME = "redis-ha/debian-13"
OWN_SYSTEM, SUITE, RELEASE = "debian-13", "trixie", "13"
HYPERVISORS = ("libvirt", "virtualbox")
BUILD_SCRIPT = PROJECT / "vagrant" / "box" / "build.sh"
SOURCES = ("vagrant/box", "provision/engine/bootstrap.sh", "docker/node/rootfs/etc")
"""The files that determine the content of our box."""
BUILD_S = 1200
CATALOGUE = "catalogue.json"


def choose(settings: Vagrant, hypervisor: str) -> BoxImage:
    """Return the box for new machines; prefer one that is on this machine.

    Raises:
        ProviderError: a variable points to a missing CA bundle.
    """
    if settings.box:
        return _named_box(settings)
    default = own_box() if settings.system == OWN_SYSTEM else ENTERPRISE_LINUX
    candidates = [default, REGISTRY_BOXES[settings.system, hypervisor]]
    if default.name == OWN_NAME and os.geteuid() != 0:
        # This user cannot build. Root's build has another version if root has another CA bundle.
        candidates += [*(_own(folder.name) for folder in _builds()), BoxImage(OWN_NAME)]
    return next((box for box in candidates if is_present(box, hypervisor)), default)


def _named_box(settings: Vagrant) -> BoxImage:
    """Return the box of `vagrant.box`: a file, a catalogue, or a name."""
    if checksum := settings.box_checksum.lower().removeprefix("sha256:"):
        url = settings.box if settings.has_url else _file_of(settings).as_uri()
        # Vagrant keeps a box by its name, so another file needs another name.
        return BoxImage(f"redis-ha/box-{checksum[:12]}", url=url, checksum=checksum)
    if settings.has_url:
        # Vagrant requires the name in the catalogue. By convention, the URL ends with that name.
        path = PurePosixPath(urlsplit(settings.box).path.removesuffix(".json"))
        return BoxImage(f"{path.parent.name}/{path.name}", settings.box_version, settings.box)
    return BoxImage(settings.box, settings.box_version)


def _file_of(settings: Vagrant) -> Path:
    return WORKSPACE / Path(settings.box).expanduser()


def is_present(box: BoxImage, hypervisor: str) -> bool:
    """Return True if Vagrant has a box, or it has been built here."""
    is_built = box.name == OWN_NAME and _build_folder(box.version) in _builds()
    return is_built or any(_installed_files(box, f"{hypervisor}/metadata.json"))


def needs_build(box: BoxImage, hypervisor: str) -> bool:
    """Return True if a box is ours, and has yet to be built."""
    return box.name == OWN_NAME and not is_present(box, hypervisor)


def kernels() -> list[Path]:
    """Return kernels for the test of KVM, our box's first."""
    return [
        *(folder / "vmlinuz" for folder in _builds()),
        *_installed_files(BoxImage(OWN_NAME), "libvirt/vmlinuz"),
        *sorted(Path("/boot").glob("vmlinuz-*"), reverse=True),
    ]


def _installed_files(box: BoxImage, name: str) -> Iterator[Path]:
    """Return this file of each copy that Vagrant has of a box."""
    home = Path(os.environ.get("VAGRANT_HOME", Path.home() / ".vagrant.d"))
    folder = home / "boxes" / box.name.replace("/", "-VAGRANTSLASH-")
    return folder.glob(f"{box.version or '*'}/**/{name}")


def own_box() -> BoxImage:
    """Return the box that `build` builds; its version is a hash of the sources."""
    digest = sha256()
    for path in sorted(_sources()):
        digest.update(f"{path.relative_to(PROJECT)}\0".encode() + path.read_bytes())
    if bundle := ssh_keys.certificate_bundle():
        digest.update(bundle.read_bytes())
    return _own(f"{RELEASE}.0.{int(digest.hexdigest()[:8], 16)}")


def _sources() -> Iterator[Path]:
    for name in SOURCES:
        path = PROJECT / name
        yield from [path] if path.is_file() else filter(Path.is_file, path.rglob("*"))


def _own(version: str) -> BoxImage:
    return BoxImage(OWN_NAME, version, (_build_folder(version) / CATALOGUE).as_uri())


def _build_folder(version: str) -> Path:
    """Return the folder of a build. It is not in Vagrant's home, because root has another one."""
    return state.STATE / ".boxes" / version


def _builds() -> list[Path]:
    return [path.parent for path in _build_folder("").glob(f"*/{CATALOGUE}")]


def build(log: Log) -> BoxImage:
    """Build our box for both hypervisors unless it has been built, and delete earlier builds.

    Raises:
        ProviderError: the build failed.
    """
    box = own_box()
    folder = _build_folder(box.version)
    if folder not in _builds():
        if os.geteuid() != 0:
            raise ProviderError(f"building the Debian box needs root, once: {ROOT_CMD} vagrant.box")
        log(f"building the box {box.name} from Debian's packages; that takes about two minutes")
        _run_build(folder, log)
    _write_catalogue(box)
    for earlier in set(folder.parent.iterdir()) - {folder}:
        shutil.rmtree(earlier)
    return box


def _run_build(folder: Path, log: Log) -> None:
    state.STATE.mkdir(mode=state.PRIVATE, exist_ok=True)
    ignore_in_git(state.STATE, "*")
    folder.parent.mkdir(exist_ok=True)
    shutil.rmtree(folder, ignore_errors=True)  # left by an interrupted build
    bundle = ssh_keys.certificate_bundle()
    variables = {**os.environ, "BOX_CA_BUNDLE": str(bundle or "")}
    command = ("bash", str(BUILD_SCRIPT), SUITE, str(folder))
    try:
        proc.run(*command, env=variables, on_line=log, timeout_s=BUILD_S)
    except CommandFailed as error:
        raise ProviderError(f"cannot build the box: {last_line(error.output)}") from None


def _write_catalogue(box: BoxImage) -> None:
    """Write the file from which Vagrant adds our box. Only a catalogue gives a box its version."""
    folder = _build_folder(box.version)
    providers = [{"name": name, "url": (folder / f"{name}.box").as_uri()} for name in HYPERVISORS]
    catalogue = {"name": box.name, "versions": [{"version": box.version, "providers": providers}]}
    state.write_private(folder / CATALOGUE, json.dumps(catalogue, indent=2))
