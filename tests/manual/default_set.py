"""The nodes of the inventory `default` as local processes, for a reader of the manual."""

import os
import shlex
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from redis_ha import npm
from redis_ha.optional.commander.provision import ensure_package
from redis_ha.places import PROJECT
from tests.contract.places import copy_checkout
from tests.manual.reader import INV, Reader, Step, reading
from tests.suites.support.tmux import Tmux, private_server


@contextmanager
def default_set(folder: Path, network: str) -> Iterator[tuple[Reader, Tmux]]:
    """Run `up` in a new checkout; yield its shell and its tmux server.

    Args:
        network: in place of the shipped one, which may be in use.
    """
    copy_checkout(folder)
    shutil.copytree(PROJECT / "php", folder / "php", symlinks=True)
    cache = folder / npm.CACHE.relative_to(PROJECT)
    cache.mkdir(parents=True)
    shutil.copy(ensure_package(print).path, cache)  # build the console only once
    inventory = folder / "inventories/default.toml"
    inventory.write_text(inventory.read_text().replace("127.0.0.0/24", network))
    with private_server() as tmux, reading(folder, INV, os.environ["PATH"]) as reader:
        variables = {**tmux.variables, "INVOKE_PROVIDER": "local"}
        reader.follow(Step(f"export {shlex.join(map('='.join, variables.items()))}"))
        try:
            reader.follow(Step("./inv up"))
            yield reader, tmux
        finally:
            reader.follow(Step("./inv down --purge"))
