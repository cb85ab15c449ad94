"""The sessions of all checks and suites, for this machine and GitHub Actions."""

import os
import subprocess
import sys
from pathlib import Path

ROOT = Path(__file__).resolve().parent
VENV = ROOT / ".venv"


def _hand_over() -> None:
    """Continue in the Nox of the locked `.venv`, which `./inv` creates."""
    if status := subprocess.call([ROOT / "inv", "--version"], stdout=subprocess.DEVNULL):
        sys.exit(status)
    words = sys.argv[1:]
    end = [*words, "--"].index("--")
    words[end:end] = ["--noxfile", str(ROOT / "noxfile.py")]  # Nox has changed the current folder
    os.execv(VENV / "bin/nox", (VENV / "bin/nox", *words))


# Any Nox gets this far. `nox.needs_version` would refuse an old one before this file runs.
if Path(sys.prefix).resolve() != VENV.resolve() or not (VENV / "complete").exists():
    _hand_over()

import json
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from datetime import UTC, datetime
from hashlib import sha256
from tempfile import TemporaryDirectory

import nox
from filelock import FileLock

from tests.runner.sessions import (
    NIGHTLY,
    QUICK,
    REST,
    WITH_WEB,
    WITHOUT_WEB,
    list_sessions,
    obstacle,
)

nox.options.default_venv_backend = "none"  # suites run in the locked .venv that nox runs in
nox.options.error_on_external_run = True
nox.options.error_on_missing_interpreters = True
nox.options.sessions = ["lint", "unit", "shell", "lifecycle"]

PYTHON = sys.executable
REPORTS = Path("reports")
LOCKED = ("--require-hashes", "--no-deps", "--no-compile")
"""Options of pip for a lock file. Python compiles the few modules that are used."""
SCRIPT_PATTERNS = ("*.sh", "*.bash", "*.bats")
SCRIPTS = [
    "inv",
    ".ci/run",
    *sorted(str(path) for kind in SCRIPT_PATTERNS for path in Path().glob(f"[!.]*/**/{kind}")),
]
SHORT_SOAK = ("--seed=5", "--shrink-minutes=0")
"""One sequence with three nodes."""
EXTENSION_SITES = [f"tests/extension/test_{name}.py" for name in ("site", "requests", "drill")]
SITES = (12, 13, 14)
"""The versions of TYPO3; each has an inventory."""


@nox.session(venv_backend="virtualenv", reuse_venv=True, tags=[QUICK])
def lint(session: nox.Session) -> None:
    """Check style, types, imports, shell scripts, workflows and documentation."""
    session.install("-q", *LOCKED, "--requirement=requirements/lint.txt", silent=True)
    session.run("ruff", "check")
    session.run("ruff", "format", "--check")
    session.run("mypy")
    session.run("lint-imports", "--no-cache", "--no-logo", env={"PYTHONPATH": "."})
    for check in (("shellcheck", "--external-sources"), ("shfmt", "--diff")):
        session.log(f"{' '.join(check)} on {len(SCRIPTS)} scripts")
        session.run(*check, *SCRIPTS, log=False)
    session.run("actionlint")
    session.run("zizmor", "--offline", "--quiet", ".github")
    session.run("rumdl", "check", "--quiet", ".")
    session.run("pytest", "--quiet", "tests/lint")


@nox.session(tags=[QUICK])
def unit(session: nox.Session) -> None:
    """Test the library without nodes, and the procedures on a fake set."""
    _pytest(session, "tests/unit", "-m", "not long", "-q", "-n", "auto", "--dist=worksteal")


@nox.session(tags=[REST])
def long_unit(session: nox.Session) -> None:
    """Interrupt the long procedures at each of their events, on the fake set."""
    _pytest(session, "tests/unit", "-m", "long", "-q")


@nox.session(tags=[NIGHTLY])
def anything(session: nox.Session) -> None:
    """Test inventories and command lines with much more random input than `unit`. Nightly."""
    files = ("tests/unit/inventory/test_any_inventory.py", "tests/unit/cli/test_any_line.py")
    _pytest(session, *files, "--hypothesis-profile=night", "--timeout=3000")


@nox.session(tags=[NIGHTLY])
def simulation(session: nox.Session) -> None:
    """Run the real guard against random faults for an hour; `-- FIRST COUNT`. Nightly."""
    session.run(PYTHON, "-m", "tests.unit.guard.simulation", *(session.posargs or ("0", "100000")))


@nox.session(tags=[QUICK])
def shell(session: nox.Session) -> None:
    """Test the shell scripts with bats, one file on each core."""
    _require(session)
    REPORTS.mkdir(exist_ok=True)

    def run(file: Path) -> None:
        report = ("--report-formatter", "junit", "--output", str(REPORTS))
        name = {"BATS_REPORT_FILENAME": f"junit-shell-{file.stem}.xml"}
        session.run("bats", *report, str(file), env=name, silent=True)

    with ThreadPoolExecutor(os.cpu_count()) as pool:
        runs = [pool.submit(run, file) for file in sorted(Path("tests/shell").glob("*.bats"))]
    for finished in runs:
        finished.result()


@nox.session(tags=[QUICK])
def lifecycle(session: nox.Session) -> None:
    """Take one real local set through up, failover, switchover, backup, restore and down."""
    _pytest(session, "tests/suites/test_lifecycle.py", "--provider=local")


@nox.session(tags=[REST])
def verdicts(session: nox.Session) -> None:
    """Compare "a failover would work" with what happens; at night on every supported server."""
    files = ("tests/suites/test_verdicts.py", "tests/suites/test_verdict_causes.py")
    _pytest(session, *files, "--provider=local")


@nox.session(tags=[REST])
def capacity(session: nox.Session) -> None:
    """Test that no setting and no buffer drops sessions; on every supported server at night."""
    _pytest(session, "tests/suites/test_capacity.py", "--provider=local")


@nox.session(tags=[REST])
def servers(session: nox.Session) -> None:
    """Test up, a failover and a switchover on every supported server, with and without users."""
    session.run(PYTHON, "-m", "tests.servers")
    suites = ("tests/suites/test_servers.py", "tests/suites/test_ways_out.py")
    _pytest(session, *suites, "--provider=local")


@nox.session(tags=[REST])
def undo(session: nox.Session) -> None:
    """Undo a FLUSHDB after a rewrite and a failover, and start a set from a backup."""
    _pytest(session, "tests/suites/test_undo.py", "--provider=local", "-k", "not every_server")


@nox.session(tags=[NIGHTLY])
def undo_servers(session: nox.Session) -> None:
    """The same on every supported server, and back to a time. Nightly."""
    _pytest(session, "tests/suites/test_undo.py", "--provider=local", "-k", "every_server")


@nox.session(tags=[NIGHTLY])
def undo_sequences(session: nox.Session) -> None:
    """Undo 2,000 random sequences on every supported server. Nightly."""
    _pytest(session, "tests/suites/test_undo_sequences.py", "--provider=local")


@nox.session(tags=[NIGHTLY])
def large_undo(session: nox.Session) -> None:
    """Undo the flush of a million sessions under a writer, and interrupt an undo. Nightly."""
    _pytest(session, "tests/suites/test_large_undo.py", "--provider=local", "-s")


@nox.session(tags=[REST])
def tutorial(session: nox.Session) -> None:
    """Run the commands of the tutorial as written, in a copy of this checkout."""
    _pytest(session, "tests/manual", "-k", "checkout and not readme")


@nox.session(tags=[NIGHTLY])
def manual(session: nox.Session) -> None:
    """The same for the README, and both with the installed program. Nightly."""
    _pytest(session, "tests/manual")


@nox.session(tags=[REST])
def connect(session: nox.Session) -> None:
    """Run the programs that `connect` prints through a failover; with TLS at night."""
    _pytest(session, "tests/suites/test_connect.py", "--provider=local")


@nox.session(tags=[NIGHTLY])
def frameworks(session: nox.Session) -> None:
    """Run Celery, RQ, Django, BullMQ and Symfony through failovers, as in the manual. Nightly."""
    _pytest(session, "tests/suites/test_frameworks.py", "--provider=local")


@nox.session(tags=[REST])
def soak(session: nox.Session) -> None:
    """Search for lost writes with random steps on local nodes; `-- --seed 7 --minutes 30`."""
    if not session.posargs:
        _pytest(session, "tests/soak")
    session.run(PYTHON, "-m", "tests.soak", *(session.posargs or SHORT_SOAK))


@nox.session(tags=[NIGHTLY])
def long_soak(session: nox.Session) -> None:
    """The same with other steps every day, with and without the hand-over. Nightly."""
    seed = f"--seed={datetime.now(UTC).toordinal()}"
    for flags in (["--handover"], []):
        session.run(PYTHON, "-m", "tests.soak", seed, "--minutes=15", *flags)


@nox.session(tags=[REST])
def comparison(session: nox.Session) -> None:
    """Run faults with guards and with Sentinel alone, and print a table; all faults at night."""
    session.run(PYTHON, "-m", "tests.comparison", *session.posargs)


@nox.session(tags=[REST])
def hard_cases(session: nox.Session) -> None:
    """Test the guards on a full set, beside foreign functions, and with Sentinels that resist."""
    _pytest(session, "tests/suites/test_hard_cases.py", "--provider=local", "-n", "4")


@nox.session(tags=[NIGHTLY])
def handover_rounds(session: nox.Session) -> None:
    """Measure many hand-overs, on nine series of Redis and Valkey. Nightly."""
    _pytest(session, "tests/suites/test_handover_rounds.py", "--provider=local")


@nox.session(tags=[REST])
def ssh(session: nox.Session) -> None:
    """Log in to OpenSSH's own server, with the configurations and shells of other people."""
    _pytest(session, "tests/ssh")


@nox.session(tags=[REST])
def php(session: nox.Session) -> None:
    """Test the PHP code with a real php-fpm and Redis."""
    _pytest(session, "tests/php")


@nox.session(tags=[REST])
def extension(session: nox.Session) -> None:
    """Test the Sentinel library for PHP and the TYPO3 extension, which is written to `dist`."""
    site, *with_mariadb = EXTENSION_SITES
    others = f"--deselect={site}::test_an_administrator_sees_redis_and_no_password[12.4]"
    _pytest(session, "tests/extension", others, *(f"--ignore={path}" for path in with_mariadb))
    session.run("./inv", "typo3.extension", external=True)


@nox.session(tags=[NIGHTLY])
def extension_sites(session: nox.Session) -> None:
    """Install the TYPO3 extension in every version of TYPO3, and drill two web servers. Nightly."""
    _pytest(session, *EXTENSION_SITES)


@nox.session(tags=[NIGHTLY])
@nox.parametrize("version", SITES, ids=map(str, SITES))
def typo3_core(session: nox.Session, version: int) -> None:
    """Run TYPO3's tests of its Redis backends against those of the extension. Nightly."""
    from redis_ha.providers.local import locate_server

    _require(session)
    with TemporaryDirectory() as core:
        source = ("--prefer-source", "--no-install", f"typo3/cms-core:^{version}", core)
        session.run("composer", "create-project", "--no-interaction", *source)
        server = {"REDIS_HA_SERVER": str(locate_server())}
        session.run("php", "tests/extension/core/run.php", core, env=server)


@nox.session(tags=[REST])
def typo3(session: nox.Session) -> None:
    """Test the printed settings with every version of TYPO3; skipped without its packages."""
    _pytest(session, "tests/typo3")


@nox.session(tags=[REST])
def vagrantfile(session: nox.Session) -> None:
    """Validate the Vagrantfile for every inventory and hypervisor, without machines."""
    _pytest(session, "tests/vagrantfile")


@nox.session(tags=[REST])
def contract(session: nox.Session) -> None:
    """Test exit statuses, JSON records and error messages of the commands, on local nodes."""
    _pytest(session, "tests/contract")


@nox.session(tags=[REST])
def package(session: nox.Session) -> None:
    """Test the installed wheel: `redis-ha up` in an empty folder."""
    _pytest(session, "tests/package")


@nox.session(tags=[REST])
def pages(session: nox.Session) -> None:
    """Test the report and the status page in Chromium: narrow and wide, light and dark."""
    _require(session)
    _install_browser_packages(session)
    _pytest(session, "tests/pages")


LOCAL, DOCKER = {"local": REST}, {"docker": REST}
NIGHTLY_LOCAL, NIGHTLY_DOCKER = {"local": NIGHTLY}, {"docker": NIGHTLY}
VAGRANT = {"vagrant": NIGHTLY}
EVERYWHERE = LOCAL | NIGHTLY_DOCKER | VAGRANT
"""A pull request runs a suite on local nodes. The other providers follow at night."""
NIGHTLY_EVERYWHERE = NIGHTLY_LOCAL | NIGHTLY_DOCKER | VAGRANT


@dataclass(frozen=True)
class Suite:
    """A suite for running nodes: `tests/suites/test_NAME.py`.

    Args:
        summary: its description in `nox --list`.
        tiers: the tier in which it runs, for each of its providers.
        flags: more words for pytest. With `--inventory` it starts nodes of its own.
        name: the name of its file, if it differs from that of the session.
        nodes: the tag of the nodes that it shares in `./inv test --all`; empty for its own.
        has_browser: whether it controls Chromium.
    """

    summary: str
    tiers: Mapping[str, str]
    flags: tuple[str, ...] = ()
    name: str = ""
    nodes: str = ""
    has_browser: bool = False


def _own(name: str) -> tuple[str]:
    """Return the flag for an inventory in the folder of the suites."""
    return (f"--inventory=tests/suites/{name}.toml",)


SUITES = {
    "provision": Suite(
        "Test that `provision` is idempotent, removes drift and keeps the master after a failover.",
        LOCAL | DOCKER | VAGRANT,
        nodes=WITHOUT_WEB,
    ),
    "settings": Suite(
        "Test changes of settings in running servers, and that unmanaged ones remain.",
        EVERYWHERE,
        (
            *_own("settings"),
            *(f"tests/suites/test_{name}.py" for name in ("unmanaged", "directives", "keeping")),
        ),
    ),
    "sentinel": Suite(
        "Test that all Sentinels agree and know every replica, and find unexpected servers.",
        EVERYWHERE,
        nodes=WITHOUT_WEB,
    ),
    "ability": Suite(
        "Test that problems which would prevent a failover are reported and fixed.",
        EVERYWHERE,
        ("tests/suites/test_differences.py",),
        nodes=WITHOUT_WEB,
    ),
    "write_and_read": Suite(
        "Test that writes to the master arrive on every replica.", EVERYWHERE, nodes=WITHOUT_WEB
    ),
    "backup": Suite(
        "Test that a backup disturbs no client, and that all nodes have its data after `restore`.",
        EVERYWHERE,
        nodes=WITHOUT_WEB,
    ),
    "memory": Suite(
        "Test the estimates of `memory` against a full count.", EVERYWHERE, nodes=WITHOUT_WEB
    ),
    "benchmark": Suite(
        "Compare the throughput with the vendor's configuration.", EVERYWHERE, nodes=WITHOUT_WEB
    ),
    "failover": Suite(
        "Run failover drills under load, and count lost writes.", EVERYWHERE, nodes=WITHOUT_WEB
    ),
    "faults": Suite(
        "Test the effect of every fault, and that everything works again afterwards.",
        LOCAL | DOCKER | VAGRANT,
        nodes=WITH_WEB,
    ),
    "site": Suite(
        "Test the TYPO3 site: installation, repair and logins.",
        LOCAL | NIGHTLY_DOCKER,
        _own("typo3-site"),
    ),
    "site_upgrades": Suite(
        "Upgrade a TYPO3 site from 12.4 to 13.4 and 14.3 while it serves pages. Nightly.",
        NIGHTLY_DOCKER,
        _own("typo3-site"),
    ),
    "ddev": Suite("Run drills with `--site` on the DDEV add-on. Nightly.", NIGHTLY_DOCKER),
    "site_page": Suite(
        "Edit a page of a TYPO3 site in Chromium while the master is killed.",
        LOCAL | NIGHTLY_DOCKER,
        ("--inventory=site",),
        has_browser=True,
    ),
    "project": Suite(
        "Test that a copy of one's own TYPO3 project runs, and reaches no other system.", DOCKER
    ),
    "switchover": Suite(
        "Test that switchovers and rolling restarts lose no write.", EVERYWHERE, nodes=WITHOUT_WEB
    ),
    "proxy": Suite(
        "Test the proxy during failovers, switchovers and restarts.", EVERYWHERE, nodes=WITH_WEB
    ),
    "proxy_long": Suite(
        "Test the proxy in a long outage of Redis, and measure its overhead. Nightly.",
        NIGHTLY_EVERYWHERE,
    ),
    "proxy_of_two": Suite(
        "Test the proxy after the loss of one of two machines. Nightly.",
        NIGHTLY_DOCKER | VAGRANT,
        ("--inventory=two-nodes",),
    ),
    "clients": Suite(
        "Test that third-party clients and web visitors continue after a switchover.",
        EVERYWHERE,
        nodes=WITH_WEB,
    ),
    "notification": Suite(
        "Test notification scripts of Sentinel, and the events of a failover.",
        EVERYWHERE,
        nodes=WITHOUT_WEB,
    ),
    "killed": Suite(
        "Test that `up` reverts the changes of killed commands.", EVERYWHERE, nodes=WITHOUT_WEB
    ),
    "alerts": Suite(
        "Test that each alert of `monitor` fires in a real Prometheus, and none without cause.",
        LOCAL,
    ),
    "guard": Suite("Test that crashes and boots in an unlucky order lose no write.", LOCAL),
    "handover": Suite("Test that the guard passes the master's role on without a loss.", LOCAL),
    "maintenance": Suite("Test that no node in maintenance is promoted.", LOCAL),
    "power_cut": Suite(
        "Test that machines that boot in an unlucky order lose no write.", DOCKER, _own("power-cut")
    ),
    "newest_data": Suite(
        "Test that newer data are never replaced by older data or by none.",
        LOCAL,
        _own("newest-data"),
    ),
    "inventory_changes": Suite(
        "Test that random inventory changes keep all keys, or are refused.", LOCAL, ("--rounds=12",)
    ),
    "many_inventory_changes": Suite(
        "The same with 300 other changes every day. Nightly.",
        NIGHTLY_LOCAL,
        ("--rounds=300", f"--seed={datetime.now(UTC).toordinal()}"),
        name="inventory_changes",
    ),
    "data_faults": Suite(
        "Test that replicas without data cause no loss; `-- --rounds 2`. Nightly.",
        NIGHTLY_LOCAL | NIGHTLY_DOCKER,
        _own("data-faults"),
    ),
    "data_faults_of_two": Suite(
        "The same with two Redis nodes. Nightly.",
        NIGHTLY_LOCAL | NIGHTLY_DOCKER,
        _own("data-faults-of-two"),
        name="data_faults",
    ),
    "upgrade_from_release": Suite(
        "Test the upgrade from each release, and old guards beside new ones. Nightly.",
        NIGHTLY_DOCKER,
    ),
    "units": Suite(
        "Test the stop, the watchdog and the repair of files with a real systemd. Nightly.",
        NIGHTLY_DOCKER,
        _own("units"),
    ),
    "unsynced_writes": Suite(
        "Test that power cuts lose no write with `appendfsync always`; needs root. Nightly.",
        NIGHTLY_LOCAL,
    ),
    "refusals": Suite(
        "Test that every command explains the error replies of Redis.",
        LOCAL | NIGHTLY_DOCKER,
        _own("refusals"),
    ),
    "firewall": Suite(
        "Test that only allowed networks reach Redis, and that a wrong firewall ends by itself.",
        DOCKER,
        _own("firewall"),
    ),
    "firewalld": Suite(
        "Test the firewall on a node with firewalld, which is installed for that. Nightly.",
        NIGHTLY_DOCKER,
        _own("firewall"),
    ),
    "rights": Suite(
        "Test the rights of ACL users with client libraries and redis_exporter.",
        LOCAL,
        _own("rights"),
    ),
    "users": Suite(
        "Test that a running set changes to ACL users and back, and to new passwords, under load.",
        LOCAL | NIGHTLY_DOCKER,
        _own("users"),
    ),
    "tls": Suite(
        "Test that a running set changes to TLS and back, and to new certificates, under load.",
        DOCKER,
        _own("tls"),
    ),
    "access_rounds": Suite(
        "Measure changes of access at full load, and drills with and without them. Nightly.",
        NIGHTLY_DOCKER,
        (*_own("users"), "--rounds=3"),
    ),
    "hosts": Suite(
        "Test existing machines: through a jump host, with a password for sudo, over IPv6.",
        DOCKER,
        _own("hosts"),
    ),
    "obstacles": Suite(
        "Test existing machines that are full, read-only, locked or without repositories. Nightly.",
        NIGHTLY_DOCKER,
        _own("hosts"),
    ),
    "production": Suite(
        "Test daily work on existing machines with users, TLS, a firewall and a site. Nightly.",
        NIGHTLY_DOCKER,
        _own("hosts"),
    ),
    "production_page": Suite(
        "Run the commands of the page on production servers as written. Nightly.",
        NIGHTLY_DOCKER,
        _own("hosts"),
    ),
    "disaster": Suite(
        "Follow the page on backups, up to the loss of all existing machines. Nightly.",
        NIGHTLY_DOCKER,
        _own("hosts"),
    ),
    "replaced_nodes": Suite(
        "Replace a living and a dead master by new nodes. Nightly.", NIGHTLY_LOCAL | NIGHTLY_DOCKER
    ),
    "replacement": Suite(
        "The same on existing machines, with TLS and the firewall. Nightly.",
        NIGHTLY_DOCKER,
        _own("replacement"),
    ),
    "by_hand": Suite(
        "Install machines with the steps that `render --to` writes. Nightly.",
        NIGHTLY_DOCKER,
        _own("hosts"),
    ),
    "two_machines": Suite(
        "Test the loss of one of two Redis nodes, without and with a third Sentinel. Nightly.",
        NIGHTLY_DOCKER,
    ),
    "adopt": Suite(
        "Test that a set made by hand on Debian is adopted under load, and left again.",
        DOCKER,
        (*_own("adopt"), "-k", "debian and not daily"),
    ),
    "adopt_all": Suite(
        "Test the same, and daily work, with sets of Ansible roles and Bitnami's paths. Nightly.",
        NIGHTLY_DOCKER,
        _own("adopt"),
        name="adopt",
    ),
    "sessions": Suite(
        "Test PHP sessions on two web nodes during failovers.",
        LOCAL | NIGHTLY_DOCKER,
        _own("sessions"),
    ),
    "made_up_role": Suite("Test that an additional role works like those of redis-ha.", EVERYWHERE),
    "web": Suite(
        "Test the web node: pages, PHP, permissions, changes and a reboot.",
        EVERYWHERE,
        nodes=WITH_WEB,
    ),
    "web_of_bookworm": Suite(
        "Test the web node on Debian 12. Nightly.", NIGHTLY_DOCKER, _own("bookworm"), name="web"
    ),
    "commander": Suite(
        "Test the console in Chromium: logins, keys, and the new master after a failover.",
        EVERYWHERE,
        nodes=WITHOUT_WEB,
        has_browser=True,
    ),
    "web_page": Suite(
        "Test the status page of the web node in Chromium during changes of the master.",
        EVERYWHERE,
        nodes=WITH_WEB,
        has_browser=True,
    ),
    "upgrade": Suite(
        "Test that `upgrade` loses no write, and stops at a node with a broken package.",
        DOCKER | VAGRANT,
        _own("upgrade"),
    ),
    "killed_everywhere": Suite(
        "Kill every command and drill at each of its changes. Nightly.", NIGHTLY_EVERYWHERE
    ),
    "web_rounds": Suite(
        "Run drills with visitors of the web node; `-- --rounds 3`. Nightly.", NIGHTLY_DOCKER
    ),
    "planned_rounds": Suite(
        "Run many switchovers and restarts at full load; `-- --rounds 20`. Nightly.",
        NIGHTLY_LOCAL | NIGHTLY_DOCKER,
    ),
}


def _providers(tiers: Mapping[str, str], nodes: str = "") -> list[nox.param]:
    return [
        nox.param(provider, id=provider, tags=[*filter(None, (tier, provider, nodes))])
        for provider, tier in tiers.items()
    ]


def _run_suite(session: nox.Session, name: str, provider: str, *flags: str) -> None:
    suite = SUITES[name]
    _require(session, provider)
    if suite.has_browser:
        _install_browser_packages(session)
    path = f"tests/suites/test_{suite.name or name}.py"
    _pytest(session, path, f"--provider={provider}", *suite.flags, *flags)


def _add_session(name: str, suite: Suite) -> None:
    """Add the session of a suite; `-- --keep` keeps the nodes that it starts."""

    def run(session: nox.Session, provider: str) -> None:
        _run_suite(session, name, provider)

    run.__doc__ = suite.summary
    nox.session(name=name)(nox.parametrize("provider", _providers(suite.tiers, suite.nodes))(run))


for _name, _suite in SUITES.items():
    _add_session(_name, _suite)

WITH_MACHINE_TESTS = ("ability", "commander", "failover", "proxy", "web", "web_page")


@nox.session(tags=[REST, "docker", WITH_WEB])
@nox.parametrize("name", WITH_MACHINE_TESTS, ids=WITH_MACHINE_TESTS)
def machines(session: nox.Session, name: str) -> None:
    """Run those tests of a suite on Docker that local nodes cannot run."""
    _run_suite(session, name, "docker", "-m", "machine")


@nox.session(tags=[NIGHTLY, "docker"])
@nox.parametrize("version", SITES, ids=map(str, SITES))
def site_drills(session: nox.Session, version: int) -> None:
    """Run drills with a TYPO3 site, and stop all Redis servers for a time. Nightly."""
    flags = ("--provider=docker", f"--inventory=tests/suites/site-{version}.toml", "--rounds=3")
    _require(session, "docker")
    _pytest(session, "tests/suites/test_site_drills.py", *flags)


@nox.session
@nox.parametrize("provider", _providers(NIGHTLY_EVERYWHERE))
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
    """Print the sessions of each workflow as JSON, also as outputs for GitHub Actions."""
    del session
    tags = list_sessions(QUICK, REST, NIGHTLY)
    del tags["vagrantfile"]  # it has a job of its own, in a container
    lists = {
        "checks": [name for name in tags if NIGHTLY not in tags[name]],
        "nightly": [name for name in tags if "vagrant" not in tags[name]],
        "vagrant": [name for name in tags if "vagrant" in tags[name]],
    }
    lines = "".join(f"{key}={json.dumps(names)}\n" for key, names in lists.items())
    sys.stdout.write(lines)
    if output := os.environ.get("GITHUB_OUTPUT"):
        with Path(output).open("a", encoding="utf-8") as file:
            file.write(lines)


def _require(session: nox.Session, provider: str = "") -> None:
    """Skip a session that cannot run here. In CI that is an error if the command names it."""
    if reason := obstacle(session.name, [provider]):
        is_required = os.environ.get("CI") == "true" and session.name in sys.argv
        (session.error if is_required else session.skip)(reason)


def _install_browser_packages(session: nox.Session) -> None:
    """Install the packages that control Chromium in a folder of their own, once for each lock."""
    lock = Path("requirements/browser.txt")
    folder = ROOT / ".nox" / f"browser-{sha256(lock.read_bytes()).hexdigest()[:12]}"
    folder.parent.mkdir(exist_ok=True)
    with FileLock(f"{folder}.lock"):
        if not folder.exists():
            words = ("--quiet", *LOCKED, f"--requirement={lock}", f"--target={folder}")
            session.run(PYTHON, "-m", "pip", "install", *words, silent=True)
    session.env["PYTHONPATH"] = str(folder)


def _pytest(session: nox.Session, *words: str) -> None:
    _require(session)
    name = session.name.replace("(", "-").removesuffix(")")
    junit = f"--junitxml={REPORTS / f'junit-{name}.xml'}"
    session.run(PYTHON, "-m", "pytest", junit, *words, *session.posargs)
