"""The package that a monitor node gets, on the oldest Python that such a node may have."""

import re

from redis_ha import proc
from redis_ha.optional.monitor import program
from redis_ha.places import PROJECT
from tests import servers

SCRIPT = (PROJECT / "provision/monitor/python.sh").read_text()
(OLDEST,) = re.findall(r"(?m)^OLDEST_PYTHON=(.+)", SCRIPT)
IMPORT_ALL = """
import importlib, pkgutil, redis_ha
for module in pkgutil.walk_packages(redis_ha.__path__, "redis_ha."):
    print(importlib.import_module(module.name).__name__)
"""


def test_each_module_can_be_imported(tmp_path):
    """Newer versions evaluate annotations only on demand, which hides an undefined name."""
    for name, content in program.payload().items():
        (tmp_path / name).write_bytes(content)
    (wheel,) = tmp_path.glob("*.whl")
    proc.run(f"{servers.runtime('python', OLDEST)}/bin/python", "-m", "venv", "venv", cwd=tmp_path)
    python = (f"{tmp_path}/venv/bin/python", "-I")
    install = (*python, "-m", "pip", "install", "--no-compile", "--no-deps")
    proc.run(*install, "--only-binary=:all:", "-r", "requirements.txt", cwd=tmp_path, timeout_s=300)
    proc.run(*install, str(wheel))

    assert "redis_ha.monitor.exporter" in proc.run(*python, "-c", IMPORT_ALL).stdout.split()
    assert "--credentials" in proc.run(f"{tmp_path}/venv/bin/redis-ha", "help", "monitor").stdout
