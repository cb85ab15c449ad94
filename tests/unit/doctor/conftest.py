"""The environment of the tests of `doctor`."""

from pathlib import Path

import pytest

from redis_ha.nodes.environment import Environment
from redis_ha.provision import files
from tests.unit.builders import NAMES, folders, make_folders


@pytest.fixture
def environment(tmp_path: Path) -> Environment:
    """Return nodes with the rendered files."""
    running = folders(tmp_path)
    make_folders(running)
    for name in NAMES:
        node = running.node(name)
        context = files.context_for(running, node, "redis1")
        for process, text in files.server_configs(context).items():
            Path(node.path(f"/etc/redis/{process}.conf")).write_text(text)
    return running
