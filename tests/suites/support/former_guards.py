"""The guards of earlier releases, which run beside new ones during an upgrade."""

import shutil
from collections.abc import Iterator
from contextlib import contextmanager

from redis_ha.roles.guard import PACKAGE
from tests.earlier_releases import check_out
from tests.soak.nodes import GUARD, Nodes


@contextmanager
def former_guards(nodes: Nodes, names: list[str], release: str) -> Iterator[None]:
    """Run the guard of a former release on these nodes."""
    packages = [nodes.folder / name / PACKAGE.lstrip("/") for name in names]
    nodes.kill(names, GUARD)
    for package in packages:
        package.rename(package.with_suffix(".new"))
        check_out(release, package, below="redis_ha/guard")
    nodes.start(names, GUARD)
    try:
        yield
    finally:
        nodes.kill(names, GUARD)
        for package in packages:
            shutil.rmtree(package)
            package.with_suffix(".new").rename(package)
        nodes.start(names, GUARD)
