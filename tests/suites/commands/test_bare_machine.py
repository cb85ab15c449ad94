"""An ordinary user on a minimal Debian that has only what the README asks for."""

import os
import re
import subprocess
from collections.abc import Iterator

import pytest

from redis_ha import proc
from redis_ha.templates import PROJECT
from tests.manual.reader import INV, PYTHON, Reader, Step, blocks, steps
from tests.suites.support import images
from tests.unit.docs.pages import page

pytestmark = [pytest.mark.night, pytest.mark.timeout(3600)]

CONTAINER = f"redis-ha-test-bare-{os.getpid()}"
UP, TEST, *DEMO = steps(page("README.md"))
INSTALLATION = re.compile(r"(apt-get update [^`\n]*)`?\n +`?\./inv up")
FETCH = "import sys, urllib.request; print(urllib.request.urlopen(sys.argv[1]).read())"
TITLES = {"web.open": "The master behind", "commander.open": "Redis Commander"}


def as_root(line: str) -> None:
    """Run a line in the container, and answer its question with yes."""
    command = ("docker", "exec", "--interactive", "--env=DEBIAN_FRONTEND=noninteractive", CONTAINER)
    proc.run(*command, "sh", "-c", line, input_text="y\n", timeout_s=1800)


@pytest.fixture(scope="module")
def newcomer(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Reader]:
    """Return the user's shell in a new clone, which has the uncommitted changes too."""
    debian = images.build("trusting", "debian:bookworm-slim")
    image = images.build("bare", images.with_python(debian))
    folder = tmp_path_factory.mktemp("bare")
    folder.chmod(0o777)
    clone = folder / "redis-ha"
    proc.run("git", "clone", "--quiet", "--no-hardlinks", str(PROJECT), str(clone))
    changes = proc.run("git", "diff", "--binary", "HEAD", cwd=PROJECT).stdout
    proc.run("git", "apply", "--allow-empty", "--index", input_text=changes, cwd=clone)
    options = (f"--name={CONTAINER}", f"--volume={folder}:{folder}", f"--workdir={clone}")
    proc.run("docker", "run", "--detach", "--init", *options, image, "sleep", "infinity")
    login = ("docker", "exec", "--interactive", "--user=1000", CONTAINER, "bash", "--login")
    with subprocess.Popen(login, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as shell:
        try:
            as_root("chown -R 1000:1000 .")
            yield Reader(shell, clone, INV)
            as_root(f"chown -R {os.getuid()} .")
        finally:
            proc.run("docker", "rm", "--force", CONTAINER)


@pytest.fixture
def reader(newcomer: Reader) -> Iterator[Reader]:
    assert newcomer.run("command -v redis-cli ssh pkill sudo") == (1, "")
    yield newcomer
    newcomer.run("./inv down --purge; unset INVOKE_INVENTORY INVOKE_PROVIDER; rm -f app.*")


def test_quick_tests_pass_beside_the_running_set(reader: Reader) -> None:
    assert (UP.command, TEST.command) == ("./inv up", "./inv test")
    reader.follow(UP)
    output = reader.follow(Step(TEST.command, ["running: …unit (50%)"]))
    missing = re.findall(r"(?m)^skipped: no (\S+):", output)
    assert (missing.count("ssh"), missing.count("bats")) == (1, 1)


def test_demo_of_the_readme_works(reader: Reader) -> None:
    reader.follow_demo([UP, *DEMO])


def test_tutorial_works(reader: Reader) -> None:
    tutorial = page("docs/tutorial.md")
    (inventory,) = blocks(tutorial, "toml")
    reader.follow(Step(f"cat >tutorial.toml <<'END'\n{inventory}END"))
    reader.follow_demo(steps(tutorial))


def test_each_suggestion_of_up_works(reader: Reader) -> None:
    suggestions = re.findall(r"(?m)^  (\./inv .*?)  ", reader.follow(UP).partition("Next:")[2])
    assert (suggestions[0], suggestions[-1]) == ("./inv connect -- PING", "./inv down")
    for command in suggestions:
        if "--watch" in command:
            reader.follow(Step(f"{command} | grep --max-count=1 redis1"))
        else:
            reader.follow(Step(command))


def test_one_line_installs_all_that_is_missing(reader: Reader) -> None:
    """This test is the last one, because the machine is not bare afterwards."""
    output = reader.follow(UP)
    (line,) = INSTALLATION.findall(output)
    assert output.count("apt-get install") == 1
    for task in ("status", *TITLES):
        assert INSTALLATION.findall(reader.run(f"./inv {task}")[1]) == [line], task

    as_root(line)
    assert "apt-get" not in reader.follow(Step(UP.command, [f"./inv {task}" for task in TITLES]))
    for task, title in TITLES.items():
        (url,) = re.findall(r"http://\S+", reader.follow(Step(f"./inv {task}")))
        reader.follow(Step(f"{PYTHON} -c '{FETCH}' {url}", [title]))
    assert "stopped" not in reader.follow(Step("./inv status"))
