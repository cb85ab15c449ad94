"""Tasks that copy from elsewhere: a running Redis, or a TYPO3 project."""

import shutil
from pathlib import Path

import pytest

from redis_ha.nodes.pages import get_text
from tests.contract.conftest import SUBNET, one_node
from tests.contract.existing_servers import make_certificates
from tests.contract.inv import Inv
from tests.options.checklist import covers
from tests.options.command_line import Shell, started
from tests.suites.support import FILES, move

pytestmark = [pytest.mark.night, pytest.mark.timeout(900)]

NETWORK = 173
SITE = """
[[nodes]]
name = "web1"
host = 21
roles = ["proxy", "web", "typo3"]

[typo3]
project = "website"
database = "dump.sql"
"""


@covers("up --password-file --ca")
def test_move_from_a_server_with_a_password_and_tls(tmp_path):
    files = make_certificates(tmp_path / "tls")
    pem = str(files.server)
    source = move.SourceServer(
        tmp_path / "source",
        f"127.{NETWORK}.{SUBNET}.200",
        ("--tls-cert-file", pem, "--tls-key-file", pem, "--tls-auth-clients", "no"),
        move.PASSWORD,
        tls={"ssl": True, "ssl_cert_reqs": None, "ssl_check_hostname": False},
    )
    Path("password").touch(0o600)
    Path("password").write_text(move.PASSWORD)
    new_set = move.new_set(tmp_path / "options-move.toml", NETWORK, "[access]\ntls = true\n")
    with move.running(source), new_set as nodes:
        source("SET", "cart", "3 books")
        inv = Shell.of(nodes.inv)
        inv(f"up --from {source.url} --yes --password-file password --ca {files.ca}")
        assert inv("connect -- GET cart").out == "3 books\n"


@pytest.mark.needs("Docker")
@covers("typo3.sync")
def test_sync_brings_a_new_file_of_the_project(tmp_path):
    shutil.copytree(FILES / "project", tmp_path, dirs_exist_ok=True)
    inventory = tmp_path / "options-project.toml"
    inventory.write_text(one_node("127.0.0.0/24") + SITE)
    with started(Inv(inventory, "docker")) as inv:
        Path("website/public/new.html").write_text("new")
        inv("typo3.sync")
        url, _login = inv("typo3.open").out.splitlines()
        assert get_text(f"{url}new.html") == "new"
