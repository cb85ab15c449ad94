"""The sessions of all checks and suites, for this machine and GitHub Actions."""

import json
import os
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import nox

from tests.runner import machine_lock
from tests.runner.sessions import OWN_NODES, TAGS, provider_unavailable

nox.needs_version = ">=2026.10"
nox.options.default_venv_backend = "none"  # suites run in the locked .venv that nox runs in
nox.options.error_on_external_run = True
nox.options.error_on_missing_interpreters = True
nox.options.sessions = ["lint", "unit", "shell"]

PYTHON = sys.executable
REPORTS = Path("reports")
SCRIPT_PATTERNS = ("*.sh", "*.bash", "*.bats")
SCRIPTS = [
    "inv",
    ".ci/run",
    *sorted(str(path) for kind in SCRIPT_PATTERNS for path in Path().glob(f"[!.]*/**/{kind}")),
]
PROVIDERS = tuple(nox.param(name, id=name, tags=[name]) for name in ("local", "docker", "vagrant"))
VAGRANT = PROVIDERS[-1]
EXTENSION_SITES = "tests/extension/test_site.py"
SITES = (12, 13, 14)
"""The versions of TYPO3; each has an inventory."""
NIGHTLY = tuple(nox.param(param.id, id=param.id, tags=["nightly"]) for param in PROVIDERS)
NIGHTLY_LOCAL, NIGHTLY_DOCKER, _ = NIGHTLY
OWN = tuple(nox.param(name, id=name, tags=[name, OWN_NODES]) for name in ("local", "docker"))
"""For suites that start nodes of their own."""
LOCAL, DOCKER = OWN


@nox.session(venv_backend="virtualenv", reuse_venv=True, tags=["source"])
def lint(session: nox.Session) -> None:
    """Check style, types, imports, shell scripts, workflows and documentation."""
    session.install("-q", "--require-hashes", "-r", "requirements/lint.txt", silent=True)
    with machine_lock.lock():
        session.run("ruff", "check")
        session.run("ruff", "format", "--check")
        session.run("mypy")
        session.run("lint-imports", "--no-cache", env={"PYTHONPATH": "."})
        session.run("shellcheck", "--external-sources", *SCRIPTS)
        session.run("shfmt", "--diff", *SCRIPTS)
        session.run("actionlint")
        session.run("zizmor", "--offline", "--quiet", ".github")
        session.run("rumdl", "check", "--quiet", ".")
    session.run("pytest", "--quiet", "tests/lint")


@nox.session(tags=["source"])
def unit(session: nox.Session) -> None:
    """Test the library without nodes."""
    _pytest(session, "tests/unit", "unit")


@nox.session(tags=["nightly"])
def anything(session: nox.Session) -> None:
    """Test inventories and command lines with much more random input than `unit`. Nightly."""
    files = ("tests/unit/inventory/test_any_inventory.py", "tests/unit/cli/test_any_line.py")
    _pytest(session, files[0], "anything", files[1], "--hypothesis-profile=night", "--timeout=3000")


@nox.session(tags=["source"])
def shell(session: nox.Session) -> None:
    """Test the shell scripts with bats."""
    REPORTS.mkdir(exist_ok=True)
    report = ("--report-formatter", "junit", "--output", str(REPORTS))
    name = {"BATS_REPORT_FILENAME": "junit-shell.xml"}
    with machine_lock.lock():
        session.run("bats", *report, "tests/shell", external=True, env=name)


@nox.session(tags=["source"])
def php(session: nox.Session) -> None:
    """Test the PHP code with a real php-fpm and Redis."""
    _pytest(session, "tests/php", "php")


@nox.session(tags=["source"])
def extension(session: nox.Session) -> None:
    """The Sentinel library for PHP and the TYPO3 extension, which is written to `dist`."""
    others = f"--deselect={EXTENSION_SITES}::test_an_administrator_sees_redis_and_no_password[12.4]"
    _pytest(session, "tests/extension", "extension", others)
    session.run(PYTHON, "-m", "redis_ha.typo3.extension", "dist")


@nox.session(tags=["nightly"])
def extension_sites(session: nox.Session) -> None:
    """Install the TYPO3 extension in every version of TYPO3. Nightly."""
    _pytest(session, EXTENSION_SITES, "extension-sites")


@nox.session(tags=["source"])
def typo3(session: nox.Session) -> None:
    """Test the printed settings with every version of TYPO3; skipped without its packages."""
    _pytest(session, "tests/typo3", "typo3")


@nox.session(tags=["vagrantfile"])
def vagrantfile(session: nox.Session) -> None:
    """Validate the Vagrantfile for every inventory and hypervisor, without machines."""
    _pytest(session, "tests/vagrantfile", "vagrantfile")


@nox.session(tags=["source"])
def contract(session: nox.Session) -> None:
    """Test exit statuses, JSON records and error messages of the commands, on local nodes."""
    _pytest(session, "tests/contract", "contract")


@nox.session(tags=["source"])
def package(session: nox.Session) -> None:
    """Test the installed wheel: `redis-ha up` in an empty folder."""
    _pytest(session, "tests/package", "package")


@nox.session(venv_backend="virtualenv", reuse_venv=True, tags=["source"])
def pages(session: nox.Session) -> None:
    """Test the report and the status page in Chromium: narrow and wide, light and dark."""
    _install_browser_packages(session)
    _pytest(session, "tests/pages", "pages")


@dataclass(frozen=True)
class Suite:
    """A suite for running nodes: `tests/suites/test_NAME.py`.

    Args:
        summary: its description in `nox --list`.
        providers: where it runs, and when.
        flags: more words for pytest. With `--inventory` it starts nodes of its own.
        name: the name of its file, if it differs from that of the session.
        has_browser: whether it controls Chromium.
    """

    summary: str
    providers: Sequence[Any] = PROVIDERS
    flags: tuple[str, ...] = ()
    name: str = ""
    has_browser: bool = False


def _own(name: str) -> tuple[str]:
    """Return the flag for an inventory in the folder of the suites."""
    return (f"--inventory=tests/suites/{name}.toml",)


SUITES = {
    "provision": Suite(
        "Test that `provision` is idempotent, removes drift and keeps the master after a failover."
    ),
    "settings": Suite(
        "Test changes of settings in running servers, and that unmanaged ones remain.",
        (LOCAL, NIGHTLY_DOCKER, VAGRANT),
        (
            *_own("settings"),
            *(f"tests/suites/test_{name}.py" for name in ("unmanaged", "directives", "keeping")),
        ),
    ),
    "sentinel": Suite(
        "Test that all Sentinels agree and know every replica, and find unexpected servers."
    ),
    "ability": Suite(
        "Test that problems which would prevent a failover are reported and fixed.",
        flags=("tests/suites/test_differences.py",),
    ),
    "write_and_read": Suite("Test that writes to the master arrive on every replica."),
    "backup": Suite(
        "Test that a backup disturbs no client, and that all nodes have its data after `restore`."
    ),
    "memory": Suite("Test the estimates of `memory` against a full count."),
    "benchmark": Suite("Compare the throughput with the vendor's configuration."),
    "failover": Suite("Run failover drills under load, and count lost writes."),
    "faults": Suite("Test the effect of every fault, and that everything works again afterwards."),
    "site": Suite(
        "Test the TYPO3 site: installation, repair and logins. Nightly on docker.",
        (LOCAL, NIGHTLY_DOCKER),
        _own("typo3-site"),
    ),
    "site_upgrades": Suite(
        "Upgrade a TYPO3 site from 12.4 to 13.4 and 14.3 while it serves pages. Nightly.",
        (NIGHTLY_DOCKER,),
        _own("typo3-site"),
    ),
    "ddev": Suite("Run drills with `--site` on the DDEV add-on. Nightly.", (NIGHTLY_DOCKER,)),
    "site_page": Suite(
        "Edit a page of a TYPO3 site in Chromium while the master is killed.",
        (LOCAL, NIGHTLY_DOCKER),
        ("--inventory=site",),
        has_browser=True,
    ),
    "project": Suite(
        "Test that a copy of one's own TYPO3 project runs, and reaches no other system.", (DOCKER,)
    ),
    "switchover": Suite("Test that switchovers and rolling restarts lose no write."),
    "proxy": Suite("Test the proxy during failovers, switchovers and restarts."),
    "proxy_long": Suite(
        "Test the proxy in a long outage of Redis, and measure its overhead. Nightly.", NIGHTLY
    ),
    "proxy_of_two": Suite(
        "Test the proxy after the loss of one of two machines. Nightly.",
        NIGHTLY[1:],
        ("--inventory=two-nodes",),
    ),
    "clients": Suite("Test that third-party clients and web visitors continue after a switchover."),
    "notification": Suite("Test notification scripts of Sentinel, and the events of a failover."),
    "killed": Suite("Test that `up` reverts the changes of killed commands."),
    "guard": Suite(
        "Test that only a replica with all data is promoted, and no master starts without its "
        "data.",
        (LOCAL, DOCKER, VAGRANT),
        _own("guard"),
    ),
    "newest_data": Suite(
        "Test that newer data are never replaced by older data or by none.",
        (LOCAL,),
        _own("newest-data"),
    ),
    "inventory_changes": Suite(
        "Test that random inventory changes keep all keys, or are refused.",
        (LOCAL,),
        ("--rounds=12",),
    ),
    "many_inventory_changes": Suite(
        "The same with 300 other changes every day. Nightly.",
        (NIGHTLY_LOCAL,),
        ("--rounds=300", f"--seed={datetime.now(UTC).toordinal()}"),
        name="inventory_changes",
    ),
    "data_faults": Suite(
        "Test that replicas without data cause no loss; `-- --rounds 2`. Nightly.",
        NIGHTLY[:2],
        _own("data-faults"),
    ),
    "data_faults_of_two": Suite(
        "The same with two Redis nodes. Nightly.",
        NIGHTLY[:2],
        _own("data-faults-of-two"),
        name="data_faults",
    ),
    "upgrade_from_release": Suite(
        "Test that `up` upgrades an environment of the first release. Nightly.", (NIGHTLY_DOCKER,)
    ),
    "refusals": Suite(
        "Test that every command explains the error replies of Redis.",
        OWN,
        _own("refusals"),
    ),
    "firewall": Suite(
        "Test that only allowed networks reach Redis, and that a wrong firewall ends by itself.",
        (DOCKER,),
        _own("firewall"),
    ),
    "firewalld": Suite(
        "Test the firewall on a node with firewalld, which is installed for that. Nightly.",
        (NIGHTLY_DOCKER,),
        _own("firewall"),
    ),
    "users": Suite(
        "Test that a running set changes to ACL users and back, and to new passwords, under load.",
        OWN,
        _own("users"),
    ),
    "tls": Suite(
        "Test that a running set changes to TLS and back, and to new certificates, under load.",
        (DOCKER,),
        _own("tls"),
    ),
    "access_rounds": Suite(
        "Measure changes of access at full load, and drills with and without them. Nightly.",
        (NIGHTLY_DOCKER,),
        (*_own("users"), "--rounds=3"),
    ),
    "hosts": Suite(
        "Test existing machines: through a jump host, with a password for sudo, over IPv6.",
        (DOCKER,),
        _own("hosts"),
    ),
    "obstacles": Suite(
        "Test existing machines that are full, read-only, locked or without repositories. Nightly.",
        (NIGHTLY_DOCKER,),
        _own("hosts"),
    ),
    "production": Suite(
        "Test daily work on existing machines with users, TLS, a firewall and a site. Nightly.",
        (NIGHTLY_DOCKER,),
        _own("hosts"),
    ),
    "by_hand": Suite(
        "Install machines with the steps that `render --to` writes. Nightly.",
        (NIGHTLY_DOCKER,),
        _own("hosts"),
    ),
    "two_machines": Suite(
        "Test the loss of one of two Redis nodes, without and with a third Sentinel. Nightly.",
        (NIGHTLY_DOCKER,),
    ),
    "adopt": Suite(
        "Test that a set made by hand on Debian is adopted under load, and left again.",
        (DOCKER,),
        (*_own("adopt"), "-k", "debian and not daily"),
    ),
    "adopt_all": Suite(
        "Test the same, and daily work, with sets of Ansible roles and Bitnami's paths. Nightly.",
        (NIGHTLY_DOCKER,),
        _own("adopt"),
        name="adopt",
    ),
    "sessions": Suite(
        "Test PHP sessions on two web nodes during failovers.", OWN, _own("sessions")
    ),
    "made_up_role": Suite(
        "Test that an additional role works like those of redis-ha.", (LOCAL, DOCKER, VAGRANT)
    ),
    "web": Suite("Test the web node: pages, PHP, permissions, changes and a reboot."),
    "web_of_bookworm": Suite(
        "Test the web node on Debian 12. Nightly.", (NIGHTLY_DOCKER,), _own("bookworm"), name="web"
    ),
    "commander": Suite(
        "Test the console in Chromium: logins, keys, and the new master after a failover.",
        has_browser=True,
    ),
    "web_page": Suite(
        "Test the status page of the web node in Chromium during changes of the master.",
        has_browser=True,
    ),
    "upgrade": Suite(
        "Test that `upgrade` loses no write, and stops at a node with a broken package.",
        (DOCKER, VAGRANT),
        _own("upgrade"),
    ),
    "killed_everywhere": Suite(
        "Kill every command and drill at each of its changes. Nightly.", NIGHTLY
    ),
    "web_rounds": Suite(
        "Run drills with visitors of the web node; `-- --rounds 3`. Nightly.", (NIGHTLY_DOCKER,)
    ),
    "planned_rounds": Suite(
        "Run many switchovers and restarts at full load; `-- --rounds 20`. Nightly.", NIGHTLY[:2]
    ),
}


def _add_session(name: str, suite: Suite) -> None:
    """Add the session of a suite; `-- --keep` keeps the nodes that it starts."""

    def run(session: nox.Session, provider: str) -> None:
        _require(session, provider)
        if suite.has_browser:
            _install_browser_packages(session)
        path = f"tests/suites/test_{suite.name or name}.py"
        _pytest(session, path, f"{name}-{provider}", f"--provider={provider}", *suite.flags)

    run.__doc__ = suite.summary
    backend = "virtualenv" if suite.has_browser else None
    add = nox.session(name=name, venv_backend=backend, reuse_venv=True)
    add(nox.parametrize("provider", suite.providers)(run))


for _name, _suite in SUITES.items():
    _add_session(_name, _suite)


@nox.session
@nox.parametrize("version", [nox.param(site, id=str(site), tags=["nightly"]) for site in SITES])
def site_drills(session: nox.Session, version: int) -> None:
    """Run drills with a TYPO3 site, and stop all Redis servers for a time. Nightly."""
    flags = ("--provider=docker", f"--inventory=tests/suites/site-{version}.toml", "--rounds=3")
    _require(session, "docker")
    _pytest(session, "tests/suites/test_site_drills.py", f"site_drills-{version}", *flags)


@nox.session
@nox.parametrize("provider", NIGHTLY)
def drill(session: nox.Session, provider: str) -> None:
    """Run a drill with every fault and write a report; `-- --rounds 3`. Nightly."""
    _require(session, provider)
    where = ("--provider", provider)
    session.run("./inv", "up", *where, external=True)
    try:
        session.run("./inv", "drill", *where, *session.posargs, external=True)
    finally:
        session.run("./inv", "down", "--purge", *where, external=True)


@nox.session
def speed(session: nox.Session) -> None:
    """Measure the duration of frequent commands; `-- --provider docker --rounds 5`."""
    session.run(PYTHON, "benchmarks/speed.py", *session.posargs)


@nox.session
def matrix(session: nox.Session) -> None:
    """Print the sessions of CI as JSON. In GitHub Actions, also write them to the step's output."""
    words = ("--list-sessions", "--json", "--tags", *TAGS)
    listed = json.loads(str(session.run(PYTHON, "-m", "nox", *words, silent=True)))
    names = [entry["session"] for entry in listed]
    line = f"sessions={json.dumps(names)}\n"
    sys.stdout.write(line)
    if output := os.environ.get("GITHUB_OUTPUT"):
        with Path(output).open("a", encoding="utf-8") as file:
            file.write(line)


def _require(session: nox.Session, provider: str) -> None:
    """Skip a session whose provider is not available; in CI this is an error."""
    if reason := provider_unavailable(provider):
        end = session.error if os.environ.get("CI") == "true" else session.skip
        end(reason)


def _install_browser_packages(session: nox.Session) -> None:
    """Install the packages that control Chromium, next to the locked ones."""
    session.install("-q", "--require-hashes", "-r", "requirements/browser.txt", silent=True)
    home = Path(session.virtualenv.location)
    session.env["PYTHONPATH"] = str(next(home.glob("lib/python*/site-packages")).resolve())


def _pytest(session: nox.Session, path: str, name: str, *flags: str) -> None:
    junit = f"--junitxml={REPORTS / f'junit-{name}.xml'}"
    session.run(PYTHON, "-m", "pytest", path, junit, *flags, *session.posargs, external=True)
