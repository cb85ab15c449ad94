"""The SSH server of the tests of nodes."""

import os
from collections.abc import Iterator
from pathlib import Path

import pytest

from redis_ha.providers import Ssh, ssh_keys
from tests.unit.builders import program
from tests.unit.nodes.sshd import served


@pytest.fixture
def ssh(tmp_path: Path) -> Iterator[Ssh]:
    """Run a server with a known host key and a `sudo` that reports its use."""
    _, host_key = ssh_keys.ensure_key(tmp_path / "host")
    ssh_keys.ensure_key(tmp_path / "login")
    program(tmp_path / "bin", "sudo", '[ "$1" = -n ] || exit 9; shift; SUDO=yes exec "$@"')
    environment = {
        "PATH": f"{tmp_path / 'bin'}:{os.defpath}",
        "TMPDIR": str(tmp_path),
        "LC_ALL": "C",
    }
    with served(tmp_path / "host", tmp_path / "login", environment) as port:
        known = tmp_path / "known_hosts"
        ssh_keys.write_known_hosts(known, {f"[127.0.0.1]:{port}": host_key})
        yield Ssh("127.0.0.1", "ops", tmp_path / "login", known, port)
