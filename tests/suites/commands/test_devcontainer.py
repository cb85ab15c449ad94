"""The development container, started with the manual's line, as a user without privileges."""

import os
import re
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from redis_ha import proc, state
from redis_ha.nodes.pages import responds
from redis_ha.optional.typo3 import provision as typo3_provision
from redis_ha.templates import PROJECT
from redis_ha.wait import wait_until
from tests.bare_server import free_port
from tests.manual.reader import INV, Reader, Step, blocks, steps
from tests.suites.support import images
from tests.suites.support.machines import NAME, Machines, machines, project
from tests.suites.support.typo3_user import Typo3User
from tests.unit.docs.pages import page

__all__ = ["machines"]
pytestmark = [pytest.mark.night, pytest.mark.timeout(1800)]

MANUAL = page("docs/installation.md")
(RUN_LINE,) = (step.command for step in steps(MANUAL) if step.command.startswith("docker run"))
(SSH_OPTIONS,) = (block.strip() for block in blocks(MANUAL, "text") if "SSH_AUTH_SOCK" in block)
BUILD = '"$(docker build -q .devcontainer)"'
PREFIX = f"redis-ha-test-{os.getpid()}"
"""For the names of volumes and containers."""


@pytest.fixture(scope="module")
def image() -> str:
    debian = images.build("trusting", "debian:trixie-slim")
    base, node = images.with_python(debian), images.with_runtime(debian, "nodejs", "26", "node npm")
    bases = (f"--build-arg=BASE_IMAGE={base}", f"--build-arg=NODE_IMAGE={node}")
    words = ("build", "--quiet", *bases, ".devcontainer")
    return proc.run("docker", *words, cwd=PROJECT, timeout_s=1200).stdout.strip()


@pytest.fixture(scope="module")
def laptop(image: str, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Return a home folder with a checkout. As with Docker Desktop, each user may write to it."""
    home = tmp_path_factory.mktemp("laptop")
    names = proc.run("git", "ls-files", "-z", cwd=PROJECT).stdout.split("\0")[:-1]
    (home / "checkout").mkdir()
    proc.run("cp", "--archive", "--parents", *names, str(home / "checkout"), cwd=PROJECT)
    proc.run("chmod", "-R", "a+rwX", str(home))
    yield home
    as_root = ("docker", "run", "--rm", "--user=0", f"--volume={home}:/home", image)
    proc.run(*as_root, "chown", "-R", str(os.getuid()), "/home")
    proc.run("docker", "volume", "rm", "--force", f"{PREFIX}-state", f"{PREFIX}-venv")


@contextmanager
def container(image: str, home: Path, options: str = "", port: int = 0) -> Iterator[Reader]:
    """Yield the shell of a new container. It sees the home folder too, for the reader's output."""
    limits = "--cap-drop=ALL --security-opt=no-new-privileges"
    line = (
        RUN_LINE.replace(BUILD, f"{limits} -v {home}:{home} {options} {image}")
        .replace(" -it ", " -i ")
        .replace("-v redis-ha-", f"-v {PREFIX}-")
        .replace(":8888:", f":{port or ''}:")
    )
    with subprocess.Popen(
        ["bash", "-c", line],
        cwd=home / "checkout",
        env=os.environ | {"HOME": str(home), "SSH_AUTH_SOCK": str(home / "agent")},
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as shell:
        yield Reader(shell, home / "checkout", INV)


def test_the_commands_of_the_readme_work(image: str, laptop: Path) -> None:
    up, _test, *demo = steps(page("README.md"))
    with container(image, laptop) as reader:
        assert reader.follow(Step("id -u")) == "1000\n"
        reader.follow_demo([up, *demo])
        assert demo[-1].command == "./inv down --purge"
        reader.follow(Step("./inv report"))
    assert "<svg" in (laptop / "checkout/reports/report.html").read_text()


def test_a_new_container_has_the_data_and_serves_the_pages(image: str, laptop: Path) -> None:
    with container(image, laptop) as reader:
        reader.follow(Step("./inv up"))
        reader.follow(Step("printf 'SET kept yes\\nWAIT 2 0\\n' | ./inv connect"))
    port = free_port()
    with container(image, laptop, port=port) as reader:
        reader.follow(Step("./inv up"))
        assert "yes" in reader.follow(Step("echo GET kept | ./inv connect")).split()
        for task in ("commander.open", "web.open"):
            log = laptop / f"{task}.log"
            reader.follow(Step(f"./inv {task} >{log} 2>&1 &"))
            url = printed_url(log).replace("localhost:8888", f"127.0.0.1:{port}")
            wait_until(lambda url=url: responds(url), what=f"{task} serves {url}", timeout_s=60)
            reader.follow(Step("kill $! && wait $!"))
        reader.follow(Step("./inv down --purge"))


@pytest.mark.needs("TYPO3")
def test_the_sample_site_is_served(image: str, laptop: Path) -> None:
    folders = [source.folder for source in typo3_provision.repositories() if source.folder]
    options = " ".join(f"-v {folder}:{folder}:ro" for folder in folders)
    port, log = free_port(), laptop / "typo3.open.log"
    with container(
        image, laptop, f"{options} -e {typo3_provision.REPOSITORY_VARIABLE}", port
    ) as reader:
        reader.follow(Step("./inv up --inventory site", ["the site: http://…"]))
        reader.follow(Step(f"./inv typo3.open --inventory site >{log} 2>&1 &"))
        url = printed_url(log).replace("localhost:8888", f"127.0.0.1:{port}")
        wait_until(lambda: responds(url), what=f"typo3.open serves {url}", timeout_s=60)
        user = Typo3User(url)
        assert 'id="made"' in user.load("story-1")
        assert "<form" in user.load("typo3/")
        reader.follow(Step("kill $! && wait $!"))
        reader.follow(Step("./inv down --purge --inventory site"))


def printed_url(log: Path) -> str:
    return wait_until(
        lambda: re.search(r"http://localhost:8888/\S*", log.read_text() if log.exists() else ""),
        what=f"a URL in {log}",
        timeout_s=60,
    )[0]


@contextmanager
def agent(image: str, home: Path, key: Path) -> Iterator[None]:
    """Run an SSH agent with a key. It answers only its own user, so it has a container too."""
    name, path = f"{PREFIX}-agent", home / "agent"
    options = ("--detach", "--rm", f"--name={name}", f"--volume={home}:{home}")
    proc.run("docker", "run", *options, image, "ssh-agent", "-D", "-a", str(path))
    try:
        wait_until(path.exists, what="the agent listens", timeout_s=30)
        add = ("docker", "exec", "--interactive", f"--env=SSH_AUTH_SOCK={path}", name, "ssh-add")
        proc.run(*add, "-", input_text=key.read_text())
        yield
    finally:
        proc.run("docker", "rm", "--force", name)


def test_production_servers_are_reached_with_the_agent(
    image: str, laptop: Path, machines: Machines
) -> None:
    machines.accept_host_keys()
    (laptop / ".ssh").mkdir()
    known_hosts = state.folder(NAME, "hosts") / "known_hosts"
    (laptop / ".ssh/known_hosts").write_text(known_hosts.read_text())
    (laptop / "password").write_text((machines.folder / "password").read_text())
    inventory = machines.inventory(folder="/home/developer").inventory.read_text()
    (laptop / "checkout/servers.toml").write_text(re.sub(r"(?m)^key = .*\n", "", inventory))
    network = f"--network={project(machines.environment)}_nodes"
    with (
        agent(image, laptop, machines.folder / "key"),
        container(image, laptop, f"{SSH_OPTIONS} {network}") as reader,
    ):
        reader.follow(Step(f"install -m 600 {laptop}/password ~"))
        reader.follow(Step("export INVOKE_INVENTORY=servers.toml"))
        reader.follow(Step("./inv up"))
        reader.follow(Step("./inv status", ["healthy: redis1 is master"]))
        assert reader.run("SSH_AUTH_SOCK= ./inv status")[0] != 0
