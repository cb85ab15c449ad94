"""Roles that follow the manual of the last release work: each field and function has its effect.

The nodes are folders in which the scripts run for real. Redis and supervisord are doubles.
"""

import re
from contextlib import closing
from dataclasses import replace

import pytest
from invoke.config import Config
from invoke.context import Context
from invoke.exceptions import Exit

from redis_ha import inventory, ports, roles, secrets
from redis_ha.cli import namespace, program
from redis_ha.cluster.judging import processes
from redis_ha.cluster.reading import query
from redis_ha.doctor import run as doctor
from redis_ha.errors import InventoryError
from redis_ha.nodes import environment as environments
from redis_ha.nodes.accounts import Phase
from redis_ha.nodes.local import SupervisorUnits
from redis_ha.nodes.systemd import SystemdUnits
from redis_ha.providers import docker, docker_image
from redis_ha.provision import apply, files, plan
from redis_ha.provision.scripts import as_upload
from redis_ha.templates import PROJECT
from tests.contract.inv import run
from tests.earlier_releases import LAST, read_file
from tests.unit import builders

FOLDER = PROJECT / "tests/released_roles"
SERVER = builders.redis_view("redis1", "master", server="Redis", version="8.0.0")
HEALTHY = builders.snapshot([SERVER], [builders.sentinel_view("redis1", replicas=())])

namespace()  # modules create their tasks at import, and other tests expect no additional role


@pytest.fixture
def load(tmp_path, monkeypatch):
    """Return a function that opens the environment of a role, with a word of it replaced."""
    builders.program(tmp_path / "bin", "supervisorctl", 'echo "$4: started" | tee -a "$0.log"')
    monkeypatch.setattr(SupervisorUnits, "is_active", lambda *_: True)
    monkeypatch.setattr(query, "read_snapshot", lambda *_, **__: HEALTHY)
    monkeypatch.setattr(apply, "provision_required", lambda *_, **__: HEALTHY)

    def host(spec):
        folder = builders.folder_host(spec, tmp_path)
        return replace(folder, access=replace(folder.access, binaries=tmp_path / "bin"))

    def open_environment(role, old="", new=""):
        monkeypatch.setenv("REDIS_HA_ROLES", str(FOLDER))
        path = tmp_path / "site.toml"
        path.write_text((FOLDER / f"{role}.toml").read_text().replace(old, new))
        topology = inventory.load(str(path))
        built = builders.environment([*map(host, topology.nodes)], topology, tmp_path)
        built = built.with_secrets(secrets.load(tmp_path))
        builders.make_folders(built)
        monkeypatch.setattr(environments, "opened", lambda *_: closing(built))
        return built

    return open_environment


@pytest.fixture
def task(tmp_path, capsys):
    """Return a function that runs a task there, and returns its exit status and output."""

    def call(name, **options):
        selected = program.by_name(namespace())[name]
        defaults = {flag.parameter.name: flag.as_text().default for flag in selected.flags}
        config = Config({"inventory": str(tmp_path / "site.toml"), "provider": "local"})
        try:
            selected(Context(config), **(defaults | options))
        except Exit as end:
            return end.code, end.message
        return 0, "".join(capsys.readouterr())

    return call


def rendered(environment, name, role):
    selected = [roles.registry()[role]]
    found = files.read_files(environment, environment.node(name), "redis1", selected)
    return {file.path: file for file in found}


def test_up_runs_the_scripts_and_functions_of_a_role(load, task, tmp_path):
    load("board")
    status, output = task("up")
    assert status == 0, output
    assert {path.name: path.read_text() for path in (tmp_path / "web1/srv/board").iterdir()} == {
        "index.html": "News of web1 on 127.0.0.21, Linux, for ann+bob, login True\n",
        "board.conf": "# Managed by redis-ha\nname board\nport 8098\n",
        "title": "News",
        "notices": "for web1",
        "settled": "",
    }
    assert "web1:board: started" in (tmp_path / "bin/supervisorctl.log").read_text()
    assert "packing notices, check: False" in output
    assert "the board has its login" in output
    assert "the board is on 127.0.0.21\n" in output
    assert "board.where       find the board\n" in output


@pytest.mark.parametrize(
    ("change", "status", "message"),
    [
        (("board", "News", "Blocked"), 0, "There is no notice board: no such title"),
        (("board", "News", "Empty"), 2, "all notices are removed; confirm with `--yes`"),
        (("mailer", "shop", "unsigned"), 2, "mailer.sender: no key for `unsigned`"),
        (("mailer", "shop", "news"), 0, "There is no mailer: the relay is closed"),
        (("mailer", "shop", "billing"), 1, "other services are not: the relay is closed"),
    ],
)
def test_a_role_can_keep_up_from_installing_it(load, task, change, status, message):
    environment = load(*change)
    result = task("up")
    assert (result[0], message in result[1]) == (status, True), result
    assert not any(file.current for file in rendered(environment, "web1", change[0]).values())


@pytest.mark.parametrize(
    ("role", "old", "new", "message"),
    [
        ("board", "News", "news", "board.title: .*a capitalised word"),
        ("board", "News", "Redis", "board.title: another word than `Redis`"),
        ("mailer", "shop", "Shop", "mailer.sender: .*a word"),
    ],
)
def test_a_role_checks_its_table(load, role, old, new, message):
    with pytest.raises(InventoryError, match=message):
        load(role, old, new)


def test_a_clustered_role_is_on_the_nodes_that_it_selects_and_comes_first(load):
    environment = load("board").planned(Phase.USERS)
    assert [node.name for node in environment.nodes_with("motd")] == ["redis1"]
    assert [name for name in roles.registry() if name in ("board", "motd")] == ["motd", "board"]
    (file,) = rendered(environment, "redis1", "motd").values()
    assert file.text == "redis1 has a Redis on 127.0.0.11:6379.\n"
    tasks = [plan.Task(name, (file.target.role,), (), (file,)) for name in ("redis1", "redis2")]
    stages = plan.plan_stages(tasks, "redis1", running=True)
    assert [stage.nodes for stage in stages] == [["redis2"], ["redis1"]]


def test_machines_get_more_files_and_processes_than_local_nodes(load):
    environment = load("board")
    node = environment.node("web1")
    assert node.processes.names == ("board",)
    node.is_machine, node.processes = True, environment.topology.processes(node.spec)
    upload = as_upload(rendered(environment, "web1", "board").values())
    assert upload["role/files.list"].decode().splitlines() == [
        "/srv/board/index.html 640 root www-data nothing board,board-filter",
        "/srv/board/board.conf 644 root root restart board",
        "/srv/board/board-filter.conf 644 root root restart board-filter",
        "/srv/board/title 644 root root nothing board,board-filter",
        "/etc/board.nft 644 root root reload board,board-filter",
        "/etc/systemd/system/board.service 644 root root restart board",
    ]


def test_a_container_image_has_what_the_role_prepares(load, monkeypatch):
    monkeypatch.setattr(docker.DockerProvider, "_client", None)
    monkeypatch.setattr(docker.DockerProvider, "_base", "")
    monkeypatch.setattr(docker_image, "ensure_image", lambda *arguments: arguments[-1])
    images = docker.DockerProvider(load("board").topology).ensure_images(print)
    assert images["web1"] == ("provision/board/1-provision.sh",)


def test_a_rewritten_file_gets_its_first_lines_and_keeps_those_of_the_server(load, task):
    environment = load("board", '["board"]', '["ledger"]')
    status, output = task("up")
    (file,) = rendered(environment, "web1", "ledger").values()
    assert (status, file.current) == (0, f"{file.text}first-master redis1 ledger\n"), output
    assert not replace(file, current=f"{file.text}learned yes\n").differs
    assert replace(file, current=file.text.replace("8097", "1")).differs


def test_a_template_has_the_login_and_a_file_is_installed_only_if_needed(load):
    environment = load("mailer")
    (file,) = rendered(environment, "web1", "mailer").values()
    assert file.text == f":{environment.secrets['redis']}\n"
    environment = load("mailer", "shop", "alias").planned(Phase.USERS)
    assert rendered(environment, "web1", "mailer")["/etc/mailer/alias"].text.startswith("app:")


@pytest.mark.parametrize(
    ("role", "address", "detail", "problem"),
    [
        ("board", "127.0.0.21:8098", "shows redis1", "web1: no notices from redis1"),
        ("mailer", "127.0.0.21:8025", "reads redis1", "web1: no queue on redis1"),
    ],
)
def test_status_has_what_a_role_reports(load, role, address, detail, problem):
    environment = load(role)

    def report(snapshot):
        states = processes.read_processes(environment, snapshot)
        return [(state.detail, state.problem) for state in states if state.role == role]

    assert report(None) == [(address, None)]
    assert report(HEALTHY) == [(detail, None)]
    assert report(replace(HEALTHY, nodes=(replace(SERVER, role="down"),))) == [(detail, problem)]


@pytest.mark.parametrize(
    ("role", "fix"), [("board", "`rm a.lock` on web1"), ("mailer", "remove a.lock on web1")]
)
def test_a_known_start_problem_gets_its_fix(load, role, fix):
    node = load(role).node("web1")
    node.units.obstacle = lambda _: "stale a.lock"
    assert str(node.why_down(role)).endswith(f"stale a.lock; {fix}")


def test_a_role_declares_its_connections_and_its_log(load, tmp_path):
    topology = load("mailer").topology
    machines = builders.environment([*map(builders.ssh_host, topology.nodes)], topology, tmp_path)
    routes = {(route.source, route.target, route.reason) for route in ports.routes(machines)}
    assert ("web1", "redis1", "queue") in routes
    node = machines.node("web1")
    assert ports.closed_ports(machines, node) == [8025]
    log = SystemdUnits(node, node.processes).log_command("mailer", 5, follow=False)
    assert log[-1] == "/var/log/mail.log"


@pytest.mark.parametrize(
    ("role", "expected"),
    [
        (
            "board",
            [
                ("board.kernel", "risky", "Linux (web1)", "a newer one", "the board is slow"),
                ("board.readers", "note", "10000", "20000", "many read"),
            ],
        ),
        (
            "mailer",
            [
                ("mailer.queue", "wrong", "0", "1", "mails get lost"),
                ("mailer.kernel", "note", "Linux", "BSD", "web1 is slow"),
            ],
        ),
    ],
)
def test_doctor_has_the_findings_of_a_role(load, role, expected):
    records = [finding.as_json() for finding in doctor.examine_settings(load(role), HEALTHY)]
    assert [
        tuple(record[key] for key in ("name", "severity", "now", "mend", "detail"))
        for record in records
        if record["name"].startswith(f"{role}.")
    ] == expected


def test_doctor_looks_for_the_programs_of_a_role(load):
    load("board")
    assert "pip install board-lint" in [tool.mend for tool in doctor.examine_tools()]


def test_a_task_of_a_role_gets_the_environment(load, task):
    load("board")
    assert task("board.where")[1].startswith("127.0.0.21\n")
    assert task("board.where", node="redis1")[0] == 2


def test_a_new_process_runs_a_task_of_a_role():
    result = run("mailer.queue", "--count", "0", REDIS_HA_ROLES=str(FOLDER))
    assert (result.status, result.out) == (1, "main 0\n")
    assert result.error.endswith(" is empty")


def test_these_roles_import_only_what_the_manual_lists():
    manual = read_file(LAST, "docs/development/roles.md")
    rows = dict(re.findall(r"^\| `(redis_ha\S+)` \|(.*)", manual, re.MULTILINE))
    code = "".join(path.read_text() for path in FOLDER.rglob("*.py"))
    imports = re.findall(r"^from (redis_ha\.\S+) import (.*)", code, re.MULTILINE)
    names = [(module, name) for module, words in imports for name in words.split(", ")]
    assert names
    assert [pair for pair in names if f"`{pair[1]}`" not in rows.get(pair[0], "")] == []
