"""Local nodes have no systemd, so the kernel says whether a program was replaced."""

import shutil
import subprocess

from redis_ha.nodes.local import SupervisorUnits
from redis_ha.provision import programs
from tests.unit.builders import folders


def test_local_server_with_a_deleted_program_is_a_warning(tmp_path, monkeypatch):
    environment, program = folders(tmp_path).without(["web1"]), tmp_path / "cat"
    shutil.copy(shutil.which("cat"), program)
    with subprocess.Popen([program], stdin=subprocess.PIPE) as process:
        monkeypatch.setattr(SupervisorUnits, "pid", lambda *_: process.pid)
        assert programs.diagnose(environment) == []
        program.unlink()
        assert "restart --rolling" in programs.diagnose(environment)[0].fix
