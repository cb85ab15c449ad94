"""The guards of earlier releases, which run beside new ones during an upgrade."""

import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager

from redis_ha.places import PROJECT
from redis_ha.roles.guard import PACKAGE
from tests.soak.nodes import GUARD, Nodes

RELEASES = {
    "0.6.0": "f478fc61d6d9c3a7295dfa4b28466be58eb190af",
    "0.7.0": "f7bfd72a029ca6bdb90c62c8b4ff6dc6d8eeddda",
    "0.8.0": "d2b8be6bb08d041c1f15a6cf91b1467b52be69fa",
    "0.9.0": "cbc22b4a7bae32cedbe6907308a25d7c373d5619",
    "0.10.0": "53981d3879b55f8d93fb5a188e5ab8ddb65f3950",
}


@contextmanager
def former_guards(nodes: Nodes, names: list[str], release: str) -> Iterator[None]:
    """Run the guard of a former release on these nodes."""
    command = ("git", "-C", PROJECT, "archive", f"{RELEASES[release]}:redis_ha/guard")
    archive = subprocess.run(command, check=True, capture_output=True).stdout
    packages = [nodes.folder / name / PACKAGE.lstrip("/") for name in names]
    nodes.kill(names, GUARD)
    for package in packages:
        package.rename(package.with_suffix(".new"))
        package.mkdir()
        subprocess.run(("tar", "-x", "-C", package), input=archive, check=True)
    nodes.start(names, GUARD)
    try:
        yield
    finally:
        nodes.kill(names, GUARD)
        for package in packages:
            shutil.rmtree(package)
            package.with_suffix(".new").rename(package)
        nodes.start(names, GUARD)
