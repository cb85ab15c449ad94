"""Skips tests that cannot run here, and lists them at the end. In CI any other skip is an error.

Four markers name the condition:

- `@pytest.mark.only_on(PROVIDER, ..., reason=...)`: the providers on which a test can run
- `@pytest.mark.needs(NAME)`: something that this machine may lack; a key of `NEEDS`
- `@pytest.mark.programs(NAME, ...)`: names in `.ci/packages`; with CI=true a missing one fails
- `@pytest.mark.not_emulated(reason=...)`: Vagrant's machines are too slow for it without KVM

The scheduled workflows have all of `NEEDS`, so there a test fails if something is missing.
"""

import os
import shutil
import subprocess
from collections import defaultdict
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field
from functools import cache
from pathlib import Path

import pytest

from tests.runner import sessions
from tests.runner.summary import LACKING

MARKERS = (
    "only_on(*providers, reason): skip the test on other providers",
    "needs(name): skip the test on machines without it",
    "programs(*names): skip the test on machines without these programs, except in CI",
    "not_emulated(reason): skip the test on virtual machines with emulated processors",
    "machine: `only_on` leaves out local nodes; this plugin adds the marker",
)
HAS_REASON = ("skipped by", "marker")
"""A property of a test. It reaches the report also from a worker of pytest-xdist."""


def missing_php() -> str | None:
    """Return why PHP settings cannot be read, None if they can."""
    return None if shutil.which("php") else "this machine has no PHP: apt-get install php-cli"


def missing_mariadb() -> str | None:
    """Return why PHP cannot use a MariaDB of its own, None if it can."""
    has_server = shutil.which("mariadb-install-db")
    has_driver = any(Path("/usr/lib/php").glob("*/mysqli.so"))
    advice = "this machine has no MariaDB for PHP: apt-get install mariadb-server php-mysql"
    return None if has_server and has_driver else advice


def missing_typo3() -> str | None:
    """Return why a supported version of TYPO3 cannot be installed, None if all can."""
    from redis_ha.optional.typo3 import provision as typo3_provision
    from redis_ha.optional.typo3.versions import VERSIONS

    return next(filter(None, map(typo3_provision.packages_obstacle, VERSIONS)), None)


def missing_wordpress_plugin() -> str | None:
    """Return why Redis Object Cache cannot be installed, None if it can."""
    from tests.suites.support import recipes

    return recipes.plugin_obstacle()


def missing_site_programs() -> str | None:
    """Return why no site can run on local nodes, None if one can."""
    return next(sessions.missing(sessions.table()["site"].needs_locally), None)


def missing_root() -> str | None:
    """Return why no file system can be mounted, None if one can."""
    has_sudo = (
        shutil.which("sudo")
        and subprocess.run(["sudo", "-n", "true"], capture_output=True, check=False).returncode == 0
    )
    return None if os.geteuid() == 0 or has_sudo else "it mounts file systems: run it as root"


def missing_root_process() -> str | None:
    """Return why local nodes cannot get their own group IDs, None if they can."""
    return None if os.geteuid() == 0 else "it separates the nodes' packets: run it as root"


NEEDS: dict[str, Callable[[], str | None]] = {
    "a root process": missing_root_process,
    "a site": cache(missing_site_programs),
    "Docker": cache(sessions.PROVIDER_BLOCKERS["docker"]),
    "MariaDB": cache(missing_mariadb),
    "PHP": cache(missing_php),
    "root": cache(missing_root),
    "TYPO3": cache(missing_typo3),
    "WordPress's plugin": cache(missing_wordpress_plugin),
}
"""Functions that return why something is not available, None if it is."""
FROM_REGISTRY = ("TYPO3", "WordPress's plugin")
"""The needs that the machine of a pull request may lack even in CI."""


def needs_machine(item: pytest.Item) -> bool:
    """Return whether a test cannot run on local nodes."""
    return any("local" not in marker.args for marker in item.iter_markers("only_on"))


def wrong_provider(item: pytest.Item, provider: str | None) -> str | None:
    """Return why a test cannot run on this provider, None if it can."""
    markers = (marker for marker in item.iter_markers("only_on") if provider not in marker.args)
    return next((str(marker.kwargs["reason"]) for marker in markers), None)


@cache
def is_vagrant_emulated() -> bool:
    """Return whether Vagrant's machines would run without hardware virtualisation."""
    from redis_ha.providers import vagrant_box, vagrant_host

    is_libvirt = vagrant_host.choose_hypervisor((), vagrant_host.AUTOMATIC) == "libvirt"
    return is_libvirt and not vagrant_host.find_kvm(vagrant_box.kernels()).works


def too_slow(item: pytest.Item, provider: str | None) -> str | None:
    """Return why emulated processors are too slow for a test, None if it can run."""
    marker = item.get_closest_marker("not_emulated")
    if marker and provider == "vagrant" and is_vagrant_emulated():
        return f"emulated processors are too slow: {marker.kwargs['reason']}"
    return None


def unmet_need(item: pytest.Item) -> str | None:
    """Return what this machine lacks for a test, None if it has everything."""
    needs = (NEEDS[marker.args[0]]() for marker in item.iter_markers("needs"))
    return next(filter(None, needs), None)


def declared_programs(item: pytest.Item) -> list[str]:
    """Return the programs that a test needs besides those of a minimal system."""
    return sorted({name for marker in item.iter_markers("programs") for name in marker.args})


def missing_program(item: pytest.Item) -> str | None:
    """Return which declared program this machine lacks, None if it has all of them."""
    return next(sessions.missing(declared_programs(item)), None)


def lacking(item: pytest.Item) -> list[str]:
    """Return the names of the needs and programs of a test that this machine lacks."""
    needs = [marker.args[0] for marker in item.iter_markers("needs") if NEEDS[marker.args[0]]()]
    return needs + [name for name in declared_programs(item) if any(sessions.missing([name]))]


def _is_ci() -> bool:
    return os.environ.get("CI") == "true"


@dataclass(eq=False)  # pytest keeps plugins in a set
class Skips:
    """The pytest plugin that skips tests and reports all skipped ones.

    Args:
        provider: the provider of this run.
        is_night: it has the option `--night`.
        reasons: the reason for each test that a marker skips.
        others: tests that were skipped in another way.
    """

    provider: str | None = None
    is_night: bool = False
    reasons: dict[str, str] = field(default_factory=dict)
    others: list[str] = field(default_factory=list)

    @pytest.hookimpl(tryfirst=True)
    def pytest_collection_modifyitems(self, items: list[pytest.Item]) -> None:
        for item in items:
            if needs_machine(item):
                item.add_marker("machine")
            reason = wrong_provider(item, self.provider) or too_slow(item, self.provider)
            if not reason and (reason := self._lack(item)):
                item.user_properties.append((LACKING, ", ".join(lacking(item))))
            if reason:
                item.user_properties.append(HAS_REASON)
                item.add_marker(pytest.mark.skip(reason=reason))

    def _lack(self, item: pytest.Item) -> str | None:
        """Return what this machine lacks for a test, unless CI has to fail for that."""
        if not _is_ci():
            return unmet_need(item) or missing_program(item)
        return None if self.is_night else unmet_need(item)

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtest_setup(self, item: pytest.Item) -> None:
        if HAS_REASON in item.user_properties:
            return
        if reason := missing_program(item):
            pytest.fail(f"CI=true, but this test cannot run here: {reason}", pytrace=False)
        if reason := unmet_need(item):
            pytest.fail(f"a scheduled workflow must run this test: {reason}", pytrace=False)

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        if report.skipped and HAS_REASON in map(tuple, report.user_properties):
            self.reasons[report.nodeid] = report.longrepr[2].removeprefix("Skipped: ")
        elif report.skipped:
            self.others.append(report.nodeid)

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.skipped:
            self.others.append(report.nodeid)

    def pytest_sessionfinish(self, session: pytest.Session) -> None:
        if self.others and _is_ci():
            session.exitstatus = pytest.ExitCode.TESTS_FAILED

    def pytest_terminal_summary(self, terminalreporter: pytest.TerminalReporter) -> None:
        for line in self.lines():
            terminalreporter.write_line(line)

    def lines(self) -> Iterator[str]:
        """Yield the skipped tests by reason, then those without a marker."""
        tests = defaultdict(list)
        for test, reason in self.reasons.items():
            tests[reason].append(test)
        for reason, names in tests.items():
            yield f"left out: {reason}"
            yield from (f"  {test}" for test in names)
        for test in self.others:
            yield f"skipped without a marker of tests/skips.py (an error where CI=true): {test}"
